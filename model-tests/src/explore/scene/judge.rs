//! Reports committed transactions to the Ledger, and checks the promises.

use std::mem;

use awa_core::ask::{LoadJob, ResumeQueue};
use awa_core::ops::{Claim, ClaimOutcome, Closed, CountQueue, Path, PruneOutcome};
use awa_core::runtime::batcher::FlushFailure;
use awa_core::{
    ClaimedJob, Instant, JobId, JobRow, JobState, LaneId, LaneSeq, QueueCounts, ReceiptId, Refusal,
    Window, limits,
};

use super::produce::{digest, ledger_lane, number};
use super::{Doing, How, LANES, Outcome, Scene, State, Storing, Task, Twist};
use crate::drive::run;
use crate::explore::Broken;
use crate::ledger::{self, Claimed, Counts, Pruned, Seen, Violation};
use crate::world::{SessionId, World};

/// The names of the promises that scenes check, beside the World's own
/// [invariants](crate::world::invariant).
pub mod promise {
    awa_world::names! {
        /// When all producers have ended, a last full set of claims takes every job once.
        NOTHING_LOST = "NothingLost";
        /// A job is claimed once for each time that it became available.
        CLAIMED_ONCE = "ClaimedOnce";
        /// Within a lane, a job whose enqueue committed before another's began is claimed no later.
        ORDER_PROMISE = "OrderPromise";
        /// A prune drops only terminal rows, and failed ones only past its floor.
        PRUNE_TAKES_ONLY_DEAD = "PruneTakesOnlyDead";
        /// After carry, fold, retry and all else every job is shown once, in its state, with its body.
        CARRIED_EXACTLY_ONCE = "CarriedExactlyOnce";
        /// Exact counts equal those of the Ledger.
        COUNTS_OWED = "CountsOwed";
        /// An attempt ends once.
        ENDED_ONCE = "EndedOnce";
        /// An attempt is taken only from a worker that is silent when that is committed.
        LIVE_WORKER_KEEPS_ITS_JOBS = "LiveWorkerKeepsItsJobs";
        /// A job that was to be cancelled while it ran has ended, or its attempt has a request.
        CANCEL_KEPT = "CancelKept";
        /// A request cancels no job that an operator retried since.
        CANCELLED_AS_ASKED = "CancelledAsAsked";
        /// A job whose cancel was committed before a claim began doesn't begin.
        NOT_BEGUN = "CancelledJobNeverBegins";
        /// A worker that has nothing more to store has left no attempt open.
        ENDS_STORED = "EndsStored";
        /// No machine reports a fault, and no statement fails.
        NO_FAULT = "NoFault";
        /// No transaction is undone to break a deadlock: checked if lock requests are patient.
        NO_DEADLOCK = "NoDeadlock";
        /// A unique key has one job that has not ended, at most.
        ONE_JOB_A_KEY = "OneJobAKey";
        /// Of the attempts that were let run in the turn of one key, one is open at most.
        ONE_AT_A_TIME = "OneAtATime";
        /// While a job waits for its turn, no further one is enqueued with its key.
        ONE_WAITS = "OneWaits";
        /// The newest job of a key is not replaced.
        NEWEST_KEPT = "NewestKept";
        /// After an enqueue that coalesces jobs commits, an attempt of its key starts.
        CHANGE_SEEN = "ChangeSeen";
        /// A token has enqueued jobs once.
        ONCE_A_TOKEN = "OnceAToken";
        /// A due time of a schedule has one job at most.
        ONE_JOB_A_DUE_TIME = "OneJobADueTime";
        /// The job that is said to hold a key was committed.
        HOLDER_EXISTS = "HolderExists";
        /// No attempt is rescued for its deadline before the extension that its worker was granted.
        EXTENSION_KEPT = "ExtensionKept";
        /// Any other rule of the Ledger.
        LEDGER = "Ledger";
    }
}

/// The session in which checks read; no actor has it.
pub(super) const ONLOOKER: SessionId = SessionId(u8::MAX);

/// The promise that a rule of the Ledger belongs to.
fn name(violation: &Violation) -> &'static str {
    match violation {
        Violation::OutOfOrder(..) => promise::ORDER_PROMISE,
        Violation::ListedTwice("claim", _)
        | Violation::WrongState("claim", ..)
        | Violation::WrongAttempt(..)
        | Violation::LeaseNotFresh(..) => promise::CLAIMED_ONCE,
        Violation::WrongState("prune", ..)
        | Violation::InsideFloor(..)
        | Violation::WrongFold(..)
        | Violation::WrongCarry(..) => promise::PRUNE_TAKES_ONLY_DEAD,
        Violation::StaleAccepted(..) | Violation::WrongOutcome(..) => promise::ENDED_ONCE,
        Violation::ListedTwice("list", _)
        | Violation::WrongShown(..)
        | Violation::BodyChanged(..) => promise::CARRIED_EXACTLY_ONCE,
        Violation::NotConserved(..) | Violation::WrongCount(..) => promise::COUNTS_OWED,
        _ => promise::LEDGER,
    }
}

