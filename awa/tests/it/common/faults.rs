//! A private server, and clients that reach it through a proxy that can fail.

use std::time::Duration;

use awa::{Client, ClientOptions, Error};
use awa_devpg::proxy::Proxy;
use awa_devpg::{Options, Server};

pub use super::wait::{soon, until};
use super::{Bench, SCHEMA, exclusive, of_database};

/// A server of the test's own, whatever `$DATABASE_URL` says.
pub fn private(settings: &[(&str, &str)]) -> Server {
    let settings = settings.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
    let options = Options { ignore_database_url: true, settings, ..Options::default() };
    Server::acquire(&options).unwrap()
}

/// Options that notice a silent connection within seconds.
pub fn impatient() -> ClientOptions {
    ClientOptions { answer_within: Duration::from_secs(1), ..ClientOptions::default() }
}

/// An installation in a database of its own, behind a proxy.
pub struct Faulty {
    pub bench: Bench,
    pub proxy: Proxy,
    /// The connection string through the proxy.
    pub url: String,
}

impl Faulty {
    pub async fn new() -> Self {
        let bench = Bench::new().await;
        let proxy = Proxy::to(exclusive()).unwrap();
        let url = of_database(&proxy.url(), &bench.database());
        Self { bench, proxy, url }
    }

    /// A client that reaches the server through the proxy.
    pub async fn client(&self) -> Client {
        Client::connect_with(self.url.as_str(), SCHEMA, impatient()).await.unwrap()
    }
}

/// Checks that an operation failed because its connection was lost.
#[track_caller]
pub fn lost<T: std::fmt::Debug>(result: Result<T, Error>) -> Error {
    let error = result.unwrap_err();
    assert!(error.is_connection(), "{error:#}");
    error
}
