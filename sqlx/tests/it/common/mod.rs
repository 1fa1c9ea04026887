//! Test servers, and their addresses as `sqlx` reads them.

#[path = "../../../../devpg/tests/it/common/wait.rs"]
pub mod wait;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use awa::Client;
use awa_devpg::proxy::{Direction, Proxy};
use awa_devpg::{Options, Server};
use awa_driver::tokio_postgres::{Config, config::Host};

pub(crate) use wait::{WAIT_MAX, until};

/// Counts the messages with these tags before they are forwarded. A trigger counts afterwards, so it can lag behind the client.
pub(crate) fn count_messages(
    proxy: &Proxy,
    direction: Direction,
    tags: &'static str,
) -> impl Fn() -> u64 + use<> {
    let count = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&count);
    proxy.observe(direction, move |message| {
        counter.fetch_add(tags.contains(message.tag()).into(), Ordering::SeqCst);
    });
    move || count.load(Ordering::SeqCst)
}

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
