//! Schedules whose jobs are too large to read or enqueue all at once.

use std::time::Duration;

use awa::{Job, NewSchedule, testing};

use super::{idle, status};
use crate::common::Bench;

const MIB: usize = 1 << 20;

fn large(kind: &str) -> Job {
    Job::new(kind, &"x".repeat(MIB)).queue("q")
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_large_catch_up_enqueues_each_missed_time_once_in_several_transactions() {
    let bench = Bench::new().await;
    let schedule = NewSchedule::new("@daily", "UTC", large("k")).catch_up(40);
    bench.client.set_schedule("s", schedule).await.unwrap();
    bench.execute("update S.schedules set next_at = date_trunc('day', now(), 'UTC') - interval '100 days'").await;
    testing::drain(idle(&bench).await).await.unwrap();
    let of_jobs = async |what| bench.number(&format!("select {what} from S.ready_entries")).await;
    assert_eq!(of_jobs("count(*)").await, 40);
    assert_eq!(of_jobs("count(distinct payload -> 'due_us')").await, 40);
    assert_eq!(of_jobs("count(distinct xmin::text)").await, 3);
    assert_eq!(of_jobs("min(length(args::text))::bigint").await, MIB as i64 + 2);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_outline_lacks_large_args_but_is_never_stored() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = large("k").on_failure(large("alert"));
    client.set_schedule("s", NewSchedule::new("@yearly", "UTC", job)).await.unwrap();
    let outline = client.schedule_outlines().await.unwrap().remove(0);
    assert!(format!("{outline:?}").len() < 4_096);
    assert!(awa::schedule::JobOptions::of(&outline).unwrap().hook.is_some());

    let before = status(&bench, "s").await;
    // A worker validates it, notices that its declaring worker has ended, and fires it.
    for change in [
        "next_at = '9999-12-31T23:59:59.999999Z'",
        "worker_id = 7",
        "next_at = now() - interval '1 s'",
    ] {
        bench.execute(&format!("update S.schedules set {change}, revision = revision + 1")).await;
        let revision = status(&bench, "s").await.schedule.revision;
        let worker = super::start(&bench).await;
        let stored = async {
            while status(&bench, "s").await.schedule.revision == revision {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(crate::common::WAIT_MAX, stored).await.unwrap();
        super::stop(worker).await;
        let after = status(&bench, "s").await;
        assert!(after.schedule.job == before.schedule.job, "{change}");
        assert!(after.job_options == before.job_options, "{change}");
    }
}
