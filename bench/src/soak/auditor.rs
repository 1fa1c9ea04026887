//! Judges the queue by what committed transactions did to its tables, and by nothing that Awa says of itself.
//!
//! Each job is in one place at the end of each transaction: waiting in a lane, waiting for a time, running,
//! or ended. A parked job counts as waiting for a time. A job leaves when it is dropped with a slot past its
//! retention, and is counted then, or when an operator deletes it. Memory follows what the queue retains, plus
//! about 8 bytes for each job that is gone.

mod job;
mod wrong;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use awa::QueueCounts;

use job::{Job, Place};
pub(crate) use job::{Leave, is_rescue};
pub(crate) use wrong::{Violation, Wrong};

use crate::soak::change::{Change, Emptied, End};
use crate::soak::clock::At;

/// Only jobs of this kind may be deleted by operators of the soak: any other that vanishes is lost.
pub(crate) const TRASH: &str = "trash";

/// A committed transaction.
pub(crate) struct Commit {
    pub(crate) at: At,
    pub(crate) changes: Vec<Change>,
}

/// Counts of jobs and of steps in their lives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) enqueued: u64,
    pub(crate) attempts: u64,
    /// Attempts of jobs whose handler had succeeded before, but whose success could not be stored.
    pub(crate) repeated: u64,
    pub(crate) retried: u64,
    pub(crate) carried: u64,
    /// Slots that were emptied of jobs.
    pub(crate) slots: u64,
    /// Jobs that were dropped with a slot past their retention.
    pub(crate) dropped: u64,
    /// Jobs that operators deleted.
    pub(crate) deleted: u64,
}

/// The judgement of a transaction.
#[derive(Default)]
pub(crate) struct Audited {
    pub(crate) violations: Vec<Violation>,
    /// The jobs that changes were about, each with the index of its change in the transaction.
    pub(crate) told: Vec<(i64, usize)>,
    pub(crate) enqueued: Vec<i64>,
    /// Jobs that are now gone permanently.
    pub(crate) left: Vec<(i64, Leave)>,
    /// Attempts that ended, with their deadlines.
    closed: Vec<(i64, i16, Option<At>)>,
}

/// The jobs of a queue, as far as they are retained.
pub(crate) struct Auditor {
    /// How long failures stay retryable.
    retention: Duration,
    lanes: BTreeMap<i64, Lane>,
    jobs: HashMap<i64, Job>,
    gone: HashSet<i64>,
    /// Jobs of open attempts, by receipt.
    receipts: HashMap<i64, i64>,
    /// Jobs in history that can be retried, by slot and position.
    history: HashMap<(i32, i64), i64>,
    tally: Tally,
}

#[derive(Default)]
struct Lane {
    queue: String,
    /// Jobs that left the history, (not failed, failed): as found, and as Awa counts them.
    found: (i64, i64),
    counted: (i64, i64),
}

impl Auditor {
    /// An auditor of a queue that has had no jobs and keeps failures for `retention`.
    pub(crate) fn new(retention: Duration) -> Self {
        Self {
            retention,
            lanes: BTreeMap::new(),
            jobs: HashMap::new(),
            gone: HashSet::new(),
            receipts: HashMap::new(),
            history: HashMap::new(),
            tally: Tally::default(),
        }
    }

    pub(crate) fn tally(&self) -> Tally {
        self.tally
    }

    /// Judges the next transaction, in the order of their commits.
    pub(crate) fn commit(&mut self, commit: &Commit) -> Audited {
        let mut audited = Audited::default();
        // Rows of one statement come in no meaningful order: a job may leave one place after it has
        // come to the next.
        for (place, change) in commit.changes.iter().enumerate() {
            self.arrive(change, place, &mut audited);
        }
        for (place, change) in commit.changes.iter().enumerate() {
            self.leave(change, place, &mut audited);
        }
        for (place, change) in commit.changes.iter().enumerate() {
            if let Change::Emptied { tables, slot } = change {
                self.empty(*tables, *slot, commit.at, place, &mut audited);
            }
        }
        self.judge(commit.at, &mut audited);
        audited
    }

