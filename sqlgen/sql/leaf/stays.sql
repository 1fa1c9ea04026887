-- Whether the claim may search: the transaction has locked the lane (LockLane, TryLane), or else another claim is at
-- work; and all unclaimed rows of the lane are still in the segment that the claim searches: $slot and $generation, its
-- slot and generation, NULL for any; $strays, the strays that were counted by then. Read after the snapshot: for
-- every row visible in it, the sequences were updated before.
(coalesce(current_setting('awa.lane', true), '') = $lane::bigint::text
 and ($slot::int is null
  or (coalesce(pg_sequence_last_value({open_segment_seq}), 0) = $generation::bigint * 1024 + $slot
      and coalesce(pg_sequence_last_value({strays_seq}), 0) = $strays::bigint)))
