//! The enqueue with unique keys, and the barrier between its transaction and the waiting job.

use awa_core::spare::{allows_spare, twin};
use awa_core::{JobId, JobKey, KeptToken, KeyedNewJob, Reply, Step, UniqueEnqueue, Until};

use crate::lock::{Key, Mode, SessionId};
use crate::rows::KeyRow;
use crate::{Done, Mutation, Stop, World};

type Holders = Vec<(JobKey, JobId)>;

impl World {
    /// Applied again after a wait, it starts over with the locks that it has.
    pub(crate) fn enqueue_unique(
        &mut self,
        s: SessionId,
        jobs: &[KeyedNewJob],
        token: Option<&KeptToken>,
        wait_ms: u32,
        shares: bool,
    ) -> Done<UniqueEnqueue> {
        if self.txn(s).repeatable {
            return Ok(UniqueEnqueue::WrongIsolation("repeatable read".to_owned()));
        }
        if let Some(kept) = token
            && !self.take_keys(s, &[kept.token], false)?.is_empty()
            && let Reply::TokenRead(Some((of, jobs))) = self.read_token(s, kept.token)
        {
            return Ok(UniqueEnqueue::Repeated { of, jobs });
        }
        if let ([KeyedNewJob { run_at: None, key: Some((key, until)), .. }], None) = (jobs, token)
            && !matches!(until, Until::For(_))
        {
            self.reserve_position(s, *key);
        }
        let (jobs, also): (Vec<_>, Vec<_>) =
            jobs.iter().map(|job| self.with_period_rows(s, job)).unzip();
        let (holders, busy) = self.take_keys_of(s, &jobs, wait_ms, shares)?;
        let key = |place: usize| jobs[place].key.map(|(key, _)| key);
        let first = |place| key(place).and_then(|own| (0..place).find(|&it| key(it) == Some(own)));
        let holder = |holders: &Holders, row| {
            holders.iter().find(|(held, _)| Some(*held) == row).map(|(_, job)| *job)
        };
        let mut given = Vec::from_iter((0..jobs.len()).map(|place| holder(&holders, key(place))));
        let mut new = Vec::from_iter(0..jobs.len());
        new.retain(|&place| given[place].is_none() && first(place).is_none());

        let periods = Vec::from_iter(new.iter().filter_map(|&place| also[place]));
        if !periods.is_empty() {
            let holders = self.take_keys(s, &periods, false)?;
            new.iter().for_each(|&place| given[place] = holder(&holders, also[place]));
            new.retain(|&place| given[place].is_none());
        }

        let xid = (!new.is_empty()).then(|| self.xid(s));
        if !new.is_empty() {
            let stored = Vec::from_iter(new.iter().map(|&place| jobs[place].clone()));
            for (&place, id) in new.iter().zip(self.store_keyed(s, &stored, &busy)?) {
                given[place] = Some(id);
                if let (Some(row), Some((_, until))) = (also[place], jobs[place].key) {
                    self.hold_key(s, row, until, (id, jobs[place].job.lane));
                }
            }
        }
        let outcome = |place| Some((given[first(place).unwrap_or(place)]?, new.contains(&place)));
        let jobs: Vec<_> = (0..jobs.len()).filter_map(outcome).collect();
        if let Some(kept) = token {
            self.keep_token(s, kept, &jobs.iter().map(|(job, _)| *job).collect::<Vec<_>>());
        }
        Ok(UniqueEnqueue::Done { jobs, xid })
    }

    /// Returns the holders of the jobs' keys, and the keys and twins that are busy.
    fn take_keys_of(
        &mut self,
        s: SessionId,
        jobs: &[KeyedNewJob],
        wait_ms: u32,
        shares: bool,
    ) -> Done<(Holders, Vec<JobKey>)> {
        let wait_ms = if self.mutation == Mutation::SuccessorIsSpare { u32::MAX } else { wait_ms };
        let keys = |is_polled| {
            let is_wanted = |job: &&KeyedNewJob| {
                job.key.is_some_and(|(_, until)| allows_spare(until, wait_ms) == is_polled)
            };
            let jobs = Vec::from_iter(jobs.iter().filter(is_wanted));
            let mut keys = Vec::from_iter(jobs.iter().filter_map(|job| Some(job.key?.0)));
            keys.sort();
            (keys, self.yielded_keys(s, &jobs))
        };
        let ((awaited, awaited_yield), (polled, yielded)) = (keys(false), keys(true));
        let mut holders = self.take_keys_from(s, &awaited, &awaited_yield, shares)?;
        let (held, busy) = self.try_keys(s, polled, &yielded, shares)?;
        holders.extend(held);
        let (held, mut all_busy) =
            self.try_keys(s, busy.iter().copied().map(twin).collect(), &yielded, shares)?;
        holders.extend(held.into_iter().map(|(key, job)| (twin(key), job)));
        if !busy.is_empty() {
            let mut spares = self.txn(s).spares.clone();
            spares.retain(|&(key, spare)| {
                let mut own = jobs.iter().filter(|job| job.key.is_some_and(|(it, _)| it == key));
                !(all_busy.contains(&twin(key)) && own.any(|job| self.yields_to(s, spare, job)))
            });
            holders.extend(spares.iter().filter(|(key, _)| all_busy.contains(&twin(*key))));
            let txn = self.txn(s);
            txn.spares = spares;
            txn.reserved = None;
            txn.has_given_up = true;
        }
        all_busy.extend(busy);
        Ok((holders, all_busy))
    }

