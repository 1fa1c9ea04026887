//! The views show limits, groups and why a job waits, and change limits and groups.

use std::time::Duration;

use awa::{Failure, Job, Limit, Limits, Rate, Worker};
use awa_page::Settings;
use serde_json::json;

use crate::common::forms::{HOUR, encoded, unescaped, writable};
use crate::common::wait::until;
use crate::common::{Bench, HOSTILE, WAIT_MAX};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_throttled_queue_shows_its_groups_and_needs_no_attention() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let limits = Limits::new().group_by_arg("tenant").each_group(Limit::running(2));
    client.set_limits("mail", limits.order_by_arg("tenant")).await.unwrap();
    client.pause_group("mail", HOSTILE, Duration::from_secs(3_600)).await.unwrap();
    let job = Job::new("k", &json!({ "tenant": HOSTILE })).queue("mail");
    let jobs = client.enqueue_many([job.clone(), job]).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1).maintenance(None);
    let worker = worker.fallback(|_| async { Ok::<_, Failure>(()) }).start().await.unwrap();
    until("the job is parked", async || client.wait_reason(jobs[1]).await.unwrap().is_some()).await;
    let age = "update tested_schema.deferred_jobs set due_at = due_at - interval '1 h'";
    bench.sql.batch_execute(age).await.unwrap();

    let site = bench.page(Settings::default()).await;
    let hidden_kinds = vec!["k".to_owned()];
    let hiding = bench.page(Settings { hidden_kinds, ..Settings::default() }).await;
    let queues = ["1 is held back by limits", "at most 2 running", "2 waiting, 0 running; paused"];
    let head = ["is paused and resumes"];
    for (path, parts) in
        [("/queues".to_owned(), &queues[..]), (format!("/jobs/{}", jobs[0]), &head)]
    {
        let body = site.get(&path).await.has(parts).has(&["“&lt;script&gt;alert(1)"]).body;
        assert!(!body.contains("<script>alert"), "{body}");
        let body = hiding.get(&path).await.has(parts).body;
        assert!(!body.contains("alert(1)"), "{body}");
    }
    let link = format!("jobs/{0}\">Job {0}</a> has the same ordering key", jobs[0]);
    site.get(&format!("/jobs/{}", jobs[1])).await.has(&[&link]);

    worker.shutdown(WAIT_MAX).await.unwrap();
    bench.page(Settings::default()).await.get("/queues").await.has(&["mail needs attention"]);
}

