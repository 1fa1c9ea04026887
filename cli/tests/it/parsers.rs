//! The library's parsers, compared with PostgreSQL.

mod times;

use awa::tokio_postgres::types::{FromSqlOwned, Type};
use awa::{Connector, engine::Link};
use awa_devpg::Server;
use tokio::runtime::Runtime;

/// A connection for synchronous tests.
struct Postgres {
    link: Link,
    runtime: Runtime,
}

impl Postgres {
    fn connect() -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let connector = Connector::from_text(Server::shared().unwrap().url()).unwrap();
        Self { link: runtime.block_on(connector.connect()).unwrap(), runtime }
    }

    /// Runs a query with text parameters. Returns its value, or the message if the server rejects
    /// the data.
    fn value<T: FromSqlOwned>(&self, query: &str, texts: &[&str]) -> Result<T, String> {
        let typed: Vec<_> = texts.iter().map(|text| (text as _, Type::TEXT)).collect();
        match self.runtime.block_on(self.link.query_typed(query, &typed)) {
            Ok(rows) => Ok(rows[0].get(0)),
            Err(error) => {
                let error = error.as_db_error().unwrap_or_else(|| panic!("{error}"));
                assert!(error.code().code().starts_with("22"), "{error}");
                Err(error.message().to_owned())
            }
        }
    }
}
