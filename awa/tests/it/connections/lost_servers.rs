//! Servers and networks that fall silent, and servers that are replaced: work goes on, nothing is done twice, and no
//! outcome is made up.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Client, ClientOptions, RunningWorker, Worker};
use awa_core::ops::{Claim, ClaimOutcome};
use awa_core::{LaneId, Window, limits};
use awa_devpg::proxy::Flow::{Cut, Pass, Stall, Swallow};
use awa_devpg::proxy::{Connections, Direction::ToClient, Direction::ToServer, Proxy};
use awa_devpg::{Options, Server};

use crate::common;
use crate::common::faults::{Faulty, impatient, lost, private, soon, until};
use crate::common::{Bench, job};

/// How often each job was run, by its number.
type Runs = Arc<Mutex<BTreeMap<i64, usize>>>;

async fn worker(client: Client, runs: &Runs) -> RunningWorker {
    let runs = Arc::clone(runs);
    let worker = Worker::new(client).queue("q", 8).handler_of("k", move |_, number: i64| {
        *runs.lock().unwrap().entry(number).or_default() += 1;
        async { Ok(()) }
    });
    soon("the worker starts", worker.start()).await.unwrap()
}

async fn has_run(runs: &Runs, numbers: impl Iterator<Item = i64> + Clone) {
    let all = || numbers.clone().all(|number| runs.lock().unwrap().contains_key(&number));
    until("all jobs run", async || all()).await;
}

/// H63: a proxy acknowledges everything and forwards nothing, to connections that are open: those of a worker that
/// listens, claims, stores and leads. It notices, connects anew, and works on.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_leaves_connections_that_have_fallen_silent() {
    let faulty = Faulty::new().await;
    let runs = Runs::default();
    let working = worker(faulty.client().await, &runs).await;
    faulty.bench.client.enqueue(job(0)).await.unwrap();
    has_run(&runs, 0..1).await;
    for direction in [ToServer, ToClient] {
        faulty.proxy.set(Connections::Open, direction, Swallow);
    }
    let jobs: Vec<_> = (1..50).map(job).collect();
    faulty.bench.client.enqueue_many(jobs).await.unwrap();
    has_run(&runs, 0..50).await;
    faulty
        .bench
        .until("select count(*) from S.leadership where expires_at > clock_timestamp()", |n| n == 1)
        .await;
    working.shutdown(Duration::from_secs(10)).await.unwrap();
}

/// H22, H63: the answer to a COMMIT never comes. An enqueue says that its outcome is unknown, and isn't repeated.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_enqueue_without_an_answer_is_unknown_and_not_repeated() {
    for flow in [Cut, Swallow] {
        let faulty = Faulty::new().await;
        let client = faulty.client().await;
        for number in 0..2 {
            client.enqueue(job(number)).await.unwrap();
        }
        client.flush_notifications().await;
        let inserts = |m: &awa_devpg::proxy::Message<'_>| m.transaction_ran("ready_entries");
        let ended = faulty.proxy.on(ToClient, move |m| m.ends_transaction() && inserts(m), flow);
        faulty.proxy.on(ToClient, inserts, Swallow);
        let error = lost(soon("an outcome", client.enqueue(job(2))).await);
        // The client may hear of it first.
        soon("the answer is lost", ended.fired()).await;
        assert!(error.is_outcome_unknown(), "{flow:?}: {error:#}");
        assert_eq!(faulty.bench.client.counts("q").await.unwrap().available, 3, "{flow:?}");
    }
}

/// H22: the answer to a flush of completions never comes. They are stored again, which changes nothing, and no job is
/// run or counted twice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn completions_without_an_answer_are_stored_once() {
    let faulty = Faulty::new().await;
    let runs = Runs::default();
    let completes = |m: &awa_devpg::proxy::Message<'_>| {
        m.transaction_ran("receipt_completion_batches")
            && !m.transaction_ran("lease_claim_batches as")
    };
    let working = worker(faulty.client().await, &runs).await;
    let cut = faulty.proxy.on(ToClient, move |m| m.ends_transaction() && completes(m), Cut);
    faulty.proxy.on(ToClient, completes, Swallow);
    faulty.bench.client.enqueue_many((0..5).map(job)).await.unwrap();
    soon("a completion is cut off", cut.fired()).await;
    faulty.bench.client.enqueue_many((5..10).map(job)).await.unwrap();
    has_run(&runs, 0..10).await;
    let stats = soon("the end", working.shutdown(Duration::from_secs(30))).await.unwrap();
    assert!(runs.lock().unwrap().values().all(|runs| *runs == 1), "{runs:?}");
    let counts = faulty.bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.running, counts.total()), (10, 0, 10), "{stats:?}");
}

