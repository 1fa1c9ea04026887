//! Tests filters of jobs: lists, and changes of all jobs that match.

use std::time::Duration;

use awa::{
    CancelOutcome, Client, Effect, Failure, Job, JobFilter, JobId, JobRow, JobState, Kind,
    QueueName, Selection, Worker, testing,
};
use awa_core::Ring;
use awa_core::ops::Finished;

use crate::common::Bench;
use crate::common::actions::rows_of;
use crate::common::faults::soon;

const HOUR: Duration = Duration::from_secs(3600);

/// Fails as its args say: an even number for good, an odd one is tried again in an hour.
async fn run(job: u64) -> Result<(), Failure> {
    match job % 5 {
        0 => Ok(()),
        1 => Err(Failure::permanent("no such address: \"ada\"\n100%_")),
        2 => Err(Failure::retry_after("no such host", HOUR)),
        3 => Err(Failure::permanent("No such address")),
        _ => Err(Failure::snooze(HOUR)),
    }
}

fn job(queue: &str, kind: &str, number: u64) -> Job {
    Job::new(kind, &number).queue(queue)
}

async fn drain(client: &Client, queue: &str) {
    let worker = Worker::new(client.clone()).queue(queue, 1);
    testing::drain(worker.handler_of("a", |_, n| run(n)).handler_of("b", |_, n| run(n)))
        .await
        .unwrap();
}

/// Makes jobs of two queues and two kinds in most states, some of them after an error.
async fn fill(client: &Client) {
    for queue in ["q", "r"] {
        for kind in ["a", "b"] {
            client.enqueue_many((0..10).map(|n| job(queue, kind, n))).await.unwrap();
        }
        drain(client, queue).await;
    }
    testing::advance(client, HOUR).await.unwrap();
    // Jobs that failed once are due again, and wait now. Some are cancelled.
    client.promote_due(100).await.unwrap();
    client.enqueue(job("q", "a", 1).run_in(HOUR)).await.unwrap();
    let waiting = rows_of(client.jobs(Selection::all().state(JobState::Available)).list(100)).await;
    let ids: Vec<JobId> = waiting.iter().map(|row| row.job).collect();
    client.cancel(&ids[..3], HOUR).await.unwrap();
    drain(client, "r").await;
}

fn at(row: &JobRow) -> awa::Instant {
    row.finalized_at.unwrap_or(row.created_at)
}

fn fits(jobs: &JobFilter, row: &JobRow) -> bool {
    let JobFilter { queue, kind, error, since, until } = jobs;
    let found = |text: &String| row.last_error.as_ref().is_some_and(|error| error.contains(text));
    queue.as_ref().is_none_or(|queue| queue.as_str() == row.queue)
        && kind.as_ref().is_none_or(|kind| kind.as_str() == row.kind)
        && error.as_ref().is_none_or(found)
        && since.is_none_or(|since| at(row) >= since)
        && until.is_none_or(|until| at(row) <= until)
}

/// Filters by each condition, by some together, and by times in the middle of those of `rows`.
fn filters(rows: &[JobRow]) -> Vec<JobFilter> {
    let all = JobFilter::default();
    let queue = JobFilter::of_queue(QueueName::new("q").unwrap());
    let kind = JobFilter::of_kind(Kind::new("b").unwrap());
    let mut filters = vec![all.clone(), queue.clone(), kind.clone()];
    for text in ["no such", "address: \"ada\"\n", "%_", "absent"] {
        filters.push(JobFilter { error: Some(text.to_owned()), ..all.clone() });
        filters.push(JobFilter { error: Some(text.to_owned()), ..queue.clone() });
    }
    let middle = rows.get(rows.len() / 2).map(at);
    filters.push(JobFilter { since: middle, ..kind.clone() });
    filters.push(JobFilter { until: middle, ..all.clone() });
    filters.push(JobFilter { since: middle, until: middle, error: Some("no".to_owned()), ..queue });
    filters
}

