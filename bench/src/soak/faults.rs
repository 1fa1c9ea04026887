//! Executes the plan of faults. Each fault ends by itself.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use awa::tokio_postgres::Client;
use awa_devpg::proxy::{Connections, Direction, Flow, Proxy};
use rustix::process::{Pid, Signal, kill_process};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::lab::connect;
use crate::soak::clock::At;
use crate::soak::crew::Crew;
use crate::soak::plan::{Fault, Planned};
use crate::soak::storm;

/// Tables that faults lock: one of each part of the engine.
const TABLES: [&str; 6] = [
    "ready_entries",
    "lease_claim_batches",
    "deferred_jobs",
    "done_entries",
    "queue_ring_state",
    "attempt_state",
];

/// Workers, connections and server that faults act on.
pub(crate) struct Ground {
    /// Connection string of the server itself.
    pub(crate) url: String,
    /// The proxy through which workers and producers reach the server.
    pub(crate) proxy: Proxy,
    pub(crate) crew: Arc<Crew>,
}

impl Ground {
    /// Executes the plan, and returns when the last fault has ended.
    pub(crate) async fn inflict(self: &Arc<Self>, plan: &[Planned], began: Instant) -> Result<()> {
        let mut under_way = JoinSet::new();
        for &planned in plan {
            sleep_until(began + planned.at).await;
            println!("{}  {planned}", At::now());
            let ground = Arc::clone(self);
            under_way.spawn(async move { ground.one(planned).await });
        }
        while let Some(ended) = under_way.join_next().await {
            ended??;
        }
        Ok(())
    }

    async fn one(&self, planned: Planned) -> Result<()> {
        let Planned { lasts, which, fault, at: _ } = planned;
        match fault {
            Fault::KillWorker => self.crew.kill(which).await,
            Fault::FreezeWorker => self.crew.freeze(which, lasts).await,
            Fault::StopWorker => self.crew.replace(which).await,
            Fault::CancelStatements => storm::run(&self.url, lasts).await,
            Fault::CutConnections => {
                self.proxy.set(Connections::Open, Direction::ToClient, Flow::Reset);
                Ok(())
            }
            Fault::SilenceServer => {
                self.proxy.set(Connections::All, Direction::ToClient, Flow::Swallow);
                sleep(lasts).await;
                // Answers were swallowed: the connections are useless now.
                self.proxy.set(Connections::Open, Direction::ToClient, Flow::Reset);
                self.proxy.set(Connections::New, Direction::ToClient, Flow::Pass);
                Ok(())
            }
            Fault::EndSessions
            | Fault::LockLanes
            | Fault::LockFences
            | Fault::LockTable
            | Fault::CrashServer
            | Fault::PinSnapshot => {
                // Another fault, such as a crash of the server, may end this one early.
                if let Err(error) = self.on_server(fault, lasts, which).await {
                    println!("{}  {fault:?} ended early: {error:#}", At::now());
                }
                Ok(())
            }
        }
    }

    async fn on_server(&self, fault: Fault, lasts: Duration, which: u64) -> Result<()> {
        let sql = connect(&self.url).await?;
        // A lock that can't be had is given up after 10 s, so that each fault ends.
        sql.batch_execute("set lock_timeout = '10s'").await?;
        match fault {
            Fault::EndSessions => {
                let (which, count) = (which as i64, 1 + which as i64 % 8);
                let end = include_str!("../../sql/soak/end_sessions.sql");
                sql.execute(end, &[&which, &count]).await?;
            }
            Fault::LockLanes => {
                hold(&sql, include_str!("../../sql/soak/lock_lanes.sql"), lasts).await?;
            }
            Fault::LockFences => {
                hold(&sql, include_str!("../../sql/soak/lock_fences.sql"), lasts).await?;
            }
            Fault::LockTable => {
                let table = TABLES[which as usize % TABLES.len()];
                let lock = format!("begin; lock table awa.{table} in access exclusive mode");
                sql.batch_execute(&lock).await?;
                sleep(lasts).await;
                sql.batch_execute("rollback").await?;
            }
            Fault::PinSnapshot => {
                sql.batch_execute("begin isolation level repeatable read; select from pg_class")
                    .await?;
                sleep(lasts).await;
                sql.batch_execute("rollback").await?;
            }
            Fault::CrashServer => {
                let process: i32 = sql.query_one("select pg_backend_pid()", &[]).await?.get(0);
                // Other backends can't trust the shared memory of a killed one: the server ends them all and recovers.
                kill_process(
                    Pid::from_raw(process).context("a process without an id")?,
                    Signal::KILL,
                )?;
            }
            Fault::KillWorker
            | Fault::FreezeWorker
            | Fault::StopWorker
            | Fault::CancelStatements
            | Fault::CutConnections
            | Fault::SilenceServer => {}
        }
        Ok(())
    }
}

/// Holds advisory locks of Awa's for a while.
async fn hold(sql: &Client, locks: &str, lasts: Duration) -> Result<()> {
    // The class id can be read only while a lock is held, so not while nothing is claimed and nothing ends.
    let mut class = None;
    while class.is_none() {
        let found = sql.query_opt(include_str!("../../sql/soak/lock_class.sql"), &[]).await?;
        class = found.map(|row| row.get::<_, i64>(0));
    }
    sql.batch_execute("begin").await?;
    sql.execute(locks, &[&class]).await?;
    sleep(lasts).await;
    sql.batch_execute("rollback").await?;
    Ok(())
}
