//! Runs the acts of actors.

use std::mem;
use std::sync::Arc;

use awa_core::action::ReschedulePage;
use awa_core::ask::{Beat, FindSilent, ForgetKeys, PollLanes, ReadHistory, ResumeQueue};
use awa_core::attempt::Outcome;
use awa_core::ops::{
    BeginPause, Claim, Closed, Confirmation, Finished, KeepCompleted, LanePoll, Promote, Prune,
    Rescue, RescueSilent, Rollup, Rotate, SamplingPoll,
};
use awa_core::runtime::batcher::FlushFailure;
use awa_core::{
    ClaimedJob, Generation, JobId, LaneId, LaneSeq, Ring, Sample, Segment, SilentWorker, Slot,
    Snapshot, Span, Window, WorkerId, WorkerProcess, Xid, limits,
};

use super::judge::ONLOOKER;
use super::running::Twisted;
use super::script::SILENT_AFTER;
use super::{
    Actor, Broken, Doing, How, RunningOperation, Scene, State, Storing, Task, Twist, produce,
    promise,
};
use crate::drive::{Driving, Progress, run};
use crate::world::{Patience, Rewind, SessionId};

const FIRST: awa_core::Opening =
    awa_core::Opening { segment: Segment { slot: Slot(0), generation: Generation(1) }, strays: 0 };

/// A window that makes a claim look past `cursor` and nowhere else.
pub(super) fn from_cursor(cursor: LaneSeq) -> Window {
    let seen = Snapshot { xmin: Xid(0), xmax: Xid(0), open: Vec::new() };
    let samples = vec![Sample { position: cursor, open: FIRST, xid: Xid(0) }];
    Window { seen: Some(seen), frontier: Some(cursor), samples, since: None }
}

impl Scene {
    /// The window for the actor's next claim.
    fn claim_window(&self, actor: &mut Actor, lane: i64) -> Window {
        let learned = actor.windows.begin_claim(LaneId(lane));
        match self.twist {
            Twist::CoversUnsettled => {
                let all = Sample { position: LaneSeq(i64::MAX), open: FIRST, xid: Xid(0) };
                Window { samples: vec![all], ..Window::default() }
            }
            Twist::None
            | Twist::CursorOnly
            | Twist::PositionKept
            | Twist::NobodyShutOut
            | Twist::CancelsUnfenced
            | Twist::ForcesByJob
            | Twist::EndsForgotten
            | Twist::PollForgets
            | Twist::BusyCountsAsEmpty
            | Twist::PausedCountsAsEmpty
            | Twist::ShutsClaimsFirst
            | Twist::WindowOutlivesConnection => learned.in_era(actor.era()),
        }
    }

    /// A claim of a lane with the actor's window.
    fn claim(
        &self,
        actor: &mut Actor,
        a: u8,
        (lane, limit): (i64, i64),
        deadline: Option<Span>,
    ) -> Claim {
        actor.from = self.claim_window(actor, lane);
        let (from, bytes_max) = (actor.from.clone(), limits::CLAIM_BYTES_MAX);
        let claim = Claim::new(LaneId(lane), from, limit, bytes_max, deadline);
        let mut claim = claim.expect(LEGAL).verifying(actor.history);
        if self.actors[usize::from(a)].contains(&Task::IdentifyToConfirm) {
            let expires = awa_core::Instant::from_unix_us(i64::MAX);
            let confirmation = actor.history.map(|history| Confirmation { history, expires });
            claim = claim.confirming(confirmation);
        }
        let beats = self.actors[usize::from(a)].contains(&Task::Beat);
        if beats { claim.by(worker(a)) } else { claim }
    }

    fn prune(&self, s: SessionId, prune: Prune) -> RunningOperation {
        RunningOperation::Prune(Driving::new(s, Twisted::new(prune, self.twist)))
    }

