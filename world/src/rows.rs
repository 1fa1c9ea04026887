//! Rows of the tables: the columns of v026, with the queue, priority and shard of a lane kept once.

use std::sync::Arc;

use awa_core::flow::{Flow, FlowAttempt, Group, Limit, Order, Settings};
use awa_core::graph::Bond;
use awa_core::promise::{Promise, PromiseOutcome, Watch};
use awa_core::{
    Asked, Attempt, BatchId, Bucket, Generation, Instant, JobId, JobKey, JobState, JobsDigest,
    KindTimes, LaneId, LaneSeq, Pause, Place, Priority, QueueName, Receipt, ReceiptId, RequestId,
    RequestOutcome, Ring, RunLease, ScheduleStatus, Segment, Shard, Slot, SlotState, Snapshot,
    Span, WorkerId, WorkerProcess, Xid, YieldState,
};

use super::lock::SessionId;
use super::table::{Ranges, Table};

macro_rules! row {
    ($($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub(crate) struct $name { $(pub(crate) $field: $type),* }
    )* };
}

row! {
    /// The part of a job that stays through all its moves, except its errors. JSON as `jsonb` prints it.
    Body { kind: String, args: String, max_attempts: i16, run_at: Instant, created_at: Instant,
        payload: Option<String>, key: Option<HeldKey> }
    QueueRow { queue: QueueName, shards: i16, removed_with: Option<i64> }
    /// A queue that keeps dead letters, and perhaps its completed jobs.
    DeadQueue { queue: QueueName, completed: bool }
    LaneRow { lane: LaneId, queue: QueueName, priority: Priority, shard: Shard }
    Cursor { ring: Ring, current: Segment, slots: i32 }
    SlotRow { ring: Ring, slot: Slot, generation: Generation, state: SlotState,
        opened_at: Instant, sealed_at: Option<Instant> }
    /// It `rejoins` if a manual retry appended it.
    Ready { lane: LaneId, seq: LaneSeq, at: Segment, job: JobId, attempt: Attempt,
        run_lease: RunLease, rejoins: bool, body: Arc<Body> }
    /// A spent position without an attempt, or a compact success that is hidden.
    Tombstone { at: Segment, lane: LaneId, seq: LaneSeq, job: JobId }
    /// `spent_to`: no position of the lane up to there can ever hold an unclaimed row.
    Evidence { at: Segment, lane: LaneId, n: i32, batch: Option<BatchId>, ranges: Ranges,
        spent_to: LaneSeq }
    /// A narrow row if `body` is `None`; then `payload` is set if it differs from the ready row's.
    Done { at: Segment, lane: LaneId, seq: LaneSeq, job: JobId, state: JobState, attempt: Attempt,
        run_lease: RunLease, attempted_at: Option<Instant>, finalized_at: Instant, kind: String,
        payload: Option<String>, body: Option<Arc<Body>> }
    Delta { at: Segment, lane: LaneId, bucket: Bucket, state: JobState, delta: i64 }
    /// One attempt of a batch.
    Taken { seq: LaneSeq, job: JobId, run_lease: RunLease, attempt: Attempt }
    /// A batch, or one receipt that was `carried`.
    Claim { slot: Slot, batch: BatchId, ready: Segment, lane: LaneId, claimed_at: Instant,
        deadline_at: Option<Instant>, jobs: Vec<Taken>, worker: Option<WorkerId>,
        carried: Option<Receipt> }
    WorkerRow { beat_at: Instant, process: WorkerProcess, fires_schedules: bool, lease: Option<Span> }
    /// A request to cancel an attempt.
    CancelRow { force_at: Instant, receipt: Receipt, worker: Option<WorkerId>, grace: Span }
    TimeReport { worker: WorkerId, report: i64, at: Instant, of: Vec<KindTimes>,
        outcomes: (Span, Vec<awa_core::KindOutcomes>), is_sampled: bool }
    /// The outcome of a request of a caller.
    Settled { id: RequestId, job: JobId, outcome: RequestOutcome, at: Instant }
    Compact { at: Segment, lane: LaneId, claim_slot: Slot, finalized_at: Instant,
        jobs: Vec<(Taken, Instant)> }
    ClosureBatch { slot: Slot, batch: BatchId, ready: Segment, receipts: Vec<ReceiptId> }
    Closure { slot: Slot, batch: BatchId, receipt: ReceiptId, ready: Segment }
    Lease { at: Segment, claim_slot: Slot, job: JobId, run_lease: RunLease, receipt: ReceiptId,
        ready: Segment, lane: LaneId, seq: LaneSeq, state: JobState, deadline_at: Option<Instant> }
    Progress { job: JobId, run_lease: RunLease }
    /// The progress of an attempt, as JSON text, for the next one if its worker dies.
    Saved { job: JobId, run_lease: RunLease, worker: WorkerId, value: String }
    Deferred { run_at: Instant, job: JobId, lane: LaneId, state: JobState, attempt: Attempt,
        run_lease: RunLease, attempted_at: Option<Instant>, body: Arc<Body>, parked: Option<Arc<Parked>> }
    /// The place of a parked job. It has no priority behind the head of its ordering key.
    Parked { queue: QueueName, group: String, order: Option<String>, priority: Option<Priority>, number: i64,
        due_at: Instant }
    Folded { slot: Slot, lane: LaneId, bucket: Bucket, state: JobState, count: i64 }
    Rollup { lane: LaneId, other: i64, failed: i64 }
    Restored { lane: LaneId, last_seq: LaneSeq, failed: i64, cancelled: i64 }
    OpenRetry { selection: i64, opened_at: Instant, roots: Vec<JobId> }
    /// `check_at` is set for a registration. `terms` has the body itself, where PostgreSQL has digests.
    PromiseRow { promise: Promise, run_lease: RunLease, settled_at: Option<Instant>, check_at: Option<Instant>,
        earlier: Option<PromiseOutcome>, awaited: Option<JobId>, is_strict: bool, body: Option<(LaneId, Arc<Body>)>,
        address: Option<Arc<str>>, kept_body: Option<(LaneId, Arc<Body>)>, sent_at: Option<Instant>, is_in_doubt: bool,
        is_deliberate: bool, has_run_hook: Option<bool>, inbox: Inbox, terms: Option<(LaneId, Arc<Body>)> }
    /// A row of `messages`.
    MessageRow { id: String, value: String, sent_at: Instant }
    RequestRow { id: RequestId, job: JobId, asked: Asked, is_deliberate: Option<bool> }
    Trust { trusted: bool }
    Retention { jobs: &'static str, span: Span }
    /// `until` is a word of the table's: `started`, `turn`, `newest`, `done`, or `time` with `free_at`. `turn`: the attempt that ran last
    /// of those that run one after another. `call`: only for a token, the jobs that it
    /// was given for, and those that the call returned.
    KeyRow { key: JobKey, job: Option<JobId>, lane: Option<LaneId>, until: &'static str,
        free_at: Option<Instant>, turn: Option<(Slot, ReceiptId)>, call: Option<(JobsDigest, Vec<JobId>)> }
}

/// The messages of a signal, numbered from 1. It is a mailbox if it has a `last_read`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Inbox {
    pub(crate) messages: Vec<Arc<MessageRow>>,
    pub(crate) last_sent: Option<i64>,
    pub(crate) last_read: Option<i64>,
    pub(crate) receiver: Option<Arc<str>>,
}

