//! Runs the same queries through every scan, which must agree.

use awa_core::ask::{FindJobs, ListDue, LoadJob, MatchEnded, SearchJobs, SelectIds, SurveyKeys};
use awa_core::{ContentFilter, JobId, JobQuery, JobState, ListFilter};

use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong};
use crate::history::{Acts, Storage};

const QUERIES: [&str; 6] = ["g=x o=1", "g.o=1.0 queue:a", "o=null", "7", "tag:t", "queue:b kind:k"];
const ALL: u16 = u16::MAX;

impl<S: Storage> Player<S> {
    pub(super) fn find(&mut self, acts: &mut Acts) -> Said {
        let mut said = Vec::new();
        for typed in QUERIES {
            let query: JobQuery = typed.parse()?;
            let (jobs, content) = query.filters();
            let select = |state| SelectIds {
                filter: ListFilter { jobs: jobs.clone(), ..ListFilter::newest(state, ALL) },
                also: Vec::new(),
                content: content.clone(),
            };
            let of_all = SelectIds { also: JobState::ALL.into(), ..select(JobState::Available) };
            let find = FindJobs {
                query: Box::new(query),
                between: (JobId(0), JobId(i64::MAX)),
                limit: ALL.into(),
            };
            let (found, selected, mut merged) =
                heard!(self.ask((find, Vec::from(JobState::ALL.map(select)), of_all), acts));
            // Only the SQL also returns jobs that are no longer stored.
            let loads = Vec::from_iter(found.into_iter().rev().map(|job| LoadJob { job }));
            let rows = if loads.is_empty() { Vec::new() } else { heard!(self.ask(loads, acts)) };
            let (found, mut all) =
                (Vec::from_iter(rows.into_iter().flatten().map(|row| row.job)), selected.concat());
            all.sort();
            if found != all && !self.planted {
                return Err(Wrong(format!("{typed} finds {found:?}, but selects {all:?}")));
            }
            merged.reverse();
            if merged != all && !self.planted {
                return Err(Wrong(format!("{typed} selects {all:?}, but {merged:?} at once")));
            }
            said.push(format!("{typed}: {selected:?}"));
        }
        let mut content = ContentFilter::default();
        content.try_error = Some("step \"ship\": no".into());
        let select = |state| SelectIds {
            filter: ListFilter::newest(state, ALL),
            also: Vec::new(),
            content: content.clone(),
        };
        let tried = heard!(self.ask(Vec::from(JobState::ALL.map(select)), acts));
        said.push(format!("failed tries: {tried:?}"));
        Ok(self.read_for_plans(acts)?.map(|forecast| format!("{}\n{forecast}", said.join("\n"))))
    }

    /// Reads the deferred jobs with their reasons, and the keys that a retry would need.
    fn read_for_plans(&mut self, acts: &mut Acts) -> Said {
        let (filter, mut content) =
            (ListFilter::newest(JobState::Scheduled, ALL), ContentFilter::default());
        let due = ListDue { filter: filter.clone(), content: content.clone(), after: None };
        content.reason = Some(String::new());
        let ended =
            MatchEnded { jobs: self.jobs.iter().copied().map(JobId).collect(), until: None };
        let (due, unrunnable, rows) =
            heard!(self.ask((due, SearchJobs { filter, also: Vec::new(), content }, ended), acts));
        if !due.iter().flatten().is_sorted_by_key(|job| (job.row.run_at, job.row.job)) {
            return Err(Wrong(format!("not in the order of their due times: {due:?}")));
        }
        // The clocks of two storages differ, so their orders may too.
        let [due, unrunnable] = [due, unrunnable].map(|jobs| {
            let mut jobs =
                Vec::from_iter(jobs.into_iter().flatten().map(|job| (job.row.job, job.reason)));
            jobs.sort();
            jobs
        });
        let keys = heard!(self.ask(SurveyKeys { jobs: self.ids_to_survey() }, acts));
        Ok(Ok(format!(
            "scheduled {due:?}, unrunnable {unrunnable:?}, ended {rows:?}, keys {keys:?}"
        )))
    }
}
