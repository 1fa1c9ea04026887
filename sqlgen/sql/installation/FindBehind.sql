-- Finds sequences that are behind their rows. Takes no lock.
--
-- Columns: name text; last bigint; needed bigint, the largest value that a row has.
with {sequences}
select name, last, needed from measured where last < needed
