-- Lets copies of the installation run their jobs at once, if they are used within a day.
--
-- @return until_us bigint: microseconds since 1970. No row if this is a copy itself that nobody has accepted.
insert into {schema}.schema_home (copies_until)
select statement_timestamp() + interval '24 h'
 where not {is_copy}
returning (extract(epoch from copies_until) * 1000000)::bigint as until_us
