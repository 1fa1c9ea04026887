//! Compares the database's replies with a prune's plan.

use alloc::vec;
use alloc::vec::Vec;

use super::outcome::{PruneOutcome, free, held_by_waiting};
use super::plan::PrunePlan;
use super::transfer::{Cargo, Transfer};
use crate::fault::Fault;
use crate::ids::ReceiptId;
use crate::operation::books::{balance, len};
use crate::operation::{Ask, End, Ended, Replies, Stop, Transaction};
use crate::reply::answers::{self, Kind};
use crate::ring::gates::{Gates, Held};
use crate::ring::retention::StoredRetention;
use crate::ring::{Ring, RingView, SlotState};
use crate::step::ask::FindOpenReceipts;
use crate::step::{Gate, Step};

/// One of a plan's flushes.
pub(super) struct Planned(pub(super) Vec<Step>);

/// The replies to one of a plan's flushes. A field is empty if the flush has no such step.
#[derive(Default)]
pub(super) struct Reported {
    /// For each transfer of failures: the rows inserted, and the sum of their deltas.
    carried: Vec<(i64, i64)>,
    /// Completed or cancelled jobs, and failed jobs.
    folded: Option<(i64, i64)>,
    /// The waiting jobs moved, and the position of a job that prevented the move.
    moved: Option<(i64, Option<i64>)>,
    receipts: Option<Vec<ReceiptId>>,
    evidence: Option<i64>,
    claims: Option<i64>,
    held: Vec<Held>,
    retention: Option<StoredRetention>,
    dead_letters: Option<RingView>,
}

impl PrunePlan {
    /// Ends the prune with an outcome if another transaction has outdated the plan, and with a fault if a total differs
    /// for any other reason.
    pub(super) async fn verify(
        &self,
        tx: &mut impl Transaction,
        reported: &Reported,
    ) -> Ended<(), PruneOutcome> {
        // First, because a concurrent claim explains different totals.
        self.check_current(reported).map_err(End::With)?;
        self.check_totals(reported)?;
        if let Some(carried) = &reported.receipts {
            self.check_receipts(tx, carried).await?;
        }
        // This gate is too slow for the exclusive lock, so it is probed again only after a late claim, by a transaction that
        // had looked up the slot before it was sealed. Carried receipts still hold the gate, so such a claim undoes a carry.
        if reported.claims.is_some_and(|claims| claims != self.facts.claims) {
            let slot = self.segment().slot;
            free(slot, &tx.ask(Gates(vec![Gate::OpenClaims(slot)])).await?).map_err(End::With)?;
        }
        Ok(())
    }

    /// Whether a retention that the plan depends on has grown. A related failure can be in either ring.
    fn is_outdated_by(&self, stored: StoredRetention) -> bool {
        [Ring::Queue, Ring::DeadLetter].into_iter().any(|ring| {
            let floor = self.prune.floor_in(ring);
            (ring == self.ring() || !self.facts.related.is_empty())
                && stored.floor(ring, floor) != floor
        })
    }

    fn check_current(&self, reported: &Reported) -> Result<(), PruneOutcome> {
        let slot = self.segment().slot;
        self.facts.check_unclaimed(slot, reported.evidence)?;
        free(slot, &reported.held)?;
        if let Some((_, Some(position))) = reported.moved {
            return Err(held_by_waiting(slot, position));
        }
        if reported.retention.is_some_and(|stored| self.is_outdated_by(stored)) {
            return Err(PruneOutcome::Retained { slot, jobs: self.expired() });
        }
        // The dead letters' ring isn't locked. The inserted rows keep their slot from being pruned from now on.
        if let (Some(ring), Some(Transfer { to, .. })) =
            (&reported.dead_letters, self.transfer(Cargo::Failed, Ring::DeadLetter))
            && !ring.slots.iter().any(|s| s.segment() == to && s.state != SlotState::Pruned)
        {
            return Err(PruneOutcome::Blocked { slot });
        }
        Ok(())
    }

    fn check_totals(&self, reported: &Reported) -> Result<(), Fault> {
        for (planned, &(rows, deltas)) in self.failures().zip(&reported.carried) {
            balance("rows carried, of those surveyed", planned.rows, rows)?;
            balance("deltas of the rows carried", planned.rows, deltas)?;
        }
        if let Some((completed, failed)) = reported.folded {
            balance("failures folded, of those surveyed", self.rollup().failed, failed)?;
            balance("other rows folded, of those surveyed", self.rollup().completed, completed)?;
        }
        if let Some((rows, _)) = reported.moved {
            balance("waiting jobs carried, of those counted", self.waiting(), rows)?;
        }
        Ok(())
    }

    /// A planned receipt may stay behind only if it was closed just before its fence was taken.
    async fn check_receipts(
        &self,
        tx: &mut impl Transaction,
        carried: &[ReceiptId],
    ) -> Result<(), Stop> {
        let (found, mut left): (Vec<ReceiptId>, Vec<ReceiptId>) =
            self.facts.receipts.iter().partition(|receipt| carried.contains(receipt));
        balance("receipts carried, of those fenced", len(&found), len(carried))?;
        if !left.is_empty() {
            let open = tx.ask(FindOpenReceipts { slot: self.segment().slot }).await?;
            left.retain(|receipt| open.contains(receipt));
        }
        Ok(balance("open receipts left behind", 0, len(&left))?)
    }
}

impl Reported {
    /// Replaces the planned number of receipts by the number that was still open.
    pub(super) fn correct(&self, transfers: &mut [Transfer]) {
        if let (Some(carried), [receipts]) = (&self.receipts, transfers) {
            receipts.rows = len(carried);
        }
    }
}

impl Ask for Planned {
    type Answer = Reported;
    type Asked = Vec<Step>;

    fn ask(self, steps: &mut Vec<Step>) -> Vec<Step> {
        steps.extend_from_slice(&self.0);
        self.0
    }

    fn read(asked: Vec<Step>, replies: &mut Replies) -> Result<Reported, Stop> {
        let mut all = Reported::default();
        for step in asked {
            if let Step::Probe { gate } = step {
                all.held.extend(Gates::read(vec![gate], replies)?);
                continue;
            }
            let name = step.name();
            match step.answer() {
                Kind::Carried => all.carried.push(replies.next::<answers::Carried>(name)?),
                Kind::Folded => all.folded = Some(replies.next::<answers::Folded>(name)?),
                Kind::WaitingCarried => {
                    all.moved = Some(replies.next::<answers::WaitingCarried>(name)?)
                }
                Kind::ReceiptsFound => {
                    all.receipts = Some(replies.next::<answers::ReceiptsFound>(name)?)
                }
                Kind::EvidenceCounted => {
                    all.evidence = Some(replies.next::<answers::EvidenceCounted>(name)?)
                }
                Kind::ClaimsCounted => {
                    all.claims = Some(replies.next::<answers::ClaimsCounted>(name)?)
                }
                Kind::RetentionRead => {
                    all.retention = Some(replies.next::<answers::RetentionRead>(name)?)
                }
                Kind::RingObserved => {
                    all.dead_letters = Some(replies.next::<answers::RingObserved>(name)?)
                }
                Kind::Truncated => replies.next::<answers::Truncated>(name)?,
                Kind::Marked => replies.next::<answers::Marked>(name)?,
                // A reply that the plan would not verify is a fault.
                _ => replies.next::<answers::Locked>(name)?,
            }
        }
        Ok(all)
    }
}
