//! Answers with a page, or with a stream of server-sent events that brings the page again whenever it has changed.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use maud::html;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::App;
use crate::layout::{self, Page, Section, Viewer};

/// How a page is kept up to date while it is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Updates {
    /// It looks once a second whether it has changed. Readings are shared, so that this costs the database nothing more.
    EachSecond,
    /// It looks every 5 s, since it is long.
    Slow,
    /// It is rendered again after a short pause, for as long as its status is 202 Accepted: a search that isn't over.
    UntilDone,
    /// It stays as it is.
    None,
}

impl Updates {
    const fn interval(self) -> Option<Duration> {
        match self {
            Self::EachSecond => Some(Duration::from_secs(1)),
            Self::Slow => Some(Duration::from_secs(5)),
            Self::UntilDone => Some(Duration::from_millis(150)),
            Self::None => None,
        }
    }

    /// Whether another page follows this one.
    fn follow(self, page: &Page) -> bool {
        match self {
            Self::EachSecond | Self::Slow => true,
            Self::UntilDone => page.status == StatusCode::ACCEPTED,
            Self::None => false,
        }
    }
}

/// Time after which a stream ends. The browser asks for another at once, unless the service is about to stop: it waits for all answers to end.
const STREAM_FOR: Duration = Duration::from_secs(10);
/// Pause before a browser asks for the next stream.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Time after which a browser gets the bar at the top, if the rest of the page isn't ready.
const BEGIN_AFTER: Duration = Duration::from_millis(100);
/// How long a view may take before the database is checked for a response.
const PROBE_AFTER: Duration = Duration::from_secs(1);
/// The shortest time between two lines of progress.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);

/// Renders a page now, or again and again, as the request wants it.
pub(crate) async fn answer<R, F>(
    app: Arc<App>,
    viewer: Viewer,
    section: Section,
    updates: Updates,
    render: R,
) -> Response
where
    R: Fn(Arc<App>, Viewer) -> F + Send + 'static,
    F: Future<Output = Page> + Send + 'static,
{
    let render = move |app: Arc<App>, viewer| {
        let page = render(Arc::clone(&app), viewer);
        unless_silent(app, section, updates, page)
    };
    let Some(every) = updates.interval().filter(|_| viewer.wants_stream) else {
        // The doctor repeats the page's most expensive queries, so it starts once the page is ready.
        let render = move |app: Arc<App>, viewer| {
            let page = render(Arc::clone(&app), viewer);
            async move {
                let page = page.await;
                app.refresh_findings().await;
                page
            }
        };
        return document(app, viewer, section, updates, render).await;
    };
    let until = Instant::now() + STREAM_FOR;
    let first = Some((app, viewer, render, None::<String>));
    let events = stream::unfold(first, move |state| async move {
        let (app, viewer, render, last) = state?;
        loop {
            if last.is_some() {
                if Instant::now() + every > until {
                    return None;
                }
                tokio::time::sleep(every).await;
            }
            app.refresh_findings().await;
            let page = render(Arc::clone(&app), viewer.clone()).await;
            // Without the clock, which always changes.
            let compared = Some(layout::body(&app, &viewer, &page, false).into_string());
            if last != compared {
                let is_live = updates.follow(&page);
                let body = layout::body(&app, &viewer, &page, is_live).into_string();
                // Carriage returns end a line of an event, and HTML takes them for line feeds.
                let event = Event::default().retry(RETRY_AFTER).data(body.replace('\r', "\n"));
                let next = is_live.then_some((app, viewer, render, compared));
                return Some((Ok::<_, Infallible>(event), next));
            }
        }
    });
    Sse::new(events).keep_alive(KeepAlive::default()).into_response()
}

/// An open view would otherwise keep its last state while the database hangs, and that state may say that all is well.
async fn unless_silent(
    app: Arc<App>,
    section: Section,
    updates: Updates,
    page: impl Future<Output = Page>,
) -> Page {
    let silence = async {
        tokio::time::sleep(PROBE_AFTER).await;
        app.silence().await;
    };
    tokio::select! {
        page = page => page,
        () = silence, if matches!(updates, Updates::EachSecond | Updates::Slow) => {
            let why = "Workers may be unable to reach it too. This view continues as soon as it responds.";
            layout::failed(section, StatusCode::SERVICE_UNAVAILABLE, "The database is not responding", why)
        }
    }
}

/// Renders a page once. If that takes long, a browser gets its beginning first, so that the viewer can go elsewhere while the
/// database is slow. The status is 200 then, whatever follows; programs wait, and get the page's own.
pub(crate) async fn document<F>(
    app: Arc<App>,
    viewer: Viewer,
    section: Section,
    updates: Updates,
    render: impl FnOnce(Arc<App>, Viewer) -> F,
) -> Response
where
    F: Future<Output = Page> + Send + 'static,
{
    let page = render(Arc::clone(&app), viewer.clone());
    with_progress(app, viewer, section, updates, page, watch::channel(String::new()).1).await
}

/// Like [`document`], and shows a browser the latest line of `progress` until the page is ready.
pub(crate) async fn with_progress(
    app: Arc<App>,
    viewer: Viewer,
    section: Section,
    updates: Updates,
    page: impl Future<Output = Page> + Send + 'static,
    progress: watch::Receiver<String>,
) -> Response {
    let mut page = Box::pin(page);
    tokio::select! {
        page = &mut page => return layout::whole(&app, &viewer, &page, updates.follow(&page)),
        () = tokio::time::sleep(BEGIN_AFTER), if viewer.is_browser => {}
    }
    let beginning = layout::beginning(&app, &viewer, section);
    let rest = stream::unfold(Some((page, progress)), move |state| async move {
        let (mut page, mut progress) = state?;
        let changed = async {
            tokio::time::sleep(PROGRESS_EVERY).await;
            progress.changed().await
        };
        tokio::select! {
            page = &mut page => return Some((layout::main(&page, updates.follow(&page)), None)),
            Ok(()) = changed => {}
        }
        // The style sheet hides each line once anything follows it.
        let line = html! { p.interim role="status" { (*progress.borrow()) } };
        Some((line, Some((page, progress))))
    });
    let parts = stream::iter([beginning]).chain(rest);
    Html(Body::from_stream(parts.map(|part| Ok::<_, Infallible>(part.into_string()))))
        .into_response()
}
