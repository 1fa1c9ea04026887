-- `n (group_name, order_name, is_released)`: the keys that FindWaiting.sql and CheckAttempts.sql have noted in this transaction.
(select k.keys ->> 0 as group_name, k.keys ->> 1 as order_name, s.name = 'awa.released_keys' as is_released
   from (values ('awa.arrived_keys'), ('awa.released_keys')) as s (name)
  cross join jsonb_array_elements(nullif(current_setting(s.name, true), '')::jsonb) as k (keys)) as n
