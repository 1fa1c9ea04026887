//! The search box on a phone: typing, suggestions, removing a term, an action, and the Back button.

use awa::{Job, Selection};
use serde_json::json;

use super::operator::Operator;
use super::webdriver::Browser;
use super::{directories, url};
use crate::common::forms::{HOUR, encoded, writable};
use crate::common::{Bench, HOSTILE, Site};

const BOX: &str = "document.querySelector('#search input')";

async fn shows_terms(browser: &Browser, terms: &str) {
    let typed = json!(format!("{terms} "));
    let is_shown = format!("{BOX}?.value === {typed} && {BOX}.defaultValue === {typed}");
    browser.until(&format!("document.readyState === 'complete' && {is_shown}")).await;
}

async fn first_job_is_on_screen(operator: &Operator<'_>, site: Site) {
    let many = "state:failed,retryable queue:mail kind:send_receipt error:\"connection refused\" tag:vip since:2h";
    for (name, path) in [
        ("queue", "/jobs?state=retryable&queue=mail".to_owned()),
        (
            "fields",
            "/jobs?queue=mail&kind=send_receipt&error=connection+refused&from=2h".to_owned(),
        ),
        ("actions", "/jobs/find?q=queue:mail+kind:send_receipt+tag:vip+since:2h".to_owned()),
        ("terms", format!("/jobs/find?q={}", encoded(many))),
    ] {
        operator.browser.open(&url(site, &path)).await;
        operator.sees(name, "newest first").await;
        let bottom =
            "return document.querySelector('tbody tr').getBoundingClientRect().bottom + scrollY";
        let bottom = operator.browser.run(bottom).await.as_f64().unwrap();
        assert!(bottom <= 844.0, "the first job of {path} ends at {bottom} px");
    }
}

async fn line_breaks_survive_the_box(browser: &Browser, site: Site) {
    browser.open(&url(site, "/jobs?error=refused%0Aat")).await;
    browser.run(&format!("{BOX}.value += 'kind:send_receipt'; {BOX}.form.submit()")).await;
    browser
        .until("document.querySelector('h1')?.textContent.startsWith('2 failed jobs of kind')")
        .await;
}

async fn a_ticked_row_holds_the_list(browser: &Browser, site: Site) {
    browser.open(&url(site, "/jobs?state=retryable")).await;
    browser.click("//td/input").await;
    browser.run("document.activeElement.blur()").await;
    site.change("state=retryable&do=retry-now", "Retry 2 jobs now").await;
    browser.until("pending?.textContent.includes('No matching jobs') === true").await;
    browser.until("document.querySelector('#rows td :checked') !== null").await;
    browser.click("//td/input").await;
    browser.until("document.querySelector('#rows') === null").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn a_phone_shows_the_first_job_and_keeps_the_terms() {
    let (profile, pictures) = directories("search");
    let bench = Bench::new().await;
    let job = |kind, attempts| {
        Job::new(kind, &json!({ "order": 17, "to": "ada@example.org" }))
            .tag("vip")
            .max_attempts(attempts)
    };
    let mut jobs = vec![job(HOSTILE, 1)];
    jobs.extend([1, 1, 2, 2].map(|attempts| job("send_receipt", attempts)));
    bench.fail_once(jobs, "smtp.example.org:587: connection refused\nat line 2").await;
    bench
        .client
        .enqueue_many(vec![job("send_receipt", 1).queue("mail").run_in(HOUR); 50])
        .await
        .unwrap();
    bench.settle().await;
    bench.client.pause(Some("mail"), "ops", "outage", None).await.unwrap();
    let site = bench.page(writable()).await;
    let browser = Browser::start(&profile).await;
    browser.look(390, "light").await;
    let operator = Operator { browser: &browser, pictures: &pictures, story: "search", width: 390 };
    first_job_is_on_screen(&operator, site).await;
    line_breaks_survive_the_box(&browser, site).await;
    a_ticked_row_holds_the_list(&browser, site).await;

    browser.open(&url(site, "/jobs")).await;
    operator.click("", "Search terms").await;
    operator.sees("help", "<script>alert(1)</script>").await;
    browser.click("//input[@name='q']").await;
    let start = "state:failed,cancelled error:\"connection refused\"";
    for (keys, suggestion) in [
        ("state:failed,c", "state:failed,cancelled".to_owned()),
        (
            "ancelled error:\"connection refused\" ki",
            format!("{start} {}", Selection::all().kind(HOSTILE)),
        ),
    ] {
        browser.press(keys).await;
        let is_offered =
            format!("option => !option.disabled && option.value === {}", json!(suggestion));
        browser.until(&format!("[...{BOX}.list.options].some({is_offered})")).await;
    }
    browser.press("nd:send_receipt\u{e007}").await;
    let terms = format!("{start} kind:send_receipt");
    shows_terms(&browser, &terms).await;

    browser.run(&format!("{BOX}.value = 'tag:vip'; {BOX}.form.submit()")).await;
    shows_terms(&browser, "tag:vip").await;
    browser.run("history.back()").await;
    shows_terms(&browser, &terms).await;

    operator.click("//form[@id='rows']", "Retry").await;
    operator.click("", "Retry 2 jobs").await;
    operator.click("//main[contains(h1, 'Retried 2 jobs')]", "Back to the list").await;
    shows_terms(&browser, &terms).await;
    browser.click("//a[@aria-label='Remove kind:send_receipt']").await;
    shows_terms(&browser, start).await;
    operator.sees("removed", "1 failed or cancelled job").await;
    assert_eq!(browser.errors().await, [""; 0]);
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}
