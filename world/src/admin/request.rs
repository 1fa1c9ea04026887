//! Requests that callers make in their own transactions.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::{Asked, JobId, JobState, Receipt, Reply, Request, RequestId, RequestOutcome, Span};

use crate::lock::{Key, SessionId};
use crate::rows::{RequestRow, Settled};
use crate::table::View;
use crate::{Done, World};

impl World {
    /// Whether any request waits.
    pub(crate) fn has_requests(&self, view: &View) -> bool {
        self.tables.requests.seen(view).next().is_some()
    }

    /// Appends the requests of a caller, whose cancellations are deliberate.
    pub(crate) fn append_requests(&mut self, s: SessionId, asked: &[(JobId, Asked)]) -> Reply {
        let append = |&(job, asked)| {
            self.append_request(s, job, asked, (asked != Asked::Retry).then_some(true))
        };
        Reply::RequestsAppended(asked.iter().map(append).collect())
    }

    /// Appends the requests that follow from the outcome of another job or of a batch.
    pub(crate) fn pass_on(&mut self, s: SessionId, asked: &[(JobId, Asked)]) {
        for &(job, asked) in asked {
            self.append_request(s, job, asked, (asked == Asked::Retry).then_some(false));
        }
    }

    fn append_request(
        &mut self,
        s: SessionId,
        job: JobId,
        asked: Asked,
        is_deliberate: Option<bool>,
    ) -> RequestId {
        let by = self.xid(s);
        self.last_request += 1;
        let id = RequestId(self.last_request);
        self.tables.requests.insert(by, RequestRow { id, job, asked, is_deliberate });
        id
    }

    pub(crate) fn find_requests(
        &self,
        s: SessionId,
        of: &[JobId],
        (after, limit): (RequestId, i64),
    ) -> Reply {
        let view = self.view(s);
        // Rows are in the order of their numbers.
        let rows = self.tables.requests.seen(&view);
        let mut waiting = Vec::from_iter(rows.map(|row| Request {
            id: row.id,
            job: row.job,
            asked: row.asked,
            is_automatic: row.is_deliberate == Some(false),
        }));
        if of.is_empty() {
            let mut jobs = BTreeSet::new();
            waiting.retain(|request| jobs.insert(request.job) && request.id > after);
            waiting.truncate(limit.max(0) as usize);
        } else {
            waiting.retain(|request| of.contains(&request.job));
        }
        Reply::RequestsFound(waiting)
    }

    pub(crate) fn settle_requests(
        &mut self,
        s: SessionId,
        outcomes: &[(RequestId, RequestOutcome)],
    ) -> Done<Reply> {
        let outcomes: BTreeMap<_, _> = outcomes.iter().copied().collect();
        let view = self.view(s);
        let seen = self.tables.requests.seen(&view).map(|request| request.id);
        let named: Vec<RequestId> = seen.filter(|id| outcomes.contains_key(id)).collect();
        for id in &named {
            self.lock(s, Key::Request(*id))?;
        }
        // Those that another session has settled meanwhile are gone.
        let view = self.view(s);
        let has_cancelled = |request: &&RequestRow| {
            matches!(
                outcomes.get(&request.id),
                Some(
                    RequestOutcome::Stopping
                        | RequestOutcome::Left(JobState::Cancelled)
                        | RequestOutcome::NotFound
                )
            )
        };
        let deliberate =
            self.tables.requests.seen(&view).filter(|request| request.is_deliberate == Some(true));
        let cancelled = Vec::from_iter(deliberate.filter(has_cancelled).map(|request| request.job));
        self.mark_deliberate(s, &cancelled)?;
        let mut settled = Vec::new();
        if !named.is_empty() {
            let by = self.xid(s);
            settled = self.tables.requests.take(&view, by, |r| outcomes.contains_key(&r.id));
            for RequestRow { id, job, .. } in &settled {
                let row = Settled { id: *id, job: *job, outcome: outcomes[id], at: self.now };
                self.tables.settled.insert(by, row);
            }
        }
        Ok(Reply::RequestsSettled(settled.len() as i64))
    }

    pub(crate) fn forget_requests(&mut self, s: SessionId, after: Span, limit: i64) -> Reply {
        let view = self.view(s);
        let page = self.tables.settled.seen(&view).take(limit.max(0) as usize);
        let old: Vec<_> = page.filter(|r| self.now.since(r.at) > after).map(|r| r.id).collect();
        if !old.is_empty() {
            let by = self.xid(s);
            self.tables.settled.take(&view, by, |r| old.contains(&r.id));
        }
        Reply::Marked
    }

    pub(crate) fn find_cancels(&self, s: SessionId, receipts: &[Receipt]) -> Reply {
        let view = self.view(s);
        let found = self.tables.cancels.seen(&view).filter(|c| receipts.contains(&c.receipt));
        let mut found: Vec<_> = found.map(|c| c.request(self.now)).collect();
        found.sort_by_key(|c| (c.receipt.job, c.receipt.run_lease));
        Reply::CancelsFound(found)
    }
}
