//! Puts the successes of ordered queues in the order of their keys.
//!
//! Ids don't show that order, because a delayed job or a dependant joins its key late. The start of the first attempt does, because
//! only a key's head runs. It also keeps the original place of a job that failed and was retried by hand.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::families::Families;
use crate::action::order::ordered_queues;
use crate::action::{IdSet, Reader};
use crate::admin::surveyed::Success;
use crate::ids::JobId;
use crate::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Sequence {
    ordered_queues: BTreeSet<String>,
    /// Each job with its first start. Sorted by id until [`Sequence::sort`], and then with the latest start first.
    starts: Vec<(Instant, JobId)>,
}

impl Sequence {
    pub(super) async fn new<R: Reader>(db: &mut R) -> Result<Self, R::Error> {
        let queues = ordered_queues(db).await?;
        let names = queues.iter().map(|ordered| String::from(ordered.queue.as_str()));
        Ok(Self { ordered_queues: names.collect(), starts: Vec::new() })
    }

    /// Takes the selected successes in the order of their ids. A copy gets the place of its original, if that is selected too.
    pub(super) fn add(&mut self, successes: &[Success], families: &Families) {
        for success in successes {
            if !self.ordered_queues.contains(&success.row.queue) {
                continue;
            }
            let job = success.row.job;
            let original = families.original(job);
            let start = match self.starts.binary_search_by_key(&original, |(_, job)| *job) {
                Ok(at) => Some(self.starts[at].0),
                Err(_) => success.first_started_at,
            };
            self.starts.extend(start.map(|start| (start, job)));
        }
    }

    /// Fixes the order, and takes its jobs out of the `pending` ones.
    pub(super) fn sort(&mut self, pending: &mut IdSet) {
        self.starts.sort_unstable_by_key(|start| Reverse(*start));
        for (_, job) in &self.starts {
            pending.remove(*job);
        }
    }

    pub(super) fn pop_first(&mut self, count: usize) -> Vec<JobId> {
        let rest = self.starts.len().saturating_sub(count);
        self.starts.drain(rest..).rev().map(|(_, job)| job).collect()
    }
}
