//! Writes jobs straight into the tables, so that a test can start from any state and choose its ids.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_core::flow::{OrderKey, PARKED_AT};
use awa_core::graph::{Need, Node};
use awa_core::limits::RUN_AT_MAX;
use awa_core::promise::{Promise, PromiseKind, Watch};
use awa_core::{
    Attempt, JobId, JobKey, JobState, LaneSeq, Receipt, Request, Ring, RunLease, Stored,
    SurveyedJob,
};

use crate::World;
use crate::flow::parking::keys_of;
use crate::lock::SessionId;
use crate::rows::{Body, Deferred, Done, KeyRow, Link, Parked, PromiseRow, Ready, RequestRow};

const PLANTER: SessionId = SessionId(u8::MAX);

/// A tracked job or a batch.
#[derive(Clone, Debug)]
pub struct Planted {
    /// Its registration.
    pub node: Node,
    /// What a survey finds.
    pub row: SurveyedJob,
    /// False for a batch, and for a job that was pruned without a kept body.
    pub has_row: bool,
    /// Its position in its lane, or its arrival number if it is parked.
    pub position: LaneSeq,
    /// Its args as JSON text.
    pub args: String,
    /// Its unique key, which it holds until it is done.
    pub key: Option<JobKey>,
    /// Whether its failure hook, if any, also fires on cancellation.
    pub hook: Option<bool>,
    /// Its steps and waits, each with the time at which it was settled.
    pub journal: Vec<Promise>,
    /// The job or batch that an entry has spawned or awaits, by the entry's name.
    pub targets: BTreeMap<String, JobId>,
    /// The needs that it owns. Its journal decides what it has made of their outcomes.
    pub needs: Vec<Need>,
    /// Its pending request.
    pub request: Option<Request>,
}

impl Planted {
    /// The largest id, position or request number that may be planted. The sequences continue beyond it.
    pub const NUMBER_MAX: i64 = 1 << 20;
}

impl World {
    /// Replaces all rows of these jobs, in a transaction that takes no locks and updates no counts. A parked job waits behind
    /// the stored head of its ordering key.
    #[doc(hidden)]
    pub fn plant(&mut self, jobs: &[Planted]) {
        self.last_position = self.last_position.max(Planted::NUMBER_MAX);
        self.last_request = self.last_request.max(Planted::NUMBER_MAX);
        self.begin(PLANTER);
        self.delete_jobs(&jobs.iter().map(|job| job.row.job).collect());
        let blank = self.new_promise(PLANTER, (JobId(0), "blank"), PromiseKind::Step, false);
        let mut waiting_in_place = Vec::new();
        for job in jobs {
            let body = Arc::new(Body {
                kind: job.row.kind.clone(),
                args: job.args.clone(),
                max_attempts: 3,
                run_at: job.row.due_at.unwrap_or(self.now),
                created_at: self.now,
                payload: None,
                key: job.key.map(|key| (key, "done")),
            });
            self.plant_promises(job, &body, &blank);
            self.plant_relations(job, &body);
            let receipt = if job.has_row { self.plant_row(job, body) } else { None };
            if job.row.state == JobState::WaitingExternal {
                waiting_in_place.extend(receipt);
            }
        }
        self.commit(PLANTER);
        let at = self.open(&self.committed(), Ring::Lease);
        for receipt in waiting_in_place {
            self.plant_lease(at, &receipt, JobState::WaitingExternal);
        }
    }

    fn delete_jobs(&mut self, jobs: &BTreeSet<JobId>) {
        let by = self.xid(PLANTER);
        let view = self.view(PLANTER);
        let tables = &mut self.tables;
        let claims = tables.claims.take(&view, by, |claim| jobs.contains(&claim.jobs[0].job));
        tables.evidence.take(&view, by, |row| claims.iter().any(|it| row.batch == Some(it.batch)));
        tables.leases.take(&view, by, |row| jobs.contains(&row.job));
        tables.ready.take(&view, by, |row| jobs.contains(&row.job));
        tables.deferred.take(&view, by, |row| jobs.contains(&row.job));
        tables.done.take(&view, by, |row| jobs.contains(&row.job));
        tables.keys.take(&view, by, |row| row.job.is_some_and(|job| jobs.contains(&job)));
        tables.requests.take(&view, by, |row| jobs.contains(&row.job));
        tables.promises.take(&view, by, |row| jobs.contains(&row.promise.job));
        tables.links.take(&view, by, |link| match link {
            Link::Need { job, .. } | Link::Hook { job, .. } => jobs.contains(job),
            Link::Watch(watch) => jobs.contains(&watch.job),
            Link::WakeUp(..) => false,
        });
    }

