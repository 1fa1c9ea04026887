//! Runs all due jobs in the caller's task, for tests.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{Beat, FindWorkerCancels, RemoveWorker};
use awa_driver::core::flow::PAGE;
use awa_driver::core::ops::{
    Claim, ClaimLimited, ClaimOutcome, FailUnclaimable, LimitedOutcome, Promote, RunRequests,
    SweepPromises,
};
use awa_driver::core::runtime::scheduler::QueueNo;
use awa_driver::core::{
    AttemptId, Field, JobId, JobRow, Lane, QueueName, Refusal, RequestId, Span, UserError, Window,
    WorkerId, WorkerProcess, limits,
};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::attempt::cancels::Cancels;
use crate::attempt::{Attempt, Deadline, WorkerContext};
use crate::client::Client;
use crate::handler::states::States;
use crate::job::held::HeldJob;
use crate::job::{Job, JobParts};
use crate::worker::Worker;
use crate::worker::completions::Ends;
use crate::worker::failed_tries::TryReporter;
use crate::worker::heartbeat::describe;
use crate::worker::holdings::Holdings;
use crate::workflow::wake_ups::{self, Left};

/// Attempts of one drain. More come of a handler that enqueues its own job again and again.
const ATTEMPTS_MAX: i64 = 2_000;

impl Worker {
    /// Enqueues the jobs of due schedules, and runs the due jobs of the worker's queues until there are none, one after another in this
    /// task, the most urgent first. Gives each job as it was after its attempt.
    ///
    /// # Errors
    /// As for [`Worker::start`]; 2,000 attempts were not enough.
    pub(crate) async fn drain(mut self) -> Result<Vec<JobRow>, Error> {
        self.check()?;
        for gatherer in &self.handlers.gatherers {
            gatherer.run_sequentially();
        }
        let client = self.client.clone();
        client.require_accepted().await?;
        let mut lanes: Vec<(QueueNo, Lane)> = Vec::new();
        for (number, queue) in self.queues.keys().enumerate() {
            let found = client.lanes(queue).await?;
            lanes.extend(found.iter().map(|lane| (QueueNo(number), lane.clone())));
        }
        lanes.sort_by_key(|(_, lane)| (lane.priority, lane.lane));
        let (ends, mut ended) = mpsc::channel(1);
        let beats = Beats::of(&self);
        let worker = beats.process.worker;
        beats.send().await?;
        #[cfg(feature = "cron")]
        self.fire_due_schedules(worker).await?;
        let states = self.handlers.states.clone();
        let tries = TryReporter::new(&self.handlers, Arc::default());
        let context = WorkerContext::new(client.clone(), beats.cancels.clone(), states, tries);
        let ends = Ends { general: ends.clone(), others: ends };
        let runner = Arc::new(self.runner(context, ends, Holdings::new(client.heartbeats())));
        let (mut jobs, mut unused) = (Vec::new(), Vec::new());
        loop {
            let mut cancelled = Vec::new();
            let next =
                next(&client, (&runner.queues, &lanes), (worker, &unused), &mut cancelled).await?;
            for dependant in cancelled {
                let is_served =
                    |row: &JobRow| runner.queues.iter().any(|q| q.as_str() == row.queue);
                jobs.extend(client.load(dependant).await?.filter(is_served));
            }
            let Some((queue, job)) = next else { break };
            let (id, attempt) = (job.receipt.job, job.attempt_id());
            runner.holdings.begin_claim().hold_limited(queue, vec![attempt]);
            let (_stop, stopping) = watch::channel(None);
            let running = Arc::clone(&runner).run(queue, Arc::new(job), Instant::now(), stopping);
            beats.send_during(running).await?;
            // Nothing: the handler stored the end of its attempt itself.
            if let Ok(outcome) = ended.try_recv() {
                let mut finish = outcome.into_finish();
                while let Some(close) = finish.next() {
                    let closed = client.run(close).await?;
                    finish.take(closed.map_err(|refusal| Error::refused("store an end", refusal))?);
                }
            }
            runner.holdings.settle([attempt]);
            let closed = runner.holdings.take_closed().into_iter();
            unused.extend(closed.filter(|attempt| !attempt.is_used).map(|attempt| attempt.id));
            jobs.extend(client.load(id).await?);
            let (field, attempts) = (Field::Jobs, jobs.len() as i64);
            if attempts > ATTEMPTS_MAX {
                let (min, max) = (0, ATTEMPTS_MAX);
                return Err(UserError::OutOfRange { field, value: attempts, min, max }.into());
            }
        }
        client.run_settled(RemoveWorker { worker }).await?;
        Ok(jobs)
    }

