//! Runs the planner's queries and changes on a World, and records their steps.

use std::future::ready;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use awa_core::action::{Cancellation, Reader, Sent, WithdrawRetries, Writer, requests_for};
use awa_core::ask::{
    CancelBatch, DeclareQueue, FindLanes, PauseGroup, ReadFlow, ReadJournal, ReadOpenRetries,
    SetLimits, StoreFlow, SurveyJobs,
};
use awa_core::flow::{Flow, FlowChanges, Limits, Order};
use awa_core::ops::{
    Ask, Cancel, CancelOutcome, ClaimLimited, End, ForceCancel, Lost, RequestCancels, Stop,
};
use awa_core::{
    JobId, KeyedNewJob, Lane, LaneId, Operation, QueueName, Reply, Span, Step, SurveyedJob,
    Transaction, UserError, Window,
};
use awa_world::{Applied, Planted, SessionId, World, drive};

use super::facts::{Facts, Job, from_now, ids};

/// The digest of every selection.
pub const DIGEST: i64 = 7;

const PLANNER: SessionId = SessionId(1);
/// Prepares and inspects the World. Its steps are not recorded.
const TEST: SessionId = SessionId(2);

/// Each queue with its number of shards.
const QUEUES: [(&str, i16); 8] = [
    ("mail", 1),
    ("slow", 2),
    ("wide", 3),
    ("a", 1),
    ("b", 1),
    ("c", 1),
    ("grouped", 1),
    ("by_user", 1),
];

fn limits(queue: &str) -> Option<Limits> {
    match queue {
        "a" | "b" | "c" => Some(Limits::new().order_by_arg("account")),
        "grouped" => Some(Limits::new().order_by_arg("account").group_by_arg("tenant")),
        "by_user" => Some(Limits::new().order_by_arg("user")),
        "slow" => Some(Limits::new().running(1)),
        _ => None,
    }
}

/// The World numbers lanes by queue, priority and shard.
pub fn lane(queue: &str, priority: i16, shard: i16) -> LaneId {
    let at = QUEUES.iter().position(|(name, _)| *name == queue).unwrap();
    let earlier: i16 = QUEUES[..at].iter().map(|(_, shards)| 4 * shards).sum();
    LaneId(i64::from(earlier + (priority - 1) * QUEUES[at].1 + shard + 1))
}

fn named(queue: &str) -> QueueName {
    QueueName::new(queue).unwrap()
}

/// The job that a rerun has copied. Its id is the only number in the copy's payload.
fn source_of(copy: &KeyedNewJob) -> JobId {
    let payload = copy.job.payload.as_deref().unwrap();
    JobId(payload.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap())
}

/// Runs a future that never waits.
pub fn now<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("the World answers at once"),
    }
}

#[derive(Clone)]
pub struct Db {
    pub world: World,
    pub facts: Facts,
    pub page_size: usize,
    /// The name of a step that the role may not run.
    pub denied: Option<&'static str>,
    /// The name of a step, and facts that become true just after it has first run.
    pub race: Option<(&'static str, &'static str)>,
    /// Edits each reply, for the rare ones that the World does not give.
    pub amend: fn(&mut Reply),
    pub gaps: Vec<&'static str>,
    pub steps: Vec<Step>,
    /// The jobs that have been changed or copied, in order.
    pub written: Vec<JobId>,
}

#[derive(Debug, PartialEq)]
pub enum Error {
    Stop(Stop),
    User(UserError),
}

impl From<UserError> for Error {
    fn from(error: UserError) -> Self {
        Self::User(error)
    }
}

impl From<Stop> for Error {
    fn from(stop: Stop) -> Self {
        Self::Stop(stop)
    }
}

