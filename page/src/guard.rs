//! Decides which requests are answered: names under which the page is reached, other sites, and the login.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, HeaderValue, ORIGIN,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use subtle::ConstantTimeEq as _;

use crate::layout::{self, Viewer};
use crate::{App, Login, Settings, session};

/// Nothing but the page's own style and script is loaded, no other site can frame it, and forms go nowhere else.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self'; \
                      frame-ancestors 'none'; base-uri 'none'";

/// Headers by which proxies tell that they pass a request on.
const PASSED_ON: [&str; 4] = ["forwarded", "x-forwarded-for", "x-real-ip", "via"];

/// The user whom a proxy has named.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct User(pub(crate) Option<String>);

/// A request extension that serves the metrics as under [`Login::Anyone`]. Intended for `awa serve`, whose generated token no
/// scraper can know.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct OpenMetrics;

/// Why a request is not let in.
#[derive(Debug, PartialEq, Eq)]
enum Denied<'a> {
    /// It came from another site, or under another name.
    Foreign(String),
    /// It has no token, or a wrong one.
    Token,
    /// A proxy had to name the user by this header, once.
    Header(&'a str),
    /// The request names a user, but doesn't have the token of the proxy.
    Proxy,
    /// A proxy passed the request on to a page without a login.
    Open,
}

/// Refuses requests that other sites made, and those without a login. Answers are stored nowhere.
pub(crate) async fn guard(
    State(app): State<Arc<App>>,
    mut request: Request,
    next: Next,
) -> Response {
    let admitted =
        check_origin(&app.settings, request.method(), request.headers(), request.uri().host())
            .and_then(|()| admit(&app, &request));
    let mut response = match admitted {
        Ok(user) => {
            request.extensions_mut().insert(user);
            next.run(request).await
        }
        // The form that asks for the token has the same look as the pages.
        Err(Denied::Token)
            if ["/page.css", "/page.js", "/sign-in", "/sign-out"]
                .contains(&request.uri().path()) =>
        {
            next.run(request).await
        }
        Err(Denied::Token) => {
            layout::sign_in(&Viewer::of(&request), &session::requested(&request), false)
        }
        Err(Denied::Foreign(why)) => layout::plain(StatusCode::FORBIDDEN, &why),
        Err(Denied::Header(name)) => {
            let why = format!(
                "The proxy did not identify a user. It must set the header {name} exactly once."
            );
            layout::plain(StatusCode::UNAUTHORIZED, &why)
        }
        Err(Denied::Proxy) => layout::plain(
            StatusCode::UNAUTHORIZED,
            "This request did not come from the proxy. The proxy must send its token as Authorization: Bearer TOKEN.",
        ),
        Err(Denied::Open) => layout::plain(
            StatusCode::FORBIDDEN,
            "This request was forwarded by a proxy, but the dashboard has no authentication. Choose a login in awa_page::Settings.",
        ),
    };
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    headers.insert("cross-origin-opener-policy", HeaderValue::from_static("same-origin"));
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

/// A header as UTF-8, or else as Latin-1, which some proxies send. A value that is not ASCII must not count as missing.
pub(crate) fn decoded(value: &HeaderValue) -> String {
    let latin1 = |_| value.as_bytes().iter().copied().map(char::from).collect();
    str::from_utf8(value.as_bytes()).map_or_else(latin1, str::to_owned)
}

/// The name in `host` or `host:port`, without the brackets of an IPv6 address.
fn name_of(authority: &str) -> &str {
    match authority.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _)) => address,
        None => authority.split_once(':').map_or(authority, |(name, _)| name),
    }
}

