//! Replies to steps. Expected contention is a reply, not an error.
#![allow(missing_docs, reason = "a variant's own text says what its fields are")]

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use crate::admin::cancel_request::CancelRequest;
use crate::admin::pause::Pause;
use crate::admin::queue::ListedQueue;
use crate::admin::request::Request;
use crate::attempt::identity::{AttemptId, ClaimId};
use crate::damage::{Miscount, UnreadableJob};
use crate::death::Casualty;
use crate::fault::UserError;
use crate::flow::{
    Arrival, Arrivals, FlowAttempt, FlowRead, GroupRead, GroupStatus, LimitedQueue, OrderKey,
    OrderRead, ParkedJob, Served,
};
use crate::home::Home;
use crate::ids::{JobId, LaneId, LaneSeq, ReceiptId, RequestId, Xid};
use crate::job::{
    ClaimedJob, JobRow, Lane, Location, OverdueAttempt, QueueCounts, ReadyRef, Receipt, SlotLoad,
    TerminalRef, TerminalSurvey, WaitingJobs,
};
use crate::keys::types::{JobKey, JobsDigest, RetakenKey, UniqueEnqueue};
use crate::names::QueueName;
use crate::ring::retention::StoredRetention;
use crate::ring::yielding::{Readers, YieldState};
use crate::ring::{Opening, RingView, Segment, Slot};
use crate::runtime::leader::Lease;
use crate::schedule::status::ScheduleStatus;
use crate::sequences::{Behind, Requeued, Witness};
use crate::time::{Instant, Span};
use crate::times::KindTimes;
use crate::visibility::{HistoryId, Snapshot};
use crate::words::texts;
use crate::worker::{ListedWorker, SilentWorker};
use crate::workflow::promise::{BatchProgress, DuePromise, Promise, SignalOutcome, Tracked, Watch};

/// One kind of answer: converts a [`Reply`] to a typed value.
pub trait Answer {
    /// The typed value.
    type Value: Send;

    /// The value in `reply`.
    ///
    /// # Errors
    /// The reply, if it is of another kind.
    #[allow(clippy::result_large_err, reason = "it is only for the fault that names it")]
    fn read(reply: Reply) -> Result<Self::Value, Reply>;
}

