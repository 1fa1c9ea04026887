//! One dashboard for several installations.

use awa::{Installations, Job, JobState};
use awa_page::{Login, Settings};
use tokio::net::TcpListener;

use crate::common::forms::writable;
use crate::common::{Bench, Site, without_login};

/// `eu` has a failed job and two available ones, and `us` has 1,000 available ones.
pub async fn shards() -> (Bench, Bench, Installations) {
    let (eu, us) = (Bench::new().await, Bench::new().await);
    eu.fail("k", "declined").await;
    for (bench, jobs) in [(&eu, 2), (&us, 1_000)] {
        bench.client.enqueue_many(vec![Job::new("k", &1).queue("mail"); jobs]).await.unwrap();
    }
    let all = Installations::new().with_client("eu", eu.client.clone()).unwrap();
    let all = all.with_client("us", us.client.clone()).unwrap();
    (eu, us, all)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn totals_and_metrics_cover_the_installations_that_respond() {
    let (eu, _us, all) = shards().await;
    // It accepts connections and never answers.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent_url = format!("postgresql://awa@{}/shop", silent.local_addr().unwrap());
    let all = all.with("silent", &*silent_url, "awa").unwrap();
    let all = all.with("empty", &*eu.url, "not_migrated").unwrap();
    let site = Site::of(awa_page::router_for(&all, &without_login(Settings::default()))).await;
    for name in ["eu", "us"] {
        site.get(&format!("/on/{name}/metrics")).await.has(&["awa_db_up"]);
    }

    let (totals, metrics) = tokio::join!(site.get("/"), site.get("/metrics"));
    totals.has(&[
        "2 of 4 installations cannot be read",
        "No response within",
        "awa migrate",
        r#"Total</td><td class="n" data-l="Available">1,002<"#,
        r#"<b>mail</b></td><td class="n" data-l="Available">1,002<"#,
    ]);
    let metrics = metrics.has(&[
        "awa_db_up{installation=\"eu\"} 1\n",
        "awa_db_up{installation=\"silent\"} 0\n",
        "awa_db_up{installation=\"empty\"} 0\n",
        "awa_db_jobs{queue=\"mail\",state=\"available\",installation=\"us\"} 1000\n",
    ]);
    assert_eq!(metrics.body.matches("# TYPE awa_db_jobs ").count(), 1);
    let empty = site.get("/on/empty/queues").await.has(&["awa migrate", "../../on/eu/"]);
    assert_eq!((empty.status, site.get("/on/asia/queues").await.status), (503, 404));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_change_reaches_only_the_installation_in_its_path() {
    let (eu, us, all) = shards().await;
    let site = Site::of(awa_page::router_for(&all, &without_login(writable()))).await;
    site.get("/on/eu/jobs/1").await.has(&["declined", r#"href="../../../on/us/jobs""#]);
    site.get("/on/us/jobs/1").await.lacks(&["declined"]);
    site.get("/on/us").await.has(&["awa --on=us ", r#"href="us/page.css""#]);

    let found = site.get("/on/us/jobs/find?id=eu/1").await;
    assert!(found.head.contains("location: ../../eu/jobs/1\r"), "{found:?}");
    assert_eq!(site.get("/on/us/jobs/find?id=asia/1").await.status, 400);

    assert_eq!(site.post("/jobs/1/retry", "").await.status, 404);
    assert_eq!(site.post("/on/us/jobs/1/cancel", "").await.status, 303);
    let states = (eu.state(awa::JobId(1)).await, us.state(awa::JobId(1)).await);
    assert_eq!(states, (Some(JobState::Failed), Some(JobState::Cancelled)));
    assert_eq!(site.post("/on/eu/queues/pause?queue=mail", "reason=r").await.status, 303);
    assert!(us.client.pauses().await.unwrap().is_empty());
    site.get("/").await.has(&[r#"data-l="Paused on"><a href="./on/eu/queues">eu</a> </td>"#]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn one_sign_in_covers_all_installations() {
    let (_eu, _us, all) = shards().await;
    let settings = Settings { login: Login::Token("secret".to_owned()), ..Settings::default() };
    let site = Site::of(awa_page::router_for(&all, &settings)).await;
    let paths = ["/", "/metrics", "/on/eu", "/on/eu/metrics", "/on/us/jobs/1"];
    for path in paths {
        assert_eq!(site.get(path).await.lacks(&["mail", "on/us"]).status, 401, "{path}");
    }
    let signed_in = site.post("/on/us/sign-in", "token=secret&next=jobs%2F1").await;
    assert!(signed_in.head.contains("location: ./jobs/1"), "{signed_in:?}");
    let cookie = signed_in.head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    let cookie = format!("cookie: {}", cookie.split(';').next().unwrap());
    for path in paths {
        assert_eq!(site.send("GET", path, &[&cookie], "").await.status, 200, "{path}");
    }
    let retry = [&*cookie, &format!("origin: http://{}", site.0)];
    site.send("POST", "/on/eu/jobs/1/retry", &retry, "").await.has(&["read-only"]);
}
