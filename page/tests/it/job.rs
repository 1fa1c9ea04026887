//! A job's view opens with its args, its last error and why it is not running, and rows of workflows summarize their jobs.

use std::time::{Duration, SystemTime};

use awa::{Attempt, Failure, Job, JobId, JobState, Limits, RunningWorker, Worker};
use awa_core::ops::ClaimLimited;
use awa_core::{QueueName, Window};
use awa_page::Settings;
use serde_json::json;

use crate::common::forms::HOUR;
use crate::common::wait::until;
use crate::common::{Answer, Bench, HOSTILE, Site, WAIT_MAX};

const ESCAPED: &str = "&lt;script&gt;alert(1)";
const QUEUE: &str = "Its queue is paused";
const ALL: &str = "All queues are paused";
const GROUP: &str = "” is paused";
const BEHIND: &str = "has the same ordering key";
const NO_WORKERS: &str = "has no workers";
const NO_HANDLER: &str = "has a handler for its kind";
const FULL: &str = "at its limit of 1 running";
const TURN: &str = "waiting for its turn";
const SILENT: &str = "stopped sending heartbeats";
const NO_LEADER: &str = "No worker runs maintenance";
const DELETED: &str = "limits were deleted";
const CAUSES: &[&str] =
    &[QUEUE, ALL, GROUP, BEHIND, NO_WORKERS, NO_HANDLER, FULL, TURN, SILENT, NO_LEADER, DELETED];

fn job(kind: &str) -> Job {
    Job::new(kind, &json!({ "tenant": HOSTILE, "key": kind })).queue("mail")
}

fn hiding(kinds: &[&str]) -> Settings {
    Settings {
        hidden_kinds: kinds.iter().map(ToString::to_string).collect(),
        ..Settings::default()
    }
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    match attempt.kind() {
        "retry" => Err(Failure::retry_after("busy", HOUR)),
        "sleep" => Ok(attempt.sleep("nap", HOUR).await?),
        "signal" => Ok(attempt.signal("paid").await?.wait::<()>(HOUR).await.map(drop)?),
        "bad" => Err(Failure::permanent("<b>bounced")),
        "parent" => Ok(attempt.spawn_job::<()>("child", job("bad")).await?.result().await?),
        "quoting" => {
            let quote = || async { Err::<(), _>(Failure::permanent("job 6 failed: bounced")) };
            attempt.log("job 6 failed: bounced");
            Ok(attempt.step("ask", quote).await?)
        }
        "order" => {
            for name in ["reserve", "<i>charge"] {
                attempt.step(name, || async { Ok::<_, Failure>(()) }).await?;
            }
            let ship = || async { Err::<(), _>(Failure::permanent("<b>sold out")) };
            Ok(attempt.step("ship", ship).await?)
        }
        _ => Ok(()),
    }
}

/// Runs a worker until each job is in its state.
async fn work(bench: &Bench, ends: &[(JobId, JobState)]) {
    let worker = Worker::new(bench.client.clone()).queue("mail", 4).maintenance(None);
    let worker = worker.fallback(handle).start().await.unwrap();
    for (job, state) in ends {
        until(state.as_str(), async || bench.state(*job).await == Some(*state)).await;
    }
    worker.shutdown(WAIT_MAX).await.unwrap();
}

/// Assigns the available jobs to their groups, and starts none.
async fn park(bench: &Bench) {
    for _ in 0..3 {
        let claim = ClaimLimited::new(QueueName::new("mail").unwrap(), Window::default(), 0, None);
        bench.client.run(claim.unwrap()).await.unwrap().unwrap();
    }
}

/// What the view has above its facts. A new dashboard has nothing cached.
async fn opening(bench: &Bench, settings: Settings, job: JobId) -> Answer {
    opening_on(bench.page(settings).await, job).await
}

async fn opening_on(site: Site, job: JobId) -> Answer {
    let mut view = site.get(&format!("/jobs/{job}")).await;
    view.body.truncate(view.body.find("<dl class=\"facts").unwrap());
    view.lacks(&["<script>alert", "Could not check"])
}

async fn has_only(bench: &Bench, job: JobId, causes: &[&str]) {
    has_only_on(bench.page(Settings::default()).await, job, causes).await;
}

