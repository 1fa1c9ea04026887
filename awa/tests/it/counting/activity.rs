//! Samples of the queues' activity.

use std::time::Duration;

use awa::{
    ActivityRange, ActivitySample, Client, Job, JobTimes, Limits, Maintenance, MaintenanceService,
    WorkerId,
};
use awa_core::ask::{CheckActivity, ReadLastId, ReportAttempts, SampleActivity};
use awa_core::ops::ClaimLimited;
use awa_core::{KindOutcomes, KindTimes, QueueName, Span, Window};

use crate::common::{self, Bench};

const SAMPLES: &str = "select count(*) from S.activity_samples";

async fn sample(client: &Client, idle_s: u64) -> bool {
    client.run(SampleActivity { idle: Span::from_secs(idle_s) }).await.unwrap().unwrap()
}

/// Ten jobs that waited for 50 ms and ran for 3 s.
fn times(queue: &str) -> KindTimes {
    let mut times = JobTimes::default();
    for _ in 0..10 {
        times.wait.add(Span::from_ms(50));
        times.run.add(Span::from_secs(3));
    }
    KindTimes { queue: queue.to_owned(), kind: "k".to_owned(), times }
}

/// Reports that 7 of these jobs completed and 3 failed within two minutes.
async fn report(bench: &Bench, report: i64, queue: &str) {
    let mut outcomes = KindOutcomes::default();
    (outcomes.completed, outcomes.retried, outcomes.failed) = (7, 2, 1);
    let (span, of) = (Span::from_secs(120), vec![(times(queue), outcomes)]);
    let report = ReportAttempts { worker: WorkerId(1), report, span, of };
    bench.client.run(report).await.unwrap().unwrap();
}

async fn recorded(bench: &Bench, queue: Option<&str>, range: ActivityRange) -> Vec<ActivitySample> {
    let all = bench.client.activity(queue, range).await.unwrap();
    assert_eq!(all.len(), range.periods() as usize);
    all.into_iter().filter(|sample| sample.is_recorded).collect()
}

fn sum(samples: &[ActivitySample], of: fn(&ActivitySample) -> f64) -> i64 {
    samples.iter().map(of).sum::<f64>().round() as i64
}

