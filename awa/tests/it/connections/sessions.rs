//! Connections of a client: an interrupted, refused or unanswered operation leaves nothing behind
//! for the next user.

use std::time::Duration;

use awa::{Client, ClientOptions, Kind, QueueName, SchemaName, Worker};
use awa_core::ask::{EnqueueReady, FindLanes, LockLane};
use awa_core::{LaneId, NewJob};
use awa_devpg::proxy::{Direction::ToClient, Direction::ToServer, Flow::Cut, Flow::Swallow};
use awa_devpg::proxy::{Message, Proxy};
use awa_driver::leadership::Leader;
use awa_driver::{Connector, Session, SessionOptions, Sessions, Sql, Statements};

use crate::common::faults::{Faulty, lost, soon};
use crate::common::{Bench, Staged, job};

const HOUR: Duration = Duration::from_secs(3600);

async fn client(bench: &Bench, connections: usize) -> Client {
    let options = ClientOptions { connections, ..ClientOptions::default() };
    Client::connect_with(&bench.granted_url, &bench.schema, options).await.unwrap()
}

fn new_job(lane: LaneId) -> NewJob {
    NewJob::new(lane, Kind::new("k").unwrap(), "1".to_owned(), 25, None).unwrap()
}

/// Enqueues jobs in each way that has a transaction of its own. Gives how many.
async fn enqueue(client: &Client, way: &str) -> Result<i64, awa::Error> {
    let later = || job(2).run_in(HOUR);
    match way {
        "one" => client.enqueue(job(1)).await.map(|_| 1),
        "several" => client.enqueue_many(vec![job(1), later(), job(3)]).await.map(|_| 3),
        "copy" => client.copy(vec![job(1), job(2)]).await.map(|rows| rows as i64),
        other => panic!("{other}"),
    }
}

const WAYS: [(&str, i64); 3] = [("one", 1), ("several", 3), ("copy", 2)];

/// H22: the connection is lost with an enqueue's COMMIT on its way, before or after it took place. The error says that
/// the outcome is unknown, and nothing is enqueued twice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn no_enqueue_is_repeated_whose_outcome_is_unknown() {
    let inserts = |m: &Message<'_>| {
        m.transaction_ran("into \"tested_schema\".ready_entries")
            || m.transaction_ran("copy \"tested_schema\".ready_entries")
    };
    let cuts = |proxy: &Proxy, is_done: bool| {
        if !is_done {
            return proxy.on(ToServer, inserts, Cut);
        }
        // A COPY's data follows the first answer to it.
        proxy.on(ToClient, move |m| m.tag() == 'C' && inserts(m), Swallow);
        proxy.on(ToClient, |m| m.is_swallowed() && m.ends_transaction(), Cut)
    };
    for (way, jobs) in WAYS {
        for is_done in [false, true] {
            let faulty = Faulty::new().await;
            let client = faulty.client().await;
            // Everything is prepared, and connections are made.
            enqueue(&client, way).await.unwrap();
            client.flush_notifications().await;
            let cut = cuts(&faulty.proxy, is_done);
            let error = lost(soon("an outcome", enqueue(&client, way)).await);
            soon("the cut", cut.fired()).await;
            assert!(error.is_outcome_unknown(), "{way}, {is_done}: {error:#}");
            let stored = faulty.bench.client.counts("q").await.unwrap().total();
            assert_eq!(stored, if is_done { 2 * jobs } else { jobs }, "{way}, {is_done}");
        }
    }
}

/// H22: the same for an operation that decides after its last step and then commits.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_commit_by_itself_without_an_answer_is_unknown() {
    let faulty = Faulty::new().await;
    let client = faulty.client().await;
    let (one, mut gate) =
        Staged::stopped(EnqueueReady { jobs: vec![new_job(faulty.bench.lane().await)] });
    let running = tokio::spawn(async move { client.run(one).await });
    gate.reached().await;
    faulty.proxy.on(ToClient, |m| m.completes("COMMIT"), Cut);
    gate.open();
    assert!(lost(soon("an outcome", running).await.unwrap()).is_outcome_unknown());
    assert_eq!(faulty.bench.client.counts("q").await.unwrap().available, 1);
}

