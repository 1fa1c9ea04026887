//! Creates clients on a driver, and takes connections from it.

use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::SchemaName;
use awa_driver::core::ask::ReadHome;
use awa_driver::{
    BoxFuture, Checkout, Connection, Connector, Driver, Error, Need, SessionOptions, Sessions, Sql,
    showing_warnings,
};
use tokio::time::{Instant, timeout};

use super::overflow::Caller;
use super::supply::{Supply, suggests_limit};
use super::traces::Traces;
use super::{Client, ClientOptions, connector};
use crate::process::{Host, Process};

/// The longest wait for a connection of a borrowed pool, which may have no limit of its own.
const FREE_WITHIN: Duration = Duration::from_secs(30);

/// # Connecting
impl Client {
    /// Connects to the installation in `schema`, which must already be [migrated](crate::migrate).
    ///
    /// `place` is a `psql`-style connection string (see [`Connector::from_text`]), or a
    /// [`Connector`] for custom TLS, settings or passwords. Each address has a 5 s timeout unless
    /// `connect_timeout` is set.
    ///
    /// # Errors
    /// Fails if the server is unreachable ([`Error::is_connection`]; the error names the server),
    /// or if the schema does not contain a compatible installation.
    pub async fn connect(
        place: impl TryInto<Connector, Error: Into<Error>>,
        schema: &str,
    ) -> Result<Self, Error> {
        Self::connect_with(place, schema, ClientOptions::default()).await
    }

    /// Like [`Client::connect`], with options.
    ///
    /// # Errors
    /// Same as [`Client::connect`]. Also fails, before connecting, if the pool size is out of
    /// range.
    pub async fn connect_with(
        place: impl TryInto<Connector, Error: Into<Error>>,
        schema: &str,
        options: ClientOptions,
    ) -> Result<Self, Error> {
        Self::unchecked(connector(place)?, SchemaName::new(schema)?, options)?.checked().await
    }

    /// Like [`Client::connect`], on the connections of a driver such as `awa_sqlx::driver(pool)`.
    ///
    /// The client uses only the driver's pool. A [`Worker`](crate::Worker) also asks the driver for
    /// three connections outside it, for notifications, leadership and heartbeats. While the pool is
    /// exhausted, it opens up to three more, so that handlers can call their attempts and clones of
    /// this client while they hold pooled connections.
    ///
    /// # Errors
    /// Same as [`Client::connect`].
    pub async fn with_driver(driver: impl Driver, schema: &str) -> Result<Self, Error> {
        Self::with_driver_options(driver, schema, ClientOptions::default()).await
    }

    /// Like [`Client::with_driver`], with options. Only `answer_within` applies: the driver has its own
    /// pool settings. Calls time out after five times that duration.
    ///
    /// # Errors
    /// Same as [`Client::connect`].
    pub async fn with_driver_options(
        driver: impl Driver,
        schema: &str,
        options: ClientOptions,
    ) -> Result<Self, Error> {
        Self::new(Arc::new(driver), Sql::new(SchemaName::new(schema)?), options).checked().await
    }

    /// Returns a client that runs its tasks in a simulated process. Intended for `awa-sim`.
    #[must_use]
    pub fn on_host(self, host: Arc<dyn Host>) -> Self {
        Self { process: Process::new(Some(host)), ..self }
    }

    /// Returns a client that attaches the current trace context to every job that it enqueues.
    ///
    /// `current` returns a W3C Trace Context `traceparent`. It is called when the enqueue method is
    /// called, not when the result is awaited. Invalid values are ignored. With `opentelemetry`:
    ///
    /// ```ignore
    /// let client = client.with_trace_parents(|| {
    ///     let mut headers = std::collections::HashMap::new();
    ///     TraceContextPropagator::new().inject_context(&Span::current().context(), &mut headers);
    ///     headers.remove("traceparent")
    /// });
    /// ```
    ///
    /// Each attempt runs in a `tracing` span named `attempt`, with the fields `job`, `kind`,
    /// `queue`, `attempt` and `traceparent`. That span has already started when a
    /// [`Worker::layer`](crate::Worker::layer) runs, so its parent cannot be changed. To continue
    /// the trace, create a new span in the layer, set its parent from
    /// [`Attempt::trace_parent`](crate::Attempt::trace_parent) before entering it, and instrument
    /// `next.run(attempt)` with it.
    #[must_use]
    pub fn with_trace_parents(
        self,
        current: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self { traces: Traces(Some(Arc::new(current))), ..self }
    }

