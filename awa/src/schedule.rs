//! Recurring jobs. Defining and firing schedules needs the `cron` feature.

pub use awa_driver::core::{Schedule, ScheduleState, ScheduleStatus};

#[cfg(feature = "cron")]
pub use crate::cron::definition::NewSchedule;
