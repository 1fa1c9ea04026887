//! Watches, wake-ups and the sweep of promises.

use std::collections::BTreeSet;

use awa_core::limits::RUN_AT_MAX;
use awa_core::promise::{DuePromise, PromiseKind, PromiseOutcome, Watch};
use awa_core::{Instant, JobId, JobState, Reply, RunLease, Span};

use crate::job::PLACES;
use crate::lock::{Key, Mode, SessionId};
use crate::rows::{Deferred, Link, PromiseRow};
use crate::table::View;
use crate::{Done, Mutation, World};

fn is_watch_of(link: &Link, job: JobId) -> bool {
    matches!(link, Link::Watch(watch) if watch.job == job)
}

impl World {
    pub(super) fn watches<'a>(&'a self, view: &'a View) -> impl Iterator<Item = &'a Watch> {
        self.tables.links.seen(view).filter_map(|link| match link {
            Link::Watch(watch) => Some(watch),
            _ => None,
        })
    }

    /// The watch of a deferred job that is suspended.
    pub(crate) fn suspension(&self, view: &View, d: &Deferred) -> Option<Watch> {
        let may_be =
            d.attempted_at.is_some() || d.run_at > RUN_AT_MAX.before(Span::from_secs(86_400));
        let is_own = |w: &&Watch| w.job == d.job && w.run_lease == Some(d.run_lease);
        (may_be && d.state == JobState::Scheduled && d.parked.is_none())
            .then(|| self.watches(view).find(is_own).cloned())?
    }

    pub(crate) fn has_wake_ups(&self, view: &View) -> bool {
        self.tables.links.seen(view).any(|link| matches!(link, Link::WakeUp(..)))
    }

    pub(crate) fn has_watched_wake_ups(&self, view: &View) -> bool {
        let others = self.watches(view).flat_map(|w| &w.others).map(|(job, _)| *job);
        let watched: BTreeSet<_> = self.watches(view).map(|w| w.on_job).chain(others).collect();
        self.tables.links.seen(view).any(|link| match link {
            Link::WakeUp(_, jobs) => jobs.iter().any(|job| watched.contains(job)),
            _ => false,
        })
    }

    pub(crate) fn has_reviews(&self, view: &View) -> bool {
        self.tables.promises.seen(view).any(|row| row.check_at.is_some_and(|at| at <= self.now))
    }

    pub(crate) fn check_watches(&self, s: SessionId, on: &[JobId]) -> Reply {
        let view = self.view(s);
        let is_watched =
            self.watches(&view).any(|w| on.contains(&w.on_job) && w.on_name.is_empty());
        let is_among_others =
            self.watches(&view).flat_map(|w| &w.others).any(|(job, _)| on.contains(job));
        Reply::WatchesChecked { is_watched, is_among_others }
    }

    /// Stands in for a row's address, which tells equal wake-ups apart: its writer, and a number that none of its rows has.
    pub(crate) fn number_wake_up(&self, s: SessionId) -> (SessionId, u32) {
        let numbers = self.tables.links.versions().filter_map(|link| match link {
            Link::WakeUp((by, number), _) if *by == s => Some(number + 1),
            _ => None,
        });
        (s, numbers.max().unwrap_or(0))
    }

    /// Appends the wake-up of a watch.
    pub(crate) fn append_wake_up(&mut self, s: SessionId, jobs: &[JobId]) -> Reply {
        if self.mutation != Mutation::WatchWithoutWakeUp {
            self.link(s, Link::WakeUp(self.number_wake_up(s), jobs.to_vec()));
        }
        Reply::Executed
    }

    pub(crate) fn store_watches(&mut self, s: SessionId, watches: &[Watch]) -> Done<Reply> {
        watches.iter().try_for_each(|watch| self.lock(s, Key::Watch(watch.job)))?;
        for watch in watches {
            let (by, view) = (self.xid(s), self.view(s));
            self.tables.links.take(&view, by, |link| is_watch_of(link, watch.job));
            self.tables.links.insert(by, Link::Watch(watch.clone()));
        }
        Ok(Reply::Executed)
    }

