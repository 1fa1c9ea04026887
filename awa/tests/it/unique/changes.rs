//! A handler sees every change that commits with an enqueue of its key, even if the enqueue stores nothing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::tokio_postgres::Transaction;
use awa::{EnqueueOutcome, Job, JobId, RunningWorker, Until, Worker};
use awa_core::ask::AwaitProducers;
use awa_core::{JobKey, Refusal};
use futures_util::future::join_all;

use crate::common::{Bench, connect_to, job, wait};

const MODES: [Until; 2] = [Until::Started, Until::InTurn];

/// Rows with a version each, and the newest version of each that a handler has read.
struct Rows {
    bench: Bench,
    until: Until,
    seen: Arc<Mutex<BTreeMap<i64, i64>>>,
}

impl Rows {
    async fn new(until: Until, count: i64) -> Self {
        let bench = Bench::new().await;
        bench.execute("create table public.rows (id bigint primary key, version bigint)").await;
        bench
            .execute(&format!("insert into public.rows select generate_series(0, {count} - 1), 0"))
            .await;
        bench.execute("grant all on public.rows to public").await;
        Self { bench, until, seen: Arc::default() }
    }

    fn refresh(&self, id: i64) -> Job {
        job(id).key(&id.to_string()).unique(self.until).tag("kept")
    }

    async fn start(&self) -> RunningWorker {
        let (seen, sql) = (Arc::clone(&self.seen), Arc::new(connect_to(&self.bench).await));
        let handler = move |_, id: i64| {
            let (seen, sql) = (Arc::clone(&seen), Arc::clone(&sql));
            async move {
                let read = "select version from public.rows where id = $1";
                let version: i64 = sql.query_one(read, &[&id]).await?.get(0);
                let mut seen = seen.lock().unwrap();
                let newest = seen.entry(id).or_default();
                *newest = version.max(*newest);
                Ok(())
            }
        };
        let worker = Worker::new(self.bench.client.clone()).queue("q", 16);
        worker.handler_of("k", handler).start().await.unwrap()
    }

    /// Changes a row and enqueues its refresh, through the library or through SQL. Returns whether the job is new.
    async fn change(&self, transaction: &Transaction<'_>, id: i64, by_sql: bool) -> bool {
        let update = "update public.rows set version = version + 1 where id = $1";
        transaction.execute(update, &[&id]).await.unwrap();
        if !by_sql {
            let enqueue = self.bench.client.enqueue_keyed([self.refresh(id)]);
            return matches!(enqueue.tx(transaction).await.unwrap()[0], EnqueueOutcome::New(_));
        }
        let until = if self.until == Until::Started { "started" } else { "in_turn" };
        let call =
            format!("select is_new from S.enqueue_keyed('q', 'k', '{id}', '{id}', '{until}')");
        transaction.query_one(&self.bench.spelled(&call), &[]).await.unwrap().get(0)
    }

    async fn until_fresh(&self) {
        let rows =
            self.bench.sql.query("select id, version from public.rows where version > 0", &[]);
        let wanted: Vec<(i64, i64)> =
            rows.await.unwrap().iter().map(|row| (row.get(0), row.get(1))).collect();
        self.until_seen(&wanted).await;
    }

    async fn until_seen(&self, versions: &[(i64, i64)]) {
        let is_seen =
            |(id, version): &(i64, i64)| self.seen.lock().unwrap().get(id) >= Some(version);
        wait::until("a handler reads each row's version", async || versions.iter().all(is_seen))
            .await;
    }