/// Checks that the browser reaches the page under a name of its own, and that no other site has the browser ask.
fn check_origin<'a>(
    settings: &Settings,
    method: &Method,
    headers: &HeaderMap,
    host_of_uri: Option<&str>,
) -> Result<(), Denied<'a>> {
    let [host, origin, fetch_site] = [HOST.as_str(), ORIGIN.as_str(), "sec-fetch-site"]
        .map(|name| headers.get(name).map(decoded));
    let host = host.as_deref().or(host_of_uri).unwrap_or_default();
    let name = name_of(host);
    // A site can make its own name lead here, but neither an address nor `localhost`.
    let is_own = |name: &str| {
        let is_local = name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok();
        is_local || settings.hosts.iter().any(|own| own.eq_ignore_ascii_case(name))
    };
    if settings.login != Login::Service && !is_own(name) {
        let why = format!(
            "The host name {name:?} is not allowed. To allow it, run awa serve --host NAME."
        );
        return Err(Denied::Foreign(why));
    }
    let foreign = || Denied::Foreign("Cross-site request rejected.".to_owned());
    let origin = origin
        .as_deref()
        .map(|origin| origin.split_once("://").map_or(origin, |(_, authority)| authority));
    let is_named = |authority: &str| {
        settings.hosts.iter().any(|own| own.eq_ignore_ascii_case(name_of(authority)))
    };
    let is_same_origin = |origin: &str| {
        // A proxy may pass another name on than the browser's. If it passes that one on, another port is another site.
        origin.eq_ignore_ascii_case(host) || (!is_named(host) && is_named(origin))
    };
    if origin.is_some_and(|origin| !is_same_origin(origin)) {
        return Err(foreign());
    }
    let is_read = method == Method::GET || method == Method::HEAD;
    // A frame navigates, too, and nobody sees it.
    let follows_link = is_read
        && headers.get("sec-fetch-mode").is_some_and(|mode| mode == "navigate")
        && headers.get("sec-fetch-dest").is_some_and(|what| what == "document");
    match fetch_site.as_deref() {
        Some("same-origin" | "none") => Ok(()),
        // `same-site` and `cross-site`.
        Some(_) if follows_link => Ok(()),
        Some(_) => Err(foreign()),
        // An old browser, one without TLS, or a program. Browsers tell the origin of each change.
        None if is_read || origin.is_some() => Ok(()),
        None => Err(foreign()),
    }
}

fn admit<'a>(app: &'a App, request: &Request) -> Result<User, Denied<'a>> {
    if app.sessions.admits(request.headers()) {
        return Ok(User::default());
    }
    let is_open =
        request.uri().path() == "/metrics" && request.extensions().get::<OpenMetrics>().is_some();
    if is_open && let Ok(user) = log_in(&Login::Anyone, request.headers()) {
        return Ok(user);
    }
    log_in(&app.settings.login, request.headers())
}

fn log_in<'a>(login: &'a Login, headers: &HeaderMap) -> Result<User, Denied<'a>> {
    let bearer = headers.get(AUTHORIZATION).map(decoded);
    let bearer = bearer.as_deref().and_then(|value| value.strip_prefix("Bearer "));
    match login {
        Login::Anyone if PASSED_ON.iter().any(|name| headers.contains_key(*name)) => {
            Err(Denied::Open)
        }
        Login::Anyone | Login::Service => Ok(User::default()),
        Login::Header { name, token } => {
            let is_proxy = |token: &String| bearer.is_some_and(|given| is_same(given, token));
            if !token.as_ref().is_none_or(is_proxy) {
                return Err(Denied::Proxy);
            }
            // If it comes twice, one of them may be the browser's.
            let mut users = headers.get_all(name).into_iter().map(decoded);
            match (users.next(), users.next()) {
                (Some(user), None) if !user.is_empty() => Ok(User(Some(user))),
                (Some(_) | None, _) => Err(Denied::Header(name)),
            }
        }
        Login::Token(token) if bearer.is_some_and(|given| is_same(given, token)) => {
            Ok(User::default())
        }
        Login::Token(_) => Err(Denied::Token),
    }
}

