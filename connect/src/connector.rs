//! Connects to a server as `psql` would, with a time limit on every wait.

use std::error::Error as _;
use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config};

use crate::backend::{Backend, History};
use crate::environment::Process;
use crate::error::Error;
use crate::failure::{Problem, Reason, Tried};
use crate::link::{Closer, Link};
use crate::plan::{Dial, Plan, Target, dial};
use crate::reach::Reach;
use crate::settings::{Server, Settings, Wanted};
use crate::stream::Stream;
use crate::text::Unusable;
use crate::warning::warn;

type Asking = Pin<Box<dyn Future<Output = Result<String, Problem>> + Send>>;

/// Default time without an answer after which a connection is checked.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Opens connections to one database.
///
/// [`Connector::from_text`] connects the way `psql` does. Use [`Connector::new`] for TLS or
/// settings that a connection string cannot express.
#[derive(Clone)]
pub struct Connector {
    source: Source,
    password: Option<Arc<dyn Fn() -> Asking + Send + Sync>>,
    behind_pooler: bool,
    prepared_statements: bool,
    is_for_engine: bool,
    history: History,
    reach: Reach,
    /// Notified when the server refuses a required connection for a connection limit.
    room: Arc<Notify>,
}

#[derive(Clone)]
enum Source {
    Text(Arc<str>),
    Own(Arc<Config>, Dial),
}

