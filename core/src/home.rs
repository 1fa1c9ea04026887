//! Decides whether a copy of a database may run the jobs that it contains (H72).

use crate::words::words;

words! {
    /// Whether an installation belongs to the database that it is in. Claims take no jobs from a
    /// [copy](Home::is_copy).
    pub enum Home {
        /// It belongs to this database.
        Own = "own",
        /// It belongs to no database yet, because no worker has run.
        Free = "free",
        /// It is a copy that was approved in advance.
        Expected = "expected",
        /// The whole database was copied on the same server, or renamed.
        Renamed = "renamed",
        /// It is any other copy, such as a restored dump or a logical replica.
        Copy = "copy",
    }
}

/// What a worker does about the [`Home`] that it finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HomeAction {
    /// Run jobs.
    Run,
    /// Record this database as the installation's own. Jobs run even if that fails.
    Record,
    /// Accept the copy, and then run jobs.
    Accept,
    /// Run nothing until an operator accepts the copy.
    Hold,
}

impl Home {
    /// Whether this is a copy that has not been accepted.
    #[must_use]
    pub const fn is_copy(self) -> bool {
        match self {
            Self::Own | Self::Free => false,
            Self::Expected | Self::Renamed | Self::Copy => true,
        }
    }

    /// What a worker does in this database.
    #[must_use]
    pub const fn worker_action(self) -> HomeAction {
        match self {
            Self::Own => HomeAction::Run,
            Self::Free => HomeAction::Record,
            Self::Expected => HomeAction::Accept,
            Self::Renamed | Self::Copy => HomeAction::Hold,
        }
    }

    /// Whether a connecting client accepts the copy if it has no unfinished jobs, as a test database
    /// made from a template has none. A replica or a restore doesn't qualify: its jobs may still arrive.
    #[must_use]
    pub const fn is_accepted_when_empty(self) -> bool {
        matches!(self, Self::Renamed)
    }
}
