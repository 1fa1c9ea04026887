-- Stands in for leaf/is_carried.sql, because the doctor's queries have no parameters. {failed_us}: the retention.
(d.state = 'failed' and statement_timestamp() - d.finalized_at <= interval '0.000001 s' * {failed_us})
