//! Connections that bypass another driver's pooler.

use std::time::Duration;

use awa_sqlgen::Sql;

use super::{SessionOptions, Sessions};
use crate::checkout::Checkout;
use crate::connect::Connector;
use crate::error::Error;
use crate::interface::Driver;

const COMPARING: &str = "check that both connection strings lead to the same database";
const ELSEWHERE: &str = "the direct URL does not lead to the same database as the main URL: point it at the \
     primary server and the database that are behind the pooler";

impl Sessions {
    /// Returns a driver for `direct`, after checking that it leads to the database of `main`. Draw `nonce` at random.
    ///
    /// One connection takes an advisory lock, which the other must find taken. Names and identifiers
    /// would not do: a standby or a restored copy has the same ones.
    ///
    /// # Errors
    /// Fails if either server is unreachable, or if the databases differ.
    pub async fn bypassing(
        main: &dyn Driver,
        direct: &Connector,
        sql: &Sql,
        answer_within: Duration,
        nonce: u64,
    ) -> Result<Self, Error> {
        let mut direct = direct.clone();
        if let Some(main) = main.connector() {
            direct.0 = direct.0.with_history_of(&main.0);
        }
        let options =
            SessionOptions { connections: 1, behind_pooler: direct.behind_pooler(), answer_within };
        let direct = Self::new(direct, sql.clone(), options)?;
        let mut holder = Checkout::new(main.connect(answer_within).await?, sql, answer_within);
        let mut prober = Checkout::new(direct.connect(answer_within).await?, sql, answer_within);
        let probe = Sql::try_probe_lock(nonce.cast_signed());
        holder.query(COMPARING, &format!("{};\n{probe}", Sql::begin(0))).await?;
        let probed = prober.query(COMPARING, &probe).await;
        // This fails if the lock was lost early.
        holder.query(COMPARING, "rollback").await?;
        if probed?.first().is_some_and(|row| row.get(0) == Some("f")) {
            return Ok(direct);
        }
        Err(Error::of_connect(awa_connect::Error::Settings(ELSEWHERE.into())))
    }
}
