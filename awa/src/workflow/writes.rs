//! Groups the steps that a worker's handlers store at the same time into one transaction.
//!
//! A lone step is written at once. Steps that arrive meanwhile form a group, which doesn't wait for it.
//! A step that several groups do not store is written alone, which also reports why.

use std::collections::VecDeque;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use awa_driver::core::AttemptId;
use awa_driver::core::ask::WriteSteps;
use awa_driver::core::promise::{Entry, Promise};
use tokio::sync::oneshot;

use crate::client::Client;

/// With values of 64 KiB, a group has 4 MiB.
const GROUP_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct StepWrites(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    is_writing_alone: bool,
    has_task: bool,
    waiting: VecDeque<Waiting>,
}

#[derive(Debug)]
struct Waiting {
    attempt: AttemptId,
    entry: Entry,
    stored: oneshot::Sender<Promise>,
}

/// How a step is written.
pub(super) enum Turn<'a> {
    /// By its own task, which holds this meanwhile.
    Alone(Alone<'a>),
    /// By a group. The channel is closed if that does not store it.
    Grouped(oneshot::Receiver<Promise>),
}

pub(super) struct Alone<'a>(&'a StepWrites);

impl Drop for Alone<'_> {
    fn drop(&mut self) {
        self.0.lock().is_writing_alone = false;
    }
}

/// Releases the waiting steps if the task is dropped before it has finished.
struct Task(Option<Arc<StepWrites>>);

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(writes) = &self.0 {
            let mut state = writes.lock();
            state.has_task = false;
            state.waiting.clear();
        }
    }
}

impl StepWrites {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn join<'a>(
        self: &'a Arc<Self>,
        client: &Client,
        attempt: AttemptId,
        entry: &Entry,
    ) -> Turn<'a> {
        let mut state = self.lock();
        if !state.has_task && !mem::replace(&mut state.is_writing_alone, true) {
            return Turn::Alone(Alone(self));
        }
        let (stored, receiver) = oneshot::channel();
        state.waiting.push_back(Waiting { attempt, entry: entry.clone(), stored });
        if !mem::replace(&mut state.has_task, true) {
            drop(state);
            client.process().try_spawn(Task(Some(Arc::clone(self))).run(client.clone()));
        }
        Turn::Grouped(receiver)
    }
}

impl Task {
    fn next_group(&mut self) -> Option<Vec<Waiting>> {
        let mut state = self.0.as_ref()?.lock();
        let size = state.waiting.len().min(GROUP_MAX);
        if size > 0 {
            return Some(state.waiting.drain(..size).collect());
        }
        state.has_task = false;
        drop(state);
        self.0 = None;
        None
    }

    async fn run(mut self, client: Client) {
        while let Some(group) = self.next_group() {
            let steps = group.iter().map(|step| (step.attempt, step.entry.clone())).collect();
            let mut promises = match client.run(WriteSteps { steps }).await {
                Ok(Ok((_, promises))) => promises,
                Ok(Err(refusal)) => {
                    tracing::debug!(%refusal, "a group of steps was not stored");
                    continue;
                }
                Err(error) => {
                    tracing::debug!(%error, "a group of steps was not stored");
                    continue;
                }
            };
            // A stale attempt may have the same step in this group. Only a write of its own can tell it from the open one.
            let is_twice = |job| {
                let mut attempts =
                    group.iter().map(|step| step.attempt).filter(|at| at.receipt.job == job);
                attempts.next().is_some_and(|first| attempts.any(|other| other != first))
            };
            promises.retain(|promise| !is_twice(promise.job));
            for Waiting { attempt, entry, stored } in group {
                let is_own = |promise: &Promise| {
                    (promise.job, &promise.name) == (attempt.receipt.job, &entry.name)
                };
                if let Some(place) = promises.iter().position(is_own) {
                    // The receiver is gone if the runtime is shutting down.
                    drop(stored.send(promises.swap_remove(place)));
                }
            }
        }
    }
}
