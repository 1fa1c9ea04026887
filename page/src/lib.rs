//! A live web dashboard for Awa: health findings, queues, jobs, failures, workflows, the job ring and workers.
//!
//! `awa serve` runs it standalone. A service can also mount it behind its own authentication:
//!
//! ```no_run
//! # async fn mount(client: awa::Client) {
//! use awa_page::{Login, Settings};
//!
//! let settings = Settings { login: Login::Service, ..Settings::default() };
//! let page = awa_page::router(client, settings);
//! let app: axum::Router = axum::Router::new().nest("/awa", page); // add your auth layer
//! # }
//! ```
//!
//! Without a [`Login`] of your choice, viewers need the [`generated_token`].
//! [`router_for`] serves several installations.
//!
//! Viewers share query results, and slow queries are repeated less often. Searches run in 150 ms
//! slices, at most two at a time, and stop when the viewer leaves.
//!
//! Each change is logged through `tracing` under the target `awa_page::audit`.
//!
//! The dashboard is self-contained and loads no third-party scripts. It works without JavaScript,
//! except for live updates.

mod abandoned;
mod act;
mod audit;
mod bulk;
mod chart;
mod conditions;
mod effects;
mod feed;
mod flow;
mod group;
mod guard;
mod id;
mod installations;
mod layout;
mod limited;
mod live;
mod metrics;
mod plans;
mod search;
mod searches;
mod secrets;
mod session;
mod submissions;
mod views;
mod words;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use awa::{Client, DiagnoseOptions, Instant, JobRow};
use axum::Router;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::middleware::from_fn_with_state;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::feed::{Feed, Findings, Reading};
pub use crate::guard::OpenMetrics;
use crate::installations::Listed;
pub use crate::installations::router_for;
use crate::searches::Searches;
use crate::session::Sessions;
pub use crate::session::generated_token;

/// Dashboard settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// A label shown at the top of every page, such as `shop on db-1`.
    pub place: String,
    /// How viewers are authenticated. Default: with the [`generated_token`].
    pub login: Login,
    /// The host names that the dashboard answers to, without ports, such as `awa.example.org`.
    ///
    /// IP addresses and `localhost` are always allowed. Other names are rejected to prevent DNS
    /// rebinding, except with [`Login::Service`]. If a proxy rewrites the `Host` header, also list
    /// the name that browsers use, or write requests will be rejected.
    pub hosts: Vec<String>,
    /// Whether viewers can change jobs, queues, limits and schedules. If `false`, the write routes are not mounted, transactions
    /// are `READ ONLY`, and the client needs only `reader` privileges.
    pub may_write: bool,
    /// Job kinds whose args, metadata and errors are hidden (errors may contain args). If any kind
    /// is hidden, a search by error, args or tag must specify a kind that is not.
    pub hidden_kinds: Vec<String>,
    /// The retention of failed jobs to show if none is [stored](Client::retention). Default: 72 hours.
    pub failed_retention: Duration,
    /// The retention of dead letters to show if none is stored. Default: 14 days, or that of failed jobs if it is longer.
    pub dead_letter_retention: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        let DiagnoseOptions { failed_retention, dead_letter_retention, .. } =
            DiagnoseOptions::default();
        Self {
            place: String::new(),
            login: Login::Token(generated_token().to_owned()),
            hosts: Vec::new(),
            may_write: false,
            hidden_kinds: Vec::new(),
            failed_retention,
            dead_letter_retention,
        }
    }
}

/// How dashboard viewers are authenticated.
#[derive(Clone, PartialEq, Eq)]
pub enum Login {
    /// No authentication: everyone who can connect has access, which on `127.0.0.1` is every user of
    /// the machine. Requests with proxy forwarding headers are rejected.
    Anyone,
    /// A shared token. Browsers are prompted for it once, or open `sign-in?token=TOKEN`; other clients send
    /// `Authorization: Bearer TOKEN`.
    Token(String),
    /// An authenticating reverse proxy identifies the user.
    Header {
        /// The header that the proxy sets to the user name. The proxy must strip this header from
        /// incoming requests.
        name: String,
        /// A token that the proxy sends as `Authorization: Bearer TOKEN` to identify itself.
        /// Without a token, the dashboard must be reachable only through the proxy.
        token: Option<String>,
    },
    /// The service that mounts the router authenticates requests itself.
    Service,
}

