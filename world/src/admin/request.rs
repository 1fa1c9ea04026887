//! Requests that callers make in their own transactions.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::{Asked, JobId, Receipt, Reply, Request, RequestId, RequestOutcome, Span};

use crate::lock::{Key, SessionId};
use crate::rows::Settled;
use crate::table::View;
use crate::{Done, World};

impl World {
    /// Whether any request waits.
    pub(crate) fn has_requests(&self, view: &View) -> bool {
        self.tables.requests.seen(view).next().is_some()
    }

    pub(crate) fn append_requests(&mut self, s: SessionId, asked: &[(JobId, Asked)]) -> Reply {
        let mut ids = Vec::new();
        for (job, asked) in asked {
            let by = self.xid(s);
            self.last_request += 1;
            let id = RequestId(self.last_request);
            self.tables.requests.insert(by, Request { id, job: *job, asked: *asked });
            ids.push(id);
        }
        Reply::RequestsAppended(ids)
    }

    pub(crate) fn find_requests(
        &self,
        s: SessionId,
        of: &[JobId],
        (after, limit): (RequestId, i64),
    ) -> Reply {
        let view = self.view(s);
        // Rows are in the order of their numbers.
        let mut waiting: Vec<Request> = self.tables.requests.seen(&view).copied().collect();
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
        let mut settled = Vec::new();
        if !named.is_empty() {
            let by = self.xid(s);
            settled = self.tables.requests.take(&view, by, |r| outcomes.contains_key(&r.id));
            for Request { id, job, .. } in &settled {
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
