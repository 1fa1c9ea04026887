//! A model in which each actor runs one transaction, a statement at a time. Any actor may crash once and start again.

use awa_core::ops::{
    Cancel, Claim, ClaimLimited, ClaimOutcome, Close, Ended, Prune, Record, ServeWakeUps,
    SweepPromises,
};
use awa_core::promise::TrackedJob;
use awa_core::{
    AttemptId, JobId, JobState, Kind, LaneId, NewJob, Operation, QueueName, Span, Step,
    Transaction, Window, ask,
};
use awa_model_tests::drive::{Driving, Progress, run};
use awa_model_tests::explore::{Broken, Counterexample, Model, Stopped, Witness, explore};
use awa_model_tests::world::{Mutation, SessionId, World};

const LANE: LaneId = LaneId(1);
/// The session that prepares and judges a race.
const SETUP: SessionId = SessionId(99);

pub(crate) fn job() -> TrackedJob {
    let job = NewJob::new(LANE, Kind::new("k").unwrap(), "{}".to_owned(), 3, None).unwrap();
    TrackedJob::new(job, None, None)
}

pub(crate) fn claim(limit: i64) -> Claim {
    Claim::new(LANE, Window::default(), limit, 1 << 20, None).unwrap()
}

pub(crate) fn ensure(holds: bool, name: &'static str) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { name, detail: String::new() }) }
}

/// A transaction. Its outcome is the `Debug` text of the operation's.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Act {
    Step(Step),
    Close(Close),
    Record(Record),
    Prune(Prune),
    Limited(ClaimLimited),
    Cancel(Cancel),
    Serve,
    Sweep,
    Claim(Claim),
}

async fn told<O: Operation<Outcome: std::fmt::Debug>>(
    operation: O,
    tx: &mut impl Transaction,
) -> Ended<String> {
    use awa_core::ops::End;
    match operation.run(tx).await {
        Ok(outcome) => Ok(format!("{outcome:?}")),
        Err(End::With(outcome)) => Err(End::With(format!("{outcome:?}"))),
        Err(End::Stop(stop)) => Err(End::Stop(stop)),
    }
}

impl Operation for Act {
    type Outcome = String;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<String> {
        match self {
            Self::Step(step) => Ok(format!("{:?}", tx.flush(vec![step], true).await?)),
            Self::Close(close) => told(close, tx).await,
            Self::Record(record) => told(record, tx).await,
            Self::Prune(prune) => told(prune, tx).await,
            Self::Claim(claim) => told(claim, tx).await,
            Self::Limited(claim) => told(claim, tx).await,
            Self::Cancel(cancel) => told(cancel, tx).await,
            Self::Serve => told(ServeWakeUps::default(), tx).await,
            Self::Sweep => told(SweepPromises::default(), tx).await,
        }
    }
}

/// A World on which operations run one after another, and the outcomes of a race's actors.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Stage {
    pub(crate) world: World,
    outcomes: Vec<String>,
}

impl Stage {
    pub(crate) fn new(mutation: Mutation) -> Self {
        let mut stage = Self { world: World::new(2, 2, 2), outcomes: Vec::new() };
        stage.world.mutation = mutation;
        stage.run(ask::DeclareQueue::new(QueueName::new("q").unwrap(), 1).unwrap());
        stage
    }

    pub(crate) fn run<O: Operation + Clone>(&mut self, operation: O) -> O::Outcome {
        run(&mut self.world, SETUP, operation).unwrap().unwrap()
    }

    /// Whether the operation runs without finding a fault.
    pub(crate) fn survives<O: Operation + Clone>(&mut self, operation: O) -> bool {
        run(&mut self.world, SETUP, operation).is_ok()
    }

    pub(crate) fn claim(&mut self) -> AttemptId {
        match self.run(claim(1)) {
            ClaimOutcome::Claimed { jobs, attempted_at, .. } => {
                AttemptId::new(jobs[0].receipt, attempted_at)
            }
            ClaimOutcome::Rotated { .. } => panic!("the ring does not rotate before a claim"),
        }
    }

    pub(crate) fn serve(&mut self) {
        assert!((0..20).any(|_| !self.run(ServeWakeUps::default()).found), "wake-ups never end");
    }

    pub(crate) fn pass(&mut self, span: Span) {
        self.world.now = self.world.now.after(span);
    }

    pub(crate) fn state(&self, job: JobId) -> JobState {
        self.world.states()[&job]
    }

    /// How many actors' outcomes contain `text`.
    pub(crate) fn said(&self, text: &str) -> usize {
        self.outcomes.iter().filter(|outcome| outcome.contains(text)).count()
    }

