//! Builds a copy of a case's state by replaying its events, and later runs its jobs to the end.

use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::time::Duration;

use awa::engine::Ring;
use awa::{Attempt, Client, Handle, JobId, Limits, Selection, Until, Worker, testing};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::case::{Case, Event, Pick, QUEUES, Spec};
use super::handler::{Args, HOUR, Handler, Log, Run};
use super::tables::{self, Row, Tables};
use crate::common::Bench;

#[derive(Clone, Copy, PartialEq)]
pub enum Backend {
    Memory,
    Postgres,
}

pub struct State {
    pub client: Client,
    pub handler: Handler,
    pub operator: Operator,
    bench: Option<Bench>,
    events: usize,
    tracked: Vec<(String, Handle)>,
    /// For each running job, the sender whose drop releases it, and its worker.
    running: Vec<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// What an operator has done before the action.
#[derive(Clone, Default)]
pub struct Operator {
    pub paused: BTreeSet<Option<&'static str>>,
    /// In the queue `ordered`.
    pub paused_groups: BTreeSet<String>,
    pub cancelled: BTreeSet<JobId>,

    pub retried: BTreeSet<JobId>,
}

impl Operator {
    fn note_retry(&mut self, jobs: Vec<JobId>) {
        self.cancelled.retain(|job| !jobs.contains(job));
        self.retried.extend(jobs);
    }
}

async fn changed_by(action: awa::Action<'_>) -> Result<Vec<JobId>, awa::Error> {
    Ok(action.await?.sample(awa::Effect::Changed).iter().map(|note| note.job).collect())
}

/// What becomes of a copy.
pub struct Aftermath {
    /// Right after the action.
    pub after: Tables,
    pub failures: BTreeSet<(JobId, String)>,
    /// Once running jobs are released and the leader has passed all outcomes on, but before any job runs.
    pub settled: Tables,
    pub end: Tables,
    /// Pauses end after round 0, and hours pass after each later round.
    pub log: Log,
}

impl Aftermath {
    pub fn runs(&self, job: JobId) -> impl Iterator<Item = &Run> {
        self.log.runs.iter().filter(move |run| run.job == job)
    }

    /// The position of the job's first run in the log.
    pub fn start(&self, job: JobId) -> Option<usize> {
        self.log.runs.iter().position(|run| run.job == job)
    }
}

impl State {
    pub async fn build(backend: Backend, case: &Case) -> Self {
        let mut state = Self::empty(backend).await;
        state.replay(&case.events).await;
        // In real time, two handlers would hear of their cancellations in either order.
        let at_most = if backend == Backend::Postgres { 1 } else { usize::MAX };
        for queue in case.running.iter().take(at_most) {
            state.start_job(QUEUES[*queue]).await;
        }
        state.tick().await;
        state
    }

    async fn empty(backend: Backend) -> Self {
        let bench = if backend == Backend::Postgres { Some(Bench::new().await) } else { None };
        let client = match &bench {
            Some(bench) => bench.client.clone(),
            None => testing::client(&[]).await.unwrap(),
        };
        for queue in QUEUES.into_iter().chain(["default"]) {
            client.declare_queue(queue, 1).await.unwrap();
        }
        for queue in ["ordered", "ordered2"] {
            let limits = Limits::new().group_by_arg("tenant").order_by_arg("tenant");
            client.set_limits(queue, limits).await.unwrap();
        }
        Self {
            client,
            handler: Handler::default(),
            operator: Operator::default(),
            bench,
            events: 0,
            tracked: Vec::new(),
            running: Vec::new(),
        }
    }

    pub async fn tables(&self) -> Tables {
        tables::read(&self.client, &self.handler).await
    }

    async fn tick(&self) {
        if self.bench.is_none() {
            testing::advance(&self.client, Duration::from_millis(1)).await.unwrap();
        }
    }

