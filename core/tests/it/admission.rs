//! The rules for whether a claimed job may start.

use awa_core::admission::{
    Admission, CancelCheck, ClaimRecovery, admit_keyed, recover_claim, starts_with_successor,
};
use awa_core::ops::{AWAITS_PRODUCERS, KeyedStart, OUT_OF_TURN};
use awa_core::{
    Attempt, BatchId, ClaimedJob, Instant, JobId, Place, Receipt, Refusal, RunLease, Slot, Span,
    Until,
};

const BEAT: Span = Span::from_secs(5);

fn admit(started: Option<Result<KeyedStart, Refusal>>, took: Span) -> Admission {
    admit_keyed(started, took, BEAT, |reason| match reason {
        OUT_OF_TURN => 3,
        AWAITS_PRODUCERS => 7,
        other => panic!("{other}"),
    })
}

#[test]
fn a_turn_counts_only_if_it_arrives_within_a_heartbeat() {
    let run = Some(Ok(KeyedStart::Run { successor: None }));
    assert_eq!(admit(run, BEAT), Admission::Run);
    assert_eq!(admit(run, Span::from_ms(5001)), Admission::OutOfTurn { times: 1 });
    assert_eq!(admit(None, Span::ZERO), Admission::OutOfTurn { times: 1 });
}

#[test]
fn deferrals_are_counted_by_their_reason() {
    for took in [Span::ZERO, Span::from_secs(60)] {
        let out_of_turn = admit(Some(Ok(KeyedStart::OutOfTurn)), took);
        assert_eq!(out_of_turn, Admission::OutOfTurn { times: 4 });
        for refusal in [Refusal::LockTimeout, Refusal::Conflict] {
            assert_eq!(admit(Some(Err(refusal)), took), Admission::AwaitsProducers { times: 8 });
        }
    }
}

#[test]
fn a_replaced_job_is_cancelled_however_late_the_response() {
    for by in [None, Some(JobId(9))] {
        let replaced = Some(Ok(KeyedStart::Replaced { by }));
        assert_eq!(admit(replaced, Span::from_secs(60)), Admission::Replaced { by });
    }
}

#[test]
fn each_successor_waits_longer_for_producers() {
    let first =
        |before| (0..100).find(|waits| starts_with_successor(Until::Started, *waits, before));
    assert_eq!([0, 1, 2, 3, 9].map(first), [2, 4, 8, 16, 16].map(Some));
    assert!(!starts_with_successor(Until::Replaced, u32::MAX, 0));
}

pub fn jobs() -> Vec<ClaimedJob> {
    let job = |n| ClaimedJob {
        receipt: Receipt {
            claim_slot: Slot(0),
            batch: BatchId(4096),
            index: Place::new(n).unwrap(),
            job: JobId(n),
            run_lease: RunLease(1),
        },
        kind: "send".to_owned(),
        args: "{}".to_owned(),
        attempt: Attempt(1),
        max_attempts: 3,
        run_at: Instant::FIRST,
        created_at: Instant::FIRST,
        payload: None,
    };
    (1..=3).map(job).collect()
}

#[test]
fn cancels_are_checked_once_and_only_for_jobs_that_may_start() {
    let (all, mut left) = (jobs(), jobs());
    assert!(!CancelCheck::new(false).is_due(&all, || true));
    let mut check = CancelCheck::new(true);
    assert!(check.is_due(&all, || true));
    assert!(!check.is_due(&all, || false) && !check.is_due(&[], || true));
    assert!(!check.handle_cancelled(&mut left, &[all[0].receipt]));
    assert_eq!(left, all[1..]);
    assert!(!check.is_due(&left, || true));
}

#[test]
fn after_a_failed_check_only_open_attempts_start() {
    let (all, mut left, mut check) = (jobs(), jobs(), CancelCheck::new(true));
    check.handle_failed();
    assert!(check.handle_cancelled(&mut left, &[all[0].receipt]));
    assert!(check.is_due(&left, || true), "the failed request may have cancelled other jobs");
    let later_attempt = Receipt { run_lease: RunLease(2), ..all[1].receipt };
    check.handle_open(&mut left, [later_attempt, all[2].receipt]);
    assert_eq!(left, all[2..]);
    assert!(!check.is_due(&left, || true));
}

/// H87.
#[test]
fn a_claim_is_repeated_only_after_unreadable_jobs_were_failed() {
    assert_eq!(recover_claim(false, None), ClaimRecovery::GiveUp);
    assert_eq!(recover_claim(true, None), ClaimRecovery::FailUnreadable);
    assert_eq!(recover_claim(true, Some(&[])), ClaimRecovery::GiveUp);
    assert_eq!(recover_claim(true, Some(&[JobId(1)])), ClaimRecovery::ClaimAgain);
}
