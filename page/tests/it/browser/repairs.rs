//! The primary button alone repairs a failed child, a failed parent with dependants, and a paused tenant.

use awa::{Attempt, Failure, Job, JobState, Limits, Worker};
use serde_json::json;

use super::operator::Operator;
use super::webdriver::Browser;
use super::{directories, url};
use crate::common::forms::{HOUR, writable};
use crate::common::wait::until;
use crate::common::{Bench, WAIT_MAX};

fn job(kind: &str) -> Job {
    Job::new(kind, &json!({ "tenant": "acme" })).queue("mail")
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    let has_failed = attempt.payload().is_some_and(|payload| payload.contains("errors"));
    match attempt.kind() {
        "checkout" => {
            for step in ["reserve", "charge"] {
                attempt.step(step, async || Ok::<_, Failure>(())).await?;
            }
            Ok(attempt.spawn_job::<()>("label", job("print_label")).await?.result().await?)
        }
        "print_label" | "charge" if !has_failed => Err(Failure::permanent("the service is down")),
        "first_hook" if !has_failed => Err(Failure::retry_after("429", HOUR).for_group()),
        _ => Ok(()),
    }
}

async fn repair(operator: &Operator<'_>) {
    let (bench, browser) = (Bench::new().await, operator.browser);
    let (client, site) = (&bench.client, bench.page(writable()).await);
    client
        .set_limits("images", Limits::new().group_by_arg("tenant").order_by_arg("tenant"))
        .await
        .unwrap();
    let hooks = client
        .enqueue_many(["first_hook", "hook"].map(|kind| job(kind).queue("images")))
        .await
        .unwrap();
    let (checkout, charge) = (
        client.enqueue(job("checkout")).await.unwrap(),
        client.track(job("charge")).await.unwrap(),
    );
    let ship = client.track(job("ship").after([&charge])).await.unwrap().id();
    let worker = Worker::new(client.clone())
        .queue("mail", 4)
        .queue("images", 4)
        .fallback(handle)
        .start()
        .await
        .unwrap();
    let reaches = async |job, state| {
        until("the job has its state", async || bench.state(job).await == Some(state)).await
    };
    let press = async |picture, text| {
        operator.sees(picture, text).await;
        operator.press_primary().await;
    };

    reaches(checkout, JobState::Failed).await;
    browser.open(&url(site, &format!("/jobs/{checkout}"))).await;
    press("workflow", "checkout failed").await;
    browser.until("[...document.querySelectorAll('option')].map(it => it.value).join() === ',reserve,charge,label,label result'").await;
    press("workflow-plan", "Retry 2 jobs").await;
    reaches(checkout, JobState::Completed).await;

    reaches(ship, JobState::Cancelled).await;
    bench.settle().await;
    browser.open(&url(site, "/jobs/change?state=failed")).await;
    press("bulk-plan", "Would be retried downstream").await;
    operator.sees("bulk-report", "Retried 2 jobs").await;
    reaches(ship, JobState::Completed).await;

    reaches(hooks[0], JobState::Retryable).await;
    browser.open(&url(site, "/groups?queue=images&group=acme")).await;
    press("tenant", "paused").await;
    press("tenant-plan", "The group is resumed").await;
    reaches(hooks[1], JobState::Completed).await;
    worker.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn the_primary_button_repairs_at_both_widths() {
    let (profile, pictures) = directories("repairs");
    let browser = Browser::start(&profile).await;
    for width in [1280, 390] {
        browser.look(width, "light").await;
        repair(&Operator { browser: &browser, pictures: &pictures, story: "repair", width }).await;
    }
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}
