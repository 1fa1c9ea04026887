//! Clients that vanish without a word while they hold locks: the server undoes what they began, and everybody else
//! goes on.

use std::time::Duration;

use awa::{Client, Job};
use awa_core::ops::Claim;
use awa_core::{Ring, Window, limits};
use awa_devpg::proxy::Flow::Swallow;
use awa_devpg::proxy::{Connections, Direction::ToClient, Direction::ToServer, Flow};

use crate::common;
use crate::common::faults::{Faulty, impatient, lost, soon};
use crate::common::stepwise::Stepwise;

/// The operations that take several turns, each with locks that others wait for.
const OPERATIONS: [&str; 6] = ["prune", "rollup", "rebuild", "cancel", "retry", "rotate"];

async fn operate(client: &Client, operation: &str, waiting: awa::JobId) -> Result<(), awa::Error> {
    match operation {
        "prune" => client.prune_oldest(Duration::from_secs(3600)).await.map(drop),
        "rollup" => client.rollup().await.map(drop),
        "rebuild" => client.rebuild_counts().await.map(drop),
        "cancel" => client.cancel_waiting(waiting).await.map(drop),
        "retry" => client.retry_failed_by_queue("q").await.map(drop),
        "rotate" => client.rotate(Ring::Queue).await.map(drop),
        other => panic!("{other}"),
    }
}

/// H65: a client vanishes between two turns of an operation, at the last moment before its COMMIT. Its server process
/// knows of nothing. The server undoes the transaction within seconds: then claims, counts and the same
/// operation go on.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn the_server_undoes_what_a_vanished_client_began() {
    let case = |operation: &'static str| async move {
        let faulty = Faulty::new().await;
        let bench = &faulty.bench;
        bench.fail(3).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
        let waiting = bench.enqueue(2).await[0];
        let before = bench.client.counts("q").await.unwrap();

        let client = faulty.client().await;
        // The first that changes something, and COMMIT, arrive at a server that nobody hears any more.
        // A cancellation first reads the job's requests, in a transaction of its own.
        let ran = if operation == "cancel" { "ready_tombstones" } else { "commit" };
        let commit = faulty.proxy.on(
            ToServer,
            move |m| m.sql().trim() == "commit" && m.transaction_ran(ran),
            Swallow,
        );
        let vanished = operate(&client, operation, waiting);
        let (result, ()) = soon(operation, async {
            tokio::join!(vanished, async {
                let idle = "select count(*) from pg_stat_activity where state like 'idle in transaction%' and datname = current_database()";
                // An operation is idle for moments between its turns, too: only from here on it stays so.
                soon("COMMIT", commit.fired()).await;
                bench.until(idle, |n| n > 0).await;
                // Nobody can tell the server that the client is gone.
                faulty.proxy.set(Connections::Open, ToServer, Swallow);
                faulty.proxy.set(Connections::Open, ToClient, Swallow);
                // Not `idle`: the session is active again while it runs statements that were sent before COMMIT.
                let open = "select count(*) from pg_stat_activity
                             where xact_start is not null and backend_type = 'client backend'
                               and datname = current_database() and pid <> pg_backend_pid()";
                bench.until(open, |n| n == 0).await;
            })
        })
        .await;
        lost(result);
        assert_eq!(bench.client.counts("q").await.unwrap(), before, "{operation}");
        soon("the same again", operate(&bench.client, operation, waiting)).await.unwrap();
        assert!(!soon("a claim", bench.claim(10)).await.is_empty(), "{operation}");
    };
    // Boxed, because six of these futures would overflow the stack of a debug build.
    futures_util::future::join_all(OPERATIONS.map(|operation| Box::pin(case(operation)))).await;
}

/// H65: a migration holds locks, too.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn the_server_undoes_what_a_vanished_migration_began() {
    let faulty = Faulty::new().await;
    faulty.proxy.on(ToServer, |m| m.sql().contains("create table"), Swallow);
    let url = faulty.url.clone();
    let vanished = tokio::spawn(async move { awa::migrate(&url, "other").await });
    let migrated = soon("another migration", async {
        let begun = "select count(*) from pg_locks l join pg_stat_activity a on a.pid = l.pid
                      where l.locktype = 'advisory' and l.granted and a.datname = current_database()";
        faulty.bench.until(begun, |n| n > 0).await;
        awa::migrate(&faulty.bench.url, "other").await
    });
    assert_eq!(migrated.await.unwrap().from, None);
    vanished.abort();
}