    /// The same client, with its installation's name in logs and metrics.
    pub(crate) fn named(self, name: Arc<str>) -> Self {
        Self { process: self.process.for_installation(name), ..self }
    }

    /// A client on tokio-postgres that has not connected yet.
    pub(crate) fn unchecked(
        connector: Connector,
        schema: SchemaName,
        options: ClientOptions,
    ) -> Result<Self, Error> {
        let behind_pooler = options.behind_pooler || connector.behind_pooler();
        let (sql, ClientOptions { connections, answer_within, .. }) = (Sql::new(schema), options);
        let sessions = SessionOptions { connections, behind_pooler, answer_within };
        let sessions = Sessions::new(connector.for_engine(), sql.clone(), sessions)?;
        Ok(Self::new(Arc::new(sessions), sql, options))
    }

    /// Boxed, so that callers' crates don't compile the connection setup again.
    pub(crate) fn checked(self) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(self.check_installation())
    }

    async fn check_installation(self) -> Result<Self, Error> {
        // An exclusive pool stays empty until it is used. On a shared pool, a producer opens no other connection.
        let within = self.options().answer_within;
        let mut connection = if self.shares_pool() {
            self.checkout().await?
        } else {
            Checkout::new(self.driver().connect(within).await?, self.sql(), within)
        };
        if self.driver().is_postgres() {
            connection.check().await?;
            connection.report_sequences_behind().await;
            self.find_standby(&mut connection).await?;
        }
        let home = connection.run(ReadHome).await;
        drop(connection);
        self.accept_for_test(home.and_then(|home| home.map_err(|r| Error::refused("read", r))))
            .await;
        Ok(self)
    }

    pub(crate) fn driver(&self) -> &Arc<dyn Driver> {
        &self.shared.driver
    }

    /// Whether the application may borrow the pool's connections too.
    pub(super) fn shares_pool(&self) -> bool {
        self.driver().exclusive_pool_size().is_none()
    }

    pub(crate) fn supply(&self) -> &Arc<Supply> {
        &self.shared.supply
    }

    /// A pooled connection for one caller.
    pub(crate) async fn checkout(&self) -> Result<Checkout<'_>, Error> {
        self.acquire(false).await
    }

    /// A pooled connection for a claim or a poll.
    pub(crate) async fn checkout_for_claims(&self) -> Result<Checkout<'_>, Error> {
        self.acquire(true).await
    }

    async fn acquire(&self, is_for_claims: bool) -> Result<Checkout<'_>, Error> {
        let mut need = Need::default();
        (need.patience, need.is_for_claims) = (self.patience, is_for_claims);
        let mut checkout = loop {
            let mut connection = self.wait_for_connection(need).await?;
            if self.shared.standby.needs_warnings() {
                connection = showing_warnings(connection);
            }
            let mut checkout = Checkout::new(connection, self.sql(), self.options().answer_within);
            checkout.share(&self.shared.shortcuts);
            if !self.is_standby_check_due() {
                break checkout;
            }
            Box::pin(self.find_standby(&mut checkout)).await?;
            // A standby that has just been found applies to this call too.
            if !self.shared.standby.needs_warnings() {
                break checkout;
            }
        };
        match self.caller {
            Caller::Worker(_) | Caller::Maintenance(_) => checkout.require_writable(),
            Caller::Application if self.needs_writable => checkout.require_writable(),
            Caller::Application => {}
        }
        Ok(checkout)
    }

    async fn wait_for_connection(&self, need: Need) -> Result<Box<dyn Connection + '_>, Error> {
        let acquiring = self.pooled_or_overflow(need);
        if !self.driver().is_postgres() {
            return acquiring.await;
        }
        let acquired = if self.shares_pool() {
            let overdue = |_| {
                Err(Error::overdue("wait for the pool to free or open a connection", FREE_WITHIN))
            };
            timeout(FREE_WITHIN, acquiring).await.unwrap_or_else(overdue)
        } else {
            acquiring.await
        };
        match &acquired {
            Ok(_) => self.supply().handle_acquired(),
            Err(error) => self.handle_no_connection(error),
        }
        acquired
    }

    fn handle_no_connection(&self, error: &Error) {
        // The application may never call again, and so never show that the pool has recovered.
        if !matches!(self.caller, Caller::Application) {
            self.supply().handle_failed();
        }
        let grace = if self.shares_pool() { self.options().answer_within } else { Duration::ZERO };
        if suggests_limit(error) {
            self.supply().handle_refused(grace);
        } else if error.is_connection_lost() && self.driver().connector().is_none() {
            self.supply().handle_unreachable(error, grace);
        }
    }

    /// Whether a connection limit or the application has left the pool without a connection to give.
    pub(crate) fn is_starved(&self) -> bool {
        self.supply().is_starved() || (self.shares_pool() && self.supply().failing_for().is_some())
    }

    /// The installation's name, if this client comes from [`Installations`](crate::Installations).
    #[must_use]
    pub fn installation(&self) -> Option<&str> {
        self.process().installation()
    }

    /// A metric's labels, with the installation's name if it has one.
    #[cfg(feature = "metrics")]
    pub(crate) fn metric_labels(
        &self,
        labels: &[(&'static str, &str)],
    ) -> Vec<(&'static str, String)> {
        let named = self.installation().map(|name| ("installation", name));
        labels.iter().copied().chain(named).map(|(name, value)| (name, value.to_owned())).collect()
    }
}

/// At a limit, a [`Dedicated`] connection pauses this many times as long as the refusal took, but well within a lease.
const RETRY_RATIO: u32 = 2;
const RETRY_WITHIN: Duration = Duration::from_secs(10);

/// A connection outside the pool, which is replaced when it is lost.
pub(crate) struct Dedicated {
    driver: Arc<dyn Driver>,
    supply: Arc<Supply>,
    sql: Sql,
    answer_within: Duration,
    own: Option<Checkout<'static>>,
    /// After a refusal, the earliest time for the next attempt.
    retry_at: Option<Instant>,
    /// How often it has tried to connect.
    pub(crate) connects: u64,
}

impl Dedicated {
    pub(crate) fn new(client: &Client, driver: &Arc<dyn Driver>, answer_within: Duration) -> Self {
        Self {
            driver: Arc::clone(driver),
            supply: Arc::clone(client.supply()),
            sql: client.sql().clone(),
            answer_within,
            own: None,
            retry_at: None,
            connects: 0,
        }
    }

    /// Connects if necessary. `None`: the connection was refused, so the caller must use the pool.
    pub(crate) async fn connection(&mut self) -> Result<Option<&mut Checkout<'static>>, Error> {
        if !self.own.as_ref().is_some_and(Checkout::is_reusable) {
            self.close();
            let begun = Instant::now();
            if self.retry_at.is_some_and(|at| begun < at) {
                return Ok(None);
            }
            let connected = self.driver.connect(self.answer_within).await;
            self.report(connected.as_ref().err());
            match connected {
                Ok(own) => {
                    self.own
                        .insert(Checkout::new(own, &self.sql, self.answer_within))
                        .require_writable();
                    self.retry_at = None;
                }
                Err(error) if self.driver.is_postgres() && error.is_connection_refused() => {
                    // A pooler may refuse by making the client wait, which must not delay every heartbeat.
                    let pause = if error.may_be_connection_limit() {
                        (begun.elapsed() * RETRY_RATIO).min(RETRY_WITHIN)
                    } else {
                        Duration::ZERO
                    };
                    let is_first = self.retry_at.replace(Instant::now() + pause).is_none();
                    // An outage is logged elsewhere.
                    if is_first && !error.is_connection() {
                        let error = format!("{error:#}");
                        tracing::warn!(%error, "a dedicated connection was refused: using the pool instead");
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(self.own.as_mut())
    }

    /// Logs outages and asks for room at a connection limit, unless the driver's connector does.
    fn report(&self, failure: Option<&Error>) {
        if self.driver.connector().is_some() || !self.driver.is_postgres() {
            return;
        }
        match failure {
            Some(error) if error.is_connection_limit() => {
                self.supply.reach.handle_reached();
                self.supply.room_requested.notify_waiters();
            }
            Some(error) if error.is_connection() => self.supply.reach.handle_failed(error),
            Some(_) => {}
            None => self.supply.reach.handle_reached(),
        }
    }

    /// Closes the connection if `result` shows that it is lost, or leads to a standby.
    pub(crate) fn note<T>(&mut self, result: &Result<T, Error>) {
        if result.as_ref().is_err_and(Error::is_connection) {
            self.close();
        }
    }

    pub(crate) fn close(&mut self) {
        (self.own, self.connects) = (None, self.connects + 1);
    }

    /// Whether it is connected without a pooler, which could lead to another server without a new connection.
    pub(crate) fn is_direct(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.era().is_some())
    }
}
