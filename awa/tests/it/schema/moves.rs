//! An installation moves over a subscription, and its sequences get a safety margin, as tools for logical replication add.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobState, Limits, Problem, Selection, Until, Worker};
use awa_core::Ring;
use awa_core::ask::AdvanceSequences;
use serde_json::{Value, json};

use crate::common::drivers::{self, DRIVERS};
use crate::common::faults::{private, until};
use crate::common::{Bench, SCHEMA};

const QUEUES: [&str; 4] = ["plain", "limited", "ordered", "keyed"];
/// The number of jobs that each round adds to a queue.
const JOBS: u64 = 6;

/// What the handlers of one queue have seen.
#[derive(Default)]
struct Seen {
    started: Vec<u64>,
    running: u32,
    most_running: u32,
}

type Log = Arc<Mutex<BTreeMap<String, Seen>>>;

async fn handle(log: Log, attempt: Attempt, args: Value) -> Result<(), Failure> {
    let queue = args["queue"].as_str().unwrap();
    {
        let mut log = log.lock().unwrap();
        let seen = log.entry(queue.to_owned()).or_default();
        seen.started.push(args["number"].as_u64().unwrap());
        seen.running += 1;
        seen.most_running = seen.most_running.max(seen.running);
    }
    tokio::time::sleep(Duration::from_millis(40)).await;
    // Steps and turns both look up their claim by its receipt, but a job can't have both.
    if queue != "keyed" {
        attempt.step("work", || async { Ok::<_, Failure>(()) }).await?;
    }
    log.lock().unwrap().get_mut(queue).unwrap().running -= 1;
    Ok(())
}

async fn declare(client: &Client) {
    for queue in QUEUES {
        client.declare_queue(queue, 1).await.unwrap();
    }
    client.set_limits("limited", Limits::new().running(2)).await.unwrap();
    client.set_limits("ordered", Limits::new().order_by_arg("queue")).await.unwrap();
}

async fn enqueue(client: &Client, round: u64) {
    for number in round * JOBS..(round + 1) * JOBS {
        for queue in QUEUES {
            let job = Job::new("k", &json!({ "queue": queue, "number": number })).queue(queue);
            if queue == "keyed" {
                let job = job.key(&number.to_string()).unique(Until::InTurn);
                client.enqueue_keyed([job]).await.unwrap();
            } else {
                client.enqueue(job).await.unwrap();
            }
        }
    }
}

fn worker(client: &Client, log: &Log) -> Worker {
    let log = Arc::clone(log);
    let worker = QUEUES.into_iter().fold(Worker::new(client.clone()), |w, name| w.queue(name, 20));
    let worker = worker.handler_of("unannounced", |_, _: Value| async { Ok::<_, Failure>(()) });
    worker.handler_of("k", move |attempt, args| handle(Arc::clone(&log), attempt, args))
}

async fn drained(bench: &Bench) {
    bench.until("select count(*) from S.live_jobs", |jobs| jobs == 0).await;
}

/// Copies all rows of `old` into the emptied tables of `new`.
async fn subscribe(old: &Bench, new: &Bench) {
    let tables = format!(
        "select string_agg(oid::regclass::text, ', ') from pg_class
          where relnamespace = '{SCHEMA}'::regnamespace and relkind = 'r'"
    );
    new.execute(&format!("truncate {}", new.texts(&tables).await[0])).await;
    // Each published table starts a process on both servers, so the partitions of a ring share one.
    old.execute("create publication move for all tables with (publish_via_partition_root)").await;
    let source = old.url.replace('\'', "''");
    new.execute(&format!("create subscription move connection '{source}' publication move")).await;
    let copying = "select count(*) from pg_subscription_rel where srsubstate <> 'r'";
    new.until(copying, |tables| tables == 0).await;
}

/// Sets each sequence of `to` to its value in `from` plus a random margin, in either way that tools use.
async fn add_margins(from: &Bench, to: &Bench) {
    let all = "select sequencename::text from pg_sequences order by 1";
    for row in from.sql.query(all, &[]).await.unwrap() {
        let margin = to.number("select 2 ^ (40 * random() ^ 2)").await;
        let name: &str = row.get(0);
        let value = from.number(&format!("select last_value from S.{name}")).await + margin;
        to.execute(&format!("select setval('S.{name}', {value}, random() < 0.7)")).await;
    }
}

/// Zero if the sequences are aligned.
const MISALIGNED: &str = "select (select last_value % 4096 from S.lease_claim_receipt_id_seq)
                                 + abs(s.last_value - r.generation * 1024 - r.current_slot)
                            from S.open_segment_seq s, S.queue_ring_state r";

