//! Deprecated paths and names of release v033. `docs/operations/upgrades.md` lists their replacements.

use alloc::format;
use alloc::string::String;
use alloc::vec;

use crate::{JobFilter, JobId, Kind, QueueName, Step, TerminalFilter};

/// These were variants, so they still construct a filter but no longer work as patterns.
#[doc(hidden)]
#[allow(non_snake_case)]
impl TerminalFilter {
    #[deprecated(note = "use `TerminalFilter::Jobs(vec![job])`")]
    #[must_use]
    pub fn Job(job: JobId) -> Self {
        Self::Jobs(vec![job])
    }

    #[deprecated(note = "use `TerminalFilter::Failed(JobFilter::of_kind(kind))`")]
    #[must_use]
    pub fn Kind(kind: Kind) -> Self {
        Self::Failed(JobFilter::of_kind(kind))
    }

    #[deprecated(note = "use `TerminalFilter::Failed(JobFilter::of_queue(queue))`")]
    #[must_use]
    pub fn Queue(queue: QueueName) -> Self {
        Self::Failed(JobFilter::of_queue(queue))
    }
}

#[doc(hidden)]
#[deprecated(note = "format each `Step` with `Display`")]
#[must_use]
pub fn plan_text(steps: &[Step]) -> String {
    steps.iter().map(|step| format!("{step}\n")).collect()
}

/// Operations, which are now in [`ops`](crate::ops) and [`ask`](crate::ask).
#[doc(hidden)]
#[deprecated(note = "use `ops` and `ask`")]
pub mod machine {
    pub mod cancel {
        pub use crate::ops::{Cancel, CancelOutcome};
    }
    pub mod claim {
        pub use crate::ops::{Claim, ClaimOutcome};
    }
    pub mod close {
        pub use crate::ops::{Close, Closed, Finish, FinishOutcome, Finished, Path};
    }
    pub mod declare {
        pub use crate::ask::{DeclareQueue, FindLanes};
        pub use crate::ops::lane_of;
    }
    pub mod delete {
        pub use crate::ops::{DeleteCompleted, DeleteOutcome};
    }
    pub mod enqueue {
        pub use crate::ask::{EnqueueDeferred, Wake};
        pub use crate::ops::{Copied, EnqueueAll, EnqueueCopy, Enqueued, EnqueuedAll, lanes_of};
    }
    pub mod explain {
        pub use crate::ops::{ExplainPrune, Observed, explain};
    }
    pub mod poll {
        pub use crate::ask::PollLanes;
        pub use crate::reply::Polled;
    }
    pub mod promote {
        pub use crate::ops::{Promote, Promoted};
    }
    pub mod prune {
        pub use crate::ops::{Prune, PruneOutcome};
    }
    pub mod read {
        pub use crate::ask::{ListJobs, LoadJob, ObserveRing};
        pub use crate::ops::{CountQueue, MeasureRing};
    }
    pub mod rebuild {
        pub use crate::ops::{Rebuild, RebuildOutcome as Rebuilt};
    }
    pub mod rescue {
        pub use crate::ops::{Rescue, Rescued};
    }
    pub mod retry {
        pub use crate::ops::{
            DiscardFailed, DiscardOutcome, MovePiece, PieceOutcome, RetryFailed, RetryFailedOutcome,
        };
    }
    pub mod rollup {
        pub use crate::ops::{FindRollups, Rollup, RollupOutcome, RollupPlan, RollupTick};
    }
    pub mod rotate {
        pub use crate::ops::{Rotate, RotateOutcome};
    }
    pub mod walk {
        pub use crate::ops::walk;
    }
}

/// Renamed modules of [`runtime`](crate::runtime), which re-exports them.
pub(crate) mod runtime {
    #[doc(hidden)]
    #[deprecated(note = "use `maintenance_schedule`")]
    pub mod duties {
        pub use crate::runtime::maintenance_schedule::{
            Duty, DutyReport, MaintenanceSchedule as Duties,
            MaintenanceScheduleConfig as DutiesConfig,
        };
    }

    #[doc(hidden)]
    #[deprecated(note = "use `lane_discovery`")]
    pub mod lookout {
        pub use crate::runtime::lane_discovery::{LaneDiscovery as Lookout, Look};
    }

    #[doc(hidden)]
    #[deprecated(note = "use `notify_debounce`")]
    pub mod wakes {
        pub use crate::runtime::notify_debounce::NotifyDebounce as Wakes;
    }
}

/// Renamed types of [`policy`](crate::runtime::policy), which re-exports them.
pub(crate) mod policy {
    #[doc(hidden)]
    pub use crate::runtime::policy::{BlockedReason as HeldReason, BlockedSlot as HeldSlot};
}
