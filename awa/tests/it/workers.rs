//! The worker: handlers, heartbeats, schedules and shutdown.

mod attempts;
pub mod carried;
mod chunks;
mod deadlines;
mod delays;
mod deploys;
mod extensions;
mod failover;
mod heartbeats;
mod installations;
mod long_jobs;
mod observers;
mod outage;
mod overlooked;
mod panics;
mod places;
mod progress;
mod promotion;
mod schedules;
mod several;
mod sql_notifications;
mod stopping;
mod stored_schedules;
mod suspects;
mod warnings;
mod watching;
mod worker;
