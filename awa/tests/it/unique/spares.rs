//! A producer that cannot get a `Started` or `InTurn` key stores a spare job instead of failing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use awa::tokio_postgres::Transaction;
use awa::{Access, Client, EnqueueOutcome, Job, JobId, Until, Worker};
use awa_model_tests::world::World;
use futures_util::future::join_all;

use crate::common::{Bench, as_role, connect_to, grant, job, make_role, wait};

const MODES: [(Until, &str); 2] = [(Until::Started, "started"), (Until::InTurn, "in_turn")];

fn refresh(key: &str, until: Until) -> Job {
    job(0).key(key).unique(until)
}

const WAYS: [&str; 5] = ["tracked", "alone", "single", "token", "sql"];

async fn enqueue(
    bench: &Bench,
    request: &Transaction<'_>,
    way: &str,
    mode: (Until, &str),
    token: &str,
) -> JobId {
    let client = &bench.client;
    let job = refresh("feed", mode.0);
    let call = bench.spelled("select job_id from S.enqueue_job('q', 'k', '0', 'feed', $1)");
    match way {
        "alone" => client.enqueue(job).await.unwrap(),
        "single" => client.enqueue(job).tx(request).await.unwrap(),
        "token" => client.enqueue_once(token, [job]).tx(request).await.unwrap()[0].id(),
        "tracked" => client.track(job).tx(request).await.unwrap().id(),
        _ => JobId(request.query_one(&call, &[&mode.1]).await.unwrap().get(0)),
    }
}

/// The first round meets a key without a row, and the second a key whose job has ended.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_slow_request_fails_no_other_and_spares_take_turns() {
    const ROLE: &str = "spare_producer";
    for (until, word) in MODES {
        let bench = Bench::new().await;
        make_role(&bench.sql, ROLE).await;
        grant(&bench.sql, &bench.schema, ROLE, Access::Producer).await;
        let mut slow = connect_to(&bench).await;
        let mut quick = awa::connect(as_role(&bench.url, ROLE)).await.unwrap();
        for (round, commits) in [("new", true), ("used", false)] {
            let upload = slow.transaction().await.unwrap();
            bench.client.enqueue(refresh("feed", until)).tx(&upload).await.unwrap();
            let mut spares = BTreeSet::new();
            for way in WAYS {
                let request = quick.transaction().await.unwrap();
                let spare = enqueue(&bench, &request, way, (until, word), round).await;
                if way != "alone" {
                    assert_eq!(enqueue(&bench, &request, "sql", (until, word), round).await, spare);
                }
                request.commit().await.unwrap();
                spares.insert(spare);
            }
            assert_eq!(spares.len(), 1, "the requests share a spare");
            if commits { upload.commit().await } else { upload.rollback().await }.unwrap();

            let most = run_all(&bench.client, 1 + usize::from(commits)).await;
            assert!(most == 1 || until == Until::Started, "{most} ran at once");
        }
    }
}

/// The first request takes the key, and the second its twin.
#[tokio::test]
#[ignore = "slow tier"]
async fn each_open_request_has_one_job() {
    let bench = Bench::new().await;
    let mut connections = join_all((0..4).map(|_| connect_to(&bench))).await;
    let mut open = Vec::new();
    for (token, connection) in connections.iter_mut().enumerate() {
        let request = connection.transaction().await.unwrap();
        for way in ["tracked", "single", "token", "sql"] {
            enqueue(&bench, &request, way, MODES[1], &token.to_string()).await;
        }
        open.push(request);
    }
    for request in open {
        request.commit().await.unwrap();
    }
    assert_eq!(bench.client.counts("q").await.unwrap().available, 4);
    assert_eq!(run_all(&bench.client, 4).await, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_shared_spare_is_found_and_cancelled_by_its_key() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut slow = connect_to(&bench).await;
    for (until, _) in MODES {
        for commits in [true, false] {
            let upload = slow.transaction().await.unwrap();
            let holder = client.enqueue(refresh("feed", until)).tx(&upload).await.unwrap();
            let spare = client.enqueue(refresh("feed", until)).await.unwrap();
            if commits { upload.commit().await } else { upload.rollback().await }.unwrap();

            let expected = Some(if commits { holder } else { spare });
            assert_eq!(client.find_by_key("k", "feed").await.unwrap(), expected);
            let cancelled = client.cancel_by_key("k", "feed", Duration::ZERO).await.unwrap();
            assert_eq!(cancelled.map(|(job, _)| job), expected);
            assert_eq!(client.counts("q").await.unwrap().available, 0);
        }
    }
}

/// The first request takes the key and the second its twin, so the other spares hold nothing.
#[tokio::test]
#[ignore = "slow tier"]
async fn cancelling_by_key_leaves_no_spare() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut connections = join_all((0..4).map(|_| connect_to(&bench))).await;
    for ((until, _), rolled_back) in MODES.into_iter().zip([0, 2]) {
        let mut open = Vec::new();
        for connection in &mut connections {
            let request = connection.transaction().await.unwrap();
            client.enqueue(refresh("feed", until)).tx(&request).await.unwrap();
            open.push(request);
        }
        for (place, request) in open.into_iter().enumerate() {
            if place < rolled_back { request.rollback().await } else { request.commit().await }
                .unwrap();
        }
        assert!(client.cancel_by_key("k", "feed", Duration::ZERO).await.unwrap().is_some());
        assert_eq!(client.counts("q").await.unwrap().available, 0, "{until:?}");
    }
}

