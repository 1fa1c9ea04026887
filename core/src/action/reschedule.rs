//! Decides new run times.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::retry::part_of;
use super::survey::Rows;
use super::{Change, Effect, Facts, Note, PagePlan, Reader, Request, Seen, Verb, find_abandoned};
use crate::ids::{JobId, LaneId};
use crate::operation::{Ended, Operation, Transaction};
use crate::state::JobState;
use crate::step::ask::{
    ChangeDeferred, MoveSleeps, PromoteJob, ReadDeferredKeys, ReadGroups, ReadLimits, SurveyJobs,
    WaitBriefly,
};
use crate::time::Instant;

/// The most jobs in a page. Each costs a statement.
const PAGE_MAX: usize = 100;

/// Gives scheduled and retryable jobs a new run time, at which their durable sleeps end too.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReschedulePage {
    /// The jobs.
    pub jobs: Vec<JobId>,
    /// `None` makes them available.
    pub run_at: Option<Instant>,
}

pub(super) async fn survey<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    let jobs = seen.pending.pop_first(request.page_size.min(PAGE_MAX));
    let Some(mut facts) = Facts::read(db, jobs).await? else { return Ok(None) };
    if request.wants_advice {
        let read = find_abandoned(db, &facts.jobs).await;
        facts.abandoned = db.optional("abandoned children", read)?;
    }
    if request.wants_advice && request.verb == Verb::Reschedule(None) {
        let read = paused_groups(db, &facts.rows).await;
        facts.paused_groups = db.optional("paused groups", read)?;
    }
    Ok(Some(facts))
}

async fn paused_groups<R: Reader>(
    db: &mut R,
    rows: &Rows,
) -> Result<BTreeMap<JobId, String>, R::Error> {
    let mut paused = BTreeMap::new();
    for of in db.read(ReadLimits).await? {
        let Some(keys) = of.limits.filter(|limits| limits.group_arg().is_some()) else { continue };
        let jobs = Vec::from_iter(
            rows.values().filter(|row| row.queue == of.queue.as_str()).map(|row| row.job),
        );
        if jobs.is_empty() {
            continue;
        }
        let jobs = db.read(ReadDeferredKeys { jobs, keys }).await?;
        let names = Vec::from_iter(BTreeSet::from_iter(jobs.iter().map(|job| job.group.clone())));
        let (_, mut groups) = db.read(ReadGroups::named(of.queue, names)).await?;
        groups.retain(|read| read.paused_until.is_some());
        let names = BTreeSet::from_iter(groups.into_iter().map(|read| read.group.name));
        paused.extend(
            jobs.into_iter()
                .filter(|job| names.contains(&job.group))
                .map(|job| (job.job, job.group)),
        );
    }
    Ok(paused)
}

pub(super) fn decide(request: &Request, run_at: Option<Instant>, facts: &Facts) -> PagePlan {
    let mut plan = PagePlan::default();
    for (job, row) in facts.each() {
        match request.check(job, row) {
            Ok(row) => {
                plan.take(row);
                if row.state == JobState::Scheduled && run_at < row.due_at {
                    plan.notes.push(Note::of(Effect::RunsEarly, job));
                }
                // Skipping it would protect nothing, because it runs by itself when it is due.
                if let Some(workflow) = facts.abandoned.get(&job) {
                    plan.notes.push(part_of(Effect::RunsUnawaited, job, *workflow));
                }
                if let Some(group) = facts.paused_groups.get(&job) {
                    let detail = format!("group {group:?} of queue {:?}", row.queue);
                    plan.notes.push(Note::new(Effect::GroupPaused, job, None, Some(detail)));
                }
            }
            Err(skip) => plan.notes.push(skip),
        }
    }
    plan.with_change(|jobs| Change::Reschedule(ReschedulePage { jobs, run_at }))
}

impl Operation for ReschedulePage {
    /// The changed jobs and their lanes.
    type Outcome = Vec<(JobId, LaneId)>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { jobs, run_at } = self;
        // A job that has been suspended meanwhile keeps the deadline of its wait.
        let mut rows = tx.ask(SurveyJobs { jobs }).await?;
        rows.retain(|row| Verb::Reschedule(run_at).states().contains(&row.state));
        let scheduled = Vec::from_iter(
            rows.iter().filter(|row| row.state == JobState::Scheduled).map(|row| row.job),
        );
        let sleeps = (!scheduled.is_empty()).then_some(MoveSleeps { jobs: scheduled, to: run_at });
        // A single job can wait for its lock, because it holds up no other job.
        let timeout = (rows.len() > 1).then_some(WaitBriefly);
        // Ascending ids, the order in which cancellations lock deferred jobs.
        let (.., changed) = if run_at.is_some() {
            let steps = Vec::from_iter(rows.iter().map(|row| ChangeDeferred {
                job: row.job,
                run_at,
                to: None,
            }));
            tx.last((timeout, sleeps, steps)).await?
        } else {
            let steps = Vec::from_iter(rows.iter().map(|row| PromoteJob { job: row.job }));
            tx.last((timeout, sleeps, steps)).await?
        };
        Ok(changed.concat())
    }
}
