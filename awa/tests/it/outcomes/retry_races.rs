//! Operators who are after the same failure at the same time.

use awa_core::Ring;
use awa_core::action::RetryPage;
use awa_core::ops::{DiscardFailed, Finished, MovePiece, Operation, PieceOutcome};

use crate::common::{Bench, Staged};

/// A transaction that retries or discards one failure.
trait Rival: Operation + Clone {
    fn has_won(outcome: Self::Outcome) -> bool;
}

impl Rival for RetryPage {
    fn has_won((sent, _): Self::Outcome) -> bool {
        sent.notes.is_empty()
    }
}

impl Rival for MovePiece {
    fn has_won(outcome: PieceOutcome) -> bool {
        let PieceOutcome::Moved { moved, .. } = outcome else { panic!("{outcome:?}") };
        !moved.is_empty()
    }
}

/// Commits `first` while `second` waits for it, and then repeats both.
async fn race<A: Rival, B: Rival>(bench: &Bench, first: A, second: B) {
    let client = &bench.client;
    let (stopped, mut gate) = Staged::stopped(first.clone());
    let waiting = async {
        gate.reached().await;
        let commit = async {
            bench.blocked(1).await;
            gate.open();
        };
        tokio::join!(client.run(second.clone()), commit).0
    };
    let (won, lost) = tokio::join!(client.run(stopped), waiting);
    assert!(A::has_won(won.unwrap().unwrap()));
    assert!(!B::has_won(lost.unwrap().unwrap()));
    assert!(!B::has_won(client.run(second).await.unwrap().unwrap()));
    assert!(!A::has_won(client.run(first).await.unwrap().unwrap()));
}

/// H52: a failure is retried or discarded twice, and by two operators side by side, in each pairing: the one
/// that was first has it, the other is told that it got nothing. Over rounds of failing, carrying and
/// retrying the job's lease only goes up. (There is no dead-letter queue to move it to.)
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_failure_is_retried_or_discarded_by_one() {
    let bench = Bench::new().await;
    let retry = |job| RetryPage::of(vec![job]);
    let discard = |job| DiscardFailed::selected(vec![job], None).unwrap().next().unwrap();
    let ids = bench.fail(4).await;
    race(&bench, retry(ids[0]), retry(ids[0])).await;
    race(&bench, retry(ids[1]), discard(ids[1])).await;
    race(&bench, discard(ids[2]), retry(ids[2])).await;
    race(&bench, discard(ids[3]), discard(ids[3])).await;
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
