//! The matrix of exits: every pair of ways in which one attempt can end, with each statement of the one between any two of the
//! other, and a crash or a lost answer anywhere.

use awa_model_tests::explore::scene::{Action, State, Twist};
use awa_model_tests::explore::{Broken, Coverage, Stopped, Witness};
use awa_model_tests::ledger::State as JobState;
use awa_model_tests::world::Mutation;

use super::*;

/// The effect of an exit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// Ends the attempt, and the job waits again.
    PutsBack,
    /// The same, but leaves an attempt alone whose fence another transaction holds, and comes again later.
    Rescues,
    /// Ends the attempt with a success.
    Completes,
    /// Ends the attempt and the job.
    Ends,
    /// The same, after a request.
    Forces,
    /// Requests that the attempt is cancelled.
    Requests,
    /// Cancels the job if it waits again.
    CancelsWaiting,
    /// Deletes the job if it was completed.
    DeletesCompleted,
}
use Effect::*;

impl Effect {
    /// Whether the exit ends the attempt, whatever becomes of the job.
    fn ends_attempts(self) -> bool {
        !matches!(self, Requests | CancelsWaiting | DeletesCompleted)
    }

    /// Whether the job waits after the exit, unless it is to be cancelled.
    fn puts_back(self) -> bool {
        matches!(self, PutsBack | Rescues)
    }
}

/// Ways out of an attempt, with the tasks of the actor that takes each: the last one is the exit.
const EXITS: &[(&str, &[Task], Effect)] = &[
    ("complete", &[COMPLETE], Completes),
    ("commit with rows", &[Task::Commit], Completes),
    ("fail", &[FAIL], Ends),
    ("retry", &[Task::Close(How::Retried)], PutsBack),
    ("snooze", &[Task::Close(How::Snoozed)], PutsBack),
    ("hand back", &[Task::Close(How::HandedBack)], PutsBack),
    ("stop", &[Task::Close(How::Cancelled)], Ends),
    ("request", &[REQUEST], Requests),
    ("force", &[REQUEST, Task::FindCancel, Task::ForceCancel], Forces),
    ("rescue by deadline", &[Task::Rescue], Rescues),
    ("rescue by lease", &[Task::RescueSilent], Rescues),
    ("cancel", &[Task::Cancel(JobId(1))], CancelsWaiting),
    ("delete", &[Task::Delete(JobId(1))], DeletesCompleted),
];
const REQUEST: Task = Task::RequestCancel(JobId(1));

type Exit = (&'static str, &'static [Task], Effect);

/// Two exits of the first attempt of job 1.
struct Pair {
    exits: [Exit; 2],
    scene: Scene,
}

impl Pair {
    fn new(exits: [Exit; 2], scene: Scene) -> Self {
        let due = Task::Claim {
            lane: 1,
            limit: 1,
            deadline: Some(Span::from_secs(1)),
            lock: LaneLock::Wait,
        };
        let mut actors = vec![vec![ENQUEUE, Task::Wait(HOUR)], vec![Task::Beat, due]];
        let mut prologue = vec![Opening::Tasks(0, 1), Opening::Tasks(1, 2)];
        for (_, tasks, _) in exits {
            prologue.push(Opening::Tasks(actors.len() as u8, tasks.len() as u8 - 1));
            actors.push(tasks.to_vec());
        }
        // The attempt is now past its deadline, and its worker silent.
        prologue.push(Opening::Tasks(0, 1));
        Self { exits, scene: Scene { actors, prologue, books: true, ..scene } }
    }

    fn name(&self) -> String {
        format!("{} and {}", self.exits[0].0, self.exits[1].0)
    }

    fn effects(&self) -> [Effect; 2] {
        self.exits.map(|(.., effect)| effect)
    }

    /// Whether the exit has an effect in some run.
    fn can_win(&self, place: usize) -> bool {
        let [own, other] = [self.exits[place], self.exits[1 - place]];
        // Of two that are the same, the first one begins.
        let is_second = place == 1 && own.0 == other.0;
        !is_second
            && match own.2 {
                PutsBack | Rescues | Completes | Ends | Forces => true,
                Requests => other.2 != Forces,
                CancelsWaiting => other.2.puts_back(),
                DeletesCompleted => other.2 == Completes,
            }
    }

    /// Whether the attempt must be over when both exits are.
    fn must_end(&self) -> bool {
        let effects = self.effects();
        // A rescue may have left the attempt alone because of the request.
        let is_left = effects.contains(&Requests) && effects.contains(&Rescues);
        effects.iter().any(|effect| effect.ends_attempts()) && !is_left
    }

    fn both_end(&self) -> bool {
        self.effects().iter().all(|effect| effect.ends_attempts())
    }

    fn both_rescue(&self) -> bool {
        self.effects() == [Rescues; 2]
    }

    /// Number of exits that are commits with rows.
    fn commits(&self) -> usize {
        self.exits.iter().filter(|exit| exit.1 == [Task::Commit]).count()
    }

    /// Whether a request to cancel the attempt meets an exit after which the job would wait again.
    fn may_forget_request(&self) -> bool {
        let effects = self.effects();
        effects.contains(&Requests) && effects.iter().any(|effect| effect.puts_back())
    }