    /// Whether PostgreSQL would poll for one of the step's keys before it stores a spare job.
    #[doc(hidden)]
    #[must_use]
    pub fn polls_for_key(&mut self, s: SessionId, step: &Step) -> bool {
        let may_poll = self.is_open(s) && !self.txn(s).has_given_up;
        let is_busy = |(key, until, wait_ms)| {
            may_poll && allows_spare(until, wait_ms) && self.locks.held_by_other(s, &Key::Job(key))
        };
        match step {
            Step::EnqueueUnique { jobs, wait_ms, .. } => jobs
                .iter()
                .filter_map(|job| job.key)
                .any(|(key, until)| is_busy((key, until, *wait_ms))),
            Step::TrackJobs { tracking } => tracking.key.is_some_and(is_busy),
            _ => false,
        }
    }

    /// Takes keys without waiting for them. Returns their holders, and the keys that are busy.
    fn try_keys(
        &mut self,
        s: SessionId,
        mut keys: Vec<JobKey>,
        yielded: &[JobKey],
        shares: bool,
    ) -> Done<(Holders, Vec<JobKey>)> {
        let mut busy = keys.clone();
        busy.retain(|&key| {
            self.locks.held_by_other(s, &Key::Job(key))
                && matches!(self.take_keys_from(s, &[key], yielded, shares), Err(Stop::Waits(_)))
        });
        keys.retain(|key| !busy.contains(key));
        let holders = if keys.is_empty() {
            Vec::new()
        } else {
            self.take_keys_from(s, &keys, yielded, shares)?
        };
        Ok((holders, busy))
    }

    /// A key without a row gets its job's position before any wait. If another producer commits the key meanwhile, the
    /// position stays unused.
    fn reserve_position(&mut self, s: SessionId, key: JobKey) {
        if self.tables.keys.one(&self.view(s), |row| row.key == key).is_some() {
            self.txn(s).reserved = None;
        } else if self.txn(s).reserved.is_none() {
            self.xid(s);
            self.txn(s).reserved = Some(self.draw_position());
        }
    }

    /// Share-locks those of the keys that coalesce jobs.
    pub(crate) fn share_keys(&mut self, s: SessionId, keys: &[JobKey]) -> Done<()> {
        for key in keys {
            let coalesces =
                |row: &KeyRow| row.key == *key && matches!(row.until, "started" | "turn");
            if self.tables.keys.one(&self.view(s), coalesces).is_some() {
                self.locks.take(s, Key::Sharers(*key), Mode::Share).map_err(Stop::Waits)?;
            }
        }
        Ok(())
    }

    pub(crate) fn await_producers(&mut self, s: SessionId, key: JobKey, job: JobId) -> Done<Reply> {
        let row = |key| self.tables.keys.one(&self.view(s), |row| row.key == key);
        let is_holder = row(key).is_some_and(|row| row.job == Some(job));
        let awaits_twin = row(twin(key))
            .is_some_and(|row| row.job == Some(job) || row.until == "started" && is_holder);
        let mut locked = Ok(());
        if awaits_twin && self.mutation != Mutation::TwinNotAwaited {
            locked = self.await_row(s, twin(key));
        }
        if is_holder {
            locked = locked.and_then(|()| self.lock_row(s, key));
        }
        self.bounded(s, locked)
    }

    /// Waits until nobody else has locked or shares the key.
    fn await_row(&self, s: SessionId, key: JobKey) -> Done<()> {
        let both = [Key::Job(key), Key::Sharers(key)];
        let on: Vec<_> =
            both.iter().flat_map(|lock| self.locks.in_way(s, lock, Mode::Exclusive)).collect();
        if on.is_empty() { Ok(()) } else { Err(Stop::Waits(on)) }
    }

    /// Both locks are one row lock, so neither is held while waiting for the other.
    pub(super) fn lock_row(&mut self, s: SessionId, key: JobKey) -> Done<()> {
        self.await_row(s, key)?;
        self.lock(s, Key::Job(key))?;
        self.lock(s, Key::Sharers(key))
    }
}
