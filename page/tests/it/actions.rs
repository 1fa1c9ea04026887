//! Actions on single jobs, queues and schedules.

use awa::{Job, JobState, NewSchedule, Until};
use awa_page::{Login, Settings};
use serde_json::json;

use crate::common::Bench;
use crate::common::forms::{HOUR, encoded, unescaped, writable};

const CHANGES: [&str; 12] = [
    "/jobs/1/retry-downstream",
    "/jobs/1/retry-from-step",
    "/jobs/1/retry-fresh",
    "/jobs/1/retry-forgetting",
    "/jobs/1/run",
    "/jobs/1/edit",
    "/jobs/change",
    "/queues/pause?queue=mail",
    "/queues/resume?queue=mail",
    "/schedules/pause?name=n",
    "/schedules/resume?name=n",
    "/schedules/run?name=n",
];

#[tokio::test(flavor = "multi_thread")]
async fn every_action_is_behind_the_guards() {
    let bench = Bench::new().await;
    bench.fail_once(vec![Job::new("k", &1)], "no").await;
    let (read_only, site) = (bench.page(Settings::default()).await, bench.page(writable()).await);
    let locked = bench.page(Settings { login: Login::Token("secret".into()), ..writable() }).await;
    for path in CHANGES {
        assert_eq!(
            read_only.post(path, "reason=r").await.has(&["read-only"]).status,
            403,
            "{path}"
        );
        assert_eq!(
            site.send("POST", path, &["origin: null"], "reason=r").await.status,
            403,
            "{path}"
        );
        assert_eq!(locked.post(path, "reason=r").await.status, 401, "{path}");
        site.get(path).await;
    }
    for path in ["/queues", "/jobs?state=retryable&queue=mail", "/jobs/1", "/schedules"] {
        read_only.get(path).await.lacks(&["method=\"post\"", "checkbox", "Pause…", "jobs/change"]);
    }
    assert!(bench.client.pauses().await.unwrap().is_empty());
    assert_eq!(bench.client.counts("mail").await.unwrap().retryable, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_are_paused_in_the_name_of_the_user() {
    let bench = Bench::new().await;
    let login = Login::Header { name: "X-User".to_owned(), token: None };
    let named = bench.page(Settings { login, ..writable() }).await;
    let (site, pause) = (bench.page(writable()).await, "/queues/pause?queue=mail");
    site.get("/queues").await.has(&[pause]);
    site.post(pause, "reason=typed&until=whenever").await.has(&[
        "role=\"alert\"",
        "\"typed\"",
        "\"whenever\"",
    ]);
    site.post(pause, "reason=typed&until=2020-01-01+00:00").await.has(&["role=\"alert\""]);
    site.post(pause, "reason=+").await.has(&["must not be empty"]);
    site.post("/queues/pause", "reason=no+queue").await.has(&["must not be empty"]);
    assert!(bench.client.pauses().await.unwrap().is_empty());

    let headers = [&*format!("origin: http://{}", named.0), "x-user: Zoë"];
    assert_eq!(
        named.send("POST", pause, &headers, "reason=outage&until=2h").await.location(),
        "/queues"
    );
    let stored = bench.client.pauses().await.unwrap().remove(0);
    assert_eq!((&*stored.by, &*stored.reason), ("Zoë", "outage"));
    assert_eq!(stored.until.unwrap().since(stored.paused_at).whole_secs() / 3_000, 2);
    site.post(pause, "reason=shorter&until=1h").await.has(&["Zoë (outage) lasts at least as long"]);
    site.post(pause, "reason=deploy&all=on").await;
    site.get("/queues").await.has(&["paused by dashboard", "resume?queue=mail", "resume?all=on"]);
    for resume in ["/queues/resume?queue=mail", "/queues/resume?all=on"] {
        assert_eq!(site.post(resume, "").await.location(), "/queues");
        assert_eq!(site.post(resume, "").await.has(&["lifted already"]).status, 409);
    }
    site.get("/queues").await.lacks(&["paused by"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_scheduled_and_retryable_jobs_are_run_now() {
    let bench = Bench::new().await;
    let retryable = bench.fail_once(vec![Job::new("k", &1)], "no").await[0];
    let job = || Job::new("k", &1).queue("mail");
    let parent = bench.client.track(job().run_in(HOUR)).await.unwrap();
    let dependent = bench.client.track(job().after([&parent])).await.unwrap().handle().id();
    let site = bench.page(writable()).await;
    for job in [retryable, parent.handle().id()] {
        site.get(&format!("/jobs/{job}")).await.has(&[" now…"]);
        let next = site.post(&format!("/jobs/{job}/run"), "").await.location();
        site.get(&next).await.has(&["k is available"]).lacks(&[" now…"]);
    }
    for job in [retryable, dependent] {
        assert_eq!(site.post(&format!("/jobs/{job}/run"), "").await.status, 409);
    }
    let ticked = format!("state=scheduled&job-{dependent}=on&do=run-now&until=0");
    site.get(&format!("/jobs/change?{ticked}")).await.has(&["No jobs would be"]).lacks(&["<form"]);
    assert_eq!(site.post("/jobs/change", &ticked).await.has(&["needs a plan"]).status, 400);
    assert_eq!(bench.state(dependent).await, Some(JobState::WaitingExternal));
}

#[tokio::test(flavor = "multi_thread")]
async fn edited_args_keep_the_job_and_are_never_lost() {
    let bench = Bench::new().await;
    let args = json!({ "to": "</textarea>\u{202e}é" });
    let keyed = || Job::new("k", &args).queue("mail").key("a").unique(Until::Done).max_attempts(1);
    let job = bench.fail_once(vec![keyed()], "no").await[0];
    let (site, edit) = (bench.page(writable()).await, format!("/jobs/{job}/edit"));
    let in_form = |page: crate::common::Answer| {
        let (_, text) = page.body.split_once("required>\n").unwrap();
        unescaped(text.split_once("</textarea>").unwrap().0)
    };
    let shown = in_form(site.get(&edit).await);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&shown).unwrap(), args);

    let submit = async |typed: &str| site.post(&edit, &format!("args={}", encoded(typed))).await;
    for (typed, why) in [("\n{\"to\": <é>,\n", "line 2 column 8"), ("\"\\u0000\"", "Not retried")]
    {
        assert_eq!(in_form(submit(&typed.replace('\n', "\r\n")).await.has(&[why])), typed);
    }
    let typed = r#"{"n": 123456789012345678901234567890}"#;
    let holder = bench.client.enqueue(keyed()).await.unwrap();
    assert_eq!(in_form(submit(typed).await.has(&["now holds its unique key"])), typed);
    bench.client.cancel(&[holder], HOUR).await.unwrap();
    site.get(&submit(typed).await.location()).await.has(&["k is available", "Unique key"]);
    assert_eq!(bench.client.load(job).await.unwrap().unwrap().args.unwrap(), typed);
    assert_eq!(bench.client.enqueue(keyed()).await.unwrap(), job);
    assert_eq!(in_form(submit("7").await.has(&["It is available"])), "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn args_that_are_not_shown_cannot_be_edited() {
    let bench = Bench::new().await;
    let token = "signal_7_9f86d081884c4d659a2feaa0c55ad015";
    let jobs =
        [("secret", "9f86".to_owned()), ("k", token.to_owned()), ("k", "9f86".repeat(20_000))];
    let jobs = jobs.map(|(kind, args)| Job::new(kind, &args).max_attempts(1));
    let site = bench.page(Settings { hidden_kinds: vec!["secret".to_owned()], ..writable() }).await;
    for job in bench.fail_once(jobs.to_vec(), "no").await {
        let edit = format!("/jobs/{job}/edit");
        for page in [site.get(&edit).await, site.post(&edit, "args=1").await] {
            assert_eq!(page.has(&["--args"]).lacks(&["9f86"]).status, 409);
        }
        assert_eq!(bench.state(job).await, Some(JobState::Failed));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn schedules_are_listed_paused_resumed_and_triggered() {
    let bench = Bench::new().await;
    for (name, kind) in [("a/b & c", "report"), ("private", "secret")] {
        let job = Job::new(kind, &format!("args of {kind}")).queue("mail");
        let schedule = NewSchedule::new("@yearly", "UTC", job).skip_overlap();
        bench.client.set_schedule(name, schedule).await.unwrap();
    }
    let hidden_kinds = vec!["secret".to_owned()];
    let read_only = bench.page(Settings { hidden_kinds, ..Settings::default() }).await;
    let list = read_only.get("/schedules").await.has(&["2 schedules", "@yearly", "args of report"]);
    list.lacks(&["args of secret", "<form"]);
    assert_eq!(read_only.get("/schedules?page=2").await.status, 404);

    let site = bench.page(writable()).await;
    let path = |action| format!("/schedules/{action}?name=a%2Fb%20%26%20c");
    let press = async |action| {
        site.get("/schedules").await.has(&[&path(action)]);
        site.get(&site.post(&path(action), "").await.location()).await
    };
    press("pause").await.has(&["2 schedules, 1 paused", "paused by dashboard"]);
    press("resume").await.lacks(&["paused"]);
    press("run").await.has(&["report is available"]);
    assert_eq!(site.post(&path("run"), "").await.has(&["was not changed"]).status, 409);
    assert_eq!(site.post("/schedules/pause?name=none", "").await.status, 409);

    let labels = ["failure hook alert", "while its key is held", "no worker declares it"];
    site.get("/schedules").await.lacks(&labels);
    let alert = Job::new("alert", &1).queue("mail");
    let job = Job::new("report", &1).queue("mail").key("a").on_failure(alert);
    bench.client.set_schedule("keyed", NewSchedule::new("@yearly", "UTC", job)).await.unwrap();
    let undeclare = "update S.schedules set worker_id = 1, declared_at = '2020-01-01', undeclared_at = '2020-01-01';
        insert into S.workers (worker_id, beat_at, process_id, host, version, queues, kinds, protocol, fires_schedules)
        values (2, now(), 2, 'host', '1', '{}', '{}', 1, true)";
    bench.execute(undeclare).await;
    // The first dashboard has cached the list.
    bench.page(writable()).await.get("/schedules").await.has(&labels);
}
