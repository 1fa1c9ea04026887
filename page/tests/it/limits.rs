//! The views show limits, groups and why a job waits.

use std::time::Duration;

use awa::{Failure, Job, Limit, Limits, Worker};
use awa_page::Settings;
use serde_json::json;

use crate::common::wait::until;
use crate::common::{Bench, HOSTILE, WAIT_MAX};

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_queue_shows_its_groups_and_needs_no_attention() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let limits = Limits::new().group_by_arg("tenant").each_group(Limit::running(2));
    client.set_limits("mail", limits.order_by_arg("tenant")).await.unwrap();
    client.pause_group("mail", HOSTILE, Duration::from_secs(3_600)).await.unwrap();
    let job = Job::new("k", &json!({ "tenant": HOSTILE })).queue("mail");
    let jobs = client.enqueue_many([job.clone(), job]).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1).maintenance(None);
    let worker = worker.fallback(|_| async { Ok::<_, Failure>(()) }).start().await.unwrap();
    until("the job is parked", async || client.wait_reason(jobs[1]).await.unwrap().is_some()).await;
    let age = "update tested_schema.deferred_jobs set due_at = due_at - interval '1 h'";
    bench.sql.batch_execute(age).await.unwrap();

    let site = bench.page(Settings::default()).await;
    let hidden_kinds = vec!["k".to_owned()];
    let hiding = bench.page(Settings { hidden_kinds, ..Settings::default() }).await;
    let queues = ["1 is held back by limits", ": 2 running", "2 waiting, 0 running; paused"];
    let head = ["is paused and resumes"];
    for (path, parts) in
        [("/queues".to_owned(), &queues[..]), (format!("/jobs/{}", jobs[0]), &head)]
    {
        let body = site.get(&path).await.has(parts).has(&["“&lt;script&gt;alert(1)"]).body;
        assert!(!body.contains("<script>alert"), "{body}");
        let body = hiding.get(&path).await.has(parts).body;
        assert!(!body.contains("alert(1)"), "{body}");
    }
    let link = format!("jobs/{0}\">Job {0}</a> has the same ordering key", jobs[0]);
    site.get(&format!("/jobs/{}", jobs[1])).await.has(&[&link]);

    worker.shutdown(WAIT_MAX).await.unwrap();
    bench.page(Settings::default()).await.get("/queues").await.has(&["mail needs attention"]);
}
