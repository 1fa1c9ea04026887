//! A page shows the fact that decides, and an action takes only what was shown.

use std::time::Duration;

use awa::engine::{PruneRetention, Ring};
use awa::{Job, JobState, Limits, NewSchedule, Selection};
use serde_json::json;

use crate::common::forms::{HOUR, writable};
use crate::common::{Bench, wait};

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_group_is_retried_without_the_jobs_that_quote_it() {
    let bench = Bench::new().await;
    let traceback = "Traceback (most recent call last):\n  File \"a.py\", line 8\n    # courier 503\nKeyError: 'label'";
    let mut jobs = Vec::new();
    for error in ["courier 503", "courier 503", "courier 404", "courier 5031", traceback] {
        jobs.push(bench.fail("ship", error).await);
    }
    bench.settle().await;
    let by_cause = || bench.client.jobs(Selection::all().cause("courier 503"));
    assert_eq!(by_cause().count().await.unwrap(), 2);
    assert_eq!(by_cause().list(1).await.unwrap()[0].as_ref().unwrap().row.job, jobs[1]);
    let site = bench.page(writable()).await;
    site.choose("/failures", "View").await.has(&["courier 503"]).lacks(&[
        "KeyError",
        "courier 404",
        "courier 5031",
    ]);
    site.confirm(&site.choose("/failures", "Retry…").await).await.has(&["Retried 2 jobs"]);
    for job in &jobs[2..] {
        assert_eq!(bench.state(*job).await, Some(JobState::Failed));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_remainder_of_a_change_has_no_later_jobs() {
    let bench = Bench::new().await;
    let waiting = || Job::new("k", &1).queue("mail").run_in(HOUR);
    let first = bench.client.enqueue(waiting()).await.unwrap();
    let site = bench.page(writable()).await;
    let plan = site.follow("/jobs/change?state=scheduled&do=cancel").await;
    bench.execute("create function fail() returns trigger language plpgsql as 'begin raise data_exception; end';
                   create trigger fail before delete on S.deferred_jobs for each row execute function fail()").await;
    let interrupted = site.confirm(&plan).await.has(&["Not all of these jobs were processed"]);
    bench.execute("drop function fail cascade").await;
    let later = bench.client.enqueue(waiting()).await.unwrap();
    let rest =
        site.follow(&interrupted.link("Plan the remaining jobs")).await.has(&["Cancel 1 job?"]);
    site.confirm(&rest).await.has(&["Cancelled 1 job"]);
    assert_eq!(bench.state(first).await, Some(JobState::Cancelled));
    assert_eq!(bench.state(later).await, Some(JobState::Scheduled));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_does_not_start_a_paused_group() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let grouped = || Limits::new().group_by_arg("tenant");
    client.set_limits("mail", grouped()).await.unwrap();
    client.enqueue(Job::new("k", &json!({ "tenant": "acme" })).queue("mail")).await.unwrap();
    client.pause_group("mail", "acme", None).await.unwrap();
    let site = bench.page(writable()).await;
    let path = "/jobs/change?state=any&queue=mail&do=move&target=images";
    site.follow(path).await.has(&["in a paused group"]);
    client.set_limits("images", grouped()).await.unwrap();
    client.pause_group("images", "acme", None).await.unwrap();
    site.confirm(&site.follow(path).await).await.has(&["Moved 1 job"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_out_of_a_paused_queue_says_that_its_jobs_can_start() {
    let bench = Bench::new().await;
    bench.client.enqueue(Job::new("k", &1).queue("mail")).await.unwrap();
    bench.client.pause(Some("mail"), "bob", "incident", None).await.unwrap();
    let site = bench.page(writable()).await;
    let path = "/jobs/change?state=any&queue=mail&do=move&target=images";
    site.follow(path).await.has(&["The pause of mail", "they can start"]);
    bench.client.pause(Some("images"), "bob", "incident", None).await.unwrap();
    bench.page(writable()).await.follow(path).await.lacks(&["they can start"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_form_does_not_replace_a_pause() {
    let bench = Bench::new().await;
    let site = bench.page(writable()).await;
    let form = site.get("/queues/pause?queue=mail").await.body;
    let (_, address) = form.split_once("queues/pause?").unwrap();
    let address = address.split_once('"').unwrap().0.replace("&amp;", "&");
    let until = std::time::SystemTime::now() + HOUR;
    bench.client.pause(Some("mail"), "bob", "incident", Some(until)).await.unwrap();
    site.post(&format!("/queues/pause?{address}"), "reason=mine").await.has(&["bob has paused it"]);
    assert_eq!(bench.client.pauses().await.unwrap()[0].by, "bob");
    for path in ["/queues/pause?queue=nope", "/queues/limits?queue=nope", "/queues/limits"] {
        assert_eq!(site.get(path).await.status, 404, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_edits_and_mistyped_addresses_are_explained() {
    let bench = Bench::new().await;
    let job = bench.fail("k", "no").await;
    let site = bench.page(writable()).await;
    site.follow(&format!("/jobs/find?q=%23{job}")).await.has(&["because that is its id"]);
    site.post(&format!("/jobs/{job}/edit"), "review=on&args=%22bob%22").await.has(&[
        "New args",
        "bob",
        "ada@example.org",
    ]);
    for (path, status) in
        [("/jobs/17x", 400), ("/jobs/x/retry", 400), ("/changes/x", 400), ("/job/17", 404)]
    {
        assert_eq!(site.get(path).await.has(&["<nav", "address"]).status, status, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_links_to_its_rerun_which_outlasts_a_prune() {
    let bench = Bench::new().await;
    let source = bench.client.enqueue(Job::new("k", &"the args").queue("mail")).await.unwrap();
    bench.complete_all().await;
    let site = bench.page(writable()).await;
    let page = format!("/jobs/{source}");
    let stale = site.choose(&page, "Rerun…").await;
    let sealed = bench.client.ring(Ring::Queue).await.unwrap().current.slot;
    bench.client.rotate(Ring::Queue).await.unwrap();
    site.confirm(&site.choose(&page, "Rerun…").await).await.has(&["It is a rerun of"]);
    let [copy] = bench.client.reruns_of(source).await.unwrap()[..] else { panic!() };
    site.get(&page).await.has(&["It was rerun as", &format!(">job {copy}</a>")]);

    wait::until("the source is pruned", async || {
        let retention =
            PruneRetention { completed: Some(Duration::ZERO), ..PruneRetention::default() };
        bench.client.prune_with_retention(Ring::Queue, Some(sealed), retention).await.unwrap();
        bench.state(source).await.is_none()
    })
    .await;
    site.confirm(&stale).await.has(&["No jobs were rerun"]);
    site.get(&format!("/jobs/{copy}")).await.has(&["the args", "It is a rerun of"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedules_next_run_is_shown_in_its_zone_in_summer_and_winter() {
    let bench = Bench::new().await;
    for (name, month) in [("winter", 1), ("summer", 7)] {
        let schedule = NewSchedule::new(
            &format!("0 9 15 {month} *"),
            "Europe/Berlin",
            Job::new("k", &1).queue("mail"),
        );
        bench.client.set_schedule(name, schedule).await.unwrap();
    }
    let page = bench.page(writable()).await.get("/schedules").await;
    page.has(&[
        "01-15 09:00 CET",
        "01-15 08:00:00 UTC<",
        "07-15 09:00 CEST",
        "07-15 07:00:00 UTC<",
    ]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_under_repair_says_so() {
    let bench = Bench::new().await;
    let job = || Job::new("k", &1).queue("mail").run_in(HOUR);
    let batch = bench.client.batch([job()]).then(Job::new("k", &1)).await.unwrap().handle().id();
    let member = bench.client.workflow(batch).await.unwrap().parents[0].job;
    bench.client.cancel(&[member], HOUR).await.unwrap();
    bench.complete_all().await;
    let page = async || bench.page(writable()).await.get(&format!("/jobs/{batch}")).await;
    page().await.has(&["has finished"]);
    bench.client.retry(member).await.unwrap();
    page().await.has(&["is being repaired", "Being retried: 1 member"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_and_the_queues_agree_on_a_queue_without_workers() {
    let bench = Bench::new().await;
    bench.client.enqueue(Job::new("k", &1).queue("mail")).await.unwrap();
    bench.execute("update S.ready_entries set run_at = run_at - interval '40 s', created_at = created_at - interval '40 s'").await;
    let site = bench.page(writable()).await;
    site.get("/queues").await.has(&["mail needs attention"]);
    site.get("/now").await.has(&["the queue has no workers"]).lacks(&["No problems found"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_does_not_overlook_a_failed_job() {
    let bench = Bench::new().await;
    bench.fail("k", "no").await;
    let overview = bench.page(writable()).await.get("/now").await;
    overview.has(&["Some jobs have failed", "has 1 failed job"]).lacks(&["No problems found"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_hung_database_is_not_reported_as_healthy() {
    let options = awa_devpg::Options { ignore_database_url: true, ..Default::default() };
    let server = awa_devpg::Server::acquire(&options).unwrap();
    let bench = Bench::on(&server).await;
    let site = bench.page(writable()).await;
    site.get("/now").await.has(&["No problems found"]);
    server.freeze().unwrap();
    let silent = "The database is not responding";
    wait::until("/now", async || site.get("/now").await.body.contains(silent)).await;
    // The first view may hold all open connections, and a new one times out.
    wait::until("/queues", async || {
        let body = site.get("/queues").await.body;
        body.contains(silent) || body.contains("The database is unreachable")
    })
    .await;
    server.thaw().unwrap();
    wait::until("it recovers", async || site.get("/now").await.body.contains("No problems found"))
        .await;
}
