//! Run Awa on a `sqlx` pool, and enqueue and complete jobs in `sqlx` transactions.
//!
//! With [`driver()`], a client and its workers borrow connections from your pool:
//!
//! ```no_run
//! # async fn open(pool: sqlx_postgres_0_8::PgPool) -> Result<(), awa::Error> {
//! let client = awa::Client::with_driver(awa_sqlx::driver(pool.clone()), "awa").await?;
//! # Ok(())
//! # }
//! ```
//!
//! Wrap a transaction, savepoint or connection in [`Sqlx`] to pass it to Awa:
//!
//! ```no_run
//! # use awa_sqlx::Sqlx;
//! # async fn pay(
//! #     client: &awa::Client,
//! #     transaction: &mut sqlx_postgres_0_8::PgConnection,
//! # ) -> Result<(), awa::Error> {
//! // let mut transaction = pool.begin().await?;
//! // sqlx::query("insert into payments ...").execute(&mut *transaction).await?;
//! let receipt = awa::Job::new("receipt", &"ada@example.org");
//! client.enqueue(receipt).tx(Sqlx(&mut *transaction)).await?;
//! // transaction.commit().await?;
//! # Ok(())
//! # }
//! ```
//!
//! In a handler, `attempt.begin(Sqlx(&pool))` commits your writes atomically with the job's
//! completion:
//!
//! ```no_run
//! # use awa_sqlx::Sqlx;
//! # async fn ship(attempt: awa::Attempt, pool: sqlx_postgres_0_8::PgPool) -> Result<(), awa::Failure> {
//! let mut transaction = attempt.begin(Sqlx(&pool)).await?;
//! // sqlx::query("update orders set is_shipped = true ...").execute(&mut *transaction).await?;
//! transaction.enqueue(awa::Job::new("notify", &"ada@example.org")).await?;
//! transaction.commit().await?;
//! # Ok(())
//! # }
//! ```
//!
//! `sqlx` 0.9 and 0.8, from 0.8.6, are supported by the default features `sqlx-0-9` and `sqlx-0-8`.
//!
//! Transaction poolers and `statement-cache-capacity=0` need no setup: there Awa's statements are
//! unnamed, unless your own queries have already cached statements on the connection.
//!
//! `sqlx` does not pipeline, so claims and completions are sent as one statement each. If the server
//! is distant, turn off the pool's `test_before_acquire`, which adds a round trip to every call.
//! [`Sqlx`] also works with a client from `awa::Client::connect`, which has its own pool.

mod adapter;
mod begin;
mod pool;
mod probe;
mod standby;
mod tls;

use std::sync::Arc;

/// Returns a driver for `awa::Client::with_driver` that borrows connections from `pool`, a `PgPool`.
///
/// A producer opens no other connection. A worker opens three outside the pool, with the pool's
/// connect options and `after_connect` hook: for heartbeats, the leader election and `LISTEN`.
/// Behind a transaction pooler it polls instead of listening. While the pool is exhausted, it opens
/// up to three more, so that handlers that hold the pool's connections can still call Awa.
///
/// A connection returns to the pool only between transactions; if a call is dropped, its connection
/// is closed. A pool timeout, unlike a closed pool, is a connection error (`awa::Error::is_connection`).
/// Workers retry either way, so shut them down before closing the pool.
///
/// With a synchronous standby, the driver reads PostgreSQL's warning of a cancelled wait from `tracing`. That is impossible in a
/// service that has a `log` logger and no `tracing` subscriber, so its client then fails.
///
/// The driver logs a warning if the pool's TLS settings would be stricter in `psql` than they are in `sqlx`.
#[must_use]
pub fn driver<P>(pool: P) -> SqlxDriver<P>
where
    SqlxDriver<P>: awa_driver::Driver,
{
    SqlxDriver { pool, listens: true, findings: Arc::default() }
}

/// A driver on a `sqlx` pool, from [`driver()`].
#[derive(Clone, Debug)]
pub struct SqlxDriver<P> {
    pool: P,
    listens: bool,
    findings: Arc<probe::Findings>,
}

impl<P> SqlxDriver<P> {
    /// Makes workers poll instead of using `LISTEN`, which saves a connection. The driver does this
    /// by itself when it detects a transaction pooler.
    #[must_use]
    pub fn without_listen(self) -> Self {
        Self { listens: false, ..self }
    }
}

/// Adapts a `sqlx` connection for Awa. Use `Sqlx(&mut *transaction)` with `awa::Enqueue::tx`, and
/// `Sqlx(&pool)` or `Sqlx(&mut connection)` with `awa::Attempt::begin`.
#[derive(Debug)]
pub struct Sqlx<C>(pub C);

/// A `sqlx` transaction started by `awa::Attempt::begin`.
#[derive(Debug)]
pub struct SqlxTransaction<T>(T);

/// A row returned by `sqlx`.
#[derive(Debug)]
pub struct SqlxRow<R>(R);
