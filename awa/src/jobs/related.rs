//! Reads the dependants, parents and children of an action's jobs, for core to decide what becomes of them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use awa_driver::Error;
use awa_driver::core::ask::ReadNeeds;
use awa_driver::core::graph::{Need, Node};
use awa_driver::core::internal::{
    Effect, FindGivenUp, Note, after_cancel, after_discard, after_retry, has_given_up,
};
use awa_driver::core::promise::{PromiseKind, PromiseOutcome};
use awa_driver::core::{JobId, JobState};

use super::id_set::IdSet;
use super::run::{Mode, Run};
use super::scope::PAGE;

/// The jobs and batches that a cancellation reaches, each with the effect and its cause, and after that cause.
type Spread = Vec<(Effect, Node, JobId)>;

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

    /// Notes the effect for those of the jobs that their workflows have continued without, and returns the others.
    pub(super) async fn note_given_up(
        &mut self,
        effect: Effect,
        mut jobs: Vec<JobId>,
    ) -> Result<Vec<JobId>, Error> {
        let given_up = self.client.run_settled(FindGivenUp::new(jobs.clone())).await?;
        jobs.retain(|job| !given_up.contains_key(job));
        for (job, workflow) in given_up {
            self.note(Note::new(
                effect,
                job,
                Some(workflow),
                Some(format!("part of job {workflow}")),
            ));
        }
        Ok(jobs)
    }

    /// Notes the jobs that a retry leaves stranded, and the retried jobs that cannot succeed yet. A rewound job no longer waits
    /// for the jobs that it has `abandoned`.
    pub(super) async fn note_undone(
        &mut self,
        retried: &IdSet,
        abandoned: &[JobId],
    ) -> Result<(), Error> {
        let (jobs, mut batches, mut noted) = (retried.to_vec(), BTreeSet::new(), IdSet::default());
        let (is_retried, mut stopped) = (|job| retried.contains(job), Vec::new());
        for page in jobs.chunks(PAGE) {
            self.note_given_up(Effect::RunsUnawaited, page.to_vec()).await?;
            let needs = self.needs(page, true).await?;
            let reopens =
                |owner: &Node| owner.is_strict && owner.outcome != Some(PromiseOutcome::Cancelled);
            batches
                .extend(needs.iter().map(|need| need.owner).filter(reopens).map(|batch| batch.id));
            stopped.extend(
                self.note_needs(needs, &mut noted, |need| after_retry(need, is_retried)).await?,
            );
        }
        let decide =
            |need: &Need| after_retry(need, |job| is_retried(job) || batches.contains(&job));
        for &batch in &batches {
            let may_succeed = |Need { target, .. }: &Need| {
                is_retried(target.id)
                    || matches!(target.outcome, None | Some(PromiseOutcome::Completed))
            };
            let mut needs = self.needs(&[batch], true).await?;
            if self.needs(&[batch], false).await?.iter().all(may_succeed) {
                // Its success revives its dependants, but not theirs.
                stopped.extend(needs.iter().filter(|need| need.gates).map(|need| need.owner.id));
                needs.retain(|need| !need.gates);
            }
            stopped.extend(self.note_needs(needs, &mut noted, decide).await?);
        }
        self.note_stranded(stopped, is_retried, &mut noted).await?;
        for page in jobs.chunks(PAGE) {
            let mut needs = self.needs(page, false).await?;
            needs.retain(|need| need.gates || !abandoned.contains(&need.target.id));
            self.note_needs(needs, &mut noted, decide).await?;
        }
        Ok(())
    }

    /// Notes all that the failures of these jobs have stopped, directly or not, except for the jobs that the action takes.
    pub(super) async fn note_stranded(
        &mut self,
        mut jobs: Vec<JobId>,
        is_taken: impl Fn(JobId) -> bool,
        noted: &mut IdSet,
    ) -> Result<(), Error> {
        while !jobs.is_empty() {
            let mut needs =
                self.needs(&jobs.split_off(jobs.len().saturating_sub(PAGE)), true).await?;
            // A downstream retry would end at these too.
            let given_up = BTreeSet::from_iter(
                needs.iter().filter(|need| has_given_up(need)).map(|need| need.target.id),
            );
            needs.retain(|need| is_taken(need.target.id) || !given_up.contains(&need.target.id));
            let decide =
                |need: &Need| after_discard(need, |job| job == need.target.id || is_taken(job));
            jobs.extend(self.note_needs(needs, noted, decide).await?);
        }
        Ok(())
    }

    /// Takes one note for each job, and returns the stranded jobs. Only the stored rows show whether the failure that a workflow
    /// saw has ended it, and whether a failed job can still be retried.
    async fn note_needs(
        &mut self,
        needs: Vec<Need>,
        noted: &mut IdSet,
        decide: impl Fn(&Need) -> Option<Note>,
    ) -> Result<Vec<JobId>, Error> {
        let (mut notes, mut lost_members) = (Vec::new(), BTreeMap::new());
        for need @ Need { owner, target, .. } in &needs {
            let Some(note) = decide(need).filter(|note| noted.insert(note.job)) else { continue };
            let to_read = match note.effect {
                Effect::Stranded if !owner.is_stopped => Some(owner.id),
                Effect::CancelledAgain | Effect::FailsAgain if needs_row(target) => Some(target.id),
                Effect::CancelledAgain | Effect::FailsAgain if target.is_strict => {
                    match lost_members.entry(target.id) {
                        Entry::Occupied(known) => *known.get(),
                        Entry::Vacant(new) => *new.insert(self.lost_member(target.id).await?),
                    }
                }
                _ => None,
            };
            notes.push((note, to_read));
        }
        let stored =
            self.client.describe(Vec::from_iter(notes.iter().filter_map(|(_, job)| *job))).await?;
        let mut stranded = Vec::new();
        for (mut note, read) in notes {
            match (note.effect, read.map(|job| (job, stored.get(&job).map(|row| row.state)))) {
                (Effect::Stranded, None | Some((_, Some(JobState::Failed)))) => {
                    stranded.push(note.job)
                }
                (Effect::Stranded, Some(_)) => continue,
                (_, Some((lost, None))) => {
                    (note.effect, note.detail) =
                        (Effect::NeedsLostJob, Some(format!("needs job {lost}")))
                }
                (_, None | Some((_, Some(_)))) => {}
            }
            self.note(note);
        }
        Ok(stranded)
    }

    /// A member that keeps a strict batch from ever succeeding, because it can no longer be retried.
    async fn lost_member(&mut self, batch: JobId) -> Result<Option<JobId>, Error> {
        let members = self.needs(&[batch], false).await?.into_iter().map(|need| need.target);
        let has_failed = |job: &Node| {
            matches!(job.outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled))
        };
        let failed = Vec::from_iter(members.filter(has_failed).filter(needs_row).map(|job| job.id));
        let stored = self.client.describe(failed.clone()).await?;
        Ok(failed.into_iter().find(|job| !stored.contains_key(job)))
    }

    /// Where the cancellation of these ascending jobs would spread.
    pub(super) async fn spread(&mut self, jobs: &[JobId]) -> Result<Spread, Error> {
        let (mut reached, mut failing) = (IdSet::default(), IdSet::default());
        let (mut spread, mut waiters) = (Vec::new(), Vec::new());
        for page in jobs.chunks(PAGE) {
            let mut level = page.to_vec();
            while !level.is_empty() {
                let page = level.split_off(level.len().saturating_sub(PAGE));
                for need in
                    [self.needs(&page, false).await?, self.needs(&page, true).await?].concat()
                {
                    let is_cancelled =
                        |job| reached.contains(job) || jobs.binary_search(&job).is_ok();
                    // To those that need it, a failed batch is like a cancelled one.
                    let or_fails =
                        |job| is_cancelled(job) || job == need.target.id && failing.contains(job);
                    let Some(next @ (effect, node, _)) =
                        after_cancel(&need, is_cancelled).or_else(|| after_cancel(&need, or_fails))
                    else {
                        continue;
                    };
                    let ended =
                        if effect == Effect::AlsoCancelled { &mut reached } else { &mut failing };
                    if effect == Effect::SeesCancellation && node.kind == PromiseKind::Job {
                        waiters.push(next);
                    } else if ended.insert(node.id) {
                        level.push(node.id);
                        spread.push(next);
                    }
                }
            }
        }
        // Last, because a waiter may be cancelled itself.
        spread.extend(waiters);
        Ok(spread)
    }

    /// Notes where the cancellation has spread, except from the jobs that it `missed`, and the descendants that still run.
    pub(super) async fn note_spread(
        &mut self,
        jobs: &[JobId],
        spread: Spread,
        mut missed: IdSet,
    ) -> Result<(), Error> {
        if self.mode == Mode::Collect {
            return Ok(());
        }
        let mut reached = IdSet::default();
        for (effect, node, cause) in spread {
            if missed.contains(cause) {
                missed.insert(node.id);
            } else if reached.insert(node.id) && node.kind == PromiseKind::Job {
                self.note(Note::new(effect, node.id, Some(cause), None));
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

/// Whether a job can be retried only while it has a row in the history.
fn needs_row(job: &Node) -> bool {
    job.kind == PromiseKind::Job && !job.is_stopped && !job.is_kept
}