impl Db {
    /// Declares the queues, and pauses the group `paused` of the queue `grouped`.
    pub fn new(facts: &str) -> Self {
        let mut db = Self {
            world: World::new(2, 2, 2),
            facts: Facts::default(),
            page_size: 100,
            denied: None,
            race: None,
            amend: |_| {},
            gaps: Vec::new(),
            steps: Vec::new(),
            written: Vec::new(),
        };
        db.world.now = from_now(0);
        for (queue, shards) in QUEUES {
            db.prepare(DeclareQueue { queue: named(queue), shards });
            let Some(limits) = limits(queue) else { continue };
            db.prepare(SetLimits { queue: named(queue), limits: Some(limits) }).unwrap();
            db.prepare(ClaimLimited::sorting(named(queue), Window::default()));
            db.store_flow(queue, Vec::new(), |flow| flow.counter = Planted::NUMBER_MAX);
        }
        let pause = PauseGroup { queue: named("grouped"), group: "paused".into(), span: None };
        db.prepare(pause).unwrap();
        db.add(facts);
        db
    }

    pub fn add(&mut self, facts: &str) {
        let jobs = self.facts.add(facts);
        for job in &jobs {
            if let Some(order) = job.headed_order() {
                self.store_flow(&job.row.queue, vec![order], |flow| flow.heads += 1);
            }
        }
        self.world.plant(&Vec::from_iter(jobs.into_iter().map(Job::into_planted)));
    }

    /// Edits the state of a limited queue, and stores ordering keys.
    pub fn store_flow(&mut self, queue: &str, orders: Vec<Order>, edit: impl FnOnce(&mut Flow)) {
        let mut flow = self.query(ReadFlow { queue: named(queue) }).flow.unwrap();
        edit(&mut flow);
        let (groups, idle, ended, attempts, released) = Default::default();
        let changes =
            FlowChanges::new(named(queue), flow, groups, idle, orders, ended, attempts, released);
        self.prepare(StoreFlow { changes: Box::new(changes) });
    }

    fn prepare<O: Operation + Clone>(&mut self, operation: O) -> O::Outcome {
        drive::run(&mut self.world, TEST, operation).unwrap().unwrap()
    }

    pub fn query<O: Operation + Clone>(&self, query: O) -> O::Outcome {
        drive::run(&mut self.world.clone(), TEST, query).unwrap().unwrap()
    }

    pub fn rows(&self, jobs: &str) -> Vec<SurveyedJob> {
        self.query(SurveyJobs { jobs: ids(jobs) })
    }

    /// The number of entries in a job's journal.
    pub fn entries(&self, job: i64) -> usize {
        let (_, promises) = self.query(ReadJournal { job: JobId(job), name: None });
        promises.iter().filter(|promise| !promise.name.is_empty()).count()
    }

    pub fn has_open_retries(&self) -> bool {
        let read = |selection| ReadOpenRetries { selection, after: JobId(0), limit: 1 };
        !self.query(vec![read(DIGEST), read(!DIGEST)]).concat().is_empty()
    }

    /// How often a step has run.
    pub fn count(&self, name: &str) -> usize {
        self.steps.iter().filter(|step| step.name() == name).count()
    }

    /// Runs a transaction, and records its steps and its changes.
    pub fn run<O: Operation>(&mut self, operation: O) -> Result<O::Outcome, Stop> {
        let written = self.written.len();
        self.world.begin(PLANNER);
        let ended = now(operation.run(self));
        if ended.is_ok() {
            self.world.commit(PLANNER);
        } else {
            self.world.rollback(PLANNER);
            self.written.truncate(written);
        }
        match ended {
            Ok(outcome) | Err(End::With(outcome)) => Ok(outcome),
            Err(End::Stop(stop)) => Err(stop),
        }
    }

