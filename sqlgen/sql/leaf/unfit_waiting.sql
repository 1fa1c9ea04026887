-- Whether the unfinished job `r` fails a selection's conditions on its kind, last error or enqueue time. A condition that is NULL
-- selects all jobs, and a result of NULL stands for a job that fits.
--
-- @param $queue text: the scan applies it.
-- @param $kind text
-- @param $error text: may be in the message or in its detail; a control character keeps a match from spanning both.
-- @param $since timestamptz, $until timestamptz
(r.kind <> $kind or r.created_at < $since or r.created_at > $until
 or strpos(concat_ws(chr(31), r.payload #>> '{errors,-1,error}', r.payload #>> '{errors,-1,detail}'), $error) = 0)
