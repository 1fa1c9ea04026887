//! The results of repairing sequences that went back (H73).
//!
//! Sequences go back in a switchover by logical replication, which doesn't copy them, and in some
//! restores. New jobs then get positions that count as spent, where no claim looks.
//! [`RepairSequences`](crate::ops::RepairSequences) advances the sequences and requeues those jobs.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::ids::{JobId, LaneId, Xid};
use crate::ring::Slot;

/// A sequence whose last value is smaller than the largest in a row.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Behind {
    name: String,
    last: i64,
    needed: i64,
}

impl Behind {
    /// The sequence `name` is at `last`, and rows have values up to `needed`.
    #[must_use]
    pub const fn new(name: String, last: i64, needed: i64) -> Self {
        Self { name, last, needed }
    }

    /// The sequence's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The last value that the sequence allocated.
    #[must_use]
    pub const fn last(&self) -> i64 {
        self.last
    }

    /// The largest value in a row.
    #[must_use]
    pub const fn needed(&self) -> i64 {
        self.needed
    }
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is at {}, and rows have values up to {}", self.name, self.last, self.needed)
    }
}

/// A job that no claim would have found, appended to its lane again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Requeued {
    /// The id that its producer got.
    pub was: JobId,
    /// Its current id. The old id may also belong to an older job.
    pub now: JobId,
    /// Its lane.
    pub lane: LaneId,
}

/// Passed-over jobs that can't be distinguished from other jobs that left no trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Undecided {
    /// The slot, which is not pruned while it has such jobs.
    pub slot: Slot,
    /// Their lane.
    pub lane: LaneId,
    /// The number of jobs.
    pub jobs: i64,
}

/// The result of one repair.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Repaired {
    /// Sequences that were advanced.
    pub advanced: Vec<Behind>,
    /// Jobs that were requeued.
    pub requeued: Vec<Requeued>,
    /// Jobs that could not be requeued.
    pub undecided: Vec<Undecided>,
    /// Pass this to the next repair: open transactions may still add such jobs. `None`: there are none.
    pub witness: Option<Witness>,
}

/// A transaction id that was allocated after the sequences were repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Witness(Xid);

impl Witness {
    /// The witness with this transaction id.
    #[must_use]
    pub const fn new(xid: Xid) -> Self {
        Self(xid)
    }

    /// Its transaction id.
    #[must_use]
    pub const fn xid(self) -> Xid {
        self.0
    }
}
