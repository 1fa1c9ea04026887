//! Failing queues, groups of failures, charts and metrics.

use std::time::Duration;

use awa::{Attempt, Failure, Job, Worker};
use awa_core::Span;
use awa_core::ask::SampleActivity;
use awa_page::{Login, Settings};

use crate::common::{Bench, HOSTILE, WAIT_MAX};

/// Runs a job for each error. Jobs of the kind `retried` become retryable, and the others fail.
async fn fail(bench: &Bench, queue: &str, kind: &str, errors: impl Iterator<Item = String>) {
    let jobs: Vec<_> = errors.map(|error| Job::new(kind, &error).queue(queue)).collect();
    let count = bench.client.enqueue_many(jobs).await.unwrap().len() as u64;
    let worker = Worker::new(bench.client.clone()).queue(queue, 16).maintenance(None);
    let worker = worker.handler_of(kind, |attempt: Attempt, error: String| async move {
        Err::<(), _>(match attempt.kind() {
            "retried" => Failure::retry_after(error, Duration::from_secs(3_600)),
            _ => Failure::permanent(error),
        })
    });
    let working = worker.start().await.unwrap();
    let over = |stats: &awa::WorkerStats| stats.failed >= count;
    tokio::time::timeout(WAIT_MAX, working.watch().wait_for(over)).await.unwrap().unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();
}

/// The error of each row of the Failures view.
fn errors(body: &str) -> Vec<&str> {
    body.split("<code class=\"cut\">").skip(1).map(|rest| rest.split('<').next().unwrap()).collect()
}

