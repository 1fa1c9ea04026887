//! The progress and logs that attempts leave in their jobs' payloads.

use std::sync::Arc;

use awa_core::{Attempt, JobId, Receipt, Reply, WorkerId};

use crate::World;
use crate::json::{printed, with_last_error_member, with_member, with_progress};
use crate::lock::SessionId;
use crate::rows::{Body, Deferred, Saved, Taken};

impl World {
    pub(crate) fn leave_progress(
        &mut self,
        s: SessionId,
        of: &[(Receipt, Option<String>)],
    ) -> Reply {
        let view = self.view(s);
        let left = of.iter().filter_map(|(attempt, value)| {
            let own = (attempt.job, attempt.run_lease);
            let stored = || {
                let mut saved = self.tables.saved.seen(&view);
                saved.find(|p| (p.job, p.run_lease) == own).map(|p| p.value.clone())
            };
            value.as_deref().map(printed).or_else(stored).map(|value| (own, value))
        });
        let left = left.collect();
        self.txn(s).left_progress = left;
        Reply::Marked
    }

    pub(crate) fn leave_logs(&mut self, s: SessionId, of: &[(Receipt, String)]) -> Reply {
        let left =
            of.iter().map(|(attempt, logs)| ((attempt.job, attempt.run_lease), logs.clone()));
        self.txn(s).left_logs = left.collect();
        Reply::Marked
    }

    pub(crate) fn leave_details(&mut self, s: SessionId, of: &[(Receipt, String)]) -> Reply {
        let left =
            of.iter().map(|(attempt, text)| ((attempt.job, attempt.run_lease), text.clone()));
        self.txn(s).left_details = left.collect();
        Reply::Marked
    }

    pub(crate) fn leave_doubts(&mut self, s: SessionId, of: &[(Receipt, String)]) -> Reply {
        let left =
            of.iter().map(|(attempt, doubt)| ((attempt.job, attempt.run_lease), doubt.clone()));
        self.txn(s).left_doubts.extend(left);
        Reply::Marked
    }

    /// The payload with the logs and the doubt that the attempt leaves, if there are any.
    pub(crate) fn logged(&mut self, s: SessionId, taken: &Taken, body: &Body) -> Option<String> {
        let run = (taken.job, taken.run_lease);
        let logs = self.txn(s).left_logs.get(&run);
        let logged = logs.map(|logs| with_member(body.payload.as_deref(), "logs", logs));
        let Some(doubt) = self.txn(s).left_doubts.get(&run) else { return logged };
        let payload = logged.as_deref().or(body.payload.as_deref());
        Some(with_member(payload, "doubt", doubt))
    }

    pub(crate) fn save_progress(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        of: &[(Receipt, Option<String>)],
    ) -> Reply {
        let view = self.view(s);
        let locked = self.tables.workers.seen(&view).any(|w| w.process.worker == worker);
        for (attempt, value) in of.iter().filter(|_| locked) {
            let (by, job, run_lease) = (self.xid(s), attempt.job, attempt.run_lease);
            self.tables.saved.take(&view, by, |p| (p.job, p.run_lease) == (job, run_lease));
            if let Some(value) = value.as_deref().map(printed) {
                self.tables.saved.insert(by, Saved { job, run_lease, worker, value });
            }
        }
        Reply::Tried { locked }
    }

    pub(crate) fn recount_attempts(&mut self, s: SessionId, jobs: &[(JobId, Attempt)]) -> Reply {
        for &(job, attempt) in jobs {
            let by = self.xid(s);
            let view = self.view(s);
            for row in self.tables.deferred.take(&view, by, |d| d.job == job) {
                let mark = |text| with_last_error_member(text, "recounted", attempt.0.to_string());
                let payload = row.body.payload.as_deref().map(mark);
                let body = Arc::new(Body { payload, ..(*row.body).clone() });
                self.tables.deferred.insert(by, Deferred { attempt, body, ..row });
            }
        }
        Reply::Executed
    }

    /// The body of a job whose attempt ends without success, with the progress and logs that the attempt leaves.
    pub(crate) fn progressed(
        &mut self,
        s: SessionId,
        taken: &Taken,
        body: &Arc<Body>,
    ) -> Arc<Body> {
        let mut payload = self.logged(s, taken, body);
        if let Some(progress) = self.txn(s).left_progress.get(&(taken.job, taken.run_lease)) {
            payload = Some(with_progress(payload.as_deref().or(body.payload.as_deref()), progress));
        }
        if payload.is_some() {
            Arc::new(Body { payload, ..(**body).clone() })
        } else {
            Arc::clone(body)
        }
    }
}