/// Runs that many jobs, and returns the most that ran at once.
async fn run_all(client: &Client, jobs: usize) -> usize {
    let counters = Arc::new([0; 3].map(AtomicUsize::new));
    let shared = Arc::clone(&counters);
    let handler = move |_, _: i64| {
        let counters = Arc::clone(&shared);
        async move {
            let [running, most, done] = &*counters;
            most.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            tokio::time::sleep(Duration::from_millis(10)).await;
            running.fetch_sub(1, Ordering::SeqCst);
            done.fetch_add(1, Ordering::SeqCst);
            Ok(())
        }
    };
    let worker = Worker::new(client.clone()).queue("q", 2).handler_of("k", handler);
    let working = worker.start().await.unwrap();
    let [_, most, done] = &*counters;
    wait::until("every job has run", async || done.load(Ordering::SeqCst) == jobs).await;
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    most.load(Ordering::SeqCst)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn requests_take_two_keys_in_opposite_orders() {
    let bench = Bench::new().await;
    for _ in ["new keys", "used keys"] {
        let barrier = tokio::sync::Barrier::new(2);
        let request = async |keys: [&str; 2]| {
            let mut connection = connect_to(&bench).await;
            let transaction = connection.transaction().await.unwrap();
            for key in keys {
                bench.client.enqueue(refresh(key, Until::Started)).tx(&transaction).await.unwrap();
                barrier.wait().await;
            }
            transaction.commit().await.unwrap();
        };
        join_all([request(["news", "tags"]), request(["tags", "news"])]).await;
        let again = ["news", "tags"].map(|key| refresh(key, Until::Started));
        let again = bench.client.enqueue_keyed(again).await.unwrap();
        assert!(matches!(again[..], [EnqueueOutcome::Exists(_), EnqueueOutcome::Exists(_)]));
        assert_eq!(bench.client.counts("q").await.unwrap().available, 4);
        bench.complete(4).await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_the_busy_keys_of_a_large_call_get_spares() {
    let bench = Bench::new().await;
    let job = |key: i32| refresh(&key.to_string(), Until::Started);
    let mut connection = connect_to(&bench).await;
    let rival = connection.transaction().await.unwrap();
    let taken = [7, 500].into_iter().chain(2_000..2_100);
    bench.client.enqueue_many(taken.map(job)).tx(&rival).await.unwrap();

    bench.client.enqueue_many((0..1_000).map(job)).await.unwrap();
    // As with any holder, an untracked spare cannot be tracked.
    let error = bench.client.track(job(7)).await.unwrap_err();
    assert!(matches!(error.as_user_error(), Some(awa::UserError::UntrackedHolder { .. })));
    let by_sql = "select S.enqueue_job('q', 'k', '0', n::text, 'started') from generate_series(1950, 2049) n";
    bench.execute(by_sql).await;
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1_100);
    let holders = "select count(*) from S.job_keys k join S.ready_entries r using (job_id) where r.unique_key = k.key";
    assert_eq!(bench.number(holders).await, 998 + 50);
}

#[tokio::test(start_paused = true)]
async fn in_memory_only_a_slow_request_causes_a_spare() {
    let memory = awa::testing::driver(World::default());
    let client = Client::with_driver(memory.clone(), "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    for (key, ms, is_spare) in [("quick", 50, false), ("slow", 60_000, true)] {
        let job = || refresh(key, Until::InTurn);
        let mut request = memory.transaction().await;
        let holder = client.enqueue(job()).tx(&mut request).await.unwrap();
        let (second, ()) = tokio::join!(client.enqueue(job()), async {
            tokio::time::sleep(Duration::from_millis(ms)).await;
            request.commit().unwrap();
        });
        assert_eq!(second.unwrap() != holder, is_spare);
        assert_eq!(client.enqueue(job()).await.unwrap(), holder);
    }
}
