//! Worker processes: their heartbeats, and those that are silent.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::limits::SCHEMA_VERSION;
use awa_core::{
    Instant, JobId, JobState, LaneId, LaneSeq, ListedQueue, ListedWorker, Location, OldestJob,
    QueueName, Reply, SilentWorker, Span, WorkerId, WorkerProcess,
};

use super::job::Found;
use super::lock::{Key, Rel, SessionId};
use super::rows::WorkerRow;
use super::table::View;
use super::{Done, World};

impl World {
    pub(crate) fn beat(&mut self, s: SessionId, process: &WorkerProcess) -> Done<Reply> {
        let worker = process.worker;
        self.lock(s, Key::Worker(worker))?;
        let (view, by) = (self.view(s), self.xid(s));
        let before = self.tables.workers.take(&view, by, |w| w.process.worker == worker);
        let silent_for = before.first().map(|w| self.now.since(w.beat_at));
        let fires_schedules = before.iter().any(|w| w.fires_schedules);
        let lease = before.first().and_then(|w| w.lease);
        let row = WorkerRow { beat_at: self.now, process: process.clone(), fires_schedules, lease };
        self.tables.workers.insert(by, row);
        Ok(Reply::Beaten { silent_for, cancels: self.cancels_of(&view, worker) })
    }

    pub(crate) fn declare_lease(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        lease: Span,
    ) -> Done<Reply> {
        let differs = |w: &WorkerRow| w.process.worker == worker && w.lease != Some(lease);
        if self.tables.workers.seen(&self.view(s)).any(differs) {
            self.lock(s, Key::Worker(worker))?;
            let (view, by) = (self.view(s), self.xid(s));
            for row in self.tables.workers.take(&view, by, differs) {
                self.tables.workers.insert(by, WorkerRow { lease: Some(lease), ..row });
            }
        }
        Ok(Reply::Executed)
    }

    pub(crate) fn declared_leases(&self, view: &View) -> BTreeMap<WorkerId, Span> {
        self.tables.workers.seen(view).filter_map(|w| Some((w.process.worker, w.lease?))).collect()
    }

    pub(crate) fn find_silent(&self, s: SessionId, after: Span) -> Reply {
        let (view, oldest) = (self.view(s), self.now.before(after));
        let is_silent = |w: &&WorkerRow| !(oldest..=self.now).contains(&w.beat_at);
        let silent = |WorkerRow { beat_at, process, .. }: &WorkerRow| SilentWorker {
            worker: process.worker,
            beat_at: *beat_at,
            silent_for: self.now.since(*beat_at),
            host: process.host.clone(),
            process: process.process,
        };
        let mut found: Vec<_> =
            self.tables.workers.seen(&view).filter(is_silent).map(silent).collect();
        found.sort_by_key(|w| w.worker);
        Reply::SilentFound(found)
    }

    pub(crate) fn list_workers(&self, s: SessionId) -> Reply {
        let listed = |WorkerRow { beat_at, process, .. }: &WorkerRow| ListedWorker {
            process: process.clone(),
            silent_for: self.now.since(*beat_at),
            schema_version: SCHEMA_VERSION,
        };
        let mut all: Vec<_> = self.tables.workers.seen(&self.view(s)).map(listed).collect();
        all.sort_by_key(|listed| listed.process.worker);
        Reply::WorkersListed(all)
    }

    pub(crate) fn list_queues(&mut self, s: SessionId, silent_after: Span) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let (view, oldest) = (self.view(s), self.now.before(silent_after));
        let works = |w: &&WorkerRow, queue: &QueueName| {
            w.beat_at > oldest && w.process.queues.iter().any(|worked| worked == queue.as_str())
        };
        let places = self.places(&view);
        let queues: BTreeSet<_> =
            self.tables.queues.seen(&view).map(|row| row.queue.clone()).collect();
        let listed = queues.into_iter().map(|queue| {
            let workers = self.tables.workers.seen(&view).filter(|w| works(w, &queue)).count();
            let oldest = self.oldest_waiting(&view, &places, &queue);
            ListedQueue { queue, workers: workers as i64, oldest }
        });
        Ok(Reply::QueuesListed(listed.collect()))
    }

    /// Finds the job of a queue that waits longest by looking at every job in every place.
    fn oldest_waiting(
        &self,
        view: &View,
        places: &[Found],
        queue: &QueueName,
    ) -> Option<OldestJob> {
        let lanes: BTreeSet<LaneId> = self.lanes_of(view, queue).iter().map(|l| l.lane).collect();
        // By lane, the job with the lowest position.
        let mut next: BTreeMap<LaneId, (LaneSeq, Instant, JobId)> = BTreeMap::new();
        let (mut due, mut parked) = (Vec::new(), BTreeMap::new());
        for found in places.iter().filter(|found| lanes.contains(&found.lane)) {
            let Some(run_at) = found.row.as_ref().map(|row| row.run_at) else { continue };
            match &found.at {
                Location::Ready(at) => {
                    let this = (at.lane_seq, run_at, found.job);
                    let first = next.entry(found.lane).or_insert(this);
                    *first = this.min(*first);
                }
                // Places are in order of id.
                Location::Deferred { state: JobState::Available } => {
                    parked.entry(found.lane).or_insert((run_at, found.job));
                }
                Location::Deferred { .. } if run_at <= self.now => due.push((run_at, found.job)),
                Location::Deferred { .. }
                | Location::Running(_)
                | Location::Compact(_)
                | Location::Terminal { .. } => {}
            }
        }
        due.extend(next.into_values().map(|(_, run_at, job)| (run_at, job)));
        let (run_at, job) = due.into_iter().chain(parked.into_values()).min()?;
        Some(OldestJob { job, waits: self.now.since(run_at) })
    }

    pub(crate) fn lock_silent(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        beat_at: Instant,
    ) -> Done<Reply> {
        self.lock(s, Key::Worker(worker))?;
        let view = self.view(s);
        let is_same = |w: &WorkerRow| (w.process.worker, w.beat_at) == (worker, beat_at);
        Ok(Reply::Tried { locked: self.tables.workers.one(&view, is_same).is_some() })
    }

    pub(crate) fn remove_worker(&mut self, s: SessionId, worker: WorkerId) -> Done<Reply> {
        self.lock(s, Key::Worker(worker))?;
        let (view, by) = (self.view(s), self.xid(s));
        self.tables.workers.take(&view, by, |w| w.process.worker == worker);
        self.tables.saved.take(&view, by, |p| p.worker == worker);
        Ok(Reply::Marked)
    }
}