    /// Records new lanes, places that jobs come to, and results.
    fn arrive(&mut self, change: &Change, place: usize, audited: &mut Audited) {
        match change {
            Change::Lane { lane, queue } => {
                self.lanes.entry(*lane).or_default().queue.clone_from(queue);
            }
            Change::Ready { job, lane, slot, seq, moved, kind } => {
                audited.told.push((*job, place));
                let is_new = !moved;
                self.put(
                    *job,
                    is_new.then_some((*lane, kind)),
                    Place::Ready { slot: *slot, seq: *seq },
                    audited,
                );
            }
            Change::Deferred { job, lane, retried, kind, error } => {
                audited.told.push((*job, place));
                self.note_error(*job, error);
                // A rescue that records a worker's death writes the row twice.
                let place_of_retry = Place::Deferred { retried: true };
                let known = self.jobs.get(job).filter(|job| job.places.contains(&place_of_retry));
                self.tally.retried += u64::from(*retried && known.is_none());
                let is_new = !retried;
                self.put(
                    *job,
                    is_new.then_some((*lane, kind)),
                    Place::Deferred { retried: *retried },
                    audited,
                );
            }
            Change::Ended { job, slot, seq, end, at, attempt: _, in_batch, error } => {
                audited.told.push((*job, place));
                self.note_error(*job, error);
                if !in_batch {
                    self.history.insert((*slot, *seq), *job);
                }
                let ended = Place::Ended {
                    slot: *slot,
                    seq: *seq,
                    end: *end,
                    at: *at,
                    in_batch: *in_batch,
                };
                self.put(*job, None, ended, audited);
            }
            Change::Pruned { lane, other, failed } => {
                self.lanes.entry(*lane).or_default().counted = (*other, *failed);
            }
            Change::Handled { job, attempt, succeeds } => {
                audited.told.push((*job, place));
                // A worker that was frozen may report a result of a job that is gone.
                if let Some(job) = self.jobs.get_mut(job)
                    && !job.handled.contains(&(*attempt, *succeeds))
                {
                    job.handled.push((*attempt, *succeeds));
                }
            }
            Change::Undeferred { .. }
            | Change::Parked { .. }
            | Change::Keyed { .. }
            | Change::Originated { .. }
            | Change::Claimed { .. }
            | Change::Carried { .. }
            | Change::Closed { .. }
            | Change::Removed { .. }
            | Change::Withdrawn { .. }
            | Change::Hidden { .. }
            | Change::Emptied { .. }
            | Change::Ordered { .. }
            | Change::Updated { .. }
            | Change::Applied { .. }
            | Change::Workflow(_) => {}
        }
    }

    fn note_error(&mut self, job: i64, error: &Option<String>) {
        if let Some(job) = self.jobs.get_mut(&job) {
            job.error.clone_from(error);
        }
    }

    /// Puts a job into a place: a new one, with its lane and kind, or one that is known.
    fn put(&mut self, job: i64, new: Option<(i64, &String)>, place: Place, audited: &mut Audited) {
        let gone = self.gone.contains(&job);
        if let Some((lane, kind)) = new
            && !gone
            && !self.jobs.contains_key(&job)
        {
            self.tally.enqueued += 1;
            audited.enqueued.push(job);
            let is_trash = kind == TRASH;
            let (places, handled) = (vec![place], Vec::new());
            let new =
                Job { lane, is_trash, places, handled, error: None, leaves: None, reported: false };
            self.jobs.insert(job, new);
        } else if let Some(known) = self.jobs.get_mut(&job) {
            known.places.push(place);
        } else {
            audited.violations.push(Violation { job: Some(job), wrong: Wrong::Unknown });
        }
    }

    /// Removes jobs from the places that they leave.
    fn leave(&mut self, change: &Change, place: usize, audited: &mut Audited) {
        match change {
            Change::Undeferred { job } => {
                audited.told.push((*job, place));
                let _ = self.take(*job, |place| matches!(place, Place::Deferred { .. }));
            }
            Change::Claimed { job, seq, slot, receipt, claim_slot, attempt, deadline, .. } => {
                audited.told.push((*job, place));
                self.tally.attempts += 1;
                self.receipts.insert(*receipt, *job);
                let waited = Place::Ready { slot: *slot, seq: *seq };
                if !self.take(*job, |place| *place == waited) {
                    let was = self.whereabouts(*job);
                    self.report(*job, Wrong::RanAgain(was), audited);
                }
                if let Some(job) = self.jobs.get_mut(job) {
                    let had_succeeded = job.handled.iter().any(|(_, succeeds)| *succeeds);
                    self.tally.repeated += u64::from(had_succeeded);
                    let (slot, claim_slot, receipt) = (*slot, *claim_slot, *receipt);
                    let (attempt, deadline) = (*attempt, *deadline);
                    let running = Place::Running { slot, claim_slot, receipt, attempt, deadline };
                    job.places.push(running);
                }
            }
            Change::Carried { job, claim_slot } => self.carry(*job, *claim_slot, place, audited),
            Change::Closed { receipt } => self.close(*receipt, place, audited),
            Change::Removed { slot, seq } => {
                if let Some(job) = self.history.remove(&(*slot, *seq)) {
                    audited.told.push((job, place));
                    self.take(job, |at| matches!(at, Place::Ended { slot: s, seq: n, .. } if (s, n) == (slot, seq)));
                    self.let_go(job);
                }
            }
            Change::Withdrawn { job, slot, seq } => {
                audited.told.push((*job, place));
                let waited = Place::Ready { slot: *slot, seq: *seq };
                if !self.take(*job, |place| *place == waited) {
                    let was = self.whereabouts(*job);
                    self.report(
                        *job,
                        Wrong::InSeveralPlaces(format!("cancelled, and {was}")),
                        audited,
                    );
                }
            }
            Change::Hidden { job, slot, seq } => {
                audited.told.push((*job, place));
                self.take(*job, |at| matches!(at, Place::Ended { slot: s, seq: n, .. } if (s, n) == (slot, seq)));
                self.let_go(*job);
            }
            Change::Ordered { job } => {
                audited.told.push((*job, place));
                if !self.jobs.contains_key(job) {
                    self.report(*job, Wrong::NotEnqueued, audited);
                }
            }
            Change::Lane { .. }
            | Change::Ready { .. }
            | Change::Deferred { .. }
            | Change::Parked { .. }
            | Change::Keyed { .. }
            | Change::Originated { .. }
            | Change::Ended { .. }
            | Change::Emptied { .. }
            | Change::Pruned { .. }
            | Change::Handled { .. }
            | Change::Updated { .. }
            | Change::Applied { .. }
            | Change::Workflow(_) => {}
        }
    }

