//! A worker process of the soak. Its handlers record in a table of the soak's own how they will return.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use awa::tokio_postgres::types::ToSql;
use awa::tokio_postgres::{Client as Sql, NoTls, Row};
use awa::{Attempt, Failure, Maintenance, Worker};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;

use crate::soak::driver::Driver;
use crate::soak::enqueues::Origin;
use crate::soak::features::{self, Task};
use crate::soak::limits::Keyed;
use crate::soak::{COMPLETED_RETENTION, DEADLINE, FAILED_RETENTION, QUEUES, operated, workflows};

/// Jobs of a queue that a worker runs at a time.
const PLACES: u32 = 24;

/// Args of all jobs.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct Args {
    /// How long the first attempt takes; later ones take a tenth of it.
    pub(crate) ms: u64,
    #[serde(flatten)]
    pub(crate) origin: Option<Origin>,
}

/// Kinds of jobs, by what their handlers do.
pub(crate) const KINDS: [&str; 6] =
    ["quick", "flaky", "fatal", "slow", "panics", super::auditor::TRASH];

/// Works until SIGTERM comes or the process that started this one is gone, which closes standard input.
pub(crate) async fn run(url: &str, driver: Driver, is_operated: bool) -> Result<()> {
    // Panics of handlers are a part of the load, and not printed.
    std::panic::set_hook(Box::new(|_| {}));
    std::thread::spawn(|| {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(1)
    });
    let mut told = signal(SignalKind::terminate())?;
    let working = loop {
        let started =
            if is_operated { operated::work(url).await } else { start(url, driver).await };
        match started {
            Ok(working) => break working,
            // The server may be away just now.
            Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    };
    told.recv().await;
    // Jobs whose ends can't be stored now run again past their deadline.
    let _ = working.shutdown(Duration::from_secs(5)).await;
    Ok(())
}

async fn start(url: &str, driver: Driver) -> Result<awa::RunningWorker> {
    let client = driver.connect(url).await?;
    let notes = Arc::new(Notes { url: url.to_owned(), sql: Mutex::new(None) });
    let mut worker = Worker::new(client).deadline(Some(DEADLINE)).maintenance(Some(Maintenance {
        failed_retention: FAILED_RETENTION,
        completed_retention: COMPLETED_RETENTION,
        ..Maintenance::default()
    }));
    for queue in QUEUES {
        worker = worker.queue(queue, PLACES);
    }
    for kind in KINDS {
        let notes = Arc::clone(&notes);
        worker = worker.handler_of(kind, move |attempt, args: Args| {
            let notes = Arc::clone(&notes);
            async move { handle(kind, &attempt, &args, &notes).await }
        });
    }
    for kind in [features::KIND, features::TRANSACTS] {
        let notes = Arc::clone(&notes);
        worker = worker.handler_of(kind, move |attempt, args: Keyed<Task>| {
            let notes = Arc::clone(&notes);
            async move { features::handlers::handle(&attempt, args.task, &notes).await }
        });
    }
    worker = worker.handler_of(workflows::KIND, move |attempt, args: Keyed<workflows::Task>| {
        let notes = Arc::clone(&notes);
        async move { workflows::handle(&attempt, args.task, &notes).await }
    });
    Ok(worker.start().await?)
}

async fn handle(kind: &str, attempt: &Attempt, args: &Args, notes: &Notes) -> Result<(), Failure> {
    let ms = if attempt.number() == 1 { args.ms } else { args.ms / 10 };
    tokio::time::sleep(Duration::from_millis(ms)).await;
    let is_first = attempt.number() == 1;
    let succeeds = match kind {
        "flaky" => attempt.number() > 2,
        "panics" => !is_first,
        "fatal" => false,
        // Operators are to find failures and successes of this kind.
        super::auditor::TRASH => attempt.job().0 % 2 == 0,
        _ => true,
    };
    notes.insist(attempt, succeeds).await;
    match (kind, succeeds) {
        (_, true) => Ok(()),
        ("panics", false) => panic!("as it has to"),
        ("flaky", false) => Err(Failure::retry_after("not yet", Duration::from_millis(300))),
        (_, false) => Err(Failure::permanent("never")),
    }
}

/// Writes the results that handlers announce, on one connection at a time.
pub(crate) struct Notes {
    url: String,
    sql: Mutex<Option<Arc<Sql>>>,
}

impl Notes {
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Writes a handler's result. Returns when it is committed, however often the connection is lost.
    pub(crate) async fn insist(&self, attempt: &Attempt, succeeds: bool) {
        let insert = "insert into soak.handled values ($1, $2, $3) returning job";
        self.query(insert, &[&attempt.job().0, &attempt.number(), &succeeds]).await;
    }

    /// Retries a statement until it returns its one row.
    pub(crate) async fn query(&self, text: &str, values: &[&(dyn ToSql + Sync)]) -> Row {
        loop {
            if let Ok(row) = self.try_query(text, values).await {
                return row;
            }
            *self.sql.lock().await = None;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    async fn try_query(&self, text: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Row> {
        let sql = {
            let mut sql = self.sql.lock().await;
            match &*sql {
                Some(sql) => Arc::clone(sql),
                None => {
                    let (client, connection) =
                        awa::tokio_postgres::connect(&self.url, NoTls).await?;
                    tokio::spawn(connection);
                    Arc::clone(sql.insert(Arc::new(client)))
                }
            }
        };
        Ok(sql.query_one(text, values).await?)
    }
}