/// H22: ends of attempts that never arrive at the server are stored by another connection. Nobody waits for a deadline.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn completions_that_never_arrived_are_stored_again() {
    let faulty = Faulty::new().await;
    let client = faulty.client().await;
    let worker = Worker::new(client).queue("q", 8).maintenance(None);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let completes = |m: &Message<'_>| {
        m.transaction_ran("receipt_completion_batches")
            && !m.transaction_ran("lease_claim_batches as")
    };
    let cut = faulty.proxy.on(ToServer, completes, Cut);
    // The first is alone in its flush, and not to blame that it failed.
    for (jobs, all) in [(1, 1), (5, 6)] {
        faulty.bench.enqueue(jobs).await;
        soon("all are stored", working.watch().wait_for(|s| s.completed == all)).await.unwrap();
        let counts = faulty.bench.client.counts("q").await.unwrap();
        assert_eq!((counts.completed as u64, counts.running), (all, 0));
    }
    soon("the cut", cut.fired()).await;
    working.shutdown(HOUR).await.unwrap();
}

/// An enqueue that PostgreSQL undoes to resolve a conflict, at the statement or at COMMIT, is done again, and stored
/// once. After five times it is refused, and nothing is stored.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_enqueue_that_meets_conflicts_is_stored_once_or_refused() {
    for code in ["40001", "40P01", "55P03"] {
        let bench = Bench::new().await;
        let conflict = "create sequence S.tries;
             create function S.conflict() returns trigger language plpgsql security definer as $$
             declare try_no bigint = nextval('S.tries') % 10;
             begin
               if try_no between 1 and TIMES then
                 raise exception 'a conflict' using errcode = 'CODE';
               end if;
               return null;
             end $$;
             create constraint trigger conflict after insert on S.ready_entries
               deferrable initially deferred for each row execute function S.conflict()";
        bench.execute(&conflict.replace("CODE", code).replace("TIMES", "4")).await;
        for (way, jobs) in WAYS {
            let before = bench.client.counts("q").await.unwrap().total();
            // In each try the first row that is checked ends it.
            bench.execute("select setval('S.tries', 10)").await;
            assert_eq!(enqueue(&bench.client, way).await.unwrap(), jobs, "{code}");
            let after = bench.client.counts("q").await.unwrap().total();
            assert_eq!(after - before, jobs, "{way}, {code}");
        }
        bench.execute("drop trigger conflict on S.ready_entries").await;
        bench.execute("drop function S.conflict; drop sequence S.tries").await;
        bench.execute(&conflict.replace("CODE", code).replace("TIMES", "9")).await;
        let before = bench.client.counts("q").await.unwrap();
        let refused = enqueue(&bench.client, "one").await.unwrap_err();
        assert!(refused.as_refusal().is_some(), "{refused:#}");
        assert_eq!(bench.number("select last_value from S.tries").await, 5, "{code}");
        assert_eq!(bench.client.counts("q").await.unwrap(), before, "{code}");
    }
}

/// The same on a session without a pool, which its owner goes on using.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_session_undoes_an_operation_that_was_dropped_on_it() {
    let bench = Bench::new().await;
    let lane = bench.lane().await;
    let link = Connector::from_text(&bench.url).unwrap().connect().await.unwrap();
    let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
    let mut session = Session::new(link, sql, Statements::Named);
    let (holding, mut gate) = Staged::stopped(LockLane { lane });
    let holder = bench.client.clone();
    let holding = tokio::spawn(async move { holder.run(holding).await });
    gate.reached().await;
    let enqueue = || EnqueueReady { jobs: vec![new_job(lane)] };
    tokio::select! {
        ended = session.run(Staged::undone((enqueue(), LockLane { lane }))) => panic!("{ended:?}"),
        () = bench.blocked(1) => {}
    }
    gate.open();
    holding.await.unwrap().unwrap().unwrap();
    soon("the next", session.run(enqueue())).await.unwrap().unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);
}

fn pool(bench: &Bench, behind_pooler: bool) -> Sessions {
    let connector = Connector::from_text(&bench.url).unwrap();
    let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
    let answer_within = Duration::from_secs(5);
    let options = SessionOptions { connections: 2, behind_pooler, answer_within };
    Sessions::new(connector, sql, options).unwrap()
}

/// H58: a worker remembers a lane for one era. A new connection may lead to another history, and begins another era; one
/// that is used again doesn't. Behind a pooler there are none.
#[tokio::test]
async fn a_new_connection_begins_an_era() {
    let bench = Bench::new().await;
    let sessions = pool(&bench, false);
    let era = sessions.take(Duration::ZERO).await.unwrap().era();
    let again = sessions.take(Duration::ZERO).await.unwrap();
    assert!(era.is_some() && again.era() == era);
    assert_ne!(
        sessions.take(Duration::ZERO).await.unwrap().era(),
        era,
        "the first connection is in use"
    );
    assert_eq!(pool(&bench, true).take(Duration::ZERO).await.unwrap().era(), None);
}

