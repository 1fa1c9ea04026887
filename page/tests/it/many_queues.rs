//! The list of queues is paged.

use awa::Job;
use awa_page::Settings;

use crate::common::Bench;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn pages_list_each_queue_once_with_urgent_queues_first() {
    let bench = Bench::new().await;
    let declare =
        "select tested_schema.declare_queue('z' || n) from generate_series(101, 350) as n";
    bench.sql.batch_execute(declare).await.unwrap();
    bench.client.enqueue_many(vec![Job::new("k", &1).queue("z350"); 1_234]).await.unwrap();
    let site = bench.page(Settings::default()).await;

    let first = site.get("/queues").await.has(&["queue-z350", "Page 1 of 2", "/queues?page=2"]);
    // The totals cover all pages.
    let second = site.get("/queues?page=2").await.has(&["queue-z349", "/queues?page=1", "1,234"]);
    let both = first.body + &second.body;
    for queue in bench.client.queues().await.unwrap() {
        let row = format!("id=\"queue-{}\"", queue.queue.as_str());
        assert_eq!(both.matches(&row).count(), 1, "{row}");
    }
    for (page, status) in [("3", 404), ("0", 400), ("next", 400)] {
        assert_eq!(site.get(&format!("/queues?page={page}")).await.status, status, "{page}");
    }
}
