-- Whether a row belongs to a lane of leaf/lane_set.sql.
lane_id <@ (select ids from lane_set)
