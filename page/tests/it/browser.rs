//! The pages in a real browser: on a large screen and on a phone, light and dark, kept up to date, used by keyboard.
//! Needs `chromium` and `chromedriver`. Pictures are in `target/page`.

mod incident;
mod newcomer;
mod operations;
mod operator;
mod repairs;
mod search;
mod shop;
mod slow_link;
mod support;
mod webdriver;

use std::path::{Path, PathBuf};

use awa::{Job, JobState};
use awa_page::Settings;
use serde_json::json;
use webdriver::Browser;

use crate::common::{Bench, Site, without_login};

/// A new directory for a browser's files, and one for pictures.
fn directories(test: &str) -> (PathBuf, PathBuf) {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let profile = root.join(format!("chromium-{test}-{}", std::process::id()));
    let pictures = root.parent().unwrap().join("page");
    std::fs::create_dir_all(&profile).unwrap();
    std::fs::create_dir_all(&pictures).unwrap();
    (profile, pictures)
}

fn url(site: Site, path: &str) -> String {
    format!("http://{}{path}", site.0)
}

/// Widths in pixels, and colour schemes.
const LOOKS: [(u32, &str); 4] = [(1280, "light"), (1280, "dark"), (390, "light"), (390, "dark")];

/// Elements that reach beyond the screen. Its width is `WIDTH`: a phone's browser makes the window as wide as what is in it.
const CUT_OFF: &str = "
    const wide = [...document.querySelectorAll('body *')].filter(element =>
      element.getBoundingClientRect().right > WIDTH && getComputedStyle(element).position !== 'absolute');
    const scrolls = document.documentElement.scrollWidth > WIDTH;
    return [scrolls, wide.map(element => element.outerHTML.slice(0, 80))];";

/// Nothing is cut off on any page, and its policy forbids nothing that it needs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn pages_fit_large_and_small_screens() {
    let (profile, pictures) = directories("looks");
    let bench = Bench::new().await;
    let (failed, busy) = shop::fill(&bench).await;
    let settings = Settings { place: "shop on db-1".to_owned(), ..Settings::default() };
    let site = bench.page(settings.clone()).await;
    let changing = bench.page(Settings { may_write: true, ..settings }).await;
    let (_eu, _us, all) = crate::installations::shards().await;
    let all = all.with("asia-southeast", "host=/nonexistent dbname=shop", "awa").unwrap();
    let listed = Site::of(awa_page::router_for(&all, &without_login(Settings::default()))).await;
    let browser = Browser::start(&profile).await;
    browser.open(&url(site, "/queues")).await;
    let lines_are_drawn = async {
        for points in 2..10 {
            let line = "document.querySelector('#queue-search polyline')";
            browser.until(&format!("{line}?.points.length >= {points}")).await;
        }
    };
    tokio::select! {
        () = lines_are_drawn => {}
        () = shop::sell(&bench) => {}
    }
    let job = format!("/jobs/{failed}");
    let pages = [
        ("now", site, "/"),
        ("week", site, "/?range=week"),
        ("queue", site, "/queue?name=billing&range=day"),
        ("queues", site, "/queues"),
        ("jobs", site, "/jobs"),
        ("search", changing, "/jobs/find?q=state:failed,available+queue:billing"),
        ("job", changing, &job),
        ("failures", site, "/failures"),
        ("change", changing, "/jobs/change?queue=billing"),
        ("workflows", site, "/workflows"),
        ("schedules", changing, "/schedules"),
        ("ring", site, "/ring"),
        ("workers", changing, "/workers"),
        ("totals", listed, "/"),
        ("listed", listed, "/on/eu/queues"),
        ("none", site, "/jobs/1000000"),
    ];
    for (width, scheme) in LOOKS {
        browser.look(width, scheme).await;
        for (name, site, path) in pages {
            browser.open(&url(site, path)).await;
            if path == "/queues" {
                // How many jobs enter and leave is known after a second.
                browser
                    .until("!document.querySelector('#queue-mail').textContent.includes('–')")
                    .await;
            }
            let cut_off = browser.run(&CUT_OFF.replace("WIDTH", &width.to_string())).await;
            browser.picture(&pictures.join(format!("{name}-{width}-{scheme}.png"))).await;
            assert_eq!(cut_off, json!([false, []]), "{name} at {width} px");
        }
    }
    let errors = browser.errors().await;
    assert!(errors.iter().all(|error| error.contains("/jobs/1000000")), "{errors:?}");
    drop(browser);
    // Its handlers never end.
    busy.shutdown(std::time::Duration::from_secs(1)).await.unwrap();
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}

