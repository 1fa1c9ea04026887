//! What operators read about batches and workflows.

use std::collections::BTreeMap;

use awa_core::graph::Bond;
use awa_core::overview::{FoundWorkflows, JobSummary, Relation, Relative, WorkflowState};
use awa_core::promise::{Promise, PromiseKind, PromiseOutcome};
use awa_core::{JobId, JobState, Reply};

use crate::lock::{Rel, SessionId};
use crate::rows::Link;
use crate::table::View;
use crate::{Done, World};

fn without_result(mut promise: Promise) -> Promise {
    promise.value = None;
    promise
}

impl World {
    /// All relatives in one relation, by id.
    fn relatives(&self, view: &View, of: JobId, relation: Relation) -> Vec<Relative> {
        let relative = |link: &Link| {
            let Link::Need { job, on, gates, child } = link else { return None };
            let (near, far, holds) = match relation {
                Relation::Parent => (job, on, *gates),
                Relation::Dependant => (on, job, *gates),
                Relation::Spawner => (on, job, child.is_some()),
                _ => (job, on, child.is_some()),
            };
            let far = (holds && *near == of).then_some(*far)?;
            let promise = without_result(self.promise(view, far, "")?.promise);
            Some(Relative::new(relation, promise, *child == Some(Bond::Detached)))
        };
        let mut all: Vec<_> = self.tables.links.seen(view).filter_map(relative).collect();
        all.sort_by_key(|relative| relative.promise.job);
        all
    }

    pub(crate) fn read_relatives(&self, s: SessionId, job: JobId, limit: i64) -> Reply {
        let (view, mut read) = (self.view(s), Vec::new());
        for relation in Relation::ALL {
            let (mut turns, mut placed) = (BTreeMap::new(), Vec::new());
            for relative in self.relatives(&view, job, relation) {
                let Promise { kind, outcome, .. } = relative.promise;
                let turn = turns.entry(outcome).or_insert(0);
                *turn += 1;
                let is_own_batch = (relation, kind) == (Relation::Dependant, PromiseKind::Batch);
                let is_completed = outcome == Some(PromiseOutcome::Completed);
                placed.push(((!is_own_batch, is_completed, *turn, outcome), relative));
            }
            placed.sort_by_key(|(place, _)| *place);
            read.extend(placed.into_iter().take(limit as usize).map(|(_, relative)| relative));
        }
        Reply::RelativesRead(read)
    }

    /// `None` for a job that is not listed.
    fn workflow_state(&self, view: &View, own: &Promise) -> Option<WorkflowState> {
        let related = |relation| self.relatives(view, own.job, relation);
        let has_failed = |promise: &Promise| promise.outcome == Some(PromiseOutcome::Failed);
        let is_failed = if own.kind == PromiseKind::Batch {
            has_failed(own)
                || own.outcome == Some(PromiseOutcome::Completed)
                    && related(Relation::Parent).iter().any(|member| has_failed(&member.promise))
        } else {
            let mut history = self.tables.done.seen(view);
            let is_failed = history.any(|row| (row.job, row.state) == (own.job, JobState::Failed));
            let dependants = related(Relation::Dependant);
            let is_attached = |link: &Link| matches!(link, Link::Need { on, child: Some(Bond::Attached), .. } if *on == own.job);
            let is_inner = self.tables.links.seen(view).any(is_attached)
                || dependants.iter().any(|it| !is_failed || it.promise.kind == PromiseKind::Batch);
            let mut entries = self.tables.promises.seen(view).map(|row| &row.promise);
            let mut links = self.tables.links.seen(view);
            let has_parts = entries.any(|entry| entry.job == own.job && !entry.name.is_empty())
                || links.any(|link| matches!(link, Link::Need { job, .. } if *job == own.job));
            if is_inner || !has_parts && dependants.is_empty() {
                return None;
            }
            is_failed
        };
        Some(match own.outcome {
            _ if is_failed => WorkflowState::Failed,
            None => WorkflowState::Unfinished,
            Some(_) => WorkflowState::Finished,
        })
    }

    pub(crate) fn find_workflows(
        &mut self,
        s: SessionId,
        state: WorkflowState,
        (before, rows): (JobId, i64),
        limit: i64,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Done])?;
        let view = self.view(s);
        let all = self.tables.promises.seen(&view).map(|row| &row.promise);
        let mut range: Vec<_> =
            all.filter(|own| own.name.is_empty() && own.job.0 > 0 && own.job < before).collect();
        range.sort_by_key(|own| std::cmp::Reverse(own.job));
        range.truncate(rows as usize);
        let mut page = FoundWorkflows::default();
        page.reached = range.last().map(|own| own.job);
        range.retain(|own| self.workflow_state(&view, own) == Some(state));
        page.found = range.into_iter().take(limit as usize).cloned().map(without_result).collect();
        Ok(Reply::WorkflowsFound(page))
    }

    pub(crate) fn describe_jobs(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        let mut described = Vec::new();
        for job in jobs {
            if let Reply::JobLoaded(Some(row)) = self.load(s, *job)? {
                described.push(JobSummary::new(row.job, row.kind, row.state, row.created_at));
            }
        }
        described.sort_by_key(|job| job.id);
        Ok(Reply::JobsDescribed(described))
    }
}
