-- Locks the cursor of the {ring} ring until the transaction ends, so that prune and rotate exclude
-- one another (R032-13). Waits.
--
-- Lifts the role's time limits for the following statements of the transaction: their cost grows
-- with the slot's contents, so a statement that was too slow once would be too slow each time.
-- transaction_timeout exists since PostgreSQL 17.
--
-- Allows sequential scans, because those statements read whole slots. Their plans must therefore not be cached if they join or
-- look up rows: see session/AvoidScans.sql.
--
-- @return current_slot int, generation bigint
-- @return _ text, _ text, _ text: settings.
select current_slot, generation, set_config('statement_timeout', '0', true), set_config('enable_seqscan', 'on', true),
       case when current_setting('transaction_timeout', true) is not null
            then set_config('transaction_timeout', '0', true) end
  from {schema}.{ring}_ring_state for update
