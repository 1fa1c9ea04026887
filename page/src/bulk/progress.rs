//! Runs bulk changes in the background, and shows their progress and results.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use awa::{ActionReport, Effect, Selection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use tokio::sync::watch;

use super::answer;
use super::run::{Action, Goal};
use crate::act::message;
use crate::audit::Record;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::words::{counted, shown, thousands};
use crate::{App, effects};

/// Finished changes whose results can still be viewed.
const KEPT_MAX: usize = 100;

/// A change that a viewer has confirmed.
pub(super) struct Request {
    pub(super) action: Action,
    pub(super) goal: Goal,
    pub(super) selection: Selection,
    pub(super) described: String,
    /// The number of jobs that was confirmed.
    pub(super) jobs: u64,
    /// The query string of the list that the jobs are in.
    pub(super) list: String,
}

pub(super) struct Change {
    id: u64,
    action: Action,
    described: String,
    jobs: u64,
    list: String,
    processed: Arc<AtomicU64>,
    outcome: watch::Sender<Option<Result<ActionReport, String>>>,
}

/// The changes of this process, by id.
#[derive(Default)]
pub(crate) struct Changes(Mutex<BTreeMap<u64, Arc<Change>>>);

impl Changes {
    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Change>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, change: impl FnOnce(u64) -> Change) -> Arc<Change> {
        let mut all = self.all();
        let finished = all.values().filter(|change| change.is_finished()).map(|change| change.id);
        for id in finished.rev().skip(KEPT_MAX).collect::<Vec<_>>() {
            all.remove(&id);
        }
        // Ids are times, so that a link from another process does not show the wrong change.
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
        let id = all.last_key_value().map_or(now, |(last, _)| now.max(last + 1));
        Arc::clone(all.entry(id).or_insert(Arc::new(change(id))))
    }
}

/// Starts the change of no more jobs than were confirmed.
pub(super) fn start(app: &Arc<App>, viewer: &Viewer, request: Request) -> Arc<Change> {
    let Request { action, goal, selection, described, jobs, list } = request;
    let record = Record::new(app, viewer, action.name(), described.clone() + &goal.described());
    let (processed, outcome) = (record.counter(), watch::Sender::new(None));
    let change =
        app.changes.add(|id| Change { id, action, described, jobs, list, processed, outcome });
    let (client, counter) = (app.client.clone(), record.counter());
    let task = tokio::spawn(async move {
        let count =
            |done, total: Option<u64>| counter.store(total.map_or(0, |_| done), Ordering::Relaxed);
        action.on(&client.jobs(selection), &goal).limit(jobs).on_progress(count).await
    });
    let (app, running) = (Arc::clone(app), Arc::clone(&change));
    tokio::spawn(async move {
        let outcome = match task.await {
            Ok(changed) => changed.map_err(message),
            Err(_) => Err("The action was interrupted".to_owned()),
        };
        record.finish(outcome.as_ref().map(|done| done.changed() + done.count(Effect::Revived)));
        app.feed.forget_jobs().await;
        running.outcome.send_replace(Some(outcome));
    });
    change
}

impl Change {
    pub(super) fn path(&self) -> String {
        format!("changes/{}", self.id)
    }

    fn is_finished(&self) -> bool {
        self.outcome.borrow().is_some()
    }

    pub(super) async fn finished(&self) {
        // This holds the sender, so the channel cannot close.
        let _ = self.outcome.subscribe().wait_for(Option::is_some).await;
    }

    /// The headings while the change runs and afterwards, and the label of the changed jobs.
    fn words(&self, changed: u64) -> [String; 3] {
        let (all, changed) = (counted(self.jobs, "job"), counted(changed, "job"));
        let (doing, did, label) = match self.action {
            Action::Reschedule => ("Rescheduling", "Rescheduled", "rescheduled"),
            Action::Move => ("Moving", "Moved", "moved"),
            Action::RetryDownstream | Action::Retry => ("Retrying", "Retried", "retried"),
            Action::Discard => ("Discarding", "Discarded", "discarded"),
            Action::Cancel => ("Cancelling", "Cancelled", "cancelled"),
            Action::RunNow => {
                let (doing, did) =
                    (format!("Making {all} available"), format!("Made {changed} available"));
                return [doing, did, "made available".to_owned()];
            }
        };
        [format!("{doing} {all}"), format!("{did} {changed}"), label.to_owned()]
    }

