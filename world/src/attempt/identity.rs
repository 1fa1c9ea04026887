//! Steps that identify a claim by its time as well as its id.

use std::collections::BTreeSet;

use awa_core::{AttemptId, BatchId, ClaimId, Reply, WorkerId};

use crate::attempt::CLAIMS;
use crate::lock::{Rel, SessionId};
use crate::rows::{Claim, Saved};
use crate::table::View;
use crate::{Done, World};

impl World {
    pub(crate) fn fence_claims(
        &mut self,
        s: SessionId,
        batches: &[BatchId],
        claims: &[ClaimId],
    ) -> Done<Reply> {
        let reply = self.fence(s, batches)?;
        self.txn(s).expected_claims = claims.to_vec();
        Ok(reply)
    }

    /// False if the transaction expects another time of this claim.
    pub(crate) fn is_same_history(&self, s: SessionId, claim: &Claim) -> bool {
        let mut expected = self.sessions.get(&s).into_iter().flat_map(|txn| &txn.expected_claims);
        expected.all(|id| id.batch != claim.batch || id.claimed_at == claim.claimed_at)
    }

    fn has_claim(&self, view: &View, id: ClaimId) -> bool {
        self.tables.claims.seen(view).any(|c| ClaimId::new(c.batch, c.claimed_at) == id)
    }

    pub(crate) fn fence_claimed_attempt(
        &mut self,
        s: SessionId,
        attempt: &AttemptId,
        worker: Option<WorkerId>,
    ) -> Done<Reply> {
        let is_own =
            self.fence_attempt(s, &attempt.receipt, worker)? == Reply::Tried { locked: true };
        Ok(Reply::Tried { locked: is_own && self.has_claim(&self.view(s), attempt.claim()) })
    }

    pub(crate) fn save_claimed_progress(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        of: &[(AttemptId, Option<String>)],
    ) -> Done<Reply> {
        self.read(s, &[Rel::Claims])?;
        let view = self.view(s);
        for (attempt, _) in of.iter().filter(|(_, value)| value.is_none()) {
            let own = (attempt.receipt.job, attempt.receipt.run_lease, worker);
            let is_own = |p: &Saved| (p.job, p.run_lease, p.worker) == own;
            if self.tables.saved.seen(&view).any(is_own) {
                let by = self.xid(s);
                self.tables.saved.take(&view, by, is_own);
            }
        }
        let live =
            of.iter().filter(|(id, value)| value.is_some() && self.has_claim(&view, id.claim()));
        let live: Vec<_> = live.map(|(id, value)| (id.receipt, value.clone())).collect();
        if self.tables.workers.seen(&view).any(|w| w.process.worker == worker) {
            // PostgreSQL assigns a transaction id to lock the worker's row.
            self.xid(s);
        }
        Ok(self.save_progress(s, worker, &live))
    }

    pub(crate) fn find_lost_claims(&mut self, s: SessionId, claims: &[ClaimId]) -> Done<Reply> {
        self.read(s, &[Rel::Claims])?;
        let view = self.view(s);
        let lost: BTreeSet<_> = claims.iter().filter(|id| !self.has_claim(&view, **id)).collect();
        Ok(Reply::ClaimsFound(lost.into_iter().copied().collect()))
    }

    pub(crate) fn find_open_attempts(&mut self, s: SessionId, worker: WorkerId) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        let view = self.view(s);
        let open = self.open_claims(&view, |c| c.worker == Some(worker)).into_values();
        let mut open: Vec<_> =
            open.map(|(c, place)| AttemptId::new(c.receipt(place), c.claimed_at)).collect();
        open.sort();
        Ok(Reply::AttemptsFound(open))
    }

    pub(crate) fn find_worker_cancels(&mut self, s: SessionId, worker: WorkerId) -> Done<Reply> {
        self.read(s, &[Rel::Claims])?;
        let view = self.view(s);
        let own = self.tables.cancels.seen(&view).filter(|c| c.worker == Some(worker));
        let own = own.filter_map(|request| {
            let claim = self.tables.claims.one(&view, |c| c.batch == request.receipt.batch)?;
            Some((AttemptId::new(request.receipt, claim.claimed_at), request.grace))
        });
        let mut own: Vec<_> = own.collect();
        own.sort();
        Ok(Reply::WorkerCancelsFound(own))
    }
}