    /// Returns the jobs, and whether the limit was reached.
    pub(crate) fn take_wake_ups(&mut self, s: SessionId, limit: i64) -> Done<(Vec<JobId>, bool)> {
        let view = self.view(s);
        let all = self.tables.links.seen(&view).filter(|link| matches!(link, Link::WakeUp(..)));
        let all: Vec<_> = all.cloned().collect();
        let (mut jobs, mut taken) = (BTreeSet::new(), Vec::new());
        for link in &all {
            let Link::WakeUp(address, of) = link else { continue };
            if (taken.len() as i64) < limit && self.lock(s, Key::WakeUp(*address)).is_ok() {
                taken.push(link);
                jobs.extend(of);
            }
        }
        let is_due = |(job, name): &&(JobId, String)| {
            jobs.contains(job)
                && self.promise(&view, *job, name).is_some_and(|row| row.promise.outcome.is_some())
        };
        let redirect = |watch: &Watch| {
            let (job, name) = watch.others.iter().find(is_due)?;
            Some(Watch::new(watch.job, watch.run_lease, *job, name))
        };
        let redirected: Vec<_> = self.watches(&view).filter_map(redirect).collect();
        self.store_watches(s, &redirected)?;
        if !taken.is_empty() {
            let by = self.xid(s);
            self.tables.links.take(&view, by, |link| taken.contains(&link));
        }
        Ok((Vec::from_iter(jobs), taken.len() as i64 == limit))
    }

    pub(crate) fn lock_watches(&mut self, s: SessionId, on: &[JobId], limit: i64) -> Reply {
        let view = self.view(s);
        let is_due = |w: &&Watch| {
            let row =
                on.contains(&w.on_job).then(|| self.promise(&view, w.on_job, &w.on_name)).flatten();
            row.is_some_and(|PromiseRow { promise: p, .. }| {
                p.outcome.is_some() || p.kind == PromiseKind::Batch && w.job == w.on_job
            })
        };
        let due: Vec<_> = self.watches(&view).filter(is_due).cloned().collect();
        let mut locked = Vec::new();
        for watch in due.into_iter().take(limit as usize) {
            let is_free = self.lock(s, Key::Watch(watch.job)).is_ok()
                && (watch.run_lease.is_some()
                    || self.lock(s, Key::Promise(watch.job, String::new())).is_ok());
            if is_free || self.mutation != Mutation::SkippedWatchForgotten {
                let Watch { job, run_lease, on_job, on_name, .. } = watch;
                locked.push((Watch::new(job, run_lease, on_job, &on_name), is_free));
            }
        }
        Reply::WatchesLocked(locked)
    }

    pub(crate) fn find_open_needs(&self, s: SessionId, after: &[(JobId, JobId)]) -> Reply {
        let view = self.view(s);
        let next = |(job, after): &(JobId, JobId)| {
            let open = self.parents(&view, *job).into_iter().filter(|p| p.outcome.is_none());
            Some((*job, open.map(|p| p.job).min_by_key(|need| (need <= after, *need))?))
        };
        Reply::NeedsFound(after.iter().filter_map(next).collect())
    }

    pub(super) fn is_deferred_with(
        &self,
        view: &View,
        job: JobId,
        lease: Option<RunLease>,
    ) -> bool {
        let is_any = self.mutation == Mutation::ResumesAnyLease && lease.is_some();
        self.tables
            .deferred
            .seen(view)
            .any(|d| d.job == job && d.parked.is_none() && (is_any || Some(d.run_lease) == lease))
    }

    /// A row that another session holds may be replaced by the time that session ends, and PostgreSQL's delete then misses it.
    /// The World skips it instead of waiting, which leaves the same work to `DropWatches`.
    pub(crate) fn resume_jobs(&mut self, s: SessionId, jobs: &[(JobId, RunLease)]) -> Done<Reply> {
        let mut moved = Vec::new();
        for (job, lease) in jobs {
            let is_held = self.locks.held_by_other(s, &Key::Deferred(*job));
            if !is_held
                && self.is_deferred_with(&self.view(s), *job, Some(*lease))
                && let Reply::Moved(promoted) = self.promote_job(s, *job)?
            {
                moved.extend(promoted);
            }
        }
        Ok(Reply::Moved(moved))
    }

