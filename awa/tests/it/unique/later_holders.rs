//! A job that is due later yields its refresh key, and still runs.

use std::time::Duration;

use awa::EnqueueOutcome::{Exists, New};
use awa::tokio_postgres::Transaction;
use awa::{
    Attempt, Client, EnqueueOutcome, Failure, Job, JobId, Selection, Until, Worker, testing,
};
use awa_core::ask::AwaitProducers;
use awa_core::{Kind, Refusal};
use futures_util::future::join_all;

use crate::common::{Bench, connect_to, job};

const DAY: Duration = Duration::from_secs(86_400);
const NOW: Duration = Duration::ZERO;
const MODES: [Until; 2] = [Until::Started, Until::InTurn];

async fn in_each_mode(test: impl AsyncFn(&Client, Until)) {
    for until in MODES {
        test(&testing::client(&["q"]).await.unwrap(), until).await;
        test(&Bench::new().await.client, until).await;
    }
}

fn refresh(until: Until, delay: Duration) -> Job {
    job(0).key("feed").unique(until).run_in(delay)
}

async fn enqueue(client: &Client, job: Job) -> EnqueueOutcome {
    client.enqueue_keyed([job]).await.unwrap()[0]
}

async fn enqueue_in(client: &Client, transaction: &Transaction<'_>, job: Job) -> EnqueueOutcome {
    client.enqueue_keyed([job]).tx(transaction).await.unwrap()[0]
}

#[track_caller]
fn new(outcome: EnqueueOutcome) -> JobId {
    assert!(matches!(outcome, New(_)), "{outcome:?}");
    outcome.id()
}

async fn run(client: &Client) -> Vec<JobId> {
    let worker = Worker::new(client.clone()).queue("q", 1).fallback(|_: Attempt| async { Ok(()) });
    Box::pin(testing::drain(worker)).await.unwrap().iter().map(|row| row.job).collect()
}

#[tokio::test]
async fn tomorrows_job_absorbs_no_refresh_that_is_wanted_sooner() {
    in_each_mode(async |client, until| {
        let tomorrow = new(enqueue(client, refresh(until, DAY)).await);
        for delay in [DAY, 2 * DAY] {
            assert_eq!(enqueue(client, refresh(until, delay)).await, Exists(tomorrow));
        }
        let soon = client.track(refresh(until, DAY / 2)).await.unwrap().id();
        let now = new(client.enqueue_once("t", [job(1), refresh(until, NOW)]).await.unwrap()[1]);
        assert_eq!(enqueue(client, refresh(until, NOW)).await, Exists(now));
        assert_eq!(run(client).await[1..], [now]);
        testing::advance(client, DAY).await.unwrap();
        let mut later = run(client).await;
        later.sort();
        assert_eq!(later, [tomorrow, soon]);
    })
    .await;
}

