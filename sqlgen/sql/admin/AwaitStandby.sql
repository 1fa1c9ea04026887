-- Makes the commit wait until the synchronous standby has everything that this transaction has read.
select from {schema}.await_standby()