    #[cfg(feature = "cron")]
    async fn fire_due_schedules(&mut self, worker: WorkerId) -> Result<(), Error> {
        let mut own = std::mem::take(&mut self.schedules).declare(&self.client, worker).await?;
        // Validation comes first, because it may make a schedule due.
        for is_validated in [false, true] {
            // A large catch-up has several parts, between which the schedule stays due.
            let mut is_due = true;
            while std::mem::take(&mut is_due) {
                let which = awa_driver::core::ask::ReadSchedules::OUTLINES;
                let (now, stored) = crate::cron::definition::read(&self.client, which).await?;
                for status in stored.into_iter().filter(|of| of.next_at().is_some() == is_validated)
                {
                    is_due |= own.advance(&self.client, status, now).await? <= now;
                }
            }
        }
        Ok(())
    }
}

/// The heartbeats of a drain: so its progress is stored, and it hears of cancels, as a worker that was started.
struct Beats {
    client: Client,
    process: WorkerProcess,
    cancels: Cancels,
}

impl Beats {
    fn of(worker: &Worker) -> Self {
        let client = worker.client.clone();
        let process = describe(&client, worker.queues.keys(), worker.handlers.kinds());
        let cancels = Cancels::new(process.worker);
        Self { client, process, cancels }
    }

    async fn send(&self) -> Result<(), Error> {
        let beat = Beat { process: self.process.clone() };
        let find = FindWorkerCancels { worker: self.process.worker };
        let (_, cancels) = self.client.run_settled((beat, find)).await?;
        self.cancels.handle_answer(cancels);
        Ok(())
    }

    /// Sends heartbeats until the attempt is over: soon at first, since tests are short, and then each second.
    async fn send_during(&self, attempt: impl Future<Output = ()>) -> Result<(), Error> {
        let mut attempt = pin!(attempt);
        let mut pause = Duration::from_millis(50);
        while tokio::time::timeout(pause, &mut attempt).await.is_err() {
            let mut beat = pin!(self.send());
            // The attempt is polled meanwhile, because it may hold the connections that the heartbeat waits for.
            tokio::select! {
                biased;
                sent = &mut beat => sent?,
                () = &mut attempt => return beat.await,
            }
            pause = (pause * 2).min(Duration::from_secs(1));
        }
        Ok(())
    }
}

/// Runs the first page of requests that are not all blocked. Returns whether there was one.
async fn run_some_requests(client: &Client) -> Result<bool, Error> {
    let mut next = Some(RequestId(0));
    while let Some(after) = next {
        let run = client.run_settled(RunRequests::new(after, limits::REQUESTS_AT_ONCE)?).await?;
        if !run.done.is_empty() {
            return Ok(true);
        }
        next = run.last;
    }
    Ok(false)
}

/// Claims the next due job. Adds the dependants that are cancelled meanwhile to `cancelled`.
async fn next(
    client: &Client,
    (queues, lanes): (&[QueueName], &[(QueueNo, Lane)]),
    (worker, unused): (WorkerId, &[AttemptId]),
    cancelled: &mut Vec<JobId>,
) -> Result<Option<(QueueNo, HeldJob)>, Error> {
    loop {
        let promoted = client.run_settled(Promote::new(limits::MOVE_ROWS_MAX)?).await?;
        let has_run = promoted.requests && run_some_requests(client).await?;
        // A strict batch that succeeds appends a request to retry its follow-up.
        let has_more = promoted.requests
            && (client.run_settled(SweepPromises::default()).await?
                | (wake_ups::serve(client, cancelled).await?.1 == Left::More)
                | run_some_requests(client).await?);
        if !has_run && !has_more && (promoted.jobs.len() as i64) < limits::MOVE_ROWS_MAX {
            break;
        }
    }
    for limited in client.limited_queues().await? {
        if let Some(queue) = queues.iter().position(|queue| *queue == limited.queue)
            && let Some(job) = claim_limited(client, &limited.queue, worker, unused).await?
        {
            return Ok(Some((QueueNo(queue), job)));
        }
    }
    for (queue, lane) in lanes {
        if let Some(job) = claim(client, lane, worker).await? {
            return Ok(Some((*queue, job)));
        }
    }
    Ok(None)
}

