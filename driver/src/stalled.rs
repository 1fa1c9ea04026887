//! Looks for stalled clients on a session's connection.

pub(crate) use awa_connect::stalled::Refused;
use awa_connect::stalled::{Asker, end_stalled};
use tokio_postgres::SimpleQueryRow;

use crate::error::Error;
use crate::session::Session;

struct OnSession<'a>(&'a Session);

impl Asker for OnSession<'_> {
    type Row = SimpleQueryRow;
    type Error = Error;

    async fn rows(&self, query: &str) -> Result<Vec<SimpleQueryRow>, Error> {
        let answer = self.0.ask(query).await;
        answer.map(awa_connect::rows).map_err(|error| Error::postgres("end stalled clients", error))
    }
}

impl Session {
    /// Ends other sessions that hold a lane, a fence or a ring while their client is frozen or gone,
    /// which rolls back their transactions. Logs each, also if this role may not end it.
    pub async fn end_stalled_clients(&self) {
        self.end_stalled_after(Refused::Lock).await;
    }

    pub(crate) async fn end_stalled_after(&self, refused: Refused) {
        end_stalled(&OnSession(self), self.sql(), self.frozen_after(), refused).await;
    }
}
