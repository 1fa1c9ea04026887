//! Computes from which position on a claim must search its lane, though producers never wait for
//! one another.
//!
//! Positions become visible out of order: a producer may hold position 7 open while 8 commits. A
//! claimer remembers the snapshot of its last claim and, for some of its own transactions, the last
//! position that was drawn before that transaction got its id. A transaction id that PostgreSQL
//! gave *us* is the only sound witness: a producer that drew a position before we read the sequence
//! has a smaller id, because every producer takes its id first. So rows that became visible since
//! the last claim belong to the ids that were open then and are finished now, and lie above the
//! newest sample whose id is no larger than the smallest of those. `correctness/` and the explorer
//! of `awa-model-tests` hold the proof obligations.

use alloc::vec::Vec;
use core::fmt;

use crate::ids::{LaneSeq, Xid};
use crate::limits::{POSITIONS_READ_MAX, SAMPLES_KEPT_MAX};
use crate::ring::Opening;

/// A statement's snapshot, as `pg_current_snapshot()` gives it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// Every id below is finished.
    pub xmin: Xid,
    /// Ids from here on are invisible. Not the next id to be given.
    pub xmax: Xid,
    /// Ids in `xmin..xmax` that were open, ascending.
    pub open: Vec<Xid>,
}

impl Snapshot {
    /// Whether a transaction with `id`, if it committed, is visible.
    #[must_use]
    pub fn sees(&self, id: Xid) -> bool {
        id < self.xmin || (id < self.xmax && self.open.binary_search(&id).is_err())
    }

    /// The smallest id that may have finished between this snapshot and `later`.
    #[must_use]
    pub fn first_finished_until(&self, later: &Self) -> Xid {
        let finished = self.open.iter().copied().filter(|id| later.sees(*id));
        finished.min().map_or(self.xmax, |id| id.min(self.xmax))
    }

    /// Reads the text form `xmin:xmax:id,id`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let xmin = Xid(parts.next()?.parse().ok()?);
        let xmax = Xid(parts.next()?.parse().ok()?);
        let list = parts.next()?;
        let mut open = Vec::new();
        for id in list.split(',').filter(|id| !id.is_empty()) {
            open.push(Xid(id.parse().ok()?));
        }
        parts.next().is_none().then_some(Self { xmin, xmax, open })
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:", self.xmin.0, self.xmax.0)?;
        for (i, id) in self.open.iter().enumerate() {
            write!(f, "{}{}", if i == 0 { "" } else { "," }, id.0)?;
        }
        Ok(())
    }
}

/// A position and a ring state that were read before a transaction was given the id `xid`. All
/// positions up to `position` had been drawn, by producers with smaller ids. Producers with larger
/// ids append after the ring had come to `open`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sample {
    /// The sequence's last value, read before the id was given.
    pub position: LaneSeq,
    /// The queue ring's state, read with it.
    pub open: Opening,
    /// The id of the reader's own transaction.
    pub xid: Xid,
}

/// Identifies a history of the server. It changes whenever committed transactions may have been undone, as by a crash, a
/// failover or a restore. A [`Window`] is valid only in the history in which it was learned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HistoryId(i64);

impl HistoryId {
    /// Wraps the number that the storage returned.
    #[must_use]
    pub const fn new(id: i64) -> Self {
        Self(id)
    }

    /// The number that the storage returned.
    #[doc(hidden)]
    #[must_use]
    pub const fn get(self) -> i64 {
        self.0
    }
}

/// The knowledge of one process about one lane between two claims. Dropped whole on any connection
/// error and whenever the sequence is seen to go back: then the next claim looks at every position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Window {
    /// The last committed claim's snapshot; `None` before the first.
    pub seen: Option<Snapshot>,
    /// The position up to which every row in that snapshot was claimed; `None`: every row was.
    pub frontier: Option<LaneSeq>,
    /// Samples, ascending; at most [`SAMPLES_KEPT_MAX`].
    pub samples: Vec<Sample>,
    /// A state of the ring before all unclaimed rows of the lane: each one, now or at any later
    /// time, was or will be appended after it. `None`: such a row may lie anywhere.
    pub since: Option<Opening>,
}

impl Window {
    /// The position above which a claim in the snapshot `now` must look: nothing at or below it is
    /// visible and unclaimed. Rendered once, in `awa-sqlgen`.
    #[must_use]
    pub fn low(&self, now: &Snapshot) -> LaneSeq {
        let Some(seen) = &self.seen else { return LaneSeq(0) };
        let from = seen.first_finished_until(now);
        let late = self.newest_below(from);
        self.frontier.map_or(late, |f| f.min(late))
    }

    /// The position up to which all are settled in the snapshot `now`: their producers have
    /// finished, so evidence may cover them whether or not a row has them.
    #[must_use]
    pub fn settled(&self, now: &Snapshot) -> LaneSeq {
        self.newest_below(now.xmin)
    }

    /// The lowest that [`Window::low`] can be, whichever transactions end before the next search.
    pub(crate) fn floor(&self) -> LaneSeq {
        let settled = self.seen.as_ref().map_or(LaneSeq(0), |seen| self.settled(seen));
        self.frontier.map_or(settled, |frontier| frontier.min(settled))
    }