    /// The operation for the task, with the ends that a worker stores by it; `None` if there is
    /// nothing to do for it yet.
    pub(super) fn running(
        &self,
        state: &mut State,
        a: u8,
        task: Task,
    ) -> Option<(RunningOperation, Option<Box<Storing>>)> {
        let s = SessionId(a);
        let actor = &mut state.actors[usize::from(a)];
        let oldest = |ring| Prune::oldest(ring, self.floor);
        let running = match task {
            Task::Claim { lane, limit, deadline, lock } => {
                let claim = self.claim(actor, a, (lane, limit), deadline);
                RunningOperation::Claim(Driving::new(s, claim.locking(lock)))
            }
            Task::ClaimFromCursor { lane } => {
                RunningOperation::Claim(Driving::new(s, claim_from(actor.cursor, lane)))
            }
            Task::SamplingPoll => sampling_poll(actor, s),
            Task::Poll { lane } => poll(actor, s, lane),
            Task::IdentifyHistory | Task::IdentifyToConfirm => identify(s),
            Task::Close(how) => return closing(state, s, how),
            Task::Commit => {
                RunningOperation::Commit(Driving::new(s, self.commit_with_rows(state, a)?))
            }
            Task::Extend(span) => RunningOperation::Extend(Driving::new(s, state.extension(span)?)),
            Task::Rotate(ring) => RunningOperation::Rotate(Driving::new(s, Rotate::ring(ring))),
            Task::Prune(ring) => self.prune(s, oldest(ring)),
            Task::PruneWithWaiting => self.prune(s, oldest(Ring::Queue).with_backlog()),
            Task::PruneWithReceipts => self.prune(s, oldest(Ring::Claim).with_receipts()),
            Task::KeepCompleted(slot) => {
                RunningOperation::KeepCompleted(Driving::new(s, KeepCompleted { slot }))
            }
            Task::Rollup(slot) => RunningOperation::Rollup(Driving::new(s, Rollup::new(slot))),
            Task::Promote => RunningOperation::Promote(Driving::new(s, promote())),
            Task::Retry => RunningOperation::Retry(Driving::new(s, actor.retry.clone()?)),
            Task::Pause => RunningOperation::Pause(Driving::new(s, pause())),
            Task::Resume => RunningOperation::Resume(Driving::new(s, ResumeQueue { queue: None })),
            Task::RunNow(job) => RunningOperation::Reschedule(Driving::new(s, run_now(job))),
            Task::Move(..) => RunningOperation::Move(Driving::new(s, actor.moving.clone()?)),
            Task::Cancel(_)
            | Task::Delete(_)
            | Task::DeadLetter(_)
            | Task::RequestCancel(_)
            | Task::Ask(_)
            | Task::RunRequests
            | Task::CancelClaimed
            | Task::ForceCancel => self.cancelling(state, a, task)?,
            Task::Rescue => RunningOperation::Rescue(Driving::new(s, rescue())),
            Task::Beat => RunningOperation::Beat(Driving::new(s, beat(a))),
            Task::RescueSilent => {
                let rescue = RescueSilent::new(state.silent().pop()?, 100).expect(LEGAL);
                RunningOperation::RescueSilent(Driving::new(s, rescue))
            }
            Task::TakeTurn(job) => RunningOperation::TakeTurn(self.take_turn(state, a, job)?),
            Task::Start { job, successor } => self.start(state, a, job, successor)?,
            Task::EnqueueKeyed { lane, .. }
            | Task::EnqueueOrSpare { lane, .. }
            | Task::EnqueueOnce { lane } => {
                RunningOperation::EnqueueKeyed(Driving::new(s, self.enqueue_keyed(state, a, lane)))
            }
            Task::Fire => RunningOperation::Fire(Driving::new(s, self.fire(state, a))),
            Task::ForgetKeys => RunningOperation::ForgetKeys(Driving::new(s, FORGET)),
            Task::Enqueue(_)
            | Task::Wait(_)
            | Task::FindCancel
            | Task::Replicate
            | Task::FailOver
            | Task::CrashServer
            | Task::Restore => return None,
        };
        Some((running, None))
    }