    fn completes_beside_force(&self) -> bool {
        self.effects().contains(&Completes) && self.effects().contains(&Forces)
    }
}

/// Whether actor `a` has changed what becomes of job 1.
fn wins(a: usize, before: &State, after: &State) -> bool {
    let job = |state: &State| (state.ledger.state(1), state.asked.clone());
    before.actors[a] != after.actors[a] && job(before) != job(after)
}

const FIRST_WINS: Witness<State> = ("the first one wins", |one, two| wins(2, one, two));
const SECOND_WINS: Witness<State> = ("the second one wins", |one, two| wins(3, one, two));

impl Model for Pair {
    type State = State;
    type Action = Action;

    fn initial(&self) -> Vec<State> {
        self.scene.initial()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.scene.actions(state, actions);
    }

    fn next(&self, state: &State, action: &Action) -> Option<State> {
        self.scene.next(state, action)
    }

    /// Each end that was reported as stored is the only one, and so is its closure; the other side was told that it came too
    /// late: the scene checks that. Here: one of them was stored.
    fn check(&self, before: Option<&State>, state: &State) -> Result<(), Broken> {
        self.scene.check(before, state)?;
        let scripts = state.actors.iter().zip(&self.scene.actors);
        let is_over =
            scripts.into_iter().all(|(actor, script)| usize::from(actor.at) == script.len());
        let undisturbed = state.crashes_left == self.scene.crashes;
        let runs = state.ledger.state(1) == Some(JobState::Running);
        if is_over && undisturbed && self.must_end() && runs {
            let detail = "both exits are over, and the attempt goes on".to_owned();
            return Err(Broken { name: NOBODY_ENDED_IT, detail });
        }
        Ok(())
    }

    fn at_rest(&self, state: &State) -> bool {
        self.scene.at_rest(state)
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        let sides = [FIRST_WINS, SECOND_WINS].into_iter().enumerate();
        sides.filter(|(place, _)| self.can_win(*place)).map(|(_, witness)| witness).collect()
    }

    fn narrate(&self, before: &State, action: &Action, after: &State) -> String {
        self.scene.narrate(before, action, after)
    }
}

const NOBODY_ENDED_IT: &str = "NobodyEndedIt";

/// Explores each pair once: all its interleavings have both orders.
fn explore_pairs(scene: &Scene) -> Vec<(Pair, Result<Coverage, Stopped>)> {
    let pairs = EXITS.iter().enumerate().flat_map(|(place, one)| {
        EXITS[place..].iter().map(|other| Pair::new([*one, *other], scene.clone()))
    });
    pairs.map(|pair| (explore(&pair, 1_000_000), pair)).map(|(seen, pair)| (pair, seen)).collect()
}

/// H11, H12, H14, H15, H16: of every two ways out of an attempt one ends it, with one closure, exact counts and the job's body
/// intact, and the other side is told that it came too late.
#[test]
#[ignore = "slow tier"]
fn every_two_exits_exclude_one_another() {
    let pairs = explore_pairs(&Scene { crashes: 1, ..Scene::default() });
    let mut states = 0;
    for (pair, explored) in &pairs {
        match explored {
            Ok(coverage) => {
                println!("{}: {} states", pair.name(), coverage.states);
                states += coverage.states;
            }
            Err(stopped) => panic!("{}: {stopped}", pair.name()),
        }
    }
    println!("{} pairs, {states} states", pairs.len());
}

/// Each mistake in how attempts end is found in all pairs that it concerns, and in no other.
#[test]
fn the_matrix_finds_each_mistake() {
    /// Whether a mistake concerns a pair.
    type Concerns = fn(&Pair) -> bool;
    let of = |mutation, twist| Scene { mutation, twist, ..Scene::default() };
    let mistakes: [(&str, Scene, Concerns); 4] = [
        ("a closed receipt closes again", of(Mutation::ClosesTwice, Twist::None), |pair| {
            pair.both_end() && !pair.both_rescue() || pair.may_forget_request()
        }),
        ("a commit with rows takes no fence", of(Mutation::CommitUnfenced, Twist::None), |pair| {
            pair.both_end() && pair.commits() > 0
        }),
        (
            "two commits with rows share everything",
            of(Mutation::AttemptLockForgotten, Twist::None),
            |pair| pair.commits() == 2,
        ),
        ("requests and force take no fence", of(Mutation::None, Twist::CancelsUnfenced), |pair| {
            pair.completes_beside_force() || pair.may_forget_request()
        }),
    ];
    for (mistake, scene, concerns) in mistakes {
        for (pair, explored) in explore_pairs(&scene) {
            let is_found = match explored {
                Ok(_) => false,
                Err(Stopped::Counterexample(_)) => true,
                Err(stopped) => panic!("{mistake}: {}: {stopped}", pair.name()),
            };
            assert_eq!(is_found, concerns(&pair), "{mistake}: {}", pair.name());
        }
    }
    // A pair of which neither ends the attempt, in which one of them had to.
    let mut idle = Pair::new([EXITS[11], EXITS[12]], Scene::default());
    explore(&idle, 1_000).unwrap();
    idle.exits[0].2 = Ends;
    let found = explore(&idle, 1_000).unwrap_err().counterexample().unwrap();
    assert_eq!(found.broken.name, NOBODY_ENDED_IT);
}
