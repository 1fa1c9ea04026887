//! A model configuration: actors with scripts, in one World. Every interleaving of their statements is a run.
//!
//! Producers run a part of a statement per act (transaction id, position, row, COMMIT); all other
//! actors run the shipped machines of `awa-core`, a step per act. Crashes, lost confirmations and
//! aborts are actions of their own. The Ledger is told what was committed and judges it; the
//! promises are in `scene/judge.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use awa_core::action::{MoveSurveyed, RetryPage};
use awa_core::ask::{DeclareQueue, KeepDeadLetters};
use awa_core::ops::Findings;
use awa_core::runtime::windows::Windows;
use awa_core::{
    BatchId, CancelRequest, ClaimedJob, HistoryId, Instant, JobId, LaneId, LaneSeq, QueueName,
    Receipt, ReceiptId, Ring, Window,
};

use super::{Broken, Model, Witness};
use crate::drive::run;
use crate::ledger::Ledger;
use crate::world::{SessionId, World};

mod act;
mod cancel;
mod commit;
mod extend;
mod judge;
mod keyed;
mod moves;
mod pooled;
mod produce;
mod retry;
mod running;
mod schedule;
mod script;
mod store;
mod tell;
pub mod witness;

pub use commit::CommitWithRows;
pub use extend::Extension;
pub use judge::promise;
pub use produce::{Enqueue, Look, Savepoint};
pub use running::{Outcome, RunningOperation};
pub use script::{How, Opening, SILENT_AFTER, Scene, Task, Twist};
pub use store::Storing;

/// The queue that every scene has.
pub const QUEUE: &str = "q";
/// The lanes that scenes use: priorities 1 and 2 of the queue.
pub const LANES: [i64; 2] = [1, 2];

/// State of a scene at one moment.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct State {
    /// The database.
    pub world: World,
    /// The oracle: the jobs that the database owes its users.
    pub ledger: Ledger,
    /// Jobs ever committed, with their lanes.
    pub jobs: Vec<(JobId, LaneId)>,
    /// The actors, by session.
    pub actors: Vec<Actor>,
    /// Attempts that workers were given, whether or not they have ended.
    pub hand: Vec<ClaimedJob>,
    /// The times that their claims returned.
    claimed_at: BTreeMap<BatchId, Instant>,
    /// Attempts that were let run in the turn of their key.
    pub turns: Vec<Receipt>,
    /// The deadlines to which workers have moved the timers of extended attempts.
    timers: BTreeMap<ReceiptId, Instant>,
    /// The newest job with a key.
    newest: Option<JobId>,
    /// Whether an enqueue has committed since an attempt last started.
    unseen: bool,
    /// Jobs whose attempts were to be cancelled, but for those that were retried since.
    pub asked: BTreeSet<JobId>,
    /// Jobs that must not begin, because their cancel was committed before they were claimed.
    pub never: BTreeSet<JobId>,
    /// Crashes that may still come.
    pub crashes_left: u8,
    /// The state that a standby has replayed.
    standby: Option<Arc<State>>,
    /// The first promise that was found broken.
    broken: Option<Broken>,
}

/// One session and the process behind it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Actor {
    /// Index of the current task in the script, or of the next one if the actor is idle.
    pub at: u8,
    /// The task under way.
    pub doing: Doing,
    /// Windows of the actor's lanes, as a worker remembers them.
    pub windows: Windows<u8>,
    /// The window that the actor's claim was made with.
    from: Window,
    /// Number of connections that the actor has lost; behind a pooler, of identities that it has read.
    connection: u8,
    is_pooled: bool,
    /// The identity that the actor's claims and polls verify.
    history: Option<HistoryId>,
    /// The request that the actor carries out.
    request: Option<CancelRequest>,
    /// The attempt that the actor asks for whether it may run.
    asks_for: Option<Receipt>,
    /// The retry that the actor has planned.
    retry: Option<RetryPage>,
    /// The move that the actor has planned.
    moving: Option<MoveSurveyed>,
    /// The last position that the actor took.
    pub cursor: LaneSeq,
    kept: Option<LaneSeq>,
}

/// A task of an actor under way.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Doing {
    /// Between two tasks.
    Nothing,
    /// A producer's transaction.
    Producing(produce::Progress),
    /// A machine's transaction, with the ends that a worker stores by it.
    Running(RunningOperation, Option<Box<Storing>>),
    /// B5: the machine was told that its COMMIT succeeded, but COMMIT was not sent yet.
    Unconfirmed(Outcome, Option<Box<Storing>>),
}

/// One act of one actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// The actor runs the next act of its script.
    Go(u8),
    /// A producer rolls back.
    Abort(u8),
    /// The actor's backend dies.
    Crash(u8),
    /// The COMMIT succeeds, and the connection breaks before the confirmation arrives.
    Unheard(u8),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Go(actor) => write!(f, "{actor} goes on"),
            Self::Abort(actor) => write!(f, "{actor} aborts"),
            Self::Crash(actor) => write!(f, "{actor} crashes"),
            Self::Unheard(actor) => write!(f, "{actor} commits unheard"),
        }
    }
}

impl Actor {
    fn fresh(script: &[Task]) -> Self {
        let (windows, from) = (Windows::default(), Window::default());
        let (doing, cursor) = (Doing::Nothing, LaneSeq(0));
        Self {
            at: 0,
            doing,
            windows,
            from,
            connection: 0,
            is_pooled: script.contains(&Task::IdentifyHistory)
                || script.contains(&Task::IdentifyToConfirm),
            history: None,
            request: None,
            asks_for: None,
            retry: None,
            moving: None,
            cursor,
            kept: None,
        }
    }