    /// Runs the next act of actor `a`; `None` if it can't act now.
    pub(super) fn go(&self, state: &mut State, a: u8) -> Option<()> {
        let place = usize::from(a);
        match mem::replace(&mut state.actors[place].doing, Doing::Nothing) {
            Doing::Nothing => self.begin(state, a),
            Doing::Producing(progress) => match *self.task(state, a)? {
                Task::Enqueue(enqueue) => self.produce(state, a, &enqueue, progress),
                other => panic!("{other:?} produces"),
            },
            Doing::Running(running, storing) => self.run(state, a, running, storing),
            Doing::Unconfirmed(outcome, storing) => {
                state.world.commit(SessionId(a));
                self.has_run(state, a, storing, outcome);
                Some(())
            }
        }
    }

    fn begin(&self, state: &mut State, a: u8) -> Option<()> {
        match *self.task(state, a)? {
            Task::Enqueue(enqueue) => {
                self.produce(state, a, &enqueue, produce::Progress::default())
            }
            Task::Wait(span) => {
                state.world.now = state.world.now.after(span);
                state.actors[usize::from(a)].ends_task();
                Some(())
            }
            Task::FindCancel => {
                let request = state.cancel_requests().pop()?;
                let actor = &mut state.actors[usize::from(a)];
                actor.request = Some(request);
                actor.ends_task();
                Some(())
            }
            Task::Retry if state.actors[usize::from(a)].retry.is_none() => {
                let page = state.plan_retry();
                let actor = &mut state.actors[usize::from(a)];
                match page {
                    Some(page) => actor.retry = Some(page),
                    None => actor.ends_task(),
                }
                Some(())
            }
            Task::Move(job, to) if state.actors[usize::from(a)].moving.is_none() => {
                state.plan_move(a, job, LaneId(to));
                Some(())
            }
            Task::Replicate => {
                let mut copy = state.clone();
                (0..copy.actors.len()).for_each(|a| copy.connection_breaks(a as u8));
                state.standby = Some(Arc::new(copy));
                state.actors[usize::from(a)].ends_task();
                Some(())
            }
            Task::FailOver => self.rewind(state, a, Rewind::Failover),
            Task::CrashServer => self.rewind(state, a, Rewind::Crash),
            Task::Restore => self.rewind(state, a, Rewind::Restore),
            task => {
                let (running, storing) = self.running(state, a, task)?;
                if task == Task::Commit {
                    state.told(|ledger| ledger.begin_enqueue(a.into()));
                }
                self.run(state, a, running, storing)
            }
        }
    }

    /// Runs the next act of an operation.
    fn run(
        &self,
        state: &mut State,
        a: u8,
        mut running: RunningOperation,
        storing: Option<Box<Storing>>,
    ) -> Option<()> {
        let before = state.world.is_open(SessionId(a)).then(|| state.world.clone());
        let confirms = matches!(running.next_step(), Some(awa_core::Step::ConfirmClaim { .. }));
        match running.step(&mut state.world) {
            // The operation waited before, and nothing has changed.
            Progress::Waits { .. } if before.is_some_and(|before| before == state.world) => {
                return None;
            }
            Progress::Waits { .. } | Progress::Stepped => {
                let undone = !state.world.is_open(SessionId(a));
                if undone && !confirms && self.patience == Patience::Patient {
                    // With patient locks, only a deadlock or a confirmation is refused.
                    let detail = format!("{} is undone", SessionId(a));
                    state.breaks(Broken { name: promise::NO_DEADLOCK, detail });
                }
                state.actors[usize::from(a)].doing = Doing::Running(running, storing);
            }
            Progress::Done(outcome) => {
                self.believes(state, a, &outcome);
                if state.world.is_open(SessionId(a)) {
                    state.actors[usize::from(a)].doing = Doing::Unconfirmed(outcome, storing);
                } else {
                    self.has_run(state, a, storing, outcome);
                }
            }
            Progress::Failed(failure) => {
                state.actors[usize::from(a)].ends_task();
                let detail = format!("{failure:?}");
                state.breaks(Broken { name: promise::NO_FAULT, detail });
            }
        }
        Some(())
    }