impl Connector {
    /// Connects with `config` over `tls`.
    ///
    /// Timeouts left at tokio-postgres's defaults are shortened: 5 s per address, and about 10 s to
    /// detect a dead peer. With several hosts, the first writable host is used unless
    /// `target_session_attrs` is `ReadOnly`.
    pub fn new<T>(config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Stream> + Clone + Send + Sync + 'static,
        T::Stream: Send + 'static,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Stream>>::Future: Send,
    {
        Self::of(Source::Own(Arc::new(config), dial(tls)), false)
    }

    fn of(source: Source, behind_pooler: bool) -> Self {
        let (history, reach) = (History::default(), Reach::default());
        let (prepared_statements, room) = (false, Arc::default());
        Self {
            is_for_engine: false,
            source,
            password: None,
            behind_pooler,
            prepared_statements,
            history,
            reach,
            room,
        }
    }

    /// Connects like `psql`, given a URL (`postgresql://..`), `key=value` pairs, or a database
    /// name.
    ///
    /// The environment and the files that libpq reads are consulted again for each connection.
    ///
    /// # Errors
    /// Fails if the string, or a file that it names, is invalid. The error never contains a
    /// password.
    pub fn from_text(text: &str) -> Result<Self, Error> {
        let settings = Settings::read(text, &Process).map_err(Error::Settings)?;
        if !settings.ignored.is_empty() {
            let names = settings.ignored_names();
            tracing::warn!(%names, "ignoring connection parameters that Awa does not support");
        }
        let Settings { behind_pooler, prepared_statements, .. } = settings;
        Plan::of_settings(settings, &Process).map_err(Error::Settings)?;
        Ok(Self { prepared_statements, ..Self::of(Source::Text(text.into()), behind_pooler) })
    }

    /// Uses prepared statements behind PgBouncer too, which is somewhat faster. It must be version
    /// 1.22.1 or later, with `max_prepared_statements` above 0, and so must every other pooler
    /// between it and the server.
    #[must_use]
    pub fn with_prepared_statements(self) -> Self {
        Self { prepared_statements: true, ..self }
    }

    /// Whether prepared statements may be used behind a pooler.
    #[must_use]
    pub fn prepared_statements(&self) -> bool {
        self.prepared_statements
    }

    /// Calls `password` for each new connection, to support expiring credentials such as cloud IAM
    /// tokens. The callback has the connection timeout: 5 s, or `connect_timeout`.
    #[must_use]
    pub fn with_password<F, P, E>(mut self, password: F) -> Self
    where
        F: Fn() -> P + Send + Sync + 'static,
        P: Future<Output = Result<String, E>> + Send + 'static,
        E: Into<Problem>,
    {
        self.password = Some(Arc::new(move || {
            let asked = password();
            Box::pin(async move { asked.await.map_err(Into::into) })
        }));
        self
    }

    /// Shares `other`'s failover history, so that both reject an old primary once either has seen
    /// the new primary.
    #[must_use]
    pub fn with_history_of(self, other: &Self) -> Self {
        Self { history: other.history.clone(), ..self }
    }

    /// Whether the connection string declares a transaction pooler with `pgbouncer=true`.
    #[must_use]
    pub fn behind_pooler(&self) -> bool {
        self.behind_pooler
    }

    /// Connects to the first suitable server. Each address has its own timeout, so an unresponsive
    /// address does not block the rest.
    ///
    /// # Errors
    /// Fails if no server is reachable ([`Error::is_connection`]), or if a server rejects the user
    /// or database. The error lists each server tried and why it failed.
    pub async fn connect(&self) -> Result<Link, Error> {
        let mut plan = self.plan().map_err(Error::Settings)?;
        if let Some(password) = &self.password {
            let given = match timeout(plan.limit, password()).await {
                Ok(given) => given,
                Err(_) => Err(format!("it took more than {:?}", plan.limit).into()),
            };
            match given {
                Ok(password) => plan.common.password(password),
                Err(problem) => return Err(Error::Unreachable(plan.without_password(problem))),
            };
        }
        let tried = match plan.wanted {
            Wanted::PreferStandby => match self.search(&plan, Wanted::Standby).await {
                Ok(link) => return Ok(link),
                Err(_) => self.search(&plan, Wanted::Any).await,
            },
            wanted @ (Wanted::Any
            | Wanted::ReadWrite
            | Wanted::ReadOnly
            | Wanted::Primary
            | Wanted::Standby) => self.search(&plan, wanted).await,
        };
        tried.map_err(|tried| {
            let error = Error::Unreachable(tried);
            if error.is_connection() {
                self.reach.handle_failed(&error);
            }
            error
        })
    }

    /// Declares that the connections run only Awa's statements, so that they may be stricter than an application expects.
    #[doc(hidden)]
    #[must_use]
    pub fn for_engine(self) -> Self {
        Self { is_for_engine: true, ..self }
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn is_for_engine(&self) -> bool {
        self.is_for_engine
    }

    /// Whether the last connection attempt reached no server. An outage is logged once, not for
    /// every failure.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        self.reach.is_lost()
    }

    /// Resolves when the server next refuses a required connection because of a connection limit.
    /// The owner of an optional connection should then close it.
    pub async fn room_requested(&self) {
        self.room.notified().await;
    }

    /// Wakes the tasks that wait in [`Connector::room_requested`].
    pub fn request_room(&self) {
        self.room.notify_waiters();
    }

    /// Runs `work` on a dedicated connection. It fails if the connection is lost, but waits for a
    /// server that is only busy.
    ///
    /// # Errors
    /// Same as [`Connector::connect`].
    pub async fn with<T>(&self, work: impl AsyncFnOnce(&mut Client) -> T) -> Result<T, Error> {
        Ok(self.with_closer(work).await?.0)
    }

    /// Like [`Connector::with`], but also returns the connection's closer, which knows why it was closed.
    #[doc(hidden)]
    pub async fn with_closer<T>(
        &self,
        work: impl AsyncFnOnce(&mut Client) -> T,
    ) -> Result<(T, Closer), Error> {
        let mut link = self.connect().await?;
        let watch = link.watch(self.clone(), ANSWER_WITHIN);
        // If this future is dropped, the server must not keep a backend waiting for it.
        let mut unfinished = CloseOnDrop(watch.backend.is_direct.then(|| watch.closer.clone()));
        let done = watch.answered(true, work(&mut link)).await;
        unfinished.0 = None;
        Ok((done, watch.closer))
    }

    fn plan(&self) -> Result<Plan, Unusable> {
        match &self.source {
            Source::Text(text) => Plan::of_settings(Settings::read(text, &Process)?, &Process),
            Source::Own(config, dial) => Plan::of_config(config, Arc::clone(dial)),
        }
    }

    /// Tries each address of each server.
    async fn search(&self, plan: &Plan, wanted: Wanted) -> Result<Link, Tried> {
        let mut tried = Tried::default();
        for server in plan.in_order(self.reach.last().as_deref()) {
            let targets = match plan.targets(server).await {
                Ok(targets) => targets,
                Err(reason) => {
                    tried.0.push((server.to_string(), reason));
                    continue;
                }
            };
            for target in targets {
                match self.attempt(plan, server, &target, wanted).await {
                    Ok(link) => {
                        self.reach.handle_connected(server.to_string(), &target.name);
                        return Ok(link);
                    }
                    Err(reason) => {
                        if matches!(reason, Reason::Superseded) {
                            let message = "skipping a server that was the primary before a failover; \
                                           if it was restored on purpose, restart this program";
                            self.reach.handle_skipped(&target.name, &reason.in_full(), message);
                        } else if plan.servers.len() > 1 && !matches!(reason, Reason::Unsuitable(_))
                        {
                            let message = "can't connect to this server: trying the next";
                            self.reach.handle_skipped(&target.name, &reason.in_full(), message);
                        }
                        let is_final = reason.is_final();
                        tried.0.push((target.name, reason));
                        if is_final {
                            return Err(tried);
                        }
                    }
                }
            }
        }
        Err(tried)
    }

    /// Tries one address, in each mode of TLS that `sslmode` allows. If all fail, returns the error
    /// of the attempt with TLS.
    async fn attempt(
        &self,
        plan: &Plan,
        server: &Server,
        target: &Target,
        wanted: Wanted,
    ) -> Result<Link, Reason> {
        let mut told = Reason::Silent(plan.limit);
        for (at, mode) in target.modes.iter().enumerate() {
            let mut config = target.config.clone();
            config.ssl_mode(*mode);
            let reason = match self.log_in(plan, server, config, wanted).await {
                Ok(link) => {
                    if at > 0 && *mode == SslMode::Disable {
                        warn_of_plain_text(target, &told);
                    }
                    return Ok(link);
                }
                Err(reason) => reason,
            };
            #[cfg(feature = "tls")]
            if matches!(self.source, Source::Text(_)) {
                crate::tls::explain_failure(&target.name, &reason);
            }
            let is_over = !depends_on_tls(&reason);
            if at == 0 || *mode != SslMode::Disable {
                told = reason;
            }
            if is_over {
                break;
            }
        }
        Err(told)
    }

    /// Tries the given password, or else the password file's while the server rejects them.
    async fn log_in(
        &self,
        plan: &Plan,
        server: &Server,
        mut config: Config,
        wanted: Wanted,
    ) -> Result<Link, Reason> {
        let passwords = if config.get_password().is_none() { &server.passwords[..] } else { &[] };
        let mut passwords = passwords.iter().peekable();
        loop {
            if let Some(password) = passwords.next() {
                config.password(password);
            }
            match self.attempt_once(plan, config.clone(), wanted).await {
                Err(reason) if passwords.peek().is_some() && is_rejected_login(&reason) => {}
                result => return result,
            }
        }
    }

    async fn attempt_once(
        &self,
        plan: &Plan,
        config: Config,
        wanted: Wanted,
    ) -> Result<Link, Reason> {
        let begun = Instant::now();
        let end = begun + plan.limit;
        let opened = match timeout_at(end, (plan.dial)(config)).await {
            Ok(dialed) => dialed?,
            Err(_) => return Err(Reason::Silent(plan.limit)),
        };
        let mut unfinished = CloseOnDrop(Some(opened.closer.clone()));
        let backend = match timeout_at(end, self.admit(&opened.client, wanted, begun)).await {
            Ok(admitted) => admitted?,
            Err(_) => return Err(Reason::Queued(plan.limit)),
        };
        unfinished.0 = None;
        if self.is_for_engine {
            opened.require_replication();
        }
        Ok(opened.admitted(backend))
    }

    /// Checks that a server is of the wanted kind. `begun`: when the connection was begun.
    async fn admit(
        &self,
        client: &Client,
        wanted: Wanted,
        begun: Instant,
    ) -> Result<Backend, Reason> {
        let backend = Backend::behind(client, begun, &self.history).await;
        let backend = backend.map_err(|error| Reason::Postgres(error.into()))?;
        if backend.is_superseded() {
            return Err(Reason::Superseded);
        }
        let refusal = match wanted {
            Wanted::ReadWrite if backend.is_read_only => "it is read-only",
            Wanted::ReadOnly if !backend.is_read_only => "it is not read-only",
            Wanted::Primary if backend.is_standby => "it is a standby",
            Wanted::Standby if !backend.is_standby => "it is not a standby",
            Wanted::ReadWrite
            | Wanted::ReadOnly
            | Wanted::Primary
            | Wanted::Standby
            | Wanted::PreferStandby
            | Wanted::Any => {
                self.history.note(&backend);
                return Ok(backend);
            }
        };
        Err(Reason::Unsuitable(refusal.to_owned()))
    }
}

/// Closes a connection that is dropped before its work is done, even if the server never answers.
struct CloseOnDrop(Option<Closer>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if let Some(closer) = self.0.take() {
            closer.close();
        }
    }
}

fn is_rejected_login(reason: &Reason) -> bool {
    reason.client_error().is_some_and(|error| {
        error.is_rejected_login() || error.code().is_some_and(|code| code.code().starts_with("28"))
    })
}

/// Reports a fallback to plain text, of which `psql` says nothing.
fn warn_of_plain_text(target: &Target, tls_failure: &Reason) {
    warn(&format!(
        "connected to {} without TLS, because the attempt with TLS failed: {}; set `sslmode=require` to forbid \
         this, or `sslmode=disable` to accept it",
        target.name,
        tls_failure.in_full()
    ));
}

/// Whether an attempt with TLS may succeed after one without failed, or the other way round: the
/// server's rules refuse this client (`pg_hba.conf`), or the handshake failed.
fn depends_on_tls(reason: &Reason) -> bool {
    let Some(error) = reason.client_error() else { return false };
    if let Some(code) = error.code() {
        return code.code().starts_with("28");
    }
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| {
        [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset]
            .contains(&cause.kind())
    })
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}

#[cfg(test)]
mod tests;
