//! A set of job ids that takes about four bits per job if the ids are close together.

use std::collections::BTreeMap;

use awa_driver::core::JobId;

#[derive(Debug, Default)]
pub(super) struct IdSet(BTreeMap<i64, u64>);

impl IdSet {
    /// Returns whether the id is new.
    pub(super) fn insert(&mut self, job: JobId) -> bool {
        let is_new = !self.contains(job);
        *self.0.entry(job.0 >> 6).or_default() |= 1 << (job.0 & 63);
        is_new
    }

    pub(super) fn contains(&self, job: JobId) -> bool {
        self.0.get(&(job.0 >> 6)).is_some_and(|bits| bits >> (job.0 & 63) & 1 == 1)
    }

    pub(super) fn to_vec(&self) -> Vec<JobId> {
        let ids = |(&block, &bits): (&i64, &u64)| {
            (0..64).filter(move |bit| bits >> bit & 1 == 1).map(move |bit| JobId(block << 6 | bit))
        };
        self.0.iter().flat_map(ids).collect()
    }
}

impl Extend<JobId> for IdSet {
    fn extend<I: IntoIterator<Item = JobId>>(&mut self, jobs: I) {
        jobs.into_iter().for_each(|job| _ = self.insert(job));
    }
}
