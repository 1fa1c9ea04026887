//! Moves the jobs of limited queues between their lanes and their lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_core::flow::{Arrival, Limits, Order, OrderKey, PAGE, PARKED_AT, Placement, Served};
use awa_core::limits::NAME_BYTES_MAX;
use awa_core::{
    Attempt, Instant, JobId, JobState, LaneId, LaneSeq, QueueName, ReceiptId, Refusal, Reply, Ring,
    RunLease,
};

use super::lanes::Attempts;
use super::sha256::sha256;
use crate::json::{member_text, path_text};
use crate::lock::{Key, Rel, SessionId};
use crate::rows::{Body, Deferred, Parked, Ready};
use crate::table::View;
use crate::{Done, Mutation, Stop, World};

/// A job's group and ordering key. A long value is replaced by its digest.
pub(crate) fn keys_of(args: &str, limits: &Limits) -> (String, Option<String>) {
    let key = |path: Option<Vec<&str>>| {
        let value = path_text(args, &path?)?;
        Some(if value.len() > NAME_BYTES_MAX {
            format!("sha256:{}", sha256(&value))
        } else {
            value
        })
    };
    (key(limits.group_path()).unwrap_or_default(), key(limits.order_path()))
}

fn place(queue: &QueueName, due_at: Instant, job: &Placement) -> Option<Arc<Parked>> {
    let Placement { arrival: Arrival { group, order, .. }, priority, number, .. } = job.clone();
    Some(Arc::new(Parked { queue: queue.clone(), group, order, priority, number, due_at }))
}

pub(super) fn is_last_attempt(used: Attempt, body: &Body) -> bool {
    used.0 >= body.max_attempts - 1
}

/// Whether a job has expired without ever being claimed.
pub(super) fn is_expired(claims: RunLease, body: &Body, now: Instant) -> bool {
    let member = |name| member_text(body.payload.as_deref()?, name)?.parse::<i64>().ok();
    claims.0 == 0
        && member("expires_in_us").is_some_and(|span| span <= now.since(body.created_at).us())
        && member("expires_at_us").is_none_or(|at| at <= now.unix_us())
}

/// A parked job with these keys, as a claim reads it.
fn claimable(d: &Deferred, (group, order): (String, Option<String>), now: Instant) -> Arrival {
    let mut job = Arrival::new(d.job, d.lane, None, group, order);
    job.is_last_attempt = is_last_attempt(d.attempt, &d.body);
    job.is_expired = is_expired(d.run_lease, &d.body, now);
    job.bytes = d.body.args.len() as i64;
    job
}

pub(super) fn placement((d, at): (&Deferred, &Parked), now: Instant) -> Placement {
    Placement::new(claimable(d, (at.group.clone(), at.order.clone()), now), at.priority, at.number)
}

