//! An operator resolves an outage by clicking, on a large screen and on a phone.

use awa::{Job, NewSchedule};
use awa_page::{Login, Settings};
use serde_json::json;

use super::operator::Operator;
use super::webdriver::Browser;
use super::{directories, url};
use crate::common::Bench;
use crate::common::forms::writable;

const CAUSE: &str = "ConnectionRefusedError: smtp.internal refused the connection";
const TOKEN: &str = "token-of-this-test";

async fn outage() -> Bench {
    let bench = Bench::new().await;
    let job =
        |n| Job::new("send_receipt", &json!({ "order": 20_881 + n, "to": "ada@example.org" }));
    let trace = format!(
        "Traceback (most recent call last):\n  File \"/app/mail/receipts.py\", line 41, in send_receipt\n    with smtplib.SMTP(settings.SMTP_HOST) as smtp:\n{CAUSE}"
    );
    bench.fail_once((0..30).map(job).collect(), &trace).await;
    let nightly = NewSchedule::new("30 2 1 1 *", "Europe/London", job(0).queue("mail"));
    bench.client.set_schedule("yearly-statement", nightly).await.unwrap();
    bench
}

async fn resolve(bench: &Bench, operator: &Operator<'_>) {
    let (browser, mail) = (operator.browser, "//tr[@id='queue-mail']");
    operator.sees("overview", CAUSE).await;
    operator.click("//ol/li[contains(., 'refused')]", "View failures").await;
    operator.sees("failures", CAUSE).await;
    operator.click("//table", "View").await;
    operator.sees("list", "30 retryable jobs").await;
    operator.click("//tbody", "").await;
    operator.sees("job", &format!("as smtp:\n{CAUSE}")).await;

    operator.click("//nav", "Queues").await;
    operator.click(mail, "Pause").await;
    operator.sees("pause", "Pause mail").await;
    browser.click("//input[@name='reason']").await;
    browser.press("SMTP outage\u{e004}2h\u{e007}").await;
    operator.sees("paused", ": SMTP outage").await;
    assert!(bench.client.pauses().await.unwrap()[0].until.is_some());
    // The page that the form leaves has the next link too.
    browser.run("window.isBeforeResume = true").await;
    operator.click(mail, "Resume").await;
    browser.until("!window.isBeforeResume").await;
    operator.click(mail, "Run retries").await;
    operator.sees("confirm", "Run 30 jobs now?").await;
    assert!(bench.client.pauses().await.unwrap().is_empty());
    operator.click("", "Run 30 jobs now").await;
    operator.sees("done", "Made 30 jobs available").await;
    assert_eq!(bench.client.counts("mail").await.unwrap().available, 30);
}

/// Cancels the ticked rows, edits the args of one of them, and triggers a schedule.
async fn tidy_up(operator: &Operator<'_>) {
    let browser = operator.browser;
    operator.click("", "Back to the list").await;
    operator.click("//nav", "available").await;
    for ticked in ["//input[@id='tick-all']", "(//td/input)[1]"] {
        browser.click(ticked).await;
    }
    operator.sees("ticked", "Selected jobs").await;
    operator.click("//div[@class='ticked']", "Cancel…").await;
    operator.sees("selected", "Cancel 29 jobs?").await;
    operator.click("//form", "Cancel 29 jobs").await;
    operator.sees("cancelled", "Cancelled 29 jobs").await;
    operator.click("//nav", "Jobs").await;
    browser.click("//input[@name='q']").await;
    browser.press("order=20881\u{e007}").await;
    operator.sees("found", "Found 1 job").await;
    browser.click("//td[@class='id']/a").await;
    operator.click("", "Retry…").await;
    operator.click("", "Edit args").await;
    browser.click("//textarea").await;
    browser.press("}").await;
    operator.click("", "Retry with").await;
    operator.sees("edit", "Invalid JSON").await;
    operator.click("//nav", "Schedules").await;
    operator.sees("schedules", "yearly-statement").await;
    operator.click("", "Run now").await;
    operator.sees("triggered", "send_receipt is available").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn an_outage_is_resolved_from_the_overview() {
    let (profile, pictures) = directories("incident");
    let browser = Browser::start(&profile).await;
    for width in [1280, 390] {
        let bench = outage().await;
        let settings = Settings { login: Login::Token(TOKEN.to_owned()), ..writable() };
        let site = bench.page(Settings { place: "shop on db-1".to_owned(), ..settings }).await;
        let operator =
            Operator { browser: &browser, pictures: &pictures, story: "incident", width };
        browser.look(width, "light").await;
        browser.open(&url(site, "/")).await;
        browser.click("//input[@name='token']").await;
        browser.press(&format!("{TOKEN}\u{e007}")).await;
        resolve(&bench, &operator).await;
        tidy_up(&operator).await;
        operator.click("", "Sign out").await;
        operator.sees("signed-out", "Sign in to Awa").await;
    }
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}
