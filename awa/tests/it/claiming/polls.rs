//! Polls of the open slot, the shortcuts for single jobs and the leader's checks, on PostgreSQL.

use std::time::Duration;

use awa_core::ask::{CheckRescues, CheckRings};
use awa_core::limits::ERRORS_KEPT_MAX;
use awa_core::ops::{Claim, Close, Finished, LaneLock};
use awa_core::promise::Settlement;
use awa_core::{LaneId, Refusal, Ring, Span, Window};
use awa_driver::core::ops::{Findings, SamplingPoll};

use crate::common::faults::private;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, connect_to, job};

struct Poller {
    bench: Bench,
    lane: LaneId,
    window: Window,
}

impl Poller {
    async fn poll(&mut self) -> &'static str {
        let poll = SamplingPoll::new(vec![(self.lane, self.window.clone())]).sampling_always();
        let Findings { mut windows, holding, paused, missed } =
            self.bench.client.run(poll).await.unwrap().unwrap().unwrap();
        self.window = windows.remove(0);
        let lists = [(holding, "holding"), (paused, "paused"), (missed, "missed")];
        lists.into_iter().find(|(lanes, _)| !lanes.is_empty()).map_or("empty", |(_, name)| name)
    }

    /// Lets another worker claim the only job. The next poll searches one slot.
    async fn stand_by(&mut self) {
        assert_eq!(self.bench.claim(9).await.len(), 1);
        assert_eq!(self.poll().await, "empty");
        assert!(self.window.only().is_some() && self.window.is_near(), "{:?}", self.window);
    }
}

#[tokio::test]
async fn a_worker_that_never_claims_misses_no_job() {
    // Transactions of other tests would keep samples from settling.
    let server =
        private(&[("autovacuum", "off"), ("default_transaction_isolation", "serializable")]);
    let bench = Bench::at(server.url(), "awa").await;
    let (client, mut sql) = (bench.client.clone(), connect_to(&bench).await);
    let mut poller = Poller { lane: bench.lane().await, bench, window: Window::default() };
    let enqueue = "select awa.enqueue('q', 'k')";
    poller.bench.execute(enqueue).await;
    assert_eq!(poller.poll().await, "holding");
    poller.stand_by().await;

    let late = sql.transaction().await.unwrap();
    late.batch_execute(enqueue).await.unwrap();
    for _ in 0..3 {
        poller.bench.execute(enqueue).await;
        poller.stand_by().await;
    }
    late.commit().await.unwrap();
    assert_eq!(poller.poll().await, "holding", "a job below the newest samples");
    poller.stand_by().await;

    client.rotate(Ring::Queue).await.unwrap();
    poller.bench.execute(enqueue).await;
    assert_eq!([poller.poll().await, poller.poll().await], ["missed", "holding"]);
    poller.stand_by().await;

    client.pause(Some("q"), "test", "repairs", None).await.unwrap();
    poller.bench.execute(enqueue).await;
    assert_eq!([poller.poll().await, poller.poll().await], ["paused"; 2]);
    client.resume(Some("q")).await.unwrap();
    assert_eq!(poller.poll().await, "holding");
    poller.stand_by().await;

    poller.bench.execute("select setval('awa.position_seq', 1)").await;
    assert_eq!(poller.poll().await, "missed");
    assert_eq!(poller.window.seen, None, "the sequence went back");
}

#[tokio::test]
async fn the_leaders_checks_agree_with_its_measurements() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let check = async || client.run(CheckRings).await.unwrap().unwrap();
    let mut digests = vec![check().await.1];
    bench.fail(1).await;
    bench.enqueue(2).await;
    bench.complete(2).await;
    assert_eq!(check().await.1, digests[0]);
    for (place, ring) in Ring::ALL.into_iter().enumerate() {
        let (_, loads) = client.measure_ring(ring, Duration::ZERO).await.unwrap();
        assert_eq!(check().await.2[place], loads[0].bytes, "{ring}");
        client.rotate(ring).await.unwrap();
        digests.push(check().await.1);
    }
    bench.execute("insert into S.retentions (jobs, retention_us) values ('failed', 1000000)").await;
    digests.push(check().await.1);
    assert!(digests.windows(2).all(|pair| pair[0] != pair[1]), "{digests:?}");

    for (deadline, is_overdue) in [(Span::from_secs(3_600), false), (Span::from_us(1), true)] {
        client.enqueue(job(1)).await.unwrap();
        let claim = Claim::new(bench.lane().await, Window::default(), 1, 1_000, Some(deadline));
        client.run(claim.unwrap()).await.unwrap().unwrap();
        let rescues = CheckRescues { silent_after: Span::from_secs(10) };
        assert_eq!(client.run(rescues).await.unwrap(), Ok(is_overdue));
    }
}

