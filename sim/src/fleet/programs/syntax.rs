//! Programs as data, and their generator.

mod orders;

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use orders::{Order, Policy, Remedy, Shipment};

use crate::fleet::random::Random;

/// Identifies a job, a batch, a step, a sleep or a signal within a run. Job ids are unknown until jobs are stored.
pub(crate) type Id = u64;

/// How many levels of children a job can have.
const DEPTH_MAX: u32 = 2;

/// What one job does. Its result mixes the values of its operations.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    /// The jobs that must succeed first.
    pub(crate) parents: Vec<Id>,
    pub(crate) origin: Option<Origin>,
    pub(crate) operations: Vec<Operation>,
}

impl Program {
    pub(crate) fn steps(&self) -> impl Iterator<Item = Step> {
        self.operations.iter().flat_map(steps_of)
    }

    /// The id and the name of the malformed item, if the job is a map that has one.
    pub(crate) fn malformed_item(&self) -> Option<(Id, String)> {
        let [Operation::Map(map, steps, _)] = &self.operations[..] else { return None };
        let nth = steps.iter().position(|step| step.1 == Defect::Malformed)?;
        Some((steps[nth].0, format!("{map}/{nth}")))
    }

    /// A single child that does nothing but one call has a deadline of its own.
    pub(crate) fn deadline(&self, job: Id) -> Option<Duration> {
        let is_child = self.origin.is_some_and(|origin| origin.spawn == job);
        let is_short =
            matches!(self.operations[..], [Operation::Do(Action::Step(_)) | Operation::Call(_)]);
        (is_child && is_short).then_some(Duration::from_secs(8))
    }
}

fn steps_of(operation: &Operation) -> Vec<Step> {
    let (actions, branches) = match *operation {
        Operation::Do(action) => (vec![action], None),
        Operation::Spawn(_) | Operation::SpawnBatch(..) => (Vec::new(), None),
        Operation::TryJoin(ref left, ref right) => ([&left[..], right].concat(), None),
        Operation::Join(left, right) => (vec![left, right], None),
        Operation::All { ref actions, .. } => (actions.clone(), None),
        Operation::Stream(ref pairs) => {
            (pairs.iter().flat_map(|pair| [pair.0, pair.1]).collect(), None)
        }
        Operation::Call(step) => return vec![step],
        Operation::Map(_, ref steps, _) => return steps.clone(),
        Operation::Order(ref order) => return Vec::from_iter(order.step()),
        Operation::Try { risky, branches, .. } => return [&[risky][..], &branches].concat(),
        Operation::Catch { risky, then, compensation, .. } => {
            (vec![risky], Some([then, compensation]))
        }
        Operation::Race { on_signal, on_timeout, .. } => {
            (Vec::new(), Some([on_signal, on_timeout]))
        }
    };
    let step = |action| if let Action::Step(step) = action { Some(step) } else { None };
    actions.into_iter().filter_map(step).chain(branches.into_iter().flatten()).collect()
}