async fn has_only_on(site: Site, job: JobId, causes: &[&str]) {
    let others = Vec::from_iter(CAUSES.iter().copied().filter(|cause| !causes.contains(cause)));
    opening_on(site, job).await.has(causes).lacks(&others);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn every_waiting_state_names_every_pause() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let enqueue = async |job: Job| client.enqueue(job).await.unwrap();
    let later = |job: Job| job.run_at(SystemTime::now() + HOUR);
    let limits = Limits::new().group_by_arg("tenant").order_by_arg("key");
    client.set_limits("mail", limits).await.unwrap();
    let ended = [
        (enqueue(job("retry")).await, JobState::Retryable),
        (enqueue(job("sleep")).await, JobState::Scheduled),
        (enqueue(job("signal")).await, JobState::WaitingExternal),
        (enqueue(job("good")).await, JobState::Completed),
    ];
    work(&bench, &ended).await;
    let [retryable, sleeping, signalled, completed] = ended.map(|(job, _)| job);
    let parent = client.track(later(job("parent"))).await.unwrap();
    let dependant = client.track(job("dependant").after([&parent])).await.unwrap().id();
    let parked = enqueue(job("parked")).await;
    let parked_behind = enqueue(job("retry")).await;
    park(&bench).await;
    let waiting = [
        (retryable, "It is due"),
        (sleeping, "is sleeping"),
        (signalled, "the signal “paid”"),
        (parent.id(), "It is due"),
        (dependant, "</a> (parent) is scheduled"),
        (parked, "has been due"),
        (parked_behind, BEHIND),
        (enqueue(job("good")).await, "has been due"),
        (enqueue(job("retry")).await, BEHIND),
        (enqueue(later(job("retry"))).await, BEHIND),
    ];
    let bystander = enqueue(later(Job::new("k", &json!({ "tenant": "b" })).queue("mail"))).await;
    let check = async |pauses: &[&str]| {
        let site = bench.page(Settings::default()).await;
        for (job, own) in waiting {
            has_only_on(site, job, &[pauses, &[own, NO_WORKERS]].concat()).await;
        }
        has_only_on(site, completed, &[]).await;
    };
    client.pause(Some("images"), "ada", "another queue", None).await.unwrap();
    check(&[]).await;
    client.pause_group("mail", HOSTILE, None).await.unwrap();
    check(&[GROUP]).await;
    has_only(&bench, bystander, &[NO_WORKERS]).await;
    opening(&bench, hiding(&["retry"]), retryable)
        .await
        .has(&["Its group is paused"])
        .lacks(&[ESCAPED]);
    client.pause(Some("mail"), "ada", HOSTILE, None).await.unwrap();
    client.pause(None, "bob", "upgrade", None).await.unwrap();
    check(&[GROUP, QUEUE, ALL, "paused by ada", "upgrade"]).await;
    client.resume_group("mail", HOSTILE).await.unwrap();
    client.resume(None).await.unwrap();
    check(&[QUEUE]).await;
    bench.sql.batch_execute("delete from tested_schema.queue_limits").await.unwrap();
    has_only(&bench, parked, &[QUEUE, DELETED, NO_WORKERS]).await;
}

