//! Splits a search for jobs into ranges of ids, so that it can stop in time and go on later.
//!
//! Kinds, errors and times have no index, since each job would pay for it. A range of ids bounds the jobs that are read. Nobody knows how many
//! of the state lie in it, so ranges widen until reading one takes a third of a turn. One that turns out too wide is ended by the
//! server, and asked again in parts.

use crate::admin::filter::ListFilter;
use crate::ids::JobId;
use crate::time::Span;

/// Ids of the narrowest range. It has no time limit, so that a search always gets on.
const WIDTH_MIN: i64 = 2_000;
/// The width of a first range that has all ids.
const WIDTH_ALL: i64 = i64::MAX;

/// The part of a search that is left.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SearchRanges {
    /// Both of its bounds are set, and its limit is the number of jobs that are still wanted.
    rest: ListFilter,
    /// The upper bound of the ids that are split into ranges, and the filter's own, which replaces it in the highest range.
    top: (JobId, JobId),
    /// The length of a turn: ranges that are asked for one after another.
    turn: Span,
    width: i64,
    /// The time of the quickest range, which any range takes, however narrow.
    overhead: Span,
    /// The time that the next range is expected to take.
    expected: Span,
}

impl SearchRanges {
    /// Splits the ids up to `last`, for turns of this length. The highest range also has the filter's ids beyond it, because a
    /// copy's sequence can be behind its jobs.
    #[must_use]
    pub fn new(filter: ListFilter, last: JobId, turn: Span) -> Self {
        let (low, end) = filter.bounds();
        let high = end.min(JobId(last.0.saturating_add(1).max(low.0.saturating_add(2))));
        let (after, short_of) = if filter.oldest_first { (low, high) } else { (high, low) };
        let rest = ListFilter { after: Some(after), short_of: Some(short_of), ..filter };
        Self {
            rest,
            top: (high, end),
            turn,
            width: WIDTH_MIN,
            overhead: Span::ZERO,
            expected: Span::ZERO,
        }
    }

    /// Begins with one range of all ids, for a state that probably has few jobs: planning a range costs more than reading
    /// thousands of them. If that runs into its time limit, the search starts over with the narrowest range.
    #[must_use]
    pub fn trying_all_at_once(self) -> Self {
        self.beginning_with(WIDTH_ALL)
    }

    /// Begins with a range that probably fills the page, given the first and the last job of the previous one.
    #[must_use]
    pub fn continuing(self, (first, last): (JobId, JobId)) -> Self {
        self.beginning_with(last.0.saturating_sub(first.0).saturating_abs().saturating_mul(2))
    }

    fn beginning_with(self, width: i64) -> Self {
        let (low, high) = self.rest.bounds();
        if width.min(high.0.saturating_sub(low.0)) <= WIDTH_MIN {
            return self;
        }
        // No range has measured the overhead yet, and planning alone may take a turn on a busy server.
        Self { width, overhead: self.turn, ..self }
    }

    /// The id up to which all jobs were looked at. `None`: the search is over, because its page is full or no id is left.
    #[must_use]
    pub fn reached(&self) -> Option<JobId> {
        let (low, high) = self.rest.bounds();
        self.rest.after.filter(|_| self.rest.limit > 0 && low.0.saturating_add(1) < high.0)
    }

