-- The same as `unfit_waiting` for the job whose row of history is `d`, by the time when it ended.
(d.kind <> $kind or d.finalized_at < $since or d.finalized_at > $until
 or strpos(concat_ws(chr(31), d.payload #>> '{errors,-1,error}', d.payload #>> '{errors,-1,detail}'), $error) = 0)