pub(super) fn objection(violation: &Violation) -> Broken {
    Broken { name: name(violation), detail: violation.to_string() }
}

pub(super) const fn shown(state: JobState) -> ledger::State {
    match state {
        JobState::Available => ledger::State::Available,
        JobState::Scheduled => ledger::State::Scheduled,
        JobState::Retryable => ledger::State::Retryable,
        JobState::Running => ledger::State::Running,
        JobState::WaitingExternal => ledger::State::Waiting,
        JobState::Completed => ledger::State::Completed,
        JobState::Failed => ledger::State::Failed,
        JobState::Cancelled => ledger::State::Cancelled,
    }
}

impl State {
    pub(super) fn breaks(&mut self, broken: Broken) {
        self.broken.get_or_insert(broken);
    }

    /// The database as it would be if every backend died now: committed rows, and no locks.
    #[must_use]
    pub fn committed(&self) -> World {
        let mut world = self.world.clone();
        (0..self.actors.len()).for_each(|a| world.crash(SessionId(a as u8)));
        world
    }

    /// Jobs of the lane that are available according to the Ledger, by id.
    #[must_use]
    pub fn available(&self, lane: i64) -> Vec<JobId> {
        self.in_state(ledger::State::Available, Some(LaneId(lane)))
    }

    /// Jobs that are in this state according to the Ledger, by id; of one lane, or of all.
    #[must_use]
    pub fn in_state(&self, state: ledger::State, lane: Option<LaneId>) -> Vec<JobId> {
        let jobs = self.jobs.iter().filter(|(_, own)| lane.is_none_or(|lane| lane == *own));
        let jobs = jobs.filter(|(job, _)| self.ledger.state(number(*job)) == Some(state));
        jobs.map(|(job, _)| *job).collect()
    }

    /// Reports the end of an attempt to the Ledger.
    pub(super) fn ended(&mut self, world: &World, job: &ClaimedJob, how: How, counted: bool) {
        let row = load(world, job.receipt.job);
        // A job that is to be cancelled is not tried again, however its attempt ends.
        let is_cancelled = row.as_ref().is_some_and(|row| row.state == JobState::Cancelled);
        let how = if counted && is_cancelled { How::Cancelled } else { how };
        let told = |state| counted.then_some(state);
        let (id, lease) = (number(job.receipt.job), job.receipt.run_lease.0);
        let at = row.as_ref().and_then(|r| r.finalized_at).unwrap_or(world.now).unix_us();
        let run_at = row.as_ref().map_or(0, |r| r.run_at.unix_us());
        self.told(|ledger| match how {
            How::Completed => ledger.complete(id, lease, at, told(ledger::State::Completed)),
            How::Failed => ledger.fail(id, lease, at, told(ledger::State::Failed)),
            How::Retried => {
                let remain = job.attempt.0 < job.max_attempts;
                let due = if remain { ledger::State::Retryable } else { ledger::State::Failed };
                ledger.fail_retryable(id, lease, run_at, at, told(due))
            }
            How::HandedBack => ledger.hand_back(&[(id, lease)], told(ledger::State::Available)),
            How::Snoozed => ledger.snooze(id, lease, run_at, told(ledger::State::Scheduled)),
            How::Cancelled => ledger.stop(id, lease, at, told(ledger::State::Cancelled)),
        });
    }

    fn take_in_hand(&mut self, jobs: Vec<ClaimedJob>, claimed_at: Instant) {
        self.claimed_at.extend(jobs.iter().map(|job| (job.receipt.batch, claimed_at)));
        self.hand.extend(jobs);
        self.hand.sort_by_key(|job| job.receipt);
    }

    pub(super) fn in_hand(&self, receipt: ReceiptId) -> Option<ClaimedJob> {
        self.hand.iter().find(|job| job.receipt.id() == receipt).cloned()
    }

