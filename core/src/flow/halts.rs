//! Ordering keys that get no new head (docs/internals/limits.md).

use alloc::string::String;
use core::fmt;

use super::check_group;
use super::records::records;
use crate::fault::{Field, UserError};
use crate::ids::JobId;
use crate::limits::NAME_BYTES_MAX;
use crate::names::check_storable;
use crate::time::Instant;

/// The head of a halted key while none of its jobs may run. No job has this id.
pub const NO_HEAD: JobId = JobId(0);

/// The most halted keys that one call lists.
pub const HALTS_LISTED_MAX: i64 = 100_000;

/// Why an ordering key is halted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Halt {
    /// An operator has paused it.
    Paused,
    /// This head has failed. The key may be paused too.
    Failed(JobId),
}

impl Halt {
    /// The job that has failed, if that is the reason.
    #[must_use]
    pub const fn failed_job(self) -> Option<JobId> {
        match self {
            Self::Paused => None,
            Self::Failed(job) => Some(job),
        }
    }
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paused => f.write_str("paused"),
            Self::Failed(job) => write!(f, "halted, because job {job} has failed"),
        }
    }
}

records! {
    /// An ordering key whose later jobs wait until it is resumed.
    HaltedKey {
        /// Its group; `None` if the queue has no groups.
        group: Option<String>,
        /// The value of the ordering argument.
        key: String,
        /// Why it is halted.
        halt: Halt,
        /// Since when.
        since: Instant,
        /// The jobs that it holds back. A job counts once a worker has assigned it to its key.
        waiting: i64,
    }
}

/// Checks the name of an ordering key, and of its group. Either may be empty.
///
/// # Errors
/// A name is too long or contains a NUL character.
pub fn check_order_key(group: Option<&str>, key: &str) -> Result<(), UserError> {
    group.map_or(Ok(()), check_group)?;
    if key.is_empty() { Ok(()) } else { check_storable(key, Field::Key, NAME_BYTES_MAX) }
}
