//! Queries that find out how statements can keep their plans behind a transaction pooler.

use crate::session::question;
use crate::template::template;
use crate::{Sql, cached};

impl Sql {
    /// Asks whether [`Sql::through_functions`] can be used. One row, one boolean.
    #[must_use]
    pub fn has_cached_functions(&self) -> String {
        self.can_execute(&cached::signatures(self.schema()))
    }

    /// Asks whether [`Sql::chain`] can be used. One row, one boolean.
    #[doc(hidden)]
    #[must_use]
    pub fn has_chained_functions(&self) -> String {
        self.can_execute(&cached::chain_signatures(self.schema()))
    }

    fn can_execute(&self, signatures: &str) -> String {
        let query = template!("session/HasCachedFunctions");
        question(&query.spell_with(self.schema(), &[("signatures", &signatures)]))
    }

    /// Asks whether the pooler tracks prepared statements. One row, one boolean. Prepare it by
    /// name, execute it and close it within one transaction.
    #[must_use]
    pub const fn tracks_statements() -> &'static str {
        include_str!("../sql/session/TracksStatements.sql")
    }
}
