//! The search box, with its suggestions and active terms.

use std::collections::BTreeSet;

use awa::{JobRef, JobState, Selection};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use crate::App;
use crate::conditions::{Fields, text};
use crate::feed::Names;
use crate::layout::{self, Section, Viewer};
use crate::search::{self, Search, labelled};
use crate::words::shown;

/// Each label, an example of its value, and its meaning.
const LABELS: [(&str, &str, &str); 14] = [
    ("state", "failed,cancelled", "In any of these states"),
    ("queue", "mail", "In this queue"),
    ("kind", "ship", "Of this kind"),
    ("error", "\"timed out\"", "Text in the last error"),
    ("cause", "\"courier: 503\"", "In this group of failures"),
    ("since", "2h", "Finished, or else enqueued, since (UTC)"),
    ("until", "2026-12-17", "Finished, or else enqueued, until (UTC)"),
    ("tag", "vip", "Has this tag"),
    ("key", "order-17", "Has this unique key"),
    ("contains", "Ada", "Text anywhere in the args"),
    ("group", "acme", "In this group of the queue"),
    ("try-error", "503", "Text in the error of a step’s failed try"),
    ("reason", "\"no handler\"", "Why a worker could not run the job"),
    ("id", "17", "Has this id"),
];
/// The most queues, and the most kinds, that the help links to. The box suggests all of them.
const LINKS_MAX: usize = 20;
/// With more terms, they can be removed only in the box: each link repeats all the other terms.
const REMOVALS_MAX: usize = 64;

/// Terms for the known queues and kinds. None comes from args, tags, keys or errors, which may be hidden.
pub(super) struct Suggestions {
    queues: BTreeSet<String>,
    kinds: BTreeSet<String>,
}

impl Suggestions {
    pub(super) fn new(names: &Names, listed_queues: &[&str], listed_kinds: &[&str]) -> Self {
        // Browsers display a suggestion as it is, so names that need masking or escapes are left out.
        let term = |label, name: &str| (shown(name) == name).then(|| labelled(label, name));
        let queues = names.queues.iter().map(String::as_str).chain(listed_queues.iter().copied());
        let kinds = names.kinds.iter().map(String::as_str).chain(listed_kinds.iter().copied());
        Self {
            queues: queues.filter_map(|queue| term("queue", queue)).collect(),
            kinds: kinds.filter_map(|kind| term("kind", kind)).collect(),
        }
    }
}

/// The empty box, for views without a list.
pub(super) async fn empty_box(app: &App, viewer: &Viewer) -> Markup {
    let names = app.feed.names(&app.client).await;
    html! { div.jump { (search_box(viewer, "", &Suggestions::new(&names, &[], &[]))) } }
}

/// Without `autocomplete="off"`, the Back button would restore edited terms above the list of the earlier terms.
pub(super) fn search_box(viewer: &Viewer, typed: &str, suggestions: &Suggestions) -> Markup {
    html! {
        form #search role="search" method="get" action={ (viewer.root) "jobs/find" } {
            input type="text" name="q" value=(typed) list="suggestions" placeholder="kind:ship order=123" aria-label="Search jobs"
                autocomplete="off" spellcheck="false" autocapitalize="off" enterkeyhint="search";
            @if typed.contains('\n') { input type="hidden" name=(search::MULTILINE) value=(typed); }
            button { "Search" }
            datalist #suggestions {
                @for (label, _, meaning) in LABELS { option value={ (label) ":" } label={ (label) ": " (meaning) } {} }
                @for state in JobState::ALL { option value=(labelled("state", state.as_str())) {} }
                @for term in suggestions.queues.iter().chain(&suggestions.kinds) { option value=(term) {} }
            }
        }
    }
}

/// A link for each active term that removes it.
pub(super) fn active_terms(viewer: &Viewer, search: &Search) -> Markup {
    if awa_core::query::terms(&search.terms()).count() > REMOVALS_MAX {
        return html! {};
    }
    html! {
        @for (term, path) in search.removals() {
            @let action = format!("Remove {}", shown(&term));
            a.term href={ (viewer.root) (path) } title=(action) aria-label=(action) { code { (shown(&term)) } }
        }
    }
}

/// Explains the terms, and links to `terms` with a queue or a kind added. These suggestions need no script.
pub(super) fn help(viewer: &Viewer, terms: &str, suggestions: &Suggestions) -> Markup {
    let jobs = terms.parse().unwrap_or_else(|_| Selection::all());
    let [queue, kind, _] = jobs.texts();
    let links = |all: &BTreeSet<String>| {
        html! {
            p {
                @for term in all.iter().take(LINKS_MAX) {
                    a href={ (viewer.root) (search::path(format!("{terms} {term}").trim_start())) } { code { (term) } }
                }
                @if all.len() > LINKS_MAX { "and " (all.len() - LINKS_MAX) " more" }
            }
        }
    };
    html! {
        details #help {
            summary { "Search terms" }
            @if jobs.named().is_none() {
                @if queue.is_none() { (links(&suggestions.queues)) }
                @if kind.is_none() { (links(&suggestions.kinds)) }
            }
            dl {
                dt { code { "order=123" } } dd { "Has exactly this argument" }
                @for (label, example, meaning) in LABELS { dt { code { (label) ":" (example) } } dd { (meaning) } }
                dt { "Any other text" } dd { "An id, a handle, a tag, a unique key or an argument’s value" }
            }
        }
    }
}

/// The path of a search for the jobs with failed tries in a queue, or in all queues if the name is empty.
pub(super) fn failed_tries(queue: &str) -> String {
    let jobs = Selection::all().try_error("");
    path(&if queue.is_empty() { jobs } else { jobs.queue(queue) })
}

pub(super) fn path(jobs: &Selection) -> String {
    search::path(&jobs.to_string())
}

/// Redirects to the job that `id` names, or to one that `q` names in another installation, as in `eu/17`.
pub(super) fn redirect(app: &App, viewer: &Viewer, asked: &Fields) -> Option<Response> {
    let is_search = asked.contains_key("q");
    let typed = text(asked, if is_search { "q" } else { "id" });
    let job = typed.trim().trim_start_matches('#').replace(',', "").parse::<JobRef>().ok();
    let path = job.and_then(|job| match (job.installation(), &app.listed) {
        (None, _) => (!is_search).then(|| format!("jobs/{}", job.job().0)),
        (Some(name), Some(listed)) => listed.path_of(name, &format!("jobs/{}", job.job().0)),
        (Some(_), None) => None,
    });
    match path {
        Some(path) => Some(layout::redirect(viewer, &path)),
        None if is_search => None,
        None => {
            let why = format!("{typed:?} is not a job id. Enter a number, such as 17.");
            let page =
                layout::failed(Section::Jobs, StatusCode::BAD_REQUEST, "Invalid job id", &why);
            Some(layout::whole(app, viewer, &page, false))
        }
    }
}
