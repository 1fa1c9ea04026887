//! Renders the steps for promises. Statements that name its tables are planned each time, because those can grow from
//! nothing to millions of rows between two analyses.

use awa_core::limits::ERRORS_KEPT_MAX;
use awa_core::mailbox::Recipient;
use awa_core::promise::{Entry, Handle, Settlement, TrackedJob, Tracking, Watch};
use awa_core::{AttemptId, Instant, JobId, NewJob, Receipt, RunLease};

use super::{Texts, fence_key, ids, jobs, keys, sql};
use crate::Statement;
use crate::encode::Json;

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
    sql.bind(sql!(
        "workflow/TrackJobs",
        EnqueueReady = jobs::columns(all.iter().map(|(job, ..)| *job)),
        run_at = all.iter().map(|(_, run_at, _)| *run_at),
        roles = all.iter().map(|(.., role)| *role),
        handles = parents.iter().map(Handle::to_string),
        batch = batch.as_deref(),
        key = key.map(|(key, ..)| key),
        until = until,
        period_us = period,
        wait_ms = key.map(|(.., wait_ms)| i64::from(wait_ms))
    ))
}

pub(super) fn hold(sql: &Texts, receipt: &Receipt) -> Statement {
    sql.bind(sql!(
        "workflow/HoldAttempt",
        claim_key = fence_key(&receipt.batch),
        attempt_key = receipt.id().0 as i32
    ))
}

pub(super) fn write(sql: &Texts, attempt: &AttemptId, entry: &Entry) -> Statement {
    let (receipt, awaits) = (attempt.receipt, entry.awaits.map(|handle| handle.to_string()));
    sql.bind(sql!(
        "workflow/WritePromise",
        claim_slot = receipt.claim_slot.0,
        receipt = receipt.id().0,
        claimed_at = attempt.claimed_at,
        job = receipt.job.0,
        name = entry.name.as_str(),
        kind = entry.kind.as_str(),
        value = entry.value.as_deref().map(Json),
        timeout_us = entry.timeout.map(|timeout| timeout.us()),
        awaits = awaits.as_deref()
    ))
}

pub(super) fn write_steps(sql: &Texts, steps: &[(AttemptId, Entry)]) -> Statement {
    let receipts = || steps.iter().map(|(attempt, _)| attempt.receipt);
    sql.plan_and_bind(sql!(
        "workflow/WriteSteps",
        claim_keys = receipts().map(|receipt| fence_key(&receipt.batch)),
        attempt_keys = receipts().map(|receipt| receipt.id().0 as i32),
        claim_slots = receipts().map(|receipt| receipt.claim_slot.0),
        receipts = receipts().map(|receipt| receipt.id().0),
        batches = receipts().map(|receipt| receipt.batch.0),
        claimed_at = steps.iter().map(|(attempt, _)| attempt.claimed_at),
        jobs = receipts().map(|receipt| receipt.job.0),
        names = steps.iter().map(|(_, step)| step.name.as_str()),
        values = steps.iter().map(|(_, step)| step.value.as_deref().map(Json))
    ))
}

pub(super) fn settle(sql: &Texts, settlements: &[Settlement]) -> Statement {
    sql.bind(sql!(
        "workflow/SettleJobs",
        jobs = settlements.iter().map(|s| s.job.0),
        run_leases = settlements.iter().map(|s| s.run_lease.0),
        outcomes = settlements.iter().map(|s| s.outcome.as_str()),
        values = settlements.iter().map(|s| s.value.as_deref().map(Json)),
        claim_slots = settlements.iter().map(|s| s.receipt.map(|it| it.claim_slot.0)),
        receipts = settlements.iter().map(|s| s.receipt.map(|it| it.id().0))
    ))
}

pub(super) fn store_watches(sql: &Texts, watches: &[Watch]) -> Statement {
    let others: Vec<_> =
        watches.iter().flat_map(|w| w.others.iter().map(move |other| (w.job, other))).collect();
    sql.bind(sql!(
        "workflow/StoreWatches",
        jobs = watches.iter().map(|w| w.job.0),
        run_leases = watches.iter().map(|w| w.run_lease.map(|lease| lease.0)),
        on_jobs = watches.iter().map(|w| w.on_job.0),
        on_names = watches.iter().map(|w| w.on_name.as_str()),
        other_jobs = others.iter().map(|(job, _)| job.0),
        other_on_jobs = others.iter().map(|(_, (on_job, _))| on_job.0),
        other_on_names = others.iter().map(|(_, (_, on_name))| on_name.as_str())
    ))
}

pub(super) fn cancel_dependants(sql: &Texts, jobs: &[(JobId, RunLease, JobId)]) -> Statement {
    sql.plan_and_bind(sql!(
        "workflow/CancelDependants",
        jobs = jobs.iter().map(|(job, ..)| job.0),
        run_leases = jobs.iter().map(|(_, lease, _)| lease.0),
        parents = jobs.iter().map(|(.., parent)| parent.0),
        errors_kept = ERRORS_KEPT_MAX as i64
    ))
}

pub(super) fn read_journal(sql: &Texts, job: JobId, name: Option<&str>) -> Statement {
    match name {
        Some(name) => {
            sql.plan_and_bind(sql!("workflow/ReadJournal"["one"], job = job.0, name = name))
        }
        None => sql.plan_and_bind(sql!("workflow/ReadJournal"["all"], job = job.0)),
    }
}

pub(super) fn send_message(sql: &Texts, to: &Recipient, id: &str, value: &str) -> Statement {
    let value = Json(value);
    match to {
        Recipient::Token(token) => sql.bind(sql!(
            "workflow/SendMessage"["token"],
            to = token.to_string(),
            id = id,
            value = value
        )),
        Recipient::Address(address) => sql.bind(sql!(
            "workflow/SendMessage"["address"],
            to = address.as_str(),
            id = id,
            value = value
        )),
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
    let page = sql!(
        "leaf/page_of_needs",
        jobs = ids(jobs),
        on_them = on_them,
        after_owner = owner.0,
        after_target = target.0,
        limit = limit
    );
    sql.plan_and_bind(sql!("workflow/PageNeeds", page_of_needs = page))
}
