//! Runs a service's workflow under random failures, repairs and prunes.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, ensure};
use awa::admin::Selection;
use awa::engine::{Ring, rules::Floor};
use awa::testing::{self, World};
use awa::{Attempt, Client, Failure, Job, Worker};

const DAY: Duration = Duration::from_secs(24 * 3600);
const RETENTION: Duration = Duration::from_secs(2 * 24 * 3600);
const ORDERS: u64 = 4;

type Shipped = Arc<Mutex<BTreeSet<u64>>>;

#[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
#[job(kind = "order")]
struct Order {
    id: u64,
}

/// Sleeps for longer than the retention, so a repair may need a label whose failure has expired.
async fn fulfil(attempt: Attempt, order: u64, shipped: Shipped) -> Result<(), Failure> {
    let label = attempt.spawn_job::<()>("label", Job::new("label", &order)).await?;
    attempt.sleep("pick", 4 * DAY).await?;
    label.result().await?;
    shipped.lock().unwrap().insert(order);
    Ok(())
}

async fn print_label(is_jammed: bool) -> Result<(), Failure> {
    if is_jammed { Err(Failure::permanent("the printer is jammed")) } else { Ok(()) }
}

/// A coin toss that is repeatable for each seed, day and event.
fn happens(seed: u64, day: u64, event: &str) -> bool {
    let mut hasher = DefaultHasher::new();
    (seed, day, event).hash(&mut hasher);
    hasher.finish() > u64::MAX / 2
}

async fn run(seed: u64) -> anyhow::Result<()> {
    let mut world = World::default();
    world.record_history(Floor::new(RETENTION.into()));
    let database = testing::driver(world);
    let check = || {
        database
            .with_world(|world| world.check_invariants().and(world.check_safety()))
            .map_err(anyhow::Error::msg)
    };
    let jobs = Client::with_driver(database.clone(), "awa").await?;
    jobs.declare_queue("default", 1).await?;
    let shipped = Shipped::default();

    for day in 0..14 {
        if day < ORDERS {
            jobs.enqueue(Order { id: day }).await?;
        }
        let is_jammed = day < 10 && happens(seed, day, "jam");
        let shipped = shipped.clone();
        let worker = Worker::new(jobs.clone())
            .queue("default", 1)
            .workflow(move |attempt: Attempt, Order { id }| fulfil(attempt, id, shipped.clone()))
            .handler_of("label", move |_, _: u64| print_label(is_jammed));
        testing::drain(testing::disturb(worker, seed)).await?;
        check()?;
        if happens(seed, day, "prune") {
            jobs.rotate(Ring::Queue).await?;
            jobs.prune_oldest(RETENTION).await?;
            check()?;
        }
        // An operator repairs failed orders at least every other day.
        if day % 2 == 0 || happens(seed, day, "repair") {
            jobs.jobs(Selection::all().kind("order")).retry_downstream().await?;
            check()?;
        }
        testing::advance(&jobs, DAY).await?;
    }
    ensure!(shipped.lock().unwrap().iter().copied().eq(0..ORDERS), "shipped only {shipped:?}");
    Ok(())
}

#[tokio::test]
async fn every_order_ships_and_the_invariants_hold() -> anyhow::Result<()> {
    for seed in 0..8 {
        run(seed).await.with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}
