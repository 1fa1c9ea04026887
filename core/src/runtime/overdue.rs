//! Decides when a rescue may end an attempt that is past its deadline.
//!
//! A worker that could not store an end, because another session held a lock, sends it again soon
//! after the lock is free. A rescue before that would run a job again that had succeeded (H88,
//! H91). So a rescue ends only attempts that it found in two looks, and that nothing kept from
//! being stored in either.

use alloc::collections::{BTreeMap, BTreeSet};

use super::Tick;
use crate::attempt::rescue::Rescued;
use crate::ids::BatchId;
use crate::time::Span;

/// The time between the two looks. A worker tries again several times within it.
pub(crate) const ENDS_FIRST: Span = Span::from_secs(5);

/// Claims that are remembered between two looks; further ones are found once these are done.
const REMEMBERED_MAX: usize = 10_000;

/// Whether a claimed job may still begin, `late` past its attempt's deadline. Later, a rescue may have
/// given it to another worker, and it would run twice at a time: then it is handed back, which the
/// server refuses if the rescue has come.
#[must_use]
pub fn may_begin(late: Span) -> bool {
    late < ENDS_FIRST
}

/// Claims with overdue attempts, and when a look first found each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OverdueClaims {
    found: BTreeMap<BatchId, Tick>,
}

impl OverdueClaims {
    /// Claims whose attempts may be ended now.
    #[must_use]
    pub fn ripe(&self, now: Tick) -> BTreeSet<BatchId> {
        let is_ripe = |found: &Tick| found.after(ENDS_FIRST) <= now;
        self.found.iter().filter(|(_, found)| is_ripe(found)).map(|(claim, _)| *claim).collect()
    }

    /// Claims that were found and are left alone for now.
    #[must_use]
    pub fn unripe(&self, now: Tick) -> BTreeSet<BatchId> {
        let is_ripe = |found: &Tick| found.after(ENDS_FIRST) <= now;
        self.found.iter().filter(|(_, found)| !is_ripe(found)).map(|(claim, _)| *claim).collect()
    }

    /// Records the result of a look for up to `limit` attempts that left [`OverdueClaims::unripe`]
    /// claims alone, and ended attempts of `ripe` claims. Says whether another look may find more
    /// at once.
    pub fn handle_looked(
        &mut self,
        ripe: &BTreeSet<BatchId>,
        found: &Rescued,
        limit: i64,
        now: Tick,
    ) -> bool {
        let is_full = found.found == limit;
        // A ripe claim that was not found is over; or its fence is held, and then its wait begins
        // anew; or the look was full before it reached the claim.
        let stays = |claim: &BatchId| {
            !ripe.contains(claim)
                || found.free.contains(claim)
                || (is_full && !found.held.contains(claim))
        };
        self.found.retain(|claim, _| stays(claim));
        for claim in &found.free {
            if self.found.len() < REMEMBERED_MAX {
                self.found.entry(*claim).or_insert(now);
            }
        }
        // Attempts that can't be ended never make it spin.
        let goes_on = !found.closed.is_empty() || !found.free.is_subset(ripe);
        is_full && goes_on && self.found.len() < REMEMBERED_MAX
    }

    /// Restarts the wait of all claims, because a lock was in the way, and may have been in the way
    /// of workers.
    pub fn clear(&mut self) {
        self.found.clear();
    }

    /// Time until the attempts of the first claim may be ended.
    #[must_use]
    pub fn next_due(&self, now: Tick) -> Option<Span> {
        self.found.values().min().map(|found| found.after(ENDS_FIRST).since(now))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::ids::ReceiptId;

    const START: Tick = Tick(1_000_000);

    fn claims(ids: &[i64]) -> BTreeSet<BatchId> {
        ids.iter().map(|id| BatchId(*id)).collect()
    }

    /// A look that found one attempt of each of these claims.
    fn found(free: &[i64]) -> Rescued {
        Rescued { found: free.len() as i64, free: claims(free), ..Rescued::default() }
    }

    /// H88: the end of an attempt that was found once may be about to be stored.
    #[test]
    fn a_claim_is_ripe_at_the_second_look() {
        let mut overdue = OverdueClaims::default();
        assert_eq!((overdue.ripe(START), overdue.next_due(START)), (claims(&[]), None));
        assert!(!overdue.handle_looked(&claims(&[]), &found(&[1, 2, 3]), 9, START));
        assert_eq!((overdue.ripe(START), overdue.unripe(START)), (claims(&[]), claims(&[1, 2, 3])));
        assert_eq!(overdue.next_due(START), Some(ENDS_FIRST));
        let later = START.after(ENDS_FIRST);
        let ripe = overdue.ripe(later);
        assert_eq!((&ripe, overdue.unripe(later)), (&claims(&[1, 2, 3]), claims(&[])));
        // One was stored or is held by now; one had more attempts than a look ends.
        overdue.handle_looked(&ripe, &found(&[2, 3, 4]), 9, later);
        assert_eq!((overdue.ripe(later), overdue.unripe(later)), (claims(&[2, 3]), claims(&[4])));
        overdue.clear();
        assert_eq!(overdue, OverdueClaims::default());
    }

    /// A look that is full says nothing of the claims that it did not come to: they need no third look.
    #[test]
    fn what_a_full_look_left_out_stays_ripe() {
        let mut overdue = OverdueClaims::default();
        assert!(overdue.handle_looked(&claims(&[]), &found(&[1, 2]), 2, START));
        assert!(!overdue.handle_looked(&claims(&[]), &found(&[3]), 2, START));
        let later = START.after(ENDS_FIRST);
        let ripe = overdue.ripe(later);
        let ended = Rescued { closed: vec![ReceiptId(1)], held: claims(&[3]), ..found(&[1]) };
        assert!(overdue.handle_looked(&ripe, &ended, 1, later), "there may be more");
        assert_eq!(overdue.ripe(later), claims(&[1, 2]), "the third's fence was held");
        let stuck = found(&[1]);
        assert!(!overdue.handle_looked(&ripe, &stuck, 1, later), "it would spin");
    }

    /// A rescue ends nothing before its second look, so until then a job that got its place late is this worker's.
    #[test]
    fn a_late_job_begins_only_while_no_rescue_can_have_taken_it() {
        let (mut overdue, deadline) = (OverdueClaims::default(), START);
        overdue.handle_looked(&claims(&[]), &found(&[1]), 9, deadline);
        for late in [Span::ZERO, Span::from_secs(4), ENDS_FIRST, Span::FOREVER] {
            assert_ne!(may_begin(late), overdue.ripe(deadline.after(late)) == claims(&[1]));
        }
    }

    #[test]
    fn what_is_remembered_is_bounded() {
        let mut overdue = OverdueClaims::default();
        let many: Vec<i64> = (0..REMEMBERED_MAX as i64 + 5).collect();
        let limit = many.len() as i64;
        assert!(!overdue.handle_looked(&claims(&[]), &found(&many), limit, START));
        assert_eq!(overdue.unripe(START).len(), REMEMBERED_MAX);
    }
}
