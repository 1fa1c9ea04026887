//! Enqueue and complete Awa jobs in `sqlx` transactions.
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
//! `sqlx` 0.8 is supported by default, and 0.9 with the `sqlx-0-9` feature. An `awa::Worker` still
//! uses its own connections: `sqlx` does not pipeline statements, so a claim would take six round
//! trips instead of one.

mod adapter;
mod begin;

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