    /// Eight producers update the rows for `duration`. While they continue, handlers must catch up with every row.
    async fn churn(&self, count: i64, duration: Duration) {
        let (working, stop) = (self.start().await, AtomicBool::new(false));
        let stop = &stop;
        let producers = (0..8).map(|producer| async move {
            let mut connection = connect_to(&self.bench).await;
            let mut id = producer;
            while !stop.load(Ordering::Relaxed) {
                id = (id + 7) % count;
                let transaction = connection.transaction().await.unwrap();
                self.change(&transaction, id, producer % 2 == 0).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
                transaction.commit().await.unwrap();
            }
        });
        let audit = async {
            tokio::time::sleep(duration).await;
            self.bench
                .until("select count(*) from public.rows where version = 0", |n| n == 0)
                .await;
            self.until_fresh().await;
            stop.store(true, Ordering::Relaxed);
        };
        tokio::join!(join_all(producers), audit);
        self.until_fresh().await;
        working.shutdown(Duration::from_secs(30)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_waiting_job_starts_after_the_producer_commits() {
    for until in MODES {
        let rows = Rows::new(until, 2).await;
        let mut producer = connect_to(&rows.bench).await;
        // One job comes from SQL and one from the library, and each is found the other way.
        for is_new in [true, false] {
            let transaction = producer.transaction().await.unwrap();
            assert_eq!(rows.change(&transaction, 0, is_new).await, is_new);
            assert_eq!(rows.change(&transaction, 1, !is_new).await, is_new);
            if is_new {
                transaction.commit().await.unwrap();
                continue;
            }
            let working = rows.start().await;
            rows.bench.until("select count(*) from S.deferred_jobs", |n| n == 2).await;
            transaction.commit().await.unwrap();
            rows.until_seen(&[(0, 2), (1, 2)]).await;
            working.shutdown(Duration::from_secs(30)).await.unwrap();
        }
        let counted = "select count(*) from S.terminal_jobs where attempt <> 1";
        assert_eq!(rows.bench.number(counted).await, 0, "waiting counts no attempt");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_long_transaction_delays_no_key_for_ever() {
    for until in MODES {
        let rows = Rows::new(until, 1).await;
        let first = rows.bench.client.enqueue(rows.refresh(0).max_attempts(7)).await.unwrap();
        let mut producer = connect_to(&rows.bench).await;
        let transaction = producer.transaction().await.unwrap();
        assert!(!rows.change(&transaction, 0, false).await);
        let working = rows.start().await;
        rows.until_seen(&[(0, 0)]).await;

        let successor = rows.bench.client.find_by_key("k", "0").await.unwrap().unwrap();
        assert_ne!(successor, first);
        let successor = rows.bench.client.load(successor).await.unwrap().unwrap();
        assert_eq!((successor.args.as_deref(), successor.max_attempts), (Some("0"), 7));
        assert!(successor.payload.unwrap().contains("kept"));
        transaction.commit().await.unwrap();
        rows.until_seen(&[(0, 1)]).await;
        working.shutdown(Duration::from_secs(30)).await.unwrap();
    }
}

/// The transaction that took the key rolls back, so only the spare or its successor can see the change.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_shared_spare_sees_the_changes_of_its_producers() {
    for until in MODES {
        let rows = Rows::new(until, 1).await;
        let mut slow = connect_to(&rows.bench).await;
        let upload = slow.transaction().await.unwrap();
        rows.bench.client.enqueue(rows.refresh(0)).tx(&upload).await.unwrap();
        let spare = rows.bench.client.enqueue(rows.refresh(0)).await.unwrap();
        let mut quick = connect_to(&rows.bench).await;
        let request = quick.transaction().await.unwrap();
        assert!(!rows.change(&request, 0, false).await);
        upload.rollback().await.unwrap();

        let working = rows.start().await;
        // The open request doesn't delay the producer that has committed.
        rows.until_seen(&[(0, 0)]).await;
        let waits = format!(
            "select count(*) from S.deferred_jobs where job_id <> {spare} or run_lease > 2"
        );
        rows.bench.until(&waits, |n| n == 1).await;
        request.commit().await.unwrap();
        rows.until_seen(&[(0, 1)]).await;
        working.shutdown(Duration::from_secs(30)).await.unwrap();
    }
}

/// Producers that rely on a waiting job block only that job: not each other, and not the job that had the key before.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn open_producers_block_only_the_waiting_job() {
    let rows = Rows::new(Until::InTurn, 1).await;
    let (bench, refresh) = (&rows.bench, rows.refresh(0));
    let job = bench.client.enqueue(refresh.clone()).await.unwrap();
    let (mut one, mut two) = (connect_to(bench).await, connect_to(bench).await);
    let open = [one.transaction().await.unwrap(), two.transaction().await.unwrap()];
    for transaction in &open {
        assert_eq!(bench.client.enqueue(refresh.clone()).tx(transaction).await.unwrap(), job);
    }
    let key = bench.sql.query_one(&bench.spelled("select key from S.job_keys"), &[]).await.unwrap();
    let key = JobKey(key.get::<_, &[u8]>(0).try_into().unwrap());
    let wait =
        async |job| bench.client.run(AwaitProducers { key, job, wait_ms: 10 }).await.unwrap();
    assert_eq!(wait(JobId(job.0 - 1)).await, Ok(()));
    for transaction in open {
        assert_eq!(wait(job).await, Err(Refusal::LockTimeout));
        transaction.rollback().await.unwrap();
    }
    assert_eq!(wait(job).await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn concurrent_producers_leave_no_row_stale() {
    for until in MODES {
        Rows::new(until, 10).await.churn(10, Duration::from_millis(500)).await;
    }
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn eight_producers_update_a_hundred_rows_for_a_minute() {
        let minute = Duration::from_secs(60);
        join_all(
            MODES.map(|until| async move { Rows::new(until, 100).await.churn(100, minute).await }),
        )
        .await;
    }
}
