//! H65: clients that stall within a statement, where no timeout of the server applies. The proxy
//! reaches the server over its Unix socket.

use std::time::Duration;

use awa::{Client, ClientOptions, Job};
use awa_core::Ring;
use awa_core::ask::{LoadJob, LockRing};
use awa_core::ops::{PruneOutcome, RotateOutcome};
use awa_devpg::PgBouncer;
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::Flow::Stall;

use crate::common::faults::{Faulty, soon};
use crate::common::{self, Bench, job};

/// A client that takes others for frozen after three seconds.
async fn hasty(url: &str) -> Client {
    let answer_within = Duration::from_millis(500);
    let options = ClientOptions { answer_within, ..ClientOptions::default() };
    Client::connect_with(url, common::SCHEMA, options).await.unwrap()
}

/// A client that never gives up its own connection during a test.
async fn patient(url: &str, behind_pooler: bool) -> Client {
    let answer_within = common::WAIT_MAX * 4;
    let options = ClientOptions { answer_within, behind_pooler, ..ClientOptions::default() };
    Client::connect_with(url, common::SCHEMA, options).await.unwrap()
}

async fn stalled(bench: &Bench, wait_event: &str, sessions: i64) {
    let query = format!(
        "select count(*) from pg_stat_activity
          where datname = current_database() and state = 'active' and wait_event = '{wait_event}'"
    );
    bench.until(&query, |n| n == sessions).await;
}

/// Leaves a sealed slot with one completed job that is larger than the buffers of a socket.
async fn seal_large_job(bench: &Bench) -> awa::JobId {
    let id = bench.client.enqueue(Job::new("k", &"x".repeat(4 << 20)).queue("q")).await.unwrap();
    bench.complete(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    id
}

async fn prunes_eventually(client: &Client) {
    soon("a prune", async {
        while !matches!(client.prune_oldest(Duration::ZERO).await, Ok(PruneOutcome::Pruned { .. }))
        {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_rotation_ends_a_client_that_stalls_with_the_ring_lock() {
    let faulty = Faulty::new().await;
    let client = patient(&faulty.url, true).await;
    // The server has parsed the second statement, and waits for its parameters.
    faulty.proxy.on(ToServer, |m| m.tag() == 'B' && m.transaction_ran("for update"), Stall);
    let steps = (LockRing { ring: Ring::Queue }, LoadJob { job: awa::JobId(1) });
    let frozen = tokio::spawn(async move { client.run(steps).await.map(drop) });
    stalled(&faulty.bench, "ClientRead", 1).await;
    let holds = "select count(*) from pg_locks where mode = 'RowShareLock'
                    and relation = 'S.queue_ring_state'::regclass";
    assert_eq!(faulty.bench.number(holds).await, 1);
    let rotated = soon("a rotation", hasty(&faulty.bench.url).await.rotate(Ring::Queue)).await;
    assert!(matches!(rotated.unwrap(), RotateOutcome::Rotated { .. }));
    frozen.abort();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_prune_ends_a_stalled_reader_of_its_own_kind_only() {
    let faulty = Faulty::new().await;
    let bench = &faulty.bench;
    let id = seal_large_job(bench).await;
    let client = patient(&faulty.url, false).await;
    let report = awa::connect(format!("{} application_name=report", faulty.url)).await.unwrap();
    let query = bench.spelled("select repeat('x', 4 << 20) from S.queue_lanes");
    faulty.proxy.on(ToClient, |m| m.tag() == 'T' && m.transaction_ran("repeat('x'"), Stall);
    let other = tokio::spawn(async move { report.simple_query(&query).await.map(drop) });
    stalled(bench, "ClientWrite", 1).await;
    faulty.proxy.on(ToClient, |m| m.tag() == '2' && m.transaction_ran("ready_entries"), Stall);
    let frozen = tokio::spawn(async move { client.load(id).await.map(drop) });
    stalled(bench, "ClientWrite", 2).await;

    prunes_eventually(&hasty(&bench.url).await).await;
    let left = "select application_name from pg_stat_activity
                 where datname = current_database() and wait_event = 'ClientWrite'";
    assert_eq!(bench.texts(left).await, ["report"]);
    frozen.abort();
    other.abort();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_slow_reader_that_blocks_nobody_is_left_alone() {
    let faulty = Faulty::new().await;
    let bench = &faulty.bench;
    let id = seal_large_job(bench).await;
    let client = patient(&faulty.url, false).await;
    faulty.proxy.on(ToClient, |m| m.tag() == '2' && m.transaction_ran("ready_entries"), Stall);
    let slow = tokio::spawn(async move { client.load(id).await.map(drop) });
    let aged = |seconds: u32| {
        format!(
            "select count(*) from pg_stat_activity where datname = current_database()
                and wait_event in ('ClientWrite', 'transactionid') and query_start < now() - interval '{seconds} s'"
        )
    };
    stalled(bench, "ClientWrite", 1).await;

    // A rotation waits for something else, and looks for stalled clients meanwhile.
    let other = common::connect_to(bench).await;
    other
        .batch_execute(&bench.spelled("begin; select from S.queue_ring_state for update"))
        .await
        .unwrap();
    let rotating = hasty(&bench.url).await;
    let rotation = tokio::spawn(async move { rotating.rotate(Ring::Queue).await });
    bench.until(&aged(6), |n| n > 0).await;
    other.batch_execute("rollback").await.unwrap();
    soon("the rotation", rotation).await.unwrap().unwrap();
    stalled(bench, "ClientWrite", 1).await;
    slow.abort();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_prune_ends_a_stalled_copy() {
    let faulty = Faulty::new().await;
    let bench = &faulty.bench;
    let client = patient(&faulty.url, false).await;
    faulty.proxy.on(ToServer, |m| m.tag() == 'd', Stall);
    let frozen = tokio::spawn(async move { client.copy(vec![job(1), job(2)]).await });
    bench.until("select count(*) from pg_stat_progress_copy", |n| n == 1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    prunes_eventually(&hasty(&bench.url).await).await;
    assert_eq!(bench.rows("ready_entries").await, 0);
    frozen.abort();
}

mod pgbouncer {
    use super::*;

    /// The reader is frozen as a stopped process is: nothing drives its connection.
    #[test]
    #[ignore = "needs PgBouncer"]
    fn a_prune_ends_a_reader_that_is_frozen_behind_the_pooler() {
        let others = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let frozen = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let bench = others.block_on(Bench::new());
        let id = others.block_on(seal_large_job(&bench));
        let pooler = PgBouncer::start(common::exclusive(), 4).unwrap();
        let url = common::of_database(&pooler.url(), &bench.database());
        let client = frozen.block_on(patient(&url, false));
        others.block_on(bench.execute("begin; lock table S.ready_entries"));
        let observer = others.block_on(common::connect_to(&bench));
        let waits = others.spawn(async move {
            let waits = "select from pg_locks where not granted and locktype = 'relation'";
            while observer.query(waits, &[]).await.unwrap().is_empty() {
                common::pause().await;
            }
        });
        let mut loading = Box::pin(client.load(id));
        frozen.block_on(async {
            tokio::select! {
                loaded = &mut loading => panic!("the table is locked: {:?}", loaded.map(drop)),
                waits = waits => waits.unwrap(),
            }
        });
        others.block_on(async {
            bench.execute("commit").await;
            stalled(&bench, "ClientWrite", 1).await;
            prunes_eventually(&hasty(&url).await).await;
        });
    }
}
