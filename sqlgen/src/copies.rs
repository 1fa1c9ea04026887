//! The steps about copies of an installation (H72), as messages of the simple protocol.

use crate::Sql;
use crate::session::{question, transaction};
use crate::template::template;

impl Sql {
    /// Asks whether the installation belongs to the database that it is in: one row, one word.
    #[must_use]
    pub fn home(&self) -> String {
        question(&template!("installation/ReadHome").spell_with(self.schema(), &[]))
    }

    /// Has the installation belong to the database that it is in. No rows.
    #[must_use]
    pub fn accept_copy(&self) -> String {
        transaction(&[&template!("installation/AcceptCopy").spell_with(self.schema(), &[])])
    }

    /// Has copies accepted for a day. One row with the end, in microseconds since 1970; none if this is a copy itself.
    #[must_use]
    pub fn expect_copies(&self) -> String {
        question(&template!("installation/ExpectCopies").spell_with(self.schema(), &[]))
    }
}