    /// Whether it has found as many jobs as were wanted.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.rest.limit == 0
    }

    /// The next range, with its time limit, in a turn whose ranges have taken `spent` so far. `None`: the turn is over.
    #[must_use]
    pub fn next(&self, spent: Span) -> Option<(ListFilter, Option<Span>)> {
        self.reached()?;
        let left_us = self.turn.us() - spent.us();
        if !spent.is_zero() && left_us <= self.expected.us() {
            return None;
        }
        let limit_us = left_us.saturating_add(self.overhead.us());
        let limit = (self.width > WIDTH_MIN).then(|| Span::from_us(limit_us.unsigned_abs()));
        let mut range = ListFilter { short_of: Some(self.range_end()), ..self.rest.clone() };
        let high = if range.oldest_first { &mut range.short_of } else { &mut range.after };
        if *high == Some(self.top.0) {
            *high = Some(self.top.1);
        }
        Some((range, limit))
    }

    /// The range had this many jobs that match.
    pub fn handle_listed(&mut self, jobs: usize, took: Span) {
        let back = if self.rest.oldest_first { -1 } else { 1 };
        self.rest.after = Some(JobId(self.range_end().0 + back));
        self.rest.limit = u16::try_from(jobs).map_or(0, |n| self.rest.limit.saturating_sub(n));
        // The narrowest range measures it anew, since the server may have become slower.
        self.overhead = if self.width == WIDTH_MIN { took } else { self.overhead.min(took) };
        let reading_us = took.us() - self.overhead.us();
        // No time leaves the width as it is, or a slow server would be taken for ranges that are wide enough.
        let halves = match reading_us.saturating_mul(12) / self.turn.us().max(1) {
            ..1 => 8,
            1..4 => 3,
            4.. => 1,
        };
        self.width = (self.width.saturating_mul(halves) / 2).max(WIDTH_MIN);
        let expected_us = self.overhead.us().saturating_add(reading_us.saturating_mul(halves) / 2);
        self.expected = Span::from_us(expected_us.unsigned_abs());
    }

    /// The range ran into its time limit.
    pub fn handle_timeout(&mut self) {
        if self.width == WIDTH_ALL {
            self.width = WIDTH_MIN;
            return;
        }
        let (low, high) = self.rest.bounds();
        self.width = (self.width.min(high.0.saturating_sub(low.0)) / 8).max(WIDTH_MIN);
    }

    /// The first id beyond the next range.
    fn range_end(&self) -> JobId {
        let (low, high) = self.rest.bounds();
        if self.rest.oldest_first {
            high.min(JobId(low.0.saturating_add(self.width)))
        } else {
            low.max(JobId(high.0.saturating_sub(self.width)))
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::ops::Range;

    use super::*;
    use crate::JobState;

    const TURN: Span = Span::from_ms(150);
    const LAST: i64 = 300_000_000;

    /// Searches a server that needs 5 ms for the first range, `later_us` for each other one, and 1 µs for each id in `dense`. Gives the ranges that were
    /// answered, and the microseconds of each turn.
    fn search(oldest_first: bool, dense: Range<i64>, later_us: i64) -> (Vec<Range<i64>>, Vec<i64>) {
        let filter = ListFilter { oldest_first, ..ListFilter::newest(JobState::Failed, 50) };
        search_in(SearchRanges::new(filter, JobId(LAST), TURN), dense, later_us)
    }

    fn search_in(
        mut ranges: SearchRanges,
        dense: Range<i64>,
        later_us: i64,
    ) -> (Vec<Range<i64>>, Vec<i64>) {
        let (mut answered, mut turns) = (Vec::new(), Vec::new());
        let span = |us: i64| Span::from_us(us.unsigned_abs());
        while ranges.reached().is_some() {
            let mut spent = 0;
            while let Some((range, limit)) = ranges.next(span(spent)) {
                let (JobId(low), JobId(high)) = range.bounds();
                let fixed = if answered.is_empty() { 5_000 } else { later_us };
                let took = fixed + (high.min(dense.end) - low.max(dense.start)).max(0);
                if let Some(limit) = limit.filter(|limit| limit.us() < took) {
                    spent += limit.us();
                    ranges.handle_timeout();
                } else {
                    spent += took;
                    ranges.handle_listed(0, span(took));
                    answered.push(low + 1..high);
                }
            }
            turns.push(spent);
        }
        (answered, turns)
    }

    /// Two million failures lie close together among many ids without any.
    #[test]
    fn each_id_is_searched_once_and_each_turn_ends_in_time() {
        for oldest_first in [false, true] {
            let (mut ranges, turns) = search(oldest_first, 100_000_000..102_000_000, 5_000);
            if !oldest_first {
                ranges.reverse();
            }
            assert_eq!((ranges[0].start, ranges[ranges.len() - 1].end), (1, i64::MAX));
            assert!(ranges.windows(2).all(|pair| pair[0].end == pair[1].start), "{ranges:?}");
            assert!(turns.iter().all(|us| *us <= 155_000) && turns.len() < 50, "{turns:?}");
        }
    }

    #[test]
    fn few_jobs_among_many_ids_take_one_turn() {
        assert_eq!(search(false, 7_000..8_000, 5_000).1.len(), 1);
    }

    #[test]
    fn trying_all_ids_takes_one_range_or_wastes_one() {
        let filter = ListFilter::newest(JobState::Failed, 50);
        let all = || SearchRanges::new(filter.clone(), JobId(LAST), TURN).trying_all_at_once();
        let (ranges, _) = search_in(all(), 7_000..8_000, 5_000);
        assert_eq!((ranges.len(), &ranges[0]), (1, &(1..i64::MAX)));

        let dense = 100_000_000..102_000_000;
        let (ranges, turns) = search_in(all(), dense.clone(), 5_000);
        assert_eq!((ranges, turns[1..].to_vec()), search(false, dense, 5_000));
    }

    #[test]
    fn a_later_page_begins_with_twice_the_ids_of_the_previous_one() {
        let after = Some(JobId(10_000));
        let page = ListFilter::newest(JobState::Failed, 50);
        let page = ListFilter { oldest_first: true, after, ..page };
        let ranges = SearchRanges::new(page, JobId(LAST), TURN);
        let (range, limit) =
            ranges.continuing((JobId(1_000), JobId(10_000))).next(Span::ZERO).unwrap();
        assert_eq!((range.bounds(), limit.is_some()), ((JobId(10_000), JobId(28_000)), true));
    }

    #[test]
    fn jobs_beyond_the_last_id_are_searched() {
        for oldest_first in [false, true] {
            let filter = ListFilter { oldest_first, ..ListFilter::newest(JobState::Failed, 50) };
            let (ranges, _) = search_in(SearchRanges::new(filter, JobId(0), TURN), 1..9, 5_000);
            assert_eq!((ranges.len(), &ranges[0]), (1, &(1..i64::MAX)));
        }
    }

    #[test]
    fn ranges_widen_on_a_server_that_has_become_slow() {
        for later_us in [20_000, 60_000, 400_000] {
            let (ranges, _) = search(false, 7_000..8_000, later_us);
            assert!(ranges.len() < 40, "{} ranges of {later_us} µs", ranges.len());
        }
    }

    #[test]
    fn a_full_page_ends_the_search() {
        let filter = ListFilter::newest(JobState::Failed, 50);
        let mut ranges = SearchRanges::new(filter, JobId(LAST), TURN);
        ranges.handle_listed(20, Span::from_ms(1));
        assert_eq!(ranges.next(Span::ZERO).map(|(range, _)| range.limit), Some(30));
        ranges.handle_listed(30, Span::from_ms(1));
        assert_eq!((ranges.reached(), ranges.next(Span::ZERO)), (None, None));
    }
}