/// Lists have the jobs that fit the filter, in both orders and page by page.
#[tokio::test]
async fn a_list_has_the_jobs_that_fit() {
    for client in [testing::client(&["q", "r"]).await.unwrap(), Bench::new().await.client] {
        client.declare_queue("r", 1).await.unwrap();
        fill(&client).await;
        for state in JobState::ALL {
            let rows = rows_of(client.jobs(Selection::all().state(state)).list(1_000)).await;
            assert!(rows.is_sorted_by(|a, b| a.job > b.job));
            for jobs in filters(&rows) {
                let mut expected: Vec<_> = rows.iter().filter(|row| fits(&jobs, row)).collect();
                for oldest_first in [false, true] {
                    let newest = client.jobs(Selection::from(jobs.clone()).state(state)).list(2);
                    let mut page = if oldest_first { newest.oldest_first() } else { newest };
                    let mut listed = Vec::new();
                    loop {
                        let found = rows_of(page.clone()).await;
                        let Some(last) = found.last() else { break };
                        page = page.after(last.job);
                        listed.extend(found);
                    }
                    assert!(
                        listed.iter().eq(expected.iter().copied()),
                        "{state}{jobs}, oldest first: {oldest_first}: {listed:?}"
                    );
                    expected.reverse();
                }
            }
        }
    }
}

/// All open jobs that match are cancelled, whatever they wait for, and others stay.
#[tokio::test]
#[ignore = "slow tier"]
async fn open_jobs_are_cancelled_by_a_filter() {
    // In memory, a thousand jobs take long.
    let in_memory = testing::client(&["q", "r"]).await.unwrap();
    for (client, more) in [(in_memory, 20), (Bench::new().await.client, 1_500)] {
        client.declare_queue("r", 1).await.unwrap();
        fill(&client).await;
        client.enqueue_many((0..more).map(|n| job("q", "a", n))).await.unwrap();
        let before = client.counts("q").await.unwrap();
        let open = before.available + before.scheduled + before.retryable;
        let all_of = |queue| Selection::all().queue(queue);
        let cancel = || client.jobs(all_of("q")).cancel(HOUR);
        assert_eq!(cancel().plan().await.unwrap().matched(), open.unsigned_abs());
        assert_eq!(cancel().limit(7).await.unwrap().matched(), 7);
        let scheduled = client.jobs(all_of("q").state(JobState::Scheduled));
        assert_eq!(
            scheduled.cancel(HOUR).await.unwrap().matched(),
            before.scheduled.unsigned_abs()
        );
        let done = cancel().await.unwrap();
        assert_eq!(done.matched(), done.changed(), "{done}");
        let after = client.counts("q").await.unwrap();
        assert_eq!((after.available, after.scheduled, after.retryable), (0, 0, 0));
        assert_eq!(after.cancelled, before.cancelled + open);
        assert!(client.counts("r").await.unwrap().scheduled > 0);
        let other = client.jobs(all_of("nowhere")).cancel(HOUR).await.unwrap_err();
        assert!(other.as_user_error().is_some(), "{other}");
    }
}

/// A cancel of jobs in one state takes those that are in it when it begins: not the next ones that workers claim, nor
/// those that have begun to run.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_cancel_by_state_keeps_to_it() {
    let bench = Bench::new().await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1);
    let worker = worker.fallback(|attempt| async move {
        attempt.cancelled().await;
        Err(Failure::retry("stopped"))
    });
    let worker = worker.start().await.unwrap();
    bench.enqueue(10).await;
    let running = "select count(*) from S.lease_claim_batches";
    bench.until(running, |claims| claims == 1).await;
    let cancel = |state| bench.client.jobs(Selection::all().state(state)).cancel(HOUR);
    let stopped = soon("a cancel of what runs", cancel(JobState::Running)).await.unwrap();
    assert_eq!((stopped.matched(), stopped.count(Effect::Stopped)), (1, 1));
    // The next one runs by now, or soon.
    bench.until(running, |claims| claims == 2).await;
    let waiting = soon("a cancel of what waits", cancel(JobState::Available)).await.unwrap();
    assert_eq!((waiting.matched(), bench.client.counts("q").await.unwrap().running), (8, 1));
    soon("a stop", worker.shutdown(Duration::ZERO)).await.unwrap();
}

/// H30: a failure whose args are lost is told apart from one that another session has taken. The parts add up.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_parts_of_a_retry_add_up() {
    let bench = Bench::new().await;
    let failed = bench.fail(4).await;
    bench.execute(&format!("delete from S.ready_entries where job_id = {}", failed[1].0)).await;
    let done = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((done.matched, done.retried.len(), done.lost, done.raced()), (4, 3, 1, 0));
    assert_eq!(bench.client.jobs(Selection::ids(failed)).discard().await.unwrap().changed(), 1);
}

