//! A confirmation changes only previewed jobs, and abandoned children only on request.

use awa::{Attempt, Failure, Job, JobId, JobState, Limits, Selection, Worker};
use awa_page::Settings;
use serde_json::json;

use crate::common::forms::{HOUR, writable};
use crate::common::{Answer, Bench, HOSTILE, Site};

const CHANGE: &str = "/jobs/change";

fn job(kind: &str) -> Job {
    Job::new(kind, &json!({ "tenant": "acme" })).queue("mail")
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    let down = || Err::<(), _>(Failure::permanent("the courier is down"));
    match attempt.kind() {
        "checkout" => {
            _ = attempt.spawn_job::<()>("label", job("label")).await?.try_result().await?;
        }
        "wholesale" => {
            _ = attempt.spawn_batch("labels", [job("label")]).await?.try_result().await?;
        }
        "label" => {
            let printed = attempt.step("print", async || down()).await;
            attempt.step("apologise", async || Ok::<_, Failure>(())).await?;
            printed?;
        }
        "receipt" => return Err(Failure::retry_after("SMTP 421", HOUR)),
        _ => down()?,
    }
    Ok(attempt.step("refund", async || Ok::<_, Failure>(())).await?)
}

async fn work(bench: &Bench) {
    let worker = Worker::new(bench.client.clone()).queue("mail", 100).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
}

async fn confirm(site: Site, path: &str, form: &str) -> Answer {
    site.finished(&site.post(path, form).await.location()).await
}

