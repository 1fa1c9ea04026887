//! Statements for tests. Most make and drop whole databases.

use awa_core::Span;

use crate::Sql;
use crate::session::question;
use crate::template::{quoted, quoted_literal, template};

/// None of them can run in a transaction with others.
impl Sql {
    /// Makes a database as a copy of `source`.
    #[must_use]
    pub fn create_database(name: &str, source: &str) -> String {
        let (name, source) = (quoted(name), quoted(source));
        template!("session/CreateDatabase").spell_alone(&[("name", &name), ("template", &source)])
    }

    /// Switches JIT off for all sessions of a database.
    #[must_use]
    pub fn switch_jit_off(name: &str) -> String {
        template!("session/SwitchJitOff").spell_alone(&[("name", &quoted(name))])
    }

    /// Renames a database to which nobody is connected.
    #[must_use]
    pub fn finish_template(made: &str, name: &str) -> String {
        let (made, name) = (quoted(made), quoted(name));
        template!("session/FinishTemplate").spell_alone(&[("made", &made), ("name", &name)])
    }

    /// Drops a database, also while others are connected to it.
    #[must_use]
    pub fn drop_database(name: &str) -> String {
        template!("session/DropDatabase").spell_alone(&[("name", &quoted(name))])
    }

    /// Lets time pass for unique keys, tokens and pauses that expire.
    #[must_use]
    pub fn pass_time(&self, span: Span) -> String {
        question(&template!("session/PassTime").spell_with(self.schema(), &[("us", &span.us())]))
    }

    /// Makes the stored jobs older.
    #[must_use]
    pub fn age_jobs(&self, span: Span) -> String {
        question(&template!("session/AgeJobs").spell_with(self.schema(), &[("us", &span.us())]))
    }

    /// Asks whether there is a database. One row, one boolean.
    #[must_use]
    pub fn has_database(name: &str) -> String {
        template!("session/HasDatabase").spell_alone(&[("name", &quoted_literal(name))])
    }
}
