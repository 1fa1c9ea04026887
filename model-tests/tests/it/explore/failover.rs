//! H58: a worker survives a failover that loses commits, and the new primary reuses their ids.
//!
//! The worker runs the production batcher and reconciler on one job. Transactions are atomic here,
//! because other scenes cover the fences, but a request, its commit and its response are separate.

use std::fmt;

use awa_core::ask::LoadJob;
use awa_core::attempt::Outcome;
use awa_core::ops::{
    ClaimOutcome, CommitAttempt, CompareAttempts, Compared, Finish, Finished, ReleaseOrphans,
};
use awa_core::runtime::Tick;
use awa_core::runtime::batcher::{Batcher, BatcherAction, BatcherConfig};
use awa_core::runtime::heartbeat::HeartbeatTimes;
use awa_core::runtime::reconciler::{ClaimTicket, Reconciler, ReconcilerAction};
use awa_core::{AttemptId, ClaimedJob, JobId, JobState, Operation, Span, Window, WorkerId};
use awa_model_tests::drive::run;
use awa_model_tests::explore::{Broken, Model, Witness, explore};
use awa_model_tests::world::World;

use crate::world_common::{A, claim_machine, enqueue, world};

/// An attempt ends only by its own outcome: neither by an outcome from a lost history nor by a release.
const ENDS_BY_OWN_OUTCOME: &str = "EndsByOwnOutcome";
/// Once the worker holds nothing, one reconciliation leaves no job running.
const NO_ORPHAN: &str = "NoOrphan";
/// A reconciliation stops only handlers whose claim is lost.
const STOPS_ONLY_LOST: &str = "StopsOnlyLost";

const WORKER: WorkerId = WorkerId(1);
/// A time at which everything is due.
const LATE: Tick = Tick(u64::MAX);

/// How handlers that started before the failover end. Later handlers fail permanently.
#[derive(Clone, Copy, Debug)]
enum How {
    Complete,
    Retry,
    Release,
    Transaction,
}

#[derive(Clone, Copy, PartialEq)]
enum Mutant {
    /// Outcomes name only their receipts, as in release v044.
    ReceiptOnly,
    /// Orphans wait for their deadline, as in release v044.
    NeverReconciles,
    /// The reconciler learns of a claim only from its response.
    ClaimInFlightUnseen,
}

