//! Prefetching hides the latency of claims.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::*;

const SECONDS: u64 = 20;

#[derive(Debug)]
struct Drained {
    /// Share of the places' time in which a job ran.
    utilisation: f64,
    claims: u64,
    most_waiting: u32,
}

/// Simulates a worker that drains an endless backlog of jobs that take `job_ms` each.
fn drain(places: u32, job_ms: u64, claim_ms: u64) -> Drained {
    let (queue, lane, job) = (QueueNo(0), LaneId(10), Span::from_ms(job_ms));
    let mut scheduler = scheduler(&[places]);
    polled(&mut scheduler, &[lane.0], ms(0));
    // When each event happens, and the rows of a claim or `None` for the end of a job.
    let mut events = BinaryHeap::new();
    let (mut now, mut ended, mut claims, mut most_waiting) = (ms(0), 0, 0, 0);
    while now < ms(SECONDS * 1_000) {
        while let Some(action) = scheduler.poll(now) {
            match action {
                SchedulerAction::Begin { jobs, .. } => {
                    events.extend((0..jobs).map(|_| Reverse((now.after(job), None))));
                }
                SchedulerAction::Claim { rows, .. } => {
                    claims += 1;
                    events.push(Reverse((now.after(Span::from_ms(claim_ms)), Some(rows))));
                }
                SchedulerAction::Poll { .. } => scheduler.handle_polled(&[], now).unwrap(),
                other => panic!("{other:?}"),
            }
        }
        most_waiting = most_waiting.max(scheduler.in_hand() - scheduler.running_of(queue));
        let next = events.peek().map(|Reverse((at, _))| *at);
        now = next.into_iter().chain(scheduler.next_wake()).min().unwrap();
        while events.peek().is_some_and(|Reverse((at, _))| *at == now) {
            if let Reverse((_, Some(rows))) = events.pop().unwrap() {
                let claimed = Claimed { rows, more: true, waited: Span::ZERO };
                scheduler.handle_claimed(lane, claimed, now).unwrap();
            } else {
                ended += 1;
                scheduler.handle_finished(queue, 1, Some(job)).unwrap();
            }
        }
    }
    let utilisation = (ended * job_ms) as f64 / (u64::from(places) * SECONDS * 1_000) as f64;
    Drained { utilisation, claims, most_waiting }
}

#[test]
fn places_stay_busy_when_claims_are_slow() {
    for claim_ms in [1, 6, 12, 20] {
        let drained = drain(256, 50, claim_ms);
        assert!(drained.utilisation > 0.98, "claims of {claim_ms} ms: {drained:?}");
    }
}

#[test]
fn fast_claims_stay_large_and_prefetch_little() {
    let drained = drain(256, 50, 1);
    assert!(drained.most_waiting <= 256 / 5 && drained.claims <= 150 * SECONDS, "{drained:?}");
}

#[test]
fn very_slow_claims_prefetch_no_more_than_a_bound() {
    assert!(drain(256, 50, 900).most_waiting <= 256);
    assert_eq!(drain(256, 1_000, 900).most_waiting, 0);
}
