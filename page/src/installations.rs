//! One dashboard for each installation of a list, with a switcher and a page of totals.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use awa::{Installations, QueueStatus};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use axum::routing::get;
use futures_util::future::join_all;
use maud::{Markup, html};
use tracing::Instrument as _;

use crate::feed::Queues;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{Updates, answer};
use crate::session::Sessions;
use crate::words::{counted, shown, thousands};
use crate::{App, Settings, metrics};

/// How long the totals wait for one installation.
const TOTALS_WITHIN: Duration = Duration::from_secs(2);
const COLUMNS: [(&str, &str); 5] = [
    ("available", "Available"),
    ("scheduled", "Scheduled"),
    ("retryable", "Retryable"),
    ("running", "Running"),
    ("failed", "Failed"),
];
/// The most queues in the table of totals.
const QUEUES_MAX: usize = 200;

/// A dashboard's place in the list.
pub(crate) struct Listed {
    all: Installations,
    /// The routers own the dashboards.
    dashboards: Arc<OnceLock<Vec<Weak<App>>>>,
    /// Whether it is the page of totals, which belongs to no installation.
    pub(crate) is_root: bool,
}

/// Like [`router`](crate::router), for several installations. The first page has their totals,
/// `on/NAME/` is the dashboard of one, and `metrics` covers all that respond.
///
/// The list need not be reachable yet. An empty one gives a router without routes.
pub fn router_for(all: &Installations, settings: &Settings) -> Router {
    let dashboards = Arc::new(OnceLock::new());
    let sessions = Sessions::new(settings);
    let app = |client: &awa::Client, place: &str, is_root| {
        let listed = Listed { all: all.clone(), dashboards: Arc::clone(&dashboards), is_root };
        App::new(
            client.clone(),
            Settings { place: place.to_owned(), ..settings.clone() },
            Arc::clone(&sessions),
            Some(listed),
        )
    };
    let Some((_, first)) = all.clients().next() else { return Router::new() };
    let routes = Router::new().route("/", get(totals)).route("/now", get(totals));
    let routes = routes.route("/metrics", get(metrics::of_all));
    let mut router = crate::guarded(routes, app(first, &settings.place, true));
    let mut apps = Vec::new();
    for (name, client) in all.clients() {
        let app = app(client, name, false);
        apps.push(Arc::downgrade(&app));
        router = router.nest_service(&format!("/on/{name}"), crate::dashboard(app));
    }
    dashboards.get_or_init(|| apps);
    router
}

impl Listed {
    fn dashboards(&self) -> Vec<Arc<App>> {
        self.dashboards.get().into_iter().flatten().filter_map(Weak::upgrade).collect()
    }

    /// The way from one installation's first page to a page of the installation `name`, if that is listed.
    pub(crate) fn path_of(&self, name: &str, page: &str) -> Option<String> {
        self.all.names().any(|listed| listed == name).then(|| format!("../{name}/{page}"))
    }

    /// Links to the totals, and to the page at `path` of each installation.
    pub(crate) fn switcher(&self, app: &App, viewer: &Viewer, path: &str) -> Markup {
        let root = format!("{}{}", viewer.root, if self.is_root { "" } else { "../../" });
        html! {
            nav.switcher aria-label="Installations" {
                a href={ (root) "now" } aria-current=[self.is_root.then_some("true")] { "All" }
                @for name in self.all.names() {
                    @let is_current = !self.is_root && app.client.installation() == Some(name);
                    a href={ (root) "on/" (name) "/" (path) } aria-current=[is_current.then_some("true")] { (name) }
                }
            }
        }
    }
}

/// Reads from all installations at once. A read that takes longer than `limit` continues in the
/// background, and a later call finds its result.
pub(crate) async fn read_each<T, F>(
    root: &App,
    limit: Duration,
    read: fn(Arc<App>) -> F,
) -> Vec<(Arc<App>, Result<T, String>)>
where
    F: Future<Output = Result<T, Arc<awa::Error>>>,
{
    let one = |app: Arc<App>| async move {
        let read = async {
            check_schema(&app).await?;
            app.refresh_findings().await;
            read(Arc::clone(&app)).await
        };
        let span = tracing::error_span!("installation", name = app.client.installation());
        let result = match tokio::time::timeout(limit, read.instrument(span)).await {
            Ok(read) => read.map_err(|error| format!("{error:#}")),
            Err(_) => Err(format!("No response within {} s.", limit.as_secs())),
        };
        (app, result)
    };
    let dashboards = root.listed.as_ref().map(Listed::dashboards).unwrap_or_default();
    join_all(dashboards.into_iter().map(one)).await
}

async fn check_schema(app: &App) -> Result<(), Arc<awa::Error>> {
    match (&app.listed, app.client.installation()) {
        (Some(listed), Some(name)) => app.feed.schema(&listed.all, name).await.map(drop),
        (None, _) | (_, None) => Ok(()),
    }
}

/// Serves a listed installation only once its schema is known to be compatible.
pub(crate) async fn require_schema(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    match check_schema(&app).await {
        Ok(()) => next.run(request).await,
        Err(error) => {
            layout::whole(&app, &Viewer::of(&request), &layout::unread(Section::Now, &error), false)
        }
    }
}