/// An open page follows the database, without taking away what somebody does on it. A read-only page sends no change,
/// and one that is sent all the same is refused.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn open_pages_are_live_and_read_only() {
    let (profile, _) = directories("lives");
    let bench = Bench::new().await;
    let failed = bench.fail("k", "no").await;
    let site = bench.page(Settings::default()).await;
    let browser = Browser::start(&profile).await;
    browser.open(&url(site, "/queues")).await;
    browser.run("document.querySelector('#queue-mail a').focus(); document.querySelector('#queue-mail').seen = true").await;
    bench.client.enqueue_many(vec![Job::new("k", &1).queue("mail"); 4_321]).await.unwrap();
    browser.until("document.querySelector('#queue-mail').textContent.includes('4,321')").await;
    let stays =
        "return [document.activeElement.textContent, document.querySelector('#queue-mail').seen]";
    assert_eq!(browser.run(stays).await, json!(["mail", true]));

    browser.open(&url(site, &format!("/jobs/{failed}"))).await;
    assert_eq!(browser.run("return document.querySelectorAll('form').length").await, json!(0));
    let denied = format!(
        "return fetch('{failed}/retry', {{ method: 'POST' }}).then(answer => answer.status)"
    );
    assert_eq!(browser.run(&denied).await, json!(403));
    assert_eq!(bench.client.load(failed).await.unwrap().unwrap().state, JobState::Failed);
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}

/// A job is retried without a mouse. Discarding it shows a plan first.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn jobs_are_changed_by_keyboard() {
    let (profile, _) = directories("types");
    let bench = Bench::new().await;
    let failed = bench.fail("k", "no").await;
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    let browser = Browser::start(&profile).await;
    browser.open(&url(site, &format!("/jobs/{failed}"))).await;
    let (tab, enter) = ("\u{e004}", "\u{e007}");
    let reached = async |text: &str| {
        let on = format!("return document.activeElement.textContent.startsWith('{text}')");
        while browser.run(&on).await != json!(true) {
            browser.press(tab).await;
        }
        browser.press(enter).await;
    };
    reached("Discard…").await;
    browser.until("document.querySelector('button.gone') !== null").await;
    assert_eq!(bench.client.load(failed).await.unwrap().unwrap().state, JobState::Failed);
    reached("Back to the job").await;
    browser.until("document.querySelector('a.go') !== null").await;
    reached("Retry…").await;
    browser.until("document.querySelector('.effects') !== null").await;
    reached("Retry 1 job").await;
    browser.until("document.querySelector('h1')?.textContent === 'k is available'").await;
    assert_eq!(bench.client.load(failed).await.unwrap().unwrap().state, JobState::Available);
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}

/// A search goes on by itself, and a group of failures is retried by the links and buttons that lead there.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn failures_are_found_and_retried_together() {
    let (profile, pictures) = directories("retries");
    let bench = Bench::new().await;
    for error in ["row 7: connection refused", "row 12: connection refused", "no such file"] {
        bench.fail("k", error).await;
    }
    // The newest failures are left out of a change.
    let earlier = "done_entries set finalized_at = finalized_at - interval '1 min'";
    bench.sql.batch_execute(&format!("update {}.{earlier}", bench.schema)).await.unwrap();
    let site = bench.page(Settings { may_write: true, ..Settings::default() }).await;
    let browser = Browser::start(&profile).await;
    let heading = async |text: &str| {
        browser.until(&format!("document.querySelector('h1')?.textContent === '{text}'")).await;
    };
    bench.while_slow(browser.open(&url(site, "/jobs?error=file"))).await;
    heading("1 failed job with this error").await;
    browser.open(&url(site, "/failures")).await;
    for (clicked, next) in [
        (".groups a", "2 failed jobs of kind k in mail with this cause"),
        ("a[href*=change]", "Retry 2 jobs?"),
        ("button.go", "Retried 2 jobs"),
    ] {
        browser.run(&format!("document.querySelector('{clicked}').click()")).await;
        heading(next).await;
    }
    for (width, scheme) in LOOKS {
        browser.look(width, scheme).await;
        let cut_off = browser.run(&CUT_OFF.replace("WIDTH", &width.to_string())).await;
        browser.picture(&pictures.join(format!("retried-{width}-{scheme}.png"))).await;
        assert_eq!(cut_off, json!([false, []]), "at {width} px");
    }
    let counts = bench.client.counts("mail").await.unwrap();
    assert_eq!((counts.available, counts.failed), (2, 1));
    drop(browser);
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}
