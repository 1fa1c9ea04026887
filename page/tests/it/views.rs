//! Each page on a real server, as a browser without script gets it, by a role that may only read.

use awa::{Attempt, Job, JobState, Problem, Selection, Worker};
use awa_page::Settings;
use axum::Router;
use tokio::io::AsyncBufReadExt as _;

use crate::common::forms::{PRIMARY, unescaped};
use crate::common::wait::{pause, soon, until};
use crate::common::{Answer, Bench, HOSTILE, Site, WAIT_MAX, without_login};

/// A reader's rights suffice for all pages, and no name or error gets into them as HTML.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn each_page_tells_what_is_stored() {
    let bench = Bench::new().await;
    let failed = bench.fail(HOSTILE, HOSTILE).await;
    bench.client.pause(Some("images"), HOSTILE, HOSTILE, None).await.unwrap();
    bench
        .client
        .enqueue_many(vec![Job::new(HOSTILE, HOSTILE).queue("images"); 1_234])
        .await
        .unwrap();
    let late = "update S.ready_entries set run_at = run_at - interval '1 hour'";
    bench.sql.batch_execute(&late.replace("S.", &format!("{}.", bench.schema))).await.unwrap();
    let site = bench.page(Settings { place: HOSTILE.to_owned(), ..Settings::default() }).await;
    let escaped = "&lt;script&gt;alert(1)&lt;/script&gt;";
    let job = format!("/jobs/{failed}");
    let kind = "/jobs?kind=%3Cscript%3Ealert(1)%3C/script%3E%22%27%26amp;&state=available";
    for (path, parts) in [
        (
            "/",
            &[
                "in queue &quot;images&quot; has been waiting",
                "because the queue is paused by",
                "awa --schema=",
            ][..],
        ),
        (
            "/queues",
            &[
                "2 queues are keeping up, 1 is paused",
                "1,234",
                "/jobs?state=failed&amp;queue=mail",
                "read-only",
            ],
        ),
        ("/jobs", &["1 failed job</h1>", &failed.to_string(), "of 25"]),
        (
            "/jobs?state=available&queue=images",
            &["1,234 available jobs in images", "Older", "before="],
        ),
        (kind, &["50 or more available jobs of kind"]),
        (&job, &["failed after 1 attempt", "It can be retried for", "2 d 23 h", "ada@example.org"]),
        ("/workers", &["No workers are running"]),
        ("/ring", &["slots are free", "Jobs by state", "1,235"]),
    ] {
        let page = site.get(path).await.has(parts).has(&[escaped]);
        assert_eq!(page.status, 200, "{path}");
        assert!(!page.body.contains("<script>"), "{path}: {}", page.body);
        assert!(
            page.head.contains("default-src 'none'") && page.head.contains("no-store"),
            "{path}: {}",
            page.head
        );
    }
}

/// Requests for what isn't there say so, and none of them is a fault of the database.
#[tokio::test(flavor = "multi_thread")]
async fn wrong_addresses_are_explained() {
    let site = Bench::new().await.page(Settings::default()).await;
    for (path, status, told) in [
        ("/jobs?state=lost", 400, "Unknown job state &quot;lost&quot;."),
        ("/jobs?before=x", 400, "is not a job id"),
        ("/jobs?from=noon", 400, "is not a valid time"),
        ("/jobs?since=1h", 400, "from and to"),
        ("/jobs?key=7", 400, "Specify the kind"),
        ("/jobs?queue=none", 400, "none"),
        ("/jobs/7", 404, "Job 7 not found"),
        ("/nothing", 404, "Page not found"),
    ] {
        assert_eq!(site.get(path).await.has(&[told]).status, status, "{path}");
    }
}

/// An open page gets what has changed, and no more than the page itself shows.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_open_page_is_kept_up_to_date() {
    let bench = Bench::new().await;
    let site = bench.page(Settings::default()).await;
    let open =
        async || site.open("GET", "/queues", &["accept: text/event-stream"], "").await.lines();
    let mut events = open().await;
    let mut next = async |part: &str| {
        let found = async {
            loop {
                match events.next_line().await.unwrap() {
                    Some(line) if line.contains(part) => break,
                    Some(_) => {}
                    // Streams end by themselves, so that they don't keep a service from stopping.
                    None => events = open().await,
                }
            }
        };
        tokio::time::timeout(WAIT_MAX, found).await.unwrap();
    };
    next("All 3 queues are keeping up").await;
    bench.client.enqueue_many(vec![Job::new("k", &1).queue("mail"); 4_321]).await.unwrap();
    next("4,321").await;
    next("2 queues are keeping up, 1 has no workers").await;
}

