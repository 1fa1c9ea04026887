//! `awa retry --downstream`, and warnings about the jobs that a retry has left behind.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use awa::engine::ask::ReadNeeds;
use awa::engine::graph::{Need, Node, Waited};
use awa::{
    Client, JobFilter, JobId, JobState, ListFilter, PromiseOutcome, RetryFailedOutcome,
    TerminalFilter,
};
use serde_json::{Value, json};

use super::{LISTED_MAX, selected, steps};
use crate::commands::{Done, Place, no_such};
use crate::options::Which;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, instant};
use crate::progress::Unit;
use crate::suggest;
use crate::wording::{RetryFailed, counted};

/// The most jobs that one statement lists or looks up.
const PAGE: u16 = 10_000;

/// Retries downstream of the jobs and batches with these ids.
pub(super) async fn named(place: &Place, client: &Client, roots: &[JobId]) -> Done {
    let mut missing = Vec::new();
    for root in roots {
        if client.load(*root).await?.is_none() && client.workflow(*root).await?.own.is_none() {
            missing.push(*root);
        }
    }
    let done = run(place, client, roots).await?;
    let (text, mut json) = report(client, &done).await?;
    json["not_found"] = missing.len().into();
    let lines: Vec<_> = missing.iter().copied().map(no_such).chain([text]).collect();
    place.say(&lines.join("\n"), &json)?;
    let code = if done.retried.is_empty() { NOT_ALLOWED } else { 0 };
    Ok(ExitCode::from(if missing.is_empty() { code } else { NOT_FOUND }))
}

/// Retries downstream of all jobs that match. One search covers them all, so children are retried before their parents.
pub(super) async fn matching(
    place: &Place,
    client: &Client,
    which: &Which,
    state: JobState,
) -> Done {
    let jobs = selected(which, client).await?;
    let roots = ids(client, state, &jobs, which).await?;
    let (text, json) = if which.dry_run {
        let (matched, until) = (count(client, &roots).await?, jobs.until.map(instant));
        let mut text = format!(
            "Would retry {}, starting from {}.",
            counted(matched, "job"),
            counted(roots.len() as i64, &format!("{state} job"))
        );
        if let (Some(until), 1..) = (&until, matched) {
            text += &format!(" Pass --until {until} to exclude starting points that match later.");
        }
        (text, json!({ "matched": matched, "roots": roots.len(), "until": until, "dry_run": true }))
    } else {
        report(client, &run(place, client, &roots).await?).await?
    };
    place.say(&text, &json)?;
    Ok(ExitCode::SUCCESS)
}

/// The lowest ids of the jobs that match, within the group and the limit of the options.
async fn ids(
    client: &Client,
    state: JobState,
    jobs: &JobFilter,
    which: &Which,
) -> Result<Vec<JobId>, awa::Error> {
    let (limit, content) = (which.limit.unwrap_or(u64::MAX), which.conditions.content());
    let mut ids = Vec::new();
    loop {
        let rows = (limit - ids.len() as u64).min(PAGE.into()) as u16;
        let (jobs, after) = (jobs.clone(), ids.last().copied());
        let filter =
            ListFilter { jobs, after, oldest_first: true, ..ListFilter::newest(state, rows) };
        let page = client.list_matching(filter, &content).await?;
        ids.extend(page.iter().map(|row| row.as_ref().map_or_else(|bad| bad.job, |row| row.job)));
        if page.len() < rows.into() || ids.len() as u64 >= limit {
            return Ok(ids);
        }
    }
}

/// Counts the jobs that [`run`] would retry.
async fn count(client: &Client, roots: &[JobId]) -> Result<u64, awa::Error> {
    let mut count = 0;
    for page in client.downstream(roots).await?.chunks(PAGE.into()) {
        // A job whose body was kept may have no row.
        let owners = needs(client, page, false).await?.into_iter().map(|need| need.owner);
        let targets = needs(client, page, true).await?.into_iter().map(|need| need.target);
        let kept = owners.chain(targets).filter(|job| job.is_stopped || job.is_kept);
        let kept: BTreeSet<_> = kept.map(|job| job.id).collect();
        let others = page.iter().copied().filter(|job| !kept.contains(job)).collect();
        count += client.retry_failed(TerminalFilter::Jobs(others)).count().await?;
        count += kept.len() as u64;
    }
    Ok(count)
}

