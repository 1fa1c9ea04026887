//! Mutations: deliberate mistakes, each of which the harness must catch.

use awa_core::{Gate, Reply, Step};

macro_rules! mutations {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// One way in which the World, or the caller of a machine, breaks the protocol. Names such as B2
        /// are explained in docs/internals/claim-protocol.md.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Mutation {
            /// None: the protocol holds.
            #[default]
            None,
            $($(#[$doc])* $name,)*
        }

        impl Mutation {
            /// Every mutation.
            pub const ALL: &[Self] = &[$(Self::$name),*];
        }
    };
}

mutations! {
    /// A1, WB3: a claimer uses a snapshot's `xmax` as a witness.
    XmaxAsWitness,
    /// B1, WB1: a claim reads the last position after it was given its own id.
    PositionAfterXid,
    /// B2, WB4: a producer draws a position before it has an id.
    XidAfterPosition,
    /// A row that goes to another segment than the open one isn't counted.
    StrayUncounted,
    /// A claim that looks into one segment doesn't check whether rows may lie elsewhere by now.
    RotationUnseen,
    /// B6: the lane is locked by the statement that claims, whose snapshot is older than the lock.
    LockInSameStatement,
    /// B8: the gate looks only at rows of the slot's own generation.
    GateByGeneration,
    /// B9: gates are not checked again once writers or everyone were locked out.
    NoSecondGate,
    /// A prune looks for attempts before it looks for waiting jobs: a job that is claimed in between is seen by neither gate.
    GatesSwapped,
    /// B10: prune doesn't lock writers out before it looks.
    WritersNotExcluded,
    /// B11: claims don't look into pruned slots.
    ClaimSkipsPruned,
    /// WB2: a claim that a bound stopped reports that it took everything.
    FrontierForgotten,
    /// Evidence says that all up to the last job taken is spent, though a producer that drew a
    /// position below may still be at work.
    SpentPastSettled,
    /// B5: a claimer remembers its claim before the COMMIT is confirmed. The caller then has to
    /// commit or crash the session of a [`crate::drive::Driving`] that is done.
    WindowBeforeCommit,
    /// A claim that found its lane locked takes jobs all the same.
    BusyLaneClaimed,
    /// A claim that found its queue paused takes jobs all the same.
    PauseUnseen,
    /// Claims and cancels take no lane lock.
    LaneLockForgotten,
    /// The floor's cutoff is exclusive: a failure at that very instant is dropped.
    CutoffFlipped,
    /// Carried rows leave their deltas behind, and prune reports a wrong number of them.
    CarryForgetsDelta,
    /// Cancellations inside the floor are carried too.
    CarriesCancelled,
    /// Carried rows stay narrow.
    CarriesNarrow,
    /// A closed receipt can be closed again.
    ClosesTwice,
    /// Time is read from a host whose clock is an hour fast.
    HostClock,
    /// A claim takes the youngest jobs first, and reports correctly what it left behind.
    YoungestFirst,
    /// A claim takes one job more than it may.
    LimitForgotten,
    /// A retried job's failure stays where it is.
    RetryKeepsFailure,
    /// A compact completion closes each receipt by a row of its own, too.
    ClosesBothWays,
    /// Rotation seals and opens, and doesn't move the cursor.
    CursorStays,
    /// `TRUNCATE` leaves out the evidence, as a list of children would that lacks one.
    TruncateForgetsEvidence,
    /// Folded rows are not added to the permanent counts, and prune reports a wrong number of them.
    FoldForgotten,
    /// Failures past the floor are added to the other pruned jobs, as a binary before v032 does.
    FoldsFailedAsOther,
    /// Waiting jobs that a prune takes along go to the end of their lanes.
    WaitingGoesBehind,
    /// Waiting jobs that a prune takes along are not written, and prune reports a wrong number of them.
    WaitingLeftBehind,
    /// Carried rows have no args of their own.
    CarryForgetsArgs,
    /// A transaction with a handler's own rows doesn't take its claim's fence.
    CommitUnfenced,
    /// Two such transactions for one attempt share everything.
    AttemptLockForgotten,
    /// A rescue doesn't ask again, under the fences, whether the worker is still silent.
    SilenceNotAskedAgain,
    /// A producer takes the job that another one enqueues for the holder of its key before that is committed.
    KeyWinnerBelieved,
    /// The holder of a key is looked for in a snapshot from before the wait for the key's lock.
    KeySoughtBeforeWait,
    /// A job that is moved to another lane keeps its position.
    MoveKeepsPosition,
    /// A job that is moved to another lane can still be claimed in the old one.
    MoveLeavesJobBehind,
    /// A retry doesn't look whether another job has the key by now.
    RetryIgnoresKeys,
    /// The holder of a key is only looked for at its first position.
    KeyHolderSoughtAtFirstPosition,
    /// A job that must wait for its turn gives its key free once it is claimed.
    TurnKeyFreedByClaim,
    /// An attempt takes the job that a producer enqueues for the newest of its key before that is committed.
    TurnNewestBelieved,
    /// The last attempt that ran is looked for in a snapshot from before the wait for the key's lock.
    TurnSoughtBeforeWait,
    /// A new job of a key makes it forget which attempt runs.
    TurnForgottenByProducer,
    /// A key is deleted while an attempt runs that the next one must wait for.
    TurnForgottenWithKey,
    /// A dead letter is written without its body.
    DeadLetterNarrow,
    /// A schedule is stored whether it was changed since it was read or not.
    ScheduleNotCompared,
    /// A prune of dead letters doesn't look how old they are once writers are locked out.
    DeadLetterAgeNotReadAgain,
    /// A worker looks for requests that were made cancels of attempts first, and then for those that wait.
    RequestsSoughtLast,
    /// Completed jobs that are moved to the dead letters stay in their slot, too.
    KeptCompletedStay,
    /// A producer that finds a waiting job doesn't lock its key, so the job may start before the producer commits.
    HeldKeyNotShared,
    /// B12: the identity of the server's history never changes.
    HistoryConstant,
    /// B14: the identity of the server's history is its start time.
    HistoryByStartTime,
    /// B15: the identity of the server's history ignores where the marker was written.
    HistoryWithoutOrigin,
    /// Maintenance doesn't lock the ring before observing it, so the ring can rotate during a prune.
    RingLockForgotten,
    /// A prune replaces the permanent counts instead of adding to them.
    RollupOverwrites,
    /// A retry deletes the job's old ready row.
    RetryDeletesReady,
    /// An open attempt in any slot holds every slot of the queue ring.
    GateIgnoresSlot,
    /// A rescue doesn't check again, under the fences, whether an attempt was extended.
    OverdueNotConfirmed,
    /// An extension doesn't take its claim's fence.
    ExtensionUnfenced,
    /// An extension replaces a later deadline.
    LeaseShrinks,
    /// An extension replaces the previous lease only if it is in the open slot.
    RotatedLeaseStays,
    /// A failure that is moved to the dead letters stays in its slot, too.
    MovedFailureStays,
    /// The compact path closes an attempt that has a lease.
    CompactIgnoresLease,
    /// Removing a row of history also removes the closures of its slot's attempts.
    RemovalReopensReceipt,
    /// A deletion blanks the ready rows of all jobs.
    ScrubBlanksOtherJobs,
    /// A deletion blanks only the job's last ready row.
    ScrubMissesEarlierRows,
    /// A watch is stored or moved without a wake-up.
    WatchWithoutWakeUp,
    /// A wake-up leaves a locked watch to its holder.
    SkippedWatchForgotten,
    /// A wake-up promotes a deferred job whatever its run lease.
    ResumesAnyLease,
    /// A wake-up drops the watch of a job that a concurrent move hid from it.
    MissedResumeForgotten,
    /// A signal doesn't lock its promise.
    SignalUnlocked,
    /// A step is stored without the claim's fence.
    StepUnfenced,
    /// Members are added without locking the batch.
    BatchNotLocked,
    /// A new dependant doesn't lock its parent's registration.
    ParentNotPinned,
    /// The sweep doesn't ask whether a failed job can still run.
    SweepIgnoresRetries,
    /// The trigger takes a carried failure for a new one.
    CarriedFailureSettles,
    /// A hook stays registered after it was enqueued.
    HookKept,
    /// A prune carries receipts without their fences.
    CarryUnfenced,
    /// A prune carries a receipt that was closed between its snapshot and its fence.
    ClosedReceiptCarried,
    /// A prune drops a receipt that was carried before.
    SecondCarryForgets,
    /// An outcome searches only the batches.
    CarriedReceiptMissed,
    /// A limited claim doesn't lock the queue's lanes.
    QueueNotLocked,
    /// A plain claim doesn't notice that its queue has limits.
    LimitsUnseen,
    /// New limits don't count the attempts that are already open.
    AttemptsNotAdopted,
    /// A receipt that a worker reports is released without a look at its closure.
    ReportedReceiptTrusted,
    /// Jobs are parked lane by lane, rather than by position.
    LanesNotMerged,
    /// A limited claim passes over a parked job that another session is deleting.
    LockedJobSkipped,
    /// A limited claim starts the next job of the line in place of one that was cancelled after its read.
    VanishedJobReplaced,
    /// The search for a head misses one that is back in its lane.
    ReturningHeadUnseen,
    /// A limited claim doesn't read the halts of ordering keys.
    HaltUnseen,
    /// A limited claim doesn't read the pauses of groups.
    GroupPauseUnseen,
    /// A resumed group, or one with a higher limit, isn't made due.
    GroupsNotReviewed,
    /// The claim that finishes removing limits also deletes limits that were set meanwhile.
    NewLimitsCleared,
    /// A prune doesn't notice that a job which it has copied is claimed.
    EvidenceUncounted,
    /// A retry doesn't lock its job's strict batch while that is open.
    RetrySkipsOpenBatch,
    /// A retry doesn't lock its job's registration while that is pending.
    RetrySkipsPendingRegistration,
    /// A sender and a job that takes the address don't wait for each other.
    AddressUnlocked,
    /// A poll of the open slot searches above the newest sample, although an older producer was still open.
    PollFromNewestSample,
    /// A poll of the open slot doesn't notice a rotation or a stray.
    PollMissesRotation,
    /// A poll's sample has the snapshot's `xmax` in place of an id of its own.
    PollSamplesXmax,
    /// A prune doesn't see who needs an expired failure.
    NeedsIgnored,
    /// A needed failure gets a kept body, which outlasts its prune.
    DroppedBodyKept,
    /// A prune takes every relative of an expired failure for unfinished.
    NeedsNeverEnd,
    /// A successor whose key is busy is stored as a spare.
    SuccessorIsSpare,
    /// A spare starts although an open producer relies on it.
    TwinNotAwaited,
}