fn word(n: usize) -> String {
    [n / 100, n / 10 % 10, n % 10].map(|digit| char::from(b'k' + digit as u8)).iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_overview_leads_to_the_cause_unless_it_is_hidden() {
    let bench = Bench::new().await;
    fail(&bench, "mail", "retried", (0..12).map(|n| format!("HTTP 503 for card {n} {HOSTILE}")))
        .await;
    fail(&bench, "images", "resize", (0..1).map(|_| "too large".to_owned())).await;
    let site = bench.page(Settings::default()).await;
    let overview =
        site.get("/").await.has(&["12 of 12", "HTTP 503 for card", "failures?queue=mail"]);
    assert!(!overview.body.contains("<script>alert"));
    site.get("/queues").await.has(&["mail needs attention", "attempts are failing"]);
    site.get("/queue?name=mail").await.has(&["12 of 12"]);
    let failures = site.get("/failures?queue=mail").await;
    let failures =
        failures.has(&["12 jobs are waiting for a retry", "state=retryable&amp;queue=mail"]);
    assert_eq!(errors(&failures.body).len(), 1);

    let hidden = Settings { hidden_kinds: vec!["retried".to_owned()], ..Settings::default() };
    let site = bench.page(hidden).await;
    site.get("/").await.has(&["12 of 12", "error is hidden"]);
    for path in ["/", "/queue?name=mail", "/failures", "/failures?queue=mail", "/metrics"] {
        let page = site.get(path).await;
        assert!(page.status == 200 && !page.body.contains("for card"), "{path}");
    }
    for (path, status) in
        [("/failures?queue=no", 404), ("/queue?name=%00", 404), ("/?range=x", 400)]
    {
        assert_eq!(site.get(path).await.status, status, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_largest_groups_come_first() {
    let bench = Bench::new().await;
    let rare = (0..110).map(|n| format!("no template {}", word(n)));
    let bounces = (0..5).map(|n| format!("mailbox {}@example.org is full", word(n)));
    let statuses = [503, 404, 503, 404, 503].map(|status| format!("HTTP {status}"));
    let tracebacks = (0..4).map(|n| {
        format!(
            "Traceback (most recent call last):\n  File \"{}.py\", line 1\nKeyError: x",
            word(n)
        )
    });
    fail(&bench, "mail", "k", rare.chain(bounces).chain(statuses).chain(tracebacks)).await;
    fail(&bench, "mail", "retried", (0..6).map(|_| "gateway is down".to_owned())).await;
    let site = bench.page(Settings::default()).await;
    let page =
        site.get("/failures").await.has(&["124 failed jobs", "15 smaller groups with 15 jobs"]);
    let largest = ["gateway is down", "mailbox … is full", "KeyError: x", "HTTP 503", "HTTP 404"];
    assert_eq!(errors(&page.body)[..5], largest);
}

/// The largest group is neither among the oldest 10,000 jobs nor among the newest.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_sample_finds_the_largest_group_among_many_jobs() {
    let bench = Bench::new().await;
    let fill = "create temp view jobs as
         select lane_id, g, jsonb_build_object('errors', jsonb_build_array(jsonb_build_object('error',
                  case when g <= 10000 then 'oldest' when g > 35000 then 'newest' else 'largest' end))) as payload
           from S.queue_lanes cross join generate_series(1, 45000) g where queue = 'mail' and priority = 2;
         insert into S.done_entries (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id,
                                     run_lease, finalized_at, run_at, created_at, state, kind, args, payload)
         select 0, 1, 1, 1, lane_id, g, g, 1, now(), now(), '2020-01-01', 'failed', 'k', '{}', payload from jobs;
         insert into S.queue_terminal_count_deltas (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
         select 0, 0, 1, lane_id, count(*), 'failed' from jobs group by lane_id;
         insert into S.deferred_jobs (job_id, lane_id, run_at, created_at, max_attempts, state, kind, args, payload)
         select 50000 + g, lane_id, now() + interval '1 h', '2020-01-01', 9, 'retryable', 'k', '{}', payload
           from jobs where g between 10001 and 25000";
    bench.sql.batch_execute(&fill.replace("S.", &format!("{}.", bench.schema))).await.unwrap();
    let site = bench.page(Settings::default()).await;
    for path in ["/failures", "/failures?queue=mail"] {
        let page = site.get(path).await.has(&["45,000 failed jobs", "estimated", "≈ 15,000"]);
        assert_eq!((errors(&page.body)[0], errors(&page.body).len()), ("largest", 4));
    }
    site.get("/failures?queue=images").await.has(&["No failed jobs"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn charts_show_what_was_sampled() {
    let bench = Bench::new().await;
    bench.page(Settings::default()).await.get("/").await.has(&["No activity was recorded"]);
    fail(&bench, "mail", "k", (0..3).map(|_| "no".to_owned())).await;
    bench.client.enqueue_many(vec![Job::new("k", &1).queue("images"); 7]).await.unwrap();
    bench.client.run(SampleActivity { idle: Span::ZERO }).await.unwrap().unwrap();
    let site = bench.page(Settings::default()).await;
    for range in ["hour", "day", "week"] {
        for (path, failures, backlog) in [
            ("/?", "3 attempts failed", "peaked at 7."),
            ("/queue?name=mail&", "3 attempts failed", "peaked at 0."),
            ("/queue?name=images&", "No attempt failed", "peaked at 7."),
        ] {
            let page = site.get(&format!("{path}range={range}")).await.has(&[failures, backlog]);
            assert_eq!(page.body.matches("role=\"img\"").count(), 4);
            assert_eq!(page.body.matches("<rect class=\"gap\" x=\"0\"").count(), 4);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn metrics_need_the_token() {
    let bench = Bench::new().await;
    bench.client.enqueue(Job::new("k", &1).queue("mail")).await.unwrap();
    let site =
        bench.page(Settings { login: Login::Token("secret".into()), ..Settings::default() }).await;
    let denied = site.get("/metrics").await;
    assert!(denied.status == 401 && !denied.body.contains("awa_db_"));
    let scraped = site.send("GET", "/metrics", &["authorization: Bearer secret"], "").await;
    let scraped = scraped.has(&["awa_db_jobs{queue=\"mail\",state=\"available\"} 1\n"]);
    assert!(scraped.head.contains("content-type: text/plain; version=0.0.4"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn failed_tries_lead_to_their_jobs_unless_their_errors_are_hidden() {
    let bench = Bench::new().await;
    bench.client.enqueue_many(vec![Job::new("order", &()).queue("mail"); 10]).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("mail", 10).maintenance(None);
    let worker = worker.fallback(async |attempt: Attempt| {
        let ship = async || Err::<(), _>(Failure::permanent("courier down"));
        let _ = attempt.try_step("ship", awa::workflow::StepPolicy::new(), ship).await?;
        Ok::<_, Failure>(())
    });
    let worker = worker.start().await.unwrap();
    let mut stats = worker.watch();
    tokio::time::timeout(WAIT_MAX, stats.wait_for(|of| of.completed == 10)).await.unwrap().unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();

    let site = bench.page(Settings::default()).await;
    let search = "/jobs/find?q=try-error%3Acourier";
    site.get("/").await.has(&["10 tries of steps failed", "courier down", "try-error%3A"]);
    site.get("/queues").await.has(&["mail needs attention", "steps are failing"]);
    site.get("/queue?name=mail").await.has(&["10 tries of steps failed"]);
    site.get("/failures").await.has(&["jobs/find?q=try-error%3A%22%22"]);
    site.finished("/jobs/find?q=try-error%3A%22%22").await.has(&["Found 10 jobs"]);
    site.finished("/jobs?error=courier").await.has(&[&search[1..]]);
    site.finished(search).await.has(&["Found 10 jobs"]);

    let hidden = Settings { hidden_kinds: vec!["order".to_owned()], ..Settings::default() };
    let site = bench.page(hidden).await;
    site.get("/").await.has(&["10 tries of steps failed"]).lacks(&["courier"]);
    site.finished(search).await.has(&["No job found"]);
    site.get("/jobs?state=completed&q=try-error:courier").await.has(&["are hidden"]);
}