    /// Commits, but the confirmation is lost; `None` if COMMIT is not next.
    pub(super) fn commits_unheard(&self, state: &mut State, a: u8) -> Option<()> {
        let place = usize::from(a);
        let doing = mem::replace(&mut state.actors[place].doing, Doing::Nothing);
        let Doing::Running(mut running, storing) = doing else { return None };
        if running.next_step().is_some() {
            return None;
        }
        let Progress::Done(outcome) = running.step(&mut state.world) else { return None };
        if state.world.is_open(SessionId(a)) {
            state.world.commit(SessionId(a));
        }
        let at = state.actors[place].at;
        self.loses_connection(state, a);
        self.has_run(state, a, None, outcome);
        state.actors[place].at = at;
        match storing {
            Some(storing) => self.stores(state, a, *storing, Err(FlushFailure::Transient)),
            None => state.actors[place].ends_task(),
        }
        Some(())
    }

    fn rewind(&self, state: &mut State, a: u8, by: Rewind) -> Option<()> {
        let standby = state.standby.take()?;
        state.world.rewind(&standby.world, by);
        state.ledger.clone_from(&standby.ledger);
        state.jobs.clone_from(&standby.jobs);
        // Attempts in hand may not exist on the standby, and no worker of a scene keeps running.
        state.hand.clear();
        state.claimed_at.clear();
        for other in 0..state.actors.len() as u8 {
            let idle = state.actors[usize::from(other)].doing == Doing::Nothing;
            self.loses_connection(state, other);
            if !idle || other == a {
                state.actors[usize::from(other)].ends_task();
            }
        }
        Some(())
    }

    fn loses_connection(&self, state: &mut State, a: u8) {
        let actor = &mut state.actors[usize::from(a)];
        if self.twist != Twist::WindowOutlivesConnection && !actor.is_pooled {
            actor.connection += 1;
        }
        if let Some(Task::Claim { lane, .. }) = self.task(state, a).copied() {
            state.actors[usize::from(a)].windows.handle_claim_failed(LaneId(lane));
        }
    }

    /// Kills the actor's backend within a transaction; `None` if it has none open.
    pub(super) fn dies(&self, state: &mut State, a: u8) -> Option<()> {
        if !state.world.is_open(SessionId(a)) {
            return None;
        }
        if !matches!(state.actors[usize::from(a)].doing, Doing::Unconfirmed(..)) {
            self.loses_connection(state, a);
        }
        state.connection_breaks(a);
        match mem::replace(&mut state.actors[usize::from(a)].doing, Doing::Nothing) {
            Doing::Running(_, Some(storing)) | Doing::Unconfirmed(_, Some(storing)) => {
                self.stores(state, a, *storing, Err(FlushFailure::Transient));
            }
            Doing::Nothing
            | Doing::Producing(_)
            | Doing::Running(_, None)
            | Doing::Unconfirmed(_, None) => state.actors[usize::from(a)].ends_task(),
        }
        Some(())
    }

    /// Goes on with a worker's ends after a transaction; the task is over once all are stored.
    pub(super) fn stores(
        &self,
        state: &mut State,
        a: u8,
        storing: Storing,
        did: Result<Closed, FlushFailure>,
    ) {
        let attempts = storing.attempts.clone();
        let forgets = did.is_err() && self.twist == Twist::EndsForgotten;
        if let Some(storing) = storing.after(did).filter(|_| !forgets) {
            let close = RunningOperation::Close(Driving::new(SessionId(a), storing.close()));
            state.actors[usize::from(a)].doing = Doing::Running(close, Some(Box::new(storing)));
            return;
        }
        let mut open =
            attempts.into_iter().filter(|(job, lease)| state.ledger.is_live(*job, *lease));
        if let Some((job, lease)) = open.next() {
            let detail = format!(
                "job {job} still runs under lease {lease}, and its worker has done with it"
            );
            state.breaks(Broken { name: promise::ENDS_STORED, detail });
        }
        state.actors[usize::from(a)].ends_task();
    }
}

