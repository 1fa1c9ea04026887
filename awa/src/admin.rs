//! Filters and outcomes of the [`Client`](crate::Client) methods that list, retry, cancel, move and
//! pause jobs.

#[doc(inline)]
pub use awa_driver::core::ops::{
    CancelOutcome, DeadLetterOutcome, DeleteOutcome, DiscardOutcome, MoveOutcome, PauseOutcome,
    RescheduleOutcome, RetryFailedOutcome,
};
#[doc(inline)]
pub use awa_driver::core::{
    ContentFilter, DeactivateOutcome, FoundJob, Histogram, JobFilter, JobTimes, ListFilter, Pause,
    RequestId, StoredRetention, TerminalFilter, UnreadableJob,
};

pub use crate::client::{
    Bulk, ContentSearch, HoldLost, OnJobs, OnQueue, PruningHold, QueueStatus, RunNowOutcome, Search,
};
pub use crate::installations::*;
