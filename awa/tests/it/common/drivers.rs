//! Connects clients through the driver that `$AWA_TEST_DRIVER` names.

use awa::Client;
use awa::tokio_postgres::{Config, config::Host};

/// A client on the built-in driver, or on a pool of `sqlx-0.8` or `sqlx-0.9`.
pub async fn client(url: &str, schema: &str) -> Client {
    let client = match std::env::var("AWA_TEST_DRIVER").ok().as_deref() {
        None => Client::connect(url, schema).await,
        Some("sqlx-0.8") => {
            let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&sqlx_url(url)).unwrap();
            Client::with_driver(awa_sqlx::driver(pool), schema).await
        }
        Some("sqlx-0.9") => {
            let pool = sqlx_postgres_0_9::PgPool::connect_lazy(&sqlx_url(url)).unwrap();
            Client::with_driver(awa_sqlx::driver(pool), schema).await
        }
        Some(other) => panic!("AWA_TEST_DRIVER={other}: sqlx-0.8 or sqlx-0.9"),
    };
    client.unwrap()
}

/// sqlx reads only URLs.
fn sqlx_url(url: &str) -> String {
    let config: Config = url.parse().unwrap();
    let host = match &config.get_hosts()[0] {
        Host::Unix(directory) => directory.display().to_string(),
        Host::Tcp(name) => name.clone(),
    };
    let port = config.get_ports().first().copied().unwrap_or(5432);
    let (user, database) = (config.get_user().unwrap(), config.get_dbname().unwrap());
    let options = config.get_options().map(|o| format!("&options={}", super::percent_encoded(o)));
    let options = options.unwrap_or_default();
    format!("postgres:///{database}?host={host}&port={port}&user={user}{options}")
}