/// A caller with patience gets a connection that another one gives back, and makes one if none comes back in time, or if
/// nobody has one.
#[tokio::test]
async fn a_caller_with_patience_waits_for_a_connection_in_use() {
    let bench = Bench::new().await;
    let sessions = pool(&bench, false);
    let (long, short) = (Duration::from_secs(3600), Duration::from_millis(1));
    let first = sessions.take(long).await.unwrap();
    let era = first.era();
    let (second, ()) = tokio::join!(sessions.take(long), async { drop(first) });
    let second = second.unwrap();
    assert_eq!(second.era(), era, "no connection was made");
    assert_ne!(sessions.take(short).await.unwrap().era(), era);
}

/// An operation that PostgreSQL refuses leaves no transaction open, in which the next one would fail.
#[tokio::test]
async fn an_error_leaves_no_transaction_open() {
    let bench = Bench::new().await;
    let client = client(&bench, 1).await;
    // There is no such lane.
    let refused = EnqueueReady { jobs: vec![new_job(LaneId(-1))] };
    assert!(client.run(refused).await.unwrap_err().as_mismatch().is_some());
    assert_eq!(bench.number(OPEN).await, 0);
    client.enqueue(job(1)).await.unwrap();

    // Nor does one that was to take place only while this process leads.
    let connector = Connector::from_text(&bench.url).unwrap();
    let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
    let link = connector.connect().await.unwrap();
    let mut session = Session::new(link, sql, Statements::Named);
    let find = FindLanes { queue: QueueName::new("q").unwrap() };
    assert!(session.run_leading(Leader::new(7), find).await.unwrap_err().is_not_leading());
    assert_eq!(bench.number(OPEN).await, 0);
}

/// Sessions of this database with an open transaction in which nothing happens.
const OPEN: &str = "select count(*) from pg_stat_activity
      where datname = current_database() and state like 'idle in transaction%'";

/// A client has no more connections than it was given, and uses them again.
#[tokio::test]
#[ignore = "slow tier"]
async fn connections_are_bounded_and_used_again() {
    let bench = Bench::new().await;
    // A connection that only asked about a late answer may still be there for a moment.
    let younger = async |mark: &str, sessions: i64| {
        let younger = format!(
            "select count(*) from pg_stat_activity where datname = current_database()
                and backend_type = 'client backend' and backend_start > '{mark}'"
        );
        bench.until(&younger, |n| n == sessions).await;
    };
    let mark = async || bench.texts("select clock_timestamp()::text").await.remove(0);
    let client = client(&bench, 3).await;
    let before = mark().await;
    bench.execute("begin; lock table S.ready_entries in access exclusive mode").await;
    let enqueues: Vec<_> = (0..9)
        .map(|n| {
            let client = client.clone();
            tokio::spawn(async move { client.enqueue(job(n)).await })
        })
        .collect();
    bench.blocked(3).await;
    bench.execute("commit").await;
    for enqueue in enqueues {
        soon("an enqueue", enqueue).await.unwrap().unwrap();
    }
    client.flush_notifications().await;
    younger(&before, 3).await;
    let all_made = mark().await;
    for n in 0..9 {
        client.enqueue(job(n)).await.unwrap();
    }
    client.flush_notifications().await;
    younger(&all_made, 0).await;
    younger(&before, 3).await;
}

/// A connection that was lost while nobody used it is not given to the next user. On one thread, so that the client has
/// heard of it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_connection_that_was_lost_meanwhile_is_replaced() {
    let bench = Bench::new().await;
    let client = client(&bench, 1).await;
    for _ in 0..3 {
        client.enqueue(job(1)).await.unwrap();
        client.flush_notifications().await;
        // The bench's own client has not been used since it declared the queue.
        let last = "select pid from pg_stat_activity where datname = current_database()
              and backend_type = 'client backend' and pid <> pg_backend_pid()
            order by state_change desc limit 1";
        bench.kill(bench.number(last).await as i32).await;
        for _ in 0..3 {
            bench.number("select 1").await;
        }
    }
    assert_eq!(client.counts("q").await.unwrap().available, 3);
}

/// A client outlives the runtime in which it was used first, and so do wakes that were not sent there.
#[test]
fn a_client_tells_of_new_jobs_after_its_runtime_is_gone() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let first = runtime();
    let bench = first.block_on(Bench::new());
    first.block_on(bench.client.enqueue(job(1)).into_future()).unwrap();
    drop(first);
    runtime().block_on(async {
        soon("an enqueue", async {
            while bench.client.enqueue(job(2)).await.is_err() {
                crate::common::pause().await
            }
        })
        .await;
        soon("the wakes", bench.client.flush_notifications()).await;
    });
}