/// Runs jobs one at a time, so that a poll has to find each of them.
async fn run_unannounced(bench: &Bench) {
    bench.execute("set awa.notify = off").await;
    for _ in 0..3 {
        bench.execute("select S.enqueue('plain', 'unannounced')").await;
        drained(bench).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn jobs_run_correctly_after_a_move_that_adds_margins_to_the_sequences() {
    let settings = [
        ("wal_level", "logical"),
        ("wal_retrieve_retry_interval", "50ms"),
        ("max_sync_workers_per_subscription", "6"),
        ("max_logical_replication_workers", "7"),
    ];
    let servers = [private(&settings), private(&settings)];
    let old = Bench::on(&servers[0]).await;
    let new = Bench::on(&servers[1]).await;
    declare(&old.client).await;
    let log = Log::default();
    old.client.rotate(Ring::Queue).await.unwrap();
    old.client.prune(Ring::Queue, None, Duration::ZERO).await.unwrap();
    enqueue(&old.client, 0).await;
    let working = worker(&old.client, &log).start().await.unwrap();
    drained(&old).await;
    working.shutdown(Duration::from_secs(30)).await.unwrap();

    subscribe(&old, &new).await;
    enqueue(&old.client, 1).await;
    new.until("select count(*) from S.live_jobs", |jobs| jobs as u64 == 4 * JOBS).await;
    new.execute("drop subscription move").await;
    new.execute("select setseed(0.7)").await;
    add_margins(&old, &new).await;
    assert!(!new.client.is_incomplete_copy().await.unwrap());
    assert_ne!(new.number(MISALIGNED).await, 0);
    assert!(Client::connect(&new.url, SCHEMA).await.unwrap().accept_copy().await.unwrap());
    assert_eq!(new.number(MISALIGNED).await, 0);

    let mut rounds = 2;
    for driver in DRIVERS {
        add_margins(&new, &new).await;
        // This value names a slot that doesn't exist.
        new.execute(
            "select setval('S.open_segment_seq', last_value | 512) from S.open_segment_seq",
        )
        .await;
        // Without a leader, these claims precede any repair.
        let client = drivers::client_on(driver, &new.granted_url, SCHEMA).await;
        let working = worker(&client, &log).maintenance(None).start().await.unwrap();
        drained(&new).await;
        enqueue(&client, rounds).await;
        rounds += 1;
        drained(&new).await;
        run_unannounced(&new).await;
        client.declare_queue(driver, 1).await.unwrap();
        client.enqueue(Job::new("k", &()).queue(driver)).await.unwrap();
        new.execute("select S.cancel(job_id) from S.live_jobs").await;
        working.shutdown(Duration::from_secs(30)).await.unwrap();

        // The leader removes the margins.
        let leader = worker(&client, &log).start().await.unwrap();
        new.until(MISALIGNED, |distance| distance == 0).await;
        drained(&new).await;
        until("the doctor accepts the sequences", async || {
            client
                .diagnose()
                .await
                .unwrap()
                .iter()
                .all(|found| found.problem != Problem::SequenceBehind)
        })
        .await;
        leader.shutdown(Duration::from_secs(30)).await.unwrap();
        let completed = client.jobs(Selection::all().state(JobState::Completed).kind("k"));
        assert_eq!(completed.count().await.unwrap(), 4 * rounds * JOBS);
    }

    for (queue, seen) in &mut *log.lock().unwrap() {
        match queue.as_str() {
            "ordered" => assert!(seen.most_running == 1 && seen.started.is_sorted()),
            "limited" => assert!(seen.most_running <= 2, "{} ran at once", seen.most_running),
            _ => {}
        }
        seen.started.sort_unstable();
        assert_eq!(seen.started, Vec::from_iter(0..rounds * JOBS), "{queue}");
    }
}

/// `pg_sequence_last_value` reports a restarted sequence as unused, although it may be far ahead.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn restarted_sequences_stop_no_queue_and_are_not_moved_back() {
    let bench = Bench::new().await;
    declare(&bench.client).await;
    enqueue(&bench.client, 0).await;
    // Hand-written grants often give only USAGE, with which a role cannot read a sequence's row.
    let role = crate::common::MAINTAINER.replace('"', "\"\"");
    let revoke = format!("revoke select on all sequences in schema {SCHEMA} from \"{role}\"");
    bench.execute(&revoke).await;
    let restart = |at: i64| format!("alter sequence S.position_seq restart with {at}");
    bench.execute(&restart(1_000_000_000)).await;
    let third = Selection::all().queue("plain").and("number=3".parse().unwrap()).unwrap();
    assert_eq!(bench.client.jobs(third.clone()).count().await.unwrap(), 1);
    assert_eq!(bench.client.jobs(third).find(9).await.unwrap().found().len(), 1);
    let findings = bench.client.diagnose().await.unwrap();
    assert!(findings.iter().all(|found| found.problem != Problem::SequenceBehind), "{findings:?}");
    let log = Log::default();
    let working = worker(&bench.client, &log).maintenance(None).start().await.unwrap();
    drained(&bench).await;
    working.shutdown(Duration::from_secs(30)).await.unwrap();

    bench.execute(&restart(2_000_000_000)).await;
    assert_eq!(bench.client.run(AdvanceSequences).await.unwrap().unwrap(), []);
    assert_eq!(bench.enqueue(1).await[0].0, 2_000_000_000);

    bench.execute(&restart(2_000_000_000)).await;
    assert_eq!(bench.client.run(AdvanceSequences).await.unwrap().unwrap().len(), 1);
}

#[tokio::test]
async fn a_margin_is_told_from_a_truncation_during_a_dump() {
    for was_pruned in [false, true] {
        let bench = Bench::new().await;
        if was_pruned {
            bench.client.rotate(Ring::Queue).await.unwrap();
            bench.client.prune(Ring::Queue, None, Duration::ZERO).await.unwrap();
        }
        bench.execute("truncate S.schema_home").await;
        let is_incomplete = async |ahead: i64| {
            let count = "coalesce((select count from S.truncations), 0)";
            bench.execute(&format!("select setval('S.truncations_seq', {count} + {ahead})")).await;
            bench.client.is_incomplete_copy().await.unwrap()
        };
        assert!(is_incomplete(awa_driver::core::TRUNCATION_STEP).await);
        assert!(!is_incomplete(1).await && !is_incomplete(1_000_000).await);
        let older = "insert into S.workers (worker_id, beat_at, host, process_id, version, queues, kinds, schema_version)
                     values (1, now(), 'host', 1, '0.1.0', '{}', '{}', 58)";
        bench.execute(older).await;
        assert!(is_incomplete(1).await);
    }
}
