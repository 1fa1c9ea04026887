-- Keeps other roles' functions out of statements that follow a cancelled BEGIN (H85). It must wait until the connection is known
-- to be direct, because a pooler would pass the setting on to other clients.
--
-- Also keeps a role's settings from hiding the warning that a commit was not replicated.
set search_path = ''; set client_min_messages = notice
