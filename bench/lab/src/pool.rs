//! The connection pools that Awa is measured on.

use anyhow::Result;
use awa::{Client, ClientOptions};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions, PgSslMode};

use crate::jobs::SCHEMA;
use crate::lab::uri;

/// The size of River's pool in `bench/peers`.
const SQLX_CONNECTIONS: u32 = 11;

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Pool {
    Own,
    /// A sqlx pool on which the application has cached statements.
    Sqlx,
    /// A sqlx pool without a statement cache, which works behind any pooler.
    SqlxUncached,
}

impl Pool {
    pub async fn connect(self, url: &str) -> Result<Client> {
        let connections = match self {
            Self::Own => ClientOptions::default().connections.try_into()?,
            Self::Sqlx | Self::SqlxUncached => SQLX_CONNECTIONS,
        };
        self.connect_sized(url, connections).await
    }

    pub async fn connect_sized(self, url: &str, connections: u32) -> Result<Client> {
        if self == Self::Own {
            let connections = connections.try_into()?;
            let options = ClientOptions { connections, ..ClientOptions::default() };
            return Ok(Client::connect_with(url, SCHEMA, options).await?);
        }
        let target = uri(url)?.parse::<PgConnectOptions>()?.ssl_mode(PgSslMode::Disable);
        let options = PgPoolOptions::new().max_connections(connections).test_before_acquire(false);
        let pool = if self == Self::SqlxUncached {
            options.connect_lazy_with(target.statement_cache_capacity(0))
        } else {
            // Behind a pooler, Awa uses a connection's cache only if the application does.
            let options = options.after_connect(|connection, _| {
                Box::pin(async { sqlx::query("select 1").execute(connection).await.map(drop) })
            });
            options.connect_lazy_with(target)
        };
        Ok(Client::with_driver(awa_sqlx::driver(pool), SCHEMA).await?)
    }
}
