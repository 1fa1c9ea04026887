//! Reads the states and places of jobs for an action's plan.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::limits::RUN_AT_MAX;
use awa_core::{
    Instant, JobId, JobRow, JobState, LaneId, Location, Reply, Span, Stored, SurveyedJob,
};

use crate::job::{Found, PLACES};
use crate::lock::SessionId;
use crate::rows::Link;
use crate::table::View;
use crate::{Done, World, json};

/// A dependant that is due later than this waits for its parents.
const DEPENDANT_DELAY: Span = Span::from_secs(18_000 * 86_400);

impl World {
    pub(crate) fn survey_jobs(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        self.read(s, PLACES)?;
        let view = self.view(s);
        let named = BTreeSet::from_iter(jobs.iter().copied());
        let mut surveyed = BTreeMap::new();
        for found in self.places_of(&view, &|job| named.contains(&job)) {
            surveyed.insert(found.job, self.surveyed(&view, &found));
        }
        for job in named {
            let Some((state, lane, body)) = self.restorable(&view, job) else { continue };
            let kept = SurveyedJob {
                job,
                state,
                kind: body.kind.clone(),
                queue: self.queue_text(&view, lane),
                lane,
                stored: Stored::KeptBody,
                due_at: None,
                ended_at: None,
            };
            surveyed.insert(job, kept);
        }
        Ok(Reply::JobsSurveyed(surveyed.into_values().collect()))
    }

    pub(crate) fn find_hooks(&self, s: SessionId, jobs: &[JobId], is_cancelled: bool) -> Reply {
        let view = self.view(s);
        let hooked = self.tables.links.seen(&view).filter_map(|link| match link {
            Link::Hook { job, on_cancel, .. } if *on_cancel || !is_cancelled => Some(*job),
            _ => None,
        });
        let mut found = Vec::from_iter(hooked.filter(|job| jobs.contains(job)));
        found.sort();
        Reply::JobsFound(found)
    }

    pub(crate) fn surveyed(&self, view: &View, found: &Found) -> SurveyedJob {
        let Found { job, lane, state, .. } = *found;
        let row = found.row.as_ref();
        let stored = match found.at {
            Location::Ready(at) => Stored::InLane(at.lane_seq),
            Location::Deferred { state: JobState::Available } => Stored::Parked,
            Location::Deferred { .. } => Stored::Deferred,
            Location::Running(_) => Stored::Claimed,
            Location::Compact(_) | Location::Terminal { .. } => match row {
                None if state != JobState::Completed => Stored::HistoryWithoutArgs,
                Some(row) if state == JobState::Failed && row.is_kept_apart => Stored::DeadLetter,
                _ => Stored::History,
            },
        };
        let (kind, finalized_at) = match row {
            Some(row) => (row.kind.clone(), row.finalized_at),
            None => {
                let done = self.tables.done.one(view, |d| d.job == job);
                done.map(|d| (d.kind, Some(d.finalized_at))).unwrap_or_default()
            }
        };
        SurveyedJob {
            job,
            state,
            kind,
            queue: self.queue_text(view, lane),
            lane,
            stored,
            due_at: row.and_then(|row| self.future_run(view, row)),
            ended_at: finalized_at.filter(|_| state != JobState::Completed),
        }
    }

    fn queue_text(&self, view: &View, lane: LaneId) -> String {
        let lane = self.tables.lanes.one(view, |row| row.lane == lane);
        lane.map(|lane| lane.queue.as_str().to_owned()).unwrap_or_default()
    }

    fn future_run(&self, view: &View, row: &JobRow) -> Option<Instant> {
        if row.run_at <= self.now || row.run_at >= RUN_AT_MAX {
            return None;
        }
        let waits_for_time = matches!(row.state, JobState::Scheduled | JobState::Retryable)
            || row.state == JobState::Cancelled && !self.suspends_again(view, row);
        waits_for_time.then_some(row.run_at)
    }

    /// Whether a job was cancelled while it waited for its parents, a sleep or a promise.
    fn suspends_again(&self, view: &View, row: &JobRow) -> bool {
        let tracked = row.payload.as_deref().and_then(|it| json::path_text(it, &["tracked"]));
        if tracked.as_deref() == Some("after") && row.run_at > self.now.after(DEPENDANT_DELAY) {
            return true;
        }
        self.tables.promises.seen(view).any(|entry| {
            entry.promise.job == row.job
                && entry.promise.deadline > Some(self.now)
                && (entry.promise.outcome.is_none() || entry.settled_at > row.finalized_at)
        })
    }
}
