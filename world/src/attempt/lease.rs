//! Materialized leases.

use std::collections::BTreeSet;

use awa_core::{
    BatchId, ClaimId, Instant, JobState, LeaseState, Receipt, ReceiptId, Reply, Ring, Span,
};

use crate::attempt::CLAIMS;
use crate::lock::{Rel, SessionId};
use crate::rows::{Lease, Progress};
use crate::table::View;
use crate::{Done, Mutation, World};

/// Receipts, each with the deadline of its lease.
pub(crate) type Deadlines = Vec<(ReceiptId, Instant)>;

impl World {
    pub(crate) fn materialize_lease(
        &mut self,
        s: SessionId,
        receipt: &Receipt,
        span: Span,
        state: Option<LeaseState>,
    ) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        for slot in self.slots_of(Ring::Lease) {
            self.write(s, &[Rel::Leases], slot)?;
        }
        let view = self.view(s);
        let Some((claim, taken)) = self.proved(s, &view, &self.closed(&view), receipt) else {
            return Ok(Reply::LeaseMaterialized { is_open: false });
        };
        let (by, at, id) = (self.xid(s), self.open(&view, Ring::Lease), receipt.id());
        let stays = |l: &Lease| self.mutation == Mutation::RotatedLeaseStays && l.at != at;
        let old = self.tables.leases.one(&view, |l| l.receipt == id && !stays(l));
        self.tables.leases.take(&view, by, |l| Some(l) == old.as_ref());
        let grows = self.mutation != Mutation::LeaseShrinks;
        let before = old.as_ref().and_then(|l| l.deadline_at).filter(|_| grows);
        let wanted = self.now.after(span).max(before.unwrap_or(Instant::FIRST));
        let (job, run_lease) = (taken.job, taken.run_lease);
        let lease = Lease {
            at,
            claim_slot: receipt.claim_slot,
            job,
            run_lease,
            receipt: id,
            ready: claim.ready,
            lane: claim.lane,
            seq: taken.seq,
            state: state.map(JobState::from).or(old.map(|l| l.state)).unwrap_or(JobState::Running),
            deadline_at: claim.deadline_at.map(|of_claim| of_claim.max(wanted)),
        };
        self.tables.leases.insert(by, lease);
        let flag = Progress { job, run_lease };
        if self.tables.progress.one(&view, |p| *p == flag).is_none() {
            self.tables.progress.insert(by, flag);
        }
        Ok(Reply::LeaseMaterialized { is_open: true })
    }

    /// When a committed claim was made.
    #[doc(hidden)]
    pub fn claimed_at(&self, batch: BatchId) -> Option<Instant> {
        self.tables.claims.one(&self.committed(), |c| c.batch == batch).map(|c| c.claimed_at)
    }

    fn deadlines(&self, view: &View) -> Deadlines {
        self.tables.leases.seen(view).filter_map(|l| Some((l.receipt, l.deadline_at?))).collect()
    }

    fn unexpired(&self, deadlines: Deadlines) -> BTreeSet<ReceiptId> {
        deadlines.into_iter().filter(|(_, at)| *at > self.now).map(|(id, _)| id).collect()
    }

    /// `FindOverdue` takes its snapshot before its fences, but a step is atomic here. To leave the
    /// same gap, it reads the leases as they were at the preceding `WaitBriefly`.
    pub(crate) fn wait_briefly(&mut self, s: SessionId) -> Reply {
        self.txn(s).earlier_leases = Some(self.deadlines(&self.view(s)));
        Reply::Marked
    }

    /// The attempts that `FindOverdue` takes for extended.
    pub(crate) fn seem_extended(&mut self, s: SessionId) -> BTreeSet<ReceiptId> {
        let earlier = self.txn(s).earlier_leases.clone();
        self.unexpired(earlier.unwrap_or_else(|| self.deadlines(&self.view(s))))
    }

    pub(crate) fn confirm_overdue(&mut self, s: SessionId, receipts: &[Receipt]) -> Done<Reply> {
        self.read(s, &[Rel::Leases])?;
        let extended = self.unexpired(self.deadlines(&self.view(s)));
        let confirms = self.mutation != Mutation::OverdueNotConfirmed;
        let skipped = receipts.iter().filter(|r| confirms && extended.contains(&r.id()));
        self.txn(s).expected_claims =
            skipped.map(|r| ClaimId::new(r.batch, Instant::FIRST)).collect();
        let stored: Vec<_> = receipts.iter().map(|receipt| (*receipt, None)).collect();
        Ok(self.leave_progress(s, &stored))
    }

    /// Describes a lease that is not the only lease of an open attempt.
    pub(crate) fn stray_lease(&self, view: &View) -> Option<String> {
        let mut leases = self.tables.leases.seen(view).peekable();
        leases.peek()?;
        let mut open = self.open_claims(view, |_| true);
        let stray = leases.find(|lease| open.remove(&lease.receipt).is_none())?;
        Some(format!("{} has ended or has another lease, but {stray:?} exists", stray.receipt))
    }
}
