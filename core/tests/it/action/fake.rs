//! Answers the planner's steps from a table of jobs and needs.

use std::collections::BTreeMap;
use std::future::ready;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use awa_core::flow::{
    Arrival, Flow, FlowAttempt, FlowRead, Group, GroupRead, Limit, LimitedQueue, Limits, Order,
    OrderKey, OrderRead, Settings,
};
use awa_core::graph::{Bond, Need};
use awa_core::internal::Stored;
use awa_core::internal::action::Reader;
use awa_core::ops::{Ask, End, Lost, Stop};
use awa_core::{
    JobId, JobKey, JobState, Lane, LaneId, LaneSeq, Location, Operation, Priority, QueueName,
    ReadyRef, ReceiptId, Reply, RetakenKey, Shard, Slot, Step, TerminalFilter, TerminalRef,
    Transaction, UserError,
};

use super::facts::{Job, at};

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

pub fn lane(queue: &str, priority: i16, shard: i16) -> LaneId {
    let queue = QUEUES.iter().position(|(name, _)| *name == queue).unwrap();
    LaneId(queue as i64 * 100 + i64::from(priority * 10 + shard))
}

fn lanes(queue: &str) -> Vec<Lane> {
    let shards = QUEUES.iter().find(|(name, _)| *name == queue).map_or(0, |(_, shards)| *shards);
    let of_priority = |priority| {
        (0..shards).map(move |shard| Lane {
            lane: lane(queue, priority, shard),
            priority: Priority(priority),
            shard: Shard(shard),
        })
    };
    (1..=4).flat_map(of_priority).collect()
}

/// Runs a future that never waits.
pub fn now<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("the fake answers at once"),
    }
}

#[derive(Clone, Default)]
pub struct Fake {
    pub jobs: BTreeMap<JobId, Job>,
    pub needs: BTreeMap<(JobId, JobId), Need>,
    pub open_retries: Vec<Vec<JobId>>,
    /// Whether the ordering argument has changed since the last claim.
    pub has_new_epoch: bool,
    /// The last parked job that claims have placed again since such a change.
    pub rekey_after: Option<JobId>,
    pub page_size: usize,
    /// The name of a step that the role may not run.
    pub denied: Option<&'static str>,
    /// The name of a step, and facts that become true just after it has first run.
    pub race: Option<(&'static str, &'static str)>,
    pub gaps: Vec<&'static str>,
    pub steps: Vec<Step>,
    /// The jobs that have been changed, in order.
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

impl Reader for Fake {
    type Error = Error;

    fn read<A: Ask>(&mut self, query: A) -> impl Future<Output = Result<A::Answer, Error>> {
        ready(now(self.ask(query)).map_err(Error::Stop))
    }

    fn optional<T: Default>(
        &mut self,
        what: &'static str,
        read: Result<T, Error>,
    ) -> Result<T, Error> {
        if read.is_err() && !self.gaps.contains(&what) {
            self.gaps.push(what);
        }
        Ok(read.unwrap_or_default())
    }

    fn give_up(&mut self, what: &'static str, _why: &'static str) {
        self.gaps.push(what);
    }

    fn page_size(&self) -> usize {
        self.page_size
    }
}

impl Transaction for Fake {
    fn flush(
        &mut self,
        steps: Vec<Step>,
        _: bool,
    ) -> impl Future<Output = Result<Vec<Reply>, Lost>> {
        ready(steps.into_iter().map(|step| self.step(step)).collect())
    }
}

fn is_named(step: &Step, name: &str) -> bool {
    format!("{step:?}").split(' ').next() == Some(name)
}

impl Job {
    fn has_ended(&self) -> bool {
        self.has_row
            && self.row.stored != Stored::KeptBody
            && matches!(self.row.state, JobState::Failed | JobState::Cancelled)
    }

    fn terminal(&self) -> TerminalRef {
        TerminalRef { job: self.row.job, lane: self.row.lane, lane_seq: self.position }
    }

    fn retaken_key(&self) -> Option<RetakenKey> {
        Some(RetakenKey {
            job: self.row.job,
            key: JobKey([self.unique_key?; 32]),
            holder: self.holder,
        })
    }

    fn order_key(&self) -> Option<OrderKey> {
        Some(OrderKey::new(self.group.clone(), self.order.clone()?))
    }

