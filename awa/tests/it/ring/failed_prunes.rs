//! H74: scheduled commands stop pruning a slot whose carry keeps failing, and only that slot.

use std::time::Duration;

use awa_core::ops::{Finished, PruneOutcome};
use awa_core::{Ring, Slot};

use crate::common::faults::soon;
use crate::common::{Bench, pause};

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test]
#[ignore = "slow tier"]
async fn repeated_failures_are_reported_for_their_own_slot_only() {
    let bench = Bench::new().await;
    let text = |n: u64| (0..1_000).map(|i| format!("{:x}", (n + 1) * i * 0x9E37_79B9)).collect();
    let jobs = (0..100).map(text).map(|text: String| awa::Job::new("k", &text).queue("q"));
    let last = bench.client.enqueue_many(jobs).await.unwrap()[99].0;
    let claimed = bench.claim(100).await;
    bench.finish(claimed.iter().map(|job| Finished::failed_for_good(job, b"no")).collect()).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let refuse =
        format!("set (autovacuum_enabled = off), add constraint refuse check (job_id <> {last})");
    bench.execute(&format!("alter table S.done_entries_2 {refuse}")).await;
    // Each prune has its own client, because a session reports its statistics when it ends.
    let prune = async || bench.another_client().await.prune(Ring::Queue, None, HOUR).await;
    let counted =
        |what: &str| format!("select pg_stat_get_{what}_tuples('S.done_entries_2'::regclass)");

    prune().await.unwrap_err();
    bench.until(&counted("dead"), |n| n > 0).await;
    assert_eq!(bench.client.failed_prunes().await.unwrap(), None);
    for _ in 0..2 {
        prune().await.unwrap_err();
    }
    let (slot, _) = soon("a report", async {
        loop {
            match bench.client.failed_prunes().await.unwrap() {
                Some(report) => return report,
                None => pause().await,
            }
        }
    })
    .await;
    assert_eq!(slot, Slot(0));

    bench.execute("begin; alter table S.done_entries_2 drop constraint refuse").await;
    assert_eq!(soon("a look", bench.client.failed_prunes()).await.unwrap(), None, "it is locked");
    bench.execute("commit").await;
    assert!(matches!(prune().await.unwrap(), PruneOutcome::Pruned { .. }));
    bench.until(&counted("live"), |n| n == 100).await;
    assert_eq!(bench.client.failed_prunes().await.unwrap(), None);
}
