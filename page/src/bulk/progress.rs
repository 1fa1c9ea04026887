//! Runs bulk changes in the background, and shows their progress and results.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use awa::{ActionReport, Effect, JobId};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use tokio::sync::watch;

use super::{Action, Request, answer, rerun};
use crate::act::message;
use crate::audit::Record;
use crate::id::Id;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::words::{counted, shown, thousands};
use crate::{App, effects};

/// Finished changes whose results can still be viewed.
const KEPT_MAX: usize = 100;

pub(crate) struct Change {
    id: i64,
    pub(super) request: Request,
    /// The plan that the viewer has confirmed.
    plan: ActionReport,
    /// The number of jobs to process, including those downstream.
    total: AtomicU64,
    processed: Arc<AtomicU64>,
    outcome: watch::Sender<Option<Result<ActionReport, String>>>,
}

/// The changes of this process, by id.
#[derive(Default)]
pub(crate) struct Changes(Mutex<BTreeMap<i64, Arc<Change>>>);

impl Changes {
    fn all(&self) -> MutexGuard<'_, BTreeMap<i64, Arc<Change>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self, id: i64) -> Option<Arc<Change>> {
        self.all().get(&id).cloned()
    }

    fn add(&self, change: impl FnOnce(i64) -> Change) -> Arc<Change> {
        let mut all = self.all();
        let finished = all.values().filter(|change| change.is_finished()).map(|change| change.id);
        for id in finished.rev().skip(KEPT_MAX).collect::<Vec<_>>() {
            all.remove(&id);
        }
        // Ids are times, so that a link from another process does not show the wrong change.
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64;
        let id = all.last_key_value().map_or(now, |(last, _)| now.max(last + 1));
        Arc::clone(all.entry(id).or_insert(Arc::new(change(id))))
    }
}

