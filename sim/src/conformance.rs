//! The conformance suite for drivers.

mod doomed;
mod histories;
mod on_postgres;
mod tables;
mod workers;

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;

use awa::engine::{Driver, Sql};
use awa::{Client, Connector, Error, tokio_postgres};
use awa_core::SchemaName;
use awa_devpg::{Options, Server};
pub use histories::conform;
pub use on_postgres::OnPostgres;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

/// Runs the conformance suite on a PostgreSQL driver, with the defaults of [`Conformance`].
///
/// `connect` receives the `postgresql://` URL of a database on a private server, and returns a new
/// driver with a pool of 2 to 32 connections. It is called once per case, on the suite's own runtimes.
///
/// ```no_run
/// # async fn test() -> Result<(), awa_sim::ConformanceError> {
/// # use sqlx_postgres_0_8::PgPool;
/// awa_sim::conformance(|url| async move {
///     awa_sqlx::driver(PgPool::connect(&url).await.expect("connect"))
/// })
/// .await
/// # }
/// ```
///
/// # Errors
/// See [`Conformance::run`].
pub async fn conformance<D: Driver, F: Future<Output = D> + 'static>(
    connect: impl Fn(String) -> F + Send + Sync + 'static,
) -> Result<(), ConformanceError> {
    Conformance::new(connect).run().await
}

/// The conformance suite, with options. Its cases are:
///
/// - `scenarios`: scenario files, whose responses must match the recorded ones;
/// - `histories`: random histories, whose responses and tables must match the in-memory model's;
/// - `workers::*`: real workers, dropped calls, lock timeouts, an exhausted pool and lost connections.
#[must_use = "nothing is tested until `run` is awaited"]
pub struct Conformance {
    connect: Box<dyn Connect>,
    is_postgres: bool,
    filter: String,
    histories: u32,
    regressions: Option<&'static str>,
    plays_all: bool,
}

impl Conformance {
    /// The schema of the installation under test.
    pub const SCHEMA: &str = "conformance";

    /// Creates the suite for a PostgreSQL driver. See [`conformance()`] for `connect`.
    pub fn new<D: Driver, F: Future<Output = D> + 'static>(
        connect: impl Fn(String) -> F + Send + Sync + 'static,
    ) -> Self {
        Self {
            connect: Box::new(connect),
            is_postgres: true,
            filter: String::new(),
            histories: 1,
            regressions: None,
            plays_all: false,
        }
    }

    /// Creates the suite for a driver of an in-memory database, such as [`awa::testing::driver`]. It
    /// has only the worker cases that need no server, and runs them with time paused.
    pub fn in_memory<D: Driver>(create: impl Fn() -> D + Send + Sync + 'static) -> Self {
        Self { is_postgres: false, ..Self::new(move |_| std::future::ready(create())) }
    }

    /// Runs only the cases whose names start with `prefix`.
    pub fn only(self, prefix: &str) -> Self {
        Self { filter: prefix.to_owned(), ..self }
    }

    /// Plays `count` random histories instead of one. `AWA_TEST_CASES` overrides the count, and
    /// `AWA_TEST_SEED` chooses other histories.
    pub fn histories(self, count: u32) -> Self {
        Self { histories: count, ..self }
    }

    /// Records the seeds of failing histories in the file at `path`, and replays them first.
    pub fn regressions(self, path: &'static str) -> Self {
        Self { regressions: Some(path), ..self }
    }

    /// Plays every scenario file instead of a sample.
    pub fn all_scenarios(self) -> Self {
        Self { plays_all: true, ..self }
    }

    /// Runs the cases on their own threads. If this future is dropped, they still run to the end.
    ///
    /// # Errors
    /// Names each case that failed or panicked. Also fails if no case matches [`Conformance::only`].
    pub async fn run(self) -> Result<(), ConformanceError> {
        let (report, reported) = oneshot::channel();
        std::thread::spawn(move || {
            let failures = caught(|| self.run_cases());
            // The caller may have gone.
            let _ = report.send(failures.unwrap_or_else(|why| vec![("setup", why)]));
        });
        let failures = reported.await.unwrap_or_else(|error| vec![("setup", error.to_string())]);
        if failures.is_empty() { Ok(()) } else { Err(ConformanceError(failures)) }
    }

    /// Starts a server and returns its harness, for Awa's own tests.
    #[doc(hidden)]
    #[must_use]
    pub fn on_postgres(&self) -> OnPostgres {
        OnPostgres::new(Postgres::start(), &*self.connect)
    }

    fn run_cases(&self) -> Result<Vec<Failed>, String> {
        let is_chosen = |name: &str| name.starts_with(&self.filter);
        let is_played = |name: &str| self.is_postgres && is_chosen(name);
        let groups = workers::groups(self.is_postgres, is_chosen);
        if groups.is_empty() && !is_played("scenarios") && !is_played("histories") {
            return Err(format!("no case's name starts with {:?}", self.filter));
        }
        let (server, mut failures) = (self.is_postgres.then(Postgres::start), Vec::new());
        // Before the workers: a transaction in any database changes the evidence that claims write.
        if let Some(server) = &server {
            let open = || OnPostgres::new(Arc::clone(server), &*self.connect);
            let mut play = |name, case: &dyn Fn() -> Result<(), String>| {
                if is_played(name) {
                    failures.extend(caught(case).err().map(|why| (name, why)));
                }
            };
            play("scenarios", &|| histories::scenarios(self.plays_all, open()));
            play("histories", &|| histories::histories(self.histories, self.regressions, open));
        }
        failures.extend(workers::run(&groups, server.as_deref(), &*self.connect));
        Ok(failures)
    }
}

