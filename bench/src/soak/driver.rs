//! Connects the soak's clients on the built-in driver or on sqlx.

use std::time::Duration;

use anyhow::{Context, Result};
use awa::Client;
use awa::tokio_postgres::config::{Config, Host};
use sqlx::postgres::{PgConnectOptions, PgPool};
use tokio::sync::watch;

use crate::soak::SCHEMA;

/// The driver of a worker, producer or operator.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Driver {
    BuiltIn,
    Sqlx,
}

impl Driver {
    /// Its name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::BuiltIn => "built-in",
            Self::Sqlx => "sqlx",
        }
    }

    pub(crate) async fn connect(self, url: &str) -> Result<Client> {
        Ok(match self {
            Self::BuiltIn => Client::connect(url, SCHEMA).await?,
            Self::Sqlx => {
                let pool = PgPool::connect_lazy_with(sqlx_options(&url.parse()?)?);
                Client::with_driver(awa_sqlx::driver(pool), SCHEMA).await?
            }
        })
    }

    /// Retries until it connects, because a fault may be under way. `None`: `stop` turned true first.
    pub(crate) async fn keep_connecting(
        self,
        url: &str,
        stop: &watch::Receiver<bool>,
    ) -> Option<Client> {
        while !*stop.borrow() {
            if let Ok(client) = self.connect(url).await {
                return Some(client);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        None
    }
}

/// Private servers have `key=value` connection strings, which sqlx cannot parse.
fn sqlx_options(config: &Config) -> Result<PgConnectOptions> {
    let options = PgConnectOptions::new_without_pgpass()
        .port(*config.get_ports().first().context("no port")?)
        .username(config.get_user().context("no user")?)
        .database(config.get_dbname().context("no database")?)
        .application_name(config.get_application_name().unwrap_or_default());
    Ok(match config.get_hosts().first().context("no host")? {
        Host::Tcp(name) => options.host(name),
        Host::Unix(directory) => options.socket(directory),
    })
}
