//! Sequences that went back, as in a switchover by logical replication: each job that enqueue accepted runs.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Connector, Job, SchemaName, Worker};
use awa_core::ops::{Finished, PruneOutcome};
use awa_core::{Fault, Gate, LaneId, Ring, Step, Window};
use awa_driver::{Session, Sql, Statements};

use crate::common::{Bench, WAIT_MAX, connect_to, job};

/// Sets all sequences back to where a new database has them, as a copy of the rows alone leaves them.
async fn set_back(bench: &Bench) {
    bench
        .execute(
            "select setval('S.position_seq', 1, false), setval('S.lease_claim_receipt_id_seq', 4096, false),
                    setval('S.queue_lanes_lane_id_seq', 1, false), setval('S.open_segment_seq', 1, false),
                    setval('S.strays_seq', 1, false)",
        )
        .await;
}

/// A session of the role that maintains the installation.
async fn session(bench: &Bench) -> Session {
    let link = Connector::from_text(&bench.granted_url).unwrap().connect().await.unwrap();
    Session::new(link, Sql::new(SchemaName::new(&bench.schema).unwrap()), Statements::Named)
}

/// H73: jobs that got positions which count as spent run after the leader's next look, each once; jobs that had run
/// do not run again; new queues can be declared.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn jobs_enqueued_while_sequences_are_behind_run() {
    let bench = Bench::new().await;
    bench.enqueue(100).await;
    bench.complete(100).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    set_back(&bench).await;
    // A fresh process, as after a switchover: nothing is remembered.
    let client = bench.another_client().await;
    let lost: Vec<_> = (1000..1030).map(job).collect();
    client.enqueue_many(lost).await.unwrap();
    assert!(
        bench.claim(100).await.is_empty(),
        "claims would find them, and this test shows nothing"
    );

    let ran = Arc::new(Mutex::new(Vec::new()));
    let runs = Arc::clone(&ran);
    let worker = Worker::new(client.clone()).queue("q", 4).handler_of("k", move |_, n: i64| {
        runs.lock().unwrap().push(n);
        async { Ok(()) }
    });
    let working = worker.start().await.unwrap();
    let mut stats = working.watch();
    let done = stats.wait_for(|s| s.completed >= 30);
    tokio::time::timeout(WAIT_MAX, done).await.expect("all jobs run").unwrap();
    client.enqueue(job(2000)).await.unwrap();
    let done = stats.wait_for(|s| s.completed >= 31);
    tokio::time::timeout(WAIT_MAX, done).await.expect("so does a new one").unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();
    let mut ran = ran.lock().unwrap().clone();
    ran.sort_unstable();
    assert_eq!(ran, (1000..1030).chain([2000]).collect::<Vec<_>>());
    client.declare_queue("new", 1).await.unwrap();
    client.enqueue(Job::new("k", &1).queue("new")).await.unwrap();
}

/// H73: a sequence that has overtaken its rows before anybody looked is not behind any more. A slot with jobs that were
/// passed over is not pruned; they are queued again, each once, and then it is.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_slot_with_jobs_that_were_passed_over_is_not_pruned() {
    // In the slot whose evidence covers them, and in another.
    for rotates in [false, true] {
        let bench = Bench::new().await;
        let other = Job::new("k", &0).queue("other");
        bench.client.declare_queue("other", 1).await.unwrap();
        let gap = bench.client.enqueue_many(vec![other; 5]).await.unwrap();
        // Once all that were open before its last claim have ended, a claimer says that all below is spent.
        let mut window = Window::default();
        let spent_to = "select coalesce(max(spent_to), 0) from S.ready_claim_attempt_batches";
        while bench.number(spent_to).await < gap[4].0 {
            bench.enqueue(1).await;
            let (jobs, next) = bench.claim_from(window, 1).await;
            bench.finish(jobs.iter().map(Finished::completed).collect()).await;
            window = next;
        }
        if rotates {
            bench.client.rotate(Ring::Queue).await.unwrap();
        }
        let last = bench.number("select last_value from S.position_seq").await;
        bench.execute(&format!("select setval('S.position_seq', {}, false)", gap[0].0)).await;
        let passed_over = bench.enqueue(5).await;
        assert!(bench.claim(100).await.is_empty(), "claims would find them: this shows nothing");
        bench.execute(&format!("select setval('S.position_seq', {last})")).await;
        let slot = bench.client.ring(Ring::Queue).await.unwrap().current.slot;
        bench.client.rotate(Ring::Queue).await.unwrap();
        bench.execute("delete from S.ready_entries r using S.queue_lanes l where l.lane_id = r.lane_id and l.queue = 'other'").await;
        let prune = || bench.client.prune(Ring::Queue, Some(slot), Duration::ZERO);
        let fault = Fault::PassedOver { jobs: 5 };
        let held = if rotates {
            let (reason, witness) = (Gate::PendingReady(slot), passed_over[0].0);
            PruneOutcome::SkippedActive { slot, reason, witness }
        } else {
            PruneOutcome::Faulty { slot, fault }
        };
        assert_eq!(prune().await.unwrap(), held);

        let session = session(&bench).await;
        assert_eq!(session.sequences_behind().await.unwrap(), []);
        // Prune itself counts those that the slot's own evidence covers.
        assert_eq!(session.is_passed_over(slot, passed_over[0].0).await.unwrap(), rotates);
        let repaired = session.repair_sequences(None).await.unwrap();
        assert_eq!(repaired.undecided, []);
        let was: Vec<_> = repaired.requeued.iter().map(|job| job.was).collect();
        assert_eq!(was, passed_over);
        assert_eq!(session.repair_sequences(None).await.unwrap().requeued, [], "each once");
        let jobs = bench.claim(100).await;
        let now: Vec<_> = jobs.iter().map(|job| job.receipt.job).collect();
        assert_eq!(now, repaired.requeued.iter().map(|job| job.now).collect::<Vec<_>>());
        assert!(matches!(prune().await.unwrap(), PruneOutcome::Pruned { .. }));
    }
}