    pub(super) fn page(&self, viewer: &Viewer) -> Page {
        let outcome = self.outcome.borrow().clone();
        let processed = self.processed.load(Ordering::Relaxed);
        let so_far =
            format!("Processed {} of {}.", thousands(processed), counted(self.jobs, "job"));
        let applies = html! { p.lede { "Selection: " (self.described) "." } };
        let back = html! { p.below { a href={ (viewer.root) "jobs" (self.list) } { "Back to the list" } } };
        match outcome {
            None => {
                let [title, ..] = self.words(0);
                let main = html! {
                    (applies)
                    progress max=(self.jobs) value=(processed) aria-label="Jobs processed" {}
                    p.lede { (so_far) " This continues if you leave the page." }
                    noscript { meta http-equiv="refresh" content="1"; }
                    (back)
                };
                Page { status: StatusCode::ACCEPTED, ..answer(title, main) }
            }
            Some(Ok(report)) => {
                let [_, title, label] =
                    self.words(report.changed() + report.count(Effect::Revived));
                let effects = effects::list(viewer, &report, |effect| effect != Effect::Changed);
                answer(title, html! { (applies) (sum(self, &label, &report)) (effects) (back) })
            }
            Some(Err(why)) => {
                let main = html! {
                    p.lede.now { (shown(&why)) }
                    p.lede { (so_far) " Changes made so far are committed. Reload the list to continue with the remaining jobs." }
                    (back)
                };
                let title = "Not all of these jobs were processed".to_owned();
                Page { status: StatusCode::BAD_GATEWAY, ..answer(title, main) }
            }
        }
    }
}

/// A sum whose parts account for all jobs that matched when they were counted.
fn sum(change: &Change, label: &str, report: &ActionReport) -> Markup {
    let given_up = (report.count(Effect::GivenUp) > 0)
        .then_some(("skipped: workflow has continued", Effect::GivenUp));
    let skips = || {
        change
            .action
            .skips()
            .iter()
            .chain(&given_up)
            .map(|(why, effect)| (why, report.count(*effect)))
    };
    // Downstream jobs that were skipped count as matched.
    let matched = change.jobs.max(report.matched());
    let gone = i128::from(matched)
        - i128::from(report.changed() + skips().map(|(_, jobs)| jobs).sum::<u64>());
    html! {
        dl.sum {
            div data-op="" { dt { "matched" } dd { (thousands(matched)) } }
            div data-op="=" { dt { (label) } dd { (thousands(report.changed())) } }
            @for (why, jobs) in skips() { div data-op="+" { dt { (why) } dd { (thousands(jobs)) } } }
            div data-op="+" { dt { "no longer matching" } dd { (thousands(gone)) } }
        }
    }
}

/// Links to the changes that are still running.
pub(crate) fn under_way(app: &App, viewer: &Viewer) -> Markup {
    html! {
        @for change in app.changes.all().values().filter(|change| !change.is_finished()) {
            @let [title, ..] = change.words(0);
            p.lede { "In progress: " a href={ (viewer.root) (change.path()) } { (title) } }
        }
    }
}

pub(super) async fn page(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(id): Path<u64>,
) -> Response {
    let render = move |app: Arc<App>, viewer: Viewer| async move {
        let change = app.changes.all().get(&id).cloned();
        let why = "It is too old, or another dashboard process ran it. The log of that process has its result.";
        match change {
            Some(change) => change.page(&viewer),
            None => layout::failed(Section::Jobs, StatusCode::NOT_FOUND, "Change not found", why),
        }
    };
    live::answer(app, viewer, Section::Jobs, Updates::UntilDone, render).await
}