/// A row of `leadership` or `schema_home`. They share a table, because every table adds to the cost of cloning a World.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Installation {
    Leader {
        holder: i64,
        expires_at: Instant,
    },
    /// Names this database.
    Here,
    /// Names the database that this one is a copy of.
    Original {
        renamed: bool,
    },
    CopiesUntil(Instant),
}

/// A row of `needs`, `watches`, `wake_ups` or `failure_hooks`, which share a table for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Link {
    Need { job: JobId, on: JobId, gates: bool, child: Option<Bond> },
    Watch(Watch),
    WakeUp((SessionId, u32), Vec<JobId>),
    Hook { job: JobId, on_cancel: bool, lane: LaneId, body: Arc<Body> },
}

/// A row of any of the tables for limits, which share a table for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum FlowRow {
    Settings(Settings),
    Declared(awa_core::flow::Limits),
    Override(String, Limit),
    Pause(String, Instant),
    Halt(awa_core::flow::OrderKey, awa_core::flow::Halt, Instant),
    Flow(Flow),
    Group(Group),
    Order(Order),
    Attempt(FlowAttempt),
}

/// The unique key of a job's body, and the word for how it is held, if that hinders a retry.
pub(crate) type HeldKey = (JobKey, &'static str);

macro_rules! tables {
    ($($name:ident: $row:ty),* $(,)?) => {
        /// Every table of an installation.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
        pub(crate) struct Tables { $(pub(crate) $name: Table<$row>),* }

        impl Tables {
            pub(crate) fn end(&mut self, by: Xid, committed: bool, tidy: Option<&Snapshot>) {
                $(self.$name.end(by, committed, tidy);)*
            }
        }
    };
}

tables! {
    queues: QueueRow, lanes: LaneRow, cursors: Cursor, slots: SlotRow, ready: Ready,
    tombstones: Tombstone, evidence: Evidence, done: Done, compact: Compact, hidden: Tombstone,
    deltas: Delta, claims: Claim, closure_batches: ClosureBatch, closures: Closure,
    leases: Lease, progress: Progress, deferred: Deferred, folded: Folded, rollups: Rollup,
    trust: Trust, workers: WorkerRow, cancels: CancelRow, saved: Saved, keys: KeyRow, pauses: Pause,
    dead_queues: DeadQueue, schedules: ScheduleStatus, requests: RequestRow, settled: Settled,
    time_reports: TimeReport, retentions: Retention, yields: YieldState, truncations: i64,
    installation: Installation, promises: PromiseRow, links: Link, flows: (QueueName, FlowRow),
    restored: Restored, open_retries: OpenRetry,
    rates: crate::rates::RateRow,
}

impl Ready {
    /// The row without its job's data.
    pub(crate) fn blanked(&self) -> Self {
        let body = Body { args: "null".to_owned(), payload: None, ..(*self.body).clone() };
        Self { body: Arc::new(body), ..self.clone() }
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.body.args == "null" && self.body.payload.is_none()
    }
}

impl Deferred {
    /// When the job is or was due.
    pub(crate) fn due_at(&self) -> Instant {
        self.parked.as_ref().map_or(self.run_at, |at| at.due_at)
    }
}

impl Evidence {
    /// The number of rows that this evidence covers: those that a claim took, or each position that a cancel spent.
    pub(crate) fn spent(&self) -> i64 {
        if self.n > 0 {
            self.n.into()
        } else {
            self.ranges.iter().map(|(from, to)| to - from).sum()
        }
    }
}

impl Compact {
    /// Whether the job at this position is among its jobs.
    pub(crate) fn has(&self, seq: LaneSeq) -> bool {
        self.jobs.iter().any(|(taken, _)| taken.seq == seq)
    }

    /// The narrow row of history of one of its jobs.
    pub(crate) fn history_of(&self, taken: &Taken, attempted_at: Instant) -> Done {
        let (place, ends) =
            ((self.at, self.lane, taken.seq), (JobState::Completed, self.finalized_at));
        Done {
            attempt: taken.attempt,
            run_lease: taken.run_lease,
            attempted_at: Some(attempted_at),
            ..Done::new(place, ends, taken.job)
        }
    }
}

impl Claim {
    /// The receipt of its job at the zero-based `place`.
    ///
    /// # Panics
    /// No claim has so many jobs.
    pub(crate) fn receipt(&self, place: usize) -> Receipt {
        if let Some(receipt) = self.carried {
            return receipt;
        }
        let Taken { job, run_lease, .. } = self.jobs[place];
        let index = Place::new(place as i64 + 1).unwrap_or_else(|error| panic!("{error}"));
        Receipt { claim_slot: self.slot, batch: self.batch, index, job, run_lease }
    }

    /// The attempt with this receipt id, if this claim holds it and `slot` issued it.
    pub(crate) fn attempt(&self, slot: Slot, id: ReceiptId) -> Option<&Taken> {
        let first = self.receipt(0);
        let place = usize::try_from(id.0 - first.id().0).ok()?;
        self.jobs.get(place).filter(|_| first.claim_slot == slot)
    }
}

impl Done {
    pub(crate) fn new(
        ready: (Segment, LaneId, LaneSeq),
        ends: (JobState, Instant),
        job: JobId,
    ) -> Self {
        let ((at, lane, seq), (state, finalized_at)) = (ready, ends);
        let (attempt, run_lease) = (Attempt(0), RunLease(0));
        let kind = String::new();
        Self {
            at,
            lane,
            seq,
            job,
            state,
            attempt,
            run_lease,
            attempted_at: None,
            finalized_at,
            kind,
            payload: None,
            body: None,
        }
    }
}
