-- Whether the registration p ended because others did not succeed: a dependant's parents, or a strict batch's members.
(p.body is not null or p.is_strict is true and p.outcome is not distinct from 'failed')
