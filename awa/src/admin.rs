//! Filters and outcomes of the [`Client`](crate::Client) methods that list, retry, cancel, move and
//! pause jobs.

#[doc(inline)]
pub use awa_driver::core::ops::{
    CancelOutcome, DeadLetterOutcome, DeleteOutcome, DiscardOutcome, MoveOutcome, PauseOutcome,
    RescheduleOutcome, RetryFailedOutcome,
};
#[doc(inline)]
pub use awa_driver::core::{
    ArgMatch, ContentFilter, DeactivateOutcome, FoundJob, Histogram, JobFilter, JobQuery, JobTimes,
    ListFilter, Pause, RequestId, StoredRetention, TerminalFilter, UnreadableJob,
};

pub use crate::attempt::AttemptLog;
pub use crate::client::{
    Bulk, ContentSearch, HoldLost, JobMatch, JobSearch, OnJobs, OnQueue, PruningHold, QueueStatus,
    RunNowOutcome, Search,
};
pub use crate::installations::*;
pub use crate::timeline::{AttemptEnd, AttemptRecord, TimelineEntry, TimelineEvent};
