//! The frame of all pages: the bar at the top, errors, and the form for the token.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::extract::{FromRequestParts, OriginalUri, Request};
use axum::http::header::{ACCEPT, LOCATION};
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, StatusCode, Uri};
use axum::response::{Html, IntoResponse, Response};
use maud::{DOCTYPE, Markup, html};

use crate::guard::User;
use crate::words::{harmless, shown};
use crate::{App, Login};

/// The pages in the bar at the top, each with its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    Now,
    Queues,
    Jobs,
    Failures,
    Workflows,
    Schedules,
    Ring,
    Workers,
}

impl Section {
    const ALL: [Self; 8] = [
        Self::Now,
        Self::Queues,
        Self::Jobs,
        Self::Failures,
        Self::Workflows,
        Self::Schedules,
        Self::Ring,
        Self::Workers,
    ];

    const fn name_and_path(self) -> (&'static str, &'static str) {
        match self {
            Self::Now => ("Overview", "now"),
            Self::Queues => ("Queues", "queues"),
            Self::Jobs => ("Jobs", "jobs"),
            Self::Failures => ("Failures", "failures"),
            Self::Workflows => ("Workflows", "workflows"),
            Self::Schedules => ("Schedules", "schedules"),
            Self::Ring => ("Ring", "ring"),
            Self::Workers => ("Workers", "workers"),
        }
    }
}

/// A page before the frame is put around it.
pub(crate) struct Page {
    pub(crate) status: StatusCode,
    pub(crate) section: Section,
    /// The finding, in plain text, for the window's title.
    pub(crate) title: String,
    pub(crate) main: Markup,
    /// The time of the database to which the page refers.
    pub(crate) now: Option<awa::Instant>,
}

/// The one who asks, and how pages are reached from the one asked for.
#[derive(Clone, Debug)]
pub(crate) struct Viewer {
    /// The relative path of the first page.
    pub(crate) root: String,
    pub(crate) user: Option<String>,
    /// Tells the forms of this response from those of any other.
    pub(crate) page: u128,
    /// The page's script wants the page again whenever it changes.
    pub(crate) wants_stream: bool,
    /// The request asks for HTML first, as browsers do and other programs don't.
    pub(crate) is_browser: bool,
}

impl Viewer {
    pub(crate) fn of(request: &Request) -> Self {
        Self::from(request.uri(), request.extensions(), request.headers())
    }

    /// The name that is stored with a pause.
    pub(crate) fn author(&self) -> String {
        self.user.as_deref().map_or_else(|| "dashboard".to_owned(), shown)
    }

    fn from(uri: &Uri, extensions: &Extensions, headers: &HeaderMap) -> Self {
        let original =
            extensions.get::<OriginalUri>().map_or(uri, |OriginalUri(original)| original);
        let user = extensions.get::<User>().and_then(|User(name)| name.clone());
        let accepts = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
        let wants_stream = accepts.is_some_and(|kinds| kinds.starts_with("text/event-stream"));
        let is_browser = accepts.is_some_and(|kinds| kinds.starts_with("text/html"));
        let root = root_from(original.path(), uri.path());
        Self { root, user, page: crate::plans::new_token(), wants_stream, is_browser }
    }
}

impl<S: Sync> FromRequestParts<S> for Viewer {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::from(&parts.uri, &parts.extensions, &parts.headers))
    }
}

/// The relative path to the first page from one that the browser knows as `original`, and this router as `path`.
fn root_from(original: &str, path: &str) -> String {
    let last = original.rsplit('/').next().unwrap_or_default();
    match path.matches('/').count() {
        // The first page, mounted without a slash at its end.
        0 | 1 if path.len() <= 1 && !last.is_empty() => format!("{last}/"),
        0 | 1 => "./".to_owned(),
        deeper => "../".repeat(deeper - 1),
    }
}

/// The bar at the top, which is a part of each update. `now`: the time to which a live page refers.
fn top(app: &App, viewer: &Viewer, current: Section, now: Option<awa::Instant>) -> Markup {
    let settings = &app.settings;
    let urgent = app.urgent.load(Ordering::Relaxed);
    let rights = if settings.may_write { "read-write" } else { "read-only" };
    html! {
        a.skip href="#main" { "Skip to content" }
        span { strong { "Awa" } " " small { (shown(&settings.place)) } }
        nav aria-label="Pages" {
            @for section in Section::ALL.into_iter().filter(|_| !app.is_totals()) {
                @let (name, path) = section.name_and_path();
                a href={ (viewer.root) (path) } aria-current=[(section == current).then_some("page")] {
                    (name) @if section == Section::Now && urgent > 0 { " " b { (urgent) } }
                }
            }
        }
        small.who { @if let Some(user) = &viewer.user { (shown(user)) ", " } (rights) }
        small #fresh { @if let Some(now) = now { (&now.utc()[11..]) " UTC" } }
        @if matches!(settings.login, Login::Token(_)) {
            form method="post" action={ (viewer.root) "sign-out" } { button.small { "Sign out" } }
        }
        span.buttons {
            button.small #times type="button" title="Switch between relative and exact times" { "Times" }
            button.small #theme type="button" title="Switch between light and dark themes" aria-label="Switch between light and dark themes" { "◐" }
        }
        @if let Some(listed) = &app.listed { (listed.switcher(app, viewer, current.name_and_path().1)) }
    }
}

