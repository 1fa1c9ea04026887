//! Explores the shortcuts of wake-ups and promotions. An actor runs several transactions, each chosen by the outcome of the last.
//! Nothing serves the wake-ups that the actors leave, so a job that would have to wait for the leader counts as lost.

use awa_core::ops::{DueCursor, End, Ended, ServeWakeUps, ServeWatches, Served};
use awa_core::runtime::Tick;
use awa_core::{AttemptId, JobId, JobState, Operation, Span, Step, Transaction, ask};
use awa_model_tests::drive::{Driving, Progress};
use awa_model_tests::explore::{Broken, Model, Stopped, Witness, explore};
use awa_model_tests::world::{Mutation, SessionId};

use super::model::{Act, Stage, ensure, job};
use super::{HOUR, succeed, tracking};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Mutant {
    None,
    ChecksBeforeCommit,
    StopsAfterAnyShortPage,
    NeverAudits,
}

/// An actor's next transaction. Its outcome is the one after that.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Next {
    Run(Box<Act>, Box<Self>),
    CheckWatches(JobId, Mutant),
    CheckEarly(AttemptId),
    ServeWatches(JobId, Mutant),
    ServeWakeUps(Mutant),
    CheckWork(DueCursor, Tick),
    Promote(DueCursor, Tick),
    /// Serves again once the other actors have finished.
    HeldBack,
    Idle(DueCursor),
    Done,
}

fn run_then(act: Act, next: Next) -> Next {
    Next::Run(Box::new(act), Box::new(next))
}

fn then<O>(ended: Ended<O>, next: impl FnOnce(O) -> Next) -> Ended<Next> {
    match ended {
        Ok(outcome) => Ok(next(outcome)),
        Err(End::With(outcome)) => Err(End::With(next(outcome))),
        Err(End::Stop(stop)) => Err(End::Stop(stop)),
    }
}

fn after_serving(served: &Served, mutant: Mutant) -> Next {
    if served.is_held_back {
        Next::HeldBack
    } else if served.has_more() && mutant != Mutant::StopsAfterAnyShortPage {
        Next::ServeWakeUps(mutant)
    } else {
        Next::Done
    }
}

impl Operation for Next {
    type Outcome = Self;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self> {
        match self {
            Self::Run(act, next) => then((*act).run(tx).await, |_| *next),
            Self::CheckWatches(job, mutant) => {
                Ok(match tx.last(ask::CheckWatches { on: vec![job] }).await? {
                    (_, true) => Self::ServeWakeUps(mutant),
                    (true, false) => Self::ServeWatches(job, mutant),
                    (false, false) => Self::Done,
                })
            }
            Self::CheckEarly(attempt) => {
                let (is_watched, _) =
                    tx.last(ask::CheckWatches { on: vec![attempt.receipt.job] }).await?;
                let next = if is_watched { Self::ServeWakeUps(Mutant::None) } else { Self::Done };
                Ok(run_then(succeed(attempt), next))
            }
            Self::ServeWatches(job, mutant) => {
                then(ServeWatches { on: vec![job] }.run(tx).await, |it| after_serving(&it, mutant))
            }
            Self::ServeWakeUps(mutant) => {
                then(ServeWakeUps::default().run(tx).await, |it| after_serving(&it, mutant))
            }
            Self::CheckWork(mut cursor, now) => {
                let Some(check) = cursor.check(now) else { return Ok(Self::Promote(cursor, now)) };
                let work = tx.last(check.clone()).await?;
                cursor.handle_checked(&check, work, now);
                Ok(if work.has_due_job() { Self::Promote(cursor, now) } else { Self::Idle(cursor) })
            }
            Self::Promote(mut cursor, now) => {
                then(cursor.promotion().run(tx).await, |(_, left)| {
                    cursor.advance(left, now);
                    Self::Idle(cursor)
                })
            }
            Self::HeldBack | Self::Idle(_) | Self::Done => unreachable!("the actor is at rest"),
        }
    }
}

impl Next {
    const fn is_at_rest(&self) -> bool {
        matches!(self, Self::HeldBack | Self::Idle(_) | Self::Done)
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    stage: Stage,
    actors: Vec<(Next, Option<Driving<Next>>)>,
    has_jumped: bool,
}

struct Scene {
    stage: Stage,
    actors: Vec<Next>,
    /// Whether the database's clock may jump ahead once. It is set back before the verdict.
    jumps: bool,
    /// When an idle leader runs one more round.
    last_round: Tick,
}

impl Model for Scene {
    type State = State;
    /// The actor that continues. The number after the last actor's stands for the clock.
    type Action = usize;

