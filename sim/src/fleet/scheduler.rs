//! Decides which task runs next, and freezes and kills simulated processes.
//!
//! Tokio wakes the waiters of a channel in random order. So every task waits at a gate, and the seed
//! picks among those that are ready.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Wake, Waker};

use awa::engine::{Host, TaskGate, gated};
use tokio::task::JoinHandle;

use super::locked;
use super::random::Random;

pub(super) struct Scheduler {
    state: Mutex<State>,
    random: Random,
}

#[derive(Default)]
struct State {
    tasks: BTreeMap<u64, Task>,
    ready: BTreeSet<u64>,
    /// The task that was picked and has not run yet.
    turn: Option<u64>,
    frozen: BTreeSet<u32>,
    dead: BTreeSet<u32>,
    tasks_made: u64,
    processes_made: u32,
    /// Wakes [`Scheduler::run`].
    waker: Option<Waker>,
}

struct Task {
    process: u32,
    /// Tokio's waker, once the task has reached its gate.
    waker: Option<Waker>,
}

impl State {
    fn reschedule(&mut self) {
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

impl Scheduler {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), random: Random::new(seed) })
    }

    /// Hands out turns for ever.
    pub(super) async fn run(self: Arc<Self>) {
        poll_fn(|context| {
            let state = &mut *locked(&self.state);
            state.waker = Some(context.waker().clone());
            let may_run = |id: &&u64| !state.frozen.contains(&state.tasks[id].process);
            let runnable = || state.ready.iter().filter(may_run);
            let count = runnable().count() as u64;
            if state.turn.is_none()
                && count > 0
                && let Some(id) = runnable().nth((self.random.next() % count) as usize).copied()
            {
                state.ready.remove(&id);
                state.turn = Some(id);
                state.tasks[&id].waker.iter().for_each(Waker::wake_by_ref);
            }
            Poll::Pending
        })
        .await
    }

    pub(super) fn start_process(self: &Arc<Self>) -> Process {
        let mut state = locked(&self.state);
        state.processes_made += 1;
        Process { scheduler: Arc::clone(self), id: state.processes_made }
    }
}

/// A simulated process.
#[derive(Clone)]
pub(super) struct Process {
    scheduler: Arc<Scheduler>,
    pub(super) id: u32,
}

impl Process {
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        tokio::spawn(gated(self.gate(), Box::pin(task)))
    }

    /// Stops or resumes all its tasks, like SIGSTOP and SIGCONT. Its timers keep expiring.
    pub(super) fn set_frozen(&self, is_frozen: bool) {
        let mut state = locked(&self.scheduler.state);
        if is_frozen {
            state.frozen.insert(self.id);
        } else {
            state.frozen.remove(&self.id);
        }
        state.reschedule();
    }

    /// Drops all its tasks without polling them again.
    pub(super) fn kill(&self) {
        let mut state = locked(&self.scheduler.state);
        state.dead.insert(self.id);
        let own = state.tasks.values().filter(|task| task.process == self.id);
        own.filter_map(|task| task.waker.as_ref()).for_each(Waker::wake_by_ref);
    }

    pub(super) fn is_dead(&self) -> bool {
        locked(&self.scheduler.state).dead.contains(&self.id)
    }
}

impl Host for Process {
    fn random(&self) -> u64 {
        self.scheduler.random.next()
    }

    fn identity(&self) -> (String, u32) {
        ("simulated".to_owned(), self.id)
    }

    fn gate(&self) -> Box<dyn TaskGate> {
        let mut state = locked(&self.scheduler.state);
        state.tasks_made += 1;
        let id = state.tasks_made;
        state.tasks.insert(id, Task { process: self.id, waker: None });
        state.ready.insert(id);
        state.reschedule();
        let waker = Arc::new(MarkReady { scheduler: Arc::downgrade(&self.scheduler), id }).into();
        Box::new(Gate { process: self.clone(), id, waker })
    }
}

struct Gate {
    process: Process,
    id: u64,
    waker: Waker,
}

impl TaskGate for Gate {
    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<Option<Waker>> {
        let mut state = locked(&self.process.scheduler.state);
        if state.dead.contains(&self.process.id) {
            return Poll::Ready(None);
        }
        if let Some(task) = state.tasks.get_mut(&self.id) {
            task.waker.get_or_insert_with(|| context.waker().clone());
        }
        if state.turn.take_if(|id| *id == self.id).is_none() {
            return Poll::Pending;
        }
        if !state.ready.is_empty() {
            state.reschedule();
        }
        Poll::Ready(Some(self.waker.clone()))
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        let mut state = locked(&self.process.scheduler.state);
        state.tasks.remove(&self.id);
        state.ready.remove(&self.id);
        if state.turn.take_if(|id| *id == self.id).is_some() {
            state.reschedule();
        }
    }
}

struct MarkReady {
    scheduler: Weak<Scheduler>,
    id: u64,
}

impl Wake for MarkReady {
    fn wake(self: Arc<Self>) {
        let Some(scheduler) = self.scheduler.upgrade() else { return };
        let mut state = locked(&scheduler.state);
        if state.tasks.contains_key(&self.id) {
            state.ready.insert(self.id);
            state.reschedule();
        }
    }
}