/// A worker that runs one job of kind `k` and never finishes it.
async fn stuck_worker(bench: &Bench, job: JobId) -> RunningWorker {
    let stuck = |_: Attempt, _: serde_json::Value| std::future::pending::<Result<(), Failure>>();
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).claim_ahead(false);
    let worker = worker.maintenance(None).handler_of("k", stuck).start().await.unwrap();
    until("it runs", async || bench.state(job).await == Some(JobState::Running)).await;
    worker
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_names_full_limits_and_what_its_workers_lack() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("mail", Limits::new().running(1)).await.unwrap();
    let later = job("k").run_at(SystemTime::now() + HOUR);
    let jobs = client.enqueue_many([job("k"), job("k"), job("unknown"), later]).await.unwrap();
    let worker = stuck_worker(&bench, jobs[0]).await;
    has_only(&bench, jobs[1], &[FULL]).await;
    has_only(&bench, jobs[2], &[FULL, NO_HANDLER]).await;
    let age = "update tested_schema.workers set started_at = started_at - interval '1 h'";
    bench.sql.batch_execute(age).await.unwrap();
    has_only(&bench, jobs[3], &[NO_LEADER]).await;
    client.set_limits("mail", Limits::new().running(2)).await.unwrap();
    has_only(&bench, jobs[1], &[TURN]).await;
    client.pause(Some("mail"), "ada", "repairs", None).await.unwrap();
    has_only(&bench, jobs[1], &[QUEUE]).await;
    has_only(&bench, jobs[0], &[]).await;

    client.resume(Some("mail")).await.unwrap();
    let dead = "insert into tested_schema.workers (worker_id, beat_at, host, process_id, version, queues, kinds, protocol, schema_version)
                select 7, now() - interval '5 min', host, 7, version, queues, '{*}', protocol, schema_version from tested_schema.workers";
    bench.sql.batch_execute(dead).await.unwrap();
    until("the dead worker has a job", async || {
        let claim = ClaimLimited::new(QueueName::new("mail").unwrap(), Window::default(), 1, None);
        client.run(claim.unwrap().by(awa::WorkerId(7))).await.unwrap().is_ok()
            && bench.state(jobs[1]).await == Some(JobState::Running)
    })
    .await;
    has_only(&bench, jobs[1], &[SILENT, NO_LEADER]).await;
    has_only(&bench, jobs[2], &[NO_HANDLER, "limit of 2"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn args_errors_and_progress_come_first_unless_they_are_hidden() {
    let bench = Bench::new().await;
    let order = bench.client.track(job("order")).await.unwrap().id();
    let batch = bench.client.batch([job("good"), job("bad")]).await.unwrap().handle().id();
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
    let error = "step &quot;ship&quot;: &lt;b&gt;sold out";
    opening(&bench, Settings::default(), order).await.has(&[ESCAPED, error]).lacks(&["<details"]);
    opening(&bench, hiding(&["order"]), order).await.lacks(&[ESCAPED, "sold out"]);

    let row = async |settings, id: JobId| {
        let mut list = bench.page(settings).await.get("/workflows").await;
        let row = list.body.split("<tr").find(|row| row.contains(&format!("\"workflow-{id}\"")));
        list.body = row.unwrap().to_owned();
        list
    };
    row(Settings::default(), order).await.has(&[ESCAPED, error, "2 steps", "“&lt;i&gt;charge”"]);
    row(Settings::default(), batch).await.has(&[ESCAPED, "1 of 2 members", "&lt;b&gt;bounced"]);
    row(hiding(&["order"]), order).await.has(&["2 steps"]).lacks(&[ESCAPED, "sold out"]);
    row(hiding(&["bad"]), batch).await.has(&[ESCAPED]).lacks(&["bounced", "&quot;bad"]);
    row(hiding(&["good"]), batch).await.has(&["bounced"]).lacks(&["&quot;good"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn findings_name_a_paused_group_unless_groups_are_hidden() {
    let bench = Bench::new().await;
    bench.client.set_limits("mail", Limits::new().group_by_arg("tenant")).await.unwrap();
    bench.client.pause_group("mail", HOSTILE, None).await.unwrap();
    let id = bench.client.enqueue(job("k")).await.unwrap();
    has_only(&bench, id, &[GROUP, NO_WORKERS]).await;
    park(&bench).await;
    let age = "update tested_schema.deferred_jobs set due_at = due_at - interval '1 h'";
    bench.sql.batch_execute(age).await.unwrap();
    let open = bench.page(Settings::default()).await;
    let hidden = bench.page(hiding(&["other"])).await;
    for path in ["/", "/queue?name=mail"] {
        open.get(path).await.has(&[&format!("Group &quot;{ESCAPED}")]).lacks(&["<script>alert"]);
        hidden.get(path).await.has(&["A group of queue"]).lacks(&["alert(1)", "common error"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_rerun_links_to_its_source() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let source = client.enqueue(job("good")).await.unwrap();
    work(&bench, &[(source, JobState::Completed)]).await;
    client.jobs(awa::Selection::ids([source])).rerun().await.unwrap();
    let newest = client.jobs(awa::Selection::all()).list(1).await.unwrap().pop();
    let rerun = newest.unwrap().unwrap().row.job;
    let link = format!("rerun of <a href=\"../jobs/{source}\"");
    opening(&bench, hiding(&["good"]), rerun).await.has(&[&link]);
    work(&bench, &[(rerun, JobState::Completed)]).await;
    opening(&bench, Settings::default(), rerun).await.has(&[&link]);
    opening(&bench, Settings::default(), source).await.lacks(&["rerun of"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_does_not_reveal_the_error_of_a_hidden_child() {
    let bench = Bench::new().await;
    let parent = bench.client.enqueue(job("parent")).await.unwrap();
    let quoting = bench.client.enqueue(job("quoting")).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
    bench.settle().await;
    let open = bench.page(Settings { may_write: true, ..hiding(&[]) }).await;
    let hidden = bench.page(Settings { may_write: true, ..hiding(&["bad"]) }).await;
    let plan = format!("/jobs/change?job={parent}&do=discard");
    for path in ["/jobs", "/failures", "/workflows", &format!("/jobs/{parent}"), &plan] {
        open.follow(path).await.has(&["failed: &lt;b&gt;bounced"]);
        hidden.follow(path).await.has(&["child result"]).lacks(&["bounced"]);
    }
    let path = format!("/jobs/{quoting}");
    open.get(&path).await.has(&["bounced"]);
    hidden.get(&path).await.has(&["The rest is hidden"]).lacks(&["bounced"]);
    let link = format!("jobs/{parent}\"");
    for search in [
        "/jobs?kind=parent&error=",
        "/jobs/find?q=kind:parent+error:",
        "/jobs/find?q=state:failed+kind:parent+error:",
        "/jobs/change?do=discard&kind=parent&error=",
    ] {
        open.follow(&format!("{search}bounced")).await.has(&[&link]);
        hidden.follow(&format!("{search}failed")).await.has(&[&link]);
        hidden.follow(&format!("{search}bounced")).await.lacks(&[&link, "1 job"]);
    }
}