pub(super) async fn run(
    place: &Place,
    client: &Client,
    roots: &[JobId],
) -> Result<RetryFailedOutcome, Failed> {
    let bar = place.progress.bar("Retrying", None, Unit::Jobs);
    let done = client.retry_downstream(roots).await;
    bar.finish_and_clear();
    client.flush_notifications().await;
    done.map_err(|error| {
        Failed::from(error).with("Some jobs may have been retried; use --downstream for the rest")
    })
}

/// Warns of what is left behind, and returns the text and the JSON of the result.
pub(super) async fn report(
    client: &Client,
    done: &RetryFailedOutcome,
) -> Result<(String, Value), Failed> {
    warn(client, done).await;
    let said = RetryFailed::of(done).map_err(|fault| Failed::other("retry", fault))?;
    Ok((said.of_any_state().sentences(), said.to_json()))
}

async fn needs(client: &Client, jobs: &[JobId], on_them: bool) -> Result<Vec<Need>, awa::Error> {
    let read = client.run(ReadNeeds { jobs: jobs.to_vec(), on_them, limit: i64::MAX }).await?;
    read.map_err(|why| awa::Error::refused("read dependencies", why))
}

/// Warns of retried jobs that cannot succeed yet, and of dependants that stay cancelled. The retry is committed, so a failure
/// to read them is only a warning too.
pub(super) async fn warn(client: &Client, done: &RetryFailedOutcome) {
    let others = match warnings(client, &done.retried).await {
        Ok(warnings) => warnings,
        Err(error) => vec![Failed::other("could not check dependencies", error).to_string()],
    };
    let mut warnings = Vec::from_iter(steps::replays(&done.replayed).chain(others));
    if warnings.len() > LISTED_MAX {
        let more = warnings.split_off(LISTED_MAX).len() as i64;
        warnings.push(format!("and {}.", counted(more, "similar warning")));
    }
    warnings.iter().for_each(|warning| eprintln!("awa: {}", suggest::in_text(warning)));
}

async fn warnings(client: &Client, retried: &[JobId]) -> Result<Vec<String>, awa::Error> {
    let (mut blocked, mut stopped) = (BTreeMap::new(), BTreeMap::<JobId, i64>::new());
    let all: BTreeSet<_> = retried.iter().collect();
    for page in retried.chunks(PAGE.into()) {
        for need in needs(client, page, false).await? {
            blocked.extend(obstacle(&need).map(|warning| (need.owner.id, warning)));
        }
        for Need { owner, target, gates, .. } in needs(client, page, true).await? {
            if gates && owner.is_stopped && !all.contains(&owner.id) {
                *stopped.entry(target.id).or_default() += 1;
            }
        }
    }
    let stopped = stopped.into_iter().map(|(job, dependants)| {
        let dependants = counted(dependants, "cancelled dependant");
        format!(
            "job {job} has {dependants}. To include dependants, run `awa retry {job} --downstream`."
        )
    });
    Ok(blocked.into_values().chain(stopped).collect())
}

/// A warning if the owner's retry is futile while the target stays as it is.
fn obstacle(need: &Need) -> Option<String> {
    let (job, Node { id, kind, outcome, .. }) = (need.owner.id, need.target);
    let state = outcome.filter(|outcome| *outcome != PromiseOutcome::Completed)?.as_str();
    let effect = match (need.gates, need.wait) {
        (true, _) => "will be cancelled again: its parent",
        (false, Some(Waited::Failed)) => "will see the same failure again: the awaited",
        _ => return None,
    };
    Some(format!(
        "job {job} {effect} {kind} {id} is still {state}. Run `awa retry {id} --downstream`."
    ))
}
