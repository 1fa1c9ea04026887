//! Recurring jobs. Defining and firing schedules needs the `cron` feature.

pub(crate) mod fire;
pub(crate) mod options;

pub use awa_driver::core::{Schedule, ScheduleState, ScheduleStatus};

#[doc(hidden)]
pub use self::options::JobOptions;
#[cfg(feature = "cron")]
pub use crate::cron::definition::NewSchedule;
#[cfg(feature = "cron")]
pub use crate::cron::set::SetSchedule;
