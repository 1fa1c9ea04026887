//! What limited claims read and write. Clock values are microseconds on the queue's clock, [`Flow::clock`].

use alloc::string::String;
use alloc::vec::Vec;

use super::{Halt, Limit, Limits, RateBucket};
use crate::ids::{JobId, LaneId, LaneSeq, Priority, ReceiptId};
use crate::job::{ClaimedJob, ReadyRef};
use crate::limits::PRIORITY_MAX;
use crate::names::QueueName;
use crate::ring::Opening;
use crate::time::Instant;
use crate::visibility::Snapshot;

/// Defines structs that can gain fields, each with a constructor for the engine's other crates. The constructor gives the
/// fields after a `+` their defaults.
macro_rules! records {
    ($($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $field:ident: $type:ty,)+ }
       $(+ { $($(#[$later_doc:meta])* $later:ident: $later_type:ty,)+ })?)+) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub struct $name {
            $($(#[$doc])* pub $field: $type,)+
            $($($(#[$later_doc])* pub $later: $later_type,)+)?
        }

        impl $name {
            #[doc(hidden)]
            #[must_use]
            #[allow(clippy::too_many_arguments, reason = "one for each field")]
            pub fn new($($field: $type),+) -> Self {
                Self { $($field,)+ $($($later: Default::default(),)+)? }
            }
        }
    )+};
}
pub(super) use records;

records! {
    /// A queue's stored limits.
    #[derive(PartialOrd, Ord)]
    Settings {
        /// `None` once they are removed, until the parked jobs have drained.
        limits: Option<Limits>,
        /// Grows when the keys change, so that the flow must be rebuilt.
        epoch: i64,
        /// Grows with every change that could unblock a group.
        version: i64,
    }

    /// The state of a limited queue.
    #[derive(PartialOrd, Ord)]
    Flow {
        /// Counts the claims that wrote. Rows are read by their newest revision.
        revision: i64,
        /// The [`Settings::epoch`] that it was built for.
        epoch: i64,
        /// The [`Settings::version`] whose review has begun.
        version: i64,
        /// The sum of the non-negative differences between readings of the database's clock.
        clock: i64,
        /// The last of those readings.
        read_at: Instant,
        /// When all attempts were last checked.
        checked_at: i64,
        /// Unreleased attempts.
        running: i64,
        /// The queue's rate limit.
        bucket: RateBucket,
        /// The last arrival number or turn that was handed out.
        counter: i64,
        /// No group is due earlier.
        due_from: i64,
        /// No idle group expires earlier.
        expires_from: i64,
        /// No unreleased attempt has a smaller receipt.
        attempts_from: ReceiptId,
        /// Parked jobs with larger ids still have the keys of an earlier epoch.
        rekey_after: Option<JobId>,
        /// Groups from this name on have not been reviewed under the current settings.
        review_from: Option<String>,
        /// Where the next search for vanished heads begins.
        sweep_from: OrderKey,
        /// How many ordering keys have a head.
        heads: i64,
    }

    /// The eligible parked jobs of one group and priority.
    #[derive(Copy, Default, PartialOrd, Ord)]
    Line {
        /// An upper bound, because cancellations do not update it.
        waiting: i64,
        /// All of them have larger arrival numbers.
        cursor: i64,
    }

    /// The state of a group.
    #[derive(Default, PartialOrd, Ord)]
    Group {
        /// Its name.
        name: String,
        /// Unreleased attempts.
        running: i64,
        /// Its rate limit.
        bucket: RateBucket,
        /// When it can be served; `None` if that needs a release or an arrival.
        due: Option<i64>,
        /// When its row can be deleted; `None` unless it is idle.
        expires: Option<i64>,
        /// Orders groups that are due at the same time.
        turn: i64,
        /// How many claims have served it.
        servings: i64,
        /// Its jobs, by priority.
        lines: [Line; PRIORITY_MAX as usize],
    }

    /// An ordering key, which is scoped to its group.
    #[derive(Default, PartialOrd, Ord)]
    OrderKey {
        /// The group.
        group: String,
        /// The key.
        name: String,
    }

    /// The state of an ordering key.
    #[derive(PartialOrd, Ord)]
    Order {
        /// The key.
        key: OrderKey,
        /// The only job of the key that may run, or [`NO_HEAD`](super::NO_HEAD).
        head: JobId,
        /// Unreleased attempts.
        running: i64,
        /// The head's successors have larger arrival numbers.
        cursor: i64,
    }

    /// An attempt that counts against the limits until a claim releases it.
    #[derive(PartialOrd, Ord)]
    FlowAttempt {
        /// Its receipt.
        receipt: ReceiptId,
        /// Its job.
        job: JobId,
        /// Its group.
        group: String,
        /// Its ordering key.
        order: Option<String>,
    }

    /// A job that is about to be claimed, parked, or parked again.
    Arrival {
        /// The job.
        job: JobId,
        /// Its lane.
        lane: LaneId,
        /// Its position, unless it is parked already.
        position: Option<ReadyRef>,
        /// Its group.
        group: String,
        /// Its ordering key.
        order: Option<String>,
    } + {
        /// Whether its next attempt is its last.
        is_last_attempt: bool,
        /// Whether it has expired without ever being claimed, so that its worker will cancel it.
        is_expired: bool,
        /// The estimated size of its args and payload if it is parked, and otherwise 0.
        bytes: i64,
    }

    /// Where a job is parked.
    Placement {
        /// The job and its keys.
        arrival: Arrival,
        /// The line that it joins; `None` behind the head of its ordering key.
        priority: Option<Priority>,
        /// Its arrival number.
        number: i64,
    }

    /// The reply to `ReadFlow`.
    FlowRead {
        /// The database's clock.
        now: Instant,
        /// The last position drawn by any session.
        position: LaneSeq,
        /// Whether the queue is paused, or the installation is a copy.
        paused: bool,
        /// Whether callers' requests are pending.
        requests: bool,
        /// `None` if the queue is not limited.
        settings: Option<Settings>,
        /// `None` before the first limited claim.
        flow: Option<Flow>,
    }

    /// The reply to `FindWaiting`.
    Arrivals {
        /// The statement's snapshot.
        seen: Snapshot,
        /// How many lanes the queue has in it.
        lanes: i64,
        /// The epoch whose keys were used; `None` if the queue has no limits, and nothing was searched.
        epoch: Option<i64>,
        /// A lane in which one of the jobs cannot be claimed.
        unreadable: Option<LaneId>,
        /// The jobs, by position.
        jobs: Vec<Arrival>,
    } + {
        /// The position of the first job that a limit left behind.
        left_from: Option<LaneSeq>,
        /// The state of the queue ring, read after the snapshot.
        open: Option<Opening>,
        /// Whether a job with an ordering key was retried by hand.
        has_rejoining: bool,
    }

    /// A group, with the settings that apply to it alone.
    GroupRead {
        /// Its state, or the default state if none is stored.
        group: Group,
        /// Whether it is stored.
        is_stored: bool,
        /// Whether it was among the first groups by due time.
        is_listed: bool,
        /// Its override.
        limit: Limit,
        /// When its longest pause ends.
        paused_until: Option<Instant>,
    } + {
        /// Whether it is the last listed group, and the list has its maximum length.
        ends_list: bool,
        /// The most jobs that were read of each line.
        line_max: i64,
        /// Those jobs, by priority and arrival.
        parked: Vec<Placement>,
        /// Their ordering keys.
        orders: Vec<Order>,
    }

    /// An ordering key that has a head, or is halted.
    OrderRead {
        /// Its state.
        order: Order,
        /// Whether the head was searched for, and is neither deferred nor unclaimed in the queue.
        head_has_left: bool,
        /// If so, its first successor.
        successor: Option<Placement>,
    } + {
        /// Why the key is halted.
        halt: Option<Halt>,
        /// Whether only its halt is stored. Its state is then that of a key without jobs.
        is_new: bool,
    }

    /// What a limited claim stores.
    FlowChanges {
        /// The queue.
        queue: QueueName,
        /// Its new state.
        flow: Flow,
        /// New and changed groups.
        groups: Vec<Group>,
        /// Groups to delete.
        idle_groups: Vec<String>,
        /// New and changed ordering keys.
        orders: Vec<Order>,
        /// Ordering keys to delete.
        ended_orders: Vec<OrderKey>,
        /// Attempts that began before the limits applied.
        adopted: Vec<FlowAttempt>,
        /// Attempts to delete.
        released: Vec<ReceiptId>,
    } + {
        /// The jobs of this transaction's `ClaimInPlace` and then of its `ServeJobs`, which supply their receipts.
        started: Vec<Arrival>,
    }
}

/// What `ServeJobs` has made of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Served {
    /// It is claimed.
    Claimed(ClaimedJob),
    /// It was cancelled or moved after the claim had read it. The claim has counted an attempt for it, which gets this
    /// receipt. No claim has the receipt, so it counts as closed.
    Vanished(ReceiptId),
}

impl Flow {
    /// The state before a queue's first limited claim.
    pub(crate) fn unbuilt(now: Instant) -> Self {
        let (bucket, sweep_from) = Default::default();
        Self::new(0, 0, 0, 0, now, 0, 0, bucket, 0, 0, 0, ReceiptId(0), None, None, sweep_from, 0)
    }

    /// The queue's clock when the database's reads `now`.
    #[must_use]
    pub const fn clock_at(&self, now: Instant) -> i64 {
        self.clock.saturating_add(now.since(self.read_at).us())
    }

    pub(super) const fn advance_to(&mut self, now: Instant) {
        self.clock = self.clock_at(now);
        self.read_at = now;
    }

    /// Hands out an arrival number or a turn.
    pub(super) const fn next_number(&mut self) -> i64 {
        self.counter += 1;
        self.counter
    }

    /// Whether only the clock and the cursors differ from `stored`. A clock that was set back counts as a change, because the
    /// queue's would otherwise stand still.
    pub(super) fn has_only_aged_since(&self, stored: &Self) -> bool {
        let Self { clock, read_at, checked_at, due_from, expires_from, attempts_from, .. } =
            *stored;
        let aged = self.clone();
        let rest =
            Self { clock, read_at, checked_at, due_from, expires_from, attempts_from, ..aged };
        rest == *stored && self.read_at >= read_at
    }
}

impl FlowAttempt {
    /// Its ordering key with its group.
    #[must_use]
    pub fn order_key(&self) -> Option<OrderKey> {
        Some(OrderKey::new(self.group.clone(), self.order.clone()?))
    }
}

impl Arrival {
    /// Its ordering key with its group.
    #[must_use]
    pub fn order_key(&self) -> Option<OrderKey> {
        Some(OrderKey::new(self.group.clone(), self.order.clone()?))
    }
}

impl OrderRead {
    pub(crate) const fn is_halted(&self) -> bool {
        self.halt.is_some()
    }
}

impl GroupRead {
    /// The jobs that were read of one line.
    pub(super) fn first_jobs(&self, priority: Priority) -> impl Iterator<Item = &Placement> {
        self.parked.iter().filter(move |job| job.priority == Some(priority))
    }

    /// Whether a line that counts jobs was found to have none.
    pub(super) fn has_emptied_line(&self) -> bool {
        let mut lines = (1..).map(Priority).zip(&self.group.lines);
        self.line_max > 0
            && lines.any(|(at, line)| line.waiting > 0 && self.first_jobs(at).next().is_none())
    }

    /// Whether `other` has more of the same group's lines.
    pub(super) fn is_shorter_than(&self, other: &Self) -> bool {
        self.line_max < other.line_max && self.group.name == other.group.name
    }
}

impl Group {
    /// An upper bound of the jobs in its lines.
    #[must_use]
    pub fn waiting(&self) -> i64 {
        self.lines.iter().map(|line| line.waiting).sum()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running == 0 && self.waiting() == 0
    }
}