    pub async fn replay(&mut self, events: &[Event]) {
        for event in events {
            self.events += 1;
            self.tick().await;
            Box::pin(self.apply(event)).await.unwrap();
        }
        self.settle().await;
    }

    async fn apply(&mut self, event: &Event) -> Result<(), awa::Error> {
        let client = self.client.clone();
        let name = format!("j{}", self.events);
        match event {
            Event::Enqueue(spec) if spec.hook.is_some() => {
                _ = client.track(Args::new(name, spec).job()).await?
            }
            Event::Enqueue(spec) => _ = client.enqueue(Args::new(name, spec).job()).await?,
            Event::Unique(spec) => {
                let spec = Spec { hook: None, ..spec.clone() };
                let args = Args { is_unique: true, ..Args::new(name, &spec) };
                client.enqueue(args.job().key("key").unique(Until::Done)).await?;
            }
            Event::Track(spec, parents) => {
                let (after, handles): (_, Vec<_>) =
                    parents.iter().filter_map(|pick| pick.of(&self.tracked).cloned()).unzip();
                let job = Args { after, ..Args::new(name.clone(), spec) }.job();
                let job = if handles.is_empty() { job } else { job.after(handles) };
                self.tracked.push((name, client.track(job).await?.handle()));
            }
            Event::Batch { members, follow_up, is_strict } => {
                self.add_batch(name, members, follow_up, *is_strict).await?;
            }
            Event::Work => self.work(&QUEUES).await,
            Event::Advance { hours } => testing::advance(&client, *hours * HOUR).await?,
            Event::Cancel(pick) => {
                let job = self.pick(*pick, Row::is_unfinished).await;
                client.cancel(job.as_slice(), HOUR).await?;
                self.operator.cancelled.extend(job);
            }
            Event::Retry(pick) => {
                let Some(job) = self.pick(*pick, Row::has_stopped).await else { return Ok(()) };
                let retry = client.jobs(Selection::ids([job])).retry().only_selected();
                self.operator.note_retry(changed_by(retry).await?);
            }
            Event::Restart(pick) => {
                let Some(job) = self.pick(*pick, Row::has_stopped).await else { return Ok(()) };
                let retry = client.jobs(Selection::ids([job])).retry().only_selected();
                self.operator.note_retry(changed_by(retry.fresh()).await?);
                self.handler.log().replace_children(job);
            }
            Event::Discard(pick) => {
                let job = self.pick(*pick, Row::has_stopped).await;
                client.jobs(Selection::ids(job)).discard().await?;
            }
            Event::DeadLetter(pick) => {
                let job = self.pick(*pick, Row::has_stopped).await;
                client.jobs(Selection::ids(job)).dead_letter().await?;
            }
            Event::Prune { keeps_failures } => {
                self.settle().await;
                // The log must know the jobs that are about to go.
                self.tables().await;
                client.rotate(Ring::Queue).await?;
                client.prune_oldest(HOUR * if *keeps_failures { 1_000 } else { 0 }).await?;
            }
            Event::Pause(queue) => {
                let queue = queue.map(|queue| QUEUES[queue]);
                client.pause(queue, "ada", "an outage", None).await?;
                self.operator.paused.insert(queue);
            }
            Event::PauseGroup { tenant } => {
                let group = format!("t{tenant}");
                client.pause_group("ordered", &group, None).await?;
                self.operator.paused_groups.insert(group);
            }
        }
        Ok(())
    }

