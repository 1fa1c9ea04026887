//! The private server that everything is measured on, and a fresh database for each measurement.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use awa::tokio_postgres::{self, Client, Config, NoTls, config::Host};
use awa_devpg::{Options, Server};

use crate::conditions::Conditions;
use crate::route::{Link, Route, Routes};

/// Server settings: commits flush to disk, since their cost is compared; caches hold the working
/// set; no checkpoint starts in the middle of a measurement that did not ask for one.
const SETTINGS: [(&str, &str); 9] = [
    ("shared_buffers", "1GB"),
    ("max_wal_size", "16GB"),
    ("wal_keep_size", "8GB"),
    ("checkpoint_timeout", "1h"),
    ("max_connections", "100"),
    ("track_wal_io_timing", "off"),
    ("track_io_timing", "off"),
    ("synchronous_commit", "on"),
    ("log_min_messages", "error"),
];

/// The bench's private server.
pub struct Lab {
    server: Server,
    version: Option<u32>,
    has_walinspect: bool,
    routes: Routes,
}

/// A database for one measurement, with a connection to observe it.
pub struct Place {
    /// Connection string for contenders.
    pub url: String,
    name: String,
    /// The observing connection. Nothing that is measured runs on it.
    pub sql: Client,
}

impl Lab {
    pub async fn start(version: Option<u32>) -> Result<Self> {
        Self::with(version, &[]).await
    }

    /// Starts another server of the same version, with enough connections for many workers.
    pub async fn another(&self) -> Result<Self> {
        Self::with(self.version, &[("max_connections", "400")]).await
    }

    /// Starts a server without autovacuum that counts statements.
    pub async fn quiet(version: Option<u32>) -> Result<Self> {
        let counted = ("shared_preload_libraries", "pg_stat_statements");
        let lab = Self::with(version, &[counted, ("autovacuum", "off")]).await?;
        ensure!(lab.has_walinspect, "the gate needs the extension pg_walinspect (PostgreSQL 15)");
        Ok(lab)
    }

    async fn with(version: Option<u32>, more: &[(&str, &str)]) -> Result<Self> {
        let all = SETTINGS.iter().chain(more);
        let settings = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let options = Options {
            version,
            settings,
            ignore_database_url: true,
            durable: true,
            ..Options::default()
        };
        let server = Server::acquire(&options)?;
        let sql = connect(server.url()).await?;
        let offered = "select count(*) from pg_available_extensions where name = 'pg_walinspect'";
        let has_walinspect = sql.query_one(offered, &[]).await?.get::<_, i64>(0) > 0;
        Ok(Self { server, version, has_walinspect, routes: Routes::default() })
    }

    /// The postmaster's process id.
    pub fn pid(&self) -> Result<u32> {
        self.server.pid().context("the bench's server is a private one")
    }

    pub fn has_walinspect(&self) -> bool {
        self.has_walinspect
    }

    pub async fn conditions(&self) -> Result<Conditions> {
        Conditions::read(&connect(self.server.url()).await?).await
    }

