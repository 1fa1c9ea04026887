-- Whether the row `j` of job_keys is the unique key d.digest, or one of its periods: see migrations/sql/periods.sql.
j.key between substring(d.digest for 16) and substring(d.digest for 16) || decode(repeat('ff', 16), 'hex')