async fn renewed(site: Site, path: &str, form: &str) -> Answer {
    let page = site.post(path, form).await;
    assert_eq!(page.status, 409, "{page:?}");
    page.has(&["Review the new plan"])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_confirmation_spares_older_jobs_that_begin_to_match() {
    let bench = Bench::new().await;
    let receipt = bench.client.enqueue(job("receipt").run_in(HOUR)).await.unwrap();
    let letters = bench.fail_once(vec![job("letter"), job("letter")], "SMTP 421").await;
    let site = bench.page(writable()).await;
    let replica = bench.page(writable()).await;
    let form = site.get("/jobs/change?state=retryable&do=cancel").await.form("Cancel 2 jobs");
    bench.client.jobs(Selection::ids([receipt])).reschedule(None).await.unwrap();
    work(&bench).await;
    bench.client.jobs(Selection::ids([letters[1]])).reschedule(None).await.unwrap();

    // As many jobs match as before.
    renewed(replica, CHANGE, &form).await.has(&["Cancel 2 jobs"]);
    confirm(site, CHANGE, &form).await.has(&["Cancelled 1 job"]);
    let next = renewed(site, CHANGE, &form).await.form("Cancel 1 job");
    assert_eq!(bench.state(receipt).await, Some(JobState::Retryable));
    assert_eq!(bench.state(letters[0]).await, Some(JobState::Cancelled));
    assert_eq!(bench.state(letters[1]).await, Some(JobState::Available));

    confirm(replica, CHANGE, &next).await.has(&["Cancelled 1 job"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_that_fails_again_needs_a_new_plan() {
    let bench = Bench::new().await;
    let id = bench.fail("k", "no").await;
    let sites = [bench.page(writable()).await, bench.page(writable()).await];
    let form = sites[0].get(&format!("/jobs/{id}/retry")).await.form("Retry 1 job");
    let route = format!("/jobs/{id}/retry-downstream");
    confirm(sites[0], &route, &form).await.has(&["k is available"]);
    work(&bench).await;
    for site in sites {
        renewed(site, &route, &form).await.has(&["Retry 1 job"]);
    }
    assert_eq!(bench.state(id).await, Some(JobState::Failed));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn ticked_rows_and_groups_are_confirmed_as_they_were_planned() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("mail", Limits::new().group_by_arg("tenant")).await.unwrap();
    let ids = client.enqueue_many([(); 2].map(|()| job("k").run_in(HOUR))).await.unwrap();
    let site = bench.page(writable()).await;
    let list = site.get("/jobs?state=scheduled&queue=mail").await.form("Selected jobs");
    let ticked = format!("{CHANGE}?{list}&do=cancel&job-{}=on", ids[0]);
    let form = site.get(&ticked).await.form("Cancel 1 job");
    client.jobs(Selection::ids([ids[0]])).move_to(Some("images"), None).await.unwrap();
    confirm(site, CHANGE, &form).await.has(&["No jobs were cancelled"]);
    site.get(&ticked).await.has(&["No jobs would be cancelled", "leaves out 1 job"]);

    let group = "/groups/cancel?queue=mail&group=acme";
    let form = site.get(group).await.form("Cancel 1 job");
    client.jobs(Selection::ids([ids[0]])).move_to(Some("mail"), None).await.unwrap();
    confirm(site, group, &form).await.has(&["Cancelled 1 job"]);
    renewed(site, group, &form).await;
    assert_eq!(bench.state(ids[0]).await, Some(JobState::Scheduled));
}

/// Runs a workflow that refunds its order, and returns its child.
async fn refunded(bench: &Bench, kind: &str) -> JobId {
    let order = bench.client.track(job(kind)).await.unwrap().id();
    work(bench).await;
    assert_eq!(bench.state(order).await, Some(JobState::Completed));
    bench.client.workflow(order).await.unwrap().children[0].id
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_abandoned_child_is_marked_and_retried_only_on_request() {
    let bench = Bench::new().await;
    let label = refunded(&bench, "checkout").await;
    let other = bench.fail("k", "no").await;
    let site = bench.page(writable()).await;
    let ticked = format!("state=failed&selected=on&job-{label}=on&job-{other}=on");
    site.change(&ticked, "Retry 1 job").await.has(&["may have compensated: <b>1<"]);
    site.get(&format!("{CHANGE}?{ticked}&do=retry")).await.has(&["No jobs would be retried"]);

    let view = format!("/jobs/{label}");
    let reader = bench.page(Settings::default()).await;
    for path in ["/jobs", "/jobs/find?q=kind:label", &view] {
        reader.finished(path).await.has(&["Abandoned by"]);
    }
    let option = "type=\"checkbox\" name=\"abandoned\"";
    site.get(&format!("{view}/retry")).await.has(&[option]).lacks(&["method=\"post\""]);
    let form = site.get(&format!("{view}/edit")).await.form("Retry with") + "&args=1&step=print";
    for route in
        ["edit", "retry", "retry-downstream", "retry-fresh", "retry-from-step", "retry-forgetting"]
    {
        for form in [&form, &form.replace("review=on", "")] {
            site.post(&format!("{view}/{route}"), form).await.has(&["workflow has continued"]);
        }
    }
    assert_eq!(bench.state(label).await, Some(JobState::Failed));

    let included = site.get(&format!("{CHANGE}?{ticked}")).await.form(option) + "&abandoned=on";
    site.change(&included, "Retry 1 job").await.has(&["Retried although"]);
    work(&bench).await;
    let planned = site.get(&format!("{view}/retry?abandoned=on")).await.form("Retry 1 job");
    // A script that names the job sends no fields.
    for form in [&planned, ""] {
        confirm(site, &format!("{view}/retry-downstream"), form).await.has(&["label is available"]);
        work(&bench).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_abandoned_batch_is_retried_only_on_request() {
    let bench = Bench::new().await;
    let batch = refunded(&bench, "wholesale").await;
    let site = bench.page(writable()).await;
    site.get("/jobs").await.has(&["Abandoned by"]);
    let retry = format!("/jobs/{batch}/retry");
    site.get(&retry).await.lacks(&["method=\"post\""]).has(&["include-abandoned"]);
    site.get(&format!("{retry}?abandoned=on")).await.has(&["Retry 1 job"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_shows_its_jobs_and_what_it_starts() {
    let bench = Bench::new().await;
    let members = [(HOSTILE, HOSTILE), ("secret", "card 4111"), ("secret", "card 4111")];
    let members = members.map(|(kind, args)| Job::new(kind, args).queue("mail").run_in(HOUR));
    bench.client.batch(members).then(job("summary")).await.unwrap();
    let site = bench.page(Settings { hidden_kinds: vec!["secret".to_owned()], ..writable() }).await;
    site.get("/jobs/change?state=scheduled&do=cancel")
        .await
        .has(&["<td>secret</td><td>mail</td><td>scheduled</td><td class=\"n\">2<"])
        .has(&["due <time", "&quot;&lt;script", "args hidden", "free to start"])
        .lacks(&["card 4111", "<script>alert"]);

    bench.client.set_limits("images", Limits::new().group_by_arg("tenant")).await.unwrap();
    bench.client.pause_group("images", "acme", None).await.unwrap();
    bench.client.enqueue(job("secret").queue("images").run_in(HOUR)).await.unwrap();
    site.get("/jobs/change?state=scheduled&do=run-now")
        .await
        .has(&["held back", "earlier"])
        .lacks(&["acme"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn stored_failures_of_a_selection_are_forgotten_on_request() {
    let bench = Bench::new().await;
    let ids = bench.client.enqueue_many([job("label"), job("label")]).await.unwrap();
    work(&bench).await;
    bench.settle().await;
    let site = bench.page(writable()).await;
    bench.execute("begin; select from S.done_entries for update").await;
    let request = site.get(CHANGE).await.link("Retry without stored failures…");
    bench.execute("rollback").await;
    let form = site.get(&request).await.form("Forget failures and retry 2");
    assert_eq!(bench.client.stored_failures(&ids).await.unwrap().len(), 2);
    confirm(site, CHANGE, &form).await.has(&["Retried 2 jobs"]);
    assert_eq!(bench.client.stored_failures(&ids).await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_downstream_retry_shows_progress_and_resumes_after_an_error() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let parent = client.track(job("k")).await.unwrap();
    // With the parent, these fill the first page.
    client.enqueue_many((0..999).map(|_| job("k"))).await.unwrap();
    let dependant = client.track(job("k").after([&parent])).await.unwrap().id();
    work(&bench).await;
    bench.settle().await;
    let fault = format!(
        "create function S.fail() returns trigger language plpgsql as $$begin raise 'out of order'; end$$;
         create trigger fail before delete on S.done_entries for each row when (old.job_id = {dependant}) execute function S.fail()"
    );
    bench.execute(&fault).await;
    let site = bench.page(writable()).await;
    let form = site.get(CHANGE).await.form("Retry 1,001 jobs");
    let stopped = confirm(site, CHANGE, &form).await.has(&["Processed 1,000 of 1,001 jobs"]);
    bench.execute("drop function S.fail cascade").await;
    let rest = site.get(&stopped.link("Plan the remaining jobs")).await;
    let rest = rest.has(&["waiting workflows: <b>1<", "Retry 1 job"]);
    site.confirm(&rest).await.has(&["Retried 1 job"]);
    assert_eq!(bench.state(dependant).await, Some(JobState::Available));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_large_batch_is_retried_in_the_background() {
    let bench = Bench::new().await;
    let batch = bench.client.batch((0..101).map(|_| job("k"))).await.unwrap();
    work(&bench).await;
    let site = bench.page(writable()).await;
    let retry = format!("/jobs/{}/retry", batch.handle().id());
    let form = site.get(&retry).await.form("Retry 101 jobs");
    confirm(site, &format!("{retry}-downstream"), &form).await.has(&["Retried 101 jobs"]);
}