/// The parts of a page that updates replace. A page that isn't live is not asked for again.
pub(crate) fn body(app: &App, viewer: &Viewer, page: &Page, is_live: bool) -> Markup {
    html! {
        header.top { (top(app, viewer, page.section, page.now.filter(|_| is_live))) }
        (main(page, is_live))
    }
}

/// The page below the bar at the top.
pub(crate) fn main(page: &Page, is_live: bool) -> Markup {
    html! { main #main data-live[is_live] { (harmless(&page.main)) } }
}

/// A document up to where its [`main`] follows.
pub(crate) fn beginning(app: &App, viewer: &Viewer, section: Section) -> Markup {
    let top = html! { header.top { (top(app, viewer, section, None)) } };
    document(&viewer.root, section.name_and_path().0, &top)
}

/// A document. It has no end tags of `body` and `html`, which HTML allows, so that more can follow.
fn document(root: &str, title: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en";
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width";
            title { (shown(title)) " · Awa" }
            link rel="stylesheet" href={ (root) "page.css" };
            script src={ (root) "page.js" } {}
        }
        body;
        (body)
    }
}

/// The answer with a whole page.
pub(crate) fn whole(app: &App, viewer: &Viewer, page: &Page, is_live: bool) -> Response {
    let document = document(&viewer.root, &page.title, &body(app, viewer, page, is_live));
    (page.status, Html(document.into_string())).into_response()
}

/// Sends the browser to `path`, which is relative to the first page.
pub(crate) fn redirect(viewer: &Viewer, path: &str) -> Response {
    (StatusCode::SEE_OTHER, [(LOCATION, format!("{}{path}", viewer.root))]).into_response()
}

/// A page that says why there is no other.
pub(crate) fn failed(section: Section, status: StatusCode, heading: &str, why: &str) -> Page {
    let main = html! {
        h1 { (heading) }
        p.lede { (shown(why)) }
    };
    Page { status, section, title: heading.to_owned(), main, now: None }
}

/// A page for readings that could not be taken.
pub(crate) fn unread(section: Section, error: &Arc<awa::Error>) -> Page {
    let heading = if error.is_connection() {
        "The database is unreachable"
    } else {
        "The database query failed"
    };
    failed(section, StatusCode::SERVICE_UNAVAILABLE, heading, &format!("{error:#}"))
}

/// A text for requests that are refused, whoever made them.
pub(crate) fn plain(status: StatusCode, why: &str) -> Response {
    (status, format!("{}\n", shown(why))).into_response()
}

pub(crate) async fn not_found(
    axum::extract::State(app): axum::extract::State<Arc<App>>,
    viewer: Viewer,
    method: axum::http::Method,
) -> Response {
    if method == axum::http::Method::POST && !app.settings.may_write {
        return plain(
            StatusCode::FORBIDDEN,
            "This dashboard is read-only, so nothing was changed. To allow changes, run awa serve --write.",
        );
    }
    let why = "The dashboard has no page at this address.";
    whole(&app, &viewer, &failed(Section::Now, StatusCode::NOT_FOUND, "Page not found", why), false)
}

/// Asks for the token.
pub(crate) fn sign_in(viewer: &Viewer, next: &str, was_wrong: bool) -> Response {
    let body = html! {
        main #main.narrow {
            h1 { "Sign in to Awa" }
            p.lede {
                "Enter the token from " code { "AWA_PAGE_TOKEN" } ", or open the address that " code { "awa serve" } " printed. "
                "A service that mounts the dashboard sets the token in " code { "Settings::login" } "."
            }
            form.filter method="post" action={ (viewer.root) "sign-in" } {
                input type="hidden" name="next" value=(next);
                label { "Token" input type="password" name="token" autocomplete="current-password" autofocus required; }
                button.go { "Sign in" }
            }
            @if was_wrong { p.now role="alert" { "Incorrect token." } }
        }
    };
    (StatusCode::UNAUTHORIZED, Html(document(&viewer.root, "Token", &body).into_string()))
        .into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Links work wherever the router is mounted, and behind a proxy that removes the path before it.
    #[test]
    fn links_are_relative() {
        for (original, path, root) in [
            ("/", "/", "./"),
            ("/queues", "/queues", "./"),
            ("/jobs/7", "/jobs/7", "../"),
            ("/jobs/7/retry", "/jobs/7/retry", "../../"),
            ("/ops/awa", "/", "awa/"),
            ("/ops/awa/", "/", "./"),
            ("/ops/awa/jobs/7", "/jobs/7", "../"),
        ] {
            assert_eq!(root_from(original, path), root, "{original}");
        }
    }
}
