//! Walks the graph of needs in pages, so that a batch of a million jobs never has to fit in memory.

use alloc::vec::Vec;

use super::{IdSet, Reader};
use crate::ids::JobId;
use crate::step::ask::PageNeeds;
use crate::workflow::graph::{Bond, Need};
use crate::workflow::promise::PromiseKind;

/// Whether a cancellation of the owner passes to the target.
pub(super) fn is_attached(Need { owner, child, .. }: &Need) -> bool {
    *child == Some(Bond::Attached) || owner.kind == PromiseKind::Batch
}

/// Reads the needs at one end of some jobs. Each job is visited once, and more can be added on the way.
#[derive(Debug, Default)]
pub(super) struct Walk {
    on_them: bool,
    visited: IdSet,
    waiting: IdSet,
    /// The rest of a full page.
    unfinished: Option<PageNeeds>,
}

impl Walk {
    /// Towards the dependants, batches, waiters and spawners of these jobs.
    pub(super) fn to_owners(jobs: IdSet) -> Self {
        Self { on_them: true, ..Self::to_targets(jobs) }
    }

    /// Towards their parents, members, awaited jobs and children.
    pub(super) fn to_targets(jobs: IdSet) -> Self {
        Self { visited: jobs.clone(), waiting: jobs, ..Self::default() }
    }

    pub(super) fn visit(&mut self, job: JobId) {
        if self.visited.insert(job) {
            self.waiting.insert(job);
        }
    }

    /// Whether the last page may lack some needs of its jobs.
    pub(super) const fn is_midway(&self) -> bool {
        self.unfinished.is_some()
    }

    pub(super) async fn next<R: Reader>(
        &mut self,
        db: &mut R,
    ) -> Result<Option<Vec<Need>>, R::Error> {
        let size = db.page_size();
        let page = match self.unfinished.take() {
            Some(rest) => rest,
            None if self.waiting.is_empty() => return Ok(None),
            None => {
                let jobs = self.waiting.pop_first(size);
                // A job often has exactly one need, which must not fill the page.
                PageNeeds { jobs, on_them: self.on_them, after: None, limit: size as i64 + 1 }
            }
        };
        let mut needs = db.read(page.clone()).await?;
        needs.iter_mut().for_each(|need| db.revise(need));
        if let Some(last) = needs.get(size) {
            self.unfinished =
                Some(PageNeeds { after: Some((last.owner.id, last.target.id)), ..page });
        }
        Ok(Some(needs))
    }
}
