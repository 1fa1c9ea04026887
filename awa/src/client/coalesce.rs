//! Lets concurrent enqueues share transactions; [`awa_driver::core::runtime::enqueue_groups`] says which.
//!
//! A group runs in a task of its own, so that a caller who drops its future doesn't take the others
//! down; it is dropped with its last caller. If its transaction fails for a reason that may lie in one call,
//! each call runs by itself and gets its own error.

mod keyed;

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Mutex, PoisonError};

use awa_driver::core::ops::EnqueueAll;
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::enqueue_groups::{
    CallSize, EnqueueGroups, GroupPermit, Next, PATIENCE, Ticket, Turn,
};
use awa_driver::core::{JobId, KeyedNewJob, NewJob, Refusal};
use awa_driver::{ClientError, Error};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;
pub(crate) use keyed::KeyedCall;

/// Turns that other tasks get between two groups. With one, callers that another thread runs come too late,
/// and wait for a whole transaction.
const YIELDS: usize = 3;

/// The small enqueues of this client that are under way or wait. Plain calls never wait for keyed ones.
#[derive(Default)]
pub(crate) struct Groups {
    plain: Calls<NewJob>,
    keyed: Calls<KeyedNewJob>,
    keys: keyed::KeysInFlight,
}

/// Calls that may share transactions with one another.
pub(crate) struct Calls<J: Groupable> {
    waiting: Mutex<EnqueueGroups<Call<J>>>,
    clock: HostClock,
}

impl<J: Groupable> Default for Calls<J> {
    fn default() -> Self {
        Self { waiting: Mutex::default(), clock: HostClock::start() }
    }
}

impl<J: Groupable> Calls<J> {
    /// Passes a client's calls and the time to `decide`, under their lock.
    fn with<T>(client: &Client, decide: impl FnOnce(&mut EnqueueGroups<Call<J>>, Tick) -> T) -> T {
        let Self { waiting, clock } = J::calls(&client.shared.groups);
        decide(&mut waiting.lock().unwrap_or_else(PoisonError::into_inner), clock.now())
    }
}

/// A job that can be stored together with those of other callers.
pub(crate) trait Groupable: Clone + Send + Sync + 'static {
    /// What its caller is told about it.
    type Outcome: Send + 'static;

    fn calls(groups: &Groups) -> &Calls<Self>;

    /// Stores jobs in one transaction and notifies workers. Returns an outcome for each job.
    fn store(
        client: &Client,
        jobs: Vec<Self>,
    ) -> impl Future<Output = Result<Result<Vec<Self::Outcome>, Refusal>, Error>> + Send;
}

impl Groupable for NewJob {
    type Outcome = JobId;

    fn calls(groups: &Groups) -> &Calls<Self> {
        &groups.plain
    }

    async fn store(client: &Client, jobs: Vec<Self>) -> Result<Result<Vec<JobId>, Refusal>, Error> {
        Ok(client.run(EnqueueAll::new(jobs, Vec::new())?).await?.map(|done| {
            client.wake(done.ready.lanes);
            done.ready.jobs
        }))
    }
}

/// A call that may wait for others.
struct Call<J: Groupable> {
    jobs: Vec<J>,
    caller: oneshot::Sender<Result<Joined<J>, Error>>,
}

impl<J: Groupable> Call<J> {
    fn answer(self, answer: impl FnOnce(Vec<J>) -> Result<Joined<J>, Error>) {
        // If the caller has gone, its permit is dropped here.
        let _ = self.caller.send(answer(self.jobs));
    }
}

/// How a call goes on.
pub(crate) enum Joined<J: Groupable> {
    /// Its jobs were enqueued with those of others.
    Enqueued(Vec<J::Outcome>),
    /// It must run by itself, and keep the permit until it has ended.
    Alone(Vec<J>, Option<Kept<J>>),
}

/// The permit of a call that runs by itself. When it is dropped, calls that wait may begin.
pub(crate) struct Kept<J: Groupable> {
    client: Client,
    permit: GroupPermit,
    of: PhantomData<J>,
}

