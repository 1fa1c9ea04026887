//! Explains why an action found nothing to change. Hints go to standard error, and a command that they suggest for a selection
//! only reads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::{Client, JobRow, JobState, Selection};
use awa_core::query::terms;

use super::{Outcome, Selected};
use crate::commands::Invocation;
use crate::draw::shown_lines;
use crate::options::select::needs_all;
use crate::options::times;
use crate::options::verbs::Verb;
use crate::output::Failed;
use crate::suggest;
use crate::wording::counted;

/// Most conditions are not indexed, and a hint is not worth a long scan.
const TIMEOUT: Duration = Duration::from_secs(5);
const COUNT_MAX: u16 = 100;
/// The number of newest jobs whose kinds and arguments can be suggested.
const SAMPLE: u16 = 500;
const LABELS: [&str; 9] =
    ["state", "queue", "kind", "tag", "key", "error", "contains", "since", "until"];

type Read<T> = Result<T, awa::Error>;

pub(super) async fn explain(selected: &Selected<'_>, verb: Verb, outcome: &Outcome) {
    let hints = async {
        if outcome.ids().is_some() {
            wrong_states(selected, verb, outcome);
        } else if outcome.report.matched() == 0 {
            no_match(selected, verb).await?;
        }
        Ok(())
    };
    if !outcome.has_changes() {
        advise(selected.invocation, hints).await;
    }
}

/// Names the nearest kind, if no job has the selected kind.
pub(in crate::commands) async fn explain_kind(
    invocation: &Invocation,
    client: &Client,
    jobs: &Selection,
) {
    advise(invocation, unknown_kind(client, jobs)).await;
}

/// Warns of each value of a flag that is not the kind of a recent job or of a worker, but resembles one.
pub(in crate::commands) async fn warn_of_mistyped_kinds(
    invocation: &Invocation,
    client: &Client,
    flag: &str,
    typed: &[String],
) {
    let hints = async {
        let newest = newest_of_each_state(client).await?;
        let mut kinds = BTreeSet::from_iter(newest.into_iter().map(|row| row.kind));
        kinds.extend(client.workers().await?.into_iter().flat_map(|worker| worker.kinds));
        for name in typed.iter().filter(|name| !kinds.contains(*name)) {
            if let Some(kind) = nearest_kind(name, &kinds).filter(|kind| !typed.contains(kind)) {
                hint(&format!("{flag} {name:?} matches no recent job. Did you mean {kind:?}?"));
            }
        }
        Ok(())
    };
    if !typed.is_empty() {
        advise(invocation, hints).await;
    }
}

/// The command has already succeeded, so an error here is only reported.
async fn advise<T>(invocation: &Invocation, hints: impl Future<Output = Read<T>>) {
    if !invocation.progress.is_told() {
        return;
    }
    match tokio::time::timeout(TIMEOUT, Box::pin(hints)).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => hint(&format!("could not search for similar jobs: {error:#}")),
        Err(_) => hint("the search for similar jobs took too long; --quiet skips it."),
    }
}

fn hint(text: &str) {
    eprintln!("awa: {}", shown_lines(text));
}

fn wrong_states(Selected { invocation, which, .. }: &Selected<'_>, verb: Verb, outcome: &Outcome) {
    let mut commands = BTreeMap::new();
    for &job in outcome.ids().unwrap_or_default() {
        match outcome.wrong_state(job).and_then(|state| verb.instead(state)) {
            // The result of a retry already names this command.
            Some(Verb::Reschedule) if verb == Verb::Retry && !which.dry_run => {}
            Some(other) => {
                let command = commands.entry(other.purpose());
                *command.or_insert_with(|| format!("awa {}", other.name())) += &format!(" {job}");
            }
            None => {}
        }
    }
    let flags = [(which.dry_run, " --dry-run"), (which.confirm, " --confirm")];
    let flags =
        String::from_iter(flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag));
    let url = if invocation.url.is_some() { " Pass the same --database-url." } else { "" };
    for (purpose, command) in commands {
        hint(&format!("`{}{flags}` {purpose}.{url}", suggest::command(&command)));
    }
}

