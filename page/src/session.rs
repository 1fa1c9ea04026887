//! Signing in and out with the token, and the health check that needs neither.

use std::sync::{Arc, LazyLock};

use axum::Form;
use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, ORIGIN, SET_COOKIE};
use axum::http::{HeaderMap, Method};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;

use crate::guard::{COOKIE_NAME, is_same, proof_of};
use crate::layout::{self, Viewer};
use crate::{App, Login};

const FIRST_PAGE: &str = "now";
/// The lifetime of the cookie: 30 days.
const SIGNED_IN_FOR_S: u32 = 2_592_000;

/// The token of the default [`Settings`](crate::Settings). It is random, and lasts as long as the process.
///
/// # Panics
/// The operating system has no source of random numbers.
#[must_use]
pub fn generated_token() -> &'static str {
    static TOKEN: LazyLock<String> = LazyLock::new(|| {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).expect("the operating system provides random numbers");
        format!("{:032x}", u128::from_ne_bytes(bytes))
    });
    &TOKEN
}

/// The form that asks for the token, or the query of a link that has it.
#[derive(Deserialize)]
pub(crate) struct SignIn {
    token: String,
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

/// A cookie that no script can read. Other sites can have it sent by a link alone.
fn cookie(headers: &HeaderMap, value: &str, seconds: u32) -> String {
    let is_encrypted =
        headers.get(ORIGIN).is_some_and(|from| from.as_bytes().starts_with(b"https://"));
    let secure = if is_encrypted { "; Secure" } else { "" };
    format!("{COOKIE_NAME}={value}; Path=/; HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}")
}

pub(crate) async fn sign_in(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    headers: HeaderMap,
    Form(SignIn { token, next }): Form<SignIn>,
) -> Response {
    let next = own_page(&next);
    match &app.settings.login {
        Login::Token(secret) if is_same(&token, secret) => {
            let cookie = cookie(&headers, &proof_of(secret), SIGNED_IN_FOR_S);
            ([(SET_COOKIE, cookie)], layout::redirect(&viewer, &next)).into_response()
        }
        Login::Token(_) => layout::sign_in(&viewer, &next, true),
        Login::Anyone | Login::Header { .. } | Login::Service => layout::redirect(&viewer, &next),
    }
}

pub(crate) async fn sign_out(viewer: Viewer, headers: HeaderMap) -> Response {
    ([(SET_COOKIE, cookie(&headers, "", 0))], layout::redirect(&viewer, FIRST_PAGE)).into_response()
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
