//! Cases about the connections of a PostgreSQL driver.

use std::future::pending;
use std::time::Duration;

use awa::engine::{Checkout, Need, Notified};
use awa::tokio_postgres::Client;
use awa::{Attempt, Error, Failure, JobState, Mismatch, QueueName, UserError};
use awa_core::ask::{DeclareQueue, FindLanes};
use awa_core::ops::{AskLease, Ended};
use awa_core::runtime::leader::Lease;
use awa_core::{Operation, Refusal, Span, Transaction};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::jobs::{GRACE, start_hasty, succeeding};
use super::{Fixture, Outcome, WAIT_LIMIT, until};
use crate::conformance::{Conformance, admin, sql};

const SCHEMA: &str = Conformance::SCHEMA;
/// The largest pool that a driver under test may have.
const POOL_MAX: usize = 32;

/// Counts the database's other sessions that meet `condition`.
async fn sessions(admin: &Client, condition: &str) -> Outcome<i64> {
    // A transaction would otherwise see the same statistics every time.
    admin.batch_execute("select pg_stat_clear_snapshot()").await?;
    let count = format!(
        "select count(*) from pg_stat_activity
         where datname = current_database() and pid <> pg_backend_pid() and {condition}"
    );
    Ok(admin.query_one(&count, &[]).await?.get(0))
}

async fn terminate_others(admin: &Client) -> Outcome {
    let terminate = "select pg_terminate_backend(pid, 10000) from pg_stat_activity
                     where datname = current_database() and pid <> pg_backend_pid()";
    Ok(admin.batch_execute(terminate).await?)
}

/// A driver that listens delivers notifications, and reports a lost connection instead of replacing it.
pub(super) async fn notifications(f: &Fixture<'_>) -> Outcome {
    let (driver, admin) = (f.connect.driver(f.url).await, admin(f.url).await);
    let Some(mut subscription) = driver.listen(&sql()).await? else { return Ok(()) };
    for _ in 0..2 {
        // A cancelled call must not disturb the next.
        let idle = timeout(Duration::from_millis(20), subscription.receive()).await;
        assert!(idle.is_err(), "nothing was sent, but receive returned {idle:?}");
        f.client.notify_workers(f.queue).await?;
        let received = timeout(WAIT_LIMIT, subscription.receive()).await;
        let notified = received.map_err(|_| "no notification arrived")??.notified;
        assert!(matches!(&notified, Notified::Lanes(lanes) if !lanes.is_empty()), "{notified:?}");
        subscription.set_listening(false).await?;
        subscription.set_listening(true).await?;
    }
    terminate_others(&admin).await?;
    let lost = timeout(WAIT_LIMIT, subscription.receive()).await;
    let lost = lost.map_err(|_| "Subscription::receive did not report a lost connection")?;
    assert!(lost.as_ref().is_err_and(Error::is_connection), "not a connection error: {lost:?}");
    Ok(())
}

/// Declares a queue, signals that, and never commits.
struct Unfinished(DeclareQueue, oneshot::Sender<()>);

impl Operation for Unfinished {
    type Outcome = ();

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<()> {
        tx.ask(self.0).await?;
        let _ = self.1.send(());
        pending().await
    }
}

/// Drops a call between two flushes, and another in the middle of a statement.
pub(super) async fn dropped_call(f: &Fixture<'_>) -> Outcome {
    let (admin, queue) = (admin(f.url).await, QueueName::new("never_committed")?);
    for is_blocked in [false, true] {
        if is_blocked {
            admin.batch_execute(&format!("begin; lock table {SCHEMA}.queues")).await?;
        }
        let (wrote, written) = oneshot::channel();
        let is_waiting = async || Ok(sessions(&admin, "wait_event_type = 'Lock'").await? > 0);
        tokio::select! {
            ran = f.client.run(Unfinished(DeclareQueue::new(queue.clone(), 1)?, wrote)) => {
                return Err(format!("the call ended early: {ran:?}").into());
            }
            Ok(()) = written => {}
            waits = until("the statement waits", is_waiting), if is_blocked => waits?,
        }
        admin.batch_execute("rollback").await?;
        // These calls would see the write, or commit it, on a connection that went back to the pool.
        for _ in 0..POOL_MAX {
            let lanes = f.client.run(FindLanes { queue: queue.clone() }).await?;
            assert_eq!(lanes, Ok(Vec::new()), "Connection::discard must close the connection");
        }
        let none_open = async || Ok(sessions(&admin, "state like 'idle in%'").await? == 0);
        until("no transaction is open", none_open).await?;
    }
    Ok(())
}

