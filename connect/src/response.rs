//! Reads a response to its end, also after an error.
//!
//! PostgreSQL sends an error at once, and ReadyForQuery only after the rollback. tokio-postgres returns at the error, so the
//! next request could reach a pooler that is about to take its server connection back, and would drop the response.

use std::pin::pin;

use futures_util::{Stream, StreamExt as _};
use tokio_postgres::error::Severity;
use tokio_postgres::{Client, Error, SimpleQueryMessage};

/// The rows or messages of a response, and the error that has cut it short.
#[derive(Debug)]
pub struct Response<T> {
    pub(crate) items: Vec<T>,
    pub(crate) error: Option<Error>,
}

impl<T> Response<T> {
    /// Reads until the server is ready for the next request, or the connection is lost.
    pub async fn read(stream: impl Stream<Item = Result<T, Error>>) -> Self {
        let mut stream = pin!(stream);
        let mut items = Vec::new();
        let error = loop {
            match stream.next().await {
                Some(Ok(item)) => items.push(item),
                Some(Err(error)) => break error,
                None => return Self { items, error: None },
            }
        };
        if keeps_session(&error)
            && let Some(Err(lost)) = stream.next().await
        {
            tracing::debug!(error = %lost, "the connection was lost after an error");
        }
        Self { items, error: Some(error) }
    }

    /// Returns the items of a complete response.
    ///
    /// # Errors
    /// The error that has cut it short.
    pub fn into_result(self) -> Result<Vec<T>, Error> {
        self.error.map_or(Ok(self.items), Err)
    }
}

/// Like [`Client::simple_query`], but reads the response to its end.
///
/// # Errors
/// The server's or the client's.
pub async fn simple_query(client: &Client, script: &str) -> Result<Vec<SimpleQueryMessage>, Error> {
    Response::read(client.simple_query_raw(script).await?).await.into_result()
}

/// Whether the server has rejected a statement, and accepts further ones.
pub(crate) fn keeps_session(error: &Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        !matches!(error.parsed_severity(), Some(Severity::Fatal | Severity::Panic))
    })
}