/// A text that the server can't search for is refused in each call.
#[tokio::test]
async fn an_error_text_is_checked() {
    let client = testing::client(&["q"]).await.unwrap();
    for text in ["", "a\0b"] {
        let jobs = client.jobs(Selection::all().error(text));
        for refused in [
            jobs.list(1).await.err(),
            jobs.retry().await.err(),
            jobs.count().await.err(),
            jobs.discard().await.err(),
            jobs.cancel(HOUR).await.err(),
        ] {
            assert!(refused.unwrap().as_user_error().is_some());
        }
    }
}

/// A search finds what a list does, also in turns so short that the server ends each range but the narrowest.
#[tokio::test]
#[ignore = "large"]
async fn a_search_finds_the_jobs_of_the_list() {
    let bench = Bench::new().await;
    bench.client.declare_queue("r", 1).await.unwrap();
    for _ in 0..2 {
        fill(&bench.client).await;
        bench.execute("select setval('S.position_seq', nextval('S.position_seq') + 3950)").await;
    }
    let mut found = 0;
    for state in JobState::ALL {
        for (oldest_first, limit) in [(false, 1_000), (true, 1_000), (false, 10)] {
            let newest = bench.client.jobs(Selection::all().kind("b").state(state)).list(limit);
            let listing = if oldest_first { newest.oldest_first() } else { newest };
            let mut search = listing.clone().in_steps(Duration::ZERO).await.unwrap();
            search.advance().await.unwrap();
            assert!(search.reached().is_some(), "{limit} {state} jobs take more than one turn");
            while search.reached().is_some() {
                search.advance().await.unwrap();
            }
            assert_eq!(search.found(), listing.await.unwrap());
            found += search.found().len();
        }
    }
    assert!(found > 80, "{found}");
}

/// A turn ends though the server doesn't get on, and the search goes on from the same place.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_server_ends_a_range_that_takes_too_long() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await;
    bench.execute("select setval('S.position_seq', 5000)").await;
    let listing = bench.client.jobs(Selection::all().state(JobState::Failed)).list(50);
    let mut search = listing.in_steps(Duration::ZERO).await.unwrap();
    search.advance().await.unwrap();
    let reached = search.reached();
    bench.execute("begin; lock table S.done_entries").await;
    soon("the turn", search.advance()).await.unwrap();
    assert_eq!(search.reached(), reached);
    bench.execute("rollback").await;
    while search.reached().is_some() {
        search.advance().await.unwrap();
    }
    assert!(search.found().iter().map(|job| job.as_ref().unwrap().row.job).eq(failed));
}

/// Jobs are found by their key in each state, also when they hold it no more.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_list_by_key_has_ended_jobs_too() {
    for client in [testing::client(&["q"]).await.unwrap(), Bench::new().await.client] {
        let mut expected = Vec::new();
        for (number, state) in
            [(0, JobState::Completed), (1, JobState::Failed), (2, JobState::Retryable)]
        {
            expected.push((state, client.enqueue(job("q", "a", number).key("7")).await.unwrap()));
            for other in [
                job("q", "a", number).key("8"),
                job("q", "b", number).key("7"),
                job("q", "a", number),
            ] {
                client.enqueue(other).await.unwrap();
            }
            drain(&client, "q").await;
        }
        let keyed = Selection::all().kind("a").key("7");
        for (state, job) in expected {
            let rows = rows_of(client.jobs(keyed.clone().state(state)).list(9)).await;
            assert!(rows.iter().map(|row| row.job).eq([job]), "{state}: {rows:?}");
        }
    }
}

