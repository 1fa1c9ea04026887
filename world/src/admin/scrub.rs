//! Removes the data that deleted jobs leave in other rows.

use std::collections::BTreeSet;

use awa_core::ops::ERASED_ERROR;
use awa_core::promise::{PromiseKind, PromiseOutcome};
use awa_core::{JobId, JobState, KindTimes, Reply};

use crate::flow::sha256::sha256;
use crate::json::{Json, member_text, printed, quoted};
use crate::lock::{Key, Rel, SessionId};
use crate::rows::{Link, PromiseRow};
use crate::table::View;
use crate::{Done, Mutation, World};

/// No user's address has a control character.
const ERASED_ADDRESS_START: char = '\u{1f}';
const ERASED_REPORT: &str = "(erased with a job of this kind)";
const MARKER_END: &str = "\thandled";

fn erased_name(name: &str) -> String {
    format!("erased:{}", sha256(name))
}

/// The address that a discarded job holds instead of `address`.
pub(crate) fn erased_address(address: &str) -> String {
    if address.starts_with(ERASED_ADDRESS_START) {
        return address.to_owned();
    }
    format!("{ERASED_ADDRESS_START}{}", erased_name(address))
}

/// A marker's value without anything but the waits that it lists as dropped.
fn erased_marker(value: &str) -> String {
    let Some(Json::Map(members)) = Json::parse(value) else { return "{}".to_owned() };
    let waits = members.iter().filter_map(|(quoted_name, job)| {
        let job = job.to_string();
        let name = member_text(&format!(r#"{{"name":{quoted_name}}}"#), "name")?;
        let is_wait = job == "null" || job.parse::<f64>().is_ok();
        is_wait.then(|| format!("{}:{job}", quoted(&erased_name(&name))))
    });
    printed(&format!("{{{}}}", Vec::from_iter(waits).join(",")))
}

impl World {
    /// Scrubs jobs that the transaction has deleted from the history. `failed_kinds` has the kinds of those with a failed attempt.
    pub(crate) fn scrub_deleted(
        &mut self,
        s: SessionId,
        mut jobs: BTreeSet<JobId>,
        failed_kinds: BTreeSet<String>,
    ) -> Done<()> {
        self.lock_registrations(s, &jobs)?;
        let view = self.view(s);
        jobs.retain(|job| !self.tables.done.seen(&view).any(|d| d.job == *job));
        self.scrub(s, &jobs, failed_kinds)
    }

    pub(crate) fn scrub_remains(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        let mut gone = self.lock_registrations(s, &jobs.iter().copied().collect())?;
        for stored in self.found(s, |found| jobs.contains(&found.job))? {
            gone.remove(&stored.job);
        }
        self.scrub(s, &gone, BTreeSet::new())?;
        Ok(Reply::JobsFound(gone.into_iter().collect()))
    }

    pub(crate) fn drop_hooks(&mut self, s: SessionId, jobs: &[JobId]) -> Reply {
        let by = self.xid(s);
        let view = self.view(s);
        let is_dropped = |link: &Link| matches!(link, Link::Hook { job, .. } if jobs.contains(job));
        self.tables.links.take(&view, by, is_dropped);
        Reply::Executed
    }

    /// Returns those of the jobs that have a registration.
    fn lock_registrations(
        &mut self,
        s: SessionId,
        jobs: &BTreeSet<JobId>,
    ) -> Done<BTreeSet<JobId>> {
        let view = self.view(s);
        let is_registered = |job: &JobId| self.is_registered_as(&view, *job, PromiseKind::Job);
        let registered = BTreeSet::from_iter(jobs.iter().copied().filter(is_registered));
        for &job in &registered {
            self.lock(s, Key::Registration(job))?;
            self.lock(s, Key::Promise(job, String::new()))?;
        }
        Ok(registered)
    }

    fn is_registered_as(&self, view: &View, id: JobId, kind: PromiseKind) -> bool {
        self.promise(view, id, "").is_some_and(|row| row.promise.kind == kind)
    }

    fn scrub(
        &mut self,
        s: SessionId,
        jobs: &BTreeSet<JobId>,
        mut failed_kinds: BTreeSet<String>,
    ) -> Done<()> {
        if jobs.is_empty() {
            return Ok(());
        }
        let by = self.xid(s);
        let view = self.view(s);
        let is_own = |job| jobs.contains(job) || self.mutation == Mutation::ScrubBlanksOtherJobs;
        let mut rows =
            Vec::from_iter(self.tables.ready.seen(&view).filter(|r| is_own(&r.job)).cloned());
        if self.mutation == Mutation::ScrubMissesEarlierRows {
            rows = Vec::from_iter(rows.into_iter().max_by_key(|row| row.seq));
        }
        for row in &rows {
            self.write(s, &[Rel::Ready], row.at.slot)?;
            if row.run_lease.0 > 0 || !self.journal(&view, row.job).is_empty() {
                failed_kinds.insert(row.body.kind.clone());
            }
        }
        self.tables.saved.take(&view, by, |p| jobs.contains(&p.job) && p.run_lease.0 > 0);
        self.tables.progress.take(&view, by, |p| jobs.contains(&p.job));
        let registered = self.lock_registrations(s, jobs)?;
        for &job in &registered {
            self.forget_body(s, job);
            self.lock(s, Key::Watch(job))?;
            self.tables.links.take(&view, by, |link| match link {
                Link::Hook { job: owner, .. } => *owner == job,
                Link::Watch(watch) => watch.job == job,
                Link::Need { .. } | Link::WakeUp(..) => false,
            });
            self.scrub_journal(s, job)?;
        }
        for &job in &registered {
            self.scrub_outcome(s, job)?;
        }
        self.scrub_reports(s, &failed_kinds)?;
        // This comes after every lock, because a restart does not undo the count of strays.
        rows.retain(|row| !row.is_blank());
        for row in self.tables.ready.take(&view, by, |row| rows.contains(row)) {
            self.append_row(by, row.blanked());
        }
        Ok(())
    }

    /// A job's promises other than its registration.
    fn journal(&self, view: &View, job: JobId) -> Vec<PromiseRow> {
        let mut rows = self.entries(view, job);
        rows.retain(|row| !row.promise.name.is_empty());
        rows
    }

    fn scrub_journal(&mut self, s: SessionId, job: JobId) -> Done<()> {
        let by = self.xid(s);
        let view = self.view(s);
        let is_child =
            |l: &Link| matches!(l, Link::Need { job: j, child: Some(_), .. } if *j == job);
        let has_children = self.tables.links.seen(&view).any(is_child);
        for mut row in self.journal(&view, job) {
            self.lock(s, Key::Promise(job, row.promise.name.clone()))?;
            self.tables.promises.take(&view, by, |stored| *stored == row);
            let promise = &mut row.promise;
            let is_signal = promise.kind == PromiseKind::Signal;
            if !is_signal && !has_children {
                continue;
            }
            let is_marker = promise.name.ends_with(MARKER_END);
            let end = match promise.name.contains('\t') {
                true if is_marker => MARKER_END,
                true => "\t",
                false => "",
            };
            promise.name = erased_name(&promise.name) + end;
            promise.value = promise.value.as_deref().filter(|_| is_marker).map(erased_marker);
            if is_signal && promise.outcome.is_none() {
                promise.outcome = Some(PromiseOutcome::Cancelled);
                row.settled_at = Some(self.now);
            }
            row.inbox.messages.clear();
            row.inbox.receiver = None;
            row.address = row.address.map(|address| erased_address(&address).into());
            self.put_promise(s, row);
        }
        Ok(())
    }

    /// The jobs and batches that read a job's outcome, directly or through a batch.
    fn readers(&self, view: &View, job: JobId) -> Vec<JobId> {
        let owners = |target: JobId| {
            self.tables.links.seen(view).filter_map(move |link| match link {
                Link::Need { job, on, .. } if *on == target => Some(*job),
                _ => None,
            })
        };
        let batches = owners(job).filter(|id| self.is_registered_as(view, *id, PromiseKind::Batch));
        owners(job).chain(batches.flat_map(owners)).collect()
    }

    fn can_run(&self, view: &View, job: JobId) -> bool {
        let Some(row) = self.promise(view, job, "") else { return false };
        if row.promise.kind != PromiseKind::Job
            || row.promise.outcome == Some(PromiseOutcome::Completed)
        {
            return false;
        }
        let places = self.places_of(view, &|other| other == job);
        row.body.is_some()
            || row.kept_body.is_some()
            || places.iter().any(|place| place.state != JobState::Completed)
    }

    fn scrub_outcome(&mut self, s: SessionId, job: JobId) -> Done<()> {
        let view = self.view(s);
        let (live, ended): (Vec<_>, Vec<_>) =
            self.readers(&view, job).into_iter().partition(|id| self.can_run(&view, *id));
        let is_copy = |row: &&PromiseRow| {
            row.promise.kind == PromiseKind::Wait
                && row.awaited == Some(job)
                && row.promise.value.is_some()
                && ended.contains(&row.promise.job)
        };
        for mut copy in Vec::from_iter(self.tables.promises.seen(&view).filter(is_copy).cloned()) {
            self.lock(s, Key::Promise(copy.promise.job, copy.promise.name.clone()))?;
            copy.promise.value = None;
            self.put_promise(s, copy);
        }
        let Some(mut own) = self.promise(&view, job, "") else { return Ok(()) };
        if live.is_empty() {
            own.terms = None;
        }
        if own.promise.outcome != Some(PromiseOutcome::Completed) {
            own.promise.value = own.promise.value.map(|_| quoted(ERASED_ERROR));
        } else if live.is_empty() && own.promise.value.is_some() {
            own.promise.value = None;
            own.promise.handle = None;
        }
        self.put_promise(s, own);
        Ok(())
    }

    fn scrub_reports(&mut self, s: SessionId, kinds: &BTreeSet<String>) -> Done<()> {
        let by = self.xid(s);
        let view = self.view(s);
        for report in Vec::from_iter(self.tables.time_reports.seen(&view).cloned()) {
            let mut scrubbed = report.clone();
            for (of, outcomes) in report.of.iter().zip(&mut scrubbed.outcomes.1) {
                if kinds.contains(&of.kind) || !kinds.is_empty() && of.kind == KindTimes::OTHERS {
                    outcomes.errors.iter_mut().for_each(|(text, _)| ERASED_REPORT.clone_into(text));
                    outcomes.try_errors.clear();
                }
            }
            let key = Key::TimeReport(report.worker, report.report);
            if scrubbed != report && !self.locks.held_by_other(s, &key) {
                self.lock(s, key)?;
                self.tables.time_reports.take(&view, by, |stored| *stored == report);
                self.tables.time_reports.insert(by, scrubbed);
            }
        }
        Ok(())
    }
}