    fn is_in_lane(&self) -> bool {
        matches!(self.row.stored, Stored::InLane(_))
    }

    fn is_parked(&self) -> bool {
        self.row.stored == Stored::Parked
    }

    fn is_deferred(&self) -> bool {
        self.is_parked() || self.row.stored == Stored::Deferred
    }

    fn arrival(&self) -> Arrival {
        let lane = self.row.lane;
        let position =
            self.is_in_lane().then_some(ReadyRef { slot: Slot(0), lane, lane_seq: self.position });
        Arrival::new(self.row.job, lane, position, self.group.clone(), self.order.clone())
    }
}

impl Fake {
    /// Runs a transaction, and rolls it back if it ends early.
    pub fn run<O: Operation>(&mut self, operation: O) -> Result<O::Outcome, Stop> {
        let before = self.clone();
        now(operation.run(self)).or_else(|end| {
            *self = before;
            match end {
                End::With(outcome) => Ok(outcome),
                End::Stop(stop) => Err(stop),
            }
        })
    }

    /// How often a step has run.
    pub fn count(&self, name: &str) -> usize {
        self.steps.iter().filter(|step| is_named(step, name)).count()
    }

    pub fn write(&mut self, job: JobId) -> &mut Job {
        self.written.push(job);
        self.jobs.get_mut(&job).unwrap()
    }

    pub fn move_job(&mut self, job: JobId, to: LaneId) -> (JobId, LaneId) {
        let row = &mut self.write(job).row;
        row.lane = to;
        row.queue = QUEUES[to.0 as usize / 100].0.into();
        (job, to)
    }

    fn make_available(&mut self, job: JobId) -> (JobId, LaneId) {
        self.write(job).enter(JobState::Available);
        (job, self.jobs[&job].row.lane)
    }

    fn among(&self, jobs: &[JobId]) -> impl Iterator<Item = &Job> {
        jobs.iter().filter_map(|job| self.jobs.get(job))
    }

    /// By position.
    fn of_queue(
        &self,
        queue: &QueueName,
        is_wanted: &dyn Fn(&Job) -> bool,
    ) -> impl Iterator<Item = &Job> + use<'_> {
        let jobs =
            self.jobs.values().filter(|job| job.row.queue == queue.as_str() && is_wanted(job));
        BTreeMap::from_iter(jobs.map(|job| (job.position, job))).into_values()
    }

    fn step(&mut self, step: Step) -> Result<Reply, Lost> {
        assert!(self.steps.len() < 2_000, "the action does not end");
        self.steps.push(step.clone());
        if self.denied.is_some_and(|name| is_named(&step, name)) {
            return Err(Lost);
        }
        let race = self.race.take_if(|(name, _)| is_named(&step, name));
        let reply = self.read_jobs(step);
        self.add(race.map_or("", |(_, facts)| facts));
        Ok(reply)
    }

    fn read_jobs(&mut self, step: Step) -> Reply {
        match step {
            Step::SurveyJobs { jobs } => Reply::JobsSurveyed(
                self.among(&jobs).filter(|job| job.has_row).map(|job| job.row.clone()).collect(),
            ),
            Step::PageNeeds { jobs, on_them, after, limit } => {
                let mut needs = Vec::new();
                for (&(owner, target), &(mut need)) in &self.needs {
                    if Some((owner, target)) > after
                        && jobs.contains(if on_them { &target } else { &owner })
                    {
                        need.owner = self.jobs[&owner].node;
                        need.target = self.jobs[&target].node;
                        needs.push(need);
                    }
                }
                needs.truncate(limit as usize);
                Reply::NeedsRead(needs)
            }
            Step::FindHooks { mut jobs, on_cancel } => {
                jobs.retain(|job| self.jobs.get(job).and_then(|job| job.hook) >= Some(on_cancel));
                Reply::JobsFound(jobs)
            }
            Step::SurveyKeys { jobs } => {
                Reply::KeysRetaken(self.among(&jobs).filter_map(Job::retaken_key).collect())
            }
            Step::RetakeKeys { rows } => Reply::KeysRetaken(
                rows.iter().filter_map(|row| self.jobs[&row.job].retaken_key()).collect(),
            ),
            Step::MatchEnded { jobs, until } => {
                let ended = self.among(&jobs).filter(|job| job.has_ended());
                Reply::Matched(
                    ended
                        .filter(|job| until.is_none() || job.row.ended_at <= until)
                        .map(Job::terminal)
                        .collect(),
                )
            }
            Step::MatchTerminal { filter: TerminalFilter::Jobs(jobs), .. } => {
                self.read_jobs(Step::MatchEnded { jobs, until: None })
            }
            Step::ReadJournal { job, .. } => {
                Reply::PromisesRead { now: None, promises: self.jobs[&job].entries() }
            }
            Step::LoadJob { .. } => Reply::JobLoaded(None),
            Step::ReadWaits { job } => {
                Reply::PromisesRead { now: None, promises: self.jobs[&job].journal.clone() }
            }
            Step::ReadFailures { jobs } => {
                let entries = self.among(&jobs).flat_map(Job::entries);
                let promises = entries
                    .filter(|it| {
                        it.failed_step().is_some()
                            || it.name.starts_with("result") && !it.is_marker()
                    })
                    .collect();
                Reply::PromisesRead { now: None, promises }
            }
            Step::ReadOpenRetries { after, .. } => {
                let next = self.open_retries.concat().into_iter().filter(|job| *job > after).min();
                Reply::JobsFound(Vec::from_iter(next))
            }
            step => self.read_queues(step),
        }
    }