struct Failover {
    how: How,
    /// Whether a reconciliation races with everything else.
    reconciles: bool,
    mutant: Option<Mutant>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Attempt {
    job: ClaimedJob,
    id: AttemptId,
    stage: Stage,
    /// Known only to the model: the standby lacks the claim.
    is_lost: bool,
    is_after_failover: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Stage {
    /// The claim has committed, and its response is in flight.
    Claimed,
    Running,
    Returned,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Round {
    Unstarted,
    Sent(ReconcilerAction),
    Compared(Compared),
    Waiting,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    world: World,
    /// The standby; `None` after the failover.
    standby: Option<World>,
    attempts: Vec<Attempt>,
    /// The worker claims once in each history.
    may_claim: bool,
    ticket: Option<ClaimTicket>,
    batcher: Batcher,
    reconciler: Reconciler,
    round: Round,
    stopped_live_handler: bool,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Replicate,
    FailOver,
    Claim,
    ReceiveClaim,
    LoseClaimResponse,
    Return(usize),
    Flush,
    Reconcile,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl State {
    fn run<O: Operation + Clone>(&mut self, operation: O) -> O::Outcome {
        run(&mut self.world, A, operation).unwrap().unwrap()
    }

    fn job_state(&self) -> JobState {
        run(&mut self.world.clone(), A, LoadJob { job: JobId(1) }).unwrap().unwrap().unwrap().state
    }

    fn fail_over(&mut self) -> Option<()> {
        let mut standby = self.standby.take()?;
        let compare = CompareAttempts::new(WORKER, Vec::new());
        let replicated = run(&mut standby.clone(), A, compare).unwrap().unwrap().open;
        self.attempts.iter_mut().for_each(|a| a.is_lost = !replicated.contains(&a.id));
        standby.now = self.world.now.after(Span::from_us(1));
        (self.world, self.may_claim) = (standby, true);
        Some(())
    }

    fn in_flight(&self) -> Option<usize> {
        self.attempts.iter().position(|attempt| attempt.stage == Stage::Claimed)
    }

    fn settle(&mut self, id: AttemptId) {
        self.reconciler.handle_settled(&id);
        self.attempts.retain(|attempt| attempt.id != id);
    }

    fn flush(&mut self) -> Option<()> {
        let BatcherAction::Flush(mut flush) = self.batcher.poll(LATE)? else { return None };
        while let Some(close) = flush.next() {
            flush.take(self.run(close));
        }
        let claims = flush.claims();
        let settled = self.batcher.handle_flushed(flush, None, LATE);
        for end in settled.stored.iter().chain(&settled.stale) {
            let mut returned = self.attempts.iter().filter(|a| a.stage == Stage::Returned);
            let is_named = |id: AttemptId| claims.contains(&id.claim());
            let id = returned.find(|a| a.id.receipt == end.receipt && is_named(a.id)).unwrap().id;
            self.settle(id);
        }
        Some(())
    }

    /// Advances the round by one request, commit or response.
    fn reconcile(&mut self) -> Option<()> {
        self.round = match self.round.clone() {
            Round::Unstarted => Round::Sent(self.reconciler.poll(LATE)?),
            // The next periodic round is not due at this time.
            Round::Waiting => Round::Sent(self.reconciler.poll(Tick(0))?),
            Round::Sent(ReconcilerAction::Compare(claims)) => {
                Round::Compared(self.run(CompareAttempts::new(WORKER, claims)))
            }
            Round::Compared(compared) => {
                let stop = self.reconciler.handle_compared(compared);
                let is_wronged = |a: &Attempt| !a.is_lost && stop.contains(&a.id.claim());
                self.stopped_live_handler |= self.attempts.iter().any(is_wronged);
                Round::Waiting
            }
            Round::Sent(ReconcilerAction::Release(orphans)) => {
                self.run(ReleaseOrphans::new(orphans));
                self.reconciler.handle_released();
                Round::Waiting
            }
            Round::Sent(other) => panic!("{other:?}"),
        };
        Some(())
    }
}

impl Failover {
    fn claim(&self, state: &mut State) -> Option<()> {
        (state.may_claim && state.in_flight().is_none()).then_some(())?;
        if self.mutant != Some(Mutant::ClaimInFlightUnseen) {
            state.ticket = Some(state.reconciler.begin_claim());
        }
        let claimed = state.run(claim_machine(Window::default(), 1).by(WORKER));
        let ClaimOutcome::Claimed { mut jobs, attempted_at, .. } = claimed else { return None };
        let job = jobs.pop()?;
        let (id, is_after_failover) =
            (AttemptId::new(job.receipt, attempted_at), state.standby.is_none());
        state.attempts.push(Attempt {
            job,
            id,
            stage: Stage::Claimed,
            is_lost: false,
            is_after_failover,
        });
        state.may_claim = false;
        Some(())
    }

    fn end_claim(state: &mut State, is_received: bool) -> Option<()> {
        let at = state.in_flight()?;
        let ticket = state.ticket.take().unwrap_or_else(|| state.reconciler.begin_claim());
        state.attempts[at].stage = Stage::Running;
        state.reconciler.handle_claimed(ticket, is_received.then_some(state.attempts[at].id), LATE);
        if !is_received {
            state.attempts.remove(at);
            state.reconciler.handle_claim_unknown();
        }
        Some(())
    }

    fn handler_returns(&self, state: &mut State, at: usize) -> Option<()> {
        let attempt = state.attempts.get_mut(at).filter(|a| a.stage == Stage::Running)?;
        attempt.stage = Stage::Returned;
        let Attempt { job, id, is_after_failover, .. } = attempt.clone();
        let knows_time = self.mutant != Some(Mutant::ReceiptOnly);
        let end = match self.how {
            _ if is_after_failover => Finished::failed_for_good(&job, b"no"),
            How::Complete => Finished::completed(&job),
            How::Retry => Finished::failed(&job, b"later", None),
            How::Release => Finished::handed_back(&job, "stopped"),
            How::Transaction => {
                let commit = CommitAttempt::new(&job, Some(WORKER));
                state.run(if knows_time { commit.claimed_at(id.claimed_at) } else { commit });
                state.settle(id);
                return Some(());
            }
        };
        if knows_time {
            let outcome =
                Outcome { end, claimed_at: id.claimed_at, effects: None, is_followed: false };
            return outcome.offer(&mut state.batcher, LATE).is_none().then_some(());
        }
        // The batcher always names the claims, so the mutant bypasses it.
        let mut finish = Finish::new(vec![end]);
        while let Some(close) = finish.next() {
            finish.take(state.run(close));
        }
        state.settle(id);
        Some(())
    }

    /// Whether a job still runs after an undisturbed round.
    fn leaves_orphan(&self, state: &State) -> bool {
        let mut state = state.clone();
        if self.mutant != Some(Mutant::NeverReconciles) {
            state.reconciler.handle_failed(LATE);
            state.round = Round::Unstarted;
            while state.reconcile().is_some() {}
        }
        state.job_state() == JobState::Running
    }
}

impl Model for Failover {
    type State = State;
    type Action = Action;

    fn initial(&self) -> Vec<State> {
        let mut world = world();
        enqueue(&mut world, 1);
        vec![State {
            standby: Some(world.clone()),
            world,
            attempts: Vec::new(),
            may_claim: true,
            ticket: None,
            batcher: Batcher::new(BatcherConfig::for_workers(2, 0)),
            reconciler: Reconciler::new(HeartbeatTimes::DEFAULT),
            round: Round::Unstarted,
            stopped_live_handler: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if let Some(standby) = &state.standby {
            actions.push(Action::FailOver);
            actions.extend((*standby != state.world).then_some(Action::Replicate));
        }
        actions.extend([Action::Claim, Action::ReceiveClaim, Action::Flush]);
        actions.extend((0..state.attempts.len()).map(Action::Return));
        if self.reconciles {
            actions.extend([Action::LoseClaimResponse, Action::Reconcile]);
        }
    }

    fn next(&self, state: &State, action: &Action) -> Option<State> {
        let mut next = state.clone();
        match *action {
            Action::Replicate => next.standby = Some(next.world.clone()),
            Action::FailOver => next.fail_over()?,
            Action::Claim => self.claim(&mut next)?,
            Action::ReceiveClaim => Self::end_claim(&mut next, true)?,
            Action::LoseClaimResponse => Self::end_claim(&mut next, false)?,
            Action::Return(at) => self.handler_returns(&mut next, at)?,
            Action::Flush => next.flush()?,
            Action::Reconcile => next.reconcile()?,
        }
        Some(next)
    }

    fn check(&self, before: Option<&State>, state: &State) -> Result<(), Broken> {
        let job = state.job_state();
        let broken = |name| Err(Broken { name, detail: format!("the job is {job}") });
        let is_live = |attempt: &Attempt| !attempt.is_lost;
        let must_fail = |a: &Attempt| a.is_after_failover && a.stage == Stage::Returned;
        let has_failed = before.is_some_and(|before| before.attempts.iter().any(must_fail))
            && !state.attempts.iter().any(must_fail);
        if state.attempts.iter().any(is_live) && job != JobState::Running
            || has_failed && job != JobState::Failed
        {
            return broken(ENDS_BY_OWN_OUTCOME);
        }
        if state.stopped_live_handler {
            return broken(STOPS_ONLY_LOST);
        }
        if state.attempts.is_empty() && job == JobState::Running && self.leaves_orphan(state) {
            return broken(NO_ORPHAN);
        }
        Ok(())
    }

    fn at_rest(&self, state: &State) -> bool {
        state.attempts.is_empty()
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        let mut witnesses: Vec<Witness<State>> = vec![
            (
                "the worker holds one receipt twice",
                |_, state| matches!(&state.attempts[..], [a, b] if a.id.receipt == b.id.receipt),
            ),
            ("a failover loses an outcome", |before, after| {
                before.job_state() != JobState::Running
                    && after.job_state() == JobState::Running
                    && after.attempts.is_empty()
            }),
        ];
        if self.reconciles {
            witnesses.push(("an orphan is released", |before, after| {
                matches!(before.round, Round::Sent(ReconcilerAction::Release(_)))
                    && before.standby.is_some() == after.standby.is_some()
                    && before.job_state() == JobState::Running
                    && after.job_state() == JobState::Available
            }));
        }
        witnesses
    }
}

const STATES_MAX: usize = 100_000;

fn holds(model: &Failover) {
    match explore(model, STATES_MAX) {
        Ok(coverage) => println!("{:?}\n  {coverage}", model.how),
        Err(stopped) => panic!("{:?}: {stopped}", model.how),
    }
}

fn breaks(model: &Failover, guarantee: &str) {
    let found = explore(model, STATES_MAX).unwrap_err().counterexample().unwrap();
    println!("{:?}: {found}", model.how);
    assert_eq!(found.broken.name, guarantee, "{found}");
}

/// H58: for each kind of outcome, and with the mutant that it must catch.
#[test]
fn an_outcome_from_a_lost_history_never_ends_another_attempt() {
    for how in [How::Complete, How::Retry, How::Release, How::Transaction] {
        let model = Failover { how, reconciles: false, mutant: None };
        holds(&model);
        breaks(&Failover { mutant: Some(Mutant::ReceiptOnly), ..model }, ENDS_BY_OWN_OUTCOME);
    }
}

/// H22, H58: a reconciliation races with claims, outcomes and the failover itself.
#[test]
fn a_reconciliation_releases_all_orphans_and_nothing_else() {
    let model = |mutant| Failover { how: How::Complete, reconciles: true, mutant };
    holds(&model(None));
    breaks(&model(Some(Mutant::NeverReconciles)), NO_ORPHAN);
    breaks(&model(Some(Mutant::ClaimInFlightUnseen)), ENDS_BY_OWN_OUTCOME);
}
