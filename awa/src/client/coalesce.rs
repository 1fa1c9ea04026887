//! Lets concurrent enqueues share transactions; [`awa_driver::core::runtime::enqueue_groups`] says which.
//!
//! A group runs in a task of its own, so that a caller who drops its future doesn't take the others
//! down; it is dropped with its last caller. If its transaction fails for a reason that may lie in one call,
//! each call runs by itself and gets its own error.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use awa_driver::core::ops::EnqueueAll;
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::enqueue_groups::{
    CallSize, EnqueueGroups, Next, PATIENCE, Place, Ticket, Turn,
};
use awa_driver::core::{JobId, NewJob};
use awa_driver::{ClientError, Error};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;

/// Turns that other tasks get between two groups. With one, callers that another thread runs come too late,
/// and wait for a whole transaction.
const YIELDS: usize = 3;

/// The small enqueues of this client that are under way or wait.
pub(crate) struct Groups {
    calls: Mutex<EnqueueGroups<Call>>,
    clock: HostClock,
}

impl Default for Groups {
    fn default() -> Self {
        Self { calls: Mutex::default(), clock: HostClock::start() }
    }
}

/// A call that may wait for others.
struct Call {
    jobs: Vec<NewJob>,
    caller: oneshot::Sender<Result<Joined, Error>>,
}

impl Call {
    fn answer(self, answer: impl FnOnce(Vec<NewJob>) -> Result<Joined, Error>) {
        // If the caller has gone, its place is dropped here.
        let _ = self.caller.send(answer(self.jobs));
    }
}

/// How a call goes on.
pub(crate) enum Joined {
    /// Its jobs were enqueued with those of others.
    Enqueued(Vec<JobId>),
    /// It must run by itself, and keep the place until it has ended.
    Alone(Vec<NewJob>, Option<Kept>),
}

/// The place of a call that runs by itself. When it is dropped, calls that wait may begin.
pub(crate) struct Kept {
    client: Client,
    place: Place,
}

impl Drop for Kept {
    fn drop(&mut self) {
        let Self { client, place } = self;
        if !client.groups().handle_ended(*place, client.groups_now()) {
            return;
        }
        let task = GroupTask { client: client.led_by(None), place: *place, has_ended: false };
        // Outside a runtime the task is dropped here.
        client.process().try_spawn(task.run());
    }
}

/// A caller that waits. When it is dropped, its call doesn't begin any more.
struct Waits<'a> {
    client: &'a Client,
    ticket: Ticket,
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        let withdrawn = self.client.groups().handle_withdrawn(self.ticket);
        drop(withdrawn);
    }
}

/// The task that runs groups, one after another, while several calls wait.
struct GroupTask {
    client: Client,
    place: Place,
    has_ended: bool,
}

impl GroupTask {
    async fn run(mut self) {
        while !self.has_ended {
            // Callers that have just been answered come first: they may enqueue again, and join.
            for _ in 0..YIELDS {
                yield_now().await;
            }
            let next = self.client.groups().poll(self.place, self.client.groups_now());
            match next {
                Some(Next::Group(calls)) => self.client.enqueue_group(calls).await,
                Some(Next::Alone(call)) => {
                    self.has_ended = true;
                    let kept = Kept { client: self.client.led_by(None), place: self.place };
                    call.answer(|jobs| Ok(Joined::Alone(jobs, Some(kept))));
                }
                None => self.has_ended = true,
            }
        }
    }
}

impl Drop for GroupTask {
    fn drop(&mut self) {
        if !self.has_ended {
            self.client.groups().handle_lost_task(self.place);
        }
    }
}

impl Client {
    fn groups(&self) -> MutexGuard<'_, EnqueueGroups<Call>> {
        self.shared.groups.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn groups_now(&self) -> Tick {
        self.shared.groups.clock.now()
    }

    /// Enqueues jobs together with those of other callers, if several calls are under way and the jobs are few
    /// and small.
    ///
    /// # Errors
    /// Of the shared transaction, unless its reason may lie in one of the calls.
    pub(crate) async fn join_others(&self, jobs: Vec<NewJob>) -> Result<Joined, Error> {
        let size = CallSize::shared(&jobs).filter(|_| self.leader.is_none());
        let Some(size) = size else { return Ok(Joined::Alone(jobs, None)) };
        let alone = |call: Call, place| {
            Ok(Joined::Alone(call.jobs, Some(Kept { client: self.clone(), place })))
        };
        let (caller, mut answer) = oneshot::channel();
        let turn = self.groups().handle_call(size, Call { jobs, caller }, self.groups_now());
        let ticket = match turn {
            Turn::Now(call, place) => return alone(call, place),
            Turn::Wait(ticket) => ticket,
        };
        let _waits = Waits { client: self, ticket };
        let answer = loop {
            if let Ok(answer) = timeout(PATIENCE.into(), &mut answer).await {
                break answer;
            }
            let passes = self.groups().handle_impatient(ticket, self.groups_now());
            if let Some((call, place)) = passes {
                return alone(call, place);
            }
        };
        answer.unwrap_or_else(|_| {
            let why = "the runtime that ran the transaction has ended";
            Err(Error::unknown("enqueue", ClientError::of_client(true, why)))
        })
    }

    /// Runs the transaction of a group, and answers each call.
    async fn enqueue_group(&self, mut calls: Vec<Call>) {
        // Calls whose futures were dropped meanwhile are left out.
        calls.retain(|call| !call.caller.is_closed());
        if calls.is_empty() {
            return;
        }
        let jobs = calls.iter().flat_map(|call| call.jobs.iter().cloned()).collect();
        let enqueue = async { self.run(EnqueueAll::new(jobs, Vec::new())?).await };
        let abandoned = async {
            for call in &mut calls {
                call.caller.closed().await;
            }
        };
        let enqueued = tokio::select! {
            biased;
            enqueued = operate("enqueue", enqueue) => enqueued,
            () = abandoned => return,
        };
        match enqueued {
            Ok(Ok(done)) => {
                self.wake(done.ready.lanes);
                let mut ids = done.ready.jobs.into_iter();
                for call in calls {
                    call.answer(|jobs| {
                        Ok(Joined::Enqueued(ids.by_ref().take(jobs.len()).collect()))
                    });
                }
            }
            Err(error) if !error.can_be_split() => {
                for call in calls {
                    call.answer(|_| Err(error.clone()));
                }
            }
            // Each by itself, so that only the call at fault fails.
            Ok(Err(_)) | Err(_) => {
                for call in calls {
                    call.answer(|jobs| Ok(Joined::Alone(jobs, None)));
                }
            }
        }
    }
}

impl fmt::Debug for Groups {
    /// Leaves the jobs out: args may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Groups").finish_non_exhaustive()
    }
}
