-- Keeps a role's settings from hiding the warning that this transaction's commit was not replicated.
set local client_min_messages = notice
