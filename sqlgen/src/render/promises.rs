//! Renders the steps for promises. Statements that name its tables are planned each time, because those can grow from
//! nothing to millions of rows between two analyses.

use awa_core::limits::ERRORS_KEPT_MAX;
use awa_core::promise::{Entry, Handle, Settlement, TrackedJob, Tracking, Watch};
use awa_core::{Attempt, AttemptId, Instant, JobId, NewJob, Receipt, RunLease};

use super::{Text, Texts, fence_key, jobs, keys, sql, values};
use crate::Statement;
use crate::encode::{Json, Values};

/// A job and its hook, each with its time and role.
fn with_hook<'a>(
    tracked: &'a TrackedJob,
    role: &'static str,
) -> impl Iterator<Item = (&'a NewJob, Option<Instant>, &'static str)> {
    let hook = tracked
        .hook
        .iter()
        .map(|(hook, on_cancel)| (hook, None, if *on_cancel { "cancel_hook" } else { "hook" }));
    [(&tracked.job, tracked.run_at, role)].into_iter().chain(hook)
}

pub(super) fn track(sql: &Texts, tracking: &Tracking) -> Statement {
    let Tracking { parents, key, opens_batch, follow_up, joins, .. } = tracking;
    let new = if tracking.is_strict { "strict" } else { "new" };
    let batch = joins.map(|batch| batch.to_string()).or_else(|| opens_batch.then(|| new.into()));
    let role = match (&batch, &parents[..]) {
        (Some(_), _) => "member",
        (None, []) => "job",
        (None, [_, ..]) => "dependent job",
    };
    let all = tracking.jobs.iter().flat_map(|job| with_hook(job, role));
    let all: Vec<_> =
        all.chain(follow_up.iter().flat_map(|job| with_hook(job, "follow_up"))).collect();
    let (until, period) = keys::until(key.map(|(_, until, _)| until));
    let values = jobs::columns(all.iter().map(|(job, ..)| *job))
        .set_all("run_at", all.iter().map(|(_, run_at, _)| *run_at))
        .set_all("roles", all.iter().map(|(.., role)| *role));
    let values = handles(values, parents)
        .set("batch", batch.as_deref())
        .set("key", key.map(|(key, ..)| key))
        .set("until", until)
        .set("period_us", period)
        .set("wait_ms", key.map(|(.., wait_ms)| i64::from(wait_ms)));
    sql.bind(sql!(workflow, "TrackJobs"), values)
}

pub(super) fn handles(values: Values, handles: &[Handle]) -> Values {
    let texts: Vec<_> = handles.iter().map(Handle::to_string).collect();
    values.set_all("handles", texts.iter().map(String::as_str))
}

pub(super) fn handle(handle: Handle) -> Values {
    values![handle.to_string().as_str()]
}

pub(super) fn ids(jobs: &[JobId]) -> Values {
    values![].many(jobs.iter().map(|job| job.0))
}

pub(super) fn hold(sql: &Texts, receipt: &Receipt) -> Statement {
    sql.bind(
        sql!(workflow, "HoldAttempt"),
        values![fence_key(&receipt.batch), receipt.id().0 as i32],
    )
}

pub(super) fn write(sql: &Texts, attempt: &AttemptId, entry: &Entry) -> Statement {
    let (receipt, awaits) = (attempt.receipt, entry.awaits.map(|handle| handle.to_string()));
    let values = values![receipt.claim_slot.0, receipt.id().0, attempt.claimed_at, receipt.job.0]
        .one(entry.name.as_str())
        .one(entry.kind.as_str())
        .one(entry.value.as_deref().map(Json))
        .one(entry.timeout.map(|timeout| timeout.us()))
        .one(awaits.as_deref());
    sql.bind(sql!(workflow, "WritePromise"), values)
}

pub(super) fn write_steps(sql: &Texts, steps: &[(AttemptId, Entry)]) -> Statement {
    let receipts = || steps.iter().map(|(attempt, _)| attempt.receipt);
    let values = values![]
        .many(receipts().map(|receipt| fence_key(&receipt.batch)))
        .many(receipts().map(|receipt| receipt.id().0 as i32))
        .many(receipts().map(|receipt| receipt.claim_slot.0))
        .many(receipts().map(|receipt| receipt.id().0))
        .many(receipts().map(|receipt| receipt.batch.0))
        .many(steps.iter().map(|(attempt, _)| attempt.claimed_at))
        .many(receipts().map(|receipt| receipt.job.0))
        .many(steps.iter().map(|(_, step)| step.name.as_str()))
        .many(steps.iter().map(|(_, step)| step.value.as_deref().map(Json)));
    sql.plan_and_bind(sql!(workflow, "WriteSteps"), values)
}

