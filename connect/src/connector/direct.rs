//! Pairs a connector with a second one that bypasses its pooler.

use awa_sqlgen::Sql;

use super::{ANSWER_WITHIN, Connector};
use crate::error::Error;
use crate::rows::first_row;
use crate::text::Unusable;

const COMPARING: &str = "check that both connection strings lead to the same database";

impl Connector {
    /// Checks that `direct` leads to the same database as this connector. Returns it, so that each of
    /// the two rejects an old primary once either has seen the new one. Draw `nonce` at random.
    ///
    /// One connection takes an advisory lock, which the other must find taken. Names and identifiers
    /// would not do: a standby or a restored copy has the same ones.
    ///
    /// # Errors
    /// Fails if either server is unreachable, or if the databases differ.
    pub async fn pair(&self, direct: Self, nonce: u64) -> Result<Self, Error> {
        let direct = direct.with_history_of(self);
        let (holder, prober) = (self.connect().await?, direct.connect().await?);
        let failed = |error| Error::postgres(COMPARING, error);
        let probe = Sql::try_probe_lock(nonce.cast_signed());
        let hold = format!("{};\n{probe}", Sql::begin(0));
        holder.answered_within(ANSWER_WITHIN, holder.batch_execute(&hold)).await.map_err(failed)?;
        let probed = prober.answered_within(ANSWER_WITHIN, prober.simple_query(&probe)).await;
        // This fails if the lock was lost early.
        let released = holder.answered_within(ANSWER_WITHIN, holder.batch_execute("rollback"));
        released.await.map_err(failed)?;
        if first_row(&probed.map_err(failed)?).and_then(|row| row.get(0)) == Some("f") {
            return Ok(direct);
        }
        Err(Error::Settings(Unusable(String::from(
            "the direct URL does not lead to the same database as the main URL: point it at the \
             primary server and the database that are behind the pooler",
        ))))
    }
}
