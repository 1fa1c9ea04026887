-- Appends a wake-up for the watches on the promises of $1 bigint[].
insert into {schema}.wake_ups values ($1::bigint[])