/// Defines [`Reply`], [`answers::Kind`] and for each kind its marker type, from rows `Name;`, `Name(value: Type);` or
/// `Name { field: Type, .. };`. Several fields are read as a tuple.
macro_rules! replies {
    ($(
        $(#[$doc:meta])*
        $name:ident $(($value:ident: $type:ty))? $({ $($field:ident: $field_type:ty),+ })?;
    )+) => {
        /// The answer to one [`crate::Step`].
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub enum Reply {
            /// The step did nothing and the transaction can only be rolled back.
            Refused(Refusal),
            /// The body of a job that was to be loaded is lost; none is made up (`R026-03`).
            BodyMissing { job: JobId },
            $($(#[$doc])* $name $(($type))? $({ $($field: $field_type),+ })?,)+
        }

        /// The kinds of answers as types, which the table of steps names.
        pub mod answers {
            pub use super::Answer;

            /// The kind of a step's answer: steps that have the same one have the same columns.
            #[derive(Clone, Copy, Debug, PartialEq, Eq)]
            pub enum Kind {
                $(
                    #[doc = concat!("Read as [`Reply::", stringify!($name), "`](super::Reply::", stringify!($name), ").")]
                    $name,
                )+
            }

            $(
                #[doc = concat!("Given as [`Reply::", stringify!($name), "`](super::Reply::", stringify!($name), ").")]
                #[derive(Debug)]
                pub enum $name {}
            )+
        }

        $(impl Answer for answers::$name {
            #[allow(unused_parens, reason = "a single type stands alone")]
            type Value = ($($type)? $($($field_type),+)?);

            fn read(reply: Reply) -> Result<Self::Value, Reply> {
                if let Reply::$name $(($value))? $({ $($field),+ })? = reply {
                    Ok(($($value)? $($($field),+)?))
                } else {
                    Err(reply)
                }
            }
        })+
    };
}

replies! {
    /// The lock is held until the transaction ends.
    Locked;
    /// Whether the lock is held, until the transaction ends.
    Tried { locked: bool };
    /// The ring, from one statement.
    RingObserved(view: RingView);
    /// `Some(witness)`: the gate is held.
    Probed { held_by: Option<i64> };
    /// How many claims there are, open or not.
    ClaimsCounted { claims: i64 };
    /// The unclaimed jobs of a slot; `None`: there are none.
    WaitingMeasured(waiting: Option<WaitingJobs>);
    /// Counts of the terminal rows that a prune will handle.
    Surveyed(survey: TerminalSurvey);
    /// Rows inserted into the destination; the sum of the deltas appended with them.
    Carried { rows: i64, deltas: i64 };
    /// Rows inserted into the destination; or the position of a job that claims would pass over,
    /// and no rows.
    WaitingCarried { rows: i64, passed_over: Option<i64> };
    /// Jobs that the fold's own scan added to the permanent counts.
    Folded { other: i64, failed: i64 };
    /// The tables are truncated.
    Truncated;
    /// The change is written.
    Marked;
    /// The queue ring's slots, by number.
    LoadsObserved(loads: Vec<SlotLoad>);
    /// Slots, ascending.
    SlotsFound(slots: Vec<Slot>);
    /// Deltas read, and their sum.
    DeltasFolded { rows: i64, sum: i64 };
    /// Rows of retryable history that the new counters count, the counters' sum, and those that were wrong before.
    Rebuilt { rows: i64, sum: i64, miscounts: Vec<Miscount> };
    /// Exact counts; `None` if the queue was never declared.
    Counted(counts: Option<QueueCounts>);
    /// A cumulative count; `None` if the queue was never declared.
    PrunedFailed(count: Option<i64>);
    /// Lanes, by priority and shard.
    LanesFound(lanes: Vec<Lane>);
    /// New job ids, in the order of the jobs, and the transaction that they belong to; `None`: there are none.
    Enqueued { jobs: Vec<JobId>, xid: Option<Xid> };
    /// New job ids, in the order of the jobs, and the transaction that they belong to.
    KeyedEnqueued { jobs: Vec<JobId>, xid: Xid };
    /// A digest of the jobs that a token was given for, and the ids that the call returned; `None`: it is unknown.
    TokenRead(of: Option<(JobsDigest, Vec<JobId>)>);
    /// Those of the keys that a job holds, ascending, with the job.
    HoldersFound(holders: Vec<(JobKey, JobId)>);
    /// Whether the attempt may run, and the newest job of its key; `None`: that has ended, and is forgotten.
    TurnTaken { taken: bool, newest: Option<JobId> };
    /// How many keys are deleted, and the last one that was looked at; `None`: there are no more.
    KeysForgotten { forgotten: i64, last: Option<JobKey> };
    /// The open segment, which may be stale as soon as it is read.
    CursorRead(segment: Segment);
    /// How many rows were copied.
    Copied(rows: u64);
    /// The transactions that are still open, ascending.
    StillOpen(xids: Vec<Xid>);
    /// Jobs promoted, with their lanes.
    Promoted(jobs: Vec<(JobId, LaneId)>);
    /// The clock, the `run_at` of the next deferred job, and whether requests of callers, wake-ups or reviews of promises wait.
    NextDue { now: Instant, due: Option<Instant>, requests: bool };
    /// The notification is sent, whether anybody listens or not.
    Woken;
    /// The last position drawn, the queue ring's state, whether the lane is paused, and whether requests of callers wait.
    PositionRead { last: LaneSeq, open: Opening, paused: bool, requests: bool };
    /// The result of a claim.
    Claimed(claimed: Claimed);
    /// The own transaction's id.
    OwnXid(xid: Option<Xid>);
    /// The result of a poll of lanes.
    Polled(polled: Polled);
    /// Overdue attempts, the longest overdue first, also those whose fence is held.
    Overdue(attempts: Vec<OverdueAttempt>);
    /// The heartbeat is recorded. How long ago the one before was; `None`: the worker wasn't known.
    /// And the worker's attempts that are to be cancelled, each with the grace of its handler.
    Beaten { silent_for: Option<Span>, cancels: Vec<(ReceiptId, Span)> };
    /// The open attempt, and the request to cancel it; `None`: the job doesn't run.
    AttemptFound(attempt: Option<(Receipt, Option<CancelRequest>)>);
    /// Requests to cancel attempts.
    CancelsFound(requests: Vec<CancelRequest>);
    /// Numbers of new requests, in their order.
    RequestsAppended(requests: Vec<RequestId>);
    /// Requests that wait, oldest first.
    RequestsFound(requests: Vec<Request>);
    /// How many requests were settled.
    RequestsSettled(settled: i64);
    /// Times of attempts, by queue and kind.
    TimesRead(times: Vec<KindTimes>);
    /// Silent workers, by number.
    SilentFound(workers: Vec<SilentWorker>);
    /// All workers, by number.
    WorkersListed(workers: Vec<ListedWorker>);
    /// The attempts that this step closed, ascending; any other one named was not open to it.
    Closed(receipts: Vec<ReceiptId>);
    /// The location of the job; `None`: it isn't retained.
    Located(location: Option<Location>);
    /// The places of jobs that wait in lanes.
    ReadyLocated(places: Vec<ReadyRef>);
    /// No job has a larger id; 0 if none was ever enqueued.
    LastIdRead(last: JobId);
    /// Rows that match.
    Matched(rows: Vec<TerminalRef>);
    /// The unique keys of the rows that have one, by job.
    KeysRetaken(keys: Vec<RetakenKey>);
    /// All queues by name.
    QueuesListed(queues: Vec<ListedQueue>);
    /// Pauses, by queue.
    PausesRead(pauses: Vec<Pause>);
    /// The clock, and the schedules by name.
    SchedulesRead { now: Instant, schedules: Vec<ScheduleStatus> };
    /// The jobs that the step moved, ascending, with their lanes.
    Moved(jobs: Vec<(JobId, LaneId)>);
    /// The job, if it is retained.
    JobLoaded(job: Option<JobRow>);
    /// A page: each job, or why it can't be shown.
    JobsListed(jobs: Vec<Result<JobRow, UnreadableJob>>);
    /// What is stored about attempts whose worker may have died, by receipt.
    DeathsRead(casualties: Vec<Casualty>);
    /// Claims, ascending.
    ClaimsFound(claims: Vec<ClaimId>);
    /// Attempts, ascending.
    AttemptsFound(attempts: Vec<AttemptId>);
    /// Attempts to cancel, ascending, each with its handler's grace period.
    WorkerCancelsFound(cancels: Vec<(AttemptId, Span)>);
    /// The stored retention.
    RetentionRead(stored: StoredRetention);
    /// The result of an enqueue with unique keys or a token.
    UniqueEnqueued(result: UniqueEnqueue);
    /// The holds, dumps and standbys that a truncation could harm.
    ReadersFound(readers: Readers);
    /// The clock, the snapshot's xmin, the size of all rings, and the stored state of yielding.
    YieldsRead { now: Instant, xmin: Xid, bytes: i64, state: YieldState };
    /// The identity of the server's history; `None` if it has none, as on a standby.
    HistoryRead(history: Option<HistoryId>);
    /// Exact counts, by queue name.
    ManyCounted(counts: Vec<(QueueName, QueueCounts)>);
    /// The statement ran, and returns nothing.
    Executed;
    /// The response to a request for the lease of leadership.
    LeaseTaken(lease: Lease);
    /// Whether the process holds the lease of leadership.
    LeaseChecked { leads: bool };
    /// Whether the installation belongs to this database.
    HomeRead(home: Home);
    /// When the approval of copies expires; `None` if this database is an unaccepted copy.
    CopiesExpected(until: Option<Instant>);
    /// The sequences that were behind their rows.
    BehindFound(sequences: Vec<Behind>);
    /// The id of this transaction.
    WitnessDrawn(witness: Witness);
    /// Whether all transactions older than the witness have ended.
    WitnessChecked { settled: bool };
    /// Lanes, ascending, each with its number of passed-over jobs.
    PassedOverFound(lanes: Vec<(LaneId, i64)>);
    /// Whether no claim would find the job.
    PassedOverChecked { passed_over: bool };
    /// The requeued jobs, in their new order.
    JobsRequeued(jobs: Vec<Requeued>);
    /// Whether the attempt is open, and so has the new lease.
    LeaseMaterialized { is_open: bool };
    /// Receipts, ascending.
    ReceiptsFound(receipts: Vec<ReceiptId>);
    /// The handles of tracked jobs, or why nothing was stored.
    JobsTracked(tracked: Result<Tracked, UserError>);
    /// The response to a signal, and its transaction if it was accepted.
    SignalSent { outcome: SignalOutcome, xid: Option<Xid> };
    /// The response to a message, and its transaction if it was queued.
    MessageSent { outcome: crate::mailbox::SendOutcome, xid: Option<Xid> };
    /// Messages, in order.
    MessagesRead(messages: Vec<crate::mailbox::Message>);
    /// Whether the promise is new, or why nothing was stored.
    PromiseWritten(is_new: Result<bool, UserError>);
    /// How many members were unsettled.
    BatchCancelled { members: i64 };
    /// Jobs, ascending.
    JobsFound(jobs: Vec<JobId>);
    /// Watches by job, each with whether it could be locked.
    WatchesLocked(watches: Vec<(Watch, bool)>);
    /// Jobs or batches, ascending, each with an unsettled need.
    NeedsFound(needs: Vec<(JobId, JobId)>);
    /// Promises by job and name, and the clock if there are any.
    PromisesRead { now: Option<Instant>, promises: Vec<Promise> };
    /// A batch's members by outcome.
    MembersCounted(progress: BatchProgress);
    /// Registrations by job, and the clock if there are any.
    DuePromisesLocked { now: Option<Instant>, due: Vec<DuePromise> };
    /// Queues that are marked as removed, by name, each with its number of finished and pruned jobs at that time.
    RemovalsRead(removals: Vec<(QueueName, i64)>);
    /// The leases that workers have declared, by worker.
    DeclaredLeasesRead(leases: Vec<(crate::WorkerId, Span)>);
    /// Whether anything changed, or why nothing was stored.
    LimitsChanged(changed: Result<bool, UserError>);
    /// A queue's settings and state.
    FlowRead(read: Box<FlowRead>);
    /// The next jobs to park.
    ArrivalsFound(arrivals: Arrivals);
    /// Attempts by receipt, each with whether it is open.
    AttemptsChecked(attempts: Vec<(FlowAttempt, bool)>);
    /// Parked jobs, by id.
    ParkedFound(jobs: Vec<Arrival>);
    /// Names of groups.
    GroupsListed(names: Vec<String>);
    /// Ordering keys, ascending.
    OrdersListed(keys: Vec<OrderKey>);
    /// The clock, and groups by name.
    GroupsRead { now: Instant, groups: Vec<GroupRead> };
    /// Ordering keys, ascending.
    OrdersRead(orders: Vec<OrderRead>);
    /// Halted ordering keys.
    HaltsListed(keys: Vec<crate::flow::HaltedKey>);
    /// How many jobs were parked.
    JobsParked { jobs: i64 };
    /// The parked jobs of a limited claim, in the order of the step.
    JobsServed(jobs: Vec<Served>);
    /// Limited queues, by name.
    LimitsRead(queues: Vec<LimitedQueue>);
    /// Groups and their jobs.
    GroupsCounted(groups: Vec<GroupStatus>);
    /// Where a job is parked, if it is.
    ParkedRead(parked: Option<ParkedJob>);
    /// A page of jobs, with the beginning of their args.
    JobsSearched(jobs: Vec<Result<crate::FoundJob, UnreadableJob>>);
    /// The number of a slot's rows of evidence.
    EvidenceCounted { rows: i64 };
    /// Needs, by owner and target.
    NeedsRead(needs: Vec<crate::graph::Need>);
    /// The jobs that were claimed where they waited.
    ClaimedInPlace(jobs: Vec<ClaimedJob>);
    /// Relatives, by relation and then by urgency.
    RelativesRead(relatives: Vec<crate::overview::Relative>);
    /// The batches and workflows in a range of ids.
    WorkflowsFound(found: crate::overview::FoundWorkflows);
    /// Jobs, ascending.
    JobsDescribed(jobs: Vec<crate::overview::JobSummary>);
    /// Lanes, ascending, each with its number of failures.
    FailuresCounted(lanes: Vec<(LaneId, i64)>);
    /// The size of a slot, and about that of its dead rows.
    WasteMeasured { bytes: i64, dead_bytes: i64 };
    /// A poll of the open slot, with the sequences as they were after its snapshot, and the id that it took after reading them.
    OpenPolled { polled: Polled, position: LaneSeq, open: Opening, xid: Option<Xid> };
    /// False only if no rescue is due.
    RescuesChecked { may_be_due: bool };
    /// The clock, a digest of the rings, and the bytes of their open slots in the order of `Ring::ALL`.
    RingsChecked { now: Instant, digest: i64, open_bytes: Vec<i64> };
    /// A self-contained step was sent alone and did nothing, because the session's default isolation level is not READ COMMITTED.
    IsolationRejected;
    /// Expired failures and their relatives, ascending.
    NeedsSurveyed(related: Vec<crate::ops::Related>);
    /// The numbers of restored jobs, by queue.
    RestoresCounted(restores: Vec<(QueueName, i64)>);
    /// Jobs, ascending.
    JobsSurveyed(jobs: Vec<crate::SurveyedJob>);
    /// Unclaimed jobs, by position.
    InLanesListed(jobs: Vec<Arrival>);
    /// The clock.
    ClaimConfirmed(now: Instant);
    /// What a promotion round has to do.
    WorkChecked(work: crate::ops::DueWork);
    /// Whether a watch is on one of the results, and whether a watch has one of the jobs among its other promises.
    WatchesChecked { is_watched: bool, is_among_others: bool };
    /// The distinct jobs of the wake-ups, ascending, and whether more wake-ups may be left.
    WakeUpsTaken { jobs: Vec<JobId>, is_full: bool };
    /// `None` if no limits were ever declared for the queue.
    DeclaredLimitsRead(limits: Option<Box<crate::flow::Limits>>);
    /// Named rates, by name.
    RatesRead(rates: Vec<crate::rates::NamedRate>);
    /// Whether the rate existed.
    RateRemoved(existed: bool);
    /// When a call may start, if at all.
    RateReserved(reservation: crate::rates::Reservation);
    /// Completed jobs, ascending.
    SuccessesRead(jobs: Vec<crate::Success>);
}

/// The result of a poll.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Polled {
    /// The snapshot of the statement. A lane that was polled and is neither in `holding` nor in
    /// `paused` has nothing unclaimed in it: its window may move there.
    pub seen: Snapshot,
    /// The lanes that hold jobs to claim, ascending.
    pub holding: Vec<LaneId>,
    /// The lanes of paused queues, ascending. They were not searched.
    pub paused: Vec<LaneId>,
}

/// The reply to `ClaimReady`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Claimed {
    /// The snapshot in which rows were chosen.
    pub seen: Snapshot,
    /// Whether a limit (rows or bytes) may have left rows behind.
    pub bounded: bool,
    /// Whether the claim did nothing because rows may lie outside the only segment that it was to
    /// search.
    pub moved: bool,
    /// The last position taken.
    pub last: Option<LaneSeq>,
    /// When the attempts began.
    pub attempted_at: Instant,
    /// The deadline of the attempts, if there is one.
    pub deadline_at: Option<Instant>,
    /// The jobs, in lane order.
    pub jobs: Vec<ClaimedJob>,
}

texts! {
    /// Why a step did nothing.
    pub enum Refusal {
        /// Someone held a lock for longer than the step may wait.
        LockTimeout = "another session held a lock for too long",
        /// Another session claims from the lane, and the claim was not to wait.
        LaneBusy = "another session is claiming from the lane",
        /// The queue is paused: its jobs wait until it is resumed.
        QueuePaused = "the queue is paused",
        /// PostgreSQL broke a deadlock, or refused to serialise the caller's own transaction.
        Conflict = "deadlock or serialization conflict with another session",
    }
}
