//! Explains how far a search has come, and why it may have found nothing.

use awa::{JobId, JobState, Selection};
use awa_core::query::{terms, unquoted};
use maud::{Markup, html};

use super::read::{Listed, Rest};
use crate::conditions::FROM;
use crate::feed::Order;
use crate::layout::Viewer;
use crate::search::{Search, unknown_state};
use crate::views::{find, workflow};
use crate::words::{counted, shown};

pub(super) fn above(viewer: &Viewer, search: &Search, jobs: &Selection, listed: &Listed) -> Markup {
    html! {
        @if let Rest::Searching(reached) = listed.rest {
            p.lede #searching {
                "Searched down to job " (reached.0) " so far"
                @if let Some(scan) = &listed.scan { (format!(" ({:.0}%)", 100.0 * scan.progress())) } ". "
                span.scripted { "The search continues while this page is open. " }
                a href={ (viewer.root) (search.list()) "&before=" (reached.0) } { "Continue from there" }
            }
        } @else if listed.rows.is_empty() && listed.tracked().is_none() {
            (miss(viewer, search, jobs))
        }
        @if let Some(job) = named_by_text(jobs).filter(|job| listed.jobs().any(|row| row.job == *job)) {
            p.lede.soon { "Job " (job.0) " is listed because that is its id, whether or not its args match." }
        }
        @if let Some((id, kind, outcome)) = listed.tracked() {
            p.lede { a href={ (viewer.root) "jobs/" (id.0) } { "Tracked " (kind.as_str()) " " (id.0) } ": " (workflow::outcome(outcome)) }
        }
        @if crate::search::skips_hidden_kinds(jobs) { p.lede { "This search skips the kinds with hidden args. Find their jobs by kind or id." } }
        @else if !jobs.content().hidden_kinds.is_empty() { p.lede { "Errors that a workflow quotes from its children are not searched." } }
    }
}

/// The job whose id is the only term of a search, as in `#4711`.
fn named_by_text(jobs: &Selection) -> Option<JobId> {
    jobs.to_string().trim_start_matches('#').parse().ok().map(JobId)
}

pub(super) fn below(jobs: &Selection, listed: &Listed) -> Markup {
    html! {
        p.lede.soft {
            @if listed.rows.len() > 1 {
                (counted(listed.rows.len() as i64, "job"))
                @if let Order::Due(_) = listed.start.order { ", next due first. " } @else { ", newest first. " }
            }
            @if !listed.rows.is_empty() && jobs.content().word.is_some() { (reading(jobs)) " " }
            @if let Some(since) = listed.history_since {
                @if listed.rest == Rest::Nothing { "The search is complete. " }
                "History reaches back to " (since.utc()) " UTC: jobs enqueued earlier may have been pruned."
            }
        }
    }
}

fn reading(jobs: &Selection) -> Markup {
    html! { "Read as: " (shown(&jobs.describe())) "." }
}

fn miss(viewer: &Viewer, search: &Search, jobs: &Selection) -> Markup {
    let content = jobs.content();
    let is_reversed = matches!(jobs.period(), [Some(since), Some(until)] if until < since);
    let free_text = content.word.iter().flat_map(|word| terms(word.text()));
    let mistakes = Vec::from_iter(free_text.filter_map(mistake));
    let among_tries = jobs.among_tries().as_ref().map(find::path);
    let mut others = jobs.other_readings();
    others.retain(|other| Some(find::path(other)) != among_tries);
    // A mistyped term is explained, and is unlikely to be the text of an error.
    if !mistakes.is_empty() {
        others.clear();
    }
    html! {
        p.lede {
            "No matching jobs."
            @if !search.is_indexed() && !search.states().is_empty() { " " a href={ (viewer.root) (search.list_in(&[])) } { "Search all states" } "." }
            @if let Some(path) = among_tries { " " a href={ (viewer.root) (path) } { "Search the failed tries of steps" } "." }
            @if is_reversed { " The period ends before it begins." }
            @if content.args.as_ref().is_some_and(|args| args.contains(['"', ':'])) {
                " Args are searched as lists show them, with a space after each colon and comma. Leave out the braces to match one field."
            }
        }
        @for mistake in &mistakes { p.lede.soon { (shown(mistake)) } }
        @if !search.is_indexed() {
            p.lede #reading {
                (reading(jobs))
                @for (at, other) in others.iter().enumerate() {
                    @if at == 0 { " Did you mean " } @else { " or " }
                    a href={ (viewer.root) (find::path(other)) } { code { (shown(&other.to_string())) } }
                }
                @if !others.is_empty() { "?" }
            }
        }
    }
}

/// Why a term with a known label was read as free text.
fn mistake(term: &str) -> Option<String> {
    let (label, value) = term.split_once(':')?;
    let (value, _) = unquoted(value).ok()?;
    match label {
        "state" => {
            value.split(',').find(|word| JobState::from_word(word).is_none()).map(unknown_state)
        }
        "since" | "until" => FROM.parse(&value).err().map(|error| format!("{error}.")),
        _ => None,
    }
}