/// A stream ends by itself. That of a search ends with its result, which isn't kept up to date.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn streams_end() {
    let site = Bench::new().await.page(Settings::default()).await;
    let stream = ["accept: text/event-stream"];
    site.send("GET", "/queues", &stream, "").await.has(&["data:", "All 3 queues are keeping up"]);
    site.get("/jobs").await.has(&["data-live"]);
    let search = site.send("GET", "/jobs?error=refused", &stream, "").await;
    assert!(!search.has(&["No matching jobs."]).body.contains("data-live"));
}

/// A search that can't end in its time says how far it has looked, and goes on from there.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_search_goes_on_where_it_stopped() {
    let bench = Bench::new().await;
    bench.fail("k", "a needle").await;
    let site = bench.page(Settings::default()).await;
    let stopped = bench.while_slow(site.get("/jobs?error=needle")).await;
    assert_eq!(
        stopped
            .has(&["Searched down to job 1002 so far", "error=needle&amp;before=1002", "data-live"])
            .status,
        202
    );
    assert_eq!(site.get("/jobs?error=needle&before=1002").await.has(&["a needle"]).status, 200);
}

/// A browser gets the bar at the top while the database doesn't answer, and the rest when it does.
#[tokio::test(flavor = "multi_thread")]
async fn a_slow_page_begins_before_it_is_ready() {
    let bench = Bench::new().await;
    let site = bench.page(Settings::default()).await;
    bench.sql.batch_execute(&format!("begin; lock table {}.workers", bench.schema)).await.unwrap();
    let mut lines = site.open("GET", "/workers", &["accept: text/html"], "").await.lines();
    let read = async {
        while !lines.next_line().await.unwrap().unwrap().ends_with("</header>") {}
        bench.sql.batch_execute("rollback").await.unwrap();
        while !lines.next_line().await.unwrap().unwrap().contains("No workers are running") {}
    };
    tokio::time::timeout(WAIT_MAX, read).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_slow_plan_shows_its_progress() {
    let bench = Bench::new().await;
    bench.client.enqueue(awa::Job::new("k", &()).queue("mail")).await.unwrap();
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    bench.sql.batch_execute(&format!("begin; lock table {}.needs", bench.schema)).await.unwrap();
    let mut lines = site
        .open("GET", "/jobs/change?state=available&do=cancel", &["accept: text/html"], "")
        .await
        .lines();
    let read = async {
        while !lines.next_line().await.unwrap().unwrap().contains("Selected 1 job…") {}
        bench.sql.batch_execute("rollback").await.unwrap();
        while !lines.next_line().await.unwrap().unwrap().contains("Cancel 1 job") {}
    };
    tokio::time::timeout(WAIT_MAX, read).await.unwrap();
}

/// Lists take times and keys, and the change of a list's failures keeps to its times.
#[tokio::test(flavor = "multi_thread")]
async fn jobs_are_found_by_time_and_key() {
    let bench = Bench::new().await;
    let ids = [bench.fail("k", "early").await, bench.fail("k", "late").await];
    for (job, hour) in ids.into_iter().zip([1, 3]) {
        let set = format!("set finalized_at = '2020-01-01 0{hour}:00Z' where job_id = {job}");
        bench
            .sql
            .batch_execute(&format!("update {}.done_entries {set}", bench.schema))
            .await
            .unwrap();
    }
    for key in ["order-17", "order-18"] {
        bench.client.enqueue(Job::new("k", &1).queue("mail").key(key)).await.unwrap();
    }
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    site.get("/jobs?state=available&kind=k&key=order-17")
        .await
        .has(&["1 available job of kind k with this key"]);
    let (from, to) = ("from=2020-01-01T02%3A00", "to=2020-01-01T02%3A00");
    site.get(&format!("/jobs?{to}")).await.has(&["1 failed job up to", ">early<"]);
    site.get(&format!("/jobs?{from}")).await.has(&[
        "1 failed job from",
        ">late<",
        &format!("change?state=failed&amp;{from}"),
    ]);
    counted(site, to, "Retry 1 job?").await;
    let discard = format!("{from}&do=discard");
    let plan = counted(site, &discard, r#"name="from" value="2020-01-01T02:00""#).await;
    site.confirm(&plan).await.has(&["Discarded 1 job"]);
    site.get("/jobs").await.has(&["1 failed job</h1>", ">early<"]);
}

/// A running job is shown with its own worker, which can be told to cancel it, and with the slot that it holds.
#[tokio::test(flavor = "multi_thread")]
async fn running_jobs_are_shown_with_their_worker_and_slot() {
    let bench = Bench::new().await;
    let job = bench.client.enqueue(Job::new("k", &1).queue("mail")).await.unwrap();
    let start = async |queue| {
        let worker = Worker::new(bench.client.clone()).queue(queue, 1).maintenance(None);
        let worker = worker.fallback(|attempt: Attempt| async move {
            attempt.cancelled().await;
            Err(awa::Failure::permanent("cancelled"))
        });
        worker.start().await.unwrap()
    };
    let workers = [start("mail").await, start("images").await];
    let mut stats = workers[0].watch();
    tokio::time::timeout(WAIT_MAX, stats.wait_for(|stats| stats.claimed == 1))
        .await
        .unwrap()
        .unwrap();
    bench.client.rotate(awa::engine::Ring::Queue).await.unwrap();
    let earlier = "queue_ring_slots set opened_at = opened_at - interval '1 h' where slot = 0";
    bench.sql.batch_execute(&format!("update {}.{earlier}", bench.schema)).await.unwrap();
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    site.get("/ring")
        .await
        .has(&[&format!("job {job}</a>, running for"), "would be full in about 1"]);
    let cancel = format!("/jobs/change?job={job}&amp;do=cancel");
    let page = site.get("/workers").await.has(&[&cancel]);
    assert_eq!(page.body.matches(" is running 1 job").count(), 1);
    let process = format!(", process {}</a>", std::process::id());
    site.get(&format!("/jobs/{job}")).await.has(&["<dt>Worker", &process]).lacks(&["Unique key"]);
    site.confirm(&site.choose("/workers", "Cancel…").await).await;
    assert!(!site.get("/workers").await.body.contains(&cancel));
    site.get(&format!("/jobs/{job}")).await.has(&["Attempt 1 ", "<small>after ", "s</small>"]);
    for worker in workers {
        worker.shutdown(WAIT_MAX).await.unwrap();
    }
}

/// A service mounts the page under any path.
#[tokio::test(flavor = "multi_thread")]
async fn links_lead_on_where_the_page_is_mounted() {
    let bench = Bench::new().await;
    let page = awa_page::router(bench.reader.clone(), without_login(Settings::default()));
    let site = Site::of(Router::new().nest("/ops/awa", page)).await;
    site.get("/ops/awa").await.has(&[r#"href="awa/queues""#, r#"href="awa/page.css""#]);
    site.get("/ops/awa/queues").await.has(&[
        r#"href="./ring""#,
        r#"href="./now""#,
        "All 3 queues are keeping up",
    ]);
    assert_eq!(site.get("/ops/awa/now").await.status, 200);
    site.get("/ops/awa/jobs/1").await.has(&[r#"href="../ring""#]);
}

/// Jobs can be changed only where that is allowed, and the page tells what came of it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn jobs_are_changed_only_where_that_is_allowed() {
    let bench = Bench::new().await;
    let failed = bench.fail("k", "no").await;
    let state = async || bench.client.load(failed).await.unwrap().map(|row| row.state);
    let paths = ["retry", "cancel", "discard"].map(|what| format!("/jobs/{failed}/{what}"));
    let read_only = bench.page(Settings::default()).await;
    assert!(!read_only.get(&format!("/jobs/{failed}")).await.body.contains("<form"));
    for path in &paths {
        assert_eq!(
            read_only.post(path, "").await.has(&["read-only, so nothing was changed"]).status,
            403
        );
    }
    assert_eq!(state().await, Some(JobState::Failed));

    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    site.get(&format!("/jobs/{failed}")).await.has(&["Retry…", "Discard…"]);
    let retried = site.post(&paths[0], "").await;
    assert!(
        retried.status == 303 && retried.head.contains(&format!("location: ../../jobs/{failed}")),
        "{retried:?}"
    );
    assert_eq!(state().await, Some(JobState::Available));
    assert_eq!(site.post(&paths[0], "").await.has(&["was not changed"]).status, 409);
    assert_eq!(site.post(&paths[2], "").await.has(&["was not changed"]).status, 409);
    assert_eq!(site.post(&paths[1], "").await.status, 303);
    assert_eq!(state().await, Some(JobState::Cancelled));
    assert_eq!(site.post(&paths[2], "").await.status, 303);
    assert_eq!(state().await, None);
}

/// The plan that changes the failures of a filter, once this many have failed some seconds ago: newer ones are left out.
async fn counted(site: Site, filter: &str, told: &str) -> Answer {
    let counted = async {
        loop {
            let preview = site.get(&format!("/jobs/change?{filter}")).await;
            if preview.body.contains(told) {
                break preview;
            }
            assert!(preview.body.contains("This applies to"), "{preview:?}");
            pause().await;
        }
    };
    soon(told, counted).await
}

/// An error of several lines matches, though forms write line ends in two characters, and no more jobs are changed than were counted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn as_many_failures_are_discarded_as_were_counted() {
    let bench = Bench::new().await;
    for _ in 0..2 {
        bench.fail("k", "first\nsecond").await;
    }
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    let plan = counted(site, "error=first%0Asecond&do=discard", "Discard 2 jobs?").await;
    let form = plan.form(PRIMARY).replace("%0A", "%0D%0A");
    let later = bench.fail("k", "first\nsecond").await;
    site.post("/jobs/change", "error=first&do=discard").await.has(&["Nothing was changed"]);
    site.until(&site.post("/jobs/change", &form).await.location(), "Discarded 2 jobs").await;
    assert_eq!(bench.state(later).await, Some(JobState::Failed));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_retry_button_of_a_group_takes_no_other_group() {
    let bench = Bench::new().await;
    for error in ["batch 5 had timeouts", "batch 6 had timeouts", "batch 7 was declined", "batch 8"]
    {
        bench.fail("k", error).await;
    }
    bench.settle().await;
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    let groups = site.get("/failures").await.has(&["batch …</code>"]);
    let mut plans = Vec::new();
    for rest in groups.body.split("jobs/change").skip(1) {
        let (query, _) = rest.split_once('"').unwrap();
        plans.push(site.follow(&format!("/jobs/change{}", unescaped(query))).await);
    }
    let [timeouts, others @ ..] = <[_; 3]>::try_from(plans).unwrap();
    timeouts.has(&["Retry 2 jobs?"]);
    for plan in others {
        plan.has(&["Retry 1 job?"]);
    }
}

/// A group of failures is changed as a whole, and no job that failed after it was counted. Each job is accounted for.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn failures_are_retried_as_they_were_counted() {
    let bench = Bench::new().await;
    let ids = [
        bench.fail("k", "row 7: connection refused").await,
        bench.fail("k", "row 12: connection refused").await,
    ];
    let other = bench.fail("k", "no such file").await;
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    site.get("/failures").await.has(&[
        "3 failed jobs can be retried",
        "row …: connection refused",
        "no such file",
    ]);
    let filter = "kind=k&error=%3A+connection+refused";
    let plan = counted(site, filter, "Retry 2 jobs?").await;
    let later = bench.fail("k", "row 9: connection refused").await;
    site.confirm(&plan).await.has(&["Retried 2 jobs"]).lacks(&["Skipped"]);
    let state = async |job| bench.client.load(job).await.unwrap().map(|row| row.state);
    for (job, expected) in [
        (ids[0], JobState::Available),
        (ids[1], JobState::Available),
        (other, JobState::Failed),
        (later, JobState::Failed),
    ] {
        assert_eq!(state(job).await, Some(expected), "{job}");
    }
    let plan = counted(site, "error=refused&do=discard", "Discard 1 job?").await;
    site.confirm(&plan).await.has(&["Discarded 1 job"]);
    assert_eq!((state(later).await, state(other).await), (None, Some(JobState::Failed)));
}

#[tokio::test(flavor = "multi_thread")]
async fn args_are_hidden_by_kind() {
    let bench = Bench::new().await;
    let quoted = "no such card: 4111 of ada";
    let ids = [bench.fail("secret", quoted).await, bench.fail("open", quoted).await];
    let site = bench
        .page(Settings { hidden_kinds: vec!["secret".to_owned()], ..Settings::default() })
        .await;
    let pages = [
        site.get(&format!("/jobs/{}", ids[0])).await,
        site.get(&format!("/jobs/{}", ids[1])).await,
    ];
    assert_eq!(pages.map(|page| page.body.contains("ada@example.org")), [false, true]);
    // Errors may quote args, so they are hidden, too, wherever they are shown or searched for.
    let secret = format!("/jobs/{}", ids[0]);
    for path in [&secret, "/jobs?kind=secret", "/jobs?kind=open", "/jobs", "/failures", "/"] {
        let page = site.get(path).await;
        let shown = page.body.matches("such card").count();
        assert_eq!(shown > 0, !["/", "/jobs?kind=secret", &secret].contains(&path), "{path}");
        assert!(!page.body.contains("kind=secret&amp;error="), "{path}");
    }
    for path in ["/jobs?error=card", "/jobs?kind=secret&error=card"] {
        assert_eq!(site.get(path).await.has(&["Errors"]).status, 400, "{path}");
    }
    site.get("/jobs?kind=open&error=card").await.has(&["such card"]);
}

/// The reason why a job of a hidden kind could not run quotes its args, so the first page leaves it out.
#[tokio::test(flavor = "multi_thread")]
async fn reasons_of_hidden_kinds_are_left_out() {
    let bench = Bench::new().await;
    let worker = Worker::new(bench.client.clone()).queue("mail", 2).maintenance(None);
    let worker = worker
        .handler_of("secret", |_: Attempt, _: u32| async { Ok(()) })
        .handler_of("open", |_: Attempt, _: u32| async { Ok(()) });
    let working = worker.start().await.unwrap();
    for kind in ["secret", "open"] {
        bench
            .client
            .enqueue(Job::new(kind, &format!("card of {kind}")).queue("mail"))
            .await
            .unwrap();
    }
    until("both unknown kinds are found", async || {
        let all = bench.client.diagnose().await.unwrap();
        all.iter().filter(|finding| finding.problem == Problem::UnknownKind).count() == 2
    })
    .await;
    working.shutdown(WAIT_MAX).await.unwrap();
    let hidden_kinds = vec!["secret".to_owned()];
    let site = bench.page(Settings { hidden_kinds, ..Settings::default() }).await;
    let page = site.get("/").await.has(&["card of open", "of kind &quot;secret&quot;"]);
    assert!(!page.body.contains("card of secret"), "{}", page.body);
}

/// A page says why it can't tell anything, and doesn't show old numbers as new ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_without_answer_is_reported() {
    let bench = Bench::new().await;
    let site = bench.page(Settings::default()).await;
    bench.sql.batch_execute(&format!("drop schema {} cascade", bench.schema)).await.unwrap();
    for path in ["/", "/queues", "/jobs", "/jobs/1", "/ring"] {
        assert_eq!(site.get(path).await.has(&["The database query failed"]).status, 503, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_restored_job_was_enqueued_once() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = || Job::new("k", &()).queue("mail");
    let parent = client.track(job()).await.unwrap();
    client.track(job().after([&parent])).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1);
    let worker = worker.fallback(|_| async { Err(awa::Failure::permanent("broken")) });
    awa::testing::drain(worker).await.unwrap();
    client.rotate(awa::engine::Ring::Queue).await.unwrap();
    client.prune_oldest(std::time::Duration::from_secs(3_600)).await.unwrap();
    client.jobs(Selection::ids([parent.id()])).retry_downstream().await.unwrap();
    let site = bench.page(Settings::default()).await;
    site.get("/ring").await.has(&["not discarded</dt><dd>2<", "restored after a prune</dt><dd>1<"]);
}