impl Mutation {
    /// The order in which a flush runs its steps, as indices in `steps`.
    #[must_use]
    pub fn order(self, steps: &[Step]) -> Vec<usize> {
        let mut order: Vec<usize> = (0..steps.len()).collect();
        let is_probe = |place: &usize| matches!(steps[*place], Step::Probe { .. });
        match self {
            Self::PositionAfterXid => {
                order.sort_by_key(|place| matches!(steps[*place], Step::ReadPosition { .. }))
            }
            Self::RequestsSoughtLast => {
                order.sort_by_key(|place| matches!(steps[*place], Step::FindRequests { .. }));
            }
            Self::GatesSwapped => {
                let probes: Vec<usize> = order.iter().copied().filter(is_probe).collect();
                for (place, other) in probes.iter().zip(probes.iter().rev()) {
                    order[*place] = *other;
                }
            }
            _ => {}
        }
        order
    }

    /// The answer to a step that isn't run. `shut` says whether the transaction has locked anyone
    /// out yet.
    #[must_use]
    pub fn answers(self, step: &Step, shut: bool) -> Option<Reply> {
        let blind = matches!(step, Step::Probe { gate } if *gate != Gate::PinnedHorizon);
        let lock = match self {
            Self::NoSecondGate if shut && blind => return Some(Reply::Probed { held_by: None }),
            Self::SilenceNotAskedAgain if matches!(step, Step::LockSilent { .. }) => {
                return Some(Reply::Tried { locked: true });
            }
            Self::CommitUnfenced if matches!(step, Step::FenceAttempt { .. }) => {
                return Some(Reply::Tried { locked: true });
            }
            Self::WritersNotExcluded => matches!(step, Step::ExcludeWriters { .. }),
            Self::RingLockForgotten => matches!(step, Step::LockRing { .. }),
            // Outcomes lose their fence too, which changes nothing if they race only with extensions.
            Self::ExtensionUnfenced => matches!(step, Step::FenceClaims { .. }),
            Self::LaneLockForgotten => matches!(step, Step::LockLane { .. }),
            _ => false,
        };
        lock.then_some(Reply::Locked)
    }
}
