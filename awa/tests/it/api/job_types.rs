//! Job types and their handlers: settings, earlier kinds, shared state, layers, and the errors that handlers return.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context;
use awa::{Attempt, Failure, Job, JobArgs, JobState, State, Until, UserError, Worker};
use serde::{Deserialize, Serialize};

use crate::common::Bench;
use crate::common::faults::soon;

#[derive(Clone, Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card", alias = "charge", alias = "bill")]
#[job(queue = "q", priority = 1, max_attempts = 3, key = "order-{order} {{of {customer:?}}}")]
#[job(deadline = Duration::from_secs(3600), backoff = |failed| Duration::from_secs(1000) * failed)]
struct ChargeCard {
    order: u64,
    customer: String,
}

/// A tuple, whose fields have numbers.
#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "index", queue = "q", key = "{1}-{0}", unique = Until::Forever)]
struct Index(u64, String);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "plain", queue = "q")]
struct Plain {
    how: String,
}

/// Says what the handlers of a test did.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    fn add(&self, text: impl Into<String>) {
        self.0.lock().unwrap().push(text.into());
    }
}

fn card(order: u64) -> ChargeCard {
    ChargeCard { order, customer: "ada".into() }
}

/// Each setting reaches the stored job, and a job may change it.
#[tokio::test]
async fn a_job_type_knows_its_settings() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let first = client.enqueue(card(17)).await.unwrap();
    let again = client.enqueue(Job::from(card(17)).priority(4)).await.unwrap();
    assert_eq!(first, again, "it has the key");
    assert_eq!(
        client.find_by_key("charge_card", "order-17 {of \"ada\"}").await.unwrap(),
        Some(first)
    );
    let row = client.load(first).await.unwrap().unwrap();
    assert_eq!((row.kind.as_str(), row.queue.as_str(), row.max_attempts), ("charge_card", "q", 3));
    assert_eq!(
        (row.priority.0, row.payload),
        (1, None),
        "a type's deadline is its worker's to know"
    );

    let index = client.enqueue_many([Index(7, "a".into()), Index(8, "a".into())]).await.unwrap();
    assert_eq!(client.find_by_key("index", "a-8").await.unwrap(), Some(index[1]));

    let refused = client.enqueue(card(18).job().priority(9).tag("")).await.unwrap_err();
    assert!(
        matches!(refused.as_user_error(), Some(UserError::OutOfRange { .. })),
        "the first: {refused}"
    );
}

/// A transaction has the job only if it commits, whatever client library it is of.
#[tokio::test]
async fn a_job_is_a_part_of_the_transaction_that_it_is_handed() {
    let mut bench = Bench::new().await;
    let rolled_back = bench.sql.transaction().await.unwrap();
    bench.client.enqueue(card(1)).tx(&rolled_back).await.unwrap();
    rolled_back.rollback().await.unwrap();
    let committed = bench.sql.transaction().await.unwrap();
    let job = bench.client.enqueue(card(1)).tx(&committed).await.unwrap();
    committed.commit().await.unwrap();
    assert_eq!(
        bench.client.find_by_key("charge_card", "order-1 {of \"ada\"}").await.unwrap(),
        Some(job)
    );
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);
}

async fn charge(State(log): State<Log>, attempt: Attempt, card: ChargeCard) -> anyhow::Result<()> {
    log.add(format!("{} {}", attempt.kind(), card.order));
    let left = attempt.deadline().unwrap() - tokio::time::Instant::now();
    assert!(left > Duration::from_secs(1800), "the type's limit is longer than the worker's");
    if card.order == 3 { Err(anyhow::anyhow!("no money")).context("charge") } else { Ok(()) }
}

async fn plain(log: State<Log>, plain: Plain) -> anyhow::Result<()> {
    log.0.add(&plain.how);
    let check = || match plain.how.as_str() {
        "permanent" => anyhow::bail!(Failure::permanent("no address").into_error()),
        how => anyhow::bail!("how? {how}"),
    };
    check().context("send")
}

/// A handler takes jobs of earlier kinds, and an error may say in any depth how the attempt ends.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_handler_is_a_function_of_its_job_type() {
    let bench = Bench::new().await;
    let (client, log) = (&bench.client, Log::default());
    let layered = log.clone();
    let around = |name: &'static str| {
        let log = layered.clone();
        move |attempt: Attempt, next: awa::Next| {
            let log = log.clone();
            async move {
                if attempt.kind() != "plain" {
                    return next.run(attempt).await;
                }
                log.add(format!("{name} begins"));
                let ended = next.run(attempt).await;
                log.add(format!("{name}: {}", ended.is_err()));
                ended
            }
        }
    };
    let worker = Worker::new(client.clone())
        .queue("q", 1)
        .handler(charge)
        .handler(plain)
        .layer(around("outer"))
        .layer(around("inner"))
        .state(log.clone())
        .start()
        .await
        .unwrap();
    let old = |kind: &str, order| Job::new(kind, &card(order)).queue("q");
    let cards = [Job::from(card(1)), old("charge", 2), old("bill", 3)];
    let cards = client.enqueue_many(cards).await.unwrap();
    let plain = ["permanent", "other"].map(|how| Plain { how: how.to_owned() });
    let plain = client.enqueue_many(plain).await.unwrap();
    let mut stats = worker.watch();
    soon("all ends", stats.wait_for(|s| s.completed + s.failed == 5)).await.unwrap();
    worker.shutdown(Duration::from_secs(5)).await.unwrap();

    let mut rows = vec![];
    for job in cards.into_iter().chain(plain) {
        let row = client.load(job).await.unwrap().unwrap();
        rows.push((row.state, row.payload.unwrap_or_default(), row.run_at));
    }
    let states: Vec<_> = rows.iter().map(|row| row.0).collect();
    let (done, again, failed) = (JobState::Completed, JobState::Retryable, JobState::Failed);
    assert_eq!(states, [done, done, again, failed, again]);
    assert!(rows[2].1.contains("charge: no money"), "{}", rows[2].1);
    assert!(rows[3].1.contains("send: no address"), "{}", rows[3].1);
    let now = client.database_time().await.unwrap();
    let waits = |row: usize| rows[row].2.unix_us() - now.unix_us();
    assert!(waits(2) > 900_000_000 && waits(4) < 900_000_000, "a type has its own backoff");

    let mut log = log.0.lock().unwrap().clone();
    // Jobs of two priorities may come in either order.
    log.sort_by_key(|line| !line.contains("charge") && !line.contains("bill"));
    let layers = |how| ["outer begins", "inner begins", how, "inner: true", "outer: true"];
    let expected = ["charge_card 1", "charge 2", "bill 3"].into_iter();
    assert_eq!(log, expected.chain(layers("permanent")).chain(layers("other")).collect::<Vec<_>>());
}

/// A worker that would fail at its first job doesn't start.
#[tokio::test]
async fn a_state_that_is_missing_is_told_at_the_start() {
    let bench = Bench::new().await;
    let worker = || Worker::new(bench.client.clone()).queue("q", 1).handler(plain);
    let refused = worker().state(String::new()).start().await.map(drop).unwrap_err();
    assert!(matches!(refused.as_user_error(), Some(UserError::NoState { .. })), "{refused}");
    let refused = worker().state(Log::default()).state(Log::default()).start().await.map(drop);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("Log\" is given twice"), "{refused}");
}
