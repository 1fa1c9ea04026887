//! A pooler delivers a claim after its worker has given up on it. The job has only one attempt.
//!
//! The worker runs the production confirmer and reconciler. Transactions are atomic, and the worker is punctual: time passes
//! only while it has nothing to do.

use std::fmt;

use awa_core::ask::{LoadJob, ReadHistory};
use awa_core::ops::{Claim, CompareAttempts, Confirmation, EnqueueAll, ReleaseOrphans, Rescue};
use awa_core::runtime::Tick;
use awa_core::runtime::confirmer::Confirmer;
use awa_core::runtime::heartbeat::HeartbeatTimes;
use awa_core::runtime::reconciler::{ClaimTicket, Reconciler, ReconcilerAction};
use awa_core::{JobId, JobState, Kind, NewJob, Operation, Span, Window, WorkerId};
use awa_model_tests::drive::run;
use awa_model_tests::explore::{Broken, Model, Witness, explore};
use awa_model_tests::world::World;

use crate::world_common::{A, LANE, world};

const COSTS_NO_ATTEMPT: &str = "CostsNoAttempt";
const WORKER: WorkerId = WorkerId(1);
const SECOND: Span = Span::from_secs(1);
/// The claim arrives and the worker gives up by this time, in either order.
const DELIVERED_BY: Tick = Tick(5_000_000);
const END: Tick = Tick(17_000_000);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutant {
    NeverExpires,
    ReconcilesOnce,
    StopsAtOnce,
    IgnoresDeadline,
}

struct LateClaim {
    deadline: Span,
    mutant: Option<Mutant>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    world: World,
    now: Tick,
    /// The claim that the pooler holds with its COMMIT.
    held: Option<Claim>,
    ticket: Option<ClaimTicket>,
    /// `None` once the worker has stopped.
    reconciler: Option<Reconciler>,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Deliver,
    GiveUp,
    Reconcile,
    Stop,
    Wait,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

fn ran<O: Operation + Clone>(world: &mut World, operation: O) -> O::Outcome {
    run(world, A, operation).unwrap().unwrap()
}

impl State {
    fn job(&self) -> JobState {
        ran(&mut self.world.clone(), LoadJob { job: JobId(1) }).unwrap().state
    }

    fn reconcile(&mut self) -> Option<()> {
        let reconciler = self.reconciler.as_mut()?;
        match reconciler.poll(self.now)? {
            ReconcilerAction::Compare(claims) => {
                let compared = ran(&mut self.world, CompareAttempts::new(WORKER, claims));
                reconciler.handle_compared(compared);
            }
            ReconcilerAction::Release(orphans) => {
                ran(&mut self.world, ReleaseOrphans::new(orphans));
                reconciler.handle_released();
            }
            other => panic!("{other:?}"),
        }
        Some(())
    }

    fn wait(&mut self) -> Option<()> {
        let is_pending = self.held.is_some() || self.ticket.is_some();
        let limit = if is_pending { DELIVERED_BY } else { END };
        if self.now == limit || self.clone().reconcile().is_some() {
            return None;
        }
        self.now = self.now.after(SECOND);
        self.world.now = self.world.now.after(SECOND);
        ran(&mut self.world, Rescue::new(1).unwrap());
        Some(())
    }
}

impl Model for LateClaim {
    type State = State;
    type Action = Action;

    fn initial(&self) -> Vec<State> {
        let mut world = world();
        let job = NewJob::new(LANE, Kind::new("k").unwrap(), "{}".to_owned(), 1, None).unwrap();
        ran(&mut world, EnqueueAll::new(vec![job], vec![]).unwrap());
        let history = ran(&mut world, ReadHistory { creates: true }).unwrap();
        let knows_deadline = self.mutant != Some(Mutant::IgnoresDeadline);
        let mut confirmer = Confirmer::new(knows_deadline.then_some(self.deadline));
        let now = Tick(0);
        confirmer.handle_claimed(history, world.now, now);
        let mut confirmation = confirmer.confirmation(history, now);
        if self.mutant == Some(Mutant::NeverExpires) {
            confirmation = Some(Confirmation { history, expires: world.now.after(Span::FOREVER) });
        }
        let claim = Claim::new(LANE, Window::default(), 1, 1 << 20, Some(self.deadline)).unwrap();
        // Without a confirmation, no COMMIT is sent.
        let held = confirmation.is_some().then(|| claim.by(WORKER).confirming(confirmation));
        let mut reconciler = Reconciler::new(HeartbeatTimes::DEFAULT);
        let ticket = Some(reconciler.begin_claim());
        vec![State { world, now, held, ticket, reconciler: Some(reconciler) }]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        actions.extend([Action::GiveUp, Action::Reconcile, Action::Stop]);
        actions.extend([Action::Deliver, Action::Wait]);
    }

    fn next(&self, state: &State, action: &Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Deliver => drop(run(&mut next.world, A, next.held.take()?).unwrap()),
            Action::GiveUp => {
                let reconciler = next.reconciler.as_mut()?;
                reconciler.handle_claimed(next.ticket.take()?, [], next.now);
                if self.mutant != Some(Mutant::ReconcilesOnce) {
                    reconciler.handle_claim_undecided(Confirmer::decided_by(Tick(0)));
                }
                reconciler.handle_claim_unknown();
            }
            Action::Reconcile => next.reconcile()?,
            Action::Stop => {
                let is_early = next.now < next.reconciler.take()?.undecided_until();
                if next.ticket.is_some() || is_early && self.mutant != Some(Mutant::StopsAtOnce) {
                    return None;
                }
                let compared = ran(&mut next.world, CompareAttempts::new(WORKER, Vec::new()));
                ran(&mut next.world, ReleaseOrphans::new(compared.open));
            }
            Action::Wait => next.wait()?,
        }
        Some(next)
    }

    fn check(&self, _: Option<&State>, state: &State) -> Result<(), Broken> {
        let job = state.job();
        if job == JobState::Available || job == JobState::Running && state.now < END {
            return Ok(());
        }
        Err(Broken { name: COSTS_NO_ATTEMPT, detail: format!("the job is {job}") })
    }

    fn at_rest(&self, state: &State) -> bool {
        state.now == END
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        if self.deadline == SECOND {
            return Vec::new();
        }
        vec![
            ("an abandoned claim commits", |before, after| {
                before.ticket.is_none() && before.held.is_some() && after.job() == JobState::Running
            }),
            ("a claim expires", |before, after| {
                before.held != after.held && after.job() == JobState::Available
            }),
        ]
    }
}

#[test]
fn a_late_claim_costs_no_attempt() {
    let long = [Mutant::NeverExpires, Mutant::ReconcilesOnce, Mutant::StopsAtOnce];
    let cases = [(Span::from_secs(10), &long[..]), (SECOND, &[Mutant::IgnoresDeadline])];
    for (deadline, mutants) in cases {
        let explored = |mutant| explore(&LateClaim { deadline, mutant }, 100_000);
        println!("{}", explored(None).unwrap_or_else(|stopped| panic!("{stopped}")));
        for &mutant in mutants {
            let found = explored(Some(mutant)).unwrap_err().counterexample().unwrap();
            assert_eq!(found.broken.name, COSTS_NO_ATTEMPT, "{mutant:?}: {found}");
        }
    }
}