    async fn add_batch(
        &mut self,
        name: String,
        members: &[Spec],
        follow_up: &Spec,
        is_strict: bool,
    ) -> Result<(), awa::Error> {
        let members = members.iter().enumerate().map(|(number, spec)| {
            Args { batch: Some(name.clone()), ..Args::new(format!("{name}-{number}"), spec) }.job()
        });
        let then =
            Args { after: vec![name.clone()], ..Args::new(format!("{name}-then"), follow_up) };
        let batch = self.client.batch(members);
        let batch = if is_strict { batch.on_success(then.job()) } else { batch.then(then.job()) };
        let batch = batch.await?;
        self.handler.log().batches.insert(batch.handle().id(), name.clone());
        if !is_strict {
            self.handler.log().tolerant_batches.insert(name.clone());
        }
        let follow_up = (then.name, batch.follow_up().unwrap().handle());
        // Other jobs can depend only on a strict batch.
        self.tracked.push(if is_strict { (name, batch.handle()) } else { follow_up.clone() });
        self.tracked.push(follow_up);
        Ok(())
    }

    async fn pick(&self, pick: Pick, fits: fn(&Row) -> bool) -> Option<JobId> {
        self.settle().await;
        pick.of(self.tables().await.into_iter().filter(|(_, row)| fits(row)).map(|(job, _)| job))
    }

    async fn work(&self, queues: &[&str]) {
        let handler = self.handler.clone();
        let worker = Worker::new(self.client.clone()).fallback(move |attempt: Attempt| {
            let handler = handler.clone();
            async move { handler.run(&attempt, ready(())).await }
        });
        let worker = queues.iter().fold(worker, |worker, queue| worker.queue(queue, 1));
        Box::pin(testing::drain(worker)).await.unwrap();
    }

    /// Draining an empty queue does only the leader's work.
    async fn settle(&self) {
        self.work(&["default"]).await;
    }

    /// Keeps the queue's next job running until it is cancelled or released. Its worker takes no other job.
    async fn start_job(&mut self, queue: &str) {
        let (begun, mut begins) = mpsc::unbounded_channel();
        let handler = self.handler.clone();
        let worker = Worker::new(self.client.clone()).fallback(move |attempt: Attempt| {
            let handler = handler.clone();
            let begun = begun.clone();
            async move {
                let hang = async {
                    begun.send(attempt.clone()).unwrap();
                    pending::<()>().await;
                };
                handler.run(&attempt, hang).await
            }
        });
        let mut drain = tokio::spawn(testing::drain(worker.queue(queue, 1)));
        let attempt = tokio::select! {
            biased;
            Some(attempt) = begins.recv() => attempt,
            idle = &mut drain => return drop(idle.unwrap().unwrap()),
        };
        let (release, released) = oneshot::channel();
        let worker = tokio::spawn(async move {
            tokio::select! {
                biased;
                () = attempt.cancelled() => {}
                _ = released => {}
            }
            attempt.client().hand_back(&attempt, "stopped").await.unwrap();
            drain.abort();
        });
        self.running.push((release, worker));
    }

    pub async fn release(&mut self) {
        for (release, worker) in self.running.drain(..) {
            drop(release);
            worker.await.unwrap();
        }
    }

    /// Fixes the handlers' bug, and runs all jobs.
    pub async fn finish(mut self) -> Aftermath {
        let after = self.tables().await;
        let failures = tables::failures(&self.client, &Vec::from_iter(after.keys().copied())).await;
        self.release().await;
        self.settle().await;
        let settled = self.tables().await;
        self.handler.log().is_fixed = true;
        self.handler.log().runs.clear();
        self.work(&QUEUES).await;
        for queue in &self.operator.paused {
            self.client.resume(*queue).await.unwrap();
        }
        for group in &self.operator.paused_groups {
            self.client.resume_group("ordered", group).await.unwrap();
        }
        let mut end;
        let mut hours = 4;
        loop {
            self.handler.log().round += 1;
            self.work(&QUEUES).await;
            end = self.tables().await;
            // A head that awaits a child of its own key never finishes.
            if !end.values().any(|row| row.is_unfinished() && row.due_in_hours > Some(0)) {
                break;
            }
            testing::advance(&self.client, hours * HOUR).await.unwrap();
            hours = 12;
        }
        let log = self.handler.log().clone();
        Aftermath { after, failures, settled, end, log }
    }
}