    fn initial(&self) -> Vec<State> {
        let actors = self.actors.iter().map(|next| (next.clone(), None)).collect();
        vec![State { stage: self.stage.clone(), actors, has_jumped: false }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<usize>) {
        actions.extend((0..state.actors.len()).filter(|n| !state.actors[*n].0.is_at_rest()));
        if self.jumps && !state.has_jumped {
            actions.push(state.actors.len());
        }
    }

    fn next(&self, state: &State, &actor: &usize) -> Option<State> {
        let mut state = state.clone();
        let Some((next, driving)) = state.actors.get_mut(actor) else {
            state.stage.pass(HOUR);
            state.has_jumped = true;
            return Some(state);
        };
        let begin = || Driving::new(SessionId(actor as u8), next.clone());
        match driving.get_or_insert_with(begin).step(&mut state.stage.world) {
            Progress::Stepped => {}
            Progress::Waits { .. } => return None,
            Progress::Done(outcome) => {
                // A refused transaction is repeated.
                if let Ok(outcome) = outcome {
                    *next = outcome;
                }
                *driving = None;
            }
            Progress::Failed(failure) => panic!("{next:?}: {failure:?}"),
        }
        Some(state)
    }

    fn check(&self, _: Option<&State>, state: &State) -> Result<(), Broken> {
        if !self.at_rest(state) {
            return Ok(());
        }
        let mut end = state.stage.clone();
        end.world.now = self.stage.world.now;
        for (next, _) in &state.actors {
            let mut next = next.clone();
            if let Next::Idle(cursor) = next {
                next = Next::CheckWork(cursor, self.last_round);
            } else if next == Next::HeldBack {
                next = Next::ServeWakeUps(Mutant::None);
            }
            while !next.is_at_rest() {
                next = end.run(next);
            }
        }
        end.world.check_invariants()?;
        let is_served =
            |state: &JobState| matches!(state, JobState::Available | JobState::Completed);
        ensure(end.world.states().values().all(is_served), "NoJobLeftWaiting")
    }

    fn at_rest(&self, state: &State) -> bool {
        state.actors.iter().all(|(next, _)| next.is_at_rest())
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        vec![("all actors finish", |_, after| {
            after.actors.iter().all(|(next, _)| next.is_at_rest())
        })]
    }
}

fn finish(attempt: AttemptId, mutant: Mutant) -> Next {
    if mutant == Mutant::ChecksBeforeCommit {
        return Next::CheckEarly(attempt);
    }
    run_then(succeed(attempt), Next::CheckWatches(attempt.receipt.job, mutant))
}

fn assert_only_the_mutant_fails(mutant: Mutant, scene: impl Fn(Stage, Mutant) -> Scene) {
    let search = |mutant| explore(&scene(Stage::new(Mutation::None), mutant), 200_000);
    if let Err(stopped) = search(Mutant::None) {
        panic!("{stopped}");
    }
    let Err(Stopped::Counterexample(found)) = search(mutant) else { panic!("{mutant:?} passes") };
    assert!(found.to_string().contains("NoJobLeftWaiting"), "{found}");
}

#[test]
fn a_result_meets_its_first_dependant() {
    assert_only_the_mutant_fails(Mutant::ChecksBeforeCommit, |mut stage, mutant| {
        let parent = stage.track(|_| {});
        let depend = run_then(tracking(|t| t.parents = vec![parent]), Next::ServeWakeUps(mutant));
        let actors = vec![finish(stage.claim(), mutant), depend];
        Scene { stage, actors, jumps: false, last_round: Tick(0) }
    });
}

#[test]
fn a_watched_and_an_unwatched_member_finish_together() {
    assert_only_the_mutant_fails(Mutant::StopsAfterAnyShortPage, |mut stage, mutant| {
        let (_, _, members) = stage.batch(2);
        let actors = members.into_iter().map(|member| finish(member, mutant)).collect();
        Scene { stage, actors, jumps: false, last_round: Tick(0) }
    });
}

/// A job also reappears behind the cursor if a failover undoes its promotion.
#[test]
fn a_job_commits_behind_the_cursor() {
    for (late_by, jumps) in [(HOUR, false), (Span::ZERO, true)] {
        assert_only_the_mutant_fails(Mutant::NeverAudits, |mut stage, mutant| {
            let now = stage.world.now;
            let defer = |at| Act::Step(Step::EnqueueDeferred { jobs: vec![(job().job, at)] });
            stage.run(defer(now));
            let leader = Next::CheckWork(DueCursor::default(), Tick(0));
            let actors = vec![leader, run_then(defer(now.before(late_by)), Next::Done)];
            let passed = if mutant == Mutant::NeverAudits { 0 } else { 2 };
            Scene { stage, actors, jumps, last_round: Tick(0).after(Span::from_secs(passed)) }
        });
    }
}
