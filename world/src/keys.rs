//! Unique keys, and the jobs that hold them.

mod periods;
mod rerun;
mod unique;
mod yielding;

use awa_core::spare::twin;
use awa_core::{
    Instant, JobId, JobKey, JobState, KeptToken, KeyHolder, KeyedNewJob, LaneId, Location, Receipt,
    ReceiptId, Refusal, Reply, RetakenKey, Slot, Snapshot, TerminalRef, ToldJob, Until, Xid,
    limits,
};

use super::attempt::CLAIMS;
use super::job::{Found, PLACES, hydrate};
use super::lock::{Key, Mode, Rel, SessionId};
use super::rows::{Done as Ended, HeldKey, KeyRow, RequestRow};
use super::table::View;
use super::{Done, Mutation, Stop, World};

/// Which jobs a search for the holders of keys finds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Asked {
    /// Those that keep others from getting the key.
    Held,
    /// Also those that run and have given it free.
    Runs,
    /// Also those that have ended and can be retried.
    Again,
}

fn keys_read(keys: Vec<(JobId, JobKey, Option<JobId>)>) -> Reply {
    let keys = keys.into_iter().map(|(job, key, holder)| RetakenKey {
        job,
        key,
        holder: holder.map_or(KeyHolder::Nobody, KeyHolder::Job),
    });
    Reply::KeysRetaken(keys.collect())
}

impl World {
    pub(crate) fn find_holders(&mut self, s: SessionId, keys: &[JobKey]) -> Done<Reply> {
        self.pass(s)?;
        Ok(Reply::HoldersFound(self.holders(self.view(s), &self.rows_of(s, keys), Asked::Runs)))
    }

    fn holders(&self, mut view: View, keys: &[JobKey], asked: Asked) -> Vec<(JobKey, JobId)> {
        if self.mutation == Mutation::KeyWinnerBelieved {
            view.snapshot = everything();
        }
        let rows = || self.tables.keys.seen(&view).filter(|row| keys.contains(&row.key));
        let mut jobs: Vec<JobId> = rows().filter_map(|row| row.job).collect();
        jobs.sort();
        let places = self.places_of(&view, &|job| jobs.binary_search(&job).is_ok());
        let runs = |row: &KeyRow| row.turn.and_then(|turn| self.job_of(&view, turn));
        let held = rows().filter(|row| self.is_held(row, &places, asked, runs(row)));
        let mut holders: Vec<_> = held.filter_map(|row| Some((row.key, row.job?))).collect();
        holders.sort();
        holders
    }

    /// Whether the job holds its key now.
    fn is_held(&self, row: &KeyRow, places: &[Found], asked: Asked, runs: Option<JobId>) -> bool {
        if let Some(free_at) = row.free_at {
            return free_at > self.now;
        }
        places.iter().filter(|found| Some(found.job) == row.job).any(|found| match found.at {
            Location::Ready(at) | Location::Running(at)
                if self.mutation == Mutation::KeyHolderSoughtAtFirstPosition
                    && at.lane_seq.0 != found.job.0 =>
            {
                false
            }
            Location::Ready(_) | Location::Deferred { .. } | Location::Running(_)
                if row.until == "newest" && asked == Asked::Held =>
            {
                false
            }
            Location::Ready(_) | Location::Deferred { .. } => true,
            Location::Running(_) if asked == Asked::Held && row.until == "turn" => {
                runs != row.job && self.mutation != Mutation::TurnKeyFreedByClaim
            }
            Location::Running(_) => row.until == "done" || asked != Asked::Held,
            Location::Terminal { state, .. } => {
                asked == Asked::Again && state != JobState::Completed
            }
            Location::Compact(_) => false,
        })
    }

    /// Waits for those who have locked tables, and locks none.
    fn pass(&self, s: SessionId) -> Done<()> {
        for rel in PLACES {
            for slot in self.slots_with(*rel) {
                let on = self.locks.in_way(s, &Key::Child(*rel, slot), Mode::AccessShare);
                if !on.is_empty() {
                    return Err(Stop::Waits(on));
                }
            }
        }
        Ok(())
    }

