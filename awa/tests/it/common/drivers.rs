//! Connects clients through the driver that `$AWA_TEST_DRIVER` names.

use awa::tokio_postgres::{Config, config::Host};
use awa::{Client, ClientOptions};

/// Each driver, with prepared statements and as behind a pooler.
pub const DRIVERS: [&str; 4] = ["own", "own-unprepared", "sqlx-0.9", "sqlx-0.8-unprepared"];

/// A client on the built-in driver, or on a pool of `sqlx-0.8` or `sqlx-0.9`.
pub async fn client(url: &str, schema: &str) -> Client {
    client_on(std::env::var("AWA_TEST_DRIVER").as_deref().unwrap_or("own"), url, schema).await
}

pub async fn client_on(driver: &str, url: &str, schema: &str) -> Client {
    let client = match driver {
        "own" => Client::connect(url, schema).await,
        "own-unprepared" => {
            let options = ClientOptions { behind_pooler: true, ..ClientOptions::default() };
            Client::connect_with(url, schema, options).await
        }
        "sqlx-0.8-unprepared" => {
            let url = sqlx_url(url) + "&statement-cache-capacity=0";
            let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&url).unwrap();
            Client::with_driver(awa_sqlx::driver(pool), schema).await
        }
        "sqlx-0.8" => {
            let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&sqlx_url(url)).unwrap();
            Client::with_driver(awa_sqlx::driver(pool), schema).await
        }
        "sqlx-0.9" => {
            let pool = sqlx_postgres_0_9::PgPool::connect_lazy(&sqlx_url(url)).unwrap();
            Client::with_driver(awa_sqlx::driver(pool), schema).await
        }
        other => panic!("AWA_TEST_DRIVER={other}: sqlx-0.8 or sqlx-0.9"),
    };
    client.unwrap()
}

/// sqlx reads only URLs.
pub fn sqlx_url(url: &str) -> String {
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
