//! Finds out what a connection supports. `sqlx` exposes neither its cache's capacity nor the process
//! id from the handshake, which would reveal a pooler.
//!
//! A named statement fails behind most transaction poolers, and `sqlx` 0.8 never closes it if the
//! cache is disabled. An unnamed statement is parsed and bound in separate round trips, so outside a
//! transaction a pooler may bind its parameters to another client's statement.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};

use awa_driver::Sql;
use awa_driver::core::SchemaName;

const BACKEND: &str = include_str!("sql/Backend.sql");
pub(crate) const IS_DIRECT: &str = include_str!("sql/IsDirect.sql");
static KEEPS_BACKEND: LazyLock<String> =
    LazyLock::new(|| format!("{}or ({IS_DIRECT})", Sql::is_in_transaction()));
const POSITION: &str = include_str!("sql/Position.sql");
/// The rounds in which nothing else may run on a connection's backend. Behind a busy transaction pooler, a few can pass by chance.
const UNDISTURBED_ROUNDS: usize = 8;
/// Not every round has to pass, because an idle backend sometimes runs a transaction of its own to refresh its catalog caches.
const MAX_ROUNDS: usize = 24;

/// What a driver has learned about its pool.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// A connection led to a pooler or had no cache. The opposite is checked for each connection,
    /// because the pool's address may be pointed at a pooler later.
    cannot_cache: AtomicBool,
    functions: Mutex<BTreeMap<SchemaName, bool>>,
    pub(crate) tls_check: OnceLock<()>,
}

impl Findings {
    /// Whether the role may call each installation's `cached_*` functions.
    pub(crate) fn functions(&self) -> MutexGuard<'_, BTreeMap<SchemaName, bool>> {
        self.functions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

macro_rules! probe {
    ($module:ident, $core:ident, $postgres:ident) => {
        pub(crate) mod $module {
            use std::sync::atomic::Ordering;

            use awa_driver::tokio_postgres::error::SqlState;
            use awa_driver::{Sql, has_standby};
            use $core::connection::Connection as _;
            use $core::executor::Executor as _;
            use $core::row::Row as _;
            use $core::{Error, query::query};
            use $postgres::{PgConnection, Postgres};

            use super::{
                BACKEND, Findings, IS_DIRECT, KEEPS_BACKEND, MAX_ROUNDS, POSITION,
                UNDISTURBED_ROUNDS,
            };
            use crate::adapter::$module::script;

            /// Whether the connection already relies on named statements, so that Awa can add its own.
            pub(crate) fn caches(connection: &PgConnection) -> bool {
                connection.cached_statements_size() > 0
            }

            pub(crate) async fn is_direct(connection: &mut PgConnection) -> Result<bool, Error> {
                is_true(connection, IS_DIRECT).await
            }

            /// Whether the next two round trips are certain to reach the same backend.
            pub(crate) async fn keeps_backend(
                connection: &mut PgConnection,
            ) -> Result<bool, Error> {
                // `sqlx` knows only of the transactions that it began itself.
                Ok(connection.is_in_transaction() || is_true(connection, &KEEPS_BACKEND).await?)
            }

            /// Whether the next statement would commit by itself and wait for a standby, without a warning if that is cancelled.
            pub(crate) async fn hides_cancelled_wait(
                connection: &mut PgConnection,
            ) -> Result<bool, Error> {
                if !has_standby() || connection.is_in_transaction() {
                    return Ok(false);
                }
                let rows = script(connection, Sql::find_standby()).await?;
                let row = rows.first().ok_or(Error::RowNotFound)?;
                let waits = row.try_get_unchecked::<bool, _>(0)?;
                let hides_warnings = row.try_get_unchecked::<bool, _>(1)?;
                Ok(waits
                    && hides_warnings
                    && !is_true(connection, Sql::is_in_transaction()).await?)
            }

            /// Whether `own` has a backend to itself, as behind a pooler in session mode.
            ///
            /// A transaction pooler that rotates its backends changes them between two adjacent queries. One that reuses
            /// the latest backend lends it to `other`. A saturated one may do neither, but it lends the backend to a waiting
            /// client, which leaves a gap in the numbers of its transactions.
            pub(crate) async fn has_session(
                own: &mut PgConnection,
                other: &mut PgConnection,
            ) -> Result<bool, Error> {
                let (backend, mut last) = match position(own).await {
                    Err(Error::Database(error))
                        if error.code().as_deref()
                            == Some(SqlState::INSUFFICIENT_PRIVILEGE.code()) =>
                    {
                        return Ok(false);
                    }
                    first => first?,
                };
                let mut undisturbed = 0;
                for _ in 0..MAX_ROUNDS {
                    if position(own).await?.0 != backend || position(other).await?.0 == backend {
                        return Ok(false);
                    }
                    let (current, transaction) = position(own).await?;
                    if current != backend {
                        return Ok(false);
                    }
                    undisturbed += usize::from(transaction == last + 2);
                    if undisturbed == UNDISTURBED_ROUNDS {
                        return Ok(true);
                    }
                    last = transaction;
                }
                Ok(false)
            }

            async fn position(connection: &mut PgConnection) -> Result<(i32, i64), Error> {
                let rows = script(connection, POSITION).await?;
                let row = rows.first().ok_or(Error::RowNotFound)?;
                Ok((row.try_get_unchecked(0)?, row.try_get_unchecked(1)?))
            }

            /// Starts the cache of a direct connection, or else looks for the functions that replace it.
            pub(crate) async fn choose_plans(
                connection: &mut PgConnection,
                sql: &Sql,
                findings: &Findings,
            ) -> Result<(), Error> {
                let is_untried =
                    !caches(connection) && !findings.cannot_cache.load(Ordering::Relaxed);
                if is_untried && is_direct(connection).await? {
                    connection.execute(query::<Postgres>(BACKEND)).await?;
                }
                if caches(connection) {
                    return Ok(());
                }
                findings.cannot_cache.store(true, Ordering::Relaxed);
                if !findings.functions().contains_key(sql.schema()) {
                    let may_call = is_true(connection, &sql.has_cached_functions()).await?;
                    findings.functions().insert(sql.schema().clone(), may_call);
                }
                Ok(())
            }

            async fn is_true(connection: &mut PgConnection, text: &str) -> Result<bool, Error> {
                let rows = script(connection, text).await?;
                let value: Option<&str> =
                    rows.first().ok_or(Error::RowNotFound)?.try_get_unchecked(0)?;
                Ok(value == Some("t"))
            }
        }
    };
}

#[cfg(feature = "sqlx-0-8")]
probe!(v0_8, sqlx_core_0_8, sqlx_postgres_0_8);
#[cfg(feature = "sqlx-0-9")]
probe!(v0_9, sqlx_core_0_9, sqlx_postgres_0_9);
