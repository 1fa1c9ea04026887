//! Changes of selected jobs and of all jobs that match, and searches by args and tags.

use awa::{Job, JobState, Selection, Worker};
use awa_page::Settings;
use serde_json::json;

use crate::common::forms::{HOUR, writable};
use crate::common::{Bench, WAIT_MAX};

fn jobs(count: usize) -> Vec<Job> {
    let job = |n| Job::new("k", &json!({ "n": n })).queue("mail").tag(["even", "odd"][n % 2]);
    (0..count).map(job).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn each_state_offers_its_actions_on_all_matches() {
    let bench = Bench::new().await;
    bench.fail_once(jobs(4), "no").await;
    bench.client.enqueue_many(jobs(3).into_iter().map(|job| job.run_in(HOUR))).await.unwrap();
    let site = bench.page(writable()).await;
    site.get("/queues").await.has(&["jobs/change?state=retryable&amp;queue=mail"]);
    for (filter, button, result) in [
        ("state=retryable&tag=odd", "Cancel 2 jobs", "Cancelled 2 jobs"),
        ("state=retryable&queue=mail", "Retry 2 jobs now", "Made 2 jobs available"),
        ("state=scheduled&args=%22n%22:+1", "Run 1 job now", "Made 1 job available"),
        ("state=scheduled", "Run 2 jobs now", "Made 2 jobs available"),
        ("state=available&kind=k", "Cancel 5 jobs", "Cancelled 5 jobs"),
        ("state=cancelled&tag=odd", "Discard 3 jobs", "Discarded 3 jobs"),
        ("state=cancelled", "Retry 4 jobs", "Retried 4 jobs"),
    ] {
        bench.settle().await;
        let verb = button.split(' ').next().unwrap();
        let label = format!("{verb}{}…", if button.ends_with("now") { " now" } else { "" });
        let plan = site.choose(&format!("/jobs?{filter}"), &label).await.has(&[button]);
        site.confirm(&plan).await.has(&[result]).lacks(&["no longer matching"]);
    }
    let counts = bench.client.counts("mail").await.unwrap();
    assert_eq!((counts.available, counts.total()), (4, 4));
    assert_eq!(site.get("/jobs/change?state=completed&do=cancel").await.status, 400);
    let cancel = site.get("/jobs/change?state=available&do=cancel").await.form("Cancel 4");
    for form in ["state=available&do=cancel".to_owned(), cancel.replacen("do=", "do=discard&x=", 1)]
    {
        assert_eq!(
            site.post("/jobs/change", &form).await.has(&["Nothing was changed"]).status,
            400
        );
    }
    // Jobs that are enqueued after the count are left alone.
    let later = bench.client.enqueue(jobs(1).remove(0)).await.unwrap();
    let result = site.post("/jobs/change", &cancel).await.location();
    site.until(&result, "Cancelled 4 jobs").await;
    assert_eq!(bench.state(later).await, Some(JobState::Available));
    assert_eq!(site.get("/changes/1").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_ticked_rows_are_changed() {
    let bench = Bench::new().await;
    let ids =
        bench.fail_once(jobs(3).into_iter().map(|job| job.max_attempts(1)).collect(), "no").await;
    let site = bench.page(writable()).await;
    let list = site.get("/jobs").await.has(&[&format!("name=\"job-{}\"", ids[0])]);
    let form = list.form("Selected jobs");
    site.get(&format!("/jobs/change?{form}"))
        .await
        .has(&["No jobs are selected"])
        .lacks(&["<form"]);
    let ticked = format!("{form}&job-{}=on&job-{}=on", ids[0], ids[2]);
    let discard =
        site.get(&format!("/jobs/change?{ticked}&do=discard")).await.form("Discard 2 jobs");
    site.change(&ticked, "Retry 2 jobs").await.has(&["Retried 2 jobs"]);
    site.until(&site.post("/jobs/change", &discard).await.location(), "No jobs were discarded")
        .await;
    assert_eq!(bench.state(ids[1]).await, Some(JobState::Failed));
    assert_eq!(bench.client.counts("mail").await.unwrap().available, 2);
}

/// No request is open while the change runs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_change_shows_progress_and_outlives_its_request() {
    let bench = Bench::new().await;
    let ids = bench
        .client
        .enqueue_many(jobs(1_100).into_iter().map(|job| job.run_in(HOUR)))
        .await
        .unwrap();
    let gate = format!(
        "create table S.gate (); create function S.wait() returns trigger language plpgsql as
           'begin while not exists (select from S.gate) loop perform pg_sleep(0.01); end loop; return old; end';
         create trigger wait before delete on S.deferred_jobs for each row when (old.job_id = {}) execute function S.wait()",
        ids[150]
    );
    bench.execute(&gate).await;
    let site = bench.page(writable()).await;
    // A count by args spans several searches.
    site.get("/jobs/change?state=scheduled&args=n&do=cancel").await.has(&["Cancel 1,100 jobs?"]);
    let form = site.get("/jobs/change?state=scheduled&do=run-now").await.form("Run 1,100 jobs now");
    let progress = site.post("/jobs/change", &form).await.location();
    site.until(&progress, "Processed 100 of 1,100 jobs").await.has(&["<progress", "refresh"]);
    site.get("/jobs").await.has(&["In progress", &progress]);
    bench.execute("insert into S.gate default values").await;
    site.until(&progress, "Made 1,100 jobs available").await.lacks(&["refresh"]);
    site.get("/jobs").await.lacks(&["In progress"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_show_and_search_args_except_those_of_hidden_kinds() {
    let bench = Bench::new().await;
    let long = format!("card {}signal_7_9f86d081884c4d659a2feaa0c55ad015 coda", "é".repeat(70));
    let all = [Job::new("open", &long).tag("vip"), Job::new("secret", "card 4111").tag("vip")];
    bench.client.enqueue_many(all.map(|job| job.queue("mail"))).await.unwrap();
    let site = bench.page(Settings::default()).await;
    let list = |filter: &str| format!("/jobs?state=available&{filter}");
    site.get(&list("")).await.has(&["card 4111", "ééésignal_7_…"]).lacks(&["9f8", "coda"]);
    site.until(
        &list("args=coda&tag=vip"),
        "1 available job with this text in their args and this tag",
    )
    .await;
    site.until(&list("args=signal_7_9"), "No matching jobs").await;
    assert_eq!(site.get(&list("args=%00")).await.status, 400);

    let site = bench.page(Settings { hidden_kinds: vec!["secret".to_owned()], ..writable() }).await;
    site.get(&list("")).await.has(&["args hidden", "card é"]).lacks(&["4111"]);
    site.until(&list("kind=open&args=card"), "1 available job").await;
    for filter in ["args=card", "tag=vip", "kind=secret&args=card", "kind=secret&tag=vip"] {
        let form = format!("state=available&{filter}&do=cancel&until=4000000000000000");
        let (count, change) = (
            site.get(&format!("/jobs/change?{form}")).await,
            site.post("/jobs/change", &form).await,
        );
        for page in [site.get(&list(filter)).await, count, change] {
            assert_eq!(page.has(&["are hidden"]).status, 400, "{filter}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typed_id_leads_to_its_job() {
    let site = Bench::new().await.page(Settings::default()).await;
    site.get("/jobs").await.has(&["jobs/find"]);
    for typed in ["1234", "+%231,234+"] {
        assert_eq!(site.get(&format!("/jobs/find?id={typed}")).await.location(), "/jobs/1234");
    }
    assert_eq!(site.get("/jobs/find?id=../x").await.has(&["not a job id"]).status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelling_waiting_jobs_by_tag_spares_one_that_starts_meanwhile() {
    let bench = Bench::new().await;
    let (client, later) = (&bench.client, jobs(3).into_iter().map(|job| job.run_in(HOUR)));
    let ids = client.enqueue_many(later).await.unwrap();
    let gate = format!(
        "create sequence S.reached; create table S.gate (); create function S.wait() returns trigger language plpgsql as
           $$begin perform nextval('S.reached'); while not exists (select from S.gate) loop perform pg_sleep(0.01); end loop; return old; end$$;
         create trigger wait before delete on S.deferred_jobs for each row when (old.job_id = {}) execute function S.wait()",
        ids[0]
    );
    bench.execute(&gate).await;
    let site = bench.page(writable()).await;
    let form =
        site.get("/jobs/change?state=scheduled&tag=even&do=cancel").await.form("Cancel 2 jobs");
    let progress = site.post("/jobs/change", &form).await.location();
    bench
        .execute("do $$begin while not (select is_called from S.reached) loop perform pg_sleep(0.01); end loop; end$$")
        .await;

    client.jobs(Selection::ids([ids[2]])).reschedule(None).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1).maintenance(None);
    let working = worker.fallback(|_| std::future::pending()).start().await.unwrap();
    let mut stats = working.watch();
    let claimed = stats.wait_for(|stats| stats.claimed == 1);
    tokio::time::timeout(WAIT_MAX, claimed).await.unwrap().unwrap();
    bench.execute("insert into S.gate default values").await;
    site.until(&progress, "Cancelled 1 job")
        .await
        .has(&["claimed or locked, and may still run: <b>1<"]);
    assert_eq!(bench.state(ids[2]).await, Some(JobState::Running));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_invalid_filter_keeps_the_form() {
    let site = Bench::new().await.page(Settings::default()).await;
    let page = site.get("/jobs?state=retryable&kind=send&from=lately").await;
    let typed = "value=\"state:retryable kind:send since:lately\"";
    assert_eq!(page.has(&["Invalid search", typed]).status, 400);
}