async fn stored(bench: &Bench) -> Option<Limits> {
    bench.client.limited_queues().await.unwrap().pop()?.limits
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn limits_are_set_edited_and_removed() {
    let bench = Bench::new().await;
    let (site, path) = (bench.page(writable()).await, "/queues/limits?queue=mail");
    site.get("/queue?name=mail").await.has(&["has no limits", "Set limits…"]);
    for (form, why) in [
        ("running=many", "whole number"),
        ("running=0", "Not saved"),
        ("rate=5&period=soon", "soon"),
        ("burst=3", "needs a rate"),
        ("group_running=3", "needs an argument"),
        ("", "no limit, group or ordering"),
    ] {
        let value = form.rsplit('=').next().unwrap();
        assert_eq!(
            site.post(path, form).await.has(&[why, &format!("value=\"{value}\"")]).status,
            409
        );
    }
    assert_eq!(site.post("/queues/limits?queue=other", "running=1").await.status, 409);
    assert_eq!(stored(&bench).await, None);

    let form = "rate=100&period=5m&group_by=account.id&group_by_nested=on&group_running=2";
    assert_eq!(site.post(path, form).await.location(), "/queue?name=mail");
    let limits = Limits::new().rate(Rate::new(100, HOUR / 12)).each_group(Limit::running(2));
    let limits = limits.group_by_path(&["account", "id"]);
    assert_eq!(stored(&bench).await.as_ref(), Some(&limits));
    site.get("/queue?name=mail").await.has(&["account.id", "2 running", "Edit limits…"]);

    // A form that was opened before another change replaces it only when it is sent again.
    let stale = site.get(path).await.has(&["value=\"5m\""]).form("Save limits");
    bench.client.set_limits("mail", limits.clone().running(9)).await.unwrap();
    let warned = site.post(path, &format!("{stale}&running=7")).await.has(&["changed meanwhile"]);
    assert_eq!(stored(&bench).await, Some(limits.running(9)));
    site.post(path, &format!("{}&running=7", warned.form("Save limits"))).await;
    assert_eq!(stored(&bench).await, Some(Limits::new().running(7)));

    let remove = "/queues/limits/remove?queue=mail";
    site.post(remove, "seen=at+most+5+running").await.has(&["changed meanwhile"]);
    let form = site.get("/queues/limits?queue=mail").await.form("Remove limits");
    for status in [303, 409] {
        assert_eq!(site.post(remove, &form).await.status, status);
        assert_eq!(stored(&bench).await, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_group_is_paused_limited_and_cancelled_on_its_own() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("mail", Limits::new().group_by_arg("tenant")).await.unwrap();
    let of = |tenant: &str| Job::new("k", &json!({ "tenant": tenant })).queue("mail");
    let other = client.enqueue(of("other")).await.unwrap();
    let site = bench.page(writable()).await;
    for name in [HOSTILE, "", "two\nlines & more"] {
        let path = |route: &str| format!("/groups{route}?queue=mail&group={}", encoded(name));
        let group = async || client.list_groups("mail", 9).await.unwrap().pop();
        for until in ["never", "2001-01-01"] {
            let form = format!("until={until}");
            site.post(&path("/pause"), &form).await.has(&["Not changed", until]);
        }
        // It has no jobs, which its own page says.
        assert!(site.post(&path("/pause"), "until=2h").await.location().starts_with("/groups?"));
        assert_eq!(site.post(&path("/limit"), "running=3").await.status, 303);
        let status = group().await.unwrap();
        assert_eq!((status.name.as_str(), status.limit), (name, Limit::running(3)));
        for view in ["/queue?name=mail", &path("")] {
            site.get(view).await.has(&["paused, resumes", ">Resume"]).lacks(&["<script>alert"]);
        }
        for status in [303, 409] {
            assert_eq!(site.post(&path("/resume"), "").await.status, status);
            assert_eq!(site.post(&path("/limit"), "running=").await.status, status);
        }
        assert!(group().await.is_none());

        client.enqueue_many([of(name), of(name).run_in(HOUR)]).await.unwrap();
        let form = site.get(&path("/cancel")).await.form("Cancel 2 jobs");
        let later = client.enqueue(of(name)).await.unwrap();
        assert_eq!(site.post(&path("/cancel"), "").await.status, 400);
        site.until(&site.post(&path("/cancel"), &form).await.location(), "Cancelled 2 jobs").await;
        for job in [other, later] {
            assert_eq!(bench.state(job).await, Some(awa::JobState::Available));
        }
    }
    site.post("/groups/pause?queue=mail", "").await.has(&["names no group"]);
    site.post("/groups/pause?queue=images&group=a", "").await.has(&["cannot be changed"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn every_paused_group_is_listed_but_only_named_and_changed_where_allowed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("mail", Limits::new().group_by_arg("tenant")).await.unwrap();
    let secret = "9f86d081884c4d659a2feaa0c55ad015";
    client.pause_group("mail", &format!("job_7_{secret}"), None).await.unwrap();
    let pauses =
        "select S.pause_group('mail', 'tenant-' || n), S.set_group_limit('mail', 'idle-' || n, 1)
                    from generate_series(1, 30) as n";
    bench.execute(pauses).await;
    let (view, resume) = ("/queue?name=mail", "/groups/resume?queue=mail&group=tenant-1");
    let body = bench.page(writable()).await.get(view).await.lacks(&[secret]).body;
    let count = |part| body.matches(part).count();
    assert_eq!([">paused<", ">Resume<", "<b>idle-"].map(count), [31, 30, 20]);

    let reading = bench.page(Settings::default()).await;
    reading.get(view).await.has(&["tenant-30"]).lacks(&["<form", "Edit limits"]);
    assert_eq!(reading.post(resume, "").await.status, 403);
    let hiding = bench.page(Settings { hidden_kinds: vec!["k".to_owned()], ..writable() }).await;
    hiding.get(view).await.has(&["(hidden)", "Edit limits"]).lacks(&["tenant-", "idle-"]);
    hiding.post(resume, "").await.has(&["hides the name"]);
    hiding.get("/groups/cancel?queue=mail&group=tenant-1").await.has(&["hides the name"]);
    let groups = client.list_groups("mail", 100).await.unwrap();
    assert_eq!(groups.iter().filter(|group| group.paused_until.is_some()).count(), 31);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_group_is_not_cancelled_once_its_name_means_other_jobs() {
    let bench = Bench::new().await;
    let (client, site) = (&bench.client, bench.page(writable()).await);
    client.set_limits("mail", Limits::new().group_by_arg("tenant")).await.unwrap();
    let job = |tenant, region| {
        awa::Job::new("k", &serde_json::json!({ "tenant": tenant, "region": region })).queue("mail")
    };
    client.enqueue_many([job("7", "x"), job("other", "7")]).await.unwrap();
    let cancel = "/groups/cancel?queue=mail&group=7";
    let form = site.get(cancel).await.has(&["depend on these"]).form("Cancel 1 job");
    client.set_limits("mail", Limits::new().group_by_arg("region")).await.unwrap();
    site.post(cancel, &form).await.has(&["groups have changed"]);
    assert_eq!(client.counts("mail").await.unwrap().available, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_halted_key_is_shown_and_resumed_once() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("mail", Limits::new().order_by_arg("url")).await.unwrap();
    client.pause_key("mail", None, HOSTILE).await.unwrap();
    let hiding = bench.page(Settings { hidden_kinds: vec!["k".to_owned()], ..writable() }).await;
    hiding.get("/queue?name=mail").await.has(&["Halted keys"]).lacks(&["alert(1)", "keys/resume"]);
    let guess = format!("/keys/resume?queue=mail&key={}", encoded(HOSTILE));
    assert!(hiding.post(&guess, "").await.body.contains("hides the name"));

    let site = bench.page(writable()).await;
    let resume = async || {
        let view = site
            .get("/queue?name=mail")
            .await
            .has(&["&lt;script&gt;alert(1)"])
            .lacks(&["<script>alert"]);
        let (_, rest) = view.body.split_once("keys/resume").unwrap();
        format!("/keys/resume{}", unescaped(rest.split('"').next().unwrap()))
    };
    let outdated = resume().await;
    client.resume_key("mail", None, HOSTILE).await.unwrap();
    client.pause_key("mail", None, HOSTILE).await.unwrap();
    assert!(site.post(&outdated, "").await.body.contains("halted again"));
    site.post(&resume().await, "").await;
    assert_eq!(client.halted_keys("mail", 9).await.unwrap(), []);
}