async fn no_match(selected: &Selected<'_>, verb: Verb) -> Read<()> {
    let Selected { which, client, selection, .. } = selected;
    if unknown_kind(client, selection).await? {
        return Ok(());
    }
    let searched = match selection.states() {
        [] => verb.default_states(),
        states => states,
    };
    let mut is_explained = false;
    for state in JobState::ALL.into_iter().filter(|state| !searched.contains(state)) {
        let jobs = selection.clone().in_any_state().state(state);
        if let Some(found) = found(client, &jobs).await? {
            hint(&format!("found {found} instead{}", next_step(verb, state, &jobs, which.limit)));
            is_explained = true;
        }
    }
    let mut variants = variants(selection, is_explained);
    if !is_explained && let Some(jobs) = with_nearest_args(client, selection, searched).await? {
        variants.insert(0, (format!("matching {jobs}"), jobs));
    }
    for (change, jobs) in variants {
        let jobs = match jobs.states() {
            [] if jobs.named().is_none() => searched.iter().copied().fold(jobs, Selection::state),
            _ => jobs,
        };
        if let Some(found) = found(client, &jobs).await? {
            hint(&format!("found {found} {change}: see `{}`.", suggest::on_jobs("list", &jobs)));
            break;
        }
    }
    Ok(())
}

/// The number of matches in words, unless it is zero.
async fn found(client: &Client, jobs: &Selection) -> Read<Option<String>> {
    let count = match client.jobs(jobs.clone()).list(COUNT_MAX).without_args().await {
        // A guess can be invalid, such as a group without its queue.
        Err(error) if error.as_user_error().is_some() => 0,
        listed => listed?.len() as u64,
    };
    let noun = if let [state] = jobs.states() { format!("{state} job") } else { "job".to_owned() };
    let bound = if count == u64::from(COUNT_MAX) { "at least " } else { "" };
    Ok((count > 0).then(|| format!("{bound}{}", counted(count, &noun))))
}

fn next_step(verb: Verb, state: JobState, jobs: &Selection, limit: Option<u64>) -> String {
    if verb.states().contains(&state) {
        return format!(", which --state {state} selects.");
    }
    let [_, kind, _] = jobs.texts();
    let is_narrow = kind.is_some() || !jobs.content().is_empty();
    match verb.instead(state) {
        // Finding no failures is no reason to repeat a whole queue, or to run future jobs early.
        Some(other) if is_narrow && (other, state) != (Verb::Reschedule, JobState::Scheduled) => {
            format!(". {}.", preview(other, state, jobs, limit))
        }
        Some(_) | None => format!(": see `{}`.", suggest::on_jobs("list", jobs)),
    }
}

fn preview(verb: Verb, state: JobState, jobs: &Selection, limit: Option<u64>) -> String {
    format!("To {} {state} jobs, start with `{}`", verb.name(), dry_run(verb, jobs, limit))
}

/// The command that plans an action on these jobs.
pub(in crate::commands) fn dry_run(verb: Verb, jobs: &Selection, limit: Option<u64>) -> String {
    let all = if needs_all(jobs) { " --all" } else { "" };
    let limit = limit.map(|limit| format!(" --limit={limit}")).unwrap_or_default();
    format!("{}{all}{limit} --dry-run", suggest::on_jobs(verb.name(), jobs))
}

/// Selections that read a term differently or omit it, each with that difference in words.
fn variants(selection: &Selection, only_period: bool) -> Vec<(String, Selection)> {
    let mut variants = Vec::new();
    if !only_period {
        variants.extend(exact_readings(selection).map(|jobs| (format!("matching {jobs}"), jobs)));
    }
    let text = selection.to_string();
    let all = Vec::from_iter(terms(&text));
    for term in all.iter().rev() {
        let change = match term.split_once(':').map(|(label, _)| label) {
            Some("since") => "before that period".to_owned(),
            Some("until") => "after that period".to_owned(),
            _ if only_period => continue,
            Some("state") => continue,
            Some("error" | "contains") => format!("without {term}, which is case-sensitive"),
            _ if all.len() == 1 => continue,
            _ => format!("without {term}"),
        };
        let rest = match all.len() {
            1 => Ok(Selection::all()),
            _ => Selection::from_terms(all.iter().copied().filter(|other| other != term)),
        };
        variants.extend(rest.map(|jobs| (change, jobs)));
    }
    variants
}