/// The last value of each sequence of the installation, by the catalog.
async fn last_values(bench: &Bench) -> Vec<(String, Option<i64>)> {
    // Nothing allocates from truncations_seq and notify_seq: they are only overwritten.
    let query = "select sequencename::text, last_value from pg_sequences
                  where schemaname = $1 and sequencename not in ('truncations_seq', 'notify_seq') order by 1";
    let rows = bench.sql.query(query, &[&bench.schema]).await.unwrap();
    rows.iter().map(|row| (row.get(0), row.get(1))).collect()
}

/// H73: the repair covers every sequence in the catalog.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn every_sequence_is_repaired() {
    let bench = Bench::new().await;
    bench.fail(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    // A pending request, and a later one of which only the outcome remains.
    bench.execute("insert into S.request_outcomes select S.retry(0) + 1, 'not_found', now()").await;
    bench.execute("select nextval('S.requests_request_id_seq')").await;

    let before = last_values(&bench).await;
    for (name, last) in &before {
        assert!(last.is_some(), "make this test store a row that uses {name}");
        bench.execute(&format!("alter sequence S.{name} restart")).await;
    }
    let session = session(&bench).await;
    session.repair_sequences(None).await.unwrap();
    for ((name, was), (_, now)) in before.into_iter().zip(last_values(&bench).await) {
        // No row depends on the value of this change counter.
        let needed = if name == "strays_seq" { Some(1) } else { was };
        assert!(now >= needed, "add {name} to leaf/sequences.sql: it was {was:?}, and is {now:?}");
    }
    assert_eq!(session.sequences_behind().await.unwrap(), []);
}

mod slow {
    use super::*;

    /// H01: the position that a claim reads was drawn. Read as a table, a sequence shows a value that is 32 too high while
    /// another session draws the one that PostgreSQL logs; claims would pass over the next 32 jobs.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn no_position_is_read_before_it_was_drawn() {
        let bench = Bench::new().await;
        let read = Sql::new(SchemaName::new(&bench.schema).unwrap())
            .render(&Step::ReadPosition { lane: LaneId(1) });
        let look = format!(
            "do $look$
         declare
           seen bigint;
         begin
           for n in 1..150000 loop
             select p.position into seen from ({}) as p;
             if nextval('S.position_seq') <= seen then
               raise exception 'position % was read before it was drawn', seen;
             end if;
           end loop;
         end
         $look$",
            read.sql.replace("$1", "1")
        );
        let producers = [connect_to(&bench).await, connect_to(&bench).await];
        let draw = bench.spelled("select nextval('S.position_seq') from generate_series(1, 20000)");
        let drawing = producers.map(|producer| {
            let draw = draw.clone();
            tokio::spawn(async move {
                loop {
                    producer.batch_execute(&draw).await.unwrap();
                }
            })
        });
        bench.execute(&look).await;
        drawing.iter().for_each(tokio::task::JoinHandle::abort);
    }
}

/// The repair leaves the duplicate's old row behind, here in the lane that lookups probe first.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_reused_id_names_its_original_job_after_the_repair() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("other", 1).await.unwrap();
    let original = client.enqueue(Job::new("original", &0).queue("other")).await.unwrap();
    // The other lane's claims pass the original's position.
    let mut window = Window::default();
    let spent_to = "select coalesce(max(spent_to), 0) from S.ready_claim_attempt_batches";
    while bench.number(spent_to).await < original.0 {
        client.enqueue(job(0)).await.unwrap();
        let (jobs, next) = bench.claim_from(window, 1).await;
        bench.finish(jobs.iter().map(Finished::completed).collect()).await;
        window = next;
    }
    bench.execute(&format!("select setval('S.position_seq', {}, false)", original.0)).await;
    assert_eq!(client.enqueue(job(0)).await.unwrap(), original);
    // As after an `accept_copy` that was interrupted once it had advanced the sequence.
    bench.execute("select setval('S.position_seq', 1000000); truncate S.schema_home").await;
    assert!(client.accept_copy().await.unwrap());

    assert_eq!(client.load(original).await.unwrap().unwrap().kind, "original");
    let is_available = format!("select count(*) where S.job_state({original}) = 'available'");
    assert_eq!(bench.number(&is_available).await, 1);
    let cancelled = client.jobs(awa::Selection::ids([original])).cancel(WAIT_MAX).await.unwrap();
    assert_eq!(cancelled.changed(), 1);
    assert_eq!(client.counts("other").await.unwrap().available, 0);
    assert_eq!(bench.claim(9).await.len(), 1, "the duplicate runs under a new id");
}