/// A claim takes the server long, and its answer is late. Another connection sees by then that the server is done. The
/// answer is waited for all the same: given up, the claim would have committed for nobody.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn a_late_answer_after_long_work_is_waited_for() {
    let faulty = Faulty::new().await;
    let bench = &faulty.bench;
    bench.client.enqueue(job(1)).await.unwrap();
    let options = ClientOptions { answer_within: Duration::from_secs(3), ..impatient() };
    let client = Client::connect_with(faulty.url.as_str(), common::SCHEMA, options).await.unwrap();
    let asked =
        faulty.proxy.on_each(ToServer, |m| m.sql().contains("a.backend_start is null"), Pass);
    let is_asked = async |times: u64| {
        until("the server is asked", async || asked.times() >= times).await;
    };
    bench.execute("begin; lock table S.ready_entries in access exclusive mode").await;
    let lane = common::connect_to(bench).await;
    let lane = lane
        .query_one("select min(lane_id) from tested_schema.queue_lanes where priority = 2", &[]);
    let lane = LaneId(lane.await.unwrap().get(0));
    let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    let claiming = tokio::spawn(async move { client.run(claim).await });
    bench.blocked(1).await;
    let sessions = "select count(*) from pg_stat_activity where datname = current_database() and backend_type = 'client backend'";
    let others = bench.number(sessions).await;
    // A session that asked has ended again: the client has the answer.
    let is_told = async |times: u64| {
        is_asked(times).await;
        bench.until(sessions, |n| n <= others).await;
    };
    // By now it has worked for longer than a lost answer is waited for.
    is_told(3).await;
    let answers = faulty.proxy.on(ToClient, |m| m.transaction_ran("lease_claim_batches"), Stall);
    bench.execute("commit").await;
    soon("the answer", answers.fired()).await;
    // It is told that the server is idle before anything more arrives here.
    is_told(asked.times() + 1).await;
    faulty.proxy.set(Connections::Open, ToClient, Pass);
    let outcome = soon("the claim", claiming).await.unwrap().unwrap();
    assert!(matches!(&outcome, Ok(ClaimOutcome::Claimed { jobs, .. }) if jobs.len() == 1));
}

/// Two servers, of which the second follows the first, and an installation that both have.
struct Pair {
    primary: Server,
    standby: Server,
    bench: Bench,
    url: String,
}

impl Pair {
    async fn new(settings: &[(&str, &str)]) -> Self {
        let primary = private(settings);
        let bench = Bench::at(primary.url(), "awa").await;
        let standby = primary.standby(&Options::default()).unwrap();
        let directory = |server: &Server| {
            let host = server.url().split_whitespace().find_map(|word| word.strip_prefix("host="));
            host.unwrap().to_owned()
        };
        let url = format!(
            "host={},{} port=5432,5432 user=postgres dbname=postgres connect_timeout=2",
            directory(&primary),
            directory(&standby)
        );
        Self { primary, standby, bench, url }
    }

    async fn client(&self) -> Client {
        Client::connect_with(self.url.as_str(), "awa", impatient()).await.unwrap()
    }
}

/// H58, H64: the primary is frozen, or killed, and a standby promoted. Workers move to it. The old
/// primary comes back and takes writes, and nobody who has seen the new one writes to it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn workers_follow_a_failover_and_leave_the_old_primary_alone() {
    for is_killed in [false, true] {
        let pair = Pair::new(&[]).await;
        let runs = Runs::default();
        let client = pair.client().await;
        let working = worker(client.clone(), &runs).await;
        client.enqueue(job(0)).await.unwrap();
        has_run(&runs, 0..1).await;

        if is_killed {
            pair.primary.kill().unwrap()
        } else {
            pair.primary.freeze().unwrap()
        }
        pair.standby.promote().unwrap();
        let new = Client::connect(pair.standby.url(), "awa").await.unwrap();
        new.enqueue_many((1..19).map(job)).await.unwrap();
        // Maintenance moves, too, though the dead server is the first that is named.
        new.enqueue(job(19).run_in(Duration::from_millis(1))).await.unwrap();
        has_run(&runs, 0..20).await;

        if !is_killed {
            pair.primary.thaw().unwrap();
        }
        for number in 20..40 {
            soon("an enqueue", client.enqueue(job(number))).await.unwrap();
        }
        has_run(&runs, 0..40).await;
        soon("the end", working.shutdown(Duration::from_secs(30))).await.unwrap();
        let counts = new.counts("q").await.unwrap();
        assert_eq!((counts.available, counts.running), (0, 0), "killed: {is_killed}");
        if !is_killed {
            let rows = pair.bench.number("select count(*) from S.ready_entries").await;
            assert_eq!(rows, 1, "the old primary has what it had");
        }
    }
}