#[tokio::test]
#[ignore = "large"]
async fn single_jobs_run_whether_or_not_their_functions_can_be_used() {
    for (schema, level, calls) in [
        ("usual", "read committed", 15..30),
        ("strict", "serializable", 1..5),
        ("dropped", "read committed", 0..1),
    ] {
        let server = private(&[
            ("autovacuum", "off"),
            ("track_functions", "pl"),
            ("default_transaction_isolation", level),
        ]);
        let mut bench = Bench::at(server.url(), schema).await;
        if schema == "dropped" {
            bench.execute("drop function S.claim_single, S.complete_single").await;
        }
        let mut window = Window::default();
        for _ in 0..10 {
            bench.execute("select S.enqueue('q', 'k')").await;
            let jobs;
            (jobs, window) = bench.claim_from(window, 9).await;
            assert_eq!(
                bench.finish(jobs.iter().map(Finished::completed).collect()).await.closed.len(),
                1
            );
        }
        bench.execute("select S.enqueue('q', 'k')").await;
        let claim = Claim::new(bench.lane().await, window.clone(), 9, 1_000, None).unwrap();
        let mut other = Stepwise::begin(&bench, claim.clone()).await;
        other.until("ClaimReady").await;
        assert_eq!(
            bench.client.run(claim.locking(LaneLock::Try)).await.unwrap(),
            Err(Refusal::LaneBusy)
        );
        other.finish().await.unwrap().unwrap();
        assert_eq!(bench.claim_from(window, 9).await.0, []);
        assert_eq!(bench.client.counts("q").await.unwrap().completed, 10);

        drop(other);
        bench.settle(0).await;
        let count = format!(
            "select coalesce(sum(calls), 0) from pg_stat_user_functions where schemaname = '{schema}' and funcname like '%single'"
        );
        let called = bench.number(&count).await;
        assert!(calls.contains(&called), "{schema}: {called}");
    }
}

/// The number of calls of a function, once the bench's sessions have reported them.
async fn calls_of(bench: &mut Bench, function: &str) -> i64 {
    bench.settle(0).await;
    let calls = "select coalesce(sum(calls), 0) from pg_stat_user_functions";
    bench.number(&format!("{calls} where funcname = '{function}'")).await
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_single_retry_takes_one_call_and_stores_what_several_retries_store() {
    let server = private(&[("track_functions", "pl")]);
    let mut bench = Bench::at(server.url(), "awa").await;
    let errors = Vec::from_iter((0..ERRORS_KEPT_MAX).map(|n| format!("{{\"error\": \"{n}\"}}")));
    let payloads = [
        "null".to_owned(),
        "'[7]'".to_owned(),
        format!("'{{\"errors\": [{}]}}'", errors.join(",")),
    ];
    for payload in &payloads {
        let insert = format!(
            "insert into S.ready_entries (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload)
             select current_slot, generation, {}, 'k', '{{}}', 5, {payload}::jsonb from S.queue_ring_state, generate_series(1, 3)",
            bench.lane().await.0
        );
        bench.execute(&insert).await;
        let jobs = bench.claim(3).await;
        for together in [&jobs[..1], &jobs[1..]] {
            let retry = |job| Finished::failed(job, b"busy", Some(Span::from_secs(3_600)));
            let closed = bench.finish(together.iter().map(retry).collect()).await.closed;
            assert_eq!(closed.len(), together.len());
        }
    }
    let stored = "
        select concat_ws(' ', count(*), state, attempt, run_lease, is_later, other, jsonb_array_length(errors), errors -> 0 ->> 'error')
          from (select *, run_at > now() + interval '50 min' as is_later, payload - 'errors' as other,
                       payload #- '{errors,-1,at}' #- '{errors,-1,ms}' -> 'errors' as errors
                  from S.deferred_jobs) as d
         group by state, attempt, run_lease, is_later, other, errors
         order by min(job_id)";
    assert_eq!(
        bench.texts(stored).await,
        [
            "3 retryable 1 1 t {} 1 busy".to_owned(),
            "3 retryable 1 1 t {\"payload\": [7]} 1 busy".to_owned(),
            format!("3 retryable 1 1 t {{}} {ERRORS_KEPT_MAX} 1"),
        ]
    );
    assert_eq!(calls_of(&mut bench, "retry_single").await, 3);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_single_result_is_stored_only_with_its_success_whether_or_not_in_one_call() {
    let server = private(&[("track_functions", "pl")]);
    let mut bench = Bench::at(server.url(), "awa").await;
    for has_function in [true, false] {
        if !has_function {
            assert_eq!(calls_of(&mut bench, "result_single").await, 2);
            bench.execute("drop function S.result_single").await;
        }
        let track = r#"select S.track('{"queue": "q", "kind": "k", "args": {}}')"#;
        let handles = bench.texts(&format!("{track} from generate_series(1, 2)")).await;
        let jobs = bench.claim(2).await;
        bench.finish(vec![Finished::handed_back(&jobs[1], "")]).await;
        for (job, closes) in jobs.iter().zip([1, 0]) {
            let result = (job.receipt, Settlement::of_attempt(job.receipt, Some("42".into())));
            let close = Close::compact(vec![job.receipt]).with_promises(vec![result], vec![]);
            assert_eq!(bench.client.run(close).await.unwrap().unwrap().closed.len(), closes);
        }
        for (handle, expected) in handles.iter().zip(["42", "none"]) {
            let read = format!("select coalesce(value::text, 'none') from S.result('{handle}')");
            assert_eq!(bench.texts(&read).await, [expected], "{has_function}");
        }
        assert_eq!(bench.claim(2).await.len(), 1);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn claims_skip_their_function_only_while_many_take_several_jobs() {
    let server = private(&[("autovacuum", "off"), ("track_functions", "pl")]);
    let mut bench = Bench::at(server.url(), "awa").await;
    let mut window = bench.known_window().await;
    let rarely = [1, 1, 1, 2].repeat(5);
    for jobs in rarely.iter().chain(&[2; 20]) {
        bench.execute(&format!("select S.enqueue('q', 'k') from generate_series(1, {jobs})")).await;
        let claimed;
        (claimed, window) = bench.claim_from(window, 9).await;
        assert_eq!(claimed.len(), *jobs);
    }
    let calls = calls_of(&mut bench, "claim_single").await;
    assert!((17..25).contains(&calls), "{calls} calls");
}
