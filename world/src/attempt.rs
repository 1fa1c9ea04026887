//! Ends of attempts: close, hand back, rescue.

mod death;
mod identity;
pub(super) mod lease;
mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_core::promise::Settlement;
use awa_core::{
    Attempt, BatchId, Ending, Exit, LaneId, OverdueAttempt, Receipt, ReceiptId, Reply, Ring,
    Segment, Slot, WorkerId, Xid,
};

use super::job::ready_of;
use super::json::{with_error, with_snooze, with_traced_error};
use super::lock::{Key, Mode, Rel, SessionId};
use super::rows::{Body, Claim, Closure, ClosureBatch, Compact, Deferred, Done as DoneRow, Taken};
use super::table::View;
use super::{Done, Mutation, Raised, Stop, World};
use awa_core::{Instant, JobState};

pub(crate) const CLAIMS: &[Rel] = &[Rel::Claims, Rel::ClosureBatches, Rel::Closures, Rel::Leases];

impl World {
    pub(crate) fn fence(&mut self, s: SessionId, batches: &[BatchId]) -> Done<Reply> {
        for batch in batches.iter().collect::<BTreeSet<_>>() {
            self.lock(s, Key::Fence(*batch))?;
        }
        Ok(Reply::Locked)
    }

    pub(crate) fn fence_attempt(
        &mut self,
        s: SessionId,
        receipt: &Receipt,
        worker: Option<WorkerId>,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Claims])?;
        self.locks.take(s, Key::Fence(receipt.batch), Mode::Share).map_err(Stop::Waits)?;
        if self.mutation != Mutation::AttemptLockForgotten {
            self.lock(s, Key::Attempt(receipt.id()))?;
        }
        let view = self.view(s);
        let is_closed = |c: &Claim| c.carried.is_some_and(|r| self.closed(&view).contains(&r.id()));
        let mut claims = self.tables.claims.seen(&view);
        let locked =
            claims.any(|c| c.batch == receipt.batch && c.worker == worker && !is_closed(c));
        Ok(Reply::Tried { locked })
    }

    /// The attempt that the receipt proves (`R026-07`), if it is open.
    pub(crate) fn proved(
        &self,
        s: SessionId,
        view: &View,
        closed: &BTreeSet<ReceiptId>,
        r: &Receipt,
    ) -> Option<(Claim, Taken)> {
        let (claim, taken) = self.claim_of(view, r.claim_slot, r.id())?;
        if claim.carried.is_some() && self.mutation == Mutation::CarriedReceiptMissed {
            return None;
        }
        let open = !closed.contains(&r.id()) || self.mutation == Mutation::ClosesTwice;
        let fits = taken.job == r.job && taken.run_lease == r.run_lease && open;
        let fits = fits && self.is_same_history(s, claim);
        fits.then(|| (claim.clone(), taken.clone()))
    }

    pub(crate) fn complete_compact(&mut self, s: SessionId, receipts: &[Receipt]) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        let view = self.view(s);
        let closed = self.closed(&view);
        let looks = self.mutation != Mutation::CompactIgnoresLease;
        let leased: BTreeSet<ReceiptId> =
            self.tables.leases.seen(&view).filter(|_| looks).map(|l| l.receipt).collect();
        let mut groups: BTreeMap<(Segment, LaneId, Slot), Vec<(Taken, Instant)>> = BTreeMap::new();
        let mut closures: BTreeMap<(Slot, BatchId, Segment), Vec<ReceiptId>> = BTreeMap::new();
        let mut ids = Vec::new();
        let named: BTreeMap<ReceiptId, &Receipt> = receipts.iter().map(|r| (r.id(), r)).collect();
        for (id, r) in named.into_iter().filter(|(id, _)| !leased.contains(id)) {
            let Some((claim, taken)) = self.proved(s, &view, &closed, r) else { continue };
            if claim.carried.is_some() {
                continue;
            }
            closures.entry((claim.slot, claim.batch, claim.ready)).or_default().push(id);
            let group = groups.entry((claim.ready, claim.lane, claim.slot)).or_default();
            group.push((taken, claim.claimed_at));
            ids.push(id);
        }
        for (at, _, slot) in groups.keys() {
            self.write(s, &[Rel::Compact], at.slot)?;
            self.write(s, &[Rel::ClosureBatches], *slot)?;
        }
        for ((at, lane, claim_slot), jobs) in groups {
            let by = self.xid(s);
            for (taken, _) in &jobs {
                let own = |p: &super::rows::Progress| {
                    (p.job, p.run_lease) == (taken.job, taken.run_lease)
                };
                self.tables.progress.take(&view, by, own);
            }
            let finalized_at = self.now;
            self.tables.compact.insert(by, Compact { at, lane, claim_slot, finalized_at, jobs });
        }
        for ((slot, batch, ready), receipts) in closures {
            let by = self.xid(s);
            if self.mutation == Mutation::ClosesBothWays {
                let row = |receipt: &ReceiptId| Closure { slot, batch, receipt: *receipt, ready };
                receipts.iter().map(row).for_each(|row| self.tables.closures.insert(by, row));
            }
            self.tables.closure_batches.insert(by, ClosureBatch { slot, batch, ready, receipts });
        }
        Ok(Reply::Closed(ids))
    }

    pub(crate) fn complete_with_result(
        &mut self,
        s: SessionId,
        receipt: &Receipt,
        value: Option<String>,
    ) -> Done<Reply> {
        let closed = self.complete_compact(s, &[*receipt])?;
        if closed != Reply::Closed(Vec::new()) {
            self.settle_jobs(s, &[Settlement::of_attempt(*receipt, value)])?;
            self.store_terms_of(s, receipt);
        }
        Ok(closed)
    }

    /// Closes attempts. Of an attempt that is named twice, the first ending holds.
    pub(crate) fn close_attempts(&mut self, s: SessionId, exits: &[Exit]) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        self.read(s, &[Rel::Ready])?;
        let view = self.view(s);
        let closed = self.closed(&view);
        let mut named: BTreeMap<ReceiptId, &Exit> = BTreeMap::new();
        for exit in exits {
            named.entry(exit.receipt.id()).or_insert(exit);
        }
        let (bodies, mut plan) = (self.bodies(&view), Vec::new());
        for (id, exit) in named {
            let Some((claim, taken)) = self.proved(s, &view, &closed, &exit.receipt) else {
                continue;
            };
            let Some(ready) = ready_of(&bodies, claim.ready, claim.lane, taken.seq) else {
                continue;
            };
            let ending = self.as_requested(&view, &exit.receipt, &exit.ending);
            plan.push((id, exit.receipt, ending, claim, taken, Arc::clone(&ready.body)));
        }
        for (id, _, ending, claim, taken, _) in &plan {
            self.lock(s, Key::Closure(*id))?;
            self.write(s, &[Rel::Closures], claim.slot)?;
            match ending {
                Ending::Retry { .. } | Ending::Snooze { .. } => {
                    self.lock(s, Key::Deferred(taken.job))?;
                }
                Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => {
                    self.lock(s, Key::Terminal(claim.lane, taken.seq))?;
                    let place = (claim.ready, claim.lane);
                    let fails = matches!(ending, Ending::Failed { .. });
                    let at = self.history_of(&view, place, fails);
                    self.write(s, &[Rel::Done, Rel::Deltas], at.slot)?;
                }
            }
        }
        let ids = plan.iter().map(|(id, ..)| *id).collect();
        self.remove_cancels(s, &plan.iter().map(|(_, receipt, ..)| *receipt).collect::<Vec<_>>())?;
        for (receipt, _, ending, claim, taken, body) in plan {
            let body =
                if ending == Ending::Completed { body } else { self.progressed(s, &taken, &body) };
            self.close(s, &view, receipt, &claim, &taken);
            self.end_attempt(s, &ending, &claim, &taken, &body)?;
            if matches!(ending, Ending::Failed { .. }) {
                self.halt_key_of(s, claim.lane, receipt);
            }
        }
        Ok(Reply::Closed(ids))
    }

    /// Puts jobs back into their lanes as if their attempts had never begun, except for the leases.
    pub(crate) fn hand_back(&mut self, s: SessionId, receipts: &[Receipt]) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        self.read(s, &[Rel::Ready])?;
        let view = self.view(s);
        let (closed, bodies) = (self.closed(&view), self.bodies(&view));
        let named: BTreeMap<ReceiptId, &Receipt> = receipts.iter().map(|r| (r.id(), r)).collect();
        let mut plan = Vec::new();
        for (id, r) in named.into_iter().filter(|(_, r)| !self.is_requested(&view, r)) {
            let Some((claim, taken)) = self.proved(s, &view, &closed, r) else { continue };
            let Some(ready) = ready_of(&bodies, claim.ready, claim.lane, taken.seq) else {
                continue;
            };
            plan.push((id, claim, taken, Arc::clone(&ready.body)));
        }
        let to = self.open(&self.view(s), Ring::Queue);
        for (id, claim, ..) in &plan {
            self.lock(s, Key::Closure(*id))?;
            self.write(s, &[Rel::Closures], claim.slot)?;
            self.write(s, &[Rel::Ready], to.slot)?;
        }
        plan.sort_by_key(|(_, claim, taken, _)| (claim.lane, taken.seq));
        let mut ids = Vec::new();
        for (receipt, claim, taken, body) in plan {
            let body = self.progressed(s, &taken, &body);
            let by = self.close(s, &view, receipt, &claim, &taken);
            let seq = self.draw_position();
            let attempt = Attempt(taken.attempt.0 - 1);
            self.append(by, to, (claim.lane, seq), (attempt, taken.run_lease), taken.job, body);
            ids.push(receipt);
        }
        ids.sort_unstable();
        Ok(Reply::Closed(ids))
    }

    /// Closes a receipt with a row of its own, and deletes the state that its attempt kept.
    fn close(
        &mut self,
        s: SessionId,
        view: &View,
        receipt: ReceiptId,
        claim: &Claim,
        taken: &Taken,
    ) -> Xid {
        let by = self.xid(s);
        let (slot, batch, ready) = (claim.slot, claim.batch, claim.ready);
        self.tables.closures.insert(by, Closure { slot, batch, receipt, ready });
        self.tables.leases.take(view, by, |l| l.receipt == receipt);
        let own = (taken.job, taken.run_lease);
        self.tables.progress.take(view, by, |p| (p.job, p.run_lease) == own);
        by
    }

    fn end_attempt(
        &mut self,
        s: SessionId,
        ending: &Ending,
        claim: &Claim,
        taken: &Taken,
        body: &Arc<Body>,
    ) -> Done<()> {
        let times = (Some(claim.claimed_at), self.now);
        let detail = self.txn(s).left_details.get(&(taken.job, taken.run_lease)).cloned();
        let detail = detail.as_deref();
        let is_traced = self.txn(s).left_doubts.contains_key(&(taken.job, taken.run_lease));
        let failed_with = |error: &str| {
            let payload = with_error(body.payload.as_deref(), taken.attempt, times, error, detail);
            Some(if is_traced { with_traced_error(&payload) } else { payload })
        };
        let (state, payload) = match ending {
            Ending::Completed => (JobState::Completed, self.logged(s, taken, body)),
            Ending::Failed { error } => (JobState::Failed, failed_with(error)),
            Ending::Cancelled { error } => (JobState::Cancelled, failed_with(error)),
            Ending::Retry { delay, .. } | Ending::Snooze { delay, .. } => {
                let (state, attempt, payload) = match ending {
                    Ending::Snooze { why, times, .. } => {
                        let trace = (taken.run_lease, *times, detail.or(why.as_deref()));
                        let payload = with_snooze(body.payload.as_deref(), trace);
                        (JobState::Scheduled, Attempt(taken.attempt.0 - 1), Some(payload))
                    }
                    Ending::Retry { error, .. } => {
                        (JobState::Retryable, taken.attempt, failed_with(error))
                    }
                    Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => {
                        unreachable!("they end the job")
                    }
                };
                let row = Deferred {
                    run_at: self.now.after(*delay),
                    job: taken.job,
                    lane: claim.lane,
                    state,
                    attempt,
                    run_lease: taken.run_lease,
                    attempted_at: Some(claim.claimed_at),
                    body: Arc::new(Body { payload, ..(**body).clone() }),
                    parked: None,
                };
                let by = self.xid(s);
                let view = self.view(s);
                if self.tables.deferred.seen(&view).any(|d| d.job == taken.job) {
                    return Err(Stop::Raised(Raised::DuplicateKey(format!(
                        "deferred job {}",
                        taken.job
                    ))));
                }
                self.tables.deferred.insert(by, row);
                return Ok(());
            }
        };
        let place = (claim.ready, claim.lane, taken.seq);
        let row = DoneRow {
            attempt: taken.attempt,
            run_lease: taken.run_lease,
            attempted_at: Some(claim.claimed_at),
            kind: body.kind.clone(),
            ..DoneRow::new(place, (state, self.now), taken.job)
        };
        let row = self.history_row(&self.view(s), place, (body, payload), row);
        self.put_done(s, row)
    }

    /// Finds overdue attempts. Takes the fences that are free, and waits for none.
    pub(crate) fn find_overdue(
        &mut self,
        s: SessionId,
        limit: i64,
        except: &[BatchId],
    ) -> Done<Reply> {
        let (now, extended) = (self.now, self.seem_extended(s));
        self.find_open(s, limit, except, &extended, |c| c.deadline_at.is_some_and(|due| due <= now))
    }

    /// Finds open attempts of a worker in the same way.
    pub(crate) fn find_abandoned(
        &mut self,
        s: SessionId,
        worker: WorkerId,
        limit: i64,
        except: &[BatchId],
    ) -> Done<Reply> {
        self.find_open(s, limit, except, &BTreeSet::new(), |c| c.worker == Some(worker))
    }

    fn find_open(
        &mut self,
        s: SessionId,
        limit: i64,
        except: &[BatchId],
        extended: &BTreeSet<ReceiptId>,
        is_wanted: impl Fn(&Claim) -> bool,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready])?;
        self.read(s, CLAIMS)?;
        let view = self.view(s);
        let bodies = self.bodies(&view);
        let open = self.open_claims(&view, is_wanted);
        let mut overdue: Vec<_> =
            open.into_iter().map(|(id, (c, place))| (c.deadline_at, id, c, place)).collect();
        // PostgreSQL puts NULL last.
        overdue.sort_by_key(|(due, id, ..)| (due.is_none(), *due, *id));
        let attempts = overdue.into_iter().filter_map(|(_, _, c, place)| {
            let (taken, receipt) = (&c.jobs[place], c.receipt(place));
            let ready = ready_of(&bodies, c.ready, c.lane, taken.seq)?;
            let max_attempts = ready.body.max_attempts;
            let wanted = !except.contains(&c.batch) && !extended.contains(&receipt.id());
            let (attempt, fenced) = (taken.attempt, false);
            wanted.then_some(OverdueAttempt { receipt, attempt, max_attempts, fenced })
        });
        let mut attempts: Vec<_> = attempts.take(limit.max(0) as usize).collect();
        for overdue in &mut attempts {
            overdue.fenced = self.lock(s, Key::Fence(overdue.receipt.batch)).is_ok();
        }
        Ok(Reply::Overdue(attempts))
    }
}