/// Starts a change, which continues if the browser leaves.
pub(crate) fn start(
    app: &Arc<App>,
    viewer: &Viewer,
    request: Request,
    plan: ActionReport,
) -> Arc<Change> {
    let record = Record::new(app, viewer, request.action.logged(), request.logged());
    let total = plan.matched() + plan.count(Effect::Revived);
    let change = app.changes.add(|id| Change {
        id,
        request,
        plan,
        total: AtomicU64::new(total),
        processed: record.counter(),
        outcome: watch::Sender::new(None),
    });
    let task = tokio::spawn(Arc::clone(&change).run(app.client.clone()));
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
    /// The action on the confirmed jobs.
    pub(super) fn action<'a>(&self, client: &'a awa::Client) -> awa::Action<'a> {
        client.confirm(&self.plan)
    }

    async fn run(self: Arc<Self>, client: awa::Client) -> Result<ActionReport, awa::Error> {
        let count = |processed, total| {
            if let Some(total) = total {
                self.total.store(total, Ordering::Relaxed);
                self.processed.store(processed, Ordering::Relaxed);
            }
        };
        self.action(&client).on_progress(count).await
    }

    pub(super) fn path(&self) -> String {
        format!("changes/{}", self.id)
    }

    /// A rerun's own plan has a token and a cutoff, and can also take the jobs whose keys were held.
    pub(super) fn remainder_path(&self) -> String {
        if self.request.action == Action::Rerun {
            self.request.preview.clone()
        } else {
            format!("{}/remainder", self.path())
        }
    }

    /// Whether it ended with an error.
    pub(super) fn has_remainder(&self) -> bool {
        matches!(*self.outcome.borrow(), Some(Err(_)))
    }

    fn is_finished(&self) -> bool {
        self.outcome.borrow().is_some()
    }

    pub(super) async fn finished(&self) {
        // This holds the sender, so the channel cannot close.
        let _ = self.outcome.subscribe().wait_for(Option::is_some).await;
    }

    fn heading(&self) -> String {
        let jobs = counted(self.total.load(Ordering::Relaxed), "job");
        self.request.action.wording().doing(&jobs)
    }

    /// After a successful change of one job, the job whose page shows the result.
    pub(super) fn job_to_show(&self, job: JobId) -> Option<JobId> {
        let outcome = self.outcome.borrow();
        let changed = outcome.as_ref()?.as_ref().ok()?.sample(Effect::Changed).first()?;
        match self.request.action {
            Action::Discard => None,
            Action::Rerun => changed.cause,
            _ => Some(job),
        }
    }

    /// The jobs that were not simply changed, and the new jobs of a rerun.
    fn exceptions(&self, app: &App, viewer: &Viewer, report: &ActionReport) -> Markup {
        let sample = report.sample(Effect::Changed);
        html! {
            @if self.request.action == Action::Rerun && !sample.is_empty() {
                p.lede {
                    "New: "
                    @for (at, job) in sample.iter().filter_map(|note| note.cause).enumerate() {
                        @if at > 0 { ", " }
                        a href={ (viewer.root) "jobs/" (job.0) } { "job " (job.0) }
                    }
                    @if report.changed() > sample.len() as u64 { " and more" } "."
                }
            }
            (effects::list(app, viewer, report))
            // Downstream jobs that were skipped count as matched, so the result can have more than the plan.
            @if let gone @ 1.. = self.plan.matched().saturating_sub(report.matched()) {
                ul.effects { li.soon { "Skipped as no longer matching: " b { (thousands(gone)) } } }
            }
        }
    }

    pub(super) fn page(&self, app: &App, viewer: &Viewer) -> Page {
        let outcome = self.outcome.borrow().clone();
        let processed = self.processed.load(Ordering::Relaxed);
        let total = self.total.load(Ordering::Relaxed);
        let Request { described, back: (label, back), .. } = &self.request;
        let so_far = format!("Processed {} of {}.", thousands(processed), counted(total, "job"));
        let applies = html! { p.lede { "Selection: " (described) "." } };
        let back = html! { p.below { a href={ (viewer.root) (back) } { (label) } } };
        let remaining = html! { div.do { a.button.go href={ (viewer.root) (self.remainder_path()) } { "Plan the remaining jobs" } } };
        match outcome {
            None => {
                let title = self.heading();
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
                let Request { action, options, selection, .. } = &self.request;
                let changed = effects::changed(&report);
                let is_job_gone =
                    *action == Action::Discard && selection.named().is_some() && changed > 0;
                let main = html! {
                    (applies)
                    (self.exceptions(app, viewer, &report))
                    @if *action == Action::Rerun && rerun::has_remaining(&report) { (remaining) }
                    @if is_job_gone { p.below { a href={ (viewer.root) "jobs" } { "Back to the jobs" } } } @else { (back) }
                };
                answer(action.done(changed) + &options.described(), main)
            }
            Some(Err(why)) => {
                let main = html! {
                    p.lede.now { (shown(&why)) }
                    p.lede { (so_far) " Changes made so far are committed." }
                    (remaining)
                    (back)
                };
                let title = "Not all of these jobs were processed".to_owned();
                Page { status: StatusCode::BAD_GATEWAY, ..answer(title, main) }
            }
        }
    }
}

/// Links to the changes that are still running.
pub(crate) fn under_way(app: &App, viewer: &Viewer) -> Markup {
    html! {
        @for change in app.changes.all().values().filter(|change| !change.is_finished()) {
            p.lede { "In progress: " a href={ (viewer.root) (change.path()) } { (change.heading()) } }
        }
    }
}

pub(super) async fn page(State(app): State<Arc<App>>, viewer: Viewer, Id(id): Id) -> Response {
    let render = move |app: Arc<App>, viewer: Viewer| async move {
        app.changes.get(id).map_or_else(not_found, |change| change.page(&app, &viewer))
    };
    live::answer(app, viewer, Section::Jobs, Updates::UntilDone, render).await
}

pub(super) fn not_found() -> Page {
    let why = "It is too old, or another dashboard process ran it. The log of that process has its result.";
    layout::failed(Section::Jobs, StatusCode::NOT_FOUND, "Change not found", why)
}
