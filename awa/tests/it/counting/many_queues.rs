//! Overviews of many queues are exact, and read them in batches.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use awa::{Client, UserError};
use awa_devpg::proxy::Direction;

use crate::common::faults::Faulty;
use crate::common::{Bench, SCHEMA, job};

const HOUR: Duration = Duration::from_secs(3600);

/// Declares the queues `n1` to `n{last}`, and adds a job to each.
async fn add_queues(bench: &Bench, last: usize) -> Vec<String> {
    let add = format!(
        "select S.declare_queue('n' || n) from generate_series(1, {last}) as n;
         select S.enqueue('n' || n, 'k') from generate_series(1, {last}) as n"
    );
    bench.execute(&add).await;
    (1..=last).map(|n| format!("n{n}")).collect()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_batch_takes_the_same_statements_whatever_its_size() {
    static STATEMENTS: AtomicU32 = AtomicU32::new(0);
    let faulty = Faulty::new().await;
    let client = Client::connect(faulty.url.as_str(), SCHEMA).await.unwrap();
    faulty.proxy.observe(Direction::ToClient, |message| {
        STATEMENTS.fetch_add((message.tag() == 'C').into(), Ordering::SeqCst);
    });

    let mut statements = Vec::new();
    // The first pass also sets up the connection. Both sizes end in the third batch.
    for queues in [80, 80, 400] {
        let names = add_queues(&faulty.bench, queues).await;
        STATEMENTS.store(0, Ordering::SeqCst);
        assert_eq!(client.queues().await.unwrap().len(), queues + 1);
        assert_eq!(client.counts_many(&names).await.unwrap().len(), queues);
        client.diagnose().await.unwrap();
        client.ring_outlook().await.unwrap();
        statements.push(STATEMENTS.load(Ordering::SeqCst));
    }
    assert!(statements[1] > 0 && statements[1] == statements[2], "{statements:?}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn grouped_counts_equal_those_of_single_queues() {
    let bench = Bench::new().await;
    let client = &bench.client;
    add_queues(&bench, 12).await;
    bench.enqueue(10).await;
    bench.complete(1).await;
    // Enqueues two more.
    bench.fail(2).await;
    bench.claim(3).await;
    client.enqueue_many(vec![job(1).queue("n9").run_in(HOUR); 5]).await.unwrap();
    client.pause(None, "all", "test", None).await.unwrap();
    client.pause(Some("n9"), "one", "test", None).await.unwrap();

    for trusted in [true, false] {
        bench.execute(&format!("update S.terminal_count_trust set trusted = {trusted}")).await;
        for status in client.queues().await.unwrap() {
            let queue = status.queue.as_str();
            assert_eq!(status.counts, Ok(client.counts(queue).await.unwrap()), "{queue}");
            let by: Vec<_> = status.pauses.iter().map(|pause| pause.by.as_str()).collect();
            assert_eq!(by, if queue == "n9" { &["all", "one"][..] } else { &["all"] });
        }
        let counts = client.counts_many(["q", "n9", "q"]).await.unwrap();
        let totals: Vec<_> = counts.iter().map(|counts| counts.unwrap().total()).collect();
        assert_eq!(totals, [12, 6, 12]);
    }
    assert_eq!(client.counts_many([""; 0]).await.unwrap(), []);
    let error = client.counts_many(["q", "nobody"]).await.unwrap_err();
    assert_eq!(error.as_user_error(), Some(&UserError::UnknownQueue { queue: "nobody".into() }));
}
