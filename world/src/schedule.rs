//! Schedules.

use awa_core::limits::OUTLINE_BYTES_MAX;
use awa_core::{Reply, ScheduleStatus, Span, WorkerId};

use super::json::{member_text, path_text, with_member};
use super::lane::stored;
use super::lock::{Key, SessionId};
use super::rows::WorkerRow;
use super::{Done, Mutation, World};

/// How long a schedule may lack a declaring worker before it is reported.
const UNDECLARED_AFTER: Span = Span::from_secs(120);

impl World {
    pub(crate) fn read_schedules(&self, s: SessionId, name: Option<&str>, outlines: bool) -> Reply {
        let mut schedules = self.statuses(s);
        schedules.retain(|status| name.is_none_or(|name| status.schedule.name == name));
        if outlines {
            schedules.iter_mut().for_each(outline_if_large);
        }
        Reply::SchedulesRead { now: self.now, schedules }
    }

    fn statuses(&self, s: SessionId) -> Vec<ScheduleStatus> {
        let view = self.view(s);
        // Rows are in the order of their first column, the name.
        let mut all: Vec<_> = self.tables.schedules.seen(&view).cloned().collect();
        let firing = self.tables.workers.seen(&view).filter(|w| w.fires_schedules);
        let lease = firing.map(|w| w.lease.unwrap_or(Span::ZERO)).max();
        for status in &mut all {
            let options = status.job_options.as_deref();
            status.hook_queue = options.and_then(|json| path_text(json, &["on_failure", "queue"]));
            let of = &mut status.schedule;
            of.is_worker_known =
                self.tables.workers.one(&view, |w| w.process.worker == of.worker).is_some();
            status.is_undeclared = !of.is_worker_known
                && status.undeclared_at.zip(lease).is_some_and(|(at, lease)| {
                    at >= of.declared_at && at.after(UNDECLARED_AFTER).after(lease) < self.now
                });
        }
        all
    }

    pub(crate) fn store_schedule(&mut self, s: SessionId, status: &ScheduleStatus) -> Done<Reply> {
        let schedule = &status.schedule;
        self.lock(s, Key::Schedule(schedule.name.clone()))?;
        let view = self.view(s);
        let known = self.tables.schedules.one(&view, |of| of.schedule.name == schedule.name);
        let revision = known.as_ref().map_or(0, |of| of.schedule.revision);
        if revision != schedule.revision && self.mutation != Mutation::ScheduleNotCompared {
            return Ok(Reply::Tried { locked: false });
        }
        let by = self.xid(s);
        self.tables.schedules.take(&view, by, |of| of.schedule.name == schedule.name);
        let mut status = status.clone();
        status.is_undeclared = false;
        status.hook_queue = None;
        status.job_options = status.job_options.as_deref().map(stored).transpose()?;
        let row = &mut status.schedule;
        row.is_worker_known = false;
        row.job.args = stored(&row.job.args)?;
        row.job.payload = row.job.payload.as_deref().map(stored).transpose()?;
        // One that is removed and made again has a revision that no other had before.
        row.revision = if revision == 0 { self.now.unix_us() } else { revision + 1 };
        self.tables.schedules.insert(by, status);
        Ok(Reply::Tried { locked: true })
    }

    pub(crate) fn remove_schedule(&mut self, s: SessionId, name: &str) -> Done<Reply> {
        self.lock(s, Key::Schedule(name.to_owned()))?;
        let view = self.view(s);
        let is_there = self.tables.schedules.one(&view, |of| of.schedule.name == name).is_some();
        if is_there {
            let by = self.xid(s);
            self.tables.schedules.take(&view, by, |of| of.schedule.name == name);
        }
        Ok(Reply::Tried { locked: is_there })
    }

    pub(crate) fn mark_firing(&mut self, s: SessionId, worker: WorkerId) -> Done<Reply> {
        let is_unmarked = |w: &WorkerRow| w.process.worker == worker && !w.fires_schedules;
        if self.tables.workers.seen(&self.view(s)).any(is_unmarked) {
            self.lock(s, Key::Worker(worker))?;
            let (view, by) = (self.view(s), self.xid(s));
            for row in self.tables.workers.take(&view, by, is_unmarked) {
                self.tables.workers.insert(by, WorkerRow { fires_schedules: true, ..row });
            }
        }
        Ok(Reply::Executed)
    }
}

fn outline_if_large(status: &mut ScheduleStatus) {
    let job = &mut status.schedule.job;
    let optional = [&job.payload, &status.job_options].into_iter().flatten();
    if job.args.len() + optional.map(String::len).sum::<usize>() <= OUTLINE_BYTES_MAX {
        return;
    }
    status.is_outline = true;
    (job.args, job.payload) = ("{}".to_owned(), None);
    let options = status.job_options.as_deref();
    if let Some(hook) = options.and_then(|json| member_text(json, "on_failure")) {
        let hook = with_member(Some(&hook), "args", r#""{}""#);
        let hook = with_member(Some(&hook), "payload", "null");
        status.job_options = Some(with_member(options, "on_failure", &hook));
    }
}