/// Omits the token, to keep it out of logs.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anyone => f.write_str("Anyone"),
            Self::Token(_) => f.write_str("Token(..)"),
            Self::Header { name, token: _ } => {
                f.debug_struct("Header").field("name", name).finish_non_exhaustive()
            }
            Self::Service => f.write_str("Service"),
        }
    }
}

/// Things that all requests share.
struct App {
    client: Client,
    settings: Settings,
    listed: Option<Listed>,
    feed: Feed,
    searches: Searches,
    plans: plans::Plans,
    changes: bulk::Changes,
    submissions: submissions::Submissions,
    /// The dashboards of several installations share these.
    sessions: Arc<Sessions>,
    /// The last findings, unless the database could not be asked since.
    last_findings: Mutex<Option<Arc<Findings>>>,
    /// How many findings need a hand, as far as that is known.
    urgent: AtomicUsize,
}

/// The retention by which the views report expiry times.
#[derive(Clone, Copy)]
struct Retention {
    failed: Duration,
    dead_letter: Duration,
}

impl Retention {
    /// The time until which a failed job can be retried at least.
    fn retryable_until(self, job: &JobRow) -> Option<Instant> {
        job.retryable_until(self.failed, self.dead_letter)
    }
}

/// Age from which on findings are not shown any more: nobody has looked for some time.
const FINDINGS_OLD: Duration = Duration::from_secs(300);
/// Findings get this old only if nobody is watching, or the doctor is slow.
const FINDINGS_STALE: Duration = Duration::from_secs(12);
/// How long a request waits for the replacement of stale findings.
const REFRESH_WITHIN: Duration = Duration::from_secs(1);
/// How long a live view waits for the database, before it stops showing what it last read.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// Text that stands for an error of a hidden kind.
const HIDDEN: &str = "hidden for jobs of this kind";

impl App {
    fn new(
        client: Client,
        settings: Settings,
        sessions: Arc<Sessions>,
        listed: Option<Listed>,
    ) -> Arc<Self> {
        Arc::new(Self {
            client: if settings.may_write { client } else { client.read_only() },
            settings,
            listed,
            searches: Searches::default(),
            plans: plans::Plans::default(),
            changes: bulk::Changes::default(),
            submissions: submissions::Submissions::default(),
            sessions,
            feed: Feed::default(),
            last_findings: Mutex::default(),
            urgent: AtomicUsize::new(0),
        })
    }

    /// Whether this is the page of totals, which belongs to no installation.
    fn is_totals(&self) -> bool {
        self.listed.as_ref().is_some_and(|listed| listed.is_root)
    }

    fn is_hidden(&self, kind: &str) -> bool {
        self.settings.hidden_kinds.iter().any(|hidden| hidden == kind)
    }

    /// The names of groups come from args, and a group can hold jobs of any kind.
    fn hides_groups(&self) -> bool {
        !self.settings.hidden_kinds.is_empty()
    }

    /// The stored retention, or the settings where none is stored.
    async fn retention(&self) -> Result<Retention, Arc<awa::Error>> {
        let stored = self.feed.retention(&self.client).await?;
        let (failed, dead_letter) =
            stored.or_settings(self.settings.failed_retention, self.settings.dead_letter_retention);
        Ok(Retention { failed, dead_letter })
    }

