//! Asks for the lease of leadership, and watches silent workers while another process has it.

use std::sync::Arc;

use awa_driver::Error;
use awa_driver::core::Span;
use awa_driver::core::ops::AskLease;
use awa_driver::core::runtime::leader::Lease;
use awa_driver::leadership;
use awa_driver::tokio_postgres::error::SqlState;
use tokio::time::timeout;

use super::{LEASE_WITHIN, Leader};
use crate::client::{Client, Dedicated};

const ASKING: &str = "request the leader lease";

/// A process that wants to lead. Its own connection renews the lease even while the pool is busy.
pub(crate) struct Candidate {
    client: Client,
    pub(super) leader: leadership::Leader,
    own: Dedicated,
}

impl Candidate {
    pub(super) fn new(client: &Client) -> Self {
        let own = Dedicated::new(client, client.driver(), client.options().answer_within);
        Self { client: client.clone(), leader: leadership::Leader::new(client.seed()), own }
    }

    /// Creates a candidate and connects it now, before optional connections use up the server's limit.
    pub(crate) async fn reserve(client: &Client) -> Self {
        let mut candidate = Self::new(client);
        if let Err(error) = candidate.own.connection().await {
            client.log_failed("connecting for the leader election", &error);
        }
        candidate
    }

    /// Takes or renews the lease; zero gives it back. Borrows a pooled connection if the server has none to spare.
    async fn ask(&mut self, lease: Span) -> Result<Lease, Error> {
        // A process without pooled connections cannot do maintenance, so it must not keep the lease on its own.
        // Connecting has no time limit here: each address has its own, since the first may be dead and the next alive.
        let own = if self.client.is_starved() {
            self.own.close();
            None
        } else {
            self.own.connection().await?
        };
        let operation = AskLease::new(self.leader.holder(), lease);
        let ask = async {
            match own {
                Some(own) => own.run(operation).await,
                None => self.client.checkout().await?.run(operation).await,
            }
        };
        let asked = timeout(LEASE_WITHIN, ask).await;
        let asked = asked.unwrap_or_else(|_| Err(Error::overdue(ASKING, LEASE_WITHIN)));
        self.own.note(&asked);
        asked?.map_err(|refusal| Error::refused(ASKING, refusal))
    }
}

impl Leader {
    pub(super) async fn ask_for(&mut self, lease: Span) -> Result<Lease, Error> {
        self.candidate.ask(lease).await
    }

    pub(super) async fn ask_to_lead(&mut self) {
        let connected = self.candidate.own.connects;
        let asked = self.ask_for(self.election.lease()).await;
        let is_leading = self.shared.stats.borrow().leading;
        if !is_leading && (asked.is_err() || self.candidate.own.connects != connected) {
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
                    let watch = Arc::clone(&self.shared).watch_silent();
                    self.shared.client.process().spawn_in(&mut self.watching, watch);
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
            self.shared.client.log_failed("requesting the maintenance leader lease", error);
        } else if !std::mem::replace(&mut self.said_forbidden, true) {
            tracing::warn!(
                "this role lacks the privileges for maintenance and leaves it to other workers. If no other worker has them, apply `awa grants maintainer`"
            );
        }
    }

    /// This process leads, and its duties look for silent workers. It goes on with what it has watched.
    pub(super) fn stop_watching(&mut self) {
        self.watching.abort_all();
        if !self.candidate.own.is_direct() {
            // A pooler keeps the connection when it goes over to another server.
            self.shared.silence().clear();
        }
    }
}
