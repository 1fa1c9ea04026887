//! Asks for the lease of leadership, and watches silent workers while another process has it.

use std::sync::Arc;

use awa_driver::Error;
use awa_driver::core::Span;
use awa_driver::core::runtime::leader::Lease;
use awa_driver::leadership::Candidate;
use awa_driver::tokio_postgres::error::SqlState;

use super::{LEASE_WITHIN, Leader};
use crate::client::Client;

pub(super) fn candidate(client: &Client) -> Candidate {
    let sessions = client.sessions();
    Candidate::new(sessions.connector(), sessions.sql(), client.seed())
}

/// Creates a candidate and connects it now, before optional connections use up the server's limit.
pub(crate) async fn reserve(client: &Client) -> Candidate {
    let mut candidate = candidate(client);
    if let Err(error) = candidate.reserve(client.sessions()).await {
        client.log_failed("connecting for the leader election", &error);
    }
    candidate
}

impl Leader {
    pub(super) async fn ask_for(&mut self, lease: Span) -> Result<Lease, Error> {
        self.candidate.ask_or_borrow(self.shared.client.sessions(), lease, LEASE_WITHIN).await
    }

    pub(super) async fn ask_to_lead(&mut self) {
        let connected = self.candidate.connected();
        let asked = self.ask_for(self.election.lease()).await;
        let is_leading = self.shared.stats.borrow().leading;
        if !is_leading && (asked.is_err() || self.candidate.connected() != connected) {
            // It may be another server, which has not recorded the last heartbeats.
            self.shared.silence().clear();
        }
        match asked {
            Ok(answer) => {
                self.election.handle_answer(answer, self.clock.now());
                while self.watching.try_join_next().is_some() {}
                if let Lease::HeldByOther { .. } = answer
                    && self.watching.is_empty()
                {
                    self.watching.spawn(Arc::clone(&self.shared).watch_silent());
                }
            }
            Err(error) => {
                self.log_no_lease(&error);
                self.election.handle_failed(self.clock.now());
            }
        }
    }

    /// Logs that the lease could not be asked for. Missing rights are logged once, since they last.
    fn log_no_lease(&mut self, error: &Error) {
        if error.sqlstate() != Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
            self.shared.client.log_failed("asking which worker does the maintenance", error);
        } else if !std::mem::replace(&mut self.said_forbidden, true) {
            tracing::warn!(
                "this role may not do maintenance and leaves it to other workers: apply `awa grants maintainer`"
            );
        }
    }

    /// This process leads, and its duties look for silent workers. It goes on with what it has watched.
    pub(super) fn stop_watching(&mut self) {
        self.watching.abort_all();
        if !self.candidate.is_direct() {
            // A pooler keeps the connection when it goes over to another server.
            self.shared.silence().clear();
        }
    }
}
