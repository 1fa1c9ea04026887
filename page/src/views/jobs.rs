//! The list of jobs. Its search is in the address, so that a list can be sent to others.

mod notes;
mod read;
mod table;

use awa::{JobState, Selection};
use axum::http::StatusCode;
use maud::{Markup, html};

use self::read::{Listed, PageStart, Rest};
pub(crate) use self::table::{event, instant_of, listed_args, retry_within};
use super::find::{self, Suggestions};
use crate::act::pauses;
use crate::conditions::Fields;
use crate::feed::Order;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::Updates;
use crate::search::Search;
use crate::words::{counted, thousands};
use crate::{App, bulk};

/// A scan is too expensive to repeat once it has finished.
pub(super) fn updates(asked: &Fields) -> Updates {
    let is_indexed = Search::read(asked).is_ok_and(|search| search.is_indexed());
    if is_indexed { Updates::Slow } else { Updates::UntilDone }
}

fn request(app: &App, asked: &Fields) -> Result<(Search, Selection, PageStart), String> {
    if asked.contains_key("since") || asked.contains_key("until") {
        return Err(
            "The time parameters are from and to, for example from=2026-12-17T03:12.".to_owned()
        );
    }
    let search = Search::read(asked)?;
    let jobs = search.jobs(app)?;
    let start = PageStart::read(&search, asked)?;
    Ok((search, jobs, start))
}

/// Shows the box again with what was typed.
async fn invalid(app: &App, viewer: &Viewer, asked: &Fields, why: &str) -> Page {
    let page = layout::failed(Section::Jobs, StatusCode::BAD_REQUEST, "Invalid search", why);
    let suggestions = Suggestions::new(&*app.feed.names(&app.client).await, &[], &[]);
    let main = html! {
        (page.main)
        (find::search_box(viewer, &Search::rejected_terms(asked), &suggestions))
        div.terms {
            @if let Ok(search) = Search::read(asked) { (find::active_terms(viewer, &search)) }
            (find::help(viewer, "", &suggestions))
        }
    };
    Page { main, ..page }
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let section = Section::Jobs;
    let (search, jobs, start) = match request(app, asked) {
        Ok(request) => request,
        Err(why) => return invalid(app, viewer, asked, &why).await,
    };
    let (listed, names) =
        tokio::join!(Listed::read(app, &search, &jobs, start), app.feed.names(&app.client));
    let listed = match listed {
        Ok(listed) => listed,
        Err(error) if error.as_user_error().is_some() => {
            return invalid(app, viewer, asked, &format!("{error:#}")).await;
        }
        Err(error) => return layout::unread(section, &error),
    };
    let kinds = Vec::from_iter(listed.jobs().map(|job| job.kind.as_str()));
    let declared = listed.queues.iter().flat_map(|queues| &queues.all).map(|of| of.queue.as_str());
    let queues = Vec::from_iter(declared.chain(listed.jobs().map(|job| job.queue.as_str())));
    let suggestions = Suggestions::new(&names, &queues, &kinds);
    let terms = search.terms();
    // The failed jobs of a bare address are only a default, which must not narrow the first search.
    let has_terms = !asked.is_empty() && !terms.is_empty();
    let typed = if has_terms { format!("{terms} ") } else { String::new() };
    let title = heading(&search, &listed);
    let main = html! {
        h1.found { (title) }
        (find::search_box(viewer, &typed, &suggestions))
        div.terms {
            @if has_terms { (find::active_terms(viewer, &search)) }
            (find::help(viewer, &terms, &suggestions))
        }
        (states(viewer, &search, &listed))
        (queue_controls(app, viewer, &search, &listed))
        (bulk::under_way(app, viewer))
        (notes::above(viewer, &search, &jobs, &listed))
        @if !listed.rows.is_empty() { (rows(app, viewer, &search, &listed).await) }
        (notes::below(&jobs, &listed))
        (pages(viewer, &search, &listed))
    };
    let is_searching = matches!(listed.rest, Rest::Searching(_));
    let status = if is_searching { StatusCode::ACCEPTED } else { StatusCode::OK };
    Page { status, section, title, main, now: Some(listed.now) }
}

