//! The job view shows waits, steps, results, batches and dependencies, but no handle or token.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobState, Selection, Worker};
use awa_page::Settings;

use crate::common::forms::{HOUR, encoded, writable};
use crate::common::{Answer, Bench, HOSTILE, WAIT_MAX};

fn job(kind: &str) -> Job {
    Job::new(kind, &()).queue("mail")
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    match attempt.kind() {
        "order" => {
            let paid = attempt.signal(HOSTILE).await?;
            let link = format!("https://example.org/pay/{}", paid.token());
            attempt.step("link", || async { Ok::<_, Failure>(link) }).await?;
            paid.wait::<()>(Duration::from_secs(3 * 86_400)).await?;
            Ok(())
        }
        "bad" => Err(Failure::permanent("private error")),
        _ => Ok(attempt.set_result(HOSTILE)?),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_shows_its_workflow_without_secrets() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let good = client.track(job("good")).await.unwrap();
    let order = client.track(job("order").after([&good])).await.unwrap();
    let members = [job("good"), job("bad").on_failure(job("hook")), job("order")];
    let batch = client.batch(members).await.unwrap();
    let parents = [good.handle(), order.handle(), batch.handle()];
    let ship = client.track(job("ship").after(parents)).await.unwrap();

    let worker = Worker::new(client.clone()).queue("mail", 1).fallback(handle);
    let working = worker.start().await.unwrap();
    let over = |stats: &awa::WorkerStats| stats.completed == 3 && stats.snoozed == 2;
    tokio::time::timeout(WAIT_MAX, working.watch().wait_for(over)).await.unwrap().unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();

    let site = bench.page(Settings::default()).await;
    let (good, order, batch, ship) = (good.id(), order.id(), batch.handle().id(), ship.id());
    let views = [
        (format!("/jobs/{good}"), vec!["Result".to_owned(), format!("jobs/{ship}\"")]),
        (
            format!("/jobs/{order}"),
            vec!["is waiting for the signal “&lt;script".into(), format!("signal_{order}_…")],
        ),
        (format!("/jobs/{ship}"), vec![format!("for job {order}"), format!("batch {batch}")]),
        (format!("/jobs/{batch}"), vec!["3 members: 1 pending, 1 completed, 1 failed".into()]),
        ("/jobs?state=waiting_external".into(), vec![format!("jobs/{ship}\"")]),
        (
            "/workflows".into(),
            vec![format!("jobs/{batch}\""), "Held up by".into(), "1 failed".into()],
        ),
        ("/queues".into(), vec!["3 waiting".into()]),
        ("/ring".into(), vec!["waiting for a signal or job".into()]),
    ];
    let secrets = "select replace(secret::text, '-', '') from tested_schema.promises where secret is not null";
    let secrets = bench.sql.query(secrets, &[]).await.unwrap();
    for (path, parts) in views {
        let parts: Vec<_> = parts.iter().map(String::as_str).collect();
        let body = site.get(&path).await.has(&parts).body;
        assert!(!body.contains("<script>alert") && !body.contains("9999-12"), "{path}: {body}");
        assert!(!secrets.iter().any(|row| body.contains(row.get::<_, &str>(0))), "{path}: {body}");
    }

    let hidden_kinds = ["good", "bad", "order"].map(String::from).into();
    let hiding = bench.page(Settings { hidden_kinds, ..Settings::default() }).await;
    let hook = client.jobs(Selection::all().state(JobState::Completed)).list(1).await.unwrap();
    let hook = hook[0].as_ref().unwrap().row.job;
    for (job, text) in [(good, "alert(1)"), (order, "example.org"), (hook, "private error")] {
        site.get(&format!("/jobs/{job}")).await.has(&[text]);
        let body = hiding.get(&format!("/jobs/{job}")).await.body;
        assert!(!body.contains(text), "{body}");
    }
}

/// A `parent` spawns a job that fails, and fails with it.
async fn spawn(attempt: Attempt) -> Result<(), Failure> {
    if attempt.kind() != "parent" {
        return handle(attempt).await;
    }
    attempt.step(HOSTILE, || async { Ok::<_, Failure>(()) }).await?;
    let child = attempt.spawn_job::<()>("child", job("bad")).await?;
    attempt.step(&child.handle().to_string(), || async { Ok::<_, Failure>(()) }).await?;
    Ok(child.result().await?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_workflow_is_retried_downstream_from_a_step_or_fresh() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let parent = client.track(job("parent")).await.unwrap();
    let last = client.track(job("good").after([&parent])).await.unwrap().id();
    let (parent, site) = (parent.id(), bench.page(writable()).await);
    let fail = async || {
        awa::testing::drain(Worker::new(client.clone()).queue("mail", 1).fallback(spawn))
            .await
            .unwrap();
        assert_eq!(bench.state(last).await, Some(JobState::Cancelled));
    };
    let post =
        async |what: &str, form: &str| site.post(&format!("/jobs/{parent}/{what}"), form).await;
    let steps = async || client.workflow(parent).await.unwrap().steps.len();
    fail().await;
    let child = client.workflow(parent).await.unwrap().children[0].id;
    let secret = client.workflow(child).await.unwrap().own.unwrap().handle.unwrap().to_string();
    let (path, buttons) =
        (format!("/jobs/{parent}"), ["retry-downstream", "retry-from-step", "retry-fresh"]);
    let choices = format!("{path}/retry");
    site.get(&choices)
        .await
        .has(&buttons)
        .has(&["Retry 3 jobs", "stranded"])
        .lacks(&["<script>alert"]);
    site.get(&path)
        .await
        .has(&["Retry…"])
        .has(&[&format!("jobs/{child}\"")])
        .lacks(&["<script>alert", &secret]);
    site.get(&format!("/jobs/{child}")).await.has(&["Spawned by", &format!("jobs/{parent}\"")]);
    site.get(&format!("/jobs/{last}/retry"))
        .await
        .has(&["cancelled again", &choices[1..]])
        .lacks(&buttons[1..]);
    bench.page(Settings::default()).await.get(&path).await.lacks(&["Retry…"]);

    assert_eq!(post("retry-downstream", "").await.location(), path);
    for job in [child, parent, last] {
        assert!(!matches!(bench.state(job).await, Some(JobState::Failed | JobState::Cancelled)));
    }
    for what in buttons {
        assert_eq!(post(what, "step=child").await.status, 409, "{what}");
    }

    fail().await;
    let unknown = format!("step={}", encoded(&format!("{HOSTILE}?")));
    post("retry-from-step", &unknown).await.has(&["no step"]).lacks(&["<script>alert"]);
    assert_eq!(post("retry-from-step", "step=child").await.location(), path);
    assert_eq!((steps().await, bench.state(last).await), (1, Some(JobState::Cancelled)));
    site.get(&path).await.has(&["detached", "Retry…"]);
    site.get(&choices).await.has(&buttons[..1]).lacks(&buttons[1..]);

    fail().await;
    assert_eq!(post("retry-fresh", "downstream=on").await.location(), path);
    assert_eq!((steps().await, bench.state(child).await), (0, Some(JobState::Failed)));
    assert_ne!(bench.state(last).await, Some(JobState::Cancelled));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_forms_of_a_job_change_only_what_their_plans_show() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let site = bench.page(writable()).await;
    let fail = async || {
        let worker = Worker::new(client.clone()).queue("mail", 1).fallback(spawn);
        awa::testing::drain(worker).await.unwrap()
    };
    for (view, route, entry) in [
        ("retry", "retry-from-step", "step=child"),
        ("retry", "retry-fresh", ""),
        ("edit", "edit", "args=%22new%22"),
    ] {
        let parent = client.track(job("parent")).await.unwrap();
        fail().await;
        let path = format!("/jobs/{}", parent.id());
        let form = site.get(&format!("{path}/{view}")).await.form(route);
        let route = format!("{path}/{route}");
        let plan = site.post(&route, &format!("{form}&downstream=on&{entry}")).await;
        let confirmation = plan.lacks(&["<script>alert"]).form(">Retry ");

        let late = client.track(job("good").after([&parent])).await.unwrap().id();
        assert!(fail().await.iter().all(|row| row.job == late), "{route}");
        assert_eq!(site.post(&route, &confirmation).await.location(), path);
        let row = client.load(parent.id()).await.unwrap().unwrap();
        assert_eq!(row.state, JobState::Available);
        assert_eq!(row.args.unwrap().contains("new"), view == "edit");
        assert_eq!(bench.state(late).await, Some(JobState::Cancelled));

        fail().await;
        assert_eq!(site.post(&route, &confirmation).await.status, 409);
        assert_eq!(bench.state(parent.id()).await, Some(JobState::Failed));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_waiting_tree_shows_its_abandoned_child_and_is_cancelled_by_a_plan() {
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        let first = attempt.spawn_job::<()>("first", job("late").run_in(HOUR)).await?;
        attempt.wait_for("briefly", &first, Duration::ZERO).await?;
        Ok(attempt.spawn_job("second", job("late").run_in(HOUR)).await?.result().await?)
    }
    let bench = Bench::new().await;
    let site = bench.page(writable()).await;
    let root = bench.client.enqueue(job("order")).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(order);
    awa::testing::drain(worker).await.unwrap();
    site.get("/jobs?state=scheduled").await.has(&["Abandoned by"]);

    let view = site.get(&format!("/jobs/{root}")).await.has(&["no timeout"]).lacks(&["times out"]);
    let route = format!("/jobs/{root}/cancel-tree");
    let plan = site.post(&route, &view.form("cancel-tree")).await.has(&["<td>late</td>"]);
    assert_eq!(bench.state(root).await, Some(JobState::WaitingExternal));
    assert_eq!(site.post(&route, &plan.form("Cancel 3 jobs")).await.status, 303);
    assert_eq!(bench.client.counts("mail").await.unwrap().cancelled, 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_plan_that_only_withdraws_requests_can_be_confirmed() {
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        Ok(attempt.spawn_job("child", job("late").run_in(HOUR)).await?.result().await?)
    }
    let bench = Bench::new().await;
    let client = &bench.client;
    let site = bench.page(writable()).await;
    let root = client.enqueue(job("order")).await.unwrap();
    let worker = || Worker::new(client.clone()).queue("mail", 1).fallback(order);
    awa::testing::drain(worker()).await.unwrap();
    let child = client.tree(root).await.unwrap()[0].id;

    client.cancel(&[root], HOUR).await.unwrap();
    client.jobs(awa::Selection::ids([root])).retry().only_selected().await.unwrap();
    site.get(&format!("/jobs/{root}")).await.has(&["Retry…"]);
    site.get(&format!("/jobs/{child}")).await.has(&["Its cancellation is pending"]);
    let form = site.get(&format!("/jobs/{root}/retry")).await.form("Let 1 job continue");
    assert_eq!(site.post(&format!("/jobs/{root}/retry-downstream"), &form).await.status, 303);
    awa::testing::drain(worker()).await.unwrap();
    assert_eq!(bench.state(child).await, Some(JobState::Scheduled));

    let route = format!("/jobs/{root}/cancel-tree");
    assert_eq!(site.post(&route, "").await.status, 303);
    let request_retry = async || {
        let asked = vec![(root, awa_core::Asked::Retry)];
        client.run(awa_core::ask::AppendRequests { asked }).await.unwrap().unwrap();
    };
    request_retry().await;
    let form = site.post(&route, "review=on").await.form("Cancel 1 job");
    assert_eq!(site.post(&route, &form).await.status, 303);
    awa::testing::drain(worker()).await.unwrap();
    assert_eq!(bench.state(root).await, Some(JobState::Cancelled));

    request_retry().await;
    let site = bench.page(writable()).await;
    site.get(&format!("/jobs/{root}")).await.has(&["Its retry is pending"]);
    site.confirm(&site.choose(&format!("/jobs/{root}"), "Cancel…").await).await;
    awa::testing::drain(worker()).await.unwrap();
    assert_eq!(bench.state(root).await, Some(JobState::Cancelled));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_a_confirmed_plan_leaves_the_later_children_of_a_tree() {
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        Ok(attempt.spawn_job::<()>("child", job("late").run_in(HOUR)).await.map(drop)?)
    }
    let bench = Bench::new().await;
    let site = bench.page(writable()).await;
    let root = bench.client.enqueue(job("order")).await.unwrap();
    let route = format!("/jobs/{root}/cancel-tree");
    let confirmation = site.post(&route, "review=on").await.form("Cancel 1 job");
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(order);
    awa::testing::drain(worker).await.unwrap();
    site.post(&route, &confirmation).await.has(&["cancel the tree again"]);
    assert_eq!(site.post(&route, "").await.status, 303);
    assert_eq!(bench.client.counts("mail").await.unwrap().cancelled, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_failed_job_shows_its_stored_failure_and_its_running_descendants() {
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        let shipped = attempt.step(HOSTILE, async || Err::<(), _>(Failure::permanent("no"))).await;
        attempt.spawn_job::<()>("child", job("late").run_in(HOUR)).await?;
        Ok(shipped?)
    }
    let bench = Bench::new().await;
    let (client, site) = (&bench.client, bench.page(writable()).await);
    let id = client.enqueue(job("order")).await.unwrap();
    awa::testing::drain(Worker::new(client.clone()).queue("mail", 1).fallback(order))
        .await
        .unwrap();
    let (path, route) = (format!("/jobs/{id}"), format!("/jobs/{id}/retry-forgetting"));
    site.get(&path)
        .await
        .has(&["replay the stored failure", "will still run"])
        .lacks(&["<script>alert"]);
    site.get(&format!("{path}/retry")).await.has(&["retry-forgetting"]).lacks(&["<script>alert"]);
    assert_eq!(site.post(&route, "step=child").await.status, 409);
    assert_eq!(site.post(&route, &format!("step={}", encoded(HOSTILE))).await.location(), path);
    assert_eq!(client.stored_failures(&[id]).await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_failed_batch_is_retried_from_its_page() {
    let bench = Bench::new().await;
    let batch = bench.client.batch([job("good"), job("bad")]).on_success(job("good"));
    let path = format!("/jobs/{}", batch.await.unwrap().handle().id());
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
    let site = bench.page(writable()).await;
    site.get(&path).await.has(&["failed</h1>", "Retry…"]);
    site.get(&format!("{path}/retry")).await.has(&["Retry batch", "retry-downstream"]);
    assert_eq!(site.post(&format!("{path}/retry-downstream"), "").await.location(), path);
    site.get(&path).await.has(&["is being repaired", "1 pending"]).lacks(&["Retry…"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_is_paged_and_filtered() {
    let bench = Bench::new().await;
    bench.execute("select S.batch('[{\"queue\": \"mail\", \"kind\": \"k\"}]') from generate_series(1, 26)").await;
    let site = bench.page(Settings::default()).await;
    let rows = |page: &Answer| page.body.matches("<tr id=\"workflow-").count();
    let first = site.get("/workflows").await;
    let next = first.body.split("\">Next<").next().unwrap().rsplit("href=\".").next().unwrap();
    let second = site.get(next).await.lacks(&[">Next<"]);
    assert_eq!((rows(&first), rows(&second)), (25, 1));
    site.get("/workflows?state=failed").await.has(&["There are none."]);
    for invalid in ["state=lost", "after=17"] {
        assert_eq!(site.get(&format!("/workflows?{invalid}")).await.status, 400);
    }
}

/// An `owner` spawns a job, a batch and a detached job, none of which is due, and waits for a signal.
async fn own(attempt: Attempt) -> Result<(), Failure> {
    let late = || job("late").run_in(HOUR);
    attempt.spawn_job::<()>("attached", late()).await?;
    attempt.spawn_batch("batch", [late(), late()]).await?;
    attempt.spawn_job::<()>("detached", late()).detached().await?;
    let value: Option<u8> = attempt.signal("go").await?.wait(HOUR).await?;
    Err(Failure::permanent(format!("got {value:?}")))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_signal_is_sent_once_and_a_tree_is_cancelled() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let drain = async || {
        let worker = Worker::new(client.clone()).queue("mail", 1).fallback(own);
        awa::testing::drain(worker).await.unwrap()
    };
    let [failing, waiting] = client.enqueue_many([job("owner"), job("owner")]).await.unwrap()[..]
    else {
        unreachable!()
    };
    drain().await;
    let site = bench.page(writable()).await;
    let (view, signal) = (format!("/jobs/{failing}"), format!("/jobs/{failing}/signal?name=go"));
    let token =
        client.workflow(failing).await.unwrap().awaited.unwrap().handle.unwrap().to_string();
    site.get(&view).await.has(&["Send “go”", "cancel-tree", "<td>late</td>"]).lacks(&[&token]);
    site.get(&signal).await.has(&["Send signal"]).lacks(&[&token]);
    site.post(&signal, "value=%7Bnope").await.has(&["Not sent", "{nope"]);
    site.post(&format!("{signal}ne"), "value=7").await.has(&["no signal with this name"]);
    assert_eq!(bench.page(Settings::default()).await.post(&signal, "value=7").await.status, 403);
    assert_eq!(site.post(&signal, "value=7").await.location(), view);
    site.post(&signal, "value=8").await.has(&["already received"]);
    assert_eq!(drain().await[0].last_error.as_deref(), Some("got Some(7)"));

    // A failure cancels no children.
    for (root, state) in [(failing, JobState::Failed), (waiting, JobState::Cancelled)] {
        let cancel = format!("/jobs/{root}/cancel-tree");
        let pending = async || {
            drain().await;
            client.tree(root).await.unwrap().iter().filter(|it| it.outcome.is_none()).count()
        };
        assert_eq!(pending().await, 5);
        assert_eq!(site.post(&cancel, "").await.status, 303);
        assert_eq!((pending().await, bench.state(root).await), (1, Some(state)));
        site.post(&cancel, "").await.has(&["unless it is detached"]);
        assert_eq!(site.post(&cancel, "detached=on").await.status, 303);
        assert_eq!(pending().await, 0);
        site.get(&format!("/jobs/{root}")).await.lacks(&["cancel-tree", "Send “go”"]);
    }
    site.post(&format!("/jobs/{waiting}/signal?name=go"), "").await.has(&["has finished"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_cancelled_from_its_page() {
    let bench = Bench::new().await;
    let batch = bench.client.batch([job("good"), job("good")]).then(job("good")).await.unwrap();
    let (site, path) = (bench.page(writable()).await, format!("/jobs/{}", batch.handle().id()));
    let plan = site.choose(&path, "Cancel this batch…").await;
    plan.has(&["cancel-batch", "2 unfinished members", "<td>good</td>"]).lacks(&["skipped"]);
    let follow_up = batch.follow_up().unwrap().id();
    assert_eq!(site.post(&format!("/jobs/{follow_up}/cancel-batch"), "").await.status, 409);
    for status in [303, 409] {
        assert_eq!(site.post(&format!("{path}/cancel-batch"), "").await.status, status);
    }
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
    assert_eq!(batch.progress().await.unwrap().cancelled, 2);
    assert_eq!(bench.state(follow_up).await, Some(JobState::Cancelled));
    site.get(&path).await.has(&["was cancelled</h1>"]).lacks(&["cancel-batch"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pruned_dependant_is_discarded_from_its_page() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let parent = client.track(job("good")).await.unwrap();
    let dependant = client.track(job("good").after([&parent])).await.unwrap().id();
    client.cancel(&[parent.id()], HOUR).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
    client.rotate(awa_core::Ring::Queue).await.unwrap();
    client.prune_oldest(HOUR).await.unwrap();
    let site = bench.page(writable()).await;
    let path = format!("/jobs/{dependant}");
    site.get(&path).await.has(&["kept for a repair", "Discard…"]);
    for status in [303, 409] {
        assert_eq!(site.post(&format!("{path}/discard"), "").await.status, status);
    }
    site.get(&path).await.lacks(&["Discard…"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pruned_job_still_leads_to_its_outcome_and_its_parent() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let first = client.track(job("good")).await.unwrap();
    let last = client.track(job("good").after([&first])).await.unwrap().id();
    let worker = Worker::new(client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
    client.rotate(awa_core::Ring::Queue).await.unwrap();
    client.prune_oldest(HOUR).await.unwrap();
    let (site, path) = (bench.page(Settings::default()).await, format!("/jobs/{last}"));
    site.get("/workflows").await.has(&[&format!("jobs/{last}\"")]);
    let parent = format!("jobs/{}\"", first.id());
    assert_eq!(site.get(&path).await.has(&["outcome was", "alert(1)", &parent]).status, 404);
    let hidden_kinds = vec!["good".to_owned()];
    let hiding = bench.page(Settings { hidden_kinds, ..Settings::default() }).await;
    hiding.get(&path).await.has(&["outcome was"]).lacks(&["alert(1)"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_a_doubtful_child_gets_a_remark() {
    async fn ship(attempt: Attempt) -> Result<(), Failure> {
        match attempt.kind() {
            "lost" => return Err(Failure::unknown("no response")),
            "rejected" => return Err(Failure::permanent("no such address")),
            _ => {}
        }
        for kind in ["lost", "rejected"] {
            let child = attempt.spawn_job::<()>(kind, job(kind).max_attempts(1)).await?;
            drop(child.try_result().await?);
        }
        Ok(())
    }
    let bench = Bench::new().await;
    let parent = bench.client.enqueue(job("parent")).await.unwrap();
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(ship);
    awa::testing::drain(worker).await.unwrap();
    let body = bench.page(Settings::default()).await.get(&format!("/jobs/{parent}")).await.body;
    let remark = "Unknown outcome: it may have had its effect.";
    let rows = Vec::from_iter(body.split("<tr").filter(|row| row.contains(remark)));
    assert!(matches!(rows[..], [row] if row.contains("lost result")), "{body}");
}
