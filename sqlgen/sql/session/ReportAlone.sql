-- Adds the value of IsAlone.sql to each row of a statement.
with step as ({statement}
)
select step.*, {is_alone} as is_alone from step