const fn identify(s: SessionId) -> RunningOperation {
    RunningOperation::IdentifyHistory(Driving::new(s, ReadHistory { creates: true }))
}

fn poll(actor: &Actor, s: SessionId, lane: i64) -> RunningOperation {
    let lanes = actor.known(&[lane]);
    if actor.is_pooled {
        RunningOperation::PooledPoll(Driving::new(s, LanePoll::new(lanes).verifying(actor.history)))
    } else {
        RunningOperation::Poll(Driving::new(s, PollLanes { lanes }))
    }
}

fn sampling_poll(actor: &Actor, s: SessionId) -> RunningOperation {
    let poll = SamplingPoll::new(actor.known(&super::LANES)).sampling_always();
    RunningOperation::SamplingPoll(Driving::new(s, poll.verifying(actor.history)))
}

fn pause() -> BeginPause {
    let pause = BeginPause::new(None, None, "ada", "repairs");
    pause.unwrap_or_else(|error| panic!("{error}"))
}

fn beat(a: u8) -> Beat {
    Beat { process: WorkerProcess { worker: worker(a), ..WorkerProcess::default() } }
}

fn rescue() -> Rescue {
    Rescue::new(100).expect(LEGAL)
}

fn promote() -> Promote {
    Promote::new(100).expect(LEGAL)
}

fn run_now(job: JobId) -> ReschedulePage {
    ReschedulePage { jobs: vec![job], run_at: None }
}

pub(super) const fn worker(a: u8) -> WorkerId {
    WorkerId(a as i64 + 1)
}

impl State {
    /// Workers that count as silent, by committed heartbeats.
    pub(super) fn silent(&self) -> Vec<SilentWorker> {
        match run(&mut self.committed(), ONLOOKER, FindSilent { after: SILENT_AFTER }) {
            Ok(Ok(silent)) => silent,
            other => panic!("silent workers are {other:?}"),
        }
    }

    fn connection_breaks(&mut self, a: u8) {
        self.world.crash(SessionId(a));
        match self.actors[usize::from(a)].doing.clone() {
            Doing::Producing(progress) => self.gives_up(a, &progress),
            Doing::Running(
                RunningOperation::Commit(_)
                | RunningOperation::EnqueueKeyed(_)
                | RunningOperation::Start(_)
                | RunningOperation::Fire(_),
                _,
            ) => {
                self.told(|ledger| ledger.abort_enqueue(a.into()));
            }
            Doing::Nothing | Doing::Running(..) | Doing::Unconfirmed(..) => {}
        }
    }
}

fn finished(job: &ClaimedJob, how: How) -> Finished {
    match how {
        How::Completed => Finished::completed(job),
        How::Failed => Finished::failed_for_good(job, b"no"),
        How::Retried => Finished::failed(job, b"not yet", Some(Span::ZERO)),
        How::HandedBack => Finished::handed_back(job, "stopped"),
        How::Snoozed => Finished::snoozed(job, Span::ZERO),
        How::Cancelled => Finished::cancelled(job, b"stopped"),
    }
}

const LEGAL: &str = "scenes are legal";
const FORGET: ForgetKeys = ForgetKeys { after: None, limit: 10 };

/// A claim that looks only past the last position that its actor took.
fn claim_from(cursor: LaneSeq, lane: i64) -> Claim {
    let window = from_cursor(cursor);
    Claim::new(LaneId(lane), window, 1, limits::CLAIM_BYTES_MAX, None).expect(LEGAL)
}

/// The first transaction that stores these ends, and the ends themselves.
fn closing(
    state: &State,
    s: SessionId,
    how: How,
) -> Option<(RunningOperation, Option<Box<Storing>>)> {
    let outcome = |job: &ClaimedJob| Outcome {
        end: finished(job, how),
        claimed_at: state.claimed_at[&job.receipt.batch],
        effects: None,
        is_followed: false,
    };
    let storing = Storing::new(state.hand.iter().map(outcome).collect())?;
    let close = RunningOperation::Close(Driving::new(s, storing.close()));
    Some((close, Some(Box::new(storing))))
}