impl<J: Groupable> Drop for Kept<J> {
    fn drop(&mut self) {
        let Self { client, permit, .. } = self;
        if !Calls::<J>::with(client, |calls, now| calls.handle_ended(*permit, now)) {
            return;
        }
        let task = GroupTask::<J> {
            client: client.led_by(None),
            permit: *permit,
            has_ended: false,
            of: PhantomData,
        };
        // Outside a runtime the task is dropped here.
        client.process().try_spawn(task.run());
    }
}

/// A caller that waits. When it is dropped, its call doesn't begin any more.
struct Waits<'a, J: Groupable> {
    client: &'a Client,
    ticket: Ticket,
    of: PhantomData<J>,
}

impl<J: Groupable> Drop for Waits<'_, J> {
    fn drop(&mut self) {
        Calls::<J>::with(self.client, |calls, _| calls.handle_withdrawn(self.ticket));
    }
}

/// The task that runs groups, one after another, while several calls wait.
struct GroupTask<J: Groupable> {
    client: Client,
    permit: GroupPermit,
    has_ended: bool,
    of: PhantomData<J>,
}

impl<J: Groupable> GroupTask<J> {
    async fn run(mut self) {
        while !self.has_ended {
            // Callers that have just been answered come first: they may enqueue again, and join.
            for _ in 0..YIELDS {
                yield_now().await;
            }
            let permit = self.permit;
            match Calls::<J>::with(&self.client, |calls, now| calls.poll(permit, now)) {
                Some(Next::Group(calls)) => self.client.enqueue_group(calls).await,
                Some(Next::Alone(call)) => {
                    self.has_ended = true;
                    let kept = Kept { client: self.client.led_by(None), permit, of: PhantomData };
                    call.answer(|jobs| Ok(Joined::Alone(jobs, Some(kept))));
                }
                None => self.has_ended = true,
            }
        }
    }
}

impl<J: Groupable> Drop for GroupTask<J> {
    fn drop(&mut self) {
        if !self.has_ended {
            Calls::<J>::with(&self.client, |calls, _| calls.handle_lost_task(self.permit));
        }
    }
}

impl Client {
    /// Enqueues jobs together with those of other callers, if several calls are under way. Without a `size`, the jobs are
    /// too many or too large for that.
    ///
    /// # Errors
    /// Of the shared transaction, unless its reason may lie in one of the calls.
    pub(crate) async fn join_others<J: Groupable>(
        &self,
        jobs: Vec<J>,
        size: Option<CallSize>,
    ) -> Result<Joined<J>, Error> {
        let size = size.filter(|_| self.leader.is_none());
        let Some(size) = size else { return Ok(Joined::Alone(jobs, None)) };
        let alone = |call: Call<J>, permit| {
            let kept = Kept { client: self.clone(), permit, of: PhantomData };
            Ok(Joined::Alone(call.jobs, Some(kept)))
        };
        let (caller, mut answer) = oneshot::channel();
        let call = Call { jobs, caller };
        let turn = Calls::with(self, |calls, now| calls.handle_call(size, call, now));
        let ticket = match turn {
            Turn::Now(call, permit) => return alone(call, permit),
            Turn::Wait(ticket) => ticket,
        };
        let _waits = Waits::<J> { client: self, ticket, of: PhantomData };
        let answer = loop {
            if let Ok(answer) = timeout(PATIENCE.into(), &mut answer).await {
                break answer;
            }
            let passes = Calls::with(self, |calls, now| calls.handle_impatient(ticket, now));
            if let Some((call, permit)) = passes {
                return alone(call, permit);
            }
        };
        answer.unwrap_or_else(|_| {
            let why = "the Tokio runtime that ran the transaction has shut down";
            Err(Error::unknown("enqueue", ClientError::of_client(true, why)))
        })
    }

    /// Runs the transaction of a group, and answers each call.
    async fn enqueue_group<J: Groupable>(&self, mut calls: Vec<Call<J>>) {
        // Calls whose futures were dropped meanwhile are left out.
        calls.retain(|call| !call.caller.is_closed());
        if calls.is_empty() {
            return;
        }
        let jobs = calls.iter().flat_map(|call| call.jobs.iter().cloned()).collect();
        let enqueue = J::store(self, jobs);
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
            Ok(Ok(outcomes)) => {
                let mut outcomes = outcomes.into_iter();
                for call in calls {
                    call.answer(|jobs| {
                        Ok(Joined::Enqueued(outcomes.by_ref().take(jobs.len()).collect()))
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