#[tokio::test]
async fn one_call_stores_the_refresh_that_is_due_first() {
    in_each_mode(async |client, until| {
        let jobs = [DAY, NOW, NOW].map(|delay| refresh(until, delay));
        let all = client.enqueue_keyed(jobs).await.unwrap();
        let now = all[1].id();
        assert_eq!(all, [Exists(now), New(now), Exists(now)]);
        assert_eq!(run(client).await, [now]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn backoffs_dependants_and_other_modes_keep_their_keys() {
    in_each_mode(async |client, until| {
        let failing = new(enqueue(client, refresh(until, NOW)).await);
        let fail = |_: Attempt| async { Err(Failure::retry_after("busy", DAY)) };
        let worker = Worker::new(client.clone()).queue("q", 1).fallback(fail);
        Box::pin(testing::drain(worker)).await.unwrap();
        assert_eq!(enqueue(client, refresh(until, NOW)).await, Exists(failing));

        let parent = client.track(job(1).run_in(DAY)).await.unwrap();
        let keyed = |key, until| job(0).key(key).unique(until);
        let dependant = client.track(keyed("after", until).after([&parent])).await.unwrap().id();
        assert_eq!(enqueue(client, keyed("after", until)).await, Exists(dependant));

        let export = new(enqueue(client, keyed("done", Until::Done).run_in(DAY)).await);
        for until in [Until::Done, until] {
            assert_eq!(enqueue(client, keyed("done", until)).await, Exists(export));
        }
    })
    .await;
}

#[tokio::test]
async fn a_job_that_has_yielded_is_still_cancelled_by_its_key() {
    in_each_mode(async |client, until| {
        let other = client.enqueue(job(0).key("other").unique(until).run_in(DAY)).await.unwrap();
        for has_holder in [true, false] {
            let tomorrow = new(enqueue(client, refresh(until, DAY)).await);
            let now = new(enqueue(client, refresh(until, NOW)).await);
            if !has_holder {
                run(client).await;
            }
            let (first, _) = client.cancel_by_key("k", "feed", NOW).await.unwrap().unwrap();
            assert_eq!(first, if has_holder { now } else { tomorrow });
        }
        testing::advance(client, DAY).await.unwrap();
        assert_eq!(run(client).await, [other]);
    })
    .await;
}

#[tokio::test]
async fn a_later_holder_yields_to_sql() {
    let bench = Bench::new().await;
    for until in ["started", "in_turn"] {
        let call = async |run_at: &str| {
            let call =
                format!("S.enqueue_job('q', 'k', '0', '{until}', '{until}', run_at => {run_at})");
            bench.texts(&format!("select outcome from {call}")).await.remove(0)
        };
        let outcomes = [
            call("'2999-01-01 00:00:01'").await,
            call("'2999-01-01 00:00:00'").await,
            call("null").await,
            call("'2000-01-01'").await,
        ];
        assert_eq!(outcomes, ["new", "exists", "new", "exists"]);
    }
}

/// The first producer has the key locked, and the second its twin. Each of the others has only its own spare.
#[tokio::test]
#[ignore = "slow tier"]
async fn no_refresh_relies_on_a_takeover_that_may_roll_back_or_on_a_later_spare() {
    for until in MODES {
        let bench = Bench::new().await;
        let client = &bench.client;
        enqueue(client, refresh(until, 3 * DAY)).await;
        let mut connections = join_all((0..3).map(|_| connect_to(&bench))).await;
        let mut open = Vec::new();
        for connection in &mut connections {
            open.push(connection.transaction().await.unwrap());
        }
        new(enqueue_in(client, &open[0], refresh(until, NOW)).await);
        let spare = new(enqueue(client, refresh(until, 2 * DAY)).await);
        assert_eq!(enqueue(client, refresh(until, 2 * DAY)).await, Exists(spare));
        new(enqueue_in(client, &open[1], refresh(until, NOW)).await);

        let last = open.pop().unwrap();
        new(enqueue_in(client, &last, refresh(until, DAY)).await);
        let now = new(enqueue_in(client, &last, refresh(until, NOW)).await);
        assert_eq!(enqueue_in(client, &last, refresh(until, NOW)).await, Exists(now));
        last.commit().await.unwrap();
        for transaction in open {
            transaction.rollback().await.unwrap();
        }
        assert_eq!(run(client).await, [now]);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_new_holder_waits_for_producers_that_relied_on_the_old_one() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let tomorrow = new(enqueue(client, refresh(Until::Started, DAY)).await);
    let mut connection = connect_to(&bench).await;
    let relying = connection.transaction().await.unwrap();
    assert_eq!(enqueue_in(client, &relying, refresh(Until::Started, DAY)).await, Exists(tomorrow));
    let job = new(enqueue(client, refresh(Until::Started, NOW)).await);

    let key = awa::key_digest(&Kind::new("k").unwrap(), "feed");
    let start = async || client.run(AwaitProducers { key, job, wait_ms: 10 }).await.unwrap().err();
    assert_eq!(start().await, Some(Refusal::LockTimeout));
    relying.commit().await.unwrap();
    assert_eq!(start().await, None);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_old_holder_is_promoted_claimed_or_cancelled_during_a_takeover() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut connection = connect_to(&bench).await;
    for until in MODES {
        for fate in ["promoted", "completed", "cancelled"] {
            let old = new(enqueue(client, refresh(until, DAY)).await);
            let takeover = connection.transaction().await.unwrap();
            let now = new(enqueue_in(client, &takeover, refresh(until, NOW)).await);
            if fate == "cancelled" {
                client.cancel(&[old], NOW).await.unwrap();
            } else {
                client.jobs(Selection::ids([old])).reschedule(None).await.unwrap();
            }
            if fate == "completed" {
                bench.complete(1).await;
            }
            takeover.commit().await.unwrap();
            assert_eq!(enqueue(client, refresh(until, NOW)).await, Exists(now), "{fate}");
            let mut ran = run(client).await;
            ran.sort();
            assert_eq!(ran, if fate == "promoted" { vec![old, now] } else { vec![now] }, "{fate}");
        }
    }
}

/// The producer's search is interrupted after it has judged the holder, by a lock on a table that it reads next.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_holder_that_changes_during_the_search_absorbs_no_refresh() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut one = connect_to(&bench).await;
    let mut two = connect_to(&bench).await;
    let first = new(enqueue(client, refresh(Until::Started, NOW)).await);
    client.cancel(&[first], NOW).await.unwrap();

    let rival = one.transaction().await.unwrap();
    rival.batch_execute(&bench.spelled("lock table S.ready_entries")).await.unwrap();
    let producer = two.transaction().await.unwrap();
    let call = bench.spelled("select outcome from S.enqueue_job('q', 'k', '0', 'feed', 'started')");
    let plans_tomorrow = async {
        bench.blocked(1).await;
        let call = "select S.enqueue_job('q', 'k', '0', 'feed', 'started', run_at => '2999-01-01')";
        rival.batch_execute(&bench.spelled(call)).await.unwrap();
        rival.commit().await.unwrap();
    };
    let (row, ()) = tokio::join!(producer.query_one(&call, &[]), plans_tomorrow);
    assert_eq!(row.unwrap().get::<_, &str>(0), "new");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn racing_producers_all_get_a_job_that_is_due() {
    let bench = Bench::new().await;
    let client = &bench.client;
    for round in 0..10 {
        let keyed = || job(0).key(&round.to_string()).unique(Until::InTurn);
        let tomorrow = client.enqueue(keyed().run_in(DAY)).await.unwrap();
        let producers = join_all((0..4).map(|_| enqueue(client, keyed())));
        let cancel = async { client.cancel(&[tomorrow], NOW).await };
        let (outcomes, cancelled) = tokio::join!(producers, cancel);
        cancelled.unwrap();
        let ran = run(client).await;
        assert!(outcomes.iter().all(|it| ran.contains(&it.id())), "{outcomes:?}, {ran:?}");
    }
}