pub(super) fn settle(sql: &Texts, settlements: &[Settlement]) -> Statement {
    let values = values![]
        .many(settlements.iter().map(|s| s.job.0))
        .many(settlements.iter().map(|s| s.run_lease.0))
        .many(settlements.iter().map(|s| s.outcome.as_str()))
        .many(settlements.iter().map(|s| s.value.as_deref().map(Json)));
    sql.bind(sql!(workflow, "SettleJobs"), values)
}

pub(super) fn store_watches(sql: &Texts, watches: &[Watch]) -> Statement {
    let values = values![]
        .many(watches.iter().map(|w| w.job.0))
        .many(watches.iter().map(|w| w.run_lease.map(|lease| lease.0)))
        .many(watches.iter().map(|w| w.on_job.0))
        .many(watches.iter().map(|w| w.on_name.as_str()));
    let others: Vec<_> =
        watches.iter().flat_map(|w| w.others.iter().map(move |other| (w.job, other))).collect();
    let values = values
        .many(others.iter().map(|(job, _)| job.0))
        .many(others.iter().map(|(_, (on_job, _))| on_job.0))
        .many(others.iter().map(|(_, (_, on_name))| on_name.as_str()));
    sql.bind(sql!(workflow, "StoreWatches"), values)
}

/// A statement about jobs, each with one more value.
fn by_job<T: crate::encode::Encode>(
    sql: &Texts,
    text: Text,
    rows: impl Iterator<Item = (JobId, T)> + Clone,
) -> Statement {
    let values = values![].many(rows.clone().map(|(job, _)| job.0));
    sql.plan_and_bind(text, values.many(rows.map(|(_, value)| value)))
}

pub(super) fn find_open_needs(sql: &Texts, after: &[(JobId, JobId)]) -> Statement {
    by_job(sql, sql!(workflow, "FindOpenNeeds"), after.iter().map(|(job, need)| (*job, need.0)))
}

pub(super) fn resume(sql: &Texts, jobs: &[(JobId, RunLease)]) -> Statement {
    by_job(sql, sql!(workflow, "ResumeJobs"), jobs.iter().map(|(job, lease)| (*job, lease.0)))
}

pub(super) fn cancel_dependants(sql: &Texts, jobs: &[(JobId, RunLease, JobId)]) -> Statement {
    let values = values![]
        .many(jobs.iter().map(|(job, ..)| job.0))
        .many(jobs.iter().map(|(_, lease, _)| lease.0))
        .many(jobs.iter().map(|(.., parent)| parent.0));
    sql.plan_and_bind(sql!(workflow, "CancelDependants"), values.one(ERRORS_KEPT_MAX as i64))
}

pub(super) fn set_attempts(sql: &Texts, jobs: &[(JobId, Attempt)]) -> Statement {
    let rows = jobs.iter().map(|(job, used)| (*job, i64::from(used.0)));
    by_job(sql, sql!(workflow, "SetAttempts"), rows)
}

pub(super) fn recount_attempts(sql: &Texts, jobs: &[(JobId, Attempt)]) -> Statement {
    let rows = jobs.iter().map(|(job, used)| (*job, i64::from(used.0)));
    by_job(sql, sql!(attempt, "RecountAttempts"), rows)
}

pub(super) fn postpone(sql: &Texts, until: &[(JobId, Instant)]) -> Statement {
    by_job(sql, sql!(workflow, "PostponeReviews"), until.iter().copied())
}

pub(super) fn read_journal(sql: &Texts, job: JobId, name: Option<&str>) -> Statement {
    match name {
        Some(name) => {
            sql.plan_and_bind(sql!(workflow, "ReadJournal").part("one"), values![job.0, name])
        }
        None => sql.plan_and_bind(sql!(workflow, "ReadJournal").part("all"), values![job.0]),
    }
}

pub(super) fn needs(
    sql: &Texts,
    jobs: &[JobId],
    on_them: bool,
    after: Option<(JobId, JobId)>,
    limit: i64,
) -> Statement {
    let (owner, target) = after.unwrap_or((JobId(0), JobId(0)));
    let values = Values::default()
        .set_all("jobs", jobs.iter().map(|job| job.0))
        .set("on_them", on_them)
        .set("after_owner", owner.0)
        .set("after_target", target.0)
        .set("limit", limit);
    sql.plan_and_bind(sql!(workflow, "PageNeeds"), values)
}

/// The values of a statement whose only parameter is `$jobs`.
pub(super) fn named_jobs(jobs: &[JobId]) -> Values {
    Values::default().set_all("jobs", jobs.iter().map(|job| job.0))
}
