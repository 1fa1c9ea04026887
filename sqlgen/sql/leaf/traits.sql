-- The traits of the job f as an int: 2 tags + 4 errors + 8 custom metadata; NULL without a payload.
case when f.payload is not null
              then 2 * (f.payload ? 'tags')::int
                   + 4 * (f.payload ? 'errors')::int
                   + case when not f.payload ? 'metadata' then 0
                          when jsonb_typeof(f.payload -> 'metadata') = 'object'
                           and (f.payload -> 'metadata') - '{_awa_original_priority,_awa_original_queue}'::text[] = '{}'
                          then 0
                          else 8 end
         end