    /// For a claim that has no snapshot to compute [`Window::low`] from: the lowest that this can be, and whether it cannot be
    /// higher. `None` if an open transaction leaves too many positions to search again.
    #[doc(hidden)]
    #[must_use]
    pub fn low_without_snapshot(&self) -> Option<(LaneSeq, bool)> {
        const DOUBT_MAX: i64 = 64;
        let all_ended = Snapshot { xmin: Xid(u64::MAX), xmax: Xid(u64::MAX), open: Vec::new() };
        let low = self.low(&all_ended);
        let doubt = self.low(self.seen.as_ref()?).0 - low.0;
        (doubt <= DOUBT_MAX).then_some((low, doubt == 0))
    }

    fn newest_below(&self, id: Xid) -> LaneSeq {
        self.sample_below(id).map_or(LaneSeq(0), |s| s.position)
    }

    fn sample_below(&self, id: Xid) -> Option<&Sample> {
        self.samples.iter().rev().find(|s| s.xid <= id)
    }

    /// The only segment that can hold unclaimed rows of the lane, as long as the ring's state is
    /// the same. A claim checks that again, in its own snapshot's time.
    #[must_use]
    pub fn only(&self) -> Option<Opening> {
        let newest = self.samples.last()?.open;
        self.since.filter(|since| *since == newest && since.is_searchable())
    }

    /// Whether the next claim can only reach back over few positions, whichever transactions end before it: then it
    /// may read the lane row by row, and need not skip what was claimed already.
    #[must_use]
    pub fn is_near(&self) -> bool {
        let Some(seen) = &self.seen else { return false };
        let newest = self.newest_below(Xid(u64::MAX));
        let end = self.frontier.map_or(newest, |f| f.min(newest));
        end.0 - end.min(self.settled(seen)).0 <= POSITIONS_READ_MAX
    }

    /// The window after a claim that did nothing because the ring's state had changed: the next
    /// claim searches all segments.
    #[must_use]
    pub fn after_rotation(mut self) -> Self {
        self.since = None;
        self
    }

    /// Whether the sequence went back, by a failover or a restore: the last position drawn, read
    /// now as `position`, is too low. Nothing remembered holds in another history.
    #[must_use]
    pub fn is_of_another_history(&self, position: LaneSeq) -> bool {
        self.samples.last().is_some_and(|s| position < s.position)
            || self.frontier.is_some_and(|f| position < f)
    }

    /// The window after a claim whose COMMIT was confirmed. `last` is the last position taken, if a
    /// limit stopped the claim; `sample` is given if its transaction was given an id.
    #[must_use]
    pub fn after_claim(
        mut self,
        seen: Snapshot,
        last: Option<LaneSeq>,
        sample: Option<Sample>,
    ) -> Self {
        if let Some(new) = sample {
            if self.is_of_another_history(new.position) {
                return Self::default();
            }
            self.add(new);
        }
        let since = self.state_before_unclaimed(&seen, last);
        let is_newer = |new: &Opening| self.since.is_none_or(|known| known.strays <= new.strays);
        self.since = since.filter(is_newer).or(self.since);
        self.seen = Some(seen);
        self.frontier = last;
        self
    }

    /// The newest state of the ring that was read before any row was appended that a claim in the snapshot `seen` left:
    /// those that it doesn't see, and those behind `last`, where a limit stopped it.
    fn state_before_unclaimed(&self, seen: &Snapshot, last: Option<LaneSeq>) -> Option<Opening> {
        // Rows that the snapshot doesn't see belong to ids from its xmin on.
        let invisible = self.samples.partition_point(|s| s.xid <= seen.xmin);
        // Positions above a sample's were drawn after it was read, and so after the sample before it.
        let behind = last.map_or(invisible, |last| {
            self.samples.partition_point(|s| s.position <= last).saturating_sub(1)
        });
        let before = invisible.min(behind).checked_sub(1)?;
        self.samples.get(before).map(|s| s.open)
    }

    /// The window after a poll in the snapshot `seen` that found nothing unclaimed above its low
    /// bound. A poll doesn't read the ring's state, so `since` stays.
    #[must_use]
    pub fn after_poll(self, seen: Snapshot) -> Self {
        let since = self.since;
        Self { since, ..self.after_claim(seen, None, None) }
    }

    /// The window after a poll that found the ring in the state `open`. If the lane had no job in the snapshot `empty_in`, the
    /// poll has proved as much as an empty claim.
    pub(crate) fn after_sampling_poll(
        mut self,
        open: Opening,
        sample: Option<Sample>,
        empty_in: Option<Snapshot>,
    ) -> Self {
        if let Some(sample) = sample {
            self.add(sample);
        }
        if let Some(seen) = empty_in {
            // No later bound is below the newest settled sample.
            let settled = self.samples.partition_point(|sample| sample.xid <= seen.xmin);
            self.samples.drain(..settled.saturating_sub(1));
            self = self.after_claim(seen, None, None);
        }
        self.since.take_if(|since| *since != open);
        self
    }

    fn add(&mut self, sample: Sample) {
        self.samples.push(sample);
        if self.samples.len() > SAMPLES_KEPT_MAX {
            self.thin();
        }
    }

    /// Halves the older samples. Dropping one only lowers a bound, which is always safe.
    fn thin(&mut self) {
        let keep_new = self.samples.len() / 2;
        let mut at = 0;
        self.samples.retain(|_| {
            at += 1;
            at > keep_new || at % 2 == 1
        });
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.seen, self.frontier) {
            (None, _) => f.write_str("from the start"),
            (Some(seen), None) => write!(f, "since {seen}"),
            (Some(seen), Some(frontier)) => write!(f, "since {seen} or {frontier}"),
        }?;
        self.only().map_or(Ok(()), |open| write!(f, " in {}", open.segment))
    }
}
