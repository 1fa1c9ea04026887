//! The worker: handlers, heartbeats, schedules and shutdown.

mod attempts;
mod deadlines;
mod deploys;
mod heartbeats;
mod outage;
mod overlooked;
mod panics;
mod places;
mod progress;
mod schedules;
mod several;
mod watching;
mod worker;