    fn closed(&mut self, did: &Closed, how: How) {
        let world = self.committed();
        if did.path == Path::HandBack {
            let back = did.closed.iter().filter_map(|id| self.in_hand(*id));
            let back = back.map(|job| (number(job.receipt.job), job.receipt.run_lease.0));
            let back: Vec<_> = back.collect();
            self.told(|ledger| ledger.hand_back(&back, Some(ledger::State::Available)));
            return;
        }
        let general = did.path == Path::General;
        let left = did.left.iter().filter(|_| general).map(|r| (r.id(), false));
        let ends: Vec<_> = did.closed.iter().map(|id| (*id, true)).chain(left).collect();
        for (receipt, counted) in ends {
            if let Some(job) = self.in_hand(receipt) {
                self.ended(&world, &job, how, counted);
            }
        }
    }

    fn pruned(&mut self, floor_s: u64, did: &PruneOutcome) {
        let PruneOutcome::Pruned { carried_failed_rows, folded_failed, folded_other, .. } = did
        else {
            return;
        };
        let world = self.committed();
        let retained = |state: ledger::State| {
            use ledger::State as S;
            ![S::PrunedOther, S::PrunedFailed, S::Dlq, S::Deleted].contains(&state)
        };
        let jobs = self.jobs.iter().map(|(job, _)| *job);
        let jobs = jobs.filter(|job| self.ledger.state(number(*job)).is_some_and(retained));
        let vanished = jobs.filter(|job| !is_retained(&world, *job)).map(number).collect();
        let (other, failed) = (*folded_other, *folded_failed);
        let report = Pruned { vanished, carried: *carried_failed_rows, other, failed };
        let now_us = world.now.unix_us();
        self.told(|ledger| ledger.prune(now_us, Some(floor_s), &report));
    }

    fn check_books(&self) -> Result<(), Broken> {
        let world = self.committed();
        let rows = self.jobs.iter().filter_map(|(job, _)| load(&world, *job));
        let seen = rows.map(|row| Seen {
            job: number(row.job),
            state: shown(row.state),
            attempt: row.attempt.0,
            body: row.args.as_deref().map_or(u64::MAX, digest),
        });
        self.ledger.observe_jobs(&seen.collect::<Vec<_>>()).map_err(|v| objection(&v))?;
        match run(&mut world.clone(), ONLOOKER, CountQueue { queue: super::queue() }) {
            Ok(Ok(Some(counts))) => {
                self.ledger.observe_counts(1, &reported(&counts)).map_err(|v| objection(&v))
            }
            other => {
                Err(Broken { name: promise::COUNTS_OWED, detail: format!("counts are {other:?}") })
            }
        }
    }

    /// Checks that a last full set of claims, made with these windows, takes all available jobs.
    fn check_nothing_lost(&self, who: &str, known: Vec<(LaneId, Window)>) -> Result<(), Broken> {
        let mut world = self.committed();
        let resumed = run(&mut world, ONLOOKER, ResumeQueue { queue: None });
        resumed.unwrap_or_else(|failure| panic!("{failure:?}")).ok();
        for (lane, window) in known {
            let (taken, due) = (claim_all(&mut world, lane, window), self.available(lane.0));
            if taken != due {
                let (taken, due) = (list(&taken), list(&due));
                let detail =
                    format!("the last claims of {lane} by {who} took {taken}, due was {due}");
                return Err(Broken { name: promise::NOTHING_LOST, detail });
            }
        }
        Ok(())
    }
}

/// The job as an operator sees it; `None` if it is gone or can't be shown whole.
fn load(world: &World, job: JobId) -> Option<JobRow> {
    run(&mut world.clone(), ONLOOKER, LoadJob { job }).ok().and_then(Result::ok).flatten()
}

/// Whether the job is retained, whole or not.
fn is_retained(world: &World, job: JobId) -> bool {
    !matches!(run(&mut world.clone(), ONLOOKER, LoadJob { job }), Ok(Ok(None)))
}

fn list(jobs: &[JobId]) -> String {
    let jobs: Vec<_> = jobs.iter().map(|job| format!("job {job}")).collect();
    if jobs.is_empty() { "nothing".to_owned() } else { jobs.join(", ") }
}

/// Claims until nothing is left, beginning with this window.
fn claim_all(world: &mut World, lane: LaneId, mut window: Window) -> Vec<JobId> {
    let mut taken = Vec::new();
    loop {
        let limit = limits::CLAIM_ROWS_MAX.into();
        let claim = Claim::new(lane, window, limit, limits::CLAIM_BYTES_MAX, None);
        match run(world, ONLOOKER, claim.unwrap_or_else(|error| panic!("{error}"))) {
            Ok(Ok(ClaimOutcome::Claimed { jobs, .. })) if jobs.is_empty() => break,
            Ok(Ok(ClaimOutcome::Rotated { window: next })) => window = next,
            Ok(Ok(ClaimOutcome::Claimed { jobs, window: next, .. })) => {
                window = next;
                taken.extend(jobs.iter().map(|job| job.receipt.job));
            }
            other => panic!("the last claim is {other:?}"),
        }
    }
    taken.sort();
    taken
}

