//! Rotation, pruning, retention and dead letters.

mod backups;
mod crash;
mod dead_letter_moves;
mod dead_letters;
mod deletions;
mod failed_prunes;
mod floor;
mod full_ring;
mod maintenance;
mod obstacles;
mod prune_plans;
mod prune_races;
mod retention;
mod retention_faults;
mod storage;
mod stored_retention;
