//! Those who may see the page, and requests that are refused.

use awa_page::{Login, Settings};

use crate::common::{Answer, Bench, Site};

async fn status(site: Site, path: &str, headers: &[&str]) -> u16 {
    site.send("GET", path, headers, "").await.status
}

/// Other sites get nothing, whatever name they have given this address, and change nothing.
#[tokio::test(flavor = "multi_thread")]
async fn other_sites_are_refused() {
    let bench = Bench::new().await;
    let job = bench.fail("k", "no").await;
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    for path in ["/", "/queues", "/page.css", "/nothing"] {
        assert_eq!(status(site, path, &["host: evil.example"]).await, 403, "{path}");
        assert_eq!(status(site, path, &["origin: http://evil.example"]).await, 403, "{path}");
    }
    let path = format!("/jobs/{job}/discard");
    for headers in [
        &[][..],
        &["origin: null"],
        &["origin: http://localhost:1"],
        &["sec-fetch-site: same-site"],
    ] {
        assert_eq!(site.send("POST", &path, headers, "").await.status, 403, "{headers:?}");
    }
    assert!(bench.client.load(job).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mounted_dashboard_needs_the_generated_token_by_default() {
    let bench = Bench::new().await;
    let job = format!("/ops/jobs/{}", bench.fail("k", "no").await);
    let router = awa_page::router(bench.reader.clone(), Settings::default());
    let site = Site::of(axum::Router::new().nest("/ops", router)).await;
    for path in ["/ops", &job, "/ops/metrics", "/ops/sign-in?token=", "/ops/sign-in?token=wrong"] {
        assert_eq!(status(site, path, &[]).await, 401, "{path}");
    }
    let signed_in = site.get(&format!("/ops/sign-in?token={}", awa_page::generated_token())).await;
    assert!(signed_in.head.contains("location: ./now\r\n"), "{signed_in:?}");
    let cookie = signed_in.head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    let cookie = format!("cookie: {}", cookie.split(';').next().unwrap());
    site.send("GET", &job, &[&cookie], "").await.has(&["ada@example.org"]);
}

/// A browser is asked for the token once, and remembers it. A program sends it each time.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_asked_for() {
    let token = "correct horse; battery";
    let bench = Bench::new().await;
    let site =
        bench.page(Settings { login: Login::Token(token.to_owned()), ..Settings::default() }).await;
    for path in ["/", "/queues", "/jobs/1", "/nothing"] {
        assert_eq!(site.get(path).await.has(&["Sign in to Awa"]).status, 401, "{path}");
    }
    assert_eq!(status(site, "/page.css", &[]).await, 200);
    assert_eq!(status(site, "/", &[&format!("authorization: Bearer {token}")]).await, 200);
    assert_eq!(site.post("/sign-in", "token=wrong").await.has(&["Incorrect token."]).status, 401);
    let signed_in = site.post("/sign-in", "token=correct+horse%3B+battery").await;
    assert_eq!(signed_in.status, 303);
    let cookie = signed_in.head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    assert!(cookie.contains("httponly") && cookie.contains("samesite=lax"), "{cookie}");
    assert!(!cookie.contains("secure"), "{cookie}");
    let cookie = format!("cookie: {}", cookie.split(';').next().unwrap());
    assert_eq!(status(site, "/", &[&cookie]).await, 200);
    assert!(signed_in.head.contains("location: ./now"), "{signed_in:?}");
}

/// Behind a proxy the page names the user, and answers nobody whom the proxy hasn't named.
#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_names_the_user() {
    let settings = Settings {
        login: Login::Header { name: "X-User".to_owned(), token: None },
        hosts: vec!["awa.example.org".to_owned()],
        ..Settings::default()
    };
    let site = Bench::new().await.page(settings).await;
    assert_eq!(site.get("/").await.has(&["must set the header X-User"]).status, 401);
    let headers = ["host: awa.example.org", "x-user: ada"];
    site.send("GET", "/", &headers, "").await.has(&["ada, read-only"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_in_returns_to_the_requested_page_and_can_be_undone() {
    let settings = Settings { login: Login::Token("secret".to_owned()), ..Settings::default() };
    let router = awa_page::router(Bench::new().await.reader, settings);
    let site = Site::of(axum::Router::new().nest("/ops", router)).await;
    for page in ["jobs/7", "jobs?state=failed&error=a%20b"] {
        let form = site.get(&format!("/ops/{page}")).await.form("Sign in");
        let form = site.post("/ops/sign-in", &format!("{form}&token=wrong")).await.form("Sign in");
        let signed_in = site.post("/ops/sign-in", &format!("{form}&token=secret")).await;
        assert!(signed_in.head.contains(&format!("location: ./{page}\r\n")), "{signed_in:?}");
    }
    for outside in ["//a.invalid", "../admin", "https://a.invalid"] {
        let signed_in = site.post("/ops/sign-in", &format!("next={outside}&token=secret")).await;
        assert!(signed_in.head.contains("location: ./now\r\n"), "{signed_in:?}");
    }
    site.send("GET", "/ops/queues", &["authorization: Bearer secret"], "")
        .await
        .has(&["./sign-out"]);
    let cookie = cookie_of(&site.post("/ops/sign-in", "token=secret").await);
    let signed_out =
        site.send("POST", "/ops/sign-out", &[&cookie, "sec-fetch-site: same-origin"], "").await;
    assert!(
        signed_out.head.contains("=; path=/; httponly; samesite=lax; max-age=0"),
        "{signed_out:?}"
    );
    assert_eq!(site.send("POST", "/ops/sign-out", &["origin: null"], "").await.status, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_health_check_needs_no_login_and_no_database() {
    let bench = Bench::new().await;
    bench.execute(&format!("drop schema {} cascade", bench.schema)).await;
    let proxy = Login::Header { name: "X-User".to_owned(), token: None };
    for login in [Login::Anyone, Login::Token("secret".to_owned()), proxy] {
        let site = bench.page(Settings { login, ..Settings::default() }).await;
        let health = site.send("GET", "/health", &["host: balancer.invalid", "via: x"], "").await;
        assert_eq!((health.status, &*health.body), (200, "ok\n"));
    }
}

/// The header that sends back the cookie of a response.
fn cookie_of(answer: &Answer) -> String {
    let cookie = answer.head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    format!("cookie: {}", cookie.split(';').next().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_dashboard_has_its_own_cookie_which_ends_with_its_session() {
    let bench = Bench::new().await;
    let settings = || Settings { login: Login::Token("secret".to_owned()), ..Settings::default() };
    let one = bench.page(settings()).await;
    let other = bench.page(settings()).await;
    let sign_in = async |site: Site| cookie_of(&site.get("/sign-in?token=secret").await);
    let own = sign_in(one).await;
    let colleagues = sign_in(one).await;
    let others = sign_in(other).await;
    assert_ne!(own.split('=').next(), others.split('=').next());
    assert_eq!(status(one, "/queues", &[&own]).await, 200);
    one.send("POST", "/sign-out", &[&own, "sec-fetch-site: same-origin"], "").await.location();
    assert_eq!(status(one, "/queues", &[&own]).await, 401);
    assert_eq!(status(one, "/queues", &[&colleagues]).await, 200);
    one.get("/sign-in").await.has(&["Sign in to Awa"]).lacks(&["Incorrect"]);

    let router = || awa_page::router(bench.reader.clone(), settings());
    let both = Site::of(axum::Router::new().nest("/a", router()).nest("/b", router())).await;
    let first = cookie_of(&both.get("/a/sign-in?token=secret").await);
    let second = cookie_of(&both.get("/b/sign-in?token=secret").await);
    assert_ne!(first.split('=').next(), second.split('=').next());
}

/// These are the requests that arrive from a proxy which terminates TLS, and passes on its own address as the host.
#[tokio::test(flavor = "multi_thread")]
async fn signing_in_behind_a_tls_proxy_sets_a_secure_cookie() {
    let hosts = vec!["awa.example.org".to_owned()];
    let settings =
        Settings { login: Login::Token("secret".to_owned()), hosts, ..Settings::default() };
    let site = Bench::new().await.page(settings).await;
    let by_form =
        site.send("POST", "/sign-in", &["origin: https://awa.example.org"], "token=secret").await;
    let by_link =
        site.send("GET", "/sign-in?token=secret", &["x-forwarded-proto: https"], "").await;
    for signed_in in [by_form, by_link] {
        assert!(signed_in.head.contains("; secure\r\n"), "{signed_in:?}");
        assert_eq!(
            status(site, "/queues", &[&cookie_of(&signed_in), "x-forwarded-for: 192.0.2.1"]).await,
            200
        );
    }
}