    fn flow(&self, queue: &QueueName) -> FlowRead {
        let settings = Settings::new(limits(queue.as_str()), self.has_new_epoch.into(), 0);
        let flow = Flow::new(
            0,
            0,
            0,
            0,
            at(0),
            0,
            0,
            Default::default(),
            0,
            0,
            0,
            ReceiptId(0),
            self.rekey_after,
            None,
            OrderKey::default(),
        );
        FlowRead::new(at(0), LaneSeq(0), false, false, Some(settings), Some(flow))
    }

    fn read_queues(&mut self, step: Step) -> Reply {
        match step {
            Step::FindLanes { queue } | Step::LockLanes { queue } => {
                Reply::LanesFound(lanes(queue.as_str()))
            }
            Step::ReadLimits => {
                let read = |(name, _)| {
                    LimitedQueue::new(QueueName::new(name).unwrap(), limits(name), None)
                };
                Reply::LimitsRead(QUEUES.map(read).into())
            }
            Step::ReadFlow { queue } => Reply::FlowRead(Box::new(self.flow(&queue))),
            Step::ReadGroups { names, .. } => {
                let read = |name: String| {
                    let paused_until = (name == "paused").then_some(at(99));
                    let mut group = Group::default();
                    group.name = name;
                    GroupRead::new(group, true, false, Limit::default(), paused_until)
                };
                Reply::GroupsRead { now: at(0), groups: names.into_iter().map(read).collect() }
            }
            Step::ReadDeferredKeys { jobs, .. } => Reply::ParkedFound(
                self.among(&jobs).filter(|job| job.is_deferred()).map(Job::arrival).collect(),
            ),
            Step::ListInLanes { queue, after, limit, .. } => {
                let jobs = self.of_queue(&queue, &|job| job.is_in_lane() && job.position > after);
                Reply::InLanesListed(jobs.take(limit as usize).map(Job::arrival).collect())
            }
            Step::FindParked { queue, after, .. } => {
                let jobs = self.of_queue(&queue, &|job| job.is_parked() && job.row.job > after);
                Reply::ParkedFound(Vec::from_iter(
                    jobs.min_by_key(|job| job.row.job).map(Job::arrival),
                ))
            }
            Step::FindOrdered { queue, keys } => {
                let jobs = self
                    .of_queue(&queue, &|job| job.is_parked() || job.is_head && job.is_deferred());
                let jobs =
                    jobs.filter(|job| job.order_key().is_some_and(|key| keys.contains(&key)));
                Reply::ParkedFound(jobs.map(Job::arrival).collect())
            }
            Step::ReadOrders { queue, keys } => {
                let read = |job: &Job| {
                    let key = job.order_key().filter(|key| keys.iter().any(|it| it.0 == *key))?;
                    let running = i64::from(job.row.stored == Stored::Claimed);
                    let order = Order::new(key, job.row.job, running, 0);
                    Some(OrderRead::new(order, job.row.state.is_terminal(), None))
                };
                Reply::OrdersRead(
                    self.of_queue(&queue, &|job| job.is_head).filter_map(read).collect(),
                )
            }
            Step::FindRunning { queue, .. } => {
                let jobs = self
                    .of_queue(&queue, &|job| job.row.stored == Stored::Claimed)
                    .map(Job::arrival);
                let attempts = jobs
                    .map(|it| (FlowAttempt::new(ReceiptId(0), it.job, it.group, it.order), true));
                Reply::AttemptsChecked(attempts.collect())
            }
            step => self.requests(step),
        }
    }