impl fmt::Debug for Conformance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Conformance").field("filter", &self.filter).finish_non_exhaustive()
    }
}

/// A case's name, and why it failed.
type Failed = (&'static str, String);

/// The cases of the conformance suite that failed, each with its reason.
pub struct ConformanceError(Vec<Failed>);

impl ConformanceError {
    /// The names of the failed cases, for [`Conformance::only`], or `setup` if none could run.
    pub fn cases(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| *name)
    }
}

impl fmt::Display for ConformanceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the conformance suite failed")?;
        self.0.iter().try_for_each(|(name, why)| write!(f, "\n{name}: {why}"))
    }
}

/// The same as `Display`, so that a test that returns this error prints readable text.
impl fmt::Debug for ConformanceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for ConformanceError {}

type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Creates the driver under test.
trait Connect: Send + Sync {
    fn driver(&self, url: &str) -> LocalFuture<'static, Arc<dyn Driver>>;

    /// The client gets the driver's own type, as it does in a service.
    fn client(&self, url: &str) -> LocalFuture<'static, Result<Client, Error>>;
}

impl<C, D, F> Connect for C
where
    C: Fn(String) -> F + Send + Sync,
    D: Driver,
    F: Future<Output = D> + 'static,
{
    fn driver(&self, url: &str) -> LocalFuture<'static, Arc<dyn Driver>> {
        let driver = self(url.to_owned());
        Box::pin(async { Arc::new(driver.await) as _ })
    }

    fn client(&self, url: &str) -> LocalFuture<'static, Result<Client, Error>> {
        let driver = self(url.to_owned());
        Box::pin(async { Client::with_driver(driver.await, Conformance::SCHEMA).await })
    }
}

/// A private server.
struct Postgres(Server);

impl Postgres {
    fn start() -> Arc<Self> {
        let settings =
            [("autovacuum", "off"), ("max_connections", "300"), ("track_functions", "all")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let options = Options { settings, ignore_database_url: true, ..Options::default() };
        Arc::new(Self(Server::acquire(&options).unwrap_or_else(|error| panic!("{error}"))))
    }

    /// Creates a database with a new installation, and returns its URL.
    fn database(&self) -> String {
        self.database_after("")
    }

    /// Like [`Self::database`], but runs a script before the migration.
    fn database_after(&self, script: &str) -> String {
        let script = format!("{script}{}", awa::migration_script(sql().schema()));
        let name = self.0.create_database(&script);
        let name = name.unwrap_or_else(|error| panic!("{error}"));
        self.0.uri().replacen("/postgres?", &format!("/{name}?"), 1)
    }
}

fn sql() -> Sql {
    Sql::new(SchemaName::new(Conformance::SCHEMA).expect("a valid name"))
}

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("start a runtime")
}

/// A superuser's connection that bypasses the driver.
async fn admin(url: &str) -> tokio_postgres::Client {
    let connector = Connector::from_text(url).expect("a valid URL");
    connector.connect().await.expect("connect to the private server").into_client()
}

/// Turns a panic into an error.
fn caught<T>(case: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(case)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        Err(text.or_else(|| panic.downcast_ref().copied()).unwrap_or("a panic").to_owned())
    })
}
