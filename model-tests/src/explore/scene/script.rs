//! Configuration of a scene: scripts of actors, faults, and mutations.

use awa_core::ops::LaneLock;
use awa_core::rules::Floor;
use awa_core::runtime::heartbeat::HeartbeatTimes;
use awa_core::{JobId, Ring, Slot, Span, Until};

use super::{Enqueue, State};
use crate::explore::Witness;
use crate::world::{Mutation, Patience};

/// The silence after which a worker's attempts may be ended.
pub const SILENT_AFTER: Span = HeartbeatTimes::DEFAULT.silent_after;

/// A task of an actor: one transaction, or a few.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Task {
    /// A producer's transaction.
    Enqueue(Enqueue),
    /// A producer's transaction with a job that has a unique key, the same in the whole scene. Then all jobs of the scene
    /// must have it, and hold it in the same way.
    EnqueueKeyed {
        /// The lane of the job.
        lane: i64,
        /// How long it holds the key.
        until: Until,
    },
    /// Asks whether the newest attempt of a job may run, as a worker does before it runs a job whose key lets one run
    /// at a time. It can't begin before the job is claimed.
    TakeTurn(JobId),
    /// A producer's transaction that may be repeated: it has the same token in the whole scene. Then all jobs of the scene
    /// must have it.
    EnqueueOnce {
        /// The lane of the job.
        lane: i64,
    },
    /// Enqueues the job of a due time of a schedule, the same in the whole scene. Then all jobs of the scene must be enqueued so.
    Fire,
    /// Deletes unique keys that are no longer used.
    ForgetKeys,
    /// One claim of a lane, of at most so many jobs, with a deadline or without.
    Claim {
        /// The lane to claim from.
        lane: i64,
        /// Most jobs that the claim takes.
        limit: i64,
        /// Time until attempts must end.
        deadline: Option<Span>,
        /// Whether it waits for the lane, or leaves it to another claimer.
        lock: LaneLock,
    },
    /// B7: a claim that looks only past the last position that this actor took, and leaves the actor's window
    /// as it is. Its evidence says that all positions that it didn't look at are spent.
    ClaimFromCursor {
        /// The lane to claim from.
        lane: i64,
    },
    /// Asks whether the lane holds anything, as an idle worker does, and moves the window if it
    /// holds nothing.
    Poll {
        /// The lane to poll.
        lane: i64,
    },
    /// Ends every attempt that any claimer has in hand in this way. It can't begin before there is one.
    Close(How),
    /// Ends the first attempt in hand in a transaction that also enqueues a job into lane 1. It can't begin before there
    /// is one.
    Commit,
    /// Rotates the ring.
    Rotate(Ring),
    /// Prunes the ring's oldest sealed slot, keeping failures for the scene's floor.
    Prune(Ring),
    /// Prunes the queue ring's oldest sealed slot in the same way, taking waiting jobs along.
    PruneWithWaiting,
    /// Moves the completed jobs of a slot to the dead letters, if the queue keeps them.
    KeepCompleted(Slot),
    /// Folds the deltas of a slot.
    Rollup(Slot),
    /// Promotes deferred jobs that are due.
    Promote,
    /// Retries the queue's failed jobs.
    Retry,
    /// Pauses all queues.
    Pause,
    /// Ends that pause.
    Resume,
    /// Runs a deferred job now.
    RunNow(JobId),
    /// Moves a job to a lane.
    Move(JobId, i64),
    /// Cancels a job that waits.
    Cancel(JobId),
    /// Deletes a completed job.
    Delete(JobId),
    /// Requests that a job's attempt is cancelled.
    RequestCancel(JobId),
    /// Requests as a caller, in a transaction of its own, that a job is cancelled.
    Ask(JobId),
    /// Runs the requests of callers.
    RunRequests,
    /// Ends those attempts in hand whose jobs are to be cancelled. The handlers of the others begin.
    CancelClaimed,
    /// Finds a request that is due. It can't begin before there is one.
    FindCancel,
    /// Ends the attempt of the request that the actor found.
    ForceCancel,
    /// Ends overdue attempts.
    Rescue,
    /// Sends a heartbeat. The claims of an actor that does name it as their worker.
    Beat,
    /// Ends the attempts of a worker that has been silent for [`SILENT_AFTER`]. It can't begin before there is one.
    RescueSilent,
    /// Moves the clock.
    Wait(Span),
    /// Replicates all that is committed now to the standby.
    Replicate,
    /// Fails over to the standby: commits that it didn't replay are gone, and every connection breaks.
    FailOver,
    /// Starts the newest attempt of a job with the scene's key, as a worker does. It can't begin before the job is claimed.
    /// In a scene with this task, an attempt must start after each enqueue commits.
    Start {
        /// The job.
        job: JobId,
        /// Whether it enqueues a successor instead of waiting for producers.
        successor: bool,
    },
    /// Reads the identity of the server's history. An actor with this task is behind a pooler: it notices no new connection,
    /// and its claims and polls verify the identity.
    IdentifyHistory,
    /// Crashes the server, which recovers only what [`Task::Replicate`] saw and keeps its start time.
    CrashServer,
    /// Restores a dump, taken by [`Task::Replicate`], on the same server.
    Restore,
    /// Extends the first attempt in hand. It can't begin before there is one.
    Extend(Span),
    /// Moves a failed job to the dead letters.
    DeadLetter(JobId),
    /// Prunes the claim ring's oldest sealed slot, carrying its open receipts.
    PruneWithReceipts,
    /// Polls all lanes as a worker does: in the open slot alone if it can, and taking samples.
    SamplingPoll,
    /// As [`Task::IdentifyHistory`], for an actor whose claims the server confirms.
    IdentifyToConfirm,
    /// As [`Task::EnqueueKeyed`], but stores a spare if the key is busy and its mode allows that.
    EnqueueOrSpare {
        /// The job's lane.
        lane: i64,
        /// How long it holds its key.
        until: Until,
    },
}

