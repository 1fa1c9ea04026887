//! A paused queue that grows beside a busy one, while the shipped leader turns the ring.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use awa::engine::{Ring, limits};
use awa::{Client, Maintenance, MaintenanceService};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::SCENARIO;
use crate::contender::{Contender, Ours, queue_name};
use crate::lab::{Place, connect};
use crate::meter::Cost;
use crate::report::{Sample, Spread};
use crate::scenario::Bench;
use crate::scenario::history::{Ending, interleave};
use crate::target::Target;

const CASE: &str = "a paused queue";
const EXCESS: &str = "peak size above nominal, × backlog";
const ROTATIONS: i64 = 100;
/// Makes the open slot due. The leader reads the slots' times from the database.
const TWO_HOURS_PASS: &str = "update awa.queue_ring_slots
    set opened_at = opened_at - interval '121 minutes', sealed_at = sealed_at - interval '121 minutes'";
/// A round ends without a rotation if the leader has done nothing for longer than its pauses last.
const PATIENCE: Duration = Duration::from_secs(12);
const PAUSED: usize = 1;

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {CASE}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let ours = Ours::install(&place, 2).await?;
    let (client, mut busy) = (ours.client().await?, Ending::of(&ours, 1).await?);
    client.pause(Some(&queue_name(PAUSED)), "bench", "an outage", None).await?;
    let leader = MaintenanceService::start(ours.client().await?, Maintenance::default());
    let (longest_wait_us, mut reader) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    reader.spawn(read(place.url.clone(), Arc::clone(&longest_wait_us)));

    let (each, begun) = ((bench.jobs / 10).max(1), Instant::now());
    let (mut rounds, mut round_bytes, mut excess) = (0, 0, 0.0_f64);
    let (mut waits_without_move, mut waits_with_move) = (Vec::new(), Vec::new());
    while generation(&client).await? <= ROTATIONS {
        bench.say(format!("{SCENARIO}: {CASE}: round {rounds}"));
        ensure!(rounds < 3 * ROTATIONS, "the ring has stopped turning");
        let moved = leader.stats().carried_waiting_jobs;
        interleave(&client, 2, 2 * each).await?;
        busy.end(0, each, 0).await?;
        rounds += 1;
        let bytes = ring_bytes(&client).await?;
        if rounds == 1 {
            round_bytes = bytes;
        }
        // Each slot is meant to hold one round, of which the paused queue has just under half.
        let nominal = round_bytes * i64::from(limits::QUEUE_SLOTS);
        excess = excess.max((bytes - nominal) as f64 / (rounds * round_bytes / 2) as f64);

        turn(&place, &client, &leader).await?;
        let has_moved = leader.stats().carried_waiting_jobs > moved;
        let waits = if has_moved { &mut waits_with_move } else { &mut waits_without_move };
        waits.push(longest_wait_us.swap(0, Ordering::Relaxed) as f64 / 1e3);
    }
    let (backlog, moved) = (rounds as u64 * each, leader.stats().carried_waiting_jobs);
    ensure!(reader.try_join_next().is_none(), "the reader has failed");
    leader.shutdown().await;
    client.resume(Some(&queue_name(PAUSED))).await?;
    check_order(&ours, backlog).await?;

    let cost = Cost { jobs: backlog, seconds: begun.elapsed().as_secs_f64(), ..Cost::default() };
    let mut sample = Sample::new(SCENARIO, CASE, Ours::NAME, cost)
        .with("rounds", rounds as f64)
        .with("moves per job", moved as f64 / backlog as f64)
        .with(EXCESS, excess)
        .with_targets([Target::on_figure(EXCESS).at_most(3.0)]);
    for (name, waits) in [("no move", waits_without_move), ("a move", waits_with_move)] {
        if let Some(Spread { median, most, .. }) = Spread::of(waits) {
            sample = sample.with(&format!("{name}: median wait ms"), median);
            sample = sample.with(&format!("{name}: longest wait ms"), most);
        }
    }
    bench.take(sample);
    drop((reader, client, busy));
    bench.lab.clear(place).await
}

async fn generation(client: &Client) -> Result<i64> {
    Ok(client.ring(Ring::Queue).await?.current.generation.0)
}

async fn ring_bytes(client: &Client) -> Result<i64> {
    let (_, loads) = client.measure_ring(Ring::Queue, Duration::ZERO).await?;
    Ok(loads.iter().map(|load| load.bytes).sum())
}

/// Lets two hours pass, and waits for the leader's rotation.
async fn turn(place: &Place, client: &Client, leader: &MaintenanceService) -> Result<()> {
    let before = generation(client).await?;
    // This waits for a prune that is under way.
    place.sql.batch_execute(TWO_HOURS_PASS).await?;
    let (mut pruned, mut since) = (leader.stats().pruned, Instant::now());
    while generation(client).await? == before && since.elapsed() < PATIENCE {
        if leader.stats().pruned > pruned {
            (pruned, since) = (leader.stats().pruned, Instant::now());
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Keeps reading the ready rows of all slots, which waits for each exclusive lock.
async fn read(url: String, longest_wait_us: Arc<AtomicU64>) -> Result<()> {
    let reader = connect(&url).await?;
    loop {
        let asked = Instant::now();
        reader.batch_execute("begin; lock awa.ready_entries in access share mode; end").await?;
        longest_wait_us.fetch_max(asked.elapsed().as_micros() as u64, Ordering::Relaxed);
        sleep(Duration::from_millis(5)).await;
    }
}

/// Claims the paused queue's jobs. Ids ascend in the order of enqueuing.
async fn check_order(ours: &Ours, backlog: u64) -> Result<()> {
    let mut claimer = ours.claimers(PAUSED + 1).await?.swap_remove(PAUSED);
    let (mut claimed, mut last) = (0, None);
    loop {
        let jobs = claimer.claim_jobs(usize::from(limits::CLAIM_ROWS_MAX)).await?;
        if jobs.is_empty() {
            ensure!(claimed == backlog, "{claimed} of {backlog} jobs were claimed");
            return Ok(());
        }
        for job in jobs.iter().map(|job| job.receipt.job) {
            ensure!(last < Some(job), "job {job} comes after {last:?}");
            (claimed, last) = (claimed + 1, Some(job));
        }
    }
}
