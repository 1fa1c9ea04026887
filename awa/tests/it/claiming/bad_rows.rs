//! One bad row never wedges a batch (law 13): it gets an outcome, and the others go on.

use std::time::Duration;

use awa::{JobId, JobState, Selection, Worker};
use awa_core::ops::{Claim, ClaimOutcome, Finished};
use awa_core::{Span, Window, limits};

use crate::common::{Bench, WAIT_MAX};

/// H09: at the head of a lane stand jobs that no handler can take: args that are nested deep, a
/// number with more digits than any type has, another type, a payload that is no object, a kind
/// that nobody knows. Each gets an outcome that says why, and the lane goes on to those behind
/// them.
#[tokio::test(flavor = "multi_thread")]
async fn what_nobody_can_read_gets_an_outcome_and_the_lane_goes_on() {
    let bench = Bench::new().await;
    let bad = [
        ("number", "(repeat('[', 250) || repeat(']', 250))::jsonb", "invalid type"),
        ("number", "'1e399'", "out of range"),
        ("any", "'1e399'", "out of range"),
        ("number", "'\"7\"'", "invalid type"),
        ("nobodys", "'7'", "no handler is registered"),
    ];
    let mut ids = Vec::new();
    for (kind, args, _) in bad {
        let enqueue = format!("S.enqueue('q', '{kind}', {args})");
        ids.push(JobId(bench.number(&enqueue).await));
    }
    bench
        .execute(
            "insert into S.ready_entries (ready_slot, ready_generation, lane_id, kind, args, payload, max_attempts)
             select 0, 1, lane_id, 'number', '{}', '3', 25 from S.queue_lanes where priority = 2;
             select S.enqueue('q', 'number', to_jsonb(g)) from generate_series(1, 50) g",
        )
        .await;
    let worker = Worker::new(bench.client.clone()).queue("q", 4).maintenance(None);
    let working = worker
        .handler_of("number", |_, _: i64| async { Ok(()) })
        .handler_of("any", |_, _: serde_json::Value| async { Ok(()) })
        .start()
        .await
        .unwrap();
    let mut stats = working.watch();
    let all = stats.wait_for(|s| s.completed + s.snoozed == 56);
    tokio::time::timeout(WAIT_MAX, all).await.unwrap().unwrap();
    let stats = working.shutdown(Duration::from_secs(10)).await.unwrap();
    assert_eq!((stats.completed, stats.snoozed, stats.stale, stats.rejected), (50, 6, 0, 0));
    for (id, (kind, args, why)) in ids.into_iter().zip(bad) {
        let row = bench.client.load(id).await.unwrap().unwrap();
        let (state, said) = (row.state, row.payload.unwrap());
        assert!(said.contains(why), "{kind} {args}: {said}");
        assert_eq!(state, JobState::Scheduled, "{kind} {args}: a newer worker may take it");
    }
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.running, counts.total()), (0, 0, 56));
}

/// H21: of 500 attempts whose worker died, one lacks its body. One rescue ends them all: 499 wait to be tried
/// again, and the one that can't be has failed, is shown as what lacks its body, and can be discarded.
#[tokio::test]
async fn a_rescue_goes_on_past_a_job_without_a_body() {
    let bench = Bench::new().await;
    let ids = bench.enqueue(500).await;
    let (lane, overdue) = (bench.lane().await, Some(Span::from_us(1)));
    let claim = Claim::new(lane, Window::default(), 500, limits::CLAIM_BYTES_MAX, overdue).unwrap();
    let ClaimOutcome::Claimed { jobs, .. } = bench.client.run(claim).await.unwrap().unwrap() else {
        panic!()
    };
    assert_eq!(jobs.len(), 500);
    let lost = ids[250];
    bench.execute(&format!("delete from S.ready_entries where job_id = {}", lost.0)).await;

    let rescued = bench.client.rescue_overdue(1_000).await.unwrap();
    assert_eq!((rescued.found, rescued.closed.len()), (500, 500));
    assert_eq!(bench.client.rescue_overdue(1_000).await.unwrap().found, 0, "once");
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.retryable, counts.failed, counts.running, counts.total()), (499, 1, 0, 500));
    let reported = "select job_id from S.terminal_jobs where state = 'failed' and body_missing";
    assert_eq!(bench.number(reported).await, lost.0);
    let which = Selection::ids([lost]);
    assert_eq!(bench.client.jobs(which).discard().await.unwrap().changed(), 1);

    bench.execute("update S.deferred_jobs set run_at = now()").await;
    assert_eq!(bench.client.promote_due(1_000).await.unwrap(), 499);
    let again = bench.claim(500).await;
    assert_eq!(again.len(), 499);
    let done = bench.finish(again.iter().map(Finished::completed).collect()).await;
    assert_eq!(done.closed.len(), 499);
}