/// Finishes the queue's chores first, so that the job does not depend on how they are paged.
async fn claim_limited(
    client: &Client,
    queue: &QueueName,
    worker: WorkerId,
    unused: &[AttemptId],
) -> Result<Option<HeldJob>, Error> {
    let mut rows = 0;
    loop {
        let claim = ClaimLimited::new(queue.clone(), Window::default(), rows, None)?;
        let unused = unused.iter().map(|id| (id.receipt.id(), id.claimed_at));
        match client.run(claim.by(worker).checking_all().refunding(unused)).await? {
            Ok(LimitedOutcome::Claimed(mut claim)) => match (claim.jobs.pop(), claim.has_chores) {
                (Some(job), _) => {
                    let required_arg = claim.required_arg.map(Arc::from);
                    let held = HeldJob::new(job, claim.attempted_at);
                    return Ok(Some(HeldJob { required_arg, ..held }));
                }
                (None, true) => rows = 0,
                (None, false) if claim.due_in == Some(Span::ZERO) => rows = 1,
                (None, false) => return Ok(None),
            },
            Ok(LimitedOutcome::Unlimited) | Err(Refusal::QueuePaused) => return Ok(None),
            Ok(LimitedOutcome::Unreadable(lane)) => {
                drop(client.run_settled(FailUnclaimable::new(lane, PAGE)?).await?)
            }
            Ok(_) => {}
            Err(refusal) => return Err(Error::refused("claim a job", refusal)),
        }
    }
}

async fn claim(client: &Client, lane: &Lane, worker: WorkerId) -> Result<Option<HeldJob>, Error> {
    let mut window = Window::default();
    loop {
        let claim = Claim::new(lane.lane, window, 1, limits::CLAIM_BYTES_MAX, None)?.by(worker);
        window = match client.run(claim).await? {
            Ok(ClaimOutcome::Claimed { jobs, attempted_at: claimed_at, .. }) => {
                return Ok(jobs.into_iter().next().map(|job| HeldJob::new(job, claimed_at)));
            }
            Ok(ClaimOutcome::Rotated { window }) => window,
            Err(Refusal::QueuePaused) => return Ok(None),
            Err(refusal @ (Refusal::LaneBusy | Refusal::LockTimeout | Refusal::Conflict)) => {
                return Err(Error::refused("claim a job", refusal));
            }
        };
    }
}

impl Attempt {
    /// The attempt of a job that nobody else sees.
    pub(crate) async fn alone(job: Job) -> Result<Self, Error> {
        let client = super::client(&[]).await?;
        let JobParts { queue, shard, .. } = job.clone().parts()?;
        client.declare_queue(queue.as_str(), i64::from(shard) + 1).await?;
        let lanes = client.lanes(&queue).await?;
        client.enqueue(job.run_in(Duration::ZERO)).await?;
        for lane in lanes.iter() {
            let worker = WorkerId(0);
            if let Some(job) = claim(&client, lane, worker).await? {
                let context = WorkerContext::new(
                    client,
                    Cancels::new(worker),
                    States::default(),
                    TryReporter::default(),
                );
                return Ok(Self::new(
                    Arc::new(job),
                    context,
                    (Arc::new([queue]), 0),
                    Deadline::default(),
                    None,
                ));
            }
        }
        Err(UserError::Empty { field: Field::Jobs }.into())
    }

    /// Has the attempt learn that its job is cancelled, as from a heartbeat's answer.
    pub(crate) fn cancel_alone(&self) {
        self.worker()
            .cancels
            .handle_answer(vec![(self.claimed().attempt_id(), Span::from_secs(3600))]);
    }
}
