-- Whether the job `r` records a unique key. One in `Replaced` mode is only in the payload.
(r.unique_key is not null or r.payload -> 'turn' is not null)
