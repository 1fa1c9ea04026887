//! The address of a test server, as `sqlx` reads it.

use awa_driver::tokio_postgres::{Config, config::Host};

/// Converts a connection string as for `psql` into a URL.
pub(crate) fn url(server: &str) -> String {
    let config: Config = server.parse().unwrap();
    let host = match &config.get_hosts()[0] {
        Host::Unix(directory) => directory.display().to_string(),
        Host::Tcp(name) => name.clone(),
    };
    let port = config.get_ports().first().copied().unwrap_or(5432);
    let user = config.get_user().unwrap();
    let database = config.get_dbname().unwrap_or(user);
    format!("postgres:///{database}?host={host}&port={port}&user={user}")
}
