//! Operators who are after the same failure at the same time.

use awa::TerminalFilter;
use awa::engine::Ring;
use awa::engine::ops::{DiscardFailed, Finished, PieceOutcome, RetryFailed};

use crate::common::{Bench, Staged};

/// H52: a failure is retried or discarded twice, and by two operators side by side, in each pairing: the one
/// that was first has it, the other is told that it got nothing. Over rounds of failing, carrying and
/// retrying the job's lease only goes up. (There is no dead-letter queue to move it to.)
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_failure_is_retried_or_discarded_by_one() {
    let bench = Bench::new().await;
    let retry =
        |job| RetryFailed::new(TerminalFilter::Jobs(vec![job]), 10).unwrap().next().unwrap();
    let discard =
        |job| DiscardFailed::new(TerminalFilter::Jobs(vec![job]), 10).unwrap().next().unwrap();
    let ids = bench.fail(4).await;
    let rivals = [
        (retry(ids[0]), retry(ids[0])),
        (retry(ids[1]), discard(ids[1])),
        (discard(ids[2]), retry(ids[2])),
        (discard(ids[3]), discard(ids[3])),
    ];
    let moved = |outcome| match outcome {
        PieceOutcome::Moved { moved, .. } => moved.len(),
        other @ (PieceOutcome::KeysTaken(_) | PieceOutcome::UnknownQueue { .. }) => {
            panic!("{other:?}")
        }
    };
    for (first, second) in rivals {
        let (late, again) = (second.clone(), first.clone());
        let (first, mut gate) = Staged::stopped(first);
        let client = bench.client.clone();
        let first = tokio::spawn(async move { client.run(first).await.unwrap().unwrap() });
        gate.reached().await;
        let client = bench.client.clone();
        let second = tokio::spawn(async move { client.run(second).await.unwrap().unwrap() });
        bench.blocked(1).await;
        gate.open();
        assert_eq!((moved(first.await.unwrap()), moved(second.await.unwrap())), (1, 0));
        for piece in [late, again] {
            assert_eq!(moved(bench.client.run(piece).await.unwrap().unwrap()), 0);
        }
    }
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.failed, counts.total()), (2, 0, 2));

    for lease in 2..6 {
        let jobs = bench.claim(10).await;
        let leases: Vec<_> = jobs.iter().map(|j| (j.receipt.job, j.receipt.run_lease.0)).collect();
        assert_eq!(leases, [(ids[0], lease), (ids[1], lease)]);
        let failed = jobs.iter().map(|job| Finished::failed_for_good(job, b"broken")).collect();
        assert_eq!(bench.finish(failed).await.closed.len(), 2);
        if lease % 2 == 0 {
            bench.client.rotate(Ring::Queue).await.unwrap();
            let hour = std::time::Duration::from_secs(3600);
            bench.client.prune_oldest(hour).await.unwrap();
        }
        assert_eq!(bench.client.retry_failed_by_queue("q").await.unwrap().retried.len(), 2);
    }
}
