//! Tests the auditor on histories with one fault each, and on one without: it must report the fault and nothing else.

use std::time::Duration;

use super::{Auditor, Commit, TRASH, Wrong};
use crate::soak::change::{Change, Emptied, End};
use crate::soak::clock::At;

const RETENTION: Duration = Duration::from_secs(20);
const LANE: i64 = 3;

/// A history that is written transaction by transaction, one a second.
struct History {
    auditor: Auditor,
    at: i64,
    wrongs: Vec<(Option<i64>, Wrong)>,
}

impl History {
    fn new() -> Self {
        let mut history = Self { auditor: Auditor::new(RETENTION), at: 0, wrongs: Vec::new() };
        history.commit([Change::Lane { lane: LANE, queue: "left".to_owned() }]);
        history
    }

    fn commit(&mut self, changes: impl IntoIterator<Item = Change>) -> &mut Self {
        self.at += 1_000_000;
        let commit = Commit { at: At(self.at), changes: changes.into_iter().collect() };
        let audited = self.auditor.commit(&commit);
        self.wrongs.extend(audited.violations.into_iter().map(|v| (v.job, v.wrong)));
        self
    }

    fn sleep(&mut self, span: Duration) -> &mut Self {
        self.at += span.as_micros() as i64;
        self
    }

    fn enqueue(&mut self, job: i64) -> &mut Self {
        self.commit([ready(job, job, 1)])
    }

    fn claim(&mut self, job: i64, receipt: i64) -> &mut Self {
        let claimed = self.claimed(job, receipt);
        self.commit([claimed])
    }

    /// A claim with a deadline in 5 s.
    fn claimed(&self, job: i64, receipt: i64) -> Change {
        let deadline = Some(At(self.at).after(Duration::from_secs(5)));
        Change::Claimed {
            job,
            seq: job,
            slot: 1,
            receipt,
            claim_slot: 2,
            attempt: 1,
            deadline,
            worker: None,
        }
    }

    fn succeed(&mut self, job: i64, receipt: i64) -> &mut Self {
        self.commit([Change::Handled { job, attempt: 1, succeeds: true }]);
        let end = self.ended(job, End::Completed, None);
        self.commit([end, Change::Closed { receipt }])
    }

    fn fail(&mut self, job: i64, receipt: i64) -> &mut Self {
        self.commit([Change::Handled { job, attempt: 1, succeeds: false }]);
        let end = self.ended(job, End::Failed, Some("never"));
        self.commit([end, Change::Closed { receipt }])
    }

    fn ended(&self, job: i64, end: End, error: Option<&str>) -> Change {
        let (at, error) = (At(self.at), error.map(str::to_owned));
        let in_batch = end == End::Completed;
        Change::Ended { job, slot: 1, seq: job, end, at, attempt: 1, in_batch, error }
    }

    fn assert(&self, wrongs: &[(i64, Wrong)]) {
        let expected: Vec<_> =
            wrongs.iter().map(|(job, wrong)| (Some(*job), wrong.clone())).collect();
        assert_eq!(self.wrongs, expected);
    }
}

fn ready(job: i64, seq: i64, slot: i32) -> Change {
    let kind = if job % 2 == 0 { TRASH } else { "quick" }.to_owned();
    Change::Ready { job, lane: LANE, slot, seq, moved: job != seq, kind }
}

fn retried(job: i64, error: &str) -> Change {
    let (kind, error) = ("quick".to_owned(), Some(error.to_owned()));
    Change::Deferred { job, lane: LANE, retried: true, kind, error }
}

fn emptied(tables: Emptied) -> Change {
    Change::Emptied { tables, slot: 1 }
}

const ALL: [Emptied; 3] = [Emptied::Ready, Emptied::Batches, Emptied::History];