/// The view `live_jobs` has the jobs that the lists of the library have.
#[tokio::test]
#[ignore = "slow tier"]
async fn live_jobs_has_each_job_that_has_not_ended() {
    let bench = Bench::new().await;
    bench.client.declare_queue("r", 1).await.unwrap();
    fill(&bench.client).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let new = bench.enqueue(3).await;
    bench.client.cancel_waiting(new[1]).await.unwrap();
    let claimed = bench.claim(4).await;
    bench
        .finish(vec![
            Finished::completed(&claimed[0]),
            Finished::failed_for_good(&claimed[2], b"no"),
        ])
        .await;
    let mut listed = Vec::new();
    for state in [JobState::Available, JobState::Scheduled, JobState::Retryable, JobState::Running]
    {
        let rows = rows_of(bench.client.jobs(Selection::all().state(state)).list(1_000)).await;
        assert!(!rows.is_empty(), "{state}");
        listed.extend(
            rows.into_iter().map(|r| (r.job.0, state.to_string(), r.queue, r.kind, r.attempt.0)),
        );
    }
    listed.sort();
    let read =
        bench.spelled("select job_id, state, queue, kind, attempt from S.live_jobs order by 1");
    let rows = bench.sql.query(&read, &[]).await.unwrap();
    let viewed: Vec<_> =
        rows.iter().map(|r| (r.get(0), r.get(1), r.get(2), r.get(3), r.get(4))).collect();
    assert_eq!(listed, viewed);
}

/// The server refuses changes by the client of a read-only page, though its role may make them.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_read_only_client_changes_nothing() {
    let bench = Bench::new().await;
    let (jobs, reader) = (bench.enqueue(1).await, bench.client.read_only());
    let refused = reader.cancel_waiting(jobs[0]).await.unwrap_err();
    assert!(format!("{refused:#}").contains("read-only transaction"), "{refused:#}");
    assert_eq!(reader.counts("q").await.unwrap().available, 1);
    assert_eq!(bench.client.cancel_waiting(jobs[0]).await.unwrap(), CancelOutcome::Cancelled);
}

mod slow {
    use super::*;

    /// A worker that claims as fast as jobs are cancelled doesn't stay ahead of the cancel: the two meet in the middle.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_cancel_does_not_trail_a_worker() {
        let bench = Bench::new().await;
        // Four pages, after each of which the worker claims a page.
        let ids = bench.enqueue(40_000).await;
        let claims = |_, total: Option<u64>| {
            if total.is_none() {
                return;
            }
            let runtime = tokio::runtime::Handle::current();
            for _ in 0..10 {
                tokio::task::block_in_place(|| runtime.block_on(bench.claim(1_000)));
            }
        };
        let cancel = bench.client.jobs(Selection::all().state(JobState::Available)).cancel(HOUR);
        let done = cancel.on_progress(claims).await.unwrap();
        assert_eq!((done.count(Effect::MayRun), done.changed()), (20_000, 20_000));
        assert_eq!(done.sample(Effect::MayRun)[0].state(), Some(JobState::Running));
        assert_eq!(done.sample(Effect::Changed)[0].job, ids[20_000]);
    }

    /// H12: many jobs are cancelled by few rows of evidence, in two slots, and with those that have moved, wait for a time, or
    /// are too large for one transaction. Jobs between them are claimed as before.
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn many_cancels_write_few_rows_of_evidence() {
        let bench = Bench::new().await;
        let client = &bench.client;
        let mixed = |n: u64| job("q", if n % 100 == 7 { "b" } else { "a" }, n);
        client.enqueue_many((0..1_500).map(mixed)).await.unwrap();
        let claimed = bench.claim(3).await;
        bench
            .finish(claimed.iter().map(|job| Finished::failed_for_good(job, b"no")).collect())
            .await;
        client.rotate(Ring::Queue).await.unwrap();
        client.retry_failed_by_queue("q").await.unwrap();
        client.enqueue_many((0..1_000).map(mixed)).await.unwrap();
        client.enqueue_many((0..150).map(|n| job("q", "a", n).run_in(HOUR))).await.unwrap();
        let large = "select S.enqueue('q', 'a', to_jsonb(t.text))
                   from generate_series(1, 20), (select string_agg(md5(n::text), '') as text from generate_series(1, 32000) n) t";
        bench.execute(large).await;
        let done = client.jobs(Selection::all().kind("a")).cancel(HOUR).await.unwrap();
        assert_eq!(done.matched(), done.changed(), "{done}");
        let counts = client.counts("q").await.unwrap();
        assert_eq!(
            (done.changed(), counts.cancelled, counts.available, counts.scheduled),
            (2_645, 2_645, 25, 0)
        );
        // Two transactions for each slot, and another because one of them has more than 16 MB.
        assert_eq!(
            bench.number("select count(*) from S.ready_claim_attempt_batches where n = 0").await,
            5
        );
        assert_eq!(bench.claim(100).await.len() + bench.claim(100).await.len(), 25);
        assert_eq!(client.rebuild_counts().await.unwrap().miscounts, []);
    }
}