    pub(crate) fn drop_watches(&mut self, s: SessionId, jobs: &[JobId]) -> Reply {
        let (by, view) = (self.xid(s), self.view(s));
        let searches = self.mutation != Mutation::MissedResumeForgotten;
        let remains = |w: &&Watch| {
            searches && jobs.contains(&w.job) && self.is_deferred_with(&view, w.job, w.run_lease)
        };
        let kept: Vec<_> = self.watches(&view).filter(remains).cloned().collect();
        let is_dropped = |link: &Link| matches!(link, Link::Watch(w) if jobs.contains(&w.job) && !kept.contains(w));
        self.tables.links.take(&view, by, is_dropped);
        Reply::JobsFound(Vec::from_iter(kept.iter().map(|w| w.on_job).collect::<BTreeSet<_>>()))
    }

    pub(crate) fn lock_due_promises(&mut self, s: SessionId, limit: i64) -> Done<Reply> {
        self.read(s, PLACES)?;
        let view = self.view(s);
        let is_due = |row: &&PromiseRow| row.check_at.is_some_and(|at| at <= self.now);
        let rows: Vec<_> = self.tables.promises.seen(&view).filter(is_due).cloned().collect();
        let mut due = Vec::new();
        for row in rows {
            let PromiseRow { promise, settled_at, .. } = &row;
            let keys = [Key::Registration(promise.job), Key::Promise(promise.job, String::new())];
            let is_held =
                keys.iter().any(|key| !self.locks.in_way(s, key, Mode::Exclusive).is_empty());
            if is_held || due.len() as i64 == limit {
                continue;
            }
            keys.into_iter().try_for_each(|key| self.lock(s, key))?;
            let is_ignored = promise.outcome == Some(PromiseOutcome::Completed)
                || self.mutation == Mutation::SweepIgnoresRetries && promise.outcome.is_some();
            let place = self.places_of(&view, &|job| job == promise.job && !is_ignored).pop();
            let is_batch = promise.kind == PromiseKind::Batch;
            let state =
                place.map(|place| place.state).or_else(|| self.state_while_repairable(&view, &row));
            let mut review = DuePromise::new(promise.job, is_batch, *settled_at, state);
            review.watches = self.watches(&view).find(|w| w.job == promise.job).map(|w| w.on_job);
            review.is_tracked = promise.handle.is_some();
            due.push(review);
        }
        Ok(Reply::DuePromisesLocked { now: (!due.is_empty()).then_some(self.now), due })
    }

    pub(crate) fn expire_promises(&mut self, s: SessionId, jobs: &[JobId]) -> Reply {
        let (by, view) = (self.xid(s), self.view(s));
        let needed = self.tables.links.seen(&view).filter_map(|link| match link {
            Link::Need { on, .. } => Some(*on),
            _ => None,
        });
        let mut parents = jobs.to_vec();
        parents.retain(|job| self.has_open_descendant(&view, *job, 0));
        let needed: BTreeSet<_> = needed.chain(parents.iter().copied()).collect();
        let is_batch = |job| {
            self.promise(&view, job, "").is_some_and(|row| row.promise.kind == PromiseKind::Batch)
        };
        let gone: Vec<_> =
            jobs.iter().filter(|job| !(needed.contains(job) && is_batch(**job))).collect();
        self.tables.links.take(&view, by, |link| match link {
            Link::Need { job, child: Some(_), .. } if parents.contains(job) => false,
            Link::Need { job, .. } => gone.contains(&job),
            Link::Hook { job, .. } | Link::Watch(Watch { job, .. }) => jobs.contains(job),
            Link::WakeUp(..) => false,
        });
        self.tables.promises.take(&view, by, |PromiseRow { promise: p, .. }| {
            let is_evidence =
                parents.contains(&p.job) && matches!(p.kind, PromiseKind::Step | PromiseKind::Wait);
            jobs.contains(&p.job) && !is_evidence && !(p.name.is_empty() && needed.contains(&p.job))
        });
        for job in jobs {
            let row = self.promise(&self.view(s), *job, "");
            if let Some(row) = row.filter(|row| row.body.is_some() || row.kept_body.is_some()) {
                self.put_promise(s, PromiseRow { body: None, kept_body: None, ..row });
            }
        }
        Reply::Executed
    }

    pub(crate) fn postpone_reviews(&mut self, s: SessionId, until: &[(JobId, Instant)]) -> Reply {
        for (job, at) in until {
            if let Some(row) = self.promise(&self.view(s), *job, "") {
                self.put_promise(s, PromiseRow { check_at: Some(*at), ..row });
            }
        }
        Reply::Executed
    }
}
