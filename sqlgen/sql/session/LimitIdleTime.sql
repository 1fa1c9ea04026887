-- Makes the server undo this transaction if its client falls silent, as Begin.sql does (H65).
set local idle_in_transaction_session_timeout = '{idle_s}s'