/// A lock timeout is a refusal, after which the same connection works.
pub(super) async fn lock_timeout(f: &Fixture<'_>) -> Outcome {
    let (driver, admin) = (f.connect.driver(f.url).await, admin(f.url).await);
    let (lease, within) = (|| AskLease::new(1, Span::from_secs(30)), Duration::from_secs(12));
    for connection in [driver.acquire(Need::default()).await?, driver.connect(within).await?] {
        let mut connection = Checkout::new(connection, &sql(), within);
        let backend = connection.query("identify the backend", "select pg_backend_pid()").await?;
        assert_eq!(connection.run(lease()).await?, Ok(Lease::Granted));
        admin.batch_execute(&format!("begin; select from {SCHEMA}.leadership for update")).await?;
        assert_eq!(connection.run(lease()).await?, Err(Refusal::LockTimeout));
        admin.batch_execute("rollback").await?;
        assert!(connection.is_reusable(), "the connection was given up");
        assert_eq!(connection.run(AskLease::new(1, Span::ZERO)).await?, Ok(Lease::Granted));
        let after = connection.query("identify the backend", "select pg_backend_pid()").await?;
        assert_eq!(after, backend, "the connection was replaced");
    }
    Ok(())
}

/// Keeps its connection until it is dropped.
struct Hog;

impl Operation for Hog {
    type Outcome = ();

    async fn run<T: Transaction>(self, _: &mut T) -> Ended<()> {
        pending().await
    }
}

/// A worker continues while the application's calls occupy the pool, as they do when they wait for
/// a handler's locks.
pub(super) async fn exhausted_pool(f: &Fixture<'_>) -> Outcome {
    let with_step = |attempt: Attempt| async move {
        Ok(attempt.step("step", || async { Ok::<_, Failure>(()) }).await?)
    };
    let worker = start_hasty(|| f.hasty_worker().fallback(with_step)).await?;
    let mut hogs = JoinSet::new();
    for _ in 0..2 * POOL_MAX {
        let client = f.client.clone();
        hogs.spawn(async move { client.run(Hog).await });
    }
    let probe = || timeout(Duration::from_millis(200), f.client.database_time());
    until("the pool is exhausted", async || Ok(!matches!(probe().await, Ok(Ok(_))))).await?;
    let (health, mut age, mut beats) = (worker.health(), Duration::ZERO, 0);
    let has_beaten = async || {
        let before = std::mem::replace(&mut age, health.last_heartbeat());
        beats += u32::from(age < before);
        Ok(beats >= 3)
    };
    until("heartbeats are confirmed; Driver::connect must bypass the pool", has_beaten).await?;
    // The job must be promoted, claimed and completed.
    let other = Fixture { client: f.connect.client(f.url).await?, ..*f };
    let later = other.client.enqueue(f.job().run_in(Duration::from_millis(500))).await?;
    other.reaches(later, JobState::Completed).await?;
    hogs.shutdown().await;
    f.reaches(f.client.enqueue(f.job()).await?, JobState::Completed).await?;
    worker.shutdown(GRACE).await?;
    Ok(())
}

pub(super) async fn bulk_copy(f: &Fixture<'_>) -> Outcome {
    assert_eq!(f.client.copy(vec![f.job(); 100]).await?, 100);
    assert_eq!(f.client.counts(f.queue).await?.available, 100);
    Ok(())
}

/// After every connection is terminated, calls fail only with connection errors and then recover.
pub(super) async fn terminated_backends(f: &Fixture<'_>) -> Outcome {
    let worker = start_hasty(|| succeeding(f.hasty_worker())).await?;
    f.reaches(f.client.enqueue(f.job()).await?, JobState::Completed).await?;
    terminate_others(&admin(f.url).await).await?;
    let (health, terminated) = (worker.health(), tokio::time::Instant::now());
    let recovered = |result: Result<bool, Error>| match result {
        Err(error) if error.is_connection() => Ok(false),
        result => Ok(result?),
    };
    let enqueue = async || recovered(f.client.enqueue(f.job()).await.map(|_| true));
    until("an enqueue succeeds", enqueue).await?;
    let has_run = async || recovered(f.client.counts(f.queue).await.map(|n| n.completed >= 2));
    until("the worker runs another job", has_run).await?;
    let has_beaten = async || Ok(terminated.elapsed() > health.last_heartbeat());
    until("a heartbeat is confirmed", has_beaten).await?;
    worker.shutdown(GRACE).await?;
    Ok(())
}

/// Destroys the installation, so it is the last case of its group.
pub(super) async fn schema_check(f: &Fixture<'_>) -> Outcome {
    let admin = admin(f.url).await;
    let table = format!("{SCHEMA}.schema_migrations");
    let forget = format!("delete from {table} where version = (select max(version) from {table})");
    admin.batch_execute(&forget).await?;
    let error = f.connect.client(f.url).await.err().ok_or("an older schema was accepted")?;
    assert!(matches!(error.as_mismatch(), Some(Mismatch::SchemaOlder { .. })), "{error:#}");
    admin.batch_execute(&format!("alter schema {SCHEMA} rename to elsewhere")).await?;
    let error = f.connect.client(f.url).await.err().ok_or("a missing schema was accepted")?;
    assert!(matches!(error.as_user_error(), Some(UserError::UnknownSchema { .. })), "{error:#}");
    Ok(())
}
