//! Implements `Driver` on the pool of each supported version of `sqlx`.
//!
//! A `sqlx` future that is dropped leaves its statement running, and the pool only waits for the
//! response before it reuses the connection. It does not roll back a transaction that it didn't
//! begin, and cannot recover from an interrupted COPY. So a discarded connection is always closed.

use std::time::Duration;

use awa_driver::tokio_postgres::error::SqlState;

/// The time limit for opening a connection outside the pool, unless the pool's own is shorter.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// How long connecting may take before the driver looks for the cause.
const DIAGNOSE_AFTER: Duration = Duration::from_millis(500);
/// How often an idle listener tests its connection, and the time limit for a response.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// The time limit for finding out a pooler's mode, which usually takes 25 round trips in session mode.
const PROBE_WITHIN: Duration = Duration::from_secs(15);

/// Errors after the `cached_*` functions or their privileges were removed, as by a restore.
const UNAVAILABLE: [SqlState; 2] = [SqlState::UNDEFINED_FUNCTION, SqlState::INSUFFICIENT_PRIVILEGE];

const ACQUIRING: &str = "acquire a connection from the sqlx pool";
const PROBING: &str = "check whether the connection can cache statements";
const CONNECTING: &str = "open a connection with the sqlx pool's options";
const LISTENING: &str = "listen for new jobs";

const NEEDS_SUBSCRIBER: &str = "install a `tracing` subscriber instead of a `log` logger, and don't compile warnings out; or use Client::connect";

