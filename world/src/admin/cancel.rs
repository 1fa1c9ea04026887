//! Requests to cancel attempts that are under way.

use std::collections::BTreeSet;

use awa_core::{CancelRequest, Ending, Instant, JobId, Receipt, ReceiptId, Reply, Span, WorkerId};

use crate::job::PLACES;
use crate::lock::{Key, SessionId};
use crate::rows::CancelRow;
use crate::table::View;
use crate::{Done, World};

impl World {
    pub(crate) fn find_attempt(&mut self, s: SessionId, job: JobId) -> Done<Reply> {
        self.read(s, PLACES)?;
        let view = self.view(s);
        let open = self.open_claims(&view, |_| true).into_values();
        let mut receipts = open.map(|(claim, place)| claim.receipt(place));
        Ok(Reply::AttemptFound(receipts.find(|receipt| receipt.job == job).map(|receipt| {
            let known = self.tables.cancels.one(&view, |c| c.receipt == receipt);
            (receipt, known.map(|c| c.request(self.now)))
        })))
    }

    pub(crate) fn request_cancel(
        &mut self,
        s: SessionId,
        receipts: &[Receipt],
        grace: Span,
    ) -> Done<Reply> {
        self.read(s, crate::attempt::CLAIMS)?;
        let view = self.view(s);
        let closed = self.closed(&view);
        let named: BTreeSet<&Receipt> = receipts.iter().collect();
        let open =
            named.into_iter().filter_map(|r| Some((*r, self.proved(s, &view, &closed, r)?.0)));
        let open: Vec<_> = open.map(|(receipt, claim)| (receipt, claim.worker)).collect();
        for (receipt, _) in &open {
            self.lock(s, Key::Cancel(receipt.job, receipt.run_lease))?;
        }
        let (now, view) = (self.now, self.view(s));
        let mut requests = Vec::new();
        for (receipt, worker) in open {
            let by = self.xid(s);
            let known = self.tables.cancels.take(&view, by, |c| c.receipt == receipt).pop();
            let lease = worker.and_then(|worker| self.declared_leases(&view).remove(&worker));
            let after_lease = lease.map_or(Span::ZERO, CancelRequest::force_after_lease);
            let force_at = now.after(CancelRequest::force_after(grace).max(after_lease));
            let new = CancelRow { force_at, receipt, worker, grace };
            let row = known.map_or(new.clone(), |known| CancelRow {
                force_at: known.force_at.min(force_at),
                grace: known.grace.min(grace),
                ..new
            });
            requests.push(row.request(now));
            self.tables.cancels.insert(by, row);
        }
        Ok(Reply::CancelsFound(requests))
    }

    pub(crate) fn find_due_cancels(&self, s: SessionId, limit: i64) -> Reply {
        let view = self.view(s);
        let mut due: Vec<_> =
            self.tables.cancels.seen(&view).filter(|c| c.force_at <= self.now).collect();
        due.sort_by_key(|c| (c.force_at, c.receipt.job, c.receipt.run_lease));
        let due = due.into_iter().take(limit.max(0) as usize);
        Reply::CancelsFound(due.map(|c| c.request(self.now)).collect())
    }

    pub(crate) fn remove_cancels(&mut self, s: SessionId, receipts: &[Receipt]) -> Done<Reply> {
        let view = self.view(s);
        let seen = self.tables.cancels.seen(&view).map(|c| c.receipt);
        let gone: Vec<_> = seen.filter(|receipt| receipts.contains(receipt)).collect();
        for receipt in &gone {
            self.lock(s, Key::Cancel(receipt.job, receipt.run_lease))?;
        }
        if !gone.is_empty() {
            let by = self.xid(s);
            self.tables.cancels.take(&view, by, |c| gone.contains(&c.receipt));
        }
        Ok(Reply::Marked)
    }

    /// Whether the attempt is to be cancelled.
    pub(crate) fn is_requested(&self, view: &View, receipt: &Receipt) -> bool {
        self.tables.cancels.one(view, |c| c.receipt == *receipt).is_some()
    }

    /// How the attempt ends if it was to end so: a job that is to be cancelled is neither retried nor put off.
    pub(crate) fn as_requested(&self, view: &View, receipt: &Receipt, ending: &Ending) -> Ending {
        let error = match ending {
            Ending::Retry { error, .. } => Some(error),
            Ending::Snooze { why, .. } => why.as_ref(),
            Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => {
                return ending.clone();
            }
        };
        if !self.is_requested(view, receipt) {
            return ending.clone();
        }
        Ending::Cancelled { error: error.map_or("cancelled", |error| error).to_owned() }
    }

    /// The worker's attempts that are to be cancelled.
    pub(crate) fn cancels_of(&self, view: &View, worker: WorkerId) -> Vec<(ReceiptId, Span)> {
        let own = self.tables.cancels.seen(view).filter(|c| c.worker == Some(worker));
        let mut own: Vec<_> = own.map(|c| (c.receipt.id(), c.grace)).collect();
        own.sort();
        own
    }
}

impl CancelRow {
    pub(crate) fn request(&self, now: Instant) -> CancelRequest {
        let Self { receipt, grace, force_at, .. } = *self;
        CancelRequest { receipt, grace, force_in: force_at.since(now) }
    }
}