impl Scene {
    /// Updates the actor's windows and cursor with an outcome that it heard.
    pub(super) fn believes(&self, state: &mut State, a: u8, outcome: &Outcome) {
        let (task, actor) = (self.task(state, a).copied(), usize::from(a));
        match (task, outcome) {
            (Some(Task::Claim { lane, .. }), Outcome::Claim(did)) => {
                let now = state.world.snapshot_now();
                let actor = &mut state.actors[actor];
                if let Ok(ClaimOutcome::Claimed { jobs, .. }) = did {
                    actor.cursor = reaches(actor.cursor, jobs);
                }
                let wrong = |window| Ok(ClaimOutcome::Rotated { window });
                let did = match self.twist {
                    Twist::CursorOnly => &wrong(super::act::from_cursor(actor.cursor)),
                    Twist::CoversUnsettled => &wrong(Window::default()),
                    Twist::BusyCountsAsEmpty if *did == Err(Refusal::LaneBusy) => {
                        &wrong(actor.from.clone().after_poll(now))
                    }
                    Twist::PausedCountsAsEmpty if *did == Err(Refusal::QueuePaused) => {
                        &wrong(actor.from.clone().after_poll(now))
                    }
                    Twist::None
                    | Twist::PositionKept
                    | Twist::NobodyShutOut
                    | Twist::CancelsUnfenced
                    | Twist::ForcesByJob
                    | Twist::EndsForgotten
                    | Twist::PollForgets
                    | Twist::BusyCountsAsEmpty
                    | Twist::PausedCountsAsEmpty
                    | Twist::ShutsClaimsFirst
                    | Twist::WindowOutlivesConnection => did,
                };
                let (era, from) = (actor.era(), mem::take(&mut actor.from));
                actor.windows.handle_claim(LaneId(lane), era, from, did);
                actor
                    .history
                    .take_if(|_| did.as_ref().is_ok_and(ClaimOutcome::is_of_another_history));
            }
            (
                Some(Task::ClaimFromCursor { .. }),
                Outcome::Claim(Ok(ClaimOutcome::Claimed { jobs, .. })),
            ) => {
                state.actors[actor].cursor = reaches(state.actors[actor].cursor, jobs);
            }
            (
                Some(Task::Poll { lane }),
                Outcome::Poll(Ok(polled)) | Outcome::PooledPoll(Ok(Some(polled))),
            ) => {
                let actor = &mut state.actors[actor];
                let mut polled = polled.clone();
                if self.twist == Twist::PollForgets {
                    polled.holding.clear();
                }
                if self.twist == Twist::PausedCountsAsEmpty {
                    polled.paused.clear();
                }
                let asked = actor.known(&[lane]);
                actor.windows.handle_polled(actor.era(), asked, &polled);
            }
            (_, Outcome::Extend(Ok((of, Some(until))))) => state.moves_timer(of.id(), *until),
            (_, Outcome::SamplingPoll(Ok(Some(found)))) => state.actors[actor].samples(found),
            (_, Outcome::PooledPoll(Ok(None)) | Outcome::SamplingPoll(Ok(None))) => {
                state.actors[actor].history = None
            }
            (_, Outcome::IdentifyHistory(Ok(history))) => state.actors[actor].identifies(*history),
            _ => {}
        }
    }

