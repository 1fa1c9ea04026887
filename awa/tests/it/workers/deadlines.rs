//! Time limits of attempts by kind and by job.

use std::sync::Arc;
use std::time::Duration;

use awa::engine::ops::Rescue;
use awa::{Job, Worker, WorkerStats};
use tokio::sync::Notify;

use crate::common::Bench;
use crate::common::faults::soon;

const GRACE: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_millis(100);

fn of_kind(kind: &str) -> Job {
    Job::new(kind, &1).queue("q")
}

/// H11: the handlers of one kind may take longer than the worker's deadline. The server ends none of their attempts by that, and
/// the worker stops all other handlers. Kinds and jobs may have shorter limits.
#[tokio::test(flavor = "multi_thread")]
async fn each_attempt_has_the_limit_of_its_kind_and_its_job() {
    let bench = Bench::new().await;
    let ends = Arc::new(Notify::new());
    let end = Arc::clone(&ends);
    let waits = move |_, _: i64| {
        let end = Arc::clone(&end);
        async move {
            end.notified().await;
            Ok(())
        }
    };
    let working = Worker::new(bench.client.clone())
        .queue("q", 8)
        .maintenance(None)
        .deadline(Some(SHORT))
        .kind_deadline("slow", Some(Duration::from_secs(3600)))
        .handler_of("slow", waits)
        .handler_of("usual", |_, _: i64| std::future::pending())
        .start()
        .await
        .unwrap();
    let shortened = of_kind("slow").deadline(SHORT);
    let jobs = vec![of_kind("usual"), shortened, of_kind("slow")];
    let ids = bench.client.enqueue_many(jobs).await.unwrap();
    let failed = |s: &WorkerStats| s.failed == 2;
    soon("two handlers are stopped", working.watch().wait_for(failed)).await.unwrap();
    for id in &ids[..2] {
        let row = bench.client.load(*id).await.unwrap().unwrap();
        assert!(row.payload.unwrap().contains("the handler did not finish by its deadline"));
    }
    let rescued = bench.client.run(Rescue::new(10).unwrap()).await.unwrap().unwrap();
    assert_eq!((rescued.found, rescued.held.len()), (0, 0));
    ends.notify_one();
    let completed = |s: &WorkerStats| s.completed == 1;
    soon("the slow one ends", working.watch().wait_for(completed)).await.unwrap();
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.completed, stats.failed, stats.stale), (1, 2, 0), "{stats:?}");
}