macro_rules! pool {
    ($module:ident, $core:ident, $postgres:ident) => {
        mod $module {
            use std::sync::Arc;
            use std::time::Duration;

            use awa_driver::listen::Notification;
            use awa_driver::{
                BoxFuture, ClientError, Connection, Driver, Error, Flush, Flushed, Need, Sql,
                Subscription, TextRow,
            };
            use tokio::time::{Instant, sleep, timeout, timeout_at};
            use $core::acquire::Acquire as _;
            use $core::connection::{ConnectOptions as _, Connection as _};
            use $core::pool::PoolConnection;
            use $core::Error as SqlxError;
            use $postgres::{PgConnection, PgListener, PgPool, Postgres};

            use super::{
                ACQUIRING, CHECK_EVERY, CONNECT_WITHIN, CONNECTING, DIAGNOSE_AFTER, LISTENING,
                NEEDS_SUBSCRIBER, PROBE_WITHIN, PROBING, UNAVAILABLE,
            };
            use crate::adapter::$module::{Sender, client_error, script, text_rows};
            use crate::probe::$module::{caches, choose_plans, has_session, is_direct};
            use crate::standby::can_watch;
            use crate::tls::$module::report_weaknesses;
            use crate::{SqlxDriver, probe::Findings};

            impl Driver for SqlxDriver<PgPool> {
                fn acquire(
                    &self,
                    _: Need,
                ) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
                    let check_tls = || report_weaknesses(&self.pool.connect_options());
                    self.findings.tls_check.get_or_init(check_tls);
                    Box::pin(async {
                        let source = Source::Pooled(borrow(&self.pool).await?);
                        Ok(Box::new(Held { source, findings: Arc::clone(&self.findings) }) as _)
                    })
                }

                fn connect(
                    &self,
                    _: Duration,
                ) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
                    Box::pin(async {
                        let own = open(&self.pool, |own| own.acquire()).await?.detach();
                        let source = Source::Dedicated(own, self.pool.clone());
                        Ok(Box::new(Held { source, findings: Arc::clone(&self.findings) }) as _)
                    })
                }

                fn detects_cancelled_waits(&self) -> Result<(), &'static str> {
                    if can_watch() { Ok(()) } else { Err(NEEDS_SUBSCRIBER) }
                }

                fn is_behind_pooler<'a>(
                    &'a self,
                    connection: &'a mut awa_driver::Checkout<'_>,
                ) -> BoxFuture<'a, Result<bool, Error>> {
                    Box::pin(async {
                        let rows =
                            connection.query("check for a pooler", crate::probe::IS_DIRECT).await?;
                        Ok(rows.first().is_some_and(|row| !row.is_true(0)))
                    })
                }

                fn listen<'a>(
                    &'a self,
                    sql: &'a Sql,
                ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
                    Box::pin(async {
                        if !self.listens {
                            return Ok(None);
                        }
                        let connect = |own| async move { PgListener::connect_with(&own).await };
                        let mut inner = open(&self.pool, connect).await?;
                        // The worker must learn of a lost connection, to poll for what it missed.
                        inner.eager_reconnect(false);
                        if !can_listen(answered(inner.acquire()).await?, &self.pool).await? {
                            return Ok(None);
                        }
                        let check_at = Instant::now() + CHECK_EVERY;
                        let mut listener = Listener { inner, listen: sql.listen(), check_at };
                        listener.set_listening(true).await?;
                        Ok(Some(Box::new(listener) as _))
                    })
                }
            }

            async fn borrow(pool: &PgPool) -> Result<PoolConnection<Postgres>, Error> {
                pool.acquire().await.map_err(|error| pool_error(ACQUIRING, pool, error))
            }

            /// Behind a transaction pooler, LISTEN would stay on a backend that other clients use.
            async fn can_listen(own: &mut PgConnection, pool: &PgPool) -> Result<bool, Error> {
                if answered(is_direct(own)).await? {
                    return Ok(true);
                }
                let mut other = borrow(pool).await?;
                let found = answered_within(PROBE_WITHIN, has_session(own, &mut other)).await;
                found.inspect_err(|_| other.close_on_drop())
            }

            /// Connects through a temporary copy of `pool`, the only way to run its hooks.
            async fn open<T, F: Future<Output = Result<T, SqlxError>>>(
                pool: &PgPool,
                connect: impl FnOnce(PgPool) -> F,
            ) -> Result<T, Error> {
                if pool.is_closed() {
                    return Err(pool_error(CONNECTING, pool, SqlxError::PoolClosed));
                }
                let (options, target) = (pool.options().clone(), pool.connect_options());
                let limit = options.get_acquire_timeout().min(CONNECT_WITHIN);
                let options = options.min_connections(0).max_connections(1).acquire_timeout(limit);
                let options = options.idle_timeout(None).max_lifetime(None);
                let own = options.connect_lazy_with((*target).clone());
                // A pool retries after "too many connections" and reports only a timeout. Heartbeats
                // need the real error, to fall back on pooled connections.
                let mut refusal = None;
                let diagnose = async {
                    sleep(DIAGNOSE_AFTER.min(limit / 2)).await;
                    let error = target.connect().await.err()?;
                    let error = pool_error(CONNECTING, &own, error);
                    if !error.is_connection_limit() {
                        return Some(error);
                    }
                    // The pool's own attempt may hold the last free connection, and still succeed.
                    refusal = Some(error);
                    sleep(DIAGNOSE_AFTER / 2).await;
                    refusal.take()
                };
                let opened = tokio::select! {
                    biased;
                    opened = connect(own.clone()) => opened,
                    Some(error) = diagnose => return Err(error),
                };
                opened.map_err(|error| refusal.unwrap_or_else(|| pool_error(CONNECTING, &own, error)))
            }

            fn pool_error(doing: &str, pool: &PgPool, error: SqlxError) -> Error {
                match error {
                    SqlxError::PoolTimedOut => {
                        Error::overdue(doing, pool.options().get_acquire_timeout())
                    }
                    SqlxError::PoolClosed => {
                        // It never reopens, so this is no reason to retry.
                        Error::postgres(doing, ClientError::of_client(false, error))
                    }
                    error => Error::postgres(doing, client_error(error)),
                }
            }

            struct Held {
                source: Source,
                findings: Arc<Findings>,
            }

            enum Source {
                Pooled(PoolConnection<Postgres>),
                /// With the service's pool: once that is closed, a worker must not look alive.
                Dedicated(PgConnection, PgPool),
            }

            impl Source {
                fn raw(&mut self) -> &mut PgConnection {
                    match self {
                        Self::Pooled(connection) => connection,
                        Self::Dedicated(connection, _) => connection,
                    }
                }
            }

            impl Held {
                async fn send(&mut self, flush: Flush<'_>) -> Result<Flushed, Error> {
                    let (connection, sql) = (self.source.raw(), flush.sql());
                    if flush.begins() {
                        let chosen = choose_plans(connection, sql, &self.findings).await;
                        chosen.map_err(|error| Error::postgres(PROBING, client_error(error)))?;
                    }
                    let calls_functions = !caches(connection)
                        && self.findings.functions().get(sql.schema()) == Some(&true);
                    let may_commit = flush.commits_writes();
                    let sender = Sender { connection, may_autocommit: false, may_commit };
                    if !calls_functions {
                        return flush.send(sender).await;
                    }
                    let sent = flush.rendered_by(&sql.through_functions()).send(sender).await;
                    sent.inspect_err(|error| {
                        if error.sqlstate().is_some_and(|state| UNAVAILABLE.contains(state)) {
                            self.findings.functions().remove(sql.schema());
                        }
                    })
                }
            }

            impl Connection for Held {
                fn flush<'a>(
                    &'a mut self,
                    flush: Flush<'a>,
                ) -> BoxFuture<'a, Result<Flushed, Error>> {
                    Box::pin(self.send(flush))
                }

                fn query<'a>(
                    &'a mut self,
                    text: &'a str,
                ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
                    Box::pin(text_rows(self.source.raw(), text))
                }

                fn discard(&mut self) {
                    if let Source::Pooled(connection) = &mut self.source {
                        connection.close_on_drop();
                    }
                }

                fn is_reusable(&self) -> bool {
                    !matches!(&self.source, Source::Dedicated(_, pool) if pool.is_closed())
                }
            }

            struct Listener {
                inner: PgListener,
                listen: String,
                /// `sqlx` sets no TCP keepalive, so only a ping detects a silent network.
                check_at: Instant,
            }

            async fn answered<T>(
                exchange: impl Future<Output = Result<T, SqlxError>>,
            ) -> Result<T, Error> {
                answered_within(CHECK_EVERY, exchange).await
            }

            async fn answered_within<T>(
                limit: Duration,
                exchange: impl Future<Output = Result<T, SqlxError>>,
            ) -> Result<T, Error> {
                let answer = timeout(limit, exchange).await;
                let answer = answer.map_err(|_| Error::overdue(LISTENING, limit))?;
                answer.map_err(|error| Error::postgres(LISTENING, client_error(error)))
            }

            impl Subscription for Listener {
                fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
                    Box::pin(async {
                        let received = loop {
                            let received = timeout_at(self.check_at, self.inner.try_recv()).await;
                            if received.is_err() {
                                answered(async { self.inner.acquire().await?.ping().await })
                                    .await?;
                            }
                            self.check_at = Instant::now() + CHECK_EVERY;
                            if let Ok(received) = received {
                                break received;
                            }
                        };
                        let error = match received {
                            Ok(Some(received)) => {
                                return Ok(Notification::parse(received.payload()));
                            }
                            Ok(None) => ClientError::of_client(true, "the connection was lost"),
                            Err(error) => client_error(error),
                        };
                        Err(Error::postgres(LISTENING, error))
                    })
                }

                fn set_listening(&mut self, listens: bool) -> BoxFuture<'_, Result<(), Error>> {
                    let Self { inner, listen, .. } = self;
                    let text = if listens { listen.as_str() } else { "unlisten *" };
                    Box::pin(answered(async move {
                        script(inner.acquire().await?, text).await.map(drop)
                    }))
                }
            }
        }
    };
}

#[cfg(feature = "sqlx-0-8")]
pool!(v0_8, sqlx_core_0_8, sqlx_postgres_0_8);
#[cfg(feature = "sqlx-0-9")]
pool!(v0_9, sqlx_core_0_9, sqlx_postgres_0_9);