    /// Reports the end of a machine's transaction to the Ledger, and checks all promises.
    pub(super) fn has_run(
        &self,
        state: &mut State,
        a: u8,
        storing: Option<Box<Storing>>,
        outcome: Outcome,
    ) {
        let task = self.task(state, a).copied();
        let now_us = state.world.now.unix_us();
        match (outcome, task) {
            (Outcome::Claim(Ok(ClaimOutcome::Claimed { jobs, attempted_at, .. })), task) => {
                let (lane, limit) = match task {
                    Some(Task::Claim { lane, limit, .. }) => (lane, limit),
                    Some(Task::ClaimFromCursor { lane }) => (lane, 1),
                    other => panic!("{other:?} claims"),
                };
                let report: Vec<_> = jobs.iter().map(claimed).collect();
                let lane = ledger_lane(LaneId(lane));
                state.told(|ledger| ledger.claim(lane, &report, limit as usize, false));
                state.take_in_hand(jobs, attempted_at);
            }
            (Outcome::Close(did), Some(Task::Close(how))) => {
                if let Ok(did) = &did {
                    state.closed(did, how);
                }
                if let Some(storing) = storing {
                    let did = did.map_err(|_| FlushFailure::Blocked([].into()));
                    return self.stores(state, a, *storing, did);
                }
            }
            (Outcome::Commit(did), _) => self.has_committed(state, a, did),
            (Outcome::Prune(Ok(did)), _) => {
                state.pruned(self.floor.span().whole_secs().unsigned_abs(), &did);
            }
            (Outcome::Promote(Ok(did)), _) => {
                let jobs: Vec<_> = did.jobs.iter().map(|(job, _)| number(*job)).collect();
                state.told(|ledger| ledger.promote(&jobs, now_us, 100, false));
            }
            (Outcome::Reschedule(Ok(changed)), _) => {
                for (job, _) in changed {
                    state.told(|ledger| ledger.reschedule(number(job), None));
                }
            }
            (Outcome::Move(Ok((moved, _))), Some(Task::Move(job, to))) => {
                if !moved.contains(job) {
                    return state.has_missed_move(a);
                }
                state.has_moved(job, LaneId(to));
            }
            (Outcome::Retry(Ok((sent, _))), _) => {
                let page = state.actors[usize::from(a)].retry.take().expect("it was planned");
                state.retried(&page, &sent);
            }
            (Outcome::Cancel(Ok(did)), Some(Task::Cancel(job))) => {
                state.has_cancelled_waiting(job, did);
            }
            (Outcome::Delete(Ok(did)), Some(Task::Delete(job))) => state.has_deleted(job, did),
            (Outcome::Rescue(Ok(did)) | Outcome::RescueSilent(Ok(did)), task) => {
                state.has_rescued(&did.closed, task == Some(Task::RescueSilent));
            }
            (Outcome::Extend(Ok((of, until))), _) => state.has_extended(of, until.is_some()),
            (outcome, _) => self.has_run_keyed(state, a, outcome),
        }
        state.actors[usize::from(a)].ends_task();
    }

    /// Checks the promises that must hold whenever a transaction has ended.
    pub(super) fn judge(&self, state: &State) -> Result<(), Broken> {
        if !self.ledger_only {
            state.world.check_invariants()?;
            let confirmed =
                state.actors.iter().filter(|a| !matches!(a.doing, Doing::Unconfirmed(..)));
            for (lane, window) in confirmed.flat_map(|actor| actor.trusted(&state.world)) {
                state.world.check_window(lane, &window)?;
            }
        }
        state.check_cancels()?;
        if self.books {
            state.check_books()?;
        }
        self.check_keys(state)?;
        self.check_schedule(state)?;
        if self.is_quiet(state) {
            let new = LANES.map(|lane| (LaneId(lane), Window::default()));
            state.check_nothing_lost("a new process", new.into())?;
            for (a, actor) in state.actors.iter().enumerate() {
                let known = actor.trusted(&state.world);
                if known.iter().any(|(_, window)| *window != Window::default()) {
                    state.check_nothing_lost(&format!("actor {a}"), known)?;
                }
            }
        }
        Ok(())
    }

    /// Whether no actor is in the middle of a task, and no producer is to come.
    fn is_quiet(&self, state: &State) -> bool {
        let idle = state.actors.iter().all(|actor| actor.doing == Doing::Nothing);
        let to_come = state.actors.iter().zip(&self.actors).any(|(actor, script)| {
            script[usize::from(actor.at).min(script.len())..].iter().any(Task::produces)
        });
        idle && !to_come
    }
}

fn reaches(cursor: LaneSeq, jobs: &[ClaimedJob]) -> LaneSeq {
    // A job's id is its first position.
    jobs.iter().map(|job| LaneSeq(job.receipt.job.0)).chain([cursor]).max().unwrap_or(cursor)
}

fn claimed(job: &ClaimedJob) -> Claimed {
    Claimed {
        job: number(job.receipt.job),
        attempt: job.attempt.0,
        run_lease: job.receipt.run_lease.0,
        body: digest(&job.args),
    }
}

fn reported(counts: &QueueCounts) -> Counts {
    use ledger::State as S;
    let own = [
        (S::Available, counts.available),
        (S::Scheduled, counts.scheduled),
        (S::Retryable, counts.retryable),
        (S::Running, counts.running),
        (S::Waiting, counts.waiting_external),
        (S::Completed, counts.completed),
        (S::Failed, counts.failed),
        (S::Cancelled, counts.cancelled),
        (S::PrunedOther, counts.pruned_other),
        (S::PrunedFailed, counts.pruned_failed),
    ];
    own.into_iter().collect()
}