    /// Moves a running job's receipt to another claim slot. For any other job, the copy reopens an attempt.
    fn carry(&mut self, job: i64, to: i32, place: usize, audited: &mut Audited) {
        audited.told.push((job, place));
        let places = self.jobs.get_mut(&job).map(|known| known.places.as_mut_slice());
        if let Some([Place::Running { claim_slot, .. }]) = places {
            *claim_slot = to;
        } else {
            let was = self.whereabouts(job);
            self.report(job, Wrong::RanAgain(was), audited);
        }
    }

    fn close(&mut self, receipt: i64, place: usize, audited: &mut Audited) {
        let Some(job) = self.receipts.remove(&receipt) else {
            let wrong = Wrong::EndedTwice { receipt };
            audited.violations.push(Violation { job: None, wrong });
            return;
        };
        audited.told.push((job, place));
        let Some(known) = self.jobs.get_mut(&job) else { return };
        known.places.retain(|at| match at {
            Place::Running { receipt: r, attempt, deadline, .. } if *r == receipt => {
                audited.closed.push((job, *attempt, *deadline));
                false
            }
            Place::Ready { .. }
            | Place::Deferred { .. }
            | Place::Running { .. }
            | Place::Ended { .. } => true,
        });
    }

    /// Removes a job from the first place that fits; false if it is in none.
    fn take(&mut self, job: i64, fits: impl Fn(&Place) -> bool) -> bool {
        let Some(job) = self.jobs.get_mut(&job) else { return false };
        let found = job.places.iter().position(fits);
        if let Some(found) = found {
            job.places.remove(found);
        }
        found.is_some()
    }

    /// Records that an operator deleted a job. Operators delete trash alone.
    fn let_go(&mut self, job: i64) {
        if let Some(job) = self.jobs.get_mut(&job) {
            job.leaves = job.is_trash.then_some(Leave::Deleted);
        }
    }

    /// Removes jobs from tables that were emptied, and reports those that should not have been there.
    fn empty(&mut self, tables: Emptied, slot: i32, at: At, place: usize, audited: &mut Audited) {
        self.tally.slots += u64::from(tables == Emptied::Ready);
        let mut wrongs = Vec::new();
        for (&id, job) in &mut self.jobs {
            let lies_there = |place: &Place| place.lies_in(tables, slot);
            let Some(found) = job.places.iter().position(lies_there) else { continue };
            audited.told.push((id, place));
            if let Place::Running { .. } = job.places[found] {
                wrongs.push((id, Wrong::TruncatedRunning { slot }));
                continue;
            }
            let left = job.places.remove(found);
            if job.places.iter().any(|other| other.is_copy_of(&left)) {
                self.tally.carried += 1;
                continue;
            }
            job.leaves = Some(Leave::Dropped);
            match left {
                Place::Ended { end, at: ended_at, .. } => {
                    let found = &mut self.lanes.entry(job.lane).or_default().found;
                    let early = at.before(ended_at.after(self.retention));
                    match end {
                        End::Completed | End::Cancelled => found.0 += 1,
                        End::Failed => found.1 += 1,
                    }
                    if let (End::Failed, Some(early)) = (end, early) {
                        wrongs.push((id, Wrong::DroppedEarly { slot, early }));
                    }
                }
                Place::Ready { .. } | Place::Deferred { .. } | Place::Running { .. } => {
                    wrongs.push((id, Wrong::TruncatedWaiting { slot }));
                }
            }
        }
        if tables == Emptied::History {
            self.history.retain(|&(in_slot, _), _| in_slot != slot);
        }
        for (job, wrong) in wrongs {
            self.report(job, wrong, audited);
        }
    }

