//! Runs operations that only save work, and whose stored functions a role may be unable to execute.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::Operation;
use awa_driver::tokio_postgres::error::SqlState;
use tokio::time::Instant;

use crate::client::Client;

const UNAVAILABLE: [SqlState; 2] = [SqlState::UNDEFINED_FUNCTION, SqlState::INSUFFICIENT_PRIVILEGE];
/// Each call of an unavailable function leaves an error in the server's log.
const UNAVAILABLE_FOR: Duration = Duration::from_secs(3_600);

#[derive(Debug, Default)]
pub(crate) struct Shortcut {
    skipped_until: Option<Instant>,
}

impl Shortcut {
    pub(crate) fn skip_for(&mut self, duration: Duration) {
        self.skipped_until = Some(Instant::now() + duration);
    }

    /// Returns `None` if the caller must take the general path, which reports any lasting problem.
    pub(crate) async fn run<O: Operation>(
        &mut self,
        client: &Client,
        operation: O,
    ) -> Result<Option<O::Outcome>, Error> {
        if self.skipped_until.is_some_and(|until| Instant::now() < until) {
            return Ok(None);
        }
        match client.run(operation).await {
            Ok(Ok(outcome)) => return Ok(Some(outcome)),
            Ok(Err(refusal)) => tracing::debug!(%refusal, "a shortcut of maintenance was refused"),
            Err(error) if error.is_connection() || error.is_not_leading() => return Err(error),
            Err(error) => {
                tracing::debug!(error = %format_args!("{error:#}"), "a shortcut of maintenance failed");
                if error.sqlstate().is_some_and(|state| UNAVAILABLE.contains(state)) {
                    self.skip_for(UNAVAILABLE_FOR);
                }
            }
        }
        Ok(None)
    }
}