/// The selection with each unknown argument replaced by the nearest name in the newest jobs' args, if that changes it.
async fn with_nearest_args(
    client: &Client,
    selection: &Selection,
    states: &[JobState],
) -> Read<Option<Selection>> {
    if selection.content().exact_args.is_empty() {
        return Ok(None);
    }
    let jobs = states.iter().copied().fold(Selection::all(), Selection::state);
    let newest = client.jobs(jobs).list(SAMPLE).await?;
    // Lists cut long args short, so these are not parsed as JSON.
    let starts = newest.iter().flatten().filter_map(|job| job.args_start.as_deref());
    let names = BTreeSet::from_iter(starts.flat_map(|args| {
        args.match_indices("\": ").filter_map(|(end, _)| args[..end].rsplit('"').next())
    }));
    let corrected = |term: &str| {
        let (name, value) = term.split_once('=').filter(|(name, _)| !name.contains(':'))?;
        Some(format!("{}={value}", suggest::nearest(name, names.iter().copied())?))
    };
    let text = selection.to_string();
    let all = Vec::from_iter(terms(&text).map(|term| corrected(term).unwrap_or(term.to_owned())));
    // A guess can be invalid.
    let guess = Selection::from_terms(all.iter().map(String::as_str)).ok();
    Ok(guess.filter(|guess| guess.to_string() != text))
}

/// The other readings that an action accepts.
fn exact_readings(selection: &Selection) -> impl Iterator<Item = Selection> {
    selection.other_readings().into_iter().filter(|jobs| jobs.content().word.is_none())
}

/// Prints a hint and returns true if no stored job has the selected kind.
async fn unknown_kind(client: &Client, selection: &Selection) -> Read<bool> {
    let [_, Some(typed), _] = selection.texts() else { return Ok(false) };
    let newest = newest_of_each_state(client).await?;
    let is_queue = newest.iter().any(|row| row.queue == typed);
    let mut kinds = BTreeSet::from_iter(newest.into_iter().map(|row| row.kind));
    let any = client.jobs(Selection::all().kind(typed));
    if kinds.contains(typed) || !any.list(1).without_args().await?.is_empty() {
        return Ok(false);
    }
    kinds.extend(client.workers().await?.into_iter().flat_map(|worker| worker.kinds));
    let guess = match nearest_kind(typed, &kinds) {
        _ if kinds.contains(typed) => String::new(),
        _ if is_queue => format!(" Did you mean --queue {}?", suggest::word(typed)),
        Some(kind) => format!(" Did you mean {kind:?}?"),
        None => String::new(),
    };
    hint(&format!("no stored job has the kind {typed:?}.{guess}"));
    Ok(true)
}

async fn newest_of_each_state(client: &Client) -> Read<Vec<JobRow>> {
    let mut rows = Vec::new();
    for state in JobState::ALL {
        let newest = client.jobs(Selection::all().state(state)).list(SAMPLE).without_args();
        rows.extend(newest.await?.into_iter().flatten().map(|job| job.row));
    }
    Ok(rows)
}

fn nearest_kind(typed: &str, kinds: &BTreeSet<String>) -> Option<String> {
    // The kind of a Python task begins with its module.
    let longer = kinds.iter().filter(|kind| kind.contains(typed)).min_by_key(|kind| kind.len());
    longer.cloned().or_else(|| suggest::nearest(typed, kinds.iter().map(String::as_str)))
}

/// Adds the fix to the error for an unknown term, or for a state to which the action does not apply.
pub(super) fn with_fix(failed: Failed, verb: Verb, selected: &Selected<'_>) -> Failed {
    let Selected { which, selection, .. } = selected;
    let fix = match &selection.content().word {
        Some(word) => term_fix(word.text(), selection),
        None => selection.states().iter().find_map(|&state| {
            let other = verb.instead(state)?;
            Some(preview(other, state, &selection.clone().in_any_state().state(state), which.limit))
        }),
    };
    match fix {
        Some(fix) if failed.is_input() && failed.unknown_queue().is_none() => failed.with(&fix),
        Some(_) | None => failed,
    }
}

fn term_fix(term: &str, selection: &Selection) -> Option<String> {
    let (label, value) = term.split_once(':').filter(|(_, value)| !value.is_empty())?;
    let is_similar = |name: &&str| name.len().abs_diff(label.len()) <= 1;
    let nearest = suggest::nearest(label, LABELS.into_iter().filter(is_similar));
    let guess = match (label, nearest) {
        ("since" | "until", _) => return times::since(value).err().map(|why| why.to_string()),
        ("group", _) => return Some("A group belongs to a queue: add --queue".to_owned()),
        ("state" | "status", _) => suggest::state_term(&suggest::states(value)?),
        (_, Some(nearest)) => format!("{nearest}:{value}, or the argument {label}={value}"),
        (_, None) => exact_readings(selection).next()?.to_string(),
    };
    Some(format!("Did you mean {guess}?"))
}