/// Compares secrets in a time that doesn't tell how much of them is equal.
pub(crate) fn is_same(given: &str, secret: &str) -> bool {
    given.as_bytes().ct_eq(secret.as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(of: &[(&'static str, &str)]) -> HeaderMap {
        of.iter()
            .map(|(name, value)| {
                (name.parse().unwrap(), HeaderValue::from_bytes(value.as_bytes()).unwrap())
            })
            .collect()
    }

    fn is_answered(method: &Method, of: &[(&'static str, &str)]) -> bool {
        let settings =
            Settings { hosts: vec!["awa.example.org".to_owned()], ..Settings::default() };
        check_origin(&settings, method, &headers(of), None).is_ok()
    }

    /// A site whose name leads to this address is refused, since the browser takes its requests for the page's own.
    #[test]
    fn only_own_names_are_answered() {
        for host in [
            "127.0.0.1:8700",
            "[::1]:8700",
            "localhost",
            "LOCALHOST:1",
            "awa.example.org",
            "10.0.0.7",
        ] {
            assert!(is_answered(&Method::GET, &[("host", host)]), "{host}");
        }
        for host in [
            "evil.example",
            "awa.example.org.evil.example",
            "localhost.evil.example:8700",
            "",
            "127.0.0.1.evil.example",
        ] {
            assert!(!is_answered(&Method::GET, &[("host", host)]), "{host}");
        }
    }

    /// Another site may link to a page. It may neither load one by script nor send a form.
    #[test]
    fn other_sites_can_only_link_here() {
        let (host, own) = (("host", "localhost:1"), ("origin", "http://localhost:1"));
        let other = ("origin", "http://localhost:2");
        let (cross, navigate) = (("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate"));
        let (page, frame) = (("sec-fetch-dest", "document"), ("sec-fetch-dest", "iframe"));
        assert!(is_answered(&Method::GET, &[host, cross, navigate, page]));
        assert!(!is_answered(&Method::GET, &[host, cross, navigate, frame]));
        assert!(!is_answered(&Method::GET, &[host, cross, ("sec-fetch-mode", "no-cors")]));
        assert!(!is_answered(&Method::GET, &[host, other]));
        assert!(is_answered(&Method::POST, &[host, own]));
        assert!(is_answered(&Method::POST, &[host, own, ("sec-fetch-site", "same-origin")]));
        for from in [
            &[host][..],
            &[host, other],
            &[host, ("origin", "null")],
            &[host, own, cross, navigate, page],
        ] {
            assert!(!is_answered(&Method::POST, from), "{from:?}");
        }
        // A proxy that passes its own address on.
        assert!(is_answered(
            &Method::POST,
            &[("host", "10.0.0.7:80"), ("origin", "https://awa.example.org")]
        ));
        // Another service at the same name.
        let (host, other) =
            (("host", "awa.example.org:8700"), ("origin", "http://awa.example.org:9000"));
        assert!(!is_answered(&Method::POST, &[host, other]));
    }

    #[test]
    fn a_token_is_needed_where_one_is_set() {
        let login = Login::Token("a secret, of course".to_owned());
        let right = ("authorization", "Bearer a secret, of course");
        assert_eq!(log_in(&login, &headers(&[right])), Ok(User::default()));
        for wrong in [
            ("authorization", "Bearer a secret"),
            ("cookie", "awa_page="),
            ("cookie", "awa_page=a secret, of course"),
            ("x", ""),
        ] {
            assert_eq!(log_in(&login, &headers(&[wrong])), Err(Denied::Token), "{wrong:?}");
        }
    }

    #[test]
    fn a_proxy_must_name_the_user() {
        let login = Login::Header { name: "X-User".to_owned(), token: None };
        let ada = Ok(User(Some("ada".to_owned())));
        assert_eq!(log_in(&login, &headers(&[("x-user", "ada")])), ada);
        for none in [("x-user", ""), ("x-other", "ada")] {
            assert_eq!(log_in(&login, &headers(&[none])), Err(Denied::Header("X-User")));
        }
        let mut twice = headers(&[("x-user", "eve")]);
        twice.append("x-user", HeaderValue::from_static("ada"));
        assert_eq!(log_in(&login, &twice), Err(Denied::Header("X-User")));

        let login = Login::Header { name: "X-User".to_owned(), token: Some("secret".to_owned()) };
        let (user, token) = (("x-user", "ada"), ("authorization", "Bearer secret"));
        assert_eq!(log_in(&login, &headers(&[user, token])), ada);
        assert_eq!(log_in(&login, &headers(&[user])), Err(Denied::Proxy));
    }

    #[test]
    fn headers_need_not_be_ascii() {
        let login = Login::Header { name: "X-User".to_owned(), token: None };
        for name in ["Zoë".as_bytes(), b"Zo\xeb"] {
            let mut given = HeaderMap::new();
            given.insert("x-user", HeaderValue::from_bytes(name).unwrap());
            assert_eq!(log_in(&login, &given), Ok(User(Some("Zoë".to_owned()))));
        }
        let token = "un très long secret";
        let right = ("authorization", &*format!("Bearer {token}"));
        assert!(log_in(&Login::Token(token.to_owned()), &headers(&[right])).is_ok());
        for foreign in [("origin", "http://é.invalid"), ("sec-fetch-site", "é")] {
            assert!(!is_answered(&Method::GET, &[("host", "localhost"), foreign]), "{foreign:?}");
        }
    }

    /// A proxy on the same machine doesn't open a page without a login to all.
    #[test]
    fn a_page_without_login_is_not_passed_on() {
        let passed_on = headers(&[("x-forwarded-for", "203.0.113.7")]);
        assert_eq!(log_in(&Login::Anyone, &passed_on), Err(Denied::Open));
        assert_eq!(log_in(&Login::Service, &passed_on), Ok(User::default()));
    }
}
