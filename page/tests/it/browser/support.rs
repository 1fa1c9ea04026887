//! "What happened to order 123?", answered from the search box.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobState, RunningWorker, Selection, Worker};
use awa_page::Settings;
use serde_json::json;

use super::webdriver::Browser;
use super::{CUT_OFF, directories, url};
use crate::common::{Bench, HOSTILE, wait};

const HOUR: Duration = Duration::from_secs(3_600);

/// Every job fails once and logs, and then reaches the state that its kind names.
async fn handle(attempt: Attempt) -> Result<(), Failure> {
    attempt
        .log(&format!("INFO charging card for {}\nWARN gateway replied {HOSTILE}", attempt.kind()));
    attempt
        .step("reserve stock", || async { Ok::<_, Failure>(json!({ "warehouse": "Leeds" })) })
        .await?;
    match (attempt.kind(), attempt.number()) {
        ("retryable" | "cancelled" | "available", _) => {
            Err(Failure::retry_after("503 Service Unavailable", HOUR))
        }
        (_, 1) => Err(Failure::retry_after("503 Service Unavailable", Duration::ZERO)),
        ("failed", _) => Err(Failure::permanent("card declined")),
        ("scheduled", _) => Err(Failure::snooze(HOUR)),
        ("running", _) => std::future::pending().await,
        ("waiting_external", _) => {
            attempt.signal("approval").await?.wait::<()>(HOUR).await?;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Brings the job of each order into its state. The worker must go on for one of them to stay running.
async fn stage(client: &Client, orders: &[(JobState, i32)]) -> RunningWorker {
    let job = |state: JobState, order| {
        Job::new(state.as_str(), &json!({ "order": order, "note": HOSTILE })).queue("mail")
    };
    let jobs =
        client.enqueue_many(orders.iter().map(|(state, order)| job(*state, *order))).await.unwrap();
    client.enqueue(job(JobState::Scheduled, 1_230).run_in(HOUR)).await.unwrap();
    let worker =
        Worker::new(client.clone()).queue("mail", 8).fallback(handle).start().await.unwrap();
    let reach = async |job, state| {
        wait::until("a job's state", async || {
            client
                .load(job)
                .await
                .unwrap()
                .is_some_and(|row| row.state == state && row.last_error.is_some())
        })
        .await
    };
    for (job, (state, _)) in jobs.iter().zip(orders) {
        let is_operated = matches!(state, JobState::Cancelled | JobState::Available);
        reach(*job, if is_operated { JobState::Retryable } else { *state }).await;
    }
    client.pause(Some("mail"), "ops", "testing", None).await.unwrap();
    let of = |wanted| jobs[orders.iter().position(|(state, _)| *state == wanted).unwrap()];
    client.cancel(&[of(JobState::Cancelled)], Duration::ZERO).await.unwrap();
    client.jobs(Selection::ids([of(JobState::Available)])).reschedule(None).await.unwrap();
    worker
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn an_order_is_found_in_each_state_and_its_log_is_read() {
    let (profile, pictures) = directories("support");
    let bench = Bench::new().await;
    let orders = Vec::from_iter(JobState::ALL.into_iter().zip(123..));
    let worker = stage(&bench.client, &orders).await;

    let site = bench.page(Settings::default()).await;
    let browser = Browser::start(&profile).await;
    for width in [1280, 390] {
        browser.look(width, "light").await;
        let fits = async |name: String| {
            browser.picture(&pictures.join(format!("{name}-{width}.png"))).await;
            assert_eq!(
                browser.run(&CUT_OFF.replace("WIDTH", &width.to_string())).await,
                json!([false, []]),
                "{name} at {width} px"
            );
        };
        for (state, order) in &orders {
            browser.open(&url(site, "/")).await;
            browser.click("//input[@name='q']").await;
            browser.press(&format!("{order}\u{e007}")).await;
            browser.until("document.querySelector('h1')?.textContent === 'Found 1 job'").await;
            assert_eq!(
                browser.run("return document.querySelector('[data-l=State]').textContent").await,
                state.as_str()
            );
            if *state == JobState::Completed {
                fits("find".to_owned()).await;
            }
            browser.click("//td[@class='id']/a").await;
            browser.until("document.querySelector('.log pre')").await;
            let log = browser.run("return document.querySelector('.log pre').textContent").await;
            assert_eq!(
                log,
                format!("INFO charging card for {state}\nWARN gateway replied {HOSTILE}")
            );
            assert_eq!(
                browser.run("return document.querySelectorAll('main script').length").await,
                0
            );
            if matches!(state, JobState::Completed | JobState::WaitingExternal) {
                fits(format!("timeline-{state}")).await;
            }
        }
    }
    assert_eq!(browser.errors().await, [""; 0]);
    drop(browser);
    worker.shutdown(Duration::from_secs(1)).await.unwrap();
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}