    /// `judge` sees each final state once the remaining wake-ups are served.
    pub(crate) fn race(
        self,
        acts: impl Into<Vec<Act>>,
        judge: impl Fn(&mut Self) -> Result<(), Broken> + 'static,
    ) -> Race {
        Race {
            stage: self,
            acts: acts.into(),
            judge: Box::new(judge),
            always: Box::new(|_, _| Ok(())),
        }
    }
}

type Judge = dyn Fn(&mut Stage) -> Result<(), Broken>;
type Always = dyn Fn(&mut Stage, &mut Stage) -> Result<(), Broken>;

pub(crate) struct Race {
    stage: Stage,
    acts: Vec<Act>,
    judge: Box<Judge>,
    always: Box<Always>,
}

impl Race {
    /// Also checks the states before and after each transition.
    pub(crate) fn always(
        self,
        check: impl Fn(&mut Stage, &mut Stage) -> Result<(), Broken> + 'static,
    ) -> Self {
        Self { always: Box::new(check), ..self }
    }

    pub(crate) fn explore(self) -> Option<Counterexample> {
        match explore(&self, 500_000) {
            Ok(_) => None,
            Err(Stopped::Counterexample(found)) => Some(found),
            Err(other) => panic!("{other}"),
        }
    }

    fn start(&self, actor: usize) -> Option<Driving<Act>> {
        Some(Driving::new(SessionId(actor as u8), self.acts[actor].clone()))
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct State {
    stage: Stage,
    actors: Vec<Option<Driving<Act>>>,
    has_crashed: bool,
    /// What the transition to this state broke.
    broken: Option<Broken>,
}

/// An actor's next statement, or its crash.
pub(crate) struct Action {
    actor: usize,
    crashes: bool,
}

impl std::fmt::Display for Action {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "actor {} {}", self.actor, if self.crashes { "crashes" } else { "continues" })
    }
}

impl Model for Race {
    type State = State;
    type Action = Action;

    fn initial(&self) -> Vec<State> {
        let stage = Stage { outcomes: vec![String::new(); self.acts.len()], ..self.stage.clone() };
        vec![State {
            stage,
            actors: (0..self.acts.len()).map(|actor| self.start(actor)).collect(),
            has_crashed: false,
            broken: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (actor, driving) in state.actors.iter().enumerate() {
            let Some(driving) = driving else { continue };
            actions.push(Action { actor, crashes: false });
            if !state.has_crashed && state.stage.world.is_open(driving.session()) {
                actions.push(Action { actor, crashes: true });
            }
        }
    }

    fn next(&self, state: &State, &Action { actor, crashes }: &Action) -> Option<State> {
        let mut next = state.clone();
        let (driving, world) = (next.actors[actor].as_mut()?, &mut next.stage.world);
        if crashes {
            driving.crash(world);
            // Serving is left to the others, and an operator gives up.
            let gives_up = matches!(
                self.acts[actor],
                Act::Serve | Act::Step(Step::CancelDeferred { .. } | Step::PromoteDue { .. })
            );
            (next.actors[actor], next.has_crashed) =
                (self.start(actor).filter(|_| !gives_up), true);
            return Some(next);
        }
        match driving.step(world) {
            Progress::Stepped => {}
            Progress::Waits { .. } => return None,
            Progress::Done(outcome) => {
                next.actors[actor] = None;
                // What these did shows in the tables.
                if !matches!(self.acts[actor], Act::Serve | Act::Limited(_)) {
                    next.stage.outcomes[actor] = format!("{outcome:?}");
                }
            }
            Progress::Failed(failure) => panic!("{:?}: {failure:?}", self.acts[actor]),
        }
        next.broken = (self.always)(&mut state.stage.clone(), &mut next.stage.clone()).err();
        Some(next)
    }

    fn check(&self, _: Option<&State>, state: &State) -> Result<(), Broken> {
        state.broken.clone().map_or(Ok(()), Err)?;
        if !self.at_rest(state) {
            return Ok(());
        }
        let mut end = state.stage.clone();
        end.serve();
        end.world.check_invariants()?;
        (self.judge)(&mut end)
    }

    fn at_rest(&self, state: &State) -> bool {
        state.actors.iter().all(Option::is_none)
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        vec![("all actors finish", |_, after| after.actors.iter().all(Option::is_none))]
    }

    fn narrate(&self, before: &State, action: &Action, _: &State) -> String {
        let step = before.actors[action.actor].as_ref().and_then(Driving::next_step);
        format!("{action}: {}", step.map_or_else(|| "begin or end".to_owned(), Step::to_string))
    }
}
