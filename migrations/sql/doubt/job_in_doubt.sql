-- Whether an attempt or a step of the job `j.job_id`, whose payload is `j.payload`, is in doubt.
((j.payload ?| '{doubt,deaths}') is true
 or exists (select from jsonb_path_query(j.payload, '$.errors[*].error') as e (error)
             where (e.error #>> '{}') ^@ any (array[{DOUBTFUL_ERRORS}]))
 or exists ({steps_in_doubt}))
