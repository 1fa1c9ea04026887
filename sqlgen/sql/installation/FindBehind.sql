-- Finds sequences that are behind their rows. Takes no lock.
--
-- @return name text, last bigint
-- @return needed bigint: the largest value that a row has.
with {sequences}
select name, last, needed from measured where last < needed