/// How a child or a member of a batch is spawned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    pub(crate) spawner: Id,
    /// The child itself, or its batch.
    pub(crate) spawn: Id,
    pub(crate) is_detached: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Operation {
    Do(Action),
    /// Calls the courier outside any step, as a plain job does.
    Call(Step),
    Spawn(Id),
    /// A batch with an even id has typed results.
    SpawnBatch(Id, Vec<Id>),
    /// Two sequences under `try_join!`.
    TryJoin(Vec<Action>, Vec<Action>),
    /// Two actions under `join!`.
    Join(Action, Action),
    /// Actions under `try_join_all` or, two at a time, in an ordered stream.
    All {
        actions: Vec<Action>,
        is_buffered: bool,
    },
    /// An unordered stream of the first actions, whose consumer does the second of each pair.
    Stream(Vec<(Action, Action)>),
    /// A fan-out, with its concurrency.
    Map(Id, Vec<Step>, usize),
    Order(Order),
    /// Gives `risky` its own tries, and runs the branch for its outcome: done, failed or unknown.
    Try {
        risky: Step,
        policy: Policy,
        branches: [Step; 3],
    },
    /// Runs `then` if `risky` succeeds, and `compensation` if it fails permanently.
    Catch {
        risky: Action,
        then: Step,
        compensation: Step,
        rethrows: bool,
    },
    /// Races a signal against a sleep, and runs the winner's step.
    Race {
        signal: Id,
        timeout: Duration,
        on_signal: Step,
        on_timeout: Step,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Step(Step),
    Sleep(Id, Duration),
    /// Waits for a signal that is sent only once the faults have stopped.
    Approval(Id),
    /// Waits for the result of a child or a batch.
    Await(Id),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Step(pub(crate) Id, pub(crate) Defect);

/// How the courier treats a step during the outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    Sound,
    /// The first call fails, and may be retried.
    Flaky,
    /// Every call fails, and may be retried.
    Unavailable,
    /// Every call fails permanently.
    Rejected,
    /// Only the first call fails permanently, so a replay that repeats it takes another path.
    RejectedOnce,
    /// Only the first call succeeds, so a step that is interrupted then fails permanently.
    SoundOnce,
    Slow,
    /// A map's item that is rejected even after the outage, until an operator corrects it.
    Malformed,
    /// The first call fails, and names a delay.
    Throttled,
    /// The first call snoozes the job, and the others fail.
    Closed,
    /// The first call has its effect, but its response is lost. The others succeed, or else fail permanently.
    Lost {
        mishap: Mishap,
        recovers: bool,
    },
}

/// What a step does when its response is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mishap {
    Hangs,
    Panics,
    /// Passes an error on without classifying it.
    Disconnects,
    /// Returns `Failure::unknown`.
    Doubts,
    /// Wraps that in a permanent failure.
    GivesUp,
}

pub(crate) struct Generator<'a> {
    random: &'a Random,
    last: Id,
    pub(crate) programs: BTreeMap<Id, Program>,
    /// The races, for whose signals a sender is needed.
    pub(crate) signals: Vec<Id>,
}

impl<'a> Generator<'a> {
    pub(crate) const fn new(random: &'a Random) -> Self {
        Self { random, last: 0, programs: BTreeMap::new(), signals: Vec::new() }
    }

    /// Draws a root and the jobs that depend on it, each after its parents.
    pub(crate) fn graph(&mut self) -> Vec<Id> {
        let mut jobs = vec![self.program(Vec::new(), None, 0)];
        for _ in 0..self.random.pick(&[0, 0, 1, 2]) {
            let mut parents = vec![self.random.pick(&jobs), self.random.pick(&jobs)];
            parents.dedup();
            jobs.push(self.program(parents, None, DEPTH_MAX));
        }
        jobs
    }

    const fn id(&mut self) -> Id {
        self.last += 1;
        self.last
    }

    /// Every attached child is awaited once, at the end if not before.
    fn program(&mut self, parents: Vec<Id>, origin: Option<Origin>, depth: u32) -> Id {
        let (job, random) = (self.id(), self.random);
        let (mut operations, mut open, mut siblings) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..random.within(1..=[5, 3, 2][depth as usize]) {
            let operation = match random.within(1..=[15, 11, 9][depth as usize]) {
                _ if random.percent(25) => self.fan_out_or_try(&mut open),
                1..=3 => Operation::Do(self.action(&mut open)),
                4 => Operation::TryJoin(self.sequence(&mut open), self.sequence(&mut open)),
                5 => Operation::Join(self.action(&mut open), self.action(&mut open)),
                6..=7 => self.catch(&mut open),
                8 => self.race(),
                9 if depth > 0 => Operation::Do(Action::Approval(self.id())),
                9 | 12 => {
                    let origin = Origin { spawner: job, spawn: self.id(), is_detached: false };
                    let member = |_| self.program(Vec::new(), Some(origin), DEPTH_MAX);
                    let members = (0..random.within(1..=3)).map(member).collect();
                    open.push(origin.spawn);
                    Operation::SpawnBatch(origin.spawn, members)
                }
                _ => {
                    let is_detached = random.percent(15);
                    let origin = Origin { spawner: job, spawn: self.last + 1, is_detached };
                    let parent = siblings.last().copied().filter(|_| random.percent(40));
                    let child = self.program(Vec::from_iter(parent), Some(origin), depth + 1);
                    open.extend((!is_detached).then_some(child));
                    siblings.extend((!is_detached).then_some(child));
                    Operation::Spawn(child)
                }
            };
            operations.push(operation);
        }
        operations.extend(open.into_iter().map(|child| Operation::Do(Action::Await(child))));
        self.programs.insert(job, Program { parents, origin, operations });
        job
    }