#[test]
fn what_the_queue_may_do_is_accepted_and_adds_up() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).succeed(1, 101);
    history.enqueue(3).claim(3, 103).fail(3, 103);
    // An operator discards trash, retries another failure and cancels a job that waits.
    history.enqueue(4).claim(4, 104).fail(4, 104).commit([Change::Removed { slot: 1, seq: 4 }]);
    history.enqueue(5).claim(5, 105).fail(5, 105);
    history.commit([Change::Removed { slot: 1, seq: 5 }, ready(5, 50, 2)]);
    history.enqueue(7);
    let cancelled = history.ended(7, End::Cancelled, None);
    history.commit([cancelled, Change::Withdrawn { job: 7, slot: 1, seq: 7 }]);
    // A dead worker's job is rescued at its deadline; another worker hands its job back.
    history.enqueue(9).claim(9, 109).sleep(Duration::from_secs(5));
    history.commit([
        retried(9, "the attempt was not over by its deadline"),
        Change::Closed { receipt: 109 },
    ]);
    history.commit([Change::Undeferred { job: 9 }, ready(9, 90, 2)]);
    history.enqueue(11).claim(11, 111).commit([ready(11, 110, 2), Change::Closed { receipt: 111 }]);
    // A prune carries the failure, whose retention has not ended, and a job that waits, and drops the others.
    history.enqueue(13);
    let Change::Ended { job, seq, end, at, attempt, in_batch, error, .. } =
        history.ended(3, End::Failed, Some("never"))
    else {
        unreachable!()
    };
    let carried = Change::Ended { job, slot: 2, seq, end, at, attempt, in_batch, error };
    let counted = Change::Pruned { lane: LANE, other: 2, failed: 0 };
    history.commit([carried, ready(13, 13, 2), counted].into_iter().chain(ALL.map(emptied)));
    history.assert(&[]);

    let (tally, counts) = (history.auditor.tally(), history.auditor.counts("left"));
    assert_eq!((tally.enqueued, tally.dropped, tally.deleted, tally.carried), (8, 2, 1, 2));
    assert_eq!((counts.available, counts.failed, counts.pruned_other), (4, 1, 2));
    assert_eq!(counts.total().cast_unsigned() + tally.deleted, tally.enqueued);
}

#[test]
fn a_lost_job_is_found() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).commit([Change::Closed { receipt: 101 }]);
    // A failure that is deleted, although operators don't delete its kind.
    history.enqueue(3).claim(3, 103).fail(3, 103).commit([Change::Removed { slot: 1, seq: 3 }]);
    history.assert(&[(1, Wrong::Lost), (3, Wrong::Lost)]);
}

#[test]
fn a_job_that_nobody_claims_is_found_at_the_end() {
    let mut history = History::new();
    history.enqueue(1).assert(&[]);
    let wrongs = history.auditor.finish(&[1, 5]);
    let wrongs: Vec<_> = wrongs.iter().map(|v| (v.job, &v.wrong)).collect();
    assert!(
        matches!(wrongs[..], [(Some(5), Wrong::NotEnqueued), (Some(1), Wrong::NotDrained(_))]),
        "{wrongs:?}"
    );
}

#[test]
fn a_job_that_its_producer_saw_and_that_is_not_there_is_found() {
    let mut history = History::new();
    history.commit([ready(1, 1, 1), Change::Ordered { job: 1 }]).assert(&[]);
    history.commit([Change::Ordered { job: 3 }]).assert(&[(3, Wrong::NotEnqueued)]);
}

#[test]
fn an_attempt_that_ends_twice_is_found() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).succeed(1, 101).assert(&[]);
    history.commit([Change::Closed { receipt: 101 }]);
    assert_eq!(history.wrongs, [(None, Wrong::EndedTwice { receipt: 101 })]);
}

#[test]
fn a_success_that_runs_again_is_found_while_it_is_retained_and_later() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).succeed(1, 101).assert(&[]);
    history.claim(1, 102);
    assert!(matches!(history.wrongs[..], [(Some(1), Wrong::RanAgain(_))]), "{:?}", history.wrongs);

    let mut history = History::new();
    history.enqueue(1).claim(1, 101).succeed(1, 101);
    let counted = Change::Pruned { lane: LANE, other: 1, failed: 0 };
    history.commit([counted].into_iter().chain(ALL.map(emptied))).assert(&[]);
    history.commit([ready(1, 10, 2)]).assert(&[(1, Wrong::Unknown)]);
}