/// H65: a client stops reading in the middle of a claim's answer, which is larger than what the buffers between hold.
/// Its server process waits for it with the lane's lock, where no time limit of PostgreSQL's counts. The next worker
/// that wants the lane ends it, and gets its jobs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn a_client_that_stops_reading_loses_the_lane() {
    let faulty = Faulty::new().await;
    let bench = &faulty.bench;
    let large = "x".repeat(1 << 20);
    for _ in 0..20 {
        let job = Job::new("k", &large).queue("q");
        bench.client.enqueue(job).await.unwrap();
    }
    let client = faulty.client().await;
    let lane = bench.lane().await;
    let answers = faulty.proxy.on(
        ToClient,
        |m| m.tag() == 'D' && m.transaction_ran("lease_claim_batches"),
        Flow::Stall,
    );
    let claim = Claim::new(lane, Window::default(), 100, limits::CLAIM_BYTES_MAX, None).unwrap();
    let frozen = tokio::spawn(async move { client.run(claim).await.map(drop) });
    soon("the answer", answers.fired()).await;

    let other =
        Client::connect_with(bench.url.as_str(), common::SCHEMA, impatient()).await.unwrap();
    let worker = awa::Worker::new(other).queue("q", 32).maintenance(None);
    let worker = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let mut stats = worker.watch();
    soon("the jobs", stats.wait_for(|s| s.completed == 20)).await.unwrap();
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
    lost(soon("the frozen claim", frozen).await.unwrap());
}

/// H65: over TCP the server itself gives such a client up, also where nobody else wants the lane. The client is frozen
/// as a stopped process is: nothing drives its connection.
#[test]
#[ignore = "waits"]
fn a_client_that_stops_reading_over_tcp_is_given_up() {
    let options = awa_devpg::Options { tcp: true, ..awa_devpg::Options::default() };
    let server = awa_devpg::Server::acquire(&options).unwrap();
    let runtime = || tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let others = runtime();
    let bench = others.block_on(common::Bench::at(server.url(), "awa"));
    let large = "x".repeat(1 << 20);
    others.block_on(async {
        for _ in 0..20 {
            let job = Job::new("k", &large).queue("q");
            bench.client.enqueue(job).await.unwrap();
        }
    });
    let frozen = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let client = frozen.block_on(Client::connect(&server.tcp_url().unwrap(), "awa")).unwrap();
    let lane = others.block_on(bench.lane());
    let claim = || Claim::new(lane, Window::default(), 100, limits::CLAIM_BYTES_MAX, None).unwrap();
    let mut holder = others.block_on(Stepwise::begin(&bench, claim()));
    others.block_on(holder.until("ClaimReady"));
    let waits = others.spawn(waits_for(server.url().to_owned(), holder.pid()));
    // Its runtime runs until the server has all of the claim and waits for the lane, and then never again.
    let claiming = client.run(claim());
    let frozen_pid = frozen.block_on(async {
        tokio::select! {
            ended = claiming => panic!("the lane is taken: {:?}", ended.map(drop)),
            waits = waits => waits.unwrap(),
        }
    });
    others.block_on(async {
        let session = format!("select count(*) from pg_stat_activity where pid = {frozen_pid}");
        let writes = format!("{session} and wait_event = 'ClientWrite'");
        drop(holder);
        soon("the server waits", bench.until(&writes, |n| n == 1)).await;
        soon("the server gives up", bench.until(&session, |n| n == 0)).await;
        assert_eq!(bench.claim(100).await.len(), 20);
    });
}

/// Waits until a session waits for `pid`, and gives its process id.
async fn waits_for(url: String, pid: i32) -> i32 {
    let sql = awa::connect(&url).await.unwrap();
    let waits =
        format!("select pid from pg_stat_activity where {pid} = any (pg_blocking_pids(pid))");
    loop {
        if let Some(row) = sql.query(&waits, &[]).await.unwrap().first() {
            return row.get(0);
        }
        common::pause().await;
    }
}