    /// Applied again after a wait, it looks again, as each statement of the SQL function does.
    pub(super) fn take_keys(
        &mut self,
        s: SessionId,
        keys: &[JobKey],
        shares: bool,
    ) -> Done<Vec<(JobKey, JobId)>> {
        self.take_keys_from(s, keys, &[], shares)
    }

    /// Treats the keys that are `yielded` as free.
    fn take_keys_from(
        &mut self,
        s: SessionId,
        keys: &[JobKey],
        yielded: &[JobKey],
        shares: bool,
    ) -> Done<Vec<(JobKey, JobId)>> {
        let kept = Vec::from_iter(keys.iter().copied().filter(|key| !yielded.contains(key)));
        if shares && self.mutation != Mutation::HeldKeyNotShared {
            self.share_keys(s, keys)?;
        }
        self.pass(s)?;
        if self.mutation == Mutation::KeySoughtBeforeWait {
            self.keep_now(s);
        }
        let held = self.holders(self.view(s), &kept, Asked::Held);
        let is_held = |key: &JobKey| held.iter().any(|(held, _)| held == key);
        for key in keys.iter().filter(|key| !is_held(key)) {
            self.lock(s, Key::Job(*key))?;
        }
        let view = self.view_of_claim(s);
        Ok(self.holders(view, &kept, Asked::Held))
    }

    pub(crate) fn enqueue_keyed(
        &mut self,
        s: SessionId,
        jobs: &[KeyedNewJob],
        token: Option<&KeptToken>,
    ) -> Done<Reply> {
        let given = self.store_keyed(s, jobs, &[])?;
        if let Some(token) = token {
            self.keep_token(s, token, &given);
        }
        Ok(Reply::KeyedEnqueued { jobs: given, xid: self.xid(s) })
    }

    /// Enqueues jobs, and gives them their keys or else the twins, unless those are `busy`.
    pub(super) fn store_keyed(
        &mut self,
        s: SessionId,
        jobs: &[KeyedNewJob],
        busy: &[JobKey],
    ) -> Done<Vec<JobId>> {
        let held = |keyed: &KeyedNewJob| {
            let (key, until) = keyed.key?;
            Some((key, held_until(until))).filter(|(_, until)| KEY_STATES.contains(until))
        };
        let now = jobs.iter().filter(|keyed| keyed.run_at.is_none());
        let now = now.map(|keyed| (&keyed.job, held(keyed)));
        let later = jobs.iter().filter_map(|keyed| Some((&keyed.job, keyed.run_at?, held(keyed))));
        // Only the first can wait, and then nothing was written.
        let mut ready = self.enqueue(s, None, now)?.into_iter();
        let mut deferred = self.defer(s, later)?.into_iter();
        let mut given = Vec::new();
        for KeyedNewJob { job, run_at, key } in jobs {
            let id = if run_at.is_none() { ready.next() } else { deferred.next() };
            given.extend(id);
            let (Some(id), Some((key, until))) = (id, key) else { continue };
            match [*key, twin(*key)].into_iter().find(|key| !busy.contains(key)) {
                Some(free) => self.hold_key(s, free, *until, (id, job.lane)),
                None => self.txn(s).spares.push((*key, id)),
            }
        }
        Ok(given)
    }

    pub(super) fn keep_token(&mut self, s: SessionId, kept: &KeptToken, given: &[JobId]) {
        let KeptToken { token, of, told } = kept;
        let id = |told: &ToldJob| match told {
            ToldJob::New(place) => given[*place],
            ToldJob::Exists(job) => *job,
        };
        let jobs: Vec<_> = told.iter().map(id).collect();
        let free_at = Some(self.now.after(limits::TOKEN_LASTS.into()));
        let (job, call) = (jobs.first().copied(), Some((*of, jobs)));
        let (lane, turn) = (None, None);
        self.set_key(s, KeyRow { key: *token, job, lane, until: "time", free_at, turn, call });
    }

