//! Requests that callers make in their own transactions, and that a worker runs after the COMMIT.

use core::fmt;

use crate::ids::{JobId, RequestId};
use crate::state::JobState;
use crate::time::Span;

/// The operation that a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Asked {
    /// Cancel the job. If it runs, its handler may go on for this long.
    Cancel {
        /// That time.
        grace: Span,
    },
    /// Retry the job, if it failed or was cancelled.
    Retry,
}

/// A request that waits for a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Request {
    /// Its number. Of two requests for one job the lower one is run first.
    pub id: RequestId,
    /// The job.
    pub job: JobId,
    /// The operation.
    pub asked: Asked,
    /// Whether it is a retry that the repair of a batch has requested, rather than a caller.
    pub is_automatic: bool,
}

/// The result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestOutcome {
    /// The job waits in its lane again.
    Retried,
    /// The job ran, and is cancelled unless its handler succeeds: its worker ends the attempt, or force does.
    Stopping,
    /// The state in which the request left the job: cancelled, or one in which there was nothing to do.
    Left(JobState),
    /// The job was not retried: another one has its unique key by now.
    KeyTaken,
    /// No job that is retained has this id.
    NotFound,
    /// PostgreSQL refused the change because of the job's data: the log has the reason.
    Refused,
}

impl RequestOutcome {
    /// Its word, as the SQL function `request_outcome` gives it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Retried => "retried",
            Self::Stopping => "stopping",
            Self::Left(state) => state.as_str(),
            Self::KeyTaken => "key_taken",
            Self::NotFound => "not_found",
            Self::Refused => "refused",
        }
    }
}

impl fmt::Display for RequestOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