/// The table, with the actions on its jobs.
async fn rows(app: &App, viewer: &Viewer, search: &Search, listed: &Listed) -> Markup {
    let abandoned = app.feed.abandoned(&app.client, listed.jobs().collect()).await;
    let table = table::table(app, viewer, search.states(), listed, &abandoned);
    // Other pages may have jobs in states that this page lacks.
    let may_match = |state: &JobState| {
        let is_selected = search.states().is_empty() || search.states().contains(state);
        listed.jobs().any(|job| job.state == *state) || (is_selected && !listed.is_whole())
    };
    let states = Vec::from_iter(JobState::ALL.into_iter().filter(may_match));
    bulk::actions(app, viewer, search, &states, search.can_change_all(), &table)
}

fn queue_controls(app: &App, viewer: &Viewer, search: &Search, listed: &Listed) -> Markup {
    let mut all = listed.queues.iter().flat_map(|queues| &queues.all);
    html! {
        @if let Some(queue) = all.find(|queue| Some(queue.queue.as_str()) == search.queue()) {
            div.of-queue {
                @if !queue.pauses.is_empty() { p.soon { "This queue is paused." } }
                @if app.settings.may_write { small { "Whole queue" } }
                (pauses::controls(app, viewer, queue))
            }
        }
    }
}

fn pages(viewer: &Viewer, search: &Search, listed: &Listed) -> Markup {
    let list = format!("{}{}", viewer.root, search.list());
    let is_by_due = matches!(listed.start.order, Order::Due(_));
    html! {
        p.below {
            @if listed.start.before.is_some() { a href=(list) { @if is_by_due { "Next due" } @else { "Newest" } } }
            @if let Rest::After(job) = listed.rest {
                @match listed.rows.last() {
                    Some(Ok(last)) if is_by_due => a rel="next" href={ (list) "&before=" (job.0) "&due=" (last.row.run_at.unix_us()) } { "Later" },
                    Some(_) | None => a rel="next" href={ (list) "&before=" (job.0) } { "Older" },
                }
            }
        }
    }
}

/// The exact number of matching jobs in these states, or in all states if there are none. `None` if that needs a scan.
fn count(search: &Search, listed: &Listed, states: &[JobState]) -> Option<i64> {
    if !search.is_indexed() {
        return None;
    }
    let is_counted = |name: &str| {
        JobState::from_word(name).is_some_and(|state| states.is_empty() || states.contains(&state))
    };
    let all = listed.queues.as_ref()?.all.iter();
    let queues = all.filter(|of| search.queue().is_none_or(|queue| of.queue.as_str() == queue));
    let counts = queues.map(|queue| {
        let named = queue.counts.as_ref().ok()?.named();
        Some(named.into_iter().filter(|(name, _)| is_counted(name)).map(|(_, n)| n).sum::<i64>())
    });
    counts.sum()
}

fn heading(search: &Search, listed: &Listed) -> String {
    let noun = search.noun();
    let found = listed.rows.len() as i64;
    if search.states().is_empty() && !search.is_indexed() {
        let jobs = counted(found, &noun);
        return match (listed.tracked(), listed.rest) {
            (Some((id, kind, _)), _) if found == 0 => format!("Found {kind} {id}"),
            (_, Rest::Searching(_)) => format!("Found {jobs} so far"),
            (_, Rest::After(_)) => format!("Found {jobs} or more"),
            (_, Rest::Nothing) if found == 0 => "No job found".to_owned(),
            (_, Rest::Nothing) => format!("Found {jobs}"),
        };
    }
    let jobs = match count(search, listed, search.states()) {
        Some(n) => counted(n, &noun),
        None if listed.is_whole() => counted(found, &noun),
        None if listed.start.before.is_none() && found > 0 => format!("{found} or more {noun}s"),
        None => format!("{noun}s"),
    };
    let text = jobs + &search.summary();
    text.chars().take(1).flat_map(char::to_uppercase).chain(text.chars().skip(1)).collect()
}

/// Links to the same list in each state.
fn states(viewer: &Viewer, search: &Search, listed: &Listed) -> Markup {
    let link = |name: &str, states: &[JobState], is_current: bool| {
        html! {
            a href={ (viewer.root) (search.list_in(states)) } aria-current=[is_current.then_some("page")] {
                (name) @if let Some(n) = count(search, listed, states) { " " small { (thousands(n)) } }
            }
        }
    };
    html! {
        @if !search.is_by_id() {
            nav.states.of-jobs aria-label="States" {
                (link("all", &[], search.states().is_empty()))
                @for state in JobState::ALL {
                    @let is_current = search.states().contains(&state);
                    @let is_unused = state == JobState::WaitingExternal && count(search, listed, &[state]) == Some(0);
                    @if is_current || !is_unused { (link(state.as_str(), &[state], is_current)) }
                }
            }
        }
    }
}
