//! Large workflows whose worker processes are killed throughout, judged by the handlers' own logs.

pub mod crew;
#[path = "../../../../core/tests/it/dice.rs"]
mod dice;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::process::{Command, Stdio};

use awa::engine::ops::{PruneOutcome, RotateOutcome};
use awa::engine::{Ring, Slot, SlotState};
use awa::{Handle, Maintenance, MaintenanceService};

use super::*;
use crate::common::faults::soon;
use crate::common::{connect_to, fresh_schema, of_database};
use crew::{Crew, log};

/// The size of the large tests. `AWA_TEST_WORKFLOW_JOBS=100000` runs them at full size.
fn size(default: usize) -> usize {
    std::env::var("AWA_TEST_WORKFLOW_JOBS").map_or(default, |jobs| jobs.parse().unwrap())
}

fn numbered(kind: &str, number: usize) -> Job {
    Job::new(kind, &number).queue("q")
}

/// The handler of the worker processes. `url` is for the steps' own connections.
async fn handle(attempt: Attempt, url: String) -> Result<(), Failure> {
    let number: usize = serde_json::from_str(attempt.args())?;
    match attempt.kind() {
        "node" => {
            log("start", number, "");
            tokio::time::sleep(Duration::from_millis(number as u64 % 20)).await;
            attempt.set_result(&number)?;
            log("end", number, "");
        }
        "member" => {
            if number.is_multiple_of(100) {
                attempt.add_members("part", [numbered("part", number)]).await?;
            }
            log("member", number, "");
        }
        "part" => log("part", number, ""),
        "report" => {
            let progress = attempt.batch().await?.unwrap().progress().await?;
            log("report", progress.completed as usize, attempt.job());
        }
        "transfer" => {
            let (mut postgres, mut entries) = (awa::connect(&url).await?, Vec::<i64>::new());
            for name in ["debit", "credit"] {
                entries.push(match attempt.begin_step(name, &mut postgres).await? {
                    ControlFlow::Break(entry) => entry,
                    ControlFlow::Continue(step) => {
                        let insert = "insert into ledger (job, step) values ($1, $2) returning id";
                        let row = step.query_one(insert, &[&(number as i64), &name]).await?;
                        log("inserted", number, name);
                        tokio::time::sleep(Duration::from_millis(10)).await;
                        step.commit(row.get(0)).await?
                    }
                });
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            log("booked", number, format!("{entries:?}"));
        }
        "order" => {
            let signal = attempt.signal("paid").await?;
            log("token", number, signal.token());
            log("paid", number, format!("{:?}", signal.wait::<usize>(30 * DAY).await?));
        }
        kind => panic!("no handler for {kind}"),
    }
    Ok(())
}

/// Prunes a slot, again while a lock blocks that: autovacuum visits large slots.
async fn prune(client: &Client, ring: Ring, slot: Slot) -> PruneOutcome {
    loop {
        match client.prune(ring, Some(slot), DAY).await.unwrap() {
            PruneOutcome::Blocked { .. } => crate::common::pause().await,
            outcome => return outcome,
        }
    }
}

/// Rotates each ring and prunes every sealed slot, all of which must succeed.
async fn prune_everything(client: &Client) {
    for ring in [Ring::Claim, Ring::Queue] {
        for is_last in [false, true] {
            for slot in client.ring(ring).await.unwrap().slots {
                if slot.state == SlotState::Sealed {
                    let pruned = soon("the slot's locks", prune(client, ring, slot.slot)).await;
                    assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{ring}: {pruned:?}");
                }
            }
            if !is_last {
                let rotated = client.rotate(ring).await.unwrap();
                assert!(matches!(rotated, RotateOutcome::Rotated { .. }), "{ring}: {rotated:?}");
            }
        }
    }
}

/// Dumps the database, and restores it as a new one.
async fn restore(bench: &Bench) -> Bench {
    let name = fresh_schema();
    bench.execute(&format!("create database {name}")).await;
    let [url, granted_url] = [&bench.url, &bench.granted_url].map(|url| of_database(url, &name));
    let mut dump = Command::new("pg_dump")
        .args(["--dbname", &bench.url])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let psql = Command::new("psql")
        .args(["-X", "-q", "-v", "ON_ERROR_STOP=1", "--dbname", &url])
        .stdin(dump.stdout.take().unwrap())
        .stdout(Stdio::null())
        .status();
    assert!(dump.wait().unwrap().success() && psql.unwrap().success());
    // As the owner, who may accept the copy and advance its time.
    let client = Client::connect(&url, &bench.schema).await.unwrap();
    assert!(client.accept_copy().await.unwrap());
    let (sql, schema) = (awa::connect(&url).await.unwrap(), bench.schema.clone());
    sql.batch_execute("set jit = off").await.unwrap();
    Bench { client, schema, sql, url, granted_url, _pooler: None }
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_random_graph_runs_no_job_early_and_loses_none() {
        const JOBS: usize = 1_000;
        let bench = Bench::new().await;
        let mut dice = dice::Dice(7);
        let parents: Vec<Vec<_>> =
            (0..JOBS).map(|n| (0..dice.index(5).min(n)).map(|_| dice.index(n)).collect()).collect();
        // The graph grows while it runs, so parents finish before, during and after an enqueue.
        let enqueue = async {
            let mut handles: Vec<Handle> = Vec::new();
            for (number, parents) in parents.iter().enumerate() {
                let job = numbered("node", number).after(parents.iter().map(|n| handles[*n]));
                handles.push(bench.client.track(job).await.unwrap().handle());
            }
            handles
        };
        let crew = Crew::start(&bench, 8, "start", JOBS).await;
        let (handles, lines) = tokio::join!(enqueue, crew.work_until("completed", JOBS));

        let (mut ended, mut first_child) = (BTreeSet::new(), BTreeMap::new());
        for line in &lines {
            if line.event == "end" {
                ended.insert(line.number);
                continue;
            }
            assert_eq!(first_child.get(&line.number), None, "{line:?} follows its child's start");
            for parent in &parents[line.number] {
                assert!(ended.contains(parent), "{line:?} precedes the end of {parent}");
                first_child.entry(*parent).or_insert(line.number);
            }
        }
        assert_eq!(ended.len(), JOBS);
        for (number, handle) in handles.into_iter().enumerate() {
            let status = bench.client.tracked(handle).status().await.unwrap();
            assert_eq!(status.value::<usize>().unwrap(), number);
        }
    }

    /// H79
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_large_batch_has_exactly_one_follow_up() {
        let (bench, members) = (Bench::new().await, size(20_000));
        let all = members + members.div_ceil(100);
        let batch = bench.client.batch((0..members).map(|number| numbered("member", number)));
        let report = batch.then(numbered("report", 0)).await.unwrap().follow_up().unwrap();
        let crew = Crew::start(&bench, 64, "member", members).await;
        let lines = crew.work_until("completed", all + 1).await;

        let first = lines.iter().position(|line| line.event == "report").unwrap();
        let ran: BTreeSet<_> = lines[..first].iter().map(|l| (&l.event, l.number)).collect();
        assert_eq!(ran.len(), all);
        let reports = lines.iter().filter(|line| line.event == "report");
        let reports: BTreeSet<_> = reports.map(|line| (line.number, line.text.clone())).collect();
        assert_eq!(reports, [(all, report.id().to_string())].into());
        assert_eq!(bench.client.counts("q").await.unwrap().total(), all as i64 + 1);
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_step_in_its_own_transaction_takes_effect_once() {
        const JOBS: usize = 200;
        let bench = Bench::new().await;
        bench.execute("create table ledger (id bigserial, job bigint, step text)").await;
        bench.client.enqueue_many((0..JOBS).map(|n| numbered("transfer", n))).await.unwrap();
        let crew = Crew::start(&bench, 4, "inserted", 2 * JOBS).await;
        let lines = crew.work_until("completed", JOBS).await;

        let inserts = lines.iter().filter(|line| line.event == "inserted").count();
        assert!(inserts > 2 * JOBS, "no step was interrupted");
        assert_eq!(bench.number("select count(*) from ledger").await, 2 * JOBS as i64);
        let read = "select job, array_agg(id order by step desc) from ledger group by job";
        let rows = bench.sql.query(read, &[]).await.unwrap();
        let stored = rows
            .iter()
            .map(|row| (row.get::<_, i64>(0) as usize, format!("{:?}", row.get::<_, Vec<i64>>(1))));
        assert_eq!(crew::texts(&lines, "booked"), stored.collect());
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn suspended_jobs_pin_nothing_survive_a_restore_and_expire() {
        let (bench, jobs) = (Bench::new().await, size(2_000));
        bench.client.enqueue_many((0..jobs).map(|n| numbered("order", n))).await.unwrap();
        let mut crew = Crew::start(&bench, 64, "token", jobs).await;
        crew.kill_until("waiting_external", jobs).await;
        let idle = "select count(*) from pg_stat_activity where state like 'idle in transaction%'";
        bench.until(idle, |sessions| sessions == 0).await;
        let tokens = crew::texts(&crew.stop().await, "token");
        assert_eq!(tokens.len(), jobs);

        prune_everything(&bench.client).await;
        for table in ["ready_entries", "lease_claim_batches", "done_entries"] {
            assert_eq!(bench.rows(table).await, 0, "{table}");
        }
        let bench = restore(&bench).await;
        let (numbers, tokens): (Vec<_>, Vec<_>) =
            tokens.into_iter().map(|(number, token)| (number as i64, token)).unzip();
        let signal = "select count(*) from unnest($1::text[], $2::bigint[]) as s (token, number)
                       where S.signal(token, to_jsonb(number)) = 'accepted'";
        let sender = connect_to(&bench).await;
        let accepted = sender.query_one(&bench.spelled(signal), &[&tokens, &numbers]).await;
        assert_eq!(accepted.unwrap().get::<_, i64>(0), jobs as i64);
        let crew = Crew::start(&bench, 64, "paid", jobs).await;
        let paid = crew::texts(&crew.work_until("completed", jobs).await, "paid");
        assert_eq!(paid, (0..jobs).map(|number| (number, format!("Some({number})"))).collect());

        // Each job has its registration, its signal, and the marker that it has read the value.
        assert_eq!(bench.rows("promises").await, 3 * jobs as i64);
        testing::advance(&bench.client, 7 * DAY).await.unwrap();
        let leader = MaintenanceService::start(bench.client.clone(), Maintenance::default());
        for table in ["promises", "needs", "watches", "wake_ups", "failure_hooks"] {
            let is_left = format!("select count(*) from (select from S.{table} limit 1) as first");
            bench.until(&is_left, |rows| rows == 0).await;
        }
        soon("the leader stops", leader.shutdown()).await;
    }
}