    /// Creates an empty database.
    pub async fn place(&self) -> Result<Place> {
        use std::sync::atomic::{AtomicU32, Ordering};
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("bench_{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let admin = connect(self.server.url()).await?;
        admin.batch_execute(&format!("create database {name}")).await?;
        let url = with_database(self.server.url(), &name)?;
        if self.has_walinspect {
            // A connection that stays would report the catalog's dead rows while something is measured.
            connect(&url).await?.batch_execute("create extension pg_walinspect").await?;
        }
        let sql = connect(&url).await?;
        Ok(Place { url, name, sql })
    }

    /// Opens a route to a database.
    pub async fn link(&self, place: &Place, route: Route) -> Result<Link> {
        self.routes.open(&self.server, &place.name, route).await
    }

    /// Starts a standby at this round-trip time. Every commit waits for it until [`Lab::release_standby`].
    pub async fn synchronous_standby(&self, round_trip: Duration) -> Result<Server> {
        let link = self.routes.open(&self.server, "postgres", Route::Delayed(round_trip)).await?;
        let primary = format!("{} application_name=distant", link.url);
        let settings = vec![("primary_conninfo".to_owned(), primary)];
        let standby = self.server.standby(&Options { settings, ..Options::default() })?;
        configure(&self.server, "synchronous_standby_names", "distant").await?;
        let sql = connect(self.server.url()).await?;
        let is_synchronous =
            "select exists (select from pg_stat_replication where sync_state = 'sync')";
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        while !sql.query_one(is_synchronous, &[]).await?.get::<_, bool>(0) {
            ensure!(tokio::time::Instant::now() < deadline, "the standby is not synchronous");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(standby)
    }

    pub async fn release_standby(&self, standby: Server) -> Result<()> {
        configure(&self.server, "synchronous_standby_names", "").await?;
        Ok(standby.stop()?)
    }

    /// Drops what [`Lab::place`] gave; no connection to it may be in use.
    pub async fn clear(&self, place: Place) -> Result<()> {
        drop(place.sql);
        let admin = connect(self.server.url()).await?;
        let script = format!("drop database {} with (force)", place.name);
        admin.batch_execute(&script).await.context("dropping a measured database")
    }
}

impl Place {
    /// Waits until only the observing connection is left: the counters of the other backends are
    /// then in the server's statistics.
    pub async fn alone(&self) -> Result<()> {
        let others = "select count(*) from pg_stat_activity
                       where datname = current_database() and pid <> pg_backend_pid()
                         and backend_type = 'client backend' and application_name <> 'pin'";
        let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(30);
        while self.sql.query_one(others, &[]).await?.get::<_, i64>(0) > 0 {
            ensure!(tokio::time::Instant::now() < deadline, "a contender's connection stays open");
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        Ok(())
    }

    /// Switches the server's autovacuum on or off. Off waits until its running workers have ended.
    pub async fn autovacuum(&self, on: bool) -> Result<()> {
        self.sql.batch_execute(&format!("alter system set autovacuum = {on}")).await?;
        self.sql.batch_execute("select pg_reload_conf()").await?;
        let working =
            "select count(*) from pg_stat_activity where backend_type = 'autovacuum worker'";
        while !on && self.sql.query_one(working, &[]).await?.get::<_, i64>(0) > 0 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        Ok(())
    }

    /// Opens a reader that holds its snapshot until the returned connection is dropped.
    pub async fn pin(&self) -> Result<Client> {
        let reader = connect(&self.url).await?;
        let script = "set application_name = 'pin';
                      begin isolation level repeatable read; select count(*) from pg_class";
        reader.batch_execute(script).await?;
        Ok(reader)
    }
}

/// Changes a setting of a running server.
async fn configure(server: &Server, name: &str, value: &str) -> Result<()> {
    let sql = connect(server.url()).await?;
    sql.batch_execute(&format!("alter system set {name} = '{value}'")).await?;
    Ok(sql.batch_execute("select pg_reload_conf()").await?)
}

/// Points a connection string for the database `postgres` at another database.
pub fn with_database(url: &str, name: &str) -> Result<String> {
    ensure!(url.contains("dbname=postgres"), "the server's own database is not called postgres");
    Ok(url.replace("dbname=postgres", &format!("dbname={name}")))
}

/// Converts a connection string to a URI, for libraries that accept nothing else.
pub fn uri(url: &str) -> Result<String> {
    let config: Config = url.parse()?;
    let ([host], [port], Some(user), Some(database)) =
        (config.get_hosts(), config.get_ports(), config.get_user(), config.get_dbname())
    else {
        bail!("{url} does not name one host, port, user and database");
    };
    let host = match host {
        Host::Tcp(name) => name.as_bytes(),
        Host::Unix(directory) => directory.as_os_str().as_encoded_bytes(),
    };
    let host: Vec<_> = host.iter().map(|byte| format!("%{byte:02X}")).collect();
    Ok(format!("postgresql:///{database}?host={}&port={port}&user={user}", host.concat()))
}

pub async fn connect(url: &str) -> Result<Client> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}
