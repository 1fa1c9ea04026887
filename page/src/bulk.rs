//! Retries or discards all failed jobs that match a filter: first their exact number, then what became of each.

use std::sync::Arc;
use std::time::Duration;

use awa::{Client, DiscardOutcome, Instant, JobFilter, RetryFailedOutcome, TerminalFilter};
use axum::Form;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use crate::App;
use crate::conditions::{Conditions, Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::words::{counted, thousands};

/// Time before a count from which on failures are left out: some of them may not be committed yet, so that they can't be counted.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

/// The failed jobs that the fields ask for, without those that failed after `until`; or why they ask for none.
fn filter(app: &App, asked: &Fields, until: Instant) -> Result<TerminalFilter, String> {
    if !text(asked, "key").is_empty() {
        return Err("Bulk actions cannot filter by unique key; change these jobs individually from the job list".to_owned());
    }
    let jobs = Conditions::read(asked).filter(app)?;
    let until = Some(jobs.until.map_or(until, |asked| asked.min(until)));
    Ok(TerminalFilter::Failed(JobFilter { until, ..jobs }))
}

fn answer(title: String, main: Markup) -> Page {
    let main = html! { h1 { (title) } (main) };
    Page { status: StatusCode::OK, section: Section::Failures, title, main, now: None }
}

fn refused(heading: &str, why: &str) -> Page {
    layout::failed(Section::Failures, StatusCode::BAD_GATEWAY, heading, why)
}

/// The number of jobs that match, and the time until which they failed.
async fn count(app: &App, asked: &Fields) -> Result<(Instant, u64), String> {
    let told = |error: awa::Error| format!("{error:#}");
    let now = app.client.database_time().await.map_err(told)?;
    let until = now.before(SETTLED_AFTER.into());
    let filter = filter(app, asked, until)?;
    Ok((until, app.client.retry_failed(filter).count().await.map_err(told)?))
}

/// Counts the jobs, and offers to change exactly these.
pub(crate) async fn preview(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let render = |app: Arc<App>, viewer| async move { offer(&app, &viewer, &asked).await };
    live::document(app, viewer, Section::Failures, Updates::None, render).await
}

async fn offer(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let (until, jobs) = match count(app, asked).await {
        Ok(counted) => counted,
        Err(why) => {
            let heading = "These jobs could not be counted";
            return refused(heading, &format!("{why}. Nothing was changed."));
        }
    };
    let jobs_told = counted(jobs, "job");
    let conditions = Conditions::read(asked);
    // The number of jobs in the group of failures from which the viewer comes.
    let group = text(asked, "group").parse::<u64>().ok();
    let fields = html! {
        @for (name, value) in conditions.fields() {
            input type="hidden" name=(name) value=(value);
        }
        input type="hidden" name="until" value=(until.unix_us());
        input type="hidden" name="jobs" value=(jobs);
    };
    let main = html! {
        p.lede {
            "Failed jobs" (conditions.told()) ", up to " (&until.utc()[11..]) " UTC. Later failures are not affected. "
            "A retried job goes to the back of its queue with its attempt count reset."
        }
        @if let Some(group) = group.filter(|group| *group != jobs) {
            p.soon { "The failure group you selected had " (counted(group, "job")) ". This action applies to every job whose error contains this text." }
        }
        @if jobs > 0 {
            div.do {
                form method="post" action={ (viewer.root) "failures/retry" } { (fields) button.go { "Retry " (jobs_told) } }
                details.ask {
                    summary { "Discard " (jobs_told) "…" }
                    form method="post" action={ (viewer.root) "failures/discard" } {
                        "This deletes the jobs and cannot be undone. " (fields) button.gone { "Discard " (jobs_told) }
                    }
                }
            }
        }
    };
    answer(
        format!(
            "{} failed {}",
            thousands(jobs),
            if jobs == 1 { "job matches" } else { "jobs match" }
        ),
        main,
    )
}

/// Changes the jobs that were counted, to the end even if the browser leaves, and shows what came of it: a heading and the sum.
async fn change<Out: Send + 'static, F>(
    app: &App,
    asked: &Fields,
    run: impl FnOnce(Client, TerminalFilter, u64) -> F,
    told: impl FnOnce(Out) -> (String, Vec<(&'static str, i64)>),
) -> Page
where
    F: Future<Output = Result<Out, awa::Error>> + Send + 'static,
{
    let nothing = |why: &str| refused("Nothing was changed", why);
    // The time of the count, in microseconds since 1970, and its result: no later jobs are changed, and no more.
    let (Ok(until), Ok(jobs)) = (text(asked, "until").parse(), text(asked, "jobs").parse()) else {
        return nothing("The jobs must be counted first. Start from the list of failed jobs.");
    };
    let filter = match filter(app, asked, Instant::from_unix_us(until)) {
        Ok(filter) => filter,
        Err(why) => return nothing(&why),
    };
    let changed = tokio::spawn(run(app.client.clone(), filter, jobs)).await;
    app.feed.forget_jobs().await;
    match changed {
        Ok(Ok(done)) => {
            let (title, parts) = told(done);
            answer(title, sum(jobs, &parts))
        }
        Ok(Err(error)) => {
            let why = format!(
                "{error:#}. Changes made so far are committed. Reload the list to continue with the remaining jobs."
            );
            refused("Only some of these jobs were processed", &why)
        }
        Err(_) => refused("The action was interrupted", "Reload the list to continue."),
    }
}

/// A sum whose parts account for all jobs that matched when they were counted.
fn sum(matched: u64, parts: &[(&str, i64)]) -> Markup {
    let gone = i128::from(matched) - parts.iter().map(|(_, n)| i128::from(*n)).sum::<i128>();
    html! {
        dl.sum {
            div data-op="" { dt { "matched" } dd { (thousands(matched)) } }
            @for (place, (name, n)) in parts.iter().enumerate() {
                div data-op=(if place == 0 { "=" } else { "+" }) { dt { (name) } dd { (thousands(*n)) } }
            }
            div data-op="+" { dt { "no longer matching" } dd { (thousands(gone)) } }
        }
    }
}

pub(crate) async fn retry(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Form(asked): Form<Fields>,
) -> Response {
    let run =
        |client: Client, filter, jobs| async move { client.retry_failed(filter).limit(jobs).await };
    let told = |done: RetryFailedOutcome| {
        let retried = done.retried.len() as i64;
        let parts = [
            ("retried", retried),
            ("skipped: unique key in use", done.conflicts.len() as i64),
            ("skipped: args missing", done.lost),
            ("changed by another session", done.raced()),
        ];
        (format!("Retried {}", counted(retried, "job")), parts.to_vec())
    };
    let render = move |app: Arc<App>, _| async move { change(&app, &asked, run, told).await };
    live::document(app, viewer, Section::Failures, Updates::None, render).await
}

pub(crate) async fn discard(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Form(asked): Form<Fields>,
) -> Response {
    let run = |client: Client, filter, jobs| async move {
        client.discard_failed(filter).limit(jobs).await
    };
    let told = |done: DiscardOutcome| {
        let discarded = done.discarded.len() as i64;
        let parts =
            [("discarded", discarded), ("changed by another session", done.matched - discarded)];
        (format!("Discarded {}", counted(discarded, "job")), parts.to_vec())
    };
    let render = move |app: Arc<App>, _| async move { change(&app, &asked, run, told).await };
    live::document(app, viewer, Section::Failures, Updates::None, render).await
}
