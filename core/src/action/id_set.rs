//! A compact set of job ids.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;

use crate::ids::JobId;

/// A bitmap for each range of 64 ids. That takes about four bits per job if the ids are close together.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct IdSet {
    ranges: BTreeMap<i64, u64>,
    len: usize,
}

const fn place(job: JobId) -> (i64, u64) {
    (job.0 >> 6, 1 << (job.0 & 63))
}

impl IdSet {
    /// Returns whether the id is new.
    pub fn insert(&mut self, job: JobId) -> bool {
        let (range, bit) = place(job);
        let bits = self.ranges.entry(range).or_default();
        let is_new = *bits & bit == 0;
        *bits |= bit;
        self.len += usize::from(is_new);
        is_new
    }

    /// Returns whether the id was present.
    pub fn remove(&mut self, job: JobId) -> bool {
        let (range, bit) = place(job);
        let Some(bits) = self.ranges.get_mut(&range).filter(|bits| **bits & bit != 0) else {
            return false;
        };
        *bits &= !bit;
        if *bits == 0 {
            self.ranges.remove(&range);
        }
        self.len -= 1;
        true
    }

    /// Whether the id is present.
    #[must_use]
    pub fn contains(&self, job: JobId) -> bool {
        let (range, bit) = place(job);
        self.ranges.get(&range).is_some_and(|bits| bits & bit != 0)
    }

    /// The number of ids.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether it has no ids.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The ids in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = JobId> {
        self.ranges.iter().flat_map(|(&range, &bits)| {
            (0..64).filter(move |bit| bits >> bit & 1 == 1).map(move |bit| JobId(range * 64 + bit))
        })
    }

    /// Removes and returns up to `count` of the lowest ids, in ascending order.
    pub fn pop_first(&mut self, count: usize) -> Vec<JobId> {
        let mut jobs = Vec::from_iter(self.iter().take(count));
        jobs.retain(|job| self.remove(*job));
        jobs
    }

    /// Removes and returns up to `count` of the highest ids, in ascending order.
    pub fn pop_last(&mut self, count: usize) -> Vec<JobId> {
        let mut jobs = Vec::from_iter(self.iter().rev().take(count));
        jobs.retain(|job| self.remove(*job));
        jobs.reverse();
        jobs
    }
}

impl Extend<JobId> for IdSet {
    fn extend<I: IntoIterator<Item = JobId>>(&mut self, jobs: I) {
        jobs.into_iter().for_each(|job| _ = self.insert(job));
    }
}

impl FromIterator<JobId> for IdSet {
    fn from_iter<I: IntoIterator<Item = JobId>>(jobs: I) -> Self {
        let mut set = Self::default();
        set.extend(jobs);
        set
    }
}

impl fmt::Debug for IdSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ids", self.len)
    }
}