    /// An error as viewers may see it: those of hidden kinds may quote args.
    fn error_of<'a>(&self, kind: &str, error: &'a str) -> &'a str {
        if self.is_hidden(kind) { HIDDEN } else { self.before_quote(error).unwrap_or(error) }
    }

    /// If any kind is hidden, the text before a child's error. A workflow quotes that as `job 6 failed: …`, without the child's kind.
    fn before_quote<'a>(&self, text: &'a str) -> Option<&'a str> {
        if self.settings.hidden_kinds.is_empty() {
            return None;
        }
        awa_core::quote::before_quote(text)
    }

    /// Checks that a search by error tells nothing about errors of hidden kinds, not even how many match. Says what to do otherwise.
    fn check_search(&self, kind: &str) -> Result<(), String> {
        if self.settings.hidden_kinds.is_empty() {
            Ok(())
        } else if kind.is_empty() {
            Err("Errors are hidden for some job kinds. Specify a kind to search by error."
                .to_owned())
        } else if self.is_hidden(kind) {
            Err("Errors are hidden for jobs of this kind, so they cannot be searched.".to_owned())
        } else {
            Ok(())
        }
    }

    /// The last findings. Only the first who asks waits for them, and others briefly if they are stale.
    async fn findings(&self) -> Reading<Findings> {
        match self.last_findings().await {
            Some(last) if last.read_at.elapsed() < FINDINGS_STALE => Ok(last),
            Some(last) => timeout(REFRESH_WITHIN, self.diagnose()).await.unwrap_or(Ok(last)),
            None => self.diagnose().await,
        }
    }

    /// The last findings, if there are any that aren't too old.
    async fn last_findings(&self) -> Option<Arc<Findings>> {
        let last = self.last_findings.lock().await.clone();
        last.filter(|last| last.read_at.elapsed() < FINDINGS_OLD)
    }

    async fn diagnose(&self) -> Reading<Findings> {
        let Settings { failed_retention, dead_letter_retention, .. } = self.settings;
        let options = DiagnoseOptions {
            failed_retention,
            dead_letter_retention,
            ..DiagnoseOptions::default()
        };
        let read = self.feed.findings(&self.client, options).await;
        *self.last_findings.lock().await = read.as_ref().ok().cloned();
        if let Ok(findings) = &read {
            self.urgent.store(findings.urgent(), Ordering::Relaxed);
        }
        read
    }

    /// Resolves once the database has left a trivial query unanswered for [`SILENT_AFTER`].
    async fn silence(&self) {
        while timeout(SILENT_AFTER, self.feed.pulse(&self.client)).await.is_ok() {
            tokio::time::sleep(REFRESH_WITHIN).await;
        }
        self.feed.forget_findings().await;
    }

    /// Looks for new findings beside other work, which on a sick server takes seconds that no page should wait.
    async fn refresh_findings(self: &Arc<Self>) {
        if !self.is_totals() && self.feed.is_diagnosis_due().await {
            let app = Arc::clone(self);
            // An error is shown by the page of the findings.
            tokio::spawn(async move { app.diagnose().await.is_ok() });
        }
    }
}

/// Builds the dashboard's router. Links are relative, so it works under any path, including behind
/// a proxy that strips a prefix.
///
/// Open tabs share their queries, so more viewers add no database load. With no viewers, the
/// dashboard runs no queries.
pub fn router(client: Client, settings: Settings) -> Router {
    let sessions = Sessions::new(&settings);
    dashboard(App::new(client, settings, sessions, None))
}

fn dashboard(app: Arc<App>) -> Router {
    let mut router = Router::new()
        .route("/", get(views::now))
        // The same page under a name: a router that is mounted at `/awa` doesn't answer `/awa/`.
        .route("/now", get(views::now))
        .route("/queues", get(views::queues))
        .route("/queue", get(views::queue))
        .route("/metrics", get(metrics::metrics))
        .route("/jobs", get(views::jobs))
        .route("/jobs/{job}", get(views::job))
        .route("/jobs/find", get(views::find_job))
        .route("/workflows", get(views::workflows))
        .route("/schedules", get(views::schedules))
        .route("/failures", get(views::failures))
        .route("/ring", get(views::ring))
        .route("/workers", get(views::workers));
    if app.settings.may_write {
        let once = from_fn_with_state(Arc::clone(&app), submissions::once);
        router = router.merge(act::routes().merge(bulk::routes()).route_layer(once));
    }
    let state = || Arc::clone(&app);
    let router = router.route_layer(from_fn_with_state(state(), conditions::pin_relative_times));
    guarded(router.route_layer(from_fn_with_state(state(), installations::require_schema)), app)
}

/// Adds the routes that need no database, and the checks of every request's origin and login.
fn guarded(routes: Router<Arc<App>>, app: Arc<App>) -> Router {
    let router = routes
        .route("/page.css", get(|| asset("text/css", include_str!("../assets/page.css"))))
        .route("/page.js", get(|| asset("text/javascript", include_str!("../assets/page.js"))))
        .route("/sign-in", get(session::sign_in).post(session::sign_in))
        .route("/sign-out", post(session::sign_out));
    let router = router.fallback(layout::not_found).method_not_allowed_fallback(layout::not_found);
    let guarded = router.layer(from_fn_with_state(Arc::clone(&app), guard::guard));
    guarded.route("/health", get(session::health)).with_state(app)
}

async fn asset(kind: &'static str, text: &'static str) -> impl IntoResponse {
    (
        [(CONTENT_TYPE, format!("{kind}; charset=utf-8")), (CACHE_CONTROL, "no-cache".to_owned())],
        text,
    )
}
