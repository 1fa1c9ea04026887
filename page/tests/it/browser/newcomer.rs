//! A new operator searches, chooses an action and presses the primary button. Only the intended jobs run.

use awa::{Job, JobState};
use serde_json::json;

use super::operator::Operator;
use super::webdriver::Browser;
use super::{directories, url};
use crate::common::Bench;
use crate::common::forms::{HOUR, writable};

fn job(kind: &str, order: u32) -> Job {
    Job::new(kind, &json!({ "order": order })).queue("mail")
}

async fn stage() -> Bench {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.enqueue_many([job("receipt", 1), job("receipt", 2), job("reminder", 3)]).await.unwrap();
    bench.complete_all().await;
    bench.backdate("1 day").await;
    client.enqueue(job("receipt", 4)).await.unwrap();
    bench.complete_all().await;
    let outage = vec![job("reminder", 5), job("reminder", 6), job("reminder", 7).max_attempts(1)];
    bench.fail_once(outage, "smtp.internal refused the connection").await;
    let future =
        [job("reminder", 8), job("reminder", 9), job("offer", 10), job("offer", 11).tag("typo")];
    let future = client.enqueue_many(future.map(|job| job.run_in(24 * HOUR))).await.unwrap();
    client.cancel(&future[..1], HOUR).await.unwrap();
    client.enqueue(job("offer", 12).tag("typo")).await.unwrap();
    bench.settle().await;
    bench
}

async fn operate(operator: &Operator<'_>) {
    let browser = operator.browser;
    let bench = stage().await;
    let site = bench.page(writable()).await;
    for (name, terms, choice, plan, result) in [
        ("backoff", "kind:reminder", "Retry now", "Retry 2 jobs now?", "Made 2 jobs available"),
        ("failed", "kind:reminder", "Retry…", "Retry 1 job?", "Retried 1 job"),
        ("batch", "tag:typo", "Cancel", "Cancel 2 jobs?", "Cancelled 2 jobs"),
        (
            "receipts",
            "kind:receipt since:36h until:12h",
            "Rerun",
            "Rerun 2 jobs?",
            "Enqueued 2 jobs",
        ),
    ] {
        browser.open(&url(site, "/jobs")).await;
        browser.click("//input[@name='q']").await;
        browser.press(&format!("{terms}\u{e007}")).await;
        browser.until("location.search.includes('q=')").await;
        operator.sees(&format!("{name}-list"), choice).await;
        browser.until("document.querySelector('.choices').offsetHeight <= 100").await;
        operator.click("//form[@id='rows']", choice).await;
        operator.sees(&format!("{name}-plan"), plan).await;
        operator.press_primary().await;
        operator.sees(&format!("{name}-result"), result).await;
    }
    browser.run("history.back()").await;
    operator.sees("back", "This applies to").await;
    // A browser either restores the submitted form or loads the plan again.
    browser.run("document.querySelector('button.go')?.click()").await;
    browser
        .until(
            "/This rerun is already done|Enqueued \\d+ jobs? again/.test(document.body.innerText)",
        )
        .await;

    let mut orders = Vec::new();
    for row in bench.complete_all().await.into_iter().filter(|row| row.state == JobState::Completed)
    {
        orders.push(row.args.unwrap());
    }
    orders.sort();
    assert_eq!(orders, [1, 2, 5, 6, 7].map(|order| format!("{{\"order\": {order}}}")));
    assert_eq!(bench.client.counts("mail").await.unwrap().scheduled, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn primary_buttons_run_only_the_intended_jobs() {
    let (profile, pictures) = directories("newcomer");
    let browser = Browser::start(&profile).await;
    let width = 390;
    browser.look(width, "dark").await;
    operate(&Operator { browser: &browser, pictures: &pictures, story: "newcomer", width }).await;
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}
