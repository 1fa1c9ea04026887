//! The library's parsers, compared with PostgreSQL.

mod json;
mod random_times;
mod times;

use awa::tokio_postgres::types::{FromSqlOwned, Type};
use awa::{Connector, engine::Link};
use awa_devpg::Server;
use proptest::prelude::*;
use proptest::sample::Index;
use tokio::runtime::Runtime;

/// Texts with up to two typos. A typo removes up to two characters, and may insert one that matches
/// the regular expression `typo`.
fn mutated(
    texts: impl Strategy<Value = String>,
    typo: &'static str,
) -> impl Strategy<Value = String> {
    let edit = (any::<Index>(), 0..3_usize, proptest::option::of(compiled(typo)));
    (texts, proptest::collection::vec(edit, 0..3)).prop_map(|(text, edits)| {
        let mut text: Vec<_> = text.chars().collect();
        for (at, removed, inserted) in edits {
            let at = at.index(text.len() + 1);
            text.splice(at..text.len().min(at + removed), inserted.unwrap_or_default().chars());
        }
        String::from_iter(text)
    })
}

/// A plain `&str` strategy would compile its regular expression for each value.
fn compiled(regex: &str) -> BoxedStrategy<String> {
    proptest::string::string_regex(regex).unwrap().boxed()
}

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