async fn totals(State(app): State<Arc<App>>, viewer: Viewer) -> Response {
    let render = |root: Arc<App>, viewer| async move {
        let queues = |app: Arc<App>| async move { app.feed.queues(&app.client).await };
        page(&viewer, &read_each(&root, TOTALS_WITHIN, queues).await)
    };
    answer(app, viewer, Section::Now, Updates::EachSecond, render).await
}

/// Jobs by column. A column is `None` if a count is invalid.
#[derive(Clone, Copy)]
struct Sums([Option<i64>; COLUMNS.len()]);

impl Sums {
    fn of<'a>(queues: impl IntoIterator<Item = &'a QueueStatus>) -> Self {
        let mut sums = [Some(0); COLUMNS.len()];
        for status in queues {
            let named = status.counts.as_ref().ok().map(awa::QueueCounts::named);
            for (sum, (state, _)) in sums.iter_mut().zip(COLUMNS) {
                let jobs = named.iter().flatten().find(|(name, _)| *name == state);
                *sum = sum.zip(jobs).map(|(sum, (_, jobs))| sum + jobs);
            }
        }
        Self(sums)
    }

    fn cells(self) -> Markup {
        html! { @for (sum, (_, label)) in self.0.into_iter().zip(COLUMNS) {
            td.n data-l=(label) { (sum.map_or_else(|| "invalid".to_owned(), thousands)) }
        } }
    }
}

fn heads(first: &str, last: &str) -> Markup {
    html! { thead { tr { th { (first) } @for (_, label) in COLUMNS { th.n { (label) } } th { (last) } } } }
}

type Read = (Arc<App>, Result<Arc<Queues>, String>);

fn page(viewer: &Viewer, read: &[Read]) -> Page {
    let answered: Vec<_> =
        read.iter().filter_map(|(app, read)| Some((app, read.as_ref().ok()?))).collect();
    let missing = read.len() - answered.len();
    let title = match missing {
        0 => counted(read.len() as i64, "installation"),
        _ => format!("{missing} of {} cannot be read", counted(read.len() as i64, "installation")),
    };
    let all = || answered.iter().flat_map(|(_, queues)| &queues.all);
    let main = html! {
        h1 .now[missing > 0] { (title) }
        @if missing > 0 { p.lede { "The totals include only the others." } }
        table.totals {
            (heads("Installation", "Health"))
            tbody { @for (app, read) in read { tr {
                td { a href={ (viewer.root) "on/" (app.settings.place) "/now" } { b { (app.settings.place) } } }
                @match read {
                    Ok(queues) => { (Sums::of(&queues.all).cells()) td data-l="Health" { (health(viewer, app)) } },
                    Err(why) => td.wide.now colspan=(COLUMNS.len() + 1) { (shown(why)) },
                }
            } } }
            tfoot { tr { td { "Total" } (Sums::of(all()).cells()) td {} } }
        }
        (queues(viewer, &answered))
    };
    Page {
        status: StatusCode::OK,
        section: Section::Now,
        title,
        main,
        now: answered.first().map(|(_, queues)| queues.now),
    }
}

fn health(viewer: &Viewer, app: &App) -> Markup {
    let is_known = app.last_findings.try_lock().is_ok_and(|last| last.is_some());
    html! { @match app.urgent.load(Ordering::Relaxed) {
        0 if is_known => "No warnings",
        0 => span.soft { "Checking…" },
        problems => a.now href={ (viewer.root) "on/" (app.settings.place) "/now" } { (counted(problems as i64, "problem")) },
    } }
}

/// Each queue's sums over the installations, with the largest backlogs first.
fn queues(viewer: &Viewer, answered: &[(&Arc<App>, &Arc<Queues>)]) -> Markup {
    let mut parts = BTreeMap::<&str, Vec<(&str, &QueueStatus)>>::new();
    for (app, queues) in answered {
        for status in &queues.all {
            parts.entry(status.queue.as_str()).or_default().push((&app.settings.place, status));
        }
    }
    let sum = |(queue, parts): (_, Vec<(&'_ str, &'_ QueueStatus)>)| {
        let paused = parts.iter().filter(|(_, status)| !status.pauses.is_empty());
        let paused: Vec<_> = paused.map(|(name, _)| (*name).to_owned()).collect();
        (queue, Sums::of(parts.iter().map(|(_, status)| *status)), paused)
    };
    let mut rows: Vec<(&str, _, _)> = parts.into_iter().map(sum).collect();
    rows.sort_by_key(|(_, sums, _)| std::cmp::Reverse(sums.0[0]));
    html! {
        h2 { "Queues" }
        table.totals {
            (heads("Queue", "Paused on"))
            tbody { @for (queue, sums, paused) in rows.iter().take(QUEUES_MAX) { tr {
                td { b { (shown(queue)) } }
                (sums.cells())
                td data-l=[(!paused.is_empty()).then_some("Paused on")] {
                    @for name in paused { a href={ (viewer.root) "on/" (name) "/queues" } { (name) } " " }
                }
            } } }
        }
        @if rows.len() > QUEUES_MAX { p.soft { "Only the " (QUEUES_MAX) " largest backlogs are listed." } }
    }
}
