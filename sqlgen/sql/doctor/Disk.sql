-- Writes a temporary file of about 700 kB to the database's disk, which fails if that is full. The function's rows exceed the
-- least `work_mem`, so they are spilled. A read-only transaction may do that.
select count(*) as written
  from (select set_config('temp_tablespaces', '', true), set_config('work_mem', '64kB', true) as memory offset 0) as s
 cross join lateral generate_series(length(s.memory), 50000)
