//! Reads the dependants, parents and children of an action's jobs, for core to decide what becomes of them.

use std::collections::{BTreeMap, BTreeSet};

use awa_driver::Error;
use awa_driver::core::ask::ReadNeeds;
use awa_driver::core::graph::{Need, Node};
use awa_driver::core::internal::{Effect, Note, after_cancel, after_discard, after_retry};
use awa_driver::core::promise::{PromiseKind, PromiseOutcome};
use awa_driver::core::{JobId, JobState};

use super::id_set::IdSet;
use super::run::{Mode, Run};
use super::scope::PAGE;

impl Run<'_> {
    /// The needs that others have for these jobs if `on_them`, or else their own.
    async fn needs(&mut self, jobs: &[JobId], on_them: bool) -> Result<Vec<Need>, Error> {
        if jobs.is_empty() || self.mode == Mode::Collect {
            return Ok(Vec::new());
        }
        self.client.run_settled(ReadNeeds { jobs: jobs.to_vec(), on_them, limit: i64::MAX }).await
    }

    /// Those of these jobs that are at either end of a need.
    pub(super) async fn linked(&mut self, jobs: &[JobId]) -> Result<BTreeMap<JobId, Node>, Error> {
        let (own, others) = (self.needs(jobs, false).await?, self.needs(jobs, true).await?);
        let ends = own.iter().map(|need| need.owner).chain(others.iter().map(|need| need.target));
        Ok(ends.map(|node| (node.id, node)).collect())
    }

    /// Notes the jobs that a retry leaves stranded, and the retried jobs that cannot succeed yet.
    pub(super) async fn note_undone(&mut self, retried: &IdSet) -> Result<(), Error> {
        let (jobs, mut batches, mut noted) = (retried.to_vec(), BTreeSet::new(), IdSet::default());
        for page in jobs.chunks(PAGE) {
            let needs = self.needs(page, true).await?;
            let reopens =
                |owner: &Node| owner.is_strict && owner.outcome != Some(PromiseOutcome::Cancelled);
            batches
                .extend(needs.iter().map(|need| need.owner).filter(reopens).map(|batch| batch.id));
            self.note_needs(needs, &mut noted, |need| {
                after_retry(need, |job| retried.contains(job))
            })
            .await?;
        }
        let decide =
            |need: &Need| after_retry(need, |job| retried.contains(job) || batches.contains(&job));
        let needs = self.needs(&Vec::from_iter(batches.iter().copied()), true).await?;
        self.note_needs(needs, &mut noted, decide).await?;
        for page in jobs.chunks(PAGE) {
            let needs = self.needs(page, false).await?;
            self.note_needs(needs, &mut noted, decide).await?;
        }
        Ok(())
    }

    pub(super) async fn note_discarded(
        &mut self,
        page: &[JobId],
        selected: &[JobId],
        noted: &mut IdSet,
    ) -> Result<(), Error> {
        let needs = self.needs(page, true).await?;
        self.note_needs(needs, noted, |need| {
            after_discard(need, |job| selected.binary_search(&job).is_ok())
        })
        .await
    }

    /// Takes one note for each job. Only a workflow's state shows whether the failure that it saw has ended it.
    async fn note_needs(
        &mut self,
        needs: Vec<Need>,
        noted: &mut IdSet,
        decide: impl Fn(&Need) -> Option<Note>,
    ) -> Result<(), Error> {
        let mut unsure = Vec::new();
        for need in &needs {
            match decide(need).filter(|note| noted.insert(note.job)) {
                Some(note) if note.effect == Effect::Stranded && !need.owner.is_stopped => {
                    unsure.push(note)
                }
                Some(note) => self.note(note),
                None => {}
            }
        }
        let stored =
            self.client.describe(Vec::from_iter(unsure.iter().map(|note| note.job))).await?;
        unsure
            .retain(|note| stored.get(&note.job).is_some_and(|job| job.state == JobState::Failed));
        unsure.into_iter().for_each(|note| self.note(note));
        Ok(())
    }

    /// The jobs and batches to which the cancellation of these ascending jobs would spread, each after its cause.
    pub(super) async fn spread(&mut self, jobs: &[JobId]) -> Result<Vec<(Node, JobId)>, Error> {
        let (mut reached, mut spread) = (IdSet::default(), Vec::new());
        for page in jobs.chunks(PAGE) {
            let mut level = page.to_vec();
            while !level.is_empty() {
                let page = level.split_off(level.len().saturating_sub(PAGE));
                for need in
                    [self.needs(&page, false).await?, self.needs(&page, true).await?].concat()
                {
                    let is_cancelled =
                        |job| reached.contains(job) || jobs.binary_search(&job).is_ok();
                    let Some((node, cause)) = after_cancel(&need, is_cancelled) else { continue };
                    reached.insert(node.id);
                    level.push(node.id);
                    spread.push((node, cause));
                }
            }
        }
        Ok(spread)
    }

    /// Notes where the cancellation has spread, except from the jobs that it `missed`, and the descendants that still run.
    pub(super) async fn note_spread(
        &mut self,
        jobs: &[JobId],
        spread: Vec<(Node, JobId)>,
        mut missed: IdSet,
    ) -> Result<(), Error> {
        if self.mode == Mode::Collect {
            return Ok(());
        }
        let mut reached = IdSet::default();
        for (node, cause) in spread {
            if missed.contains(cause) {
                missed.insert(node.id);
            } else if reached.insert(node.id) && node.kind == PromiseKind::Job {
                self.note(Note::new(Effect::AlsoCancelled, node.id, Some(cause), None));
            }
        }
        let named = self.scope.named.clone();
        for page in if self.scope.is_by_id() { &named } else { jobs }.chunks(PAGE) {
            for (root, below) in self.client.left_running(page).await? {
                for job in below
                    .into_iter()
                    .filter(|job| jobs.binary_search(job).is_err() && reached.insert(*job))
                {
                    self.note(Note::new(Effect::LeftRunning, job, Some(root), None));
                }
            }
        }
        Ok(())
    }
}
