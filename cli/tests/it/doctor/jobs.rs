//! Findings about jobs, limits, schedules and the ring.

use std::time::{Duration, SystemTime};

use awa::{
    Attempt, Failure, Job, JobState, Limit, Limits, Rate, RunningWorker, Selection, Worker, testing,
};
use awa_core::ops::ClaimLimited;
use awa_core::{QueueName, Ring, Window};
use serde_json::json;

use super::clinic::{Checked, Clinic};
use crate::common::WAIT_MAX;
use crate::common::calendar::distant_cron;
use crate::common::wait::{soon, until};

const HOUR: Duration = Duration::from_secs(3_600);

fn job() -> Job {
    Job::new("k", &json!({ "tenant": "acme" })).queue("q")
}

/// A worker that runs one job and never finishes it.
async fn stuck_worker(c: &Clinic) -> RunningWorker {
    let worker = Worker::new(c.client.clone()).queue("q", 1).claim_ahead(false).maintenance(None);
    worker.fallback(|_| std::future::pending::<Result<(), Failure>>()).start().await.unwrap()
}

async fn until_running(c: &Clinic) {
    until("a job runs", async || c.client.counts("q").await.unwrap().running == 1).await;
}

/// Parks the jobs of a limited queue, and starts none.
async fn park(c: &Clinic) {
    for _ in 0..3 {
        let claim = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 0, None);
        c.client.run(claim.unwrap()).await.unwrap().unwrap();
    }
}

async fn fail(c: &Clinic, jobs: usize, error: &'static str) {
    c.client.enqueue_many(vec![job(); jobs]).await.unwrap();
    fail_attempts(c, jobs as u64, move || Failure::permanent(error)).await;
}

/// Runs a worker until so many attempts have failed.
pub async fn fail_attempts(
    c: &Clinic,
    attempts: u64,
    failure: impl Fn() -> Failure + Send + Sync + 'static,
) {
    let worker = Worker::new(c.client.clone()).queue("q", 512).maintenance(None);
    let worker = worker.fallback(move |_| std::future::ready(Err::<(), _>(failure())));
    let worker = worker.start().await.unwrap();
    let mut stats = worker.watch();
    soon("failures", stats.wait_for(|of| of.failed == attempts)).await.unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();
}

