//! Selections, actions and outcomes: what it takes to list, retry, cancel, move and pause jobs. Start with
//! [`Client::jobs`](crate::Client::jobs).

#[doc(inline)]
pub use awa_driver::core::action::{Effect, JobCount, Note};
#[doc(inline)]
pub use awa_driver::core::ops::{
    CancelOutcome, DeadLetterOutcome, DeleteOutcome, DiscardOutcome, MoveOutcome, PauseOutcome,
    RescheduleOutcome, RetryFailedOutcome,
};
#[doc(inline)]
pub use awa_driver::core::{
    ArgMatch, ContentFilter, FoundJob, Histogram, JobFilter, JobQuery, JobTimes, ListFilter, Pause,
    RequestId, StoredRetention, TerminalFilter, UnreadableJob,
};

pub use crate::attempt::AttemptLog;
pub use crate::client::{HoldLost, OnJobs, OnQueue, PruningHold, QueueStatus};
pub use crate::installations::*;
pub use crate::jobs::{
    Action, ActionReport, ContentSearch, JobMatch, JobSearch, Jobs, Listing, Selection,
};
pub use crate::timeline::{AttemptEnd, AttemptRecord, TimelineEntry, TimelineEvent};
