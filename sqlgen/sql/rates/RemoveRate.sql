-- @param $name text
-- @return existed boolean
select {schema}.remove_rate($name::text) as existed