/// The largest backlog of the last hour, and whether it is a lower bound.
async fn peak(bench: &Bench, queue: Option<&str>) -> (i64, bool) {
    let samples = recorded(bench, queue, ActivityRange::Hour).await;
    samples.iter().filter_map(|it| Some((it.backlog?, it.is_lower_bound))).max().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn two_leaders_count_each_report_once_in_every_range() {
    let bench = Bench::new().await;
    let other = bench.another_client().await;
    bench.enqueue(5).await;
    for number in 0..10 {
        report(&bench, number, if number < 4 { "q" } else { "it's {other}" }).await;
        tokio::join!(sample(&bench.client, 0), sample(&other, 0));
    }
    for &range in ActivityRange::ALL {
        for (queue, reports) in [(Some("q"), 4), (Some("it's {other}"), 6), (None, 10)] {
            let samples = recorded(&bench, queue, range).await;
            let attempts = (sum(&samples, |it| it.completed), sum(&samples, |it| it.failed));
            assert_eq!(attempts, (7 * reports, 3 * reports), "{queue:?} {range:?}");
        }
    }
    assert_eq!([peak(&bench, None).await, peak(&bench, Some("q")).await], [(5, false); 2]);
    assert_eq!(peak(&bench, Some("it's {other}")).await, (0, false));
    // A report is spread over the minutes that it covers.
    let minutes = recorded(&bench, None, ActivityRange::Hour).await;
    assert!(minutes.len() >= 3 && minutes.iter().all(|it| it.completed < 35.1), "{minutes:?}");
}

/// Releases before v053 stored such reports.
#[tokio::test]
async fn a_report_without_outcomes_adds_its_times() {
    let bench = Bench::new().await;
    report(&bench, 1, "q").await;
    let strip = "update S.time_reports
                    set span_us = null, completed = null, retried = null, failed = null";
    bench.execute(strip).await;
    assert!(sample(&bench.client, 0).await);
    let samples = recorded(&bench, Some("q"), ActivityRange::Day).await;
    assert_eq!([sum(&samples, |it| it.claimed), sum(&samples, |it| it.ran)], [10, 10]);
    assert!((440..560).contains(&sum(&samples, |it| it.wait_seconds * 1e3)), "{samples:?}");
    assert!((26..34).contains(&sum(&samples, |it| it.run_seconds)), "{samples:?}");
}

#[tokio::test]
async fn idle_time_is_recorded_later_and_old_samples_expire() {
    let bench = Bench::new().await;
    assert!(!sample(&bench.client, 600).await);
    assert_eq!(bench.number(SAMPLES).await, 0);
    bench.enqueue(1).await;
    assert!(sample(&bench.client, 600).await);
    let minutes = recorded(&bench, Some("q"), ActivityRange::Hour).await;
    let backlogs: Vec<_> = minutes.iter().map(|it| it.backlog.unwrap()).collect();
    assert_eq!(backlogs, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

    let periods: u32 = ActivityRange::ALL.iter().map(|range| range.periods()).sum();
    for _ in 0..2 {
        bench
            .execute("update S.activity_samples set starts_at = starts_at - interval '800 h'")
            .await;
        assert!(sample(&bench.client, 365 * 86_400).await);
        // Totals for every period, and the queue's current row in each range.
        assert_eq!(bench.number(SAMPLES).await, i64::from(periods) + 3);
    }
}

#[tokio::test]
async fn a_producer_counts_as_activity_until_it_commits() {
    let bench = Bench::new().await;
    let mut producer = common::connect_to(&bench).await;
    let open = producer.transaction().await.unwrap();
    open.batch_execute(&bench.spelled("select S.enqueue('q', 'k')")).await.unwrap();
    let last = Some(bench.client.run(ReadLastId).await.unwrap().unwrap());
    assert_eq!(bench.client.run(CheckActivity { last }).await.unwrap(), Ok(true));
    open.commit().await.unwrap();
    assert_eq!(bench.client.run(CheckActivity { last }).await.unwrap(), Ok(false));
}

#[tokio::test]
async fn the_backlog_is_the_number_of_available_jobs() {
    let bench = Bench::new().await;
    bench.enqueue(30).await;
    bench.complete(4).await;
    bench.claim(3).await;
    let later = Job::new("k", &1).queue("q").run_in(Duration::from_secs(3_600));
    bench.client.enqueue(later).await.unwrap();
    bench.client.declare_queue("held", 2).await.unwrap();
    bench.client.set_limits("held", Limits::new().running(1).group_by_arg("g")).await.unwrap();
    bench.client.enqueue_many(vec![Job::new("k", &1).queue("held"); 9]).await.unwrap();
    for _ in 0..3 {
        let park = ClaimLimited::new(QueueName::new("held").unwrap(), Window::default(), 0, None);
        bench.client.run(park.unwrap()).await.unwrap().unwrap();
    }
    assert_eq!(bench.number("select count(flow_queue) from S.deferred_jobs").await, 9);
    sample(&bench.client, 0).await;
    for (queue, backlog) in [(Some("q"), 23), (Some("held"), 9), (None, 32)] {
        assert_eq!(peak(&bench, queue).await, (backlog, false), "{queue:?}");
    }
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "waits"]
    async fn the_leader_takes_samples() {
        let bench = Bench::new().await;
        bench.enqueue(2).await;
        let leader = MaintenanceService::start(bench.client.clone(), Maintenance::default());
        bench.until_maintained(SAMPLES, |samples| samples > 0).await;
        leader.shutdown().await;
        assert_eq!(peak(&bench, Some("q")).await, (2, false));
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "waits"]
    async fn keys_are_deleted_although_samples_cannot_be_stored() {
        let bench = Bench::new().await;
        let expired = "insert into S.job_keys (key, until, free_at) values (sha256('k'), 'time', '2020-01-01')";
        bench.execute(expired).await;
        let locker = common::connect_to(&bench).await;
        locker.batch_execute(&bench.spelled("begin; lock table S.activity_samples")).await.unwrap();
        let leader = MaintenanceService::start(bench.client.clone(), Maintenance::default());
        bench.until_maintained("select count(*) from S.job_keys", |keys| keys == 0).await;
        leader.shutdown().await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_huge_backlog_is_a_lower_bound_and_leaves_other_queues_exact() {
        let bench = Bench::new().await;
        let fill = "insert into S.ready_entries (ready_slot, ready_generation, lane_id, max_attempts, created_at, kind, args)
                    select 0, 1, lane_id, 1, '2020-01-01', 'k', '{}'
                      from S.queue_lanes cross join generate_series(1, 1000001) where priority = 2";
        bench.execute(fill).await;
        bench.client.declare_queue("small", 1).await.unwrap();
        bench.client.enqueue_many(vec![Job::new("k", &1).queue("small"); 500]).await.unwrap();
        sample(&bench.client, 0).await;
        assert_eq!(peak(&bench, Some("small")).await, (500, false));
        assert_eq!(peak(&bench, Some("q")).await, (875_000, true));
    }
}
