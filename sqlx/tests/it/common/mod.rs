//! Test servers, and their addresses as `sqlx` reads them.

#[path = "../../../../devpg/tests/it/common/wait.rs"]
pub mod wait;

use awa::Client;
use awa_devpg::{Options, Server};
use awa_driver::tokio_postgres::{Config, config::Host};

pub(crate) use wait::{WAIT_MAX, until};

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

/// Returns a private server with the queue `default`.
pub(crate) async fn installed() -> Server {
    let options = Options { ignore_database_url: true, ..Options::default() };
    let server = Server::acquire(&options).unwrap();
    awa::migrate(server.url(), "awa").await.unwrap();
    Client::connect(server.url(), "awa").await.unwrap().declare_queue("default", 1).await.unwrap();
    server
}