    /// Inserts the registration and the journal.
    fn plant_promises(&mut self, job: &Planted, body: &Arc<Body>, blank: &PromiseRow) {
        let by = self.xid(PLANTER);
        let node = job.node;
        let mut promise = Promise::new(node.id, String::new(), node.kind, Some(1));
        promise.outcome = node.outcome;
        let kept = || (job.row.lane, Arc::clone(body));
        let registration = PromiseRow {
            promise,
            settled_at: job.row.ended_at,
            earlier: node.earlier_outcome,
            is_strict: node.is_strict,
            body: node.is_stopped.then(kept),
            kept_body: (job.row.stored == Stored::KeptBody && !node.is_stopped).then(kept),
            is_deliberate: node.is_deliberate,
            has_run_hook: node.has_run_hook,
            ..blank.clone()
        };
        self.tables.promises.insert(by, registration);
        for mut promise in job.journal.iter().cloned() {
            let settled_at = promise.settled_at.take();
            let awaited = job.targets.get(&promise.name).copied();
            let entry = PromiseRow { promise, settled_at, awaited, ..blank.clone() };
            self.tables.promises.insert(by, entry);
        }
    }

    /// Inserts the needs, the hook, the request and the unique key.
    fn plant_relations(&mut self, planted: &Planted, body: &Arc<Body>) {
        let by = self.xid(PLANTER);
        let SurveyedJob { job, lane, state, .. } = planted.row;
        for &Need { target, gates, child, .. } in &planted.needs {
            self.link(PLANTER, Link::Need { job, on: target.id, gates, child });
        }
        if let Some(on_cancel) = planted.hook {
            self.link(PLANTER, Link::Hook { job, on_cancel, lane, body: Arc::clone(body) });
        }
        if let Some(Request { id, asked, .. }) = planted.request {
            self.tables.requests.insert(by, RequestRow { id, job, asked, is_deliberate: None });
        }
        if let Some(key) = planted.key.filter(|_| !state.is_terminal()) {
            let held = KeyRow {
                key,
                job: Some(job),
                lane: Some(lane),
                until: "done",
                free_at: None,
                turn: None,
                call: None,
            };
            self.tables.keys.insert(by, held);
        }
    }

    /// Puts a job in its place. Returns its receipt if it is claimed.
    fn plant_row(&mut self, planted: &Planted, body: Arc<Body>) -> Option<Receipt> {
        let by = self.xid(PLANTER);
        let view = self.view(PLANTER);
        let SurveyedJob { job, lane, state, stored, ended_at, .. } = planted.row;
        let seq = planted.position;
        match stored {
            Stored::InLane(_) | Stored::Claimed => {
                let at = self.open(&view, Ring::Queue);
                let attempt = Attempt(0);
                let run_lease = RunLease(0);
                let row = Ready { lane, seq, at, job, attempt, run_lease, rejoins: false, body };
                self.append_row(by, row.clone());
                if stored == Stored::Claimed {
                    let attempts = (self.now, None, None);
                    let claimed = self.begin_attempts(PLANTER, &[row], LaneSeq(0), attempts);
                    return Some(claimed[0].receipt);
                }
            }
            Stored::Deferred | Stored::Parked => self.plant_deferred(planted, body),
            Stored::History | Stored::HistoryWithoutArgs | Stored::DeadLetter => {
                let ring =
                    if stored == Stored::DeadLetter { Ring::DeadLetter } else { Ring::Queue };
                let place = (self.open(&view, ring), lane, seq);
                let done = Done {
                    kind: body.kind.clone(),
                    body: (stored != Stored::HistoryWithoutArgs).then_some(body),
                    ..Done::new(place, (state, ended_at.unwrap_or(self.now)), job)
                };
                self.tables.done.insert(by, done);
            }
            Stored::KeptBody => {}
        }
        None
    }

    fn plant_deferred(&mut self, planted: &Planted, body: Arc<Body>) {
        let by = self.xid(PLANTER);
        let SurveyedJob { job, lane, state, stored, .. } = planted.row;
        let mut row = Deferred {
            run_at: body.run_at,
            job,
            lane,
            state: if state == JobState::Retryable { state } else { JobState::Scheduled },
            attempt: Attempt(0),
            run_lease: RunLease(0),
            attempted_at: None,
            body,
            parked: None,
        };
        if stored == Stored::Parked {
            row.run_at = PARKED_AT;
            row.parked = Some(Arc::new(self.parking_of(planted)));
        } else if state == JobState::WaitingExternal {
            row.run_at = RUN_AT_MAX;
            self.link(PLANTER, Link::Watch(Watch::new(job, Some(row.run_lease), job, "")));
        }
        self.tables.deferred.insert(by, row);
    }

    fn parking_of(&self, job: &Planted) -> Parked {
        let view = self.view(PLANTER);
        let lane = self.tables.lanes.one(&view, |row| row.lane == job.row.lane);
        let lane = lane.expect("the job's queue is declared");
        let limits = self.limits(&view, &lane.queue).unwrap_or_default();
        let (group, order) = keys_of(&job.args, &limits);
        let key = order.clone().map(|name| OrderKey::new(group.clone(), name));
        let stored = key.and_then(|key| self.order(&view, &lane.queue, &key));
        let priority = stored.is_none_or(|it| it.head == job.row.job).then_some(lane.priority);
        let number = job.position.0;
        Parked { queue: lane.queue, group, order, priority, number, due_at: self.now }
    }
}