impl World {
    pub(crate) fn parked<'a>(
        &'a self,
        view: &'a View,
        queue: &'a QueueName,
    ) -> impl Iterator<Item = (&'a Deferred, &'a Parked)> {
        let parked =
            self.tables.deferred.seen(view).filter_map(|d| Some((d, d.parked.as_deref()?)));
        parked.filter(move |(_, at)| at.queue == *queue)
    }

    /// Whether a mutant passes over a job that another session is deleting.
    pub(crate) fn skips(&self, s: SessionId, job: JobId) -> bool {
        self.mutation == Mutation::LockedJobSkipped
            && self.locks.held_by_other(s, &Key::Deferred(job))
    }

    pub(crate) fn find_ordered(&self, s: SessionId, queue: &QueueName, keys: &[OrderKey]) -> Reply {
        let (view, mut jobs) = (self.view(s), Vec::new());
        let lanes = self.lane_ids(&view, queue);
        for Order { key, head, .. } in keys.iter().filter_map(|key| self.order(&view, queue, key)) {
            let mut heads = self.tables.deferred.seen(&view);
            let head = heads.find(|d| d.job == head && lanes.contains(&d.lane));
            let successors = self.parked(&view, queue).filter(|(_, at)| {
                at.group == key.group
                    && at.order.as_ref() == Some(&key.name)
                    && at.priority.is_none()
            });
            let successors = BTreeMap::from_iter(successors.map(|(d, at)| (at.number, d)));
            jobs.extend(head.into_iter().chain(successors.into_values()).map(|d| {
                Arrival::new(d.job, d.lane, None, key.group.clone(), Some(key.name.clone()))
            }));
        }
        Reply::ParkedFound(jobs)
    }

    pub(crate) fn find_parked(
        &self,
        s: SessionId,
        queue: &QueueName,
        keys: &Limits,
        after: JobId,
    ) -> Reply {
        let view = self.view(s);
        let jobs = self.parked(&view, queue).filter(|(d, _)| d.job > after).take(PAGE as usize);
        let jobs = jobs.map(|(d, _)| claimable(d, keys_of(&d.body.args, keys), self.now));
        Reply::ParkedFound(jobs.collect())
    }

    pub(crate) fn read_deferred_keys(&self, s: SessionId, jobs: &[JobId], keys: &Limits) -> Reply {
        let view = self.view(s);
        let mut found = Vec::new();
        for d in self.tables.deferred.seen(&view).filter(|d| jobs.contains(&d.job)) {
            let (group, order) = keys_of(&d.body.args, keys);
            found.push(Arrival::new(d.job, d.lane, None, group, order));
        }
        found.sort_by_key(|it| it.job);
        Reply::ParkedFound(found)
    }

    pub(crate) fn park_jobs(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        jobs: &[Placement],
        spent_to: LaneSeq,
    ) -> Done<Reply> {
        let view = self.view(s);
        let asked: BTreeMap<_, _> = jobs
            .iter()
            .filter_map(|job| Some(((job.arrival.lane, job.arrival.position?.lane_seq), job)))
            .collect();
        let rows: Vec<Ready> = self
            .tables
            .ready
            .seen(&view)
            .filter(|row| asked.contains_key(&(row.lane, row.seq)))
            .cloned()
            .collect();
        for row in &rows {
            self.write(s, &[Rel::Tombstones, Rel::Evidence], row.at.slot)?;
        }
        self.spend_to(s, &rows, spent_to);
        for Ready { lane, seq, job, attempt, run_lease, body, .. } in rows.iter().cloned() {
            let (by, parked) = (self.xid(s), place(queue, body.run_at, asked[&(lane, seq)]));
            let (run_at, state, attempted_at) = (PARKED_AT, JobState::Scheduled, None);
            let row = Deferred {
                run_at,
                job,
                lane,
                state,
                attempt,
                run_lease,
                attempted_at,
                body,
                parked,
            };
            self.tables.deferred.insert(by, row);
        }
        Ok(Reply::JobsParked { jobs: rows.len() as i64 })
    }

    /// Deletes those of the jobs that are parked, and returns them by arrival. It waits before it deletes any.
    fn unpark(&mut self, s: SessionId, mut jobs: Vec<JobId>) -> Done<Vec<(Deferred, Arc<Parked>)>> {
        let view = self.view(s);
        jobs.sort_unstable();
        let is_asked = |d: &Deferred| d.parked.is_some() && jobs.binary_search(&d.job).is_ok();
        let found: Vec<_> =
            self.tables.deferred.seen(&view).filter(|d| is_asked(d)).map(|d| d.job).collect();
        found.iter().try_for_each(|job| self.lock(s, Key::Deferred(*job)))?;
        if found.is_empty() {
            return Ok(Vec::new());
        }
        let by = self.xid(s);
        let rows = self.tables.deferred.take(&view, by, is_asked).into_iter();
        let mut rows: Vec<_> = rows.filter_map(|d| d.parked.clone().map(|at| (d, at))).collect();
        rows.sort_by_key(|(_, at)| at.number);
        Ok(rows)
    }

    pub(crate) fn repark_jobs(&mut self, s: SessionId, jobs: &[Placement]) -> Done<Reply> {
        let asked: BTreeMap<_, _> = jobs.iter().map(|job| (job.arrival.job, job)).collect();
        let rows = self.unpark(s, asked.keys().copied().collect())?;
        if rows.len() < jobs.len() {
            return Err(Stop::Refused(Refusal::Conflict));
        }
        let jobs = rows.len() as i64;
        for (d, at) in rows {
            let (by, parked) = (self.xid(s), place(&at.queue, at.due_at, asked[&d.job]));
            self.tables.deferred.insert(by, Deferred { parked, ..d });
        }
        Ok(Reply::JobsParked { jobs })
    }

    /// Appends a job that was parked to a lane, and returns its row.
    fn append_unparked(&mut self, s: SessionId, d: &Deferred, lane: LaneId) -> Ready {
        let (by, at, seq) =
            (self.xid(s), self.open(&self.view(s), Ring::Queue), self.draw_position());
        let body = Arc::new(Body { run_at: d.due_at(), ..(*d.body).clone() });
        self.append(by, at, (lane, seq), (d.attempt, d.run_lease), d.job, Arc::clone(&body));
        Ready {
            lane,
            seq,
            at,
            job: d.job,
            attempt: d.attempt,
            run_lease: d.run_lease,
            rejoins: false,
            body,
        }
    }

    pub(crate) fn move_parked(&mut self, s: SessionId, jobs: &[(JobId, LaneId)]) -> Done<Reply> {
        let view = self.view(s);
        self.write(s, &[Rel::Ready], self.open(&view, Ring::Queue).slot)?;
        let stays = |(job, lane): &(JobId, LaneId)| {
            self.tables
                .deferred
                .seen(&view)
                .any(|d| (d.job, d.lane) == (*job, *lane) && d.parked.is_some())
        };
        let (mut moved, others): (Vec<_>, Vec<_>) = jobs.iter().copied().partition(stays);
        let others = BTreeMap::from_iter(others);
        let mut rows = self.unpark(s, others.keys().copied().collect())?;
        let key = |at: &Parked| Some((at.queue.clone(), at.group.clone(), at.order.clone()?));
        let firsts = rows.iter().rev().filter_map(|(_, at)| Some((key(at)?, at.number)));
        let firsts = BTreeMap::from_iter(firsts);
        rows.sort_by_key(|(_, at)| {
            let of_head = key(at).filter(|_| at.priority.is_some()).map(|key| firsts[&key]);
            (of_head.unwrap_or(at.number), at.priority.is_none())
        });
        for (d, at) in rows {
            let (by, lane) = (self.xid(s), others[&d.job]);
            moved.push((d.job, lane));
            if at.priority.is_none() && self.lane_ids(&view, &at.queue).contains(&lane) {
                self.tables.deferred.insert(by, Deferred { lane, ..d });
            } else {
                self.append_unparked(s, &d, lane);
            }
        }
        moved.sort();
        Ok(Reply::Moved(moved))
    }

    pub(crate) fn serve_jobs(
        &mut self,
        s: SessionId,
        (queue, jobs, spent_to): (&QueueName, &[Placement], LaneSeq),
        attempts: Attempts,
    ) -> Done<Reply> {
        let view = self.view(s);
        let (at, slot) = (self.open(&view, Ring::Queue), self.open(&view, Ring::Claim).slot);
        self.write(s, &[Rel::Ready, Rel::Evidence], at.slot)?;
        self.write(s, &[Rel::Claims], slot)?;
        let found = Vec::from_iter(jobs.iter().map(|job| self.parked_at(&view, queue, job)));
        let mut lanes: BTreeMap<LaneId, Vec<_>> = BTreeMap::new();
        for (d, _) in self.unpark(s, found.iter().flatten().copied().collect())? {
            lanes.entry(d.lane).or_default().push(d);
        }
        let mut claimed = BTreeMap::new();
        for (lane, of_lane) in lanes {
            let rows = Vec::from_iter(of_lane.iter().map(|d| self.append_unparked(s, d, lane)));
            let jobs = self.begin_attempts(s, &rows, spent_to, attempts);
            claimed.extend(jobs.into_iter().map(|job| (job.receipt.job, job)));
        }

        let mut served = Vec::new();
        for job in found {
            let job = job.and_then(|job| claimed.remove(&job));
            let receipt =
                job.as_ref().map_or_else(|| ReceiptId(self.next_batch().0), |job| job.receipt.id());
            self.txn(s).flow_notes.receipts.push(receipt);
            served.push(job.map_or(Served::Vanished(receipt), Served::Claimed));
        }
        Ok(Reply::JobsServed(served))
    }

    /// The job at this place of its line.
    fn parked_at(&self, view: &View, queue: &QueueName, place: &Placement) -> Option<JobId> {
        let line = self.parked(view, queue).filter(|(_, at)| {
            at.group == place.arrival.group
                && at.priority == place.priority
                && at.number >= place.number
        });
        let (first, at) = line.min_by_key(|(_, at)| at.number)?;
        (at.number == place.number || self.mutation == Mutation::VanishedJobReplaced)
            .then_some(first.job)
    }
}
