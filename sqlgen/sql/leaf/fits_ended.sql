-- leaf/fits_content.sql for the row of history `d`. Its body is read only if there are such conditions.
(not $has_content::boolean
 or (select {fits_content} from (select d.job_id, d.kind, d.run_lease, b.args, b.payload, b.unique_key from {body}) as r) is true)
