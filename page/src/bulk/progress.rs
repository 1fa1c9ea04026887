//! Runs bulk changes in the background, and shows their progress and results.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use awa::{ActionReport, Effect};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use tokio::sync::watch;

use super::answer;
use super::run::{Action, Request};
use crate::act::message;
use crate::audit::Record;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::words::{counted, shown, thousands};
use crate::{App, effects};

/// Finished changes whose results can still be viewed.
const KEPT_MAX: usize = 100;

/// Which of a request's jobs a viewer has confirmed.
pub(crate) enum Extent {
    Plan(ActionReport),
    /// A form without a plan has only their number.
    AtMost(u64),
}

pub(crate) struct Change {
    id: u64,
    request: Request,
    /// The number of selected jobs that was confirmed.
    matched: u64,
    /// The number of jobs to process, including those downstream.
    total: AtomicU64,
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

/// Starts a change, which continues if the browser leaves.
pub(crate) fn start(
    app: &Arc<App>,
    viewer: &Viewer,
    request: Request,
    extent: Extent,
) -> Arc<Change> {
    let record = Record::new(app, viewer, request.action.name(), request.logged());
    let (matched, downstream) = match &extent {
        Extent::Plan(plan) => (plan.matched(), plan.count(Effect::Revived)),
        Extent::AtMost(jobs) => (*jobs, 0),
    };
    let change = app.changes.add(|id| Change {
        id,
        request,
        matched,
        total: AtomicU64::new(matched + downstream),
        processed: record.counter(),
        outcome: watch::Sender::new(None),
    });
    let task = tokio::spawn(Arc::clone(&change).run(app.client.clone(), extent));
    let (app, running) = (Arc::clone(app), Arc::clone(&change));
    tokio::spawn(async move {
        let outcome = match task.await {
            Ok(changed) => changed.map_err(message),
            Err(_) => Err("The action was interrupted".to_owned()),
        };
        record.finish(outcome.as_ref().map(effects::changed));
        app.feed.forget_jobs().await;
        running.outcome.send_replace(Some(outcome));
    });
    change
}

impl Change {
    async fn run(
        self: Arc<Self>,
        client: awa::Client,
        extent: Extent,
    ) -> Result<ActionReport, awa::Error> {
        let action = match extent {
            Extent::Plan(plan) => client.confirm(&plan),
            Extent::AtMost(jobs) => self.request.action(&client).limit(jobs),
        };
        let count = |processed, total| {
            if let Some(total) = total {
                self.total.store(total, Ordering::Relaxed);
                self.processed.store(processed, Ordering::Relaxed);
            }
        };
        action.on_progress(count).await
    }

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
        let all = counted(self.total.load(Ordering::Relaxed), "job");
        let changed = counted(changed, "job");
        let (doing, did, label) = match self.request.action {
            Action::Reschedule => ("Rescheduling", "Rescheduled", "rescheduled"),
            Action::Move => ("Moving", "Moved", "moved"),
            Action::RetryDownstream | Action::Retry | Action::RetryForgetting => {
                ("Retrying", "Retried", "retried")
            }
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

    pub(super) fn page(&self, app: &App, viewer: &Viewer) -> Page {
        let outcome = self.outcome.borrow().clone();
        let processed = self.processed.load(Ordering::Relaxed);
        let total = self.total.load(Ordering::Relaxed);
        let Request { described, back: (label, back), preview, .. } = &self.request;
        let so_far = format!("Processed {} of {}.", thousands(processed), counted(total, "job"));
        let applies = html! { p.lede { "Selection: " (described) "." } };
        let back = html! { p.below { a href={ (viewer.root) (back) } { (label) } } };
        match outcome {
            None => {
                let [title, ..] = self.words(0);
                let main = html! {
                    (applies)
                    progress max=(total) value=(processed) aria-label="Jobs processed" {}
                    p.lede { (so_far) " This continues if you leave the page." }
                    noscript { meta http-equiv="refresh" content="1"; }
                    (back)
                };
                Page { status: StatusCode::ACCEPTED, ..answer(title, main) }
            }
            Some(Ok(report)) => {
                let [_, title, label] = self.words(effects::changed(&report));
                let effects =
                    effects::list(app, viewer, &report, |effect| effect != Effect::Changed);
                answer(title, html! { (applies) (sum(self, &label, &report)) (effects) (back) })
            }
            Some(Err(why)) => {
                let main = html! {
                    p.lede.now { (shown(&why)) }
                    p.lede { (so_far) " Changes made so far are committed. " a href={ (viewer.root) (preview) } { "Plan the remaining jobs" } "." }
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
    let mut rare = vec![
        ("skipped: workflow has continued", Effect::GivenUp),
        ("left behind", Effect::LeftBehind),
    ];
    rare.retain(|(_, effect)| report.count(*effect) > 0);
    let usual = change.request.action.skips();
    let skips = || usual.iter().chain(&rare).map(|(why, effect)| (why, report.count(*effect)));
    // Downstream jobs that were skipped count as matched.
    let matched = change.matched.max(report.matched());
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
            Some(change) => change.page(&app, &viewer),
            None => layout::failed(Section::Jobs, StatusCode::NOT_FOUND, "Change not found", why),
        }
    };
    live::answer(app, viewer, Section::Jobs, Updates::UntilDone, render).await
}