    fn requests(&mut self, step: Step) -> Reply {
        match step {
            Step::FindRequests { of, .. } => {
                let requests = self.jobs.values().filter_map(|job| job.request);
                Reply::RequestsFound(
                    requests.filter(|it| of.is_empty() || of.contains(&it.job)).collect(),
                )
            }
            Step::FindDeliberate { mut jobs } => {
                jobs.retain(|job| self.jobs[job].node.is_deliberate);
                Reply::JobsFound(jobs)
            }
            Step::FindHooked { mut jobs } => {
                jobs.retain(|job| {
                    let Job { row, node, .. } = &self.jobs[job];
                    matches!(row.state, JobState::Failed | JobState::Cancelled)
                        && node.has_run_hook != Some(false)
                });
                Reply::JobsFound(jobs)
            }
            Step::LocateJob { job } => {
                Reply::Located(Some(Location::Deferred { state: self.jobs[&job].row.state }))
            }
            Step::SettleRequests { outcomes } => {
                for job in self.jobs.values_mut() {
                    job.request.take_if(|it| outcomes.iter().any(|(id, _)| *id == it.id));
                }
                Reply::RequestsSettled(outcomes.len() as i64)
            }
            step => self.change(step),
        }
    }

    fn change(&mut self, step: Step) -> Reply {
        match step {
            Step::RestoreDependants { jobs } => {
                let mut restored = Vec::new();
                for Job { row, .. } in self.jobs.values_mut() {
                    if row.stored == Stored::KeptBody && jobs.contains(&row.job) {
                        row.stored = Stored::History;
                        row.ended_at = Some(at(99));
                        restored.push((row.job, row.lane));
                    }
                }
                Reply::Moved(restored)
            }
            Step::RetryTerminal { mut rows, args, keyed } => {
                rows.retain(|row| self.jobs[&row.job].unique_key.is_some() == keyed);
                self.change(Step::RetryMixed { rows, args })
            }
            Step::RetryMixed { mut rows, .. } => {
                rows.retain(|row| self.jobs[&row.job].row.stored != Stored::HistoryWithoutArgs);
                Reply::Moved(rows.iter().map(|row| self.make_available(row.job)).collect())
            }
            Step::OpenRetry { roots, .. } => {
                self.open_retries.push(roots);
                Reply::Executed
            }
            Step::CloseRetries { roots, .. } => {
                self.open_retries.retain(|record| !roots.contains(&record[0]));
                Reply::Executed
            }
            Step::ForgetSteps { job, from } => {
                let journal = &mut self.jobs.get_mut(&job).unwrap().journal;
                journal.truncate(journal.iter().take_while(|it| !from.contains(&it.name)).count());
                for need in self.needs.values_mut().filter(|need| need.owner.id == job) {
                    need.child = need.child.and(Some(Bond::Detached));
                    need.wait = None;
                }
                Reply::Executed
            }
            Step::ForgetEntries { job, names } => {
                self.jobs.get_mut(&job).unwrap().journal.retain(|it| !names.contains(&it.name));
                for need in self.needs.values_mut().filter(|need| need.owner.id == job) {
                    need.wait = None;
                    need.abandoned = None;
                }
                Reply::JobsFound(Vec::new())
            }
            Step::PromoteJob { job } => Reply::Moved(vec![self.make_available(job)]),
            Step::ChangeDeferred { job, to, .. } => {
                Reply::Moved(vec![self.move_job(job, to.unwrap_or(self.jobs[&job].row.lane))])
            }
            Step::MoveParked { mut jobs } => {
                jobs.retain(|(job, _)| self.jobs[job].is_parked());
                Reply::Moved(jobs.into_iter().map(|(job, to)| self.move_job(job, to)).collect())
            }
            Step::MoveSleeps { .. } | Step::ReviseEntry { .. } | Step::StoreFlow { .. } => {
                Reply::Executed
            }
            Step::WaitBriefly => Reply::Marked,
            step => panic!("the fake cannot answer {step:?}"),
        }
    }
}
