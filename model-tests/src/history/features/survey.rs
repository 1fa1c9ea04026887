//! The reads and records of actions.

use std::collections::BTreeSet;

use awa_core::ask::{FindHooks, SelectKept, SurveyJobs, SurveyKeys};
use awa_core::ops::DeleteSuccesses;
use awa_core::{ContentFilter, JobFilter, JobId, JobQuery, JobState, ListFilter, Step};

use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    /// Also names the id after each known job, which may be a follow-up, a hook, a mere position or unused.
    pub(in crate::history) fn ids_to_survey(&self) -> Vec<JobId> {
        let tracked = self.memory.handles.iter().map(|handle| handle.id().0);
        let known = self.jobs.iter().copied().chain(tracked);
        let ids = BTreeSet::from_iter(known.flat_map(|id| [id, id + 1]));
        ids.into_iter().rev().map(JobId).collect()
    }

    pub(super) fn survey(&mut self, acts: &mut Acts) -> Said {
        let jobs = self.ids_to_survey();
        let scattered = SurveyJobs { jobs: jobs.iter().copied().step_by(3).collect() };
        let all = SurveyJobs { jobs: jobs.clone() };
        let hooks = [false, true].map(|on_cancel| FindHooks { jobs: jobs.clone(), on_cancel });
        let surveyed =
            heard!(self.ask((vec![all, scattered], Vec::from(hooks), SurveyKeys { jobs }), acts));
        Ok(Ok(format!("{surveyed:?}")))
    }

    pub(super) fn scrub_remains(&mut self, drops_hooks: bool, acts: &mut Acts) -> Said {
        let matched = heard!(self.ask(searches_by_terms()?, acts));
        // A search that hides a kind finds only kept bodies.
        let mut content = ContentFilter::default();
        content.hidden_kinds.push("hidden".to_owned());
        let select = |state| SelectKept {
            filter: ListFilter::newest(state, u16::MAX),
            content: content.clone(),
            undecided: false,
        };
        let selects = Vec::from([JobState::Failed, JobState::Cancelled].map(select));
        let kept = heard!(self.ask(selects, acts)).concat();
        let mut jobs = self.ids_to_survey();
        let hooked =
            Vec::from_iter(jobs.iter().copied().filter(|job| drops_hooks && job.0 % 2 == 1));
        jobs.retain(|job| !kept.contains(job));
        let steps = vec![Step::DropHooks { jobs: hooked }, Step::ScrubRemains { jobs }];
        Ok(self
            .send(steps, acts)?
            .map(|said| format!("matched: {matched:?}\nkept: {kept:?}\n{said}")))
    }

    /// Deletes two of every three successes, as an erasure would.
    pub(super) fn delete_successes(&mut self, acts: &mut Acts) -> Said {
        let mut jobs = self.ids_to_survey();
        jobs.retain(|job| job.0 % 3 != 0);
        let deleted = heard!(self.ask(DeleteSuccesses { jobs }, acts));
        let ids = Vec::from_iter(deleted.iter().map(|job| job.0 as u64));
        self.owe(|ledger| ledger.delete_completed(&ids))?;
        Ok(Ok(format!("deleted: {ids:?}")))
    }

    pub(super) fn change_roots(
        &mut self,
        selection: i64,
        first: i64,
        closes: bool,
        acts: &mut Acts,
    ) -> Said {
        let roots = vec![JobId(first), JobId(first + 2)];
        let change = if closes {
            Step::CloseRetries { selection, roots }
        } else {
            Step::OpenRetry { selection, roots }
        };
        let read = |after, limit| Step::ReadOpenRetries { selection, after: JobId(after), limit };
        self.send(vec![change, read(0, 9), read(1, 2)], acts)
    }
}

/// Searches of the pruned jobs in each state, by each kind of term.
fn searches_by_terms() -> Result<Vec<SelectKept>, Wrong> {
    let mut filters = Vec::new();
    for typed in ["g=x", "g=y", "x", "tag:t", "queue:a", "queue:b", "key:k"] {
        filters.push(typed.parse::<JobQuery>()?.filters());
    }
    let mut by_text = ContentFilter::default();
    by_text.args = Some("1".to_owned());
    filters.push((JobFilter::default(), by_text));

    let mut searches = Vec::new();
    for state in [JobState::Completed, JobState::Failed, JobState::Cancelled] {
        for (jobs, content) in filters.iter().cloned() {
            let filter = ListFilter { jobs, ..ListFilter::newest(state, u16::MAX) };
            let search = SelectKept { filter, content, undecided: false };
            searches.extend([SelectKept { undecided: true, ..search.clone() }, search]);
        }
    }
    Ok(searches)
}