    fn step(&mut self) -> Step {
        let defect = match self.random.within(1..=100) {
            1..=20 => Defect::Flaky,
            21..=24 => Defect::Unavailable,
            25..=33 => Defect::Rejected,
            34..=36 => Defect::RejectedOnce,
            37..=40 => self.lost(),
            _ => Defect::Sound,
        };
        Step(self.id(), defect)
    }

    fn sleep(&mut self) -> Action {
        Action::Sleep(self.id(), self.random.millis(0..=4_000))
    }

    /// `open` has the children that are still to be awaited.
    fn action(&mut self, open: &mut Vec<Id>) -> Action {
        match open.pop_if(|_| self.random.percent(50)) {
            Some(child) => Action::Await(child),
            None if self.random.percent(25) => self.sleep(),
            None => Action::Step(self.step()),
        }
    }

    fn sequence(&mut self, open: &mut Vec<Id>) -> Vec<Action> {
        (0..self.random.within(1..=2)).map(|_| self.action(open)).collect()
    }

    fn fan_out_or_try(&mut self, open: &mut Vec<Id>) -> Operation {
        let (random, items) = (self.random, 0..self.random.within(2..=4));
        if let Some(child) = open.pop_if(|_| random.percent(30)) {
            return self.order(Shipment::Spawned(child), Remedy::Refund(Vec::new()));
        }
        match random.within(1..=4) {
            // The third step begins before the stream yields the second's failure, which is therefore stored.
            1 if random.percent(25) => {
                let defects = [Defect::Slow, Defect::Rejected, Defect::Sound];
                let actions = defects.map(|defect| Action::Step(Step(self.id(), defect)));
                Operation::All { actions: actions.into(), is_buffered: true }
            }
            1 => Operation::All {
                actions: items.map(|_| self.action(open)).collect(),
                is_buffered: random.percent(50),
            },
            2 => Operation::Stream(items.map(|_| (self.action(open), self.action(open))).collect()),
            3 => self.map(),
            _ => {
                let defects = [
                    Defect::Sound,
                    Defect::Flaky,
                    Defect::Unavailable,
                    Defect::RejectedOnce,
                    Defect::Throttled,
                ];
                let risky = Step(self.id(), random.pick(&defects));
                let policy = self.policy();
                Operation::Try { risky, policy, branches: [(); 3].map(|()| self.step()) }
            }
        }
    }

    /// Some maps meet more errors than their job has attempts, or outlast a tenth of the worker's deadline.
    fn map(&mut self) -> Operation {
        let steps =
            match self.random.pick(&[None, None, None, Some(Defect::Flaky), Some(Defect::Slow)]) {
                Some(defect) => (0..6).map(|_| Step(self.id(), defect)).collect(),
                None => (0..self.random.within(2..=4)).map(|_| self.step()).collect(),
            };
        Operation::Map(self.id(), steps, self.random.pick(&[1, 2, 2]))
    }

    fn catch(&mut self, open: &mut Vec<Id>) -> Operation {
        let defect = self.random.pick(&[Defect::Sound, Defect::Rejected, Defect::RejectedOnce]);
        let risky = open.pop().map_or_else(|| Action::Step(Step(self.id(), defect)), Action::Await);
        let (then, compensation) = (self.step(), self.step());
        Operation::Catch { risky, then, compensation, rethrows: self.random.percent(30) }
    }

    fn race(&mut self) -> Operation {
        let (signal, timeout) = (self.id(), self.random.millis(0..=6_000));
        self.signals.push(signal);
        Operation::Race { signal, timeout, on_signal: self.step(), on_timeout: self.step() }
    }
}