pub async fn a_backlog(c: Clinic) -> Checked {
    c.client.enqueue_many([job(), job()]).await.unwrap();
    // The columns up to the age of the oldest job, and from the number of workers on.
    c.shows("urgent", "has no workers", &["q 2 0 0 0 0 ", "s 0"]).await;
    c.client.pause(Some("q"), "ada", "repairs", None).await.unwrap();
    c.shows("note", "the queue is paused", &["paused by ada", "repairs"]).await;
    assert_eq!(c.bench.run(&["doctor", "--waiting-s=0"]).code, Some(0), "a pause is no fault");
    c.client.resume(Some("q")).await.unwrap();
    c.client.pause(None, "bob", "upgrade", Some(SystemTime::now() + HOUR)).await.unwrap();
    c.shows("note", "all queues are paused", &["paused by bob", "upgrade", "until"]).await;
    c.client.resume(None).await.unwrap();

    let worker = stuck_worker(&c).await;
    until_running(&c).await;
    c.shows("warning", "although the queue has 1 worker", &["q 1 0 0 1 0 ", "s 1"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();

    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    c.client.pause_group("q", "acme", None).await.unwrap();
    let worker = stuck_worker(&c).await;
    let checked = c.shows("note", "its group is paused", &["group \"acme\" is paused"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked
}

pub async fn a_paused_group(c: Clinic) -> Checked {
    let of = |tenant| Job::new("k", &json!({ "tenant": tenant })).queue("q");
    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    // The queue's oldest job is in a group that is not paused.
    c.client.enqueue_many([of("open"), of("brief"), of("ac\u{1b}me").priority(4)]).await.unwrap();
    c.client.pause_group("q", "idle", None).await.unwrap();
    park(&c).await;
    assert!(c.look("").is_none(), "no pause holds back a job");

    c.client.pause_group("q", "brief", HOUR).await.unwrap();
    let timed = c.finds("note", "Group \"brief\" of queue \"q\" is paused").await.sentence;
    assert!(timed.contains("ends at") && !timed.contains("other"), "{timed}");
    c.client.pause_group("q", "ac\u{1b}me", None).await.unwrap();
    let endless = c.finds("note", r#"Group "ac\u{1b}me""#).await.sentence;
    assert!(endless.contains("lasts until") && endless.contains("1 other paused"), "{endless}");
    let checked = c.shows("note", "is paused", &["brief", "idle"]).await;
    assert!(!c.bench.run(&["doctor", "--json", "--waiting-s=3600"]).out.contains("group_paused"));

    for group in ["brief", "ac\u{1b}me"] {
        c.client.resume_group("q", group).await.unwrap();
    }
    assert!(c.look("").is_none());
    checked
}

pub async fn a_halted_key(c: Clinic) -> Checked {
    c.client.set_limits("q", Limits::new().order_by_arg("url").halt_on_failure()).await.unwrap();
    c.client.pause_key("q", None, "idle").await.unwrap();
    c.finds("note", "Ordering key \"idle\" of queue \"q\" is paused").await;

    let head =
        c.client.enqueue(Job::new("k", &json!({ "url": "ac\u{1b}me" })).queue("q")).await.unwrap();
    fail_attempts(&c, 1, || Failure::permanent("gone")).await;
    let claim = ClaimLimited::sorting(QueueName::new("q").unwrap(), Window::default());
    c.client.run(claim).await.unwrap().unwrap();
    let halted = c.finds("warning", r#"Ordering key "ac\u{1b}me""#).await.sentence;
    assert!(
        halted.contains("retry that job") && halted.contains("1 other halted or paused key"),
        "{halted}"
    );
    c.client.jobs(awa::Selection::ids([head])).discard().await.unwrap();
    let halted = c.finds("warning", r#"Ordering key "ac\u{1b}me""#).await.sentence;
    assert!(halted.contains("no longer stored") && !halted.contains("retry"), "{halted}");
    c.shows("warning", "is halted", &["\"idle\" is paused", "is halted, because job"]).await
}

pub async fn a_throttled_backlog(c: Clinic) -> Checked {
    let (grouped, hourly) = (|| Limits::new().group_by_arg("tenant"), Rate::per_hour(1));
    let rates = || grouped().rate(hourly).each_group(Limit::rate(hourly));
    c.client.set_limits("q", rates()).await.unwrap();
    c.client.enqueue_many([job(), job()]).await.unwrap();
    park(&c).await;
    let worker = stuck_worker(&c).await;
    until_running(&c).await;
    let mut checked = None;
    for (limits, words, fact) in [
        (rates(), "its group is at its rate", "\"acme\" is limited to 1/h"),
        (grouped().rate(hourly), "the queue is at its rate", "the queue is limited to 1/h"),
        (grouped().running(1), "the queue is at its concurrency", "queue is at its limit of 1"),
        (
            grouped().each_group(Limit::running(1)),
            "group is at its concurrency",
            "\"acme\" is at its limit of 1",
        ),
        (grouped().order_by_arg("tenant"), "its ordering key", "has the same ordering key"),
    ] {
        c.client.set_limits("q", limits).await.unwrap();
        checked = Some(c.shows("note", words, &[fact]).await);
    }
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked.unwrap()
}

pub async fn an_unknown_kind(c: Clinic) -> Checked {
    let id = c.client.enqueue(job()).await.unwrap();
    let worker = Worker::new(c.client.clone()).queue("q", 1);
    testing::drain(worker.handler_of("other", |_, _: i64| async { Ok(()) })).await.unwrap();
    c.shows("warning", "no handler is registered", &[&format!("{id} scheduled q p2 k ")]).await
}

pub async fn expiring_failures(mut c: Clinic) -> Checked {
    c.flags.push("--failed-retention-s=1800".to_owned());
    fail(&c, 1, "broken").await;
    let found = c.finds("warning", "1 failed job").await;
    let checked = c.fixes("warning", "1 failed job").await;
    assert_eq!(c.bench.count("available"), 1);
    // Run late, the command leaves newer failures alone.
    c.bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    c.run(&found).await;
    assert_eq!((c.bench.count("available"), c.bench.count("failed")), (0, 1));
    checked
}

pub async fn expiring_dead_letters(mut c: Clinic) -> Checked {
    c.flags.push("--dead-letter-retention-s=1800".to_owned());
    c.client.keep_dead_letters("q", true).await.unwrap();
    fail(&c, 1, "broken").await;
    let checked = c.fixes("warning", "1 failed job").await;
    assert_eq!(c.bench.count("available"), 1);
    checked
}

pub async fn copied_failures(c: Clinic) -> Checked {
    fail(&c, 9_999, "broken").await;
    assert!(c.look("").is_none());
    fail(&c, 1, "broken").await;
    c.fixes("note", "Queue \"q\" has 10,000 failed jobs in the job ring").await
}

pub async fn failed_jobs(c: Clinic) -> Checked {
    fail(&c, 1, "broken").await;
    c.shows("note", "has 1 failed job", &["broken"]).await;
    fail(&c, 2, "broken").await;
    assert!(c.look("").is_none(), "the workers' reports already cause a warning");
    c.execute("delete from S.time_reports").await;
    c.shows("warning", "3 of 3 finished jobs", &["broken"]).await
}

pub async fn numeric_errors(c: Clinic) -> Checked {
    fail(&c, 10, "40001").await;
    c.shows("warning", "kind \"k\": 40001.", &["40001"]).await;
    fail(&c, 11, "123456789").await;
    c.shows("warning", "is only a number", &["123456789"]).await
}

/// Most attempts were retried, but the jobs that show the error change their state.
pub async fn retries_until_none_is_left(c: Clinic) -> Checked {
    let failure = || Failure::retry_after("HTTP 503", HOUR);
    c.client.enqueue_many(vec![job().max_attempts(3); 10]).await.unwrap();
    for _ in 0..2 {
        fail_attempts(&c, 10, failure).await;
        c.shows("warning", "HTTP 503", &[" retryable q ", "HTTP 503"]).await;
        c.client.jobs(Selection::all().state(JobState::Retryable)).reschedule(None).await.unwrap();
        c.shows("warning", "HTTP 503", &[" available q ", "HTTP 503"]).await;
    }
    fail_attempts(&c, 10, failure).await;
    c.shows("warning", "HTTP 503", &[" failed q ", "HTTP 503"]).await
}

/// Completes ten jobs, each after a failed try.
pub async fn fail_tries(client: &awa::Client, queue: &str) {
    client.declare_queue(queue, 1).await.unwrap();
    client.enqueue_many(vec![job().queue(queue); 10]).await.unwrap();
    let worker = Worker::new(client.clone()).queue(queue, 10).maintenance(None);
    let worker = worker.fallback(async |attempt: Attempt| {
        let ship = async || Err::<(), _>(Failure::permanent("courier down"));
        let _ = attempt.try_step("ship", awa::workflow::StepPolicy::new(), ship).await?;
        Ok::<_, Failure>(())
    });
    let worker = worker.start().await.unwrap();
    let mut stats = worker.watch();
    soon("successes", stats.wait_for(|of| of.completed == 10)).await.unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();
}

pub async fn failed_tries_of_completed_jobs(c: Clinic) -> Checked {
    fail_tries(&c.client, "q").await;
    let out = |args: &[&str]| c.bench.run(args).done().out;
    assert!(out(&["list", "--state=failed", "--error=courier"]).contains("list try-error:courier"));
    assert_eq!(out(&["list", "--try-error=courier", "--count"]), "10\n");
    out(&["cancel", "--try-error=courier", "--dry-run"]);
    c.shows("warning", "step \"ship\": courier down.", &[" completed q "]).await
}

/// Returns the id of a job that runs in the oldest slot of a full ring.
async fn fill_ring(c: &Clinic) -> (RunningWorker, awa::JobId) {
    let (id, worker) = (c.client.enqueue(job()).await.unwrap(), stuck_worker(c).await);
    until_running(c).await;
    for _ in 1..16 {
        c.client.rotate(Ring::Queue).await.unwrap();
    }
    (worker, id)
}

pub async fn a_full_ring(c: Clinic) -> Checked {
    let (worker, _) = fill_ring(&c).await;
    let checked = c.shows("urgent", "no free slot", &["slot 0 is in use"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked
}

/// Leaves one slot free, and a waiting job in each sealed slot. Returns the oldest job's id.
async fn fill_ring_with_backlog(c: &Clinic) -> awa::JobId {
    let mut ids = Vec::new();
    for _ in 0..14 {
        ids.push(c.client.enqueue(job()).await.unwrap());
        c.client.rotate(Ring::Queue).await.unwrap();
    }
    ids[0]
}

pub async fn a_ring_that_fills_up(c: Clinic) -> Checked {
    fill_ring_with_backlog(&c).await;
    c.shows("urgent", "will be full", &["slot 0 is in use"]).await;
    c.execute("update S.queue_ring_slots set opened_at = opened_at - (14 - slot) * interval '2 h'")
        .await;
    c.shows("warning", "will be full", &["slot 0 is in use"]).await;
    c.client.rotate(Ring::Queue).await.unwrap();
    c.shows("urgent", "no free slot", &["prune slot 0", "1 waiting to slot 15"]).await
}

pub async fn a_waiting_job_in_a_needed_slot(c: Clinic) -> Checked {
    let id = fill_ring_with_backlog(&c).await;
    c.shows("warning", "has been waiting", &[&format!("job {id} state available")]).await
}

pub async fn a_blocked_slot(c: Clinic) -> Checked {
    let (worker, id) = fill_ring(&c).await;
    let checked =
        c.shows("warning", "has been running", &[&format!("job {id} state running")]).await;
    let refused = c.bench.run(&["prune"]);
    assert!(refused.out.contains(&format!("job {id} in queue q is running")), "{refused:?}");
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked
}

pub async fn a_slot_that_no_job_blocks(mut c: Clinic) -> Checked {
    c.flags.retain(|flag| flag != "--open-s=0");
    c.execute("begin; select S.enqueue('q', 'k'); rollback").await;
    fail(&c, 1, "broken").await;
    for _ in 1..16 {
        c.client.rotate(Ring::Queue).await.unwrap();
    }
    assert!(c.look("").is_none(), "the leader has had no time");
    c.execute("update S.queue_ring_slots set opened_at = now() - interval '1 h'").await;
    c.shows("note", "no job, lock or backup blocks it", &["prune slot 0"]).await;

    // A session reports its dead rows when it ends.
    let copies = "alter table S.done_entries_15 set (autovacuum_enabled = off); commit; begin;
                  insert into S.done_entries
                  select r.* from S.done_entries d, generate_series(1, 5000) n,
                         jsonb_populate_record(d, jsonb_build_object('ready_slot', 15, 'lane_seq', n, 'job_id', n)) r;
                  rollback";
    drop(c.session(copies).await);
    c.shows("warning", "failed repeatedly", &["prune slot 0"]).await;

    // The new job gets the unused first position, which the evidence then covers.
    c.client.enqueue(job()).await.unwrap();
    c.execute(
        "update S.ready_entries set ready_slot = 0, lane_seq = 1 where ready_slot = 15;
               update S.ready_claim_attempt_batches set spent_to = 2",
    )
    .await;
    c.shows("warning", "claims can't find 1", &["claims can't find 1"]).await;
    c.execute("delete from S.ready_entries").await;
    c.shows("warning", "are lost", &["are lost"]).await
}

pub async fn other_full_rings(c: Clinic) -> Checked {
    for ring in [Ring::Lease, Ring::Claim, Ring::DeadLetter] {
        for _ in 1..8 {
            c.client.rotate(ring).await.unwrap();
        }
        c.execute(&format!("update S.{ring}_ring_slots set opened_at = now() - interval '1 h'"))
            .await;
    }
    c.finds("note", "The lease ring").await;
    c.finds("note", "The claim ring").await;
    c.shows("note", "The dead-letter ring", &["slot 100"]).await
}

pub async fn a_short_dead_letter_retention(c: Clinic) -> Checked {
    c.client.set_failed_retention(Some(720 * HOUR)).await.unwrap();
    assert!(c.look("").is_none());
    c.client.set_dead_letter_retention(Some(HOUR)).await.unwrap();
    c.shows("note", "is shorter", &["Dead letters: 3600 s"]).await
}

pub async fn an_invalid_schedule(c: Clinic) -> Checked {
    c.execute(r#"select S.set_schedule('s', '61 * * * *', '{"kind":"k","queue":"q"}')"#).await;
    let worker = Worker::new(c.client.clone()).queue("q", 1);
    let worker = worker.fallback(async |_| Ok::<_, Failure>(())).start().await.unwrap();
    let checked = c.shows("warning", "is invalid", &["s: 61 * * * * in UTC; invalid: "]).await;
    worker.shutdown(WAIT_MAX).await.unwrap();
    checked
}

pub async fn an_undeclared_schedule(c: Clinic) -> Checked {
    let worker =
        || Worker::new(c.client.clone()).queue("q", 1).fallback(async |_| Ok::<_, Failure>(()));
    let before = worker().cron("a b", distant_cron(), "UTC", job()).start().await.unwrap();
    before.shutdown(WAIT_MAX).await.unwrap();
    c.execute("update S.schedules set declared_at = now() - interval '1 h', undeclared_at = now() - interval '3 min'").await;
    let after = worker().start().await.unwrap();
    let state = async || c.client.schedule_statuses().await.unwrap()[0].state();
    until("the schedule stops", async || state().await == awa::ScheduleState::Stopped).await;
    let checked = c.fixes("note", "no worker has declared it").await;
    after.shutdown(WAIT_MAX).await.unwrap();
    checked
}

pub async fn an_unfired_schedule(c: Clinic) -> Checked {
    c.client.set_schedule("s", awa::NewSchedule::new(distant_cron(), "UTC", job())).await.unwrap();
    c.shows("warning", "no live worker", &["No workers are running"]).await;
    c.execute("update S.schedules set next_at = '2020-01-01T03:00Z'").await;
    c.shows("urgent", "has been due", &["next 2020-01-01T03:00"]).await;
    c.execute(r#"select S.set_schedule('t', '0 3 1 1 *', '{"kind":"k","queue":"q"}')"#).await;
    c.shows("urgent", "has been pending", &["t: 0 3 1 1 * in UTC; pending until"]).await;

    let locker = c.session("begin; select from S.schedules for update").await;
    let worker = Worker::new(c.client.clone()).queue("q", 1);
    let worker = worker.fallback(async |_| Ok::<_, Failure>(())).start().await.unwrap();
    let checked = c.shows("urgent", "an open transaction", &["next 2020-01-01T03:00"]).await;
    locker.batch_execute("rollback").await.unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();
    checked
}

pub async fn a_head_that_awaits_its_successor(c: Clinic) -> Checked {
    c.client.set_limits("q", Limits::new().order_by_arg("tenant")).await.unwrap();
    c.client.enqueue(job()).await.unwrap();
    let next = c.client.track(job()).await.unwrap().handle();
    let waits = move |attempt: Attempt| async move {
        attempt.wait_for("next", next, HOUR).await?;
        Ok::<_, Failure>(())
    };
    testing::drain(Worker::new(c.client.clone()).queue("q", 1).fallback(waits)).await.unwrap();
    c.shows("warning", "same ordering key", &[&format!("waiting_for job {}", next.id())]).await
}

pub async fn deleted_limits(c: Clinic) -> Checked {
    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    c.client.enqueue(job()).await.unwrap();
    park(&c).await;
    c.execute("delete from S.queue_limits").await;
    c.shows("urgent", "are missing", &["Queue q has no limits"]).await
}

pub async fn a_mistyped_argument(c: Clinic) -> Checked {
    let limits = Limits::new().group_by_arg("tennant").order_by_path(&["order", "id"]);
    c.client.set_limits("q", limits).await.unwrap();
    assert!(c.look("").is_none(), "the queue has no jobs");
    c.client.enqueue(job()).await.unwrap();
    c.shows("note", "grouped by the argument \"tennant\"", &["has the argument \"tennant\""]).await;
    let checked = c.shows("note", "is ordered by", &["has the argument \"order.id\""]).await;
    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    assert!(c.look("").is_none());
    checked
}

pub async fn unordered_jobs_that_no_code_allows(c: Clinic) -> Checked {
    let limits = Limits::new().order_by_arg("tenant").allow_unordered();
    c.client.set_limits("q", limits.clone()).await.unwrap();
    let checked = c.shows("note", "in any order", &["if a job has it"]).await;
    c.client.declare_limits("q", limits).await.unwrap();
    assert!(c.look("").is_none());
    checked
}

pub async fn a_stranded_dependant(c: Clinic) -> Checked {
    let parent = c.client.track(job()).await.unwrap();
    c.client.track(job().after([&parent])).await.unwrap();
    // Its hook has compensated, so the doctor must not advise its retry.
    c.client.track(job().after([&parent]).on_failure_or_cancel(job())).await.unwrap();
    let fails = async |_: Attempt| Err::<(), _>(Failure::permanent("no"));
    testing::drain(Worker::new(c.client.clone()).queue("q", 1).fallback(fails)).await.unwrap();
    assert!(c.look("").is_none(), "the parent is still failed");
    c.client.jobs(awa::Selection::ids([parent.id()])).retry().only_selected().await.unwrap();
    c.fixes("note", "1 cancelled dependant").await
}

pub async fn a_stranded_workflow(c: Clinic) -> Checked {
    // Each kind spawns the rest of its name. An `r` passes the child's failure on, and a `t` catches it.
    let workflow = async |attempt: Attempt| {
        let (how, rest) = attempt.kind().split_at(1);
        if !rest.is_empty() {
            let child = Job::new(rest, &json!({})).queue("q");
            let child = attempt.spawn_job::<()>("child", child).await?;
            if how == "t" { _ = child.try_result().await? } else { child.result().await? }
        }
        Err::<(), _>(Failure::permanent("no"))
    };
    let mut leaves = Vec::new();
    for kind in ["rx", "tx", "trx"] {
        let root = c.client.enqueue(Job::new(kind, &json!({})).queue("q")).await.unwrap();
        let worker = Worker::new(c.client.clone()).queue("q", 1).fallback(workflow);
        testing::drain(worker).await.unwrap();
        leaves.push(c.client.tree(root).await.unwrap().last().unwrap().id);
    }
    assert!(c.look("").is_none(), "the leaves are still failed");
    let abandoned = leaves.pop().unwrap().to_string();
    let retried = c.bench.run(&["retry", &abandoned, "--downstream"]).done();
    assert!(retried.err.contains("stops at any job that it skips"), "{retried:?}");
    let compensated =
        Job::new("rx", &json!({})).queue("q").on_failure(Job::new("x", &json!({})).queue("q"));
    let root = c.client.track(compensated).await.unwrap().id();
    testing::drain(Worker::new(c.client.clone()).queue("q", 1).fallback(workflow)).await.unwrap();
    leaves.push(c.client.tree(root).await.unwrap().last().unwrap().id);
    for leaf in leaves {
        c.client.jobs(awa::Selection::ids([leaf])).retry().only_selected().await.unwrap();
    }
    let checked = c.fixes("note", "1 failed workflow").await;
    assert!(c.look("").is_none());
    checked
}