#[test]
fn two_open_attempts_of_a_job_are_found() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).assert(&[]);
    history.claim(1, 102);
    assert!(matches!(history.wrongs[..], [(Some(1), Wrong::RanAgain(_))]), "{:?}", history.wrongs);

    let mut history = History::new();
    history.enqueue(1).claim(1, 101).commit([ready(1, 10, 1)]);
    assert!(
        matches!(history.wrongs[..], [(Some(1), Wrong::InSeveralPlaces(_))]),
        "{:?}",
        history.wrongs
    );
}

#[test]
fn an_attempt_that_is_rescued_before_its_deadline_is_found() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).sleep(Duration::from_secs(1));
    let rescued = retried(1, "the attempt was not over by its deadline");
    history.commit([rescued, Change::Closed { receipt: 101 }]);
    history.assert(&[(1, Wrong::TakenAway { attempt: 1, early: Duration::from_secs(2) })]);
}

#[test]
fn uncounted_attempts_and_recorded_deaths_are_accepted() {
    let mut history = History::new();
    let kind = "quick".to_owned();
    let snoozed = Change::Deferred { job: 1, lane: LANE, retried: false, kind, error: None };
    history.enqueue(1).claim(1, 101).commit([snoozed, Change::Closed { receipt: 101 }]);
    history.enqueue(3).claim(3, 103).sleep(Duration::from_secs(5));
    let rescued = || retried(3, "the job may kill its worker; its worker fell silent: process 1");
    let closed = Change::Closed { receipt: 103 };
    history.commit([rescued(), closed, Change::Undeferred { job: 3 }, rescued()]).assert(&[]);
    assert_eq!(history.auditor.tally().retried, 1);
}

#[test]
fn ends_that_no_handler_had_are_found() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101);
    let end = history.ended(1, End::Completed, None);
    history.commit([end, Change::Closed { receipt: 101 }]);
    history
        .enqueue(3)
        .claim(3, 103)
        .commit([retried(3, "because"), Change::Closed { receipt: 103 }]);
    let failed = Wrong::FailedForNothing { attempt: 1, error: "because".to_owned() };
    history.assert(&[(1, Wrong::NeverRan { attempt: 1 }), (3, failed)]);
}

#[test]
fn slots_that_are_emptied_too_early_are_found() {
    let mut history = History::new();
    history.enqueue(1).commit(ALL.map(emptied)).assert(&[(1, Wrong::TruncatedWaiting { slot: 1 })]);

    let mut history = History::new();
    history.enqueue(1).claim(1, 101).commit([emptied(Emptied::Ready)]);
    history.assert(&[(1, Wrong::TruncatedRunning { slot: 1 })]);

    let mut history = History::new();
    history.enqueue(1).claim(1, 101).commit([Change::Emptied { tables: Emptied::Claims, slot: 2 }]);
    history.assert(&[(1, Wrong::TruncatedRunning { slot: 2 })]);

    let mut history = History::new();
    history.enqueue(1).claim(1, 101).fail(1, 101).sleep(RETENTION - Duration::from_secs(5));
    let counted = Change::Pruned { lane: LANE, other: 0, failed: 1 };
    history.commit([counted].into_iter().chain(ALL.map(emptied)));
    history.assert(&[(1, Wrong::DroppedEarly { slot: 1, early: Duration::from_secs(3) })]);
}

#[test]
fn what_is_dropped_and_not_counted_is_found() {
    let mut history = History::new();
    history.enqueue(1).claim(1, 101).succeed(1, 101).commit(ALL.map(emptied));
    assert!(matches!(history.wrongs[..], [(None, Wrong::Miscounted(_))]), "{:?}", history.wrongs);
}
