//! Signing in and out with the token, and the health check that needs neither.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Form;
use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, COOKIE, FORWARDED, HOST, ORIGIN, SET_COOKIE};
use axum::http::{HeaderMap, Method};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tokio::time::Instant;

use crate::guard::{decoded, is_same};
use crate::layout::{self, Viewer};
use crate::submissions::fingerprint;
use crate::{App, Login, Settings};

const FIRST_PAGE: &str = "now";
const SIGNED_IN_FOR: Duration = Duration::from_secs(30 * 86_400);
/// Beyond this number, the oldest session ends.
const SESSIONS_MAX: usize = 1_000;

/// The token of the default [`Settings`](crate::Settings). It is random, and lasts as long as the process.
///
/// # Panics
/// The operating system has no source of random numbers.
#[must_use]
pub fn generated_token() -> &'static str {
    static TOKEN: LazyLock<String> = LazyLock::new(new_secret);
    &TOKEN
}

fn new_secret() -> String {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the operating system provides random numbers");
    format!("{:032x}", u128::from_ne_bytes(bytes))
}

/// The browsers that are signed in. A read-only dashboard can store nothing, so they last only as long as the process.
pub(crate) struct Sessions {
    /// Tells this dashboard's cookie from those of others on its host.
    identity: String,
    /// The secret and the start of each session, oldest first.
    open: Mutex<VecDeque<(String, Instant)>>,
}

impl Sessions {
    pub(crate) fn new(Settings { place, login, may_write, .. }: &Settings) -> Arc<Self> {
        // One service may mount several dashboards with the same settings.
        static MOUNTED: AtomicUsize = AtomicUsize::new(0);
        let number = MOUNTED.fetch_add(1, Ordering::Relaxed);
        // With a generated token in its name, each restart would leave another cookie behind.
        let token = match login {
            Login::Token(token) if token != generated_token() => token.as_str(),
            _ => "",
        };
        let identity = fingerprint(&(place, token, may_write, number));
        Arc::new(Self { identity, open: Mutex::default() })
    }

    fn open(&self) -> MutexGuard<'_, VecDeque<(String, Instant)>> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|(_, since)| since.elapsed() < SIGNED_IN_FOR);
        open
    }

    /// Browsers share cookies among the ports of a host.
    fn cookie_name(&self, headers: &HeaderMap) -> String {
        format!("awa_page_{}", fingerprint(&(&self.identity, headers.get(HOST))))
    }

    fn presented(&self, headers: &HeaderMap) -> Option<String> {
        let start = format!("{}=", self.cookie_name(headers));
        let value =
            |all: String| all.split("; ").find_map(|it| Some(it.strip_prefix(&start)?.to_owned()));
        headers.get_all(COOKIE).into_iter().map(decoded).find_map(value)
    }

    pub(crate) fn admits(&self, headers: &HeaderMap) -> bool {
        self.presented(headers)
            .is_some_and(|given| self.open().iter().any(|(secret, _)| is_same(&given, secret)))
    }

    /// Returns the cookie of a new session.
    fn begin(&self, headers: &HeaderMap) -> String {
        self.end(headers);
        let secret = new_secret();
        let mut open = self.open();
        if open.len() == SESSIONS_MAX {
            open.pop_front();
        }
        open.push_back((secret.clone(), Instant::now()));
        self.cookie(headers, &secret, SIGNED_IN_FOR)
    }

    fn end(&self, headers: &HeaderMap) {
        if let Some(given) = self.presented(headers) {
            self.open().retain(|(secret, _)| !is_same(&given, secret));
        }
    }

    /// A cookie that no script can read. Other sites can have it sent by a link alone.
    fn cookie(&self, headers: &HeaderMap, value: &str, lasts: Duration) -> String {
        let name = self.cookie_name(headers);
        let seconds = lasts.as_secs();
        let secure = if is_encrypted(headers) { "; Secure" } else { "" };
        format!("{name}={value}; Path=/; HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}")
    }
}

/// Whether the browser reaches a proxy over TLS. The link that signs in sends no origin.
fn is_encrypted(headers: &HeaderMap) -> bool {
    let has = |name: &str, part| headers.get(name).is_some_and(|it| decoded(it).contains(part));
    has(ORIGIN.as_str(), "https://")
        || has("x-forwarded-proto", "https")
        || has(FORWARDED.as_str(), "proto=https")
}

/// The form that asks for the token, or the query of a link that has it.
#[derive(Deserialize)]
pub(crate) struct SignIn {
    token: Option<String>,
    /// The page that was requested, relative to the first page.
    #[serde(default)]
    next: String,
}

/// The page to return to after signing in. A change is not repeated.
pub(crate) fn requested(request: &Request) -> String {
    let asked = request.uri().path_and_query().filter(|_| request.method() == Method::GET);
    own_page(asked.and_then(|asked| asked.as_str().strip_prefix('/')).unwrap_or_default())
}

/// `next` as a relative URL if it stays within the dashboard, and the first page otherwise. Its
/// path can have no scheme, host, dot segment or escape.
fn own_page(next: &str) -> String {
    let (path, _) = next.split_once('?').unwrap_or((next, ""));
    let is_word = |segment: &str| {
        !segment.is_empty() && segment.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    if !path.split('/').all(is_word) {
        return FIRST_PAGE.to_owned();
    }
    let encoded = |byte: u8| {
        if byte.is_ascii_graphic() { char::from(byte).to_string() } else { format!("%{byte:02X}") }
    };
    next.bytes().map(encoded).collect()
}

pub(crate) async fn sign_in(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    headers: HeaderMap,
    Form(SignIn { token, next }): Form<SignIn>,
) -> Response {
    let next = own_page(&next);
    match &app.settings.login {
        Login::Token(secret) if token.as_ref().is_some_and(|token| is_same(token, secret)) => {
            let cookie = app.sessions.begin(&headers);
            ([(SET_COOKIE, cookie)], layout::redirect(&viewer, &next)).into_response()
        }
        Login::Token(_) => layout::sign_in(&viewer, &next, token.is_some()),
        Login::Anyone | Login::Header { .. } | Login::Service => layout::redirect(&viewer, &next),
    }
}

pub(crate) async fn sign_out(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    headers: HeaderMap,
) -> Response {
    // Only a browser that has the cookie learns its name, which depends on the token.
    let expired = app
        .sessions
        .presented(&headers)
        .map(|_| [(SET_COOKIE, app.sessions.cookie(&headers, "", Duration::ZERO))]);
    app.sessions.end(&headers);
    (expired, layout::redirect(&viewer, FIRST_PAGE)).into_response()
}

/// Reports only that the process responds. It runs no query, so anonymous callers cannot load the database.
pub(crate) async fn health() -> Response {
    ([(CACHE_CONTROL, "no-store")], "ok\n").into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pages_of_the_dashboard_are_returned_to() {
        for own in ["queues", "jobs/7", "jobs?state=failed&error=a%20b/../c"] {
            assert_eq!(own_page(own), own);
        }
        assert_eq!(own_page("jobs?kind=é\r\nx: y"), "jobs?kind=%C3%A9%0D%0Ax:%20y");
        let others =
            ["", "/jobs", "//a.invalid", "\\\\a.invalid", "https://a.invalid", "javascript:1"];
        for other in others.into_iter().chain(["../x", "jobs/../../x", "%2e%2e/x", "\t/x", "?x"]) {
            assert_eq!(own_page(other), FIRST_PAGE, "{other:?}");
        }
    }
}