/// H64: a switch-over leaves the old primary running, and its connections open, but it takes no
/// writes any more. Workers and producers leave it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_server_that_takes_no_writes_any_more_is_left() {
    let pair = Pair::new(&[]).await;
    let runs = Runs::default();
    let client = pair.client().await;
    let working = worker(client.clone(), &runs).await;
    client.enqueue(job(0)).await.unwrap();
    has_run(&runs, 0..1).await;
    for change in ["alter system set default_transaction_read_only = on", "select pg_reload_conf()"]
    {
        pair.bench.sql.batch_execute(change).await.unwrap();
    }
    pair.standby.promote().unwrap();
    soon("an enqueue", async {
        // The first may still find the old server, and is refused.
        while let Err(error) = client.enqueue(job(1)).await {
            assert!(error.is_read_only(), "{error:#}");
            common::pause().await;
        }
    })
    .await;
    has_run(&runs, 0..2).await;
    soon("the end", working.shutdown(Duration::from_secs(30))).await.unwrap();
}

/// H58: the standby lacked the last transactions, so that positions are drawn a second time. A
/// worker that remembers up to where the lane was spent runs the jobs there all the same.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn no_lane_is_remembered_beyond_a_failover() {
    let pair = Pair::new(&[]).await;
    let runs = Runs::default();
    let client = pair.client().await;
    let working = worker(client.clone(), &runs).await;
    pair.standby.freeze().unwrap();
    // More than what is on its way to the standby while it is frozen: nothing that follows arrives there.
    let filler = "create table filler as select repeat('x', 1000) from generate_series(1, 30000)";
    pair.bench.execute(filler).await;
    client.enqueue_many((0..500).map(job)).await.unwrap();
    has_run(&runs, 0..500).await;
    pair.primary.kill().unwrap();
    pair.standby.thaw().unwrap();
    pair.standby.promote().unwrap();
    let new = Client::connect(pair.standby.url(), "awa").await.unwrap();
    let ids = new.enqueue_many((1000..1050).map(job)).await.unwrap();
    assert!(ids.iter().all(|id| id.0 < 500), "positions come again: {ids:?}");
    has_run(&runs, 1000..1050).await;
    soon("the end", working.shutdown(Duration::from_secs(30))).await.unwrap();
}

/// H58: the same where the worker meets no error but closed connections, and the new history is
/// longer than what was lost: by its positions it can't be told from the old one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn another_history_is_worked_from_its_beginning() {
    let pair = Pair::new(&[]).await;
    let proxy = Proxy::to(&pair.primary).unwrap();
    let runs = Runs::default();
    let client = Client::connect_with(proxy.url(), "awa", impatient()).await.unwrap();
    let working = worker(client, &runs).await;
    // The standby may not follow any more.
    let part = "do $$ begin
          execute format('copy (select %L) to %L', 'local all all trust', current_setting('hba_file'));
        end $$";
    for change in [part, "select pg_reload_conf()"] {
        pair.bench.execute(change).await;
    }
    let follows = "select count(pg_terminate_backend(pid)) from pg_stat_replication";
    pair.bench.until(follows, |n| n == 0).await;
    for number in 0..30 {
        pair.bench.client.enqueue(job(number)).await.unwrap();
    }
    has_run(&runs, 0..30).await;

    pair.standby.promote().unwrap();
    let new = Client::connect(pair.standby.url(), "awa").await.unwrap();
    new.enqueue_many((100..200).map(job)).await.unwrap();
    // Transaction ids are past those that the worker knows, too.
    let pass = "do $$ begin
          for i in 1..5000 loop perform pg_current_xact_id(); commit; end loop;
        end $$";
    let sql = awa::connect(pair.standby.url()).await.unwrap();
    sql.batch_execute(pass).await.unwrap();
    proxy.redirect(&pair.standby).unwrap();
    proxy.set(Connections::Open, ToClient, Cut);
    has_run(&runs, 100..200).await;
    soon("the end", working.shutdown(Duration::from_secs(30))).await.unwrap();
}
