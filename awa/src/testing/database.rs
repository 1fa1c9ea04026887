//! A database for each test, copied from a template.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use awa_driver::core::SchemaName;
use awa_driver::tokio_postgres::{self, error::SqlState};
use awa_driver::{Connector, Error, Sql};
use sha2::{Digest, Sha256};
use tokio::time::sleep;

use crate::client::{Client, lock_schema_name, migrate};

/// Time between two looks whether another process has made the template, or has left it.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Looks before a template that somebody is connected to is given up.
const LOOKS_MAX: u32 = 200;

/// A temporary database for one test, with Awa installed in the schema `awa`.
///
/// It is cloned from a template in about 0.1 s and dropped with this value. Killed tests leave
/// their databases behind, and old versions leave their templates, so occasionally drop databases
/// named `awa_test_*` and `awa_template_*`.
///
/// ```no_run
/// # async fn test() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
/// let database = awa::testing::Database::new("postgresql://localhost/postgres").await?;
/// let client = database.client().await?;
/// let mut postgres = awa::connect(database.url()).await?; // or a pool of any client library
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Database {
    name: String,
    url: String,
    server: String,
}

impl Database {
    /// Creates a database on the server at `url`, a URL or key-value connection string. The role
    /// needs the `CREATEDB` privilege.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    pub async fn new(url: &str) -> Result<Self, Error> {
        Self::with(url, "", async |_url| Ok(())).await
    }

    /// Like [`Database::new`], with your own tables in the template.
    ///
    /// `prepare` receives the template's URL, creates your tables, and must close its connections.
    /// It runs once per `version`, so change the version whenever your tables change.
    ///
    /// # Errors
    /// Same as [`Database::new`], plus any error from `prepare`.
    pub async fn with<E: From<Error>>(
        url: &str,
        version: &str,
        prepare: impl AsyncFnOnce(&str) -> Result<(), E>,
    ) -> Result<Self, E> {
        let release = awa_driver::migration_script(&SchemaName::new("awa").map_err(Error::from)?);
        let digest = Sha256::new().chain_update(release).chain_update(version).finalize();
        let template = format!("awa_template_{}", hex::encode(&digest[..8]));
        make_template(url, &template, prepare).await?;

        let name = format!("awa_test_{:016x}", RandomState::new().hash_one(std::process::id()));
        run(url, &Sql::create_database(&name, &template)).await?;
        let database = Self { url: of_database(url, &name), name, server: url.to_owned() };
        // New tables have no statistics, so PostgreSQL would compile a query that looks for one job, which takes seconds.
        run(url, &Sql::switch_jit_off(&database.name)).await?;
        Ok(database)
    }

    /// The database's connection string, in the same format as the server's.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Connects a client to the database.
    ///
    /// # Errors
    /// See [`Client::connect`].
    pub async fn client(&self) -> Result<Client, Error> {
        Client::connect(&self.url, "awa").await
    }
}

impl Drop for Database {
    /// On a thread of its own, since the test's runtime may have ended.
    fn drop(&mut self) {
        let (server, name) = (self.server.clone(), self.name.clone());
        let dropping = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|error| error.to_string())?;
            let dropped = runtime.block_on(run(&server, &Sql::drop_database(&name)));
            dropped.map_err(|error| format!("{error:#}"))
        });
        if let Ok(Err(error)) = dropping.join() {
            tracing::warn!(
                database = self.name,
                error,
                "could not drop a test database; drop it manually"
            );
        }
    }
}

/// Makes the template unless it is there. Other processes that need it wait.
async fn make_template<E: From<Error>>(
    url: &str,
    template: &str,
    prepare: impl AsyncFnOnce(&str) -> Result<(), E>,
) -> Result<(), E> {
    let name = SchemaName::new(template).map_err(Error::from)?;
    let _lock = loop {
        if has_database(url, template).await? {
            return Ok(());
        }
        match lock_schema_name(url, &name).await? {
            Some(lock) => break lock,
            None => sleep(LOOK_EVERY).await,
        }
    };
    if has_database(url, template).await? {
        return Ok(());
    }
    let made = format!("{template}_new");
    run(url, &Sql::drop_database(&made)).await?;
    run(url, &Sql::create_database(&made, "template0")).await?;
    let inside = of_database(url, &made);
    migrate(inside.as_str(), "awa").await?;
    prepare(&inside).await?;
    let mut looks = 0;
    loop {
        // A connection that was closed a moment ago may still be there.
        match run(url, &Sql::finish_template(&made, template)).await {
            Err(error)
                if error.sqlstate() == Some(&SqlState::OBJECT_IN_USE) && looks < LOOKS_MAX =>
            {
                looks += 1;
                sleep(LOOK_EVERY).await;
            }
            ended => return Ok(ended?),
        }
    }
}

async fn has_database(url: &str, name: &str) -> Result<bool, Error> {
    let ask = Sql::has_database(name);
    let found = async |client: &mut tokio_postgres::Client| {
        let row = client.query_typed(&ask, &[]).await;
        row.map_err(|error| Error::postgres("look for a database", error))
    };
    let rows = Connector::from_text(url)?.with(found).await?;
    Ok(rows.first().is_some_and(|row| row.get(0)))
}

async fn run(url: &str, statement: &str) -> Result<(), Error> {
    let send = async |client: &mut tokio_postgres::Client| {
        let sent = client.batch_execute(statement).await;
        sent.map_err(|error| Error::postgres("make or drop a test's database", error))
    };
    Connector::from_text(url)?.with(send).await
}

/// `url` for another database of its server.
fn of_database(url: &str, name: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        // Of a parameter that is given twice, the last value counts.
        return format!("{url} dbname={name}");
    };
    let (place, options) = rest.split_once('?').map_or((rest, None), |(p, o)| (p, Some(o)));
    let host = place.split_once('/').map_or(place, |(host, _)| host);
    let options = options.map(|options| format!("?{options}")).unwrap_or_default();
    format!("{scheme}://{host}/{name}{options}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_leads_to_another_database() {
        for (url, expected) in [
            ("postgres://a:b@h:1/db?sslmode=require", "postgres://a:b@h:1/x?sslmode=require"),
            ("postgresql://h", "postgresql://h/x"),
            ("host=/tmp dbname=a", "host=/tmp dbname=a dbname=x"),
        ] {
            assert_eq!(of_database(url, "x"), expected);
        }
    }
}