    /// Judges all jobs that a transaction touched, now that it is known as a whole.
    fn judge(&mut self, at: At, audited: &mut Audited) {
        for (job, attempt, deadline) in std::mem::take(&mut audited.closed) {
            if let Some(wrong) =
                self.jobs.get(&job).and_then(|job| job.judge_end(attempt, deadline, at))
            {
                self.report(job, wrong, audited);
            }
        }
        let touched: BTreeSet<i64> = audited.told.iter().map(|(job, _)| *job).collect();
        for id in touched {
            let Some(job) = self.jobs.get_mut(&id) else { continue };
            match (&job.places[..], job.leaves) {
                ([_], _) => job.leaves = None,
                ([], Some(how)) => {
                    *match how {
                        Leave::Dropped => &mut self.tally.dropped,
                        Leave::Deleted => &mut self.tally.deleted,
                    } += 1;
                    self.jobs.remove(&id);
                    self.gone.insert(id);
                    audited.left.push((id, how));
                }
                ([], None) => self.report(id, Wrong::Lost, audited),
                ([_, _, ..], _) => {
                    let places = self.whereabouts(id);
                    self.report(id, Wrong::InSeveralPlaces(places), audited);
                }
            }
        }
        for (number, lane) in &mut self.lanes {
            if lane.found != lane.counted {
                let (queue, found, counted) = (&lane.queue, lane.found, lane.counted);
                let what = format!(
                    "{found:?} jobs (not failed, failed) left lane {number} of queue {queue}; Awa counts {counted:?}"
                );
                lane.found = counted;
                audited.violations.push(Violation { job: None, wrong: Wrong::Miscounted(what) });
            }
        }
    }

    fn report(&mut self, job: i64, wrong: Wrong, audited: &mut Audited) {
        let before =
            self.jobs.get_mut(&job).is_some_and(|job| std::mem::replace(&mut job.reported, true));
        if !before {
            audited.violations.push(Violation { job: Some(job), wrong });
        }
    }

    fn whereabouts(&self, job: i64) -> String {
        match self.jobs.get(&job) {
            Some(job) => format!("{:?}", job.places),
            None if self.gone.contains(&job) => "it had ended and was gone".to_owned(),
            None => "it was never enqueued".to_owned(),
        }
    }

    /// The counts of a queue according to all transactions so far.
    pub(crate) fn counts(&self, queue: &str) -> QueueCounts {
        let mut counts = QueueCounts::default();
        let is_of_queue = |lane: i64| self.lanes.get(&lane).is_some_and(|lane| lane.queue == queue);
        for job in self.jobs.values().filter(|job| is_of_queue(job.lane)) {
            for place in &job.places {
                *match place {
                    Place::Ready { .. } => &mut counts.available,
                    Place::Deferred { retried: false } => &mut counts.scheduled,
                    Place::Deferred { retried: true } => &mut counts.retryable,
                    Place::Running { .. } => &mut counts.running,
                    Place::Ended { end: End::Completed, .. } => &mut counts.completed,
                    Place::Ended { end: End::Failed, .. } => &mut counts.failed,
                    Place::Ended { end: End::Cancelled, .. } => &mut counts.cancelled,
                } += 1;
            }
        }
        for lane in self.lanes.values().filter(|lane| lane.queue == queue) {
            counts.pruned_other += lane.found.0;
            counts.pruned_failed += lane.found.1;
        }
        counts
    }

    /// Judges the final state, when all jobs should have ended. `enqueued`: jobs that producers know to be enqueued.
    pub(crate) fn finish(&self, enqueued: &[i64]) -> Vec<Violation> {
        let is_there = |job: &i64| self.jobs.contains_key(job) || self.gone.contains(job);
        let missing = enqueued.iter().filter(|job| !is_there(job));
        let missing = missing.map(|&job| Violation { job: Some(job), wrong: Wrong::NotEnqueued });
        let waits =
            |job: &Job| !job.places.iter().all(|place| matches!(place, Place::Ended { .. }));
        let waiting = self.jobs.iter().filter(|(_, job)| !job.reported && waits(job));
        let waiting = waiting.map(|(&job, _)| Violation {
            job: Some(job),
            wrong: Wrong::NotDrained(self.whereabouts(job)),
        });
        missing.chain(waiting).collect()
    }
}

#[cfg(test)]
mod tests;