    fn step(&mut self, step: Step) -> Result<Reply, Lost> {
        assert!(self.steps.len() < 5_000, "the action does not end");
        self.steps.push(step.clone());
        if self.denied == Some(step.name()) {
            return Err(Lost);
        }
        let mut reply = match self.world.apply(PLANNER, &step) {
            Applied::Reply(reply) => reply,
            other => panic!("{step}: {other:?}"),
        };
        match (&step, &mut reply) {
            (_, Reply::SuccessesRead(successes)) => {
                successes.iter_mut().for_each(|success| self.facts.add_past(success));
            }
            (&Step::FindLastingKeys { first, last, limit }, Reply::JobsFound(jobs)) => {
                let lasting = self.facts.with_lasting_keys();
                jobs.extend(
                    lasting.filter(|job| (first..=last).contains(job)).take(limit as usize),
                );
            }
            (Step::EnqueueKeyed { jobs, .. }, _) => self.written.extend(jobs.iter().map(source_of)),
            (Step::ScrubRemains { .. }, Reply::JobsFound(jobs)) => self.written.extend(&*jobs),
            (Step::RestoreDependants { .. }, _) => {}
            (Step::CancelBatch { batch, .. }, _) => self.written.push(batch.id()),
            (Step::CloseAttempts { exits }, _) => {
                self.written.extend(exits.iter().map(|exit| exit.receipt.job));
            }
            (_, Reply::Moved(jobs)) => self.written.extend(jobs.iter().map(|(job, _)| *job)),
            _ => {}
        }
        if let Some((_, facts)) = self.race.take_if(|(name, _)| *name == step.name()) {
            self.add(facts);
        }
        (self.amend)(&mut reply);
        Ok(reply)
    }
}

impl Transaction for Db {
    fn flush(
        &mut self,
        steps: Vec<Step>,
        _: bool,
    ) -> impl Future<Output = Result<Vec<Reply>, Lost>> {
        ready(steps.into_iter().map(|step| self.step(step)).collect())
    }
}

impl Reader for Db {
    type Error = Error;

    fn read<A: Ask>(&mut self, query: A) -> impl Future<Output = Result<A::Answer, Error>> {
        ready(self.run(query).map_err(Error::Stop))
    }

    fn optional<T: Default>(
        &mut self,
        what: &'static str,
        read: Result<T, Error>,
    ) -> Result<T, Error> {
        if !matches!(read, Err(Error::Stop(Stop::Lost))) {
            return read;
        }
        if !self.gaps.contains(&what) {
            self.gaps.push(what);
        }
        Ok(T::default())
    }

    fn give_up(&mut self, what: &'static str, _why: &'static str) {
        self.gaps.push(what);
    }

    fn page_size(&self) -> usize {
        self.page_size
    }
}

impl Writer for Db {
    fn write<O: Operation>(
        &mut self,
        operation: O,
    ) -> impl Future<Output = Result<O::Outcome, Error>> {
        ready(self.run(operation).map_err(Error::Stop))
    }

    /// Cancels the jobs one by one. Their handlers stop at once.
    async fn cancel(&mut self, change: &Cancellation) -> Result<Sent, Error> {
        let grace = Span::ZERO;
        let mut sent = Sent::default();
        let withdrawn = match WithdrawRetries::among(self.run(requests_for(change.ended.clone()))?)
        {
            Some(withdraw) => self.run(withdraw)?,
            None => Vec::new(),
        };
        sent.compare_withdrawn(&change.ended, withdrawn);
        for &job in &change.batches {
            let (_, promises) = self.query(ReadJournal { job, name: None });
            self.run(CancelBatch { batch: promises[0].handle.unwrap(), grace })?;
        }
        for &job in change.waiting.iter().chain(&change.running) {
            let mut outcome = self.run(Cancel::new(job))?;
            if outcome == CancelOutcome::Running && change.stops_claimed {
                let requests = self.run(RequestCancels { jobs: vec![job], grace })?;
                self.run(ForceCancel { requests })?;
                outcome = CancelOutcome::Stopped;
            }
            sent.notes.extend(change.notes(job, outcome));
        }
        Ok(sent)
    }

    async fn lanes(&mut self, queue: &QueueName) -> Result<Arc<[Lane]>, Error> {
        Ok(Arc::from(self.query(FindLanes { queue: queue.clone() })))
    }

    fn wake(&mut self, _lanes: Vec<LaneId>) {}
}
