//! H17: a failover loses a heartbeat, and the worker keeps the lease that it granted.

use std::time::Duration;

use awa::testing::{self, Memory, World};
use awa::{Client, Job, Maintenance, MaintenanceService};
use awa_core::ask::{Beat, DeclareLease, FindLanes, FindSilent, ReadHistory};
use awa_core::ops::{Claim, InHistory, RescueSilent};
use awa_core::{QueueName, Span, Window, WorkerId, WorkerProcess};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const WORKER: WorkerId = WorkerId(7);

async fn beat(client: &Client) {
    let (host, version, queues, kinds) = ("web".to_owned(), "1".to_owned(), vec![], vec![]);
    let process = WorkerProcess { worker: WORKER, host, process: 1, version, queues, kinds };
    client.run(Beat { process }).await.unwrap().unwrap();
}

async fn claim(client: &Client) {
    client.enqueue(Job::new("k", &())).await.unwrap();
    let lanes = client.run(FindLanes { queue: QueueName::new("default").unwrap() }).await;
    for lane in lanes.unwrap().unwrap() {
        let claim = Claim::new(lane.lane, Window::default(), 1, 1000, None).unwrap();
        client.run(claim.by(WORKER)).await.unwrap().unwrap();
    }
}

/// A database in which [`WORKER`] runs one job.
async fn working() -> (Memory, Client) {
    let memory = testing::driver(World::default());
    let client = Client::with_driver(memory.clone(), "awa").await.unwrap();
    client.declare_queue("default", 1).await.unwrap();
    beat(&client).await;
    claim(&client).await;
    (memory, client)
}

async fn lose_a_heartbeat(memory: &Memory, client: &Client) {
    let standby = memory.with_world(|world| world.clone());
    beat(client).await;
    memory.fail_over(&standby);
}

async fn running(client: &Client) -> i64 {
    client.counts("default").await.unwrap().running
}

/// Before 20 s the heartbeat extends the lease of the old claim. Later it begins another lease, under which the worker
/// claims again.
#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn the_leader_waits_for_the_lease_of_a_lost_heartbeat() {
    for silent_for in 10..30 {
        let (memory, client) = working().await;
        let leader = MaintenanceService::start(client.clone(), Maintenance::default());
        sleep(SECOND * silent_for + SECOND / 2).await;
        lose_a_heartbeat(&memory, &client).await;
        if silent_for >= 20 {
            claim(&client).await;
        }
        sleep(20 * SECOND).await;
        assert_eq!(leader.stats().rescued, 0, "the heartbeat came after {silent_for} s");
        sleep(25 * SECOND).await;
        assert_eq!(running(&client).await, 0, "the heartbeat came after {silent_for} s");
        leader.shutdown().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failover_between_the_watch_and_the_rescue_stops_the_rescue() {
    let (memory, client) = working().await;
    sleep(40 * SECOND).await;
    let look = (FindSilent { after: Span::from_secs(30) }, ReadHistory { creates: true });
    let (silent, before) = client.run(look.clone()).await.unwrap().unwrap();
    lose_a_heartbeat(&memory, &client).await;
    let (_, after) = client.run(look).await.unwrap().unwrap();
    for (history, left) in [(before, 1), (after, 0)] {
        let rescue = RescueSilent::new(silent[0].clone(), 1).unwrap();
        client.run(InHistory::new(history, rescue)).await.unwrap().unwrap();
        assert_eq!(running(&client).await, left);
    }
}

/// The worker has stopped sending heartbeats, and may run its job for the whole declared lease.
#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn the_leader_and_a_forced_cancellation_wait_for_a_declared_lease() {
    let declare = DeclareLease { worker: WORKER, lease: Span::from_secs(90) };
    for loses_a_heartbeat in [false, true] {
        let (memory, client) = working().await;
        client.run(declare.clone()).await.unwrap().unwrap();
        let leader = MaintenanceService::start(client.clone(), Maintenance::default());
        if loses_a_heartbeat {
            sleep(80 * SECOND).await;
            lose_a_heartbeat(&memory, &client).await;
        }
        sleep(90 * SECOND).await;
        assert_eq!(running(&client).await, 1);
        assert_eq!(client.workers().await.unwrap()[0].is_silent, loses_a_heartbeat);
        sleep(25 * SECOND).await;
        assert_eq!(running(&client).await, 0);
        leader.shutdown().await;
    }

    let (_, client) = working().await;
    client.run(declare).await.unwrap().unwrap();
    let (job, asked) = (awa::JobId(1), tokio::time::Instant::now());
    let outcomes = client.cancel(&[job], Duration::ZERO).await.unwrap();
    assert_eq!(outcomes[&job], awa::CancelOutcome::Forced);
    assert!(asked.elapsed() > 90 * SECOND, "the paused clock has passed the lease");
}
