//! Start markers, and jobs' records of worker deaths.

use std::sync::Arc;

use awa_core::death::{Casualty, Deaths, Involvement};
use awa_core::{Receipt, Reply, RunLease, WorkerId};

use crate::job::ready_of;
use crate::json::{deaths_of, with_deaths};
use crate::lock::{Key, Rel, SessionId};
use crate::rows::{Body, Deferred, Saved};
use crate::{Done, World};

/// A start marker is a progress row with a negated run lease.
fn marker(worker: WorkerId, receipt: &Receipt) -> Saved {
    let run_lease = RunLease(-receipt.run_lease.0);
    Saved { job: receipt.job, run_lease, worker, value: r#""started""#.to_owned() }
}

fn is_marker_of(row: &Saved, worker: WorkerId) -> bool {
    row.worker == worker && row.run_lease.0 < 0
}

impl World {
    pub(crate) fn mark_started(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        receipt: &Receipt,
    ) -> Reply {
        let view = self.view(s);
        let locked = self.tables.workers.seen(&view).any(|w| w.process.worker == worker);
        if locked {
            let (by, new) = (self.xid(s), marker(worker, receipt));
            let has_same_key = |row: &Saved| (row.job, row.run_lease) == (new.job, new.run_lease);
            self.tables.saved.take(&view, by, |row| is_marker_of(row, worker) || has_same_key(row));
            self.tables.saved.insert(by, new);
        }
        Reply::Tried { locked }
    }

    pub(crate) fn clear_started(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        receipt: &Receipt,
    ) -> Reply {
        let (view, by, own) = (self.view(s), self.xid(s), marker(worker, receipt));
        self.tables.saved.take(&view, by, |row| *row == own);
        Reply::Marked
    }

    pub(crate) fn read_deaths(&mut self, s: SessionId, receipts: &[Receipt]) -> Done<Reply> {
        self.read(s, &[Rel::Claims, Rel::Ready])?;
        let view = self.view(s);
        let bodies = self.bodies(&view);
        let casualty = |receipt: &Receipt| {
            let (claim, taken) = self.claim_of(&view, receipt.claim_slot, receipt.id())?;
            let worker = claim.worker?;
            let ready = ready_of(&bodies, claim.ready, claim.lane, taken.seq);
            let deaths = deaths_of(ready.and_then(|ready| ready.body.payload.as_deref()));
            let involvement = match self.tables.saved.one(&view, |row| is_marker_of(row, worker)) {
                Some(row) if row == marker(worker, receipt) => Involvement::Blamed,
                Some(_) => Involvement::Bystander,
                None => Involvement::Unexplained,
            };
            Some(Casualty::new(receipt.id(), worker, involvement, deaths))
        };
        let mut casualties: Vec<_> = receipts.iter().filter_map(casualty).collect();
        casualties.sort_by_key(|casualty| casualty.receipt);
        Ok(Reply::DeathsRead(casualties))
    }

    pub(crate) fn record_deaths(&mut self, s: SessionId, of: &[(Receipt, Deaths)]) -> Done<Reply> {
        for (receipt, _) in of {
            self.lock(s, Key::Deferred(receipt.job))?;
        }
        let (view, by) = (self.view(s), self.xid(s));
        for (receipt, deaths) in of {
            let is_own = |d: &Deferred| (d.job, d.run_lease) == (receipt.job, receipt.run_lease);
            for row in self.tables.deferred.take(&view, by, is_own) {
                let payload = Some(with_deaths(row.body.payload.as_deref(), *deaths));
                let body = Arc::new(Body { payload, ..(*row.body).clone() });
                self.tables.deferred.insert(by, Deferred { body, ..row });
            }
        }
        Ok(Reply::Marked)
    }
}