impl Task {
    /// A producer's transaction with a job for each of these lanes.
    #[must_use]
    pub const fn enqueue(lanes: &'static [i64]) -> Self {
        Self::Enqueue(Enqueue::of(lanes))
    }

    /// Whether it enqueues jobs.
    pub(super) const fn produces(&self) -> bool {
        let keyed = matches!(
            self,
            Self::EnqueueKeyed { .. } | Self::EnqueueOnce { .. } | Self::EnqueueOrSpare { .. }
        );
        keyed
            || matches!(
                self,
                Self::Enqueue(_) | Self::Commit | Self::Fire | Self::Start { successor: true, .. }
            )
    }

    /// A claim of at most `limit` jobs of `lane`, without a deadline.
    #[must_use]
    pub const fn claim(lane: i64, limit: i64) -> Self {
        Self::Claim { lane, limit, deadline: None, lock: LaneLock::Wait }
    }

    /// The same claim, but it leaves the lane to another claimer that has it.
    #[must_use]
    pub const fn claim_unless_busy(lane: i64, limit: i64) -> Self {
        Self::Claim { lane, limit, deadline: None, lock: LaneLock::Try }
    }
}

/// How attempts end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum How {
    /// Completed.
    Completed,
    /// Failed for good.
    Failed,
    /// Failed, to be tried again at once.
    Retried,
    /// Handed back, because their worker stopped.
    HandedBack,
    /// Put off, to be tried again at once.
    Snoozed,
    /// Stopped, because its job was cancelled.
    Cancelled,
}

/// Mistakes of the machines' callers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Twist {
    /// None.
    #[default]
    None,
    /// B3: claims begin after the last position taken, and never look back.
    CursorOnly,
    /// Evidence covers all positions between two claimed ones, settled or not.
    CoversUnsettled,
    /// A poll moves the window of a lane that holds something.
    PollForgets,
    /// A claim that left its lane to another one counts as one that found nothing.
    BusyCountsAsEmpty,
    /// A lane whose queue is paused counts as empty, after a claim and after a poll.
    PausedCountsAsEmpty,
    /// B2: a producer keeps a position for its next transaction, as a sequence's cache would.
    PositionKept,
    /// B10: prune locks nobody out; only `TRUNCATE` itself waits for other sessions.
    NobodyShutOut,
    /// Prune locks everyone out of the claims before it locks them out of the ready rows, against
    /// the order in which claims lock.
    ShutsClaimsFirst,
    /// Requests to cancel an attempt, and ends by force, take no fence.
    CancelsUnfenced,
    /// Force ends the newest attempt of a job, and not the one that the request names.
    ForcesByJob,
    /// A worker forgets the ends of a transaction that got no answer.
    EndsForgotten,
    /// B12: a window outlives the connection that it was made on.
    WindowOutlivesConnection,
}

/// A part of the prologue: acts or tasks that happen before runs begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Opening {
    /// This actor ran so many acts.
    Acts(u8, u8),
    /// This actor ended so many tasks of its script.
    Tasks(u8, u8),
}

/// A model configuration: the scripts of all actors, and everything that goes wrong.
#[derive(Clone, Debug)]
pub struct Scene {
    /// Scripts, an actor each; the session's number is the actor's.
    pub actors: Vec<Vec<Task>>,
    /// Backends that may die, or COMMITs whose confirmation may be lost, in one run.
    pub crashes: u8,
    /// Slots of the queue ring and of the claim ring.
    pub slots: (i32, i32),
    /// How long failures are kept.
    pub floor: Floor,
    /// Whether the queue keeps dead letters and completed jobs.
    pub dead_letters: bool,
    /// Whether only the Ledger and the last claims judge, without the World's invariants and a
    /// check of every window: a job that was passed over is then found missing in the end.
    pub ledger_only: bool,
    /// Whether counts and whole jobs are compared with the Ledger after every transaction.
    pub books: bool,
    /// Whether bounded lock requests wait or time out.
    pub patience: Patience,
    /// Acts and tasks that are over when runs begin, one after the other and undisturbed.
    pub prologue: Vec<Opening>,
    /// The engine's mistake.
    pub mutation: Mutation,
    /// The mistake of the engine's callers.
    pub twist: Twist,
    /// Predicates, each of which some transition must fulfil.
    pub witnesses: Vec<Witness<State>>,
}

impl Default for Scene {
    fn default() -> Self {
        Self {
            actors: Vec::new(),
            crashes: 0,
            slots: (2, 1),
            floor: Floor::new(Span::ZERO),
            dead_letters: false,
            ledger_only: false,
            books: false,
            patience: Patience::None,
            prologue: Vec::new(),
            mutation: Mutation::None,
            twist: Twist::None,
            witnesses: Vec::new(),
        }
    }
}
