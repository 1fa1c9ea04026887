//! Chooses one job of each *family*: a job and its reruns, which all do the same work.
//!
//! The oldest selected job is chosen, because it gives the work its original place among the others. A copy that was retried
//! with other args is a correction, and is chosen instead.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::transactions;
use crate::action::{IdSet, Reader};
use crate::admin::surveyed::Success;
use crate::ids::JobId;
use crate::step::ask::ReadSuccesses;

#[derive(Debug, Default)]
pub(super) struct Families {
    selected: IdSet,
    /// The job that each selected copy goes back to, which names its family.
    originals: BTreeMap<JobId, JobId>,
    /// The newest selected copy in each family.
    newest: BTreeMap<JobId, JobId>,
    /// The chosen job of each family, unless that is the original.
    chosen: BTreeMap<JobId, JobId>,
}

impl Families {
    /// Takes the selected successes in the order of their ids. Returns those that only repeat an older one.
    pub(super) async fn add<R: Reader>(
        &mut self,
        db: &mut R,
        successes: &[Success],
    ) -> Result<IdSet, R::Error> {
        let mut copies = Vec::new();
        let mut previous = BTreeMap::new();
        for success in successes {
            let job = success.row.job;
            self.selected.insert(job);
            let Some(source) = success.source else { continue };
            let original = self.original(source);
            self.originals.insert(job, original);
            let before = self.newest.insert(original, job).unwrap_or(original);
            if self.selected.contains(before) {
                previous.insert(job, before);
                copies.push(success);
            }
        }

        let mut repeats = IdSet::default();
        for jobs in transactions(&copies) {
            repeats.extend(with_same_args(db, &jobs, &previous).await?);
        }
        for success in successes.iter().filter(|success| success.source.is_some()) {
            let job = success.row.job;
            if !repeats.contains(job) {
                self.chosen.insert(self.original(job), job);
            }
        }
        Ok(repeats)
    }

    /// The job that is rerun for this job's family.
    pub(super) fn chosen(&self, job: JobId) -> JobId {
        let original = self.original(job);
        self.chosen.get(&original).copied().unwrap_or(original)
    }

    pub(super) fn original(&self, job: JobId) -> JobId {
        self.originals.get(&job).copied().unwrap_or(job)
    }
}

/// Those of the copies whose args equal those of the `previous` job in their family.
async fn with_same_args<R: Reader>(
    db: &mut R,
    copies: &[JobId],
    previous: &BTreeMap<JobId, JobId>,
) -> Result<Vec<JobId>, R::Error> {
    let pairs = IdSet::from_iter(copies.iter().flat_map(|copy| [*copy, previous[copy]]));
    let read = db.read(ReadSuccesses { jobs: pairs.iter().collect(), copies: true }).await?;
    let args = |job: JobId| {
        let place = read.binary_search_by_key(&job, |success| success.row.job).ok()?;
        Some(&read[place].copy.as_ref()?.args)
    };
    // If a copy has lost its args, the older job can still be rerun.
    let is_same = |copy: &JobId| args(*copy).is_none_or(|own| Some(own) == args(previous[copy]));
    Ok(copies.iter().copied().filter(is_same).collect())
}
