//! Jobs that wait, fail or go, and the workers that should have run them.

use std::time::Duration;

use awa::{DiagnoseOptions, Job, Problem, Severity, Worker};

use super::common::{Bench, WAIT_MAX};
use super::{awa_on, finding, findings, reads, soon, strict};
use crate::common;

/// A new installation has no fault, by the strictest limits. Behind a pooler that is said.
#[tokio::test(flavor = "multi_thread")]
async fn all_is_well_at_first() {
    let bench = Bench::new().await;
    let found = bench.client.diagnose_with(strict()).await.unwrap();
    let is_pooled = std::env::var_os("AWA_TEST_PGBOUNCER").is_some();
    assert!(found.iter().all(|f| is_pooled && f.problem == Problem::Pooler), "{found:#?}");
    assert_eq!(bench.client.diagnose().await.unwrap(), found);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_queue_whose_oldest_job_waits_is_reported() {
    let bench = Bench::new().await;
    let jobs = bench.enqueue(2).await;
    assert_eq!(bench.client.diagnose().await.unwrap(), [], "5 minutes have not passed");
    let found = finding(&bench.client, Problem::OldestJobWaits).await;
    let waits = format!("Job {} in queue \"q\" has been waiting since 2", jobs[0]);
    reads(&found, Severity::Urgent, &waits, ", or `awa work`.");
    assert!(found.to_string().contains(" s), and the queue has no workers."), "{found}");
    assert_eq!((found.subject.as_str(), found.since.is_some()), ("q", true));
    assert_eq!(found.mend, Some(awa_on(&bench) + "queues"));

    let worker = Worker::new(bench.client.clone()).queue("q", 1).claim_ahead(false);
    let worker = worker.handler_of("k", |_, _: i64| std::future::pending());
    let worker = worker.start().await.unwrap();
    let is_second = async {
        loop {
            let found = finding(&bench.client, Problem::OldestJobWaits).await;
            if found.to_string().starts_with(&format!("Job {} ", jobs[1])) {
                return found;
            }
            common::pause().await;
        }
    };
    let found = soon("the first job runs", is_second).await;
    reads(
        &found,
        Severity::Warning,
        "Job ",
        " s), although the queue has 1 worker process. Check for slow or stuck jobs, or add workers or concurrency.",
    );

    bench.client.pause(Some("q"), "ada", "mail server", None).await.unwrap();
    let found = finding(&bench.client, Problem::OldestJobWaits).await;
    reads(
        &found,
        Severity::Note,
        "Job ",
        &format!(
            " s) (\"mail server\"). Run `{}resume q` when the pause is no longer needed.",
            awa_on(&bench)
        ),
    );
    assert!(
        found.to_string().contains(", because the queue is paused by \"ada\" since 2"),
        "{found}"
    );
    assert_eq!(found.mend, Some(awa_on(&bench) + "queues"));
    worker.shutdown(Duration::ZERO).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kind_that_no_worker_could_run_is_reported() {
    let bench = Bench::new().await;
    bench.client.enqueue_many(vec![Job::new("fax", &1).queue("q"); 2]).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("q", 4);
    let worker = worker.handler_of("k", |_, _: i64| async { Ok(()) }).start().await.unwrap();
    let both = async {
        while bench.client.counts("q").await.unwrap().scheduled < 2 {
            common::pause().await;
        }
    };
    soon("both jobs are put off", both).await;
    worker.shutdown(WAIT_MAX).await.unwrap();
    let found = finding(&bench.client, Problem::UnknownKind).await;
    let start = "Workers could not run 2 jobs of kind \"fax\" in queue \"q\"; the oldest has been waiting since 2";
    reads(&found, Severity::Warning, start, " s): no handler is registered for kind \"fax\".");
    assert_eq!(found.mend, Some(awa_on(&bench) + "list --state=scheduled --queue=q --kind=fax"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn failures_that_go_within_the_hour_are_reported() {
    let bench = Bench::new().await;
    bench.fail(3).await;
    assert!(findings(&bench.client, Problem::FailuresExpire).await.is_empty());
    let failed_retention = Duration::from_secs(1800);
    let soon_gone = DiagnoseOptions { failed_retention, ..DiagnoseOptions::default() };
    let found = bench.client.diagnose_with(soon_gone).await.unwrap();
    let [found] = found.as_slice() else { panic!("{found:#?}") };
    let start = "3 failed jobs in queue \"q\" will pass the retention period within an hour and may then be pruned, unless a workflow needs them. The first expires at 2";
    reads(found, Severity::Warning, start, " s).");
    let retry = awa_on(&bench) + "retry --queue=q --since=2";
    assert!(found.mend.as_ref().unwrap().starts_with(&retry), "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_remedy_for_expiring_failures_selects_the_jobs_that_are_counted() {
    let bench = Bench::new().await;
    let in_ring = ["80:00", "71:50", "71:10", "1:00"];
    let dead_letters = ["335:30", "200:00", "71:30", "71:05"];
    for (is_dead_letter, ages) in [(false, in_ring), (true, dead_letters)] {
        bench.client.keep_dead_letters("q", is_dead_letter).await.unwrap();
        for (job, age) in bench.fail(4).await.into_iter().zip(ages) {
            let aged = format!("finalized_at = now() - interval '{age}' where job_id = {job}");
            bench.execute(&format!("update S.done_entries set {aged}")).await;
        }
    }
    let found = findings(&bench.client, Problem::FailuresExpire).await;
    assert_eq!(found.len(), 2, "{found:#?}");
    for (counted, others, selected) in [("2 failed jobs", 1, 3), ("1 failed job", 0, 1)] {
        let found = found.iter().find(|it| it.to_string().contains(counted)).unwrap();
        assert_eq!(found.to_string().matches("also retries 1 other job").count(), others);
        let (_, period) = found.mend.as_ref().unwrap().split_once("--since=").unwrap();
        let period = period.replace(" --until=", "' and '");
        let jobs =
            format!("select count(*) from S.done_entries where finalized_at between '{period}'");
        assert_eq!(bench.number(&jobs).await, selected);
    }
}

/// A worker whose heartbeats don't come as often as the installation expects is taken for silent.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_that_fell_silent_is_reported() {
    let bench = Bench::new().await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.handler_of("k", |_, _: i64| async { Ok(()) }).start().await.unwrap();
    assert!(findings(&bench.client, Problem::WorkerSilent).await.is_empty());
    let hasty = bench.another_client().await.with_heartbeats_every(Duration::from_millis(100));
    let found = finding(&hasty, Problem::WorkerSilent).await;
    let start = format!("Worker process {} on host ", std::process::id());
    reads(
        &found,
        Severity::Warning,
        &start,
        ": it has crashed, is frozen, cannot reach the server, or shut down soon after a database error. After a restore or move, it may be a worker of the original database, which leaves the list after about 10 minutes.",
    );
    worker.shutdown(WAIT_MAX).await.unwrap();
}

/// A queue from before names were checked, with a name that would break a line.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_name_breaks_no_line() {
    let bench = Bench::new().await;
    bench
        .execute(
            r"insert into S.queues (queue, shards) values (E'a\nb\u001b', 1);
              insert into S.queue_lanes (queue, priority, enqueue_shard) select E'a\nb\u001b', p, 0 from generate_series(1, 4) p",
        )
        .await;
    bench
        .execute(
            "insert into S.ready_entries (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
             select 0, 1, lane_id, 'k', '1', 25 from S.queue_lanes where queue <> 'q' and priority = 2",
        )
        .await;
    let found = finding(&bench.client, Problem::OldestJobWaits).await;
    assert!(found.to_string().contains(r#"queue "a\nb\u{1b}" has"#), "{found}");
    let queue = "a\nb\u{1b}";
    bench.client.set_limits(queue, awa::Limits::new().group_by_arg("tenant")).await.unwrap();
    let found = finding(&bench.client, Problem::LimitArgMissing).await;
    assert_eq!(found.mend, Some(awa_on(&bench) + r"limit show $'a\012b\033'"));
}