    /// The windows that polls of these lanes would use.
    fn known(&self, lanes: &[i64]) -> Vec<(LaneId, Window)> {
        let learned = self.windows.begin_poll(lanes.iter().copied().map(LaneId));
        learned.into_iter().map(|(lane, w)| (lane, w.in_era(self.era()))).collect()
    }

    fn samples(&mut self, found: &Findings) {
        self.windows.handle_sampled(self.era(), &self.known(&LANES), found.windows.clone());
    }

    /// Ends the task, successfully or not.
    fn ends_task(&mut self) {
        (self.at, self.doing) = (self.at + 1, Doing::Nothing);
        self.retry = None;
        self.moving = None;
    }
}

fn queue() -> QueueName {
    QueueName::new(QUEUE).unwrap_or_else(|error| panic!("{error}"))
}

impl Scene {
    fn task(&self, state: &State, a: u8) -> Option<&Task> {
        self.actors[usize::from(a)].get(usize::from(state.actors[usize::from(a)].at))
    }

    /// Symmetry reduction: of actors with one script, the one with the smaller number begins first.
    /// Until it has begun they are alike, and a run in which they change places is the same run.
    fn must_let_begin(&self, state: &State, a: u8) -> bool {
        let place = usize::from(a);
        let untouched = |actor: &Actor| actor.at == 0 && actor.doing == Doing::Nothing;
        place > 0
            && self.actors[place] == self.actors[place - 1]
            && untouched(&state.actors[place])
            && untouched(&state.actors[place - 1])
    }
}

impl State {
    /// Whether a transaction or a task ended on the way to `after`.
    fn ends_before(&self, after: &Self) -> bool {
        (0u8..).zip(self.actors.iter().zip(&after.actors)).any(|(a, (was, is))| {
            let s = SessionId(a);
            was.at != is.at || self.world.is_open(s) && !after.world.is_open(s)
        })
    }
}

impl Model for Scene {
    type State = State;
    type Action = Action;

    fn initial(&self) -> Vec<State> {
        let turns_leases = self.actors.iter().flatten().any(|t| *t == Task::Rotate(Ring::Lease));
        let mut world = World::new(self.slots.0, 1 + i32::from(turns_leases), self.slots.1);
        let declare = DeclareQueue::new(queue(), 1).unwrap_or_else(|error| panic!("{error}"));
        run(&mut world, SessionId(0), declare).unwrap_or_else(|failure| panic!("{failure:?}")).ok();
        if self.dead_letters {
            let keep = KeepDeadLetters { queue: queue(), on: true, completed: true };
            run(&mut world, SessionId(0), keep)
                .unwrap_or_else(|failure| panic!("{failure:?}"))
                .ok();
        }
        if self.actors.iter().flatten().any(|task| *task == Task::Fire) {
            schedule::store(&mut world);
        }
        (world.mutation, world.patience) = (self.mutation, self.patience);
        let mut state = State {
            world,
            ledger: Ledger::default(),
            jobs: Vec::new(),
            actors: self.actors.iter().map(|script| Actor::fresh(script)).collect(),
            hand: Vec::new(),
            claimed_at: BTreeMap::new(),
            turns: Vec::new(),
            timers: BTreeMap::new(),
            newest: None,
            unseen: false,
            asked: BTreeSet::new(),
            never: BTreeSet::new(),
            crashes_left: self.crashes,
            standby: None,
            broken: None,
        };
        for opening in &self.prologue {
            match *opening {
                Opening::Acts(a, count) => (0..count).for_each(|_| {
                    self.go(&mut state, a).unwrap_or_else(|| panic!("{opening:?} is stuck"));
                }),
                Opening::Tasks(a, count) => {
                    let until = state.actors[usize::from(a)].at + count;
                    while state.actors[usize::from(a)].at < until {
                        self.go(&mut state, a).unwrap_or_else(|| panic!("{opening:?} is stuck"));
                    }
                }
            }
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (a, actor) in (0u8..).zip(&state.actors) {
            let task = self.task(state, a);
            if task.is_none() && actor.doing == Doing::Nothing || self.must_let_begin(state, a) {
                continue;
            }
            actions.push(Action::Go(a));
            let producing = matches!(actor.doing, Doing::Producing(_));
            if producing && matches!(task, Some(Task::Enqueue(enqueue)) if enqueue.aborts) {
                actions.push(Action::Abort(a));
            }
            if state.crashes_left > 0 && !producing && state.world.is_open(SessionId(a)) {
                actions.extend([Action::Crash(a), Action::Unheard(a)]);
            }
        }
    }

    fn next(&self, state: &State, action: &Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Go(a) => self.go(&mut next, *a)?,
            Action::Abort(a) => self.dies(&mut next, *a)?,
            Action::Crash(a) => {
                next.crashes_left -= 1;
                self.dies(&mut next, *a)?;
            }
            Action::Unheard(a) => {
                next.crashes_left -= 1;
                self.commits_unheard(&mut next, *a)?;
            }
        }
        Some(next)
    }

    fn check(&self, before: Option<&State>, state: &State) -> Result<(), Broken> {
        if let Some(broken) = &state.broken {
            return Err(broken.clone());
        }
        // Committed rows and remembered windows change only at the end of a transaction or a task.
        if before.is_none_or(|before| before.ends_before(state)) {
            self.judge(state)
        } else {
            Ok(())
        }
    }

    fn at_rest(&self, state: &State) -> bool {
        state.actors.iter().all(|actor| actor.doing == Doing::Nothing)
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        self.witnesses.clone()
    }

    fn narrate(&self, before: &State, action: &Action, after: &State) -> String {
        tell::line(self, before, *action, after)
    }
}