    fn set_key(&mut self, s: SessionId, row: KeyRow) {
        let (view, by) = (self.view(s), self.xid(s));
        self.tables.keys.take(&view, by, |known| known.key == row.key);
        self.tables.keys.insert(by, row);
    }

    pub(crate) fn read_token(&self, s: SessionId, token: JobKey) -> Reply {
        let known = |row: &KeyRow| row.key == token && row.free_at > Some(self.now);
        Reply::TokenRead(self.tables.keys.one(&self.view(s), known).and_then(|row| row.call))
    }

    fn hold_key(&mut self, s: SessionId, key: JobKey, until: Until, of: (JobId, LaneId)) {
        let free_at = match until {
            Until::Started | Until::InTurn | Until::Replaced | Until::Done => None,
            Until::For(period) => Some(self.end_of_row(key, period.into())),
            Until::Forever => Some(Instant::LAST),
        };
        self.give_key(s, key, (held_until(until), free_at), of);
    }

    fn give_key(
        &mut self,
        s: SessionId,
        key: JobKey,
        (until, free_at): (&'static str, Option<Instant>),
        of: (JobId, LaneId),
    ) {
        let (job, lane) = (Some(of.0), Some(of.1));
        let known = self.tables.keys.one(&self.view(s), |row| row.key == key);
        let forgets = self.mutation == Mutation::TurnForgottenByProducer;
        let turn = known.and_then(|row| row.turn).filter(|_| !forgets);
        self.set_key(s, KeyRow { key, job, lane, until, free_at, turn, call: None });
    }

    /// Locks the keys of ended jobs, and finds those that others have. Waits for prunes, and for nobody who has a key.
    /// The jobs that a retry gives their keys again, each with its key and the job that holds that.
    fn retry_keys(
        &self,
        s: SessionId,
        rows: &[TerminalRef],
    ) -> Vec<(JobId, JobKey, Option<JobId>)> {
        let row = |d: &Ended| TerminalRef { job: d.job, lane: d.lane, lane_seq: d.seq };
        self.with_holders(s, self.ended_keys(s, |d| rows.contains(&row(d))))
    }

    fn ended_keys(&self, s: SessionId, is_named: impl Fn(&Ended) -> bool) -> Vec<(JobId, JobKey)> {
        let view = self.view(s);
        let bodies = self.bodies(&view);
        let key = |d: &Ended| hydrate(&bodies, d).and_then(|body| body.key);
        let keyed = self.tables.done.seen(&view).filter(|d| is_named(d));
        keyed.filter_map(|d| Some((d.job, key(d)?.0))).collect()
    }

    fn with_holders(
        &self,
        s: SessionId,
        mut keyed: Vec<(JobId, JobKey)>,
    ) -> Vec<(JobId, JobKey, Option<JobId>)> {
        let view = self.view(s);
        keyed.sort();
        keyed.dedup();
        let with_holder = |(job, key)| {
            let is_newest = |row: &KeyRow| row.key == key && row.until == "newest";
            let asked = if self.tables.keys.one(&view, is_newest).is_some() {
                Asked::Again
            } else {
                Asked::Held
            };
            (job, key, self.holders(self.view(s), &[key], asked).first().map(|(_, holder)| *holder))
        };
        keyed.into_iter().map(with_holder).collect()
    }

    pub(crate) fn survey_keys(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Done])?;
        self.pass(s)?;
        let view = self.view(s);
        let is_named =
            |d: &Ended| d.state != awa_core::JobState::Completed && jobs.contains(&d.job);
        let mut keyed = self.ended_keys(s, is_named);
        for &job in jobs {
            let key = self.restorable(&view, job).and_then(|(_, _, body)| body.key);
            keyed.extend(key.map(|(key, _)| (job, key)));
        }
        Ok(keys_read(self.with_holders(s, keyed)))
    }

    pub(crate) fn retake_keys(&mut self, s: SessionId, rows: &[TerminalRef]) -> Done<Reply> {
        self.read(s, &[Rel::Done, Rel::Ready])?;
        let mut keys = self.retake(s, self.retry_keys(s, rows))?;
        for key in &mut keys {
            if matches!(key.holder, KeyHolder::Job(holder) if self.is_to_end(s, holder)) {
                key.holder = KeyHolder::Undecided;
            }
        }
        Ok(Reply::KeysRetaken(keys))
    }

    /// Locks those of the keys that have no holder.
    fn retake(
        &mut self,
        s: SessionId,
        keys: Vec<(JobId, JobKey, Option<JobId>)>,
    ) -> Done<Vec<RetakenKey>> {
        for slot in self.slots_with(Rel::Done) {
            self.write(s, &[Rel::Done], slot)?;
        }
        self.pass(s)?;
        let mut retaken = Vec::new();
        for (job, key, held) in keys {
            let holder = if self.mutation == Mutation::RetryIgnoresKeys {
                KeyHolder::Nobody
            } else if let Some(holder) = held {
                KeyHolder::Job(holder)
            } else if self.locks.held_by_other(s, &Key::Job(key)) {
                KeyHolder::Undecided
            } else {
                self.lock(s, Key::Job(key))?;
                KeyHolder::Nobody
            };
            retaken.push(RetakenKey { job, key, holder });
        }
        Ok(retaken)
    }

    /// Whether somebody has asked for the job to be cancelled.
    pub(crate) fn is_to_end(&self, s: SessionId, job: JobId) -> bool {
        let view = self.view(s);
        let cancels =
            |request: &RequestRow| request.job == job && request.asked != awa_core::Asked::Retry;
        self.tables.cancels.seen(&view).any(|cancel| cancel.receipt.job == job)
            || self.tables.requests.seen(&view).any(cancels)
    }

    /// Has a job that was retried hold its key again.
    pub(crate) fn hold_again(&mut self, s: SessionId, (key, until): HeldKey, of: (JobId, LaneId)) {
        self.give_key(s, key, (until, None), of);
    }

    pub(crate) fn take_turn(
        &mut self,
        s: SessionId,
        key: JobKey,
        of: &Receipt,
        replaced: bool,
    ) -> Done<Reply> {
        if self.mutation == Mutation::TurnSoughtBeforeWait {
            self.keep_now(s);
        }
        let mut latest = self.view(s);
        let believes = self.mutation == Mutation::TurnNewestBelieved;
        if believes {
            latest.snapshot = everything();
        }
        let known = self.tables.keys.one(&latest, |row| row.key == key);
        let newest = known.and_then(|row| row.job);
        if replaced && newest.is_some_and(|newest| newest != of.job) {
            return Ok(Reply::TurnTaken { taken: false, newest });
        }
        if !believes {
            self.lock(s, Key::Job(key))?;
        }
        self.read(s, CLAIMS)?;
        let known = self.tables.keys.one(&latest, |row| row.key == key);
        let newest = known.as_ref().and_then(|row| row.job);
        let view = self.view_of_claim(s);
        let is_open = |turn| turn != (of.claim_slot, of.id()) && self.job_of(&view, turn).is_some();
        let busy = known.as_ref().and_then(|row| row.turn).is_some_and(is_open);
        let is_own_open = self.job_of(&view, (of.claim_slot, of.id())).is_some();
        let taken = is_own_open && !busy && (!replaced || newest == Some(of.job));
        let is_own_twin = |row: &KeyRow| row.key == twin(key) && row.job == Some(of.job);
        if taken
            && !replaced
            && let Some(row) = self.tables.keys.one(&latest, is_own_twin)
        {
            if self.mutation != Mutation::TwinNotAwaited && self.lock_row(s, row.key).is_err() {
                return Err(Stop::Refused(Refusal::LockTimeout));
            }
            self.set_key(s, KeyRow { turn: Some((of.claim_slot, of.id())), ..row });
        }
        if taken || known.is_none() {
            let (job, lane, until, free_at) = (None, None, "done", None);
            let made = KeyRow { key, job, lane, until, free_at, turn: None, call: None };
            let turn = taken.then_some((of.claim_slot, of.id()));
            self.set_key(s, KeyRow { turn, ..known.unwrap_or(made) });
        }
        Ok(Reply::TurnTaken { taken, newest })
    }

    /// The job of an attempt, if that is open.
    fn job_of(&self, view: &View, (slot, receipt): (Slot, ReceiptId)) -> Option<JobId> {
        let job = self.claim_of(view, slot, receipt)?.1.job;
        (!self.closed(view).contains(&receipt)).then_some(job)
    }

    pub(crate) fn free_keys(&mut self, s: SessionId, keys: &[JobKey]) -> Done<Reply> {
        let mut freed = Vec::new();
        let rows = self.rows_of(s, keys);
        // All locks come first, because a wait repeats the step.
        for key in keys.iter().chain(&rows) {
            self.lock(s, Key::Job(*key))?;
        }
        for key in &rows {
            let is_held = |row: &KeyRow| row.key == *key && row.free_at > Some(self.now);
            let row = self.tables.keys.one(&self.view(s), is_held).filter(|row| row.call.is_none());
            if let Some(row) = row {
                freed.extend(row.job.map(|job| (*key, job)));
                self.set_key(s, KeyRow { until: "done", free_at: None, ..row });
            }
        }
        freed.sort();
        Ok(Reply::HoldersFound(freed))
    }

    pub(crate) fn forget_keys(
        &mut self,
        s: SessionId,
        after: Option<JobKey>,
        limit: i64,
    ) -> Done<Reply> {
        self.pass(s)?;
        let view = self.view(s);
        let places = self.places(&view);
        let mut page: Vec<KeyRow> =
            self.tables.keys.seen(&view).filter(|row| Some(row.key) > after).cloned().collect();
        page.sort_by_key(|row| row.key);
        page.truncate(limit as usize);
        let last = page.last().filter(|_| page.len() as i64 == limit).map(|row| row.key);
        // Failed and cancelled jobs can be retried.
        let may_run = |found: &Found| found.state != JobState::Completed;
        page.retain(|row| {
            let lives = match row.free_at {
                Some(free_at) => free_at > self.now,
                None => places.iter().any(|f| Some(f.job) == row.job && may_run(f)),
            };
            let runs = row.turn.is_some_and(|turn| self.job_of(&view, turn).is_some())
                && self.mutation != Mutation::TurnForgottenWithKey;
            let is_locked = |key| self.locks.held_by_other(s, &key);
            !lives && !runs && !is_locked(Key::Job(row.key)) && !is_locked(Key::Sharers(row.key))
        });
        for row in &page {
            self.lock(s, Key::Job(row.key))?;
            let by = self.xid(s);
            self.tables.keys.take(&view, by, |known| known == row);
        }
        Ok(Reply::KeysForgotten { forgotten: page.len() as i64, last })
    }
}

/// The ways to hold a key that hinder a retry.
pub(super) const KEY_STATES: [&str; 3] = ["started", "turn", "done"];

/// The word of the table of keys for how a key is held.
const fn held_until(until: Until) -> &'static str {
    match until {
        Until::Started => "started",
        Until::InTurn => "turn",
        Until::Replaced => "newest",
        Until::Done => "done",
        Until::For(_) | Until::Forever => "time",
    }
}

/// A snapshot that shows rows of open transactions, too, which no server has.
const fn everything() -> Snapshot {
    Snapshot { xmin: Xid(u64::MAX), xmax: Xid(u64::MAX), open: Vec::new() }
}
