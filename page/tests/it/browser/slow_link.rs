//! Double clicks and double taps, over a link with a round trip of 200 ms.

use awa::{Job, JobState, NewSchedule, Selection};
use serde_json::json;

use super::webdriver::{Browser, Pointer};
use crate::common::Bench;
use crate::common::forms::{HOUR, writable};

const CONFIRM: &str = "//form[@method='post']/button[contains(@class, 'go')]";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn a_double_press_acts_once_on_what_was_shown() {
    for pointer in [Pointer::Mouse, Pointer::Touch] {
        let bench = Bench::new().await;
        let count = async |terms: &str| {
            bench.client.jobs(terms.parse::<Selection>().unwrap()).count().await.unwrap()
        };
        let waiting = || Job::new("k", &1).queue("mail").run_in(HOUR);
        let failed =
            [bench.fail("ship", "courier: 503").await, bench.fail("ship", "courier: 404").await];
        bench.settle().await;
        bench.client.enqueue_many([waiting(), waiting()]).await.unwrap();
        let schedule =
            NewSchedule::new("0 3 29 2 *", "UTC", Job::new("report", &1).queue("images"));
        bench.client.set_schedule("report", schedule).await.unwrap();
        let root = format!("http://{}", bench.page(writable()).await.0);
        let profile = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"))
            .join(format!("slow-link-{}-{pointer:?}", std::process::id()));
        let browser = Browser::start(&profile).await;
        browser.use_slow_link(pointer).await;

        browser.open(&format!("{root}/jobs/change?state=scheduled&do=cancel")).await;
        bench.client.enqueue(waiting()).await.unwrap();
        browser.until("!document.getAnimations().length").await;
        browser.double_press(pointer, CONFIRM).await;
        browser.until("document.querySelector('h1')?.textContent === 'Cancelled 2 jobs'").await;
        assert_eq!(count("state:scheduled").await, 1);

        browser.open(&format!("{root}/schedules")).await;
        browser.double_press(pointer, "//button[.='Run now']").await;
        browser.until("document.querySelector('h1')?.textContent === 'report is available'").await;
        assert_eq!(count("kind:report").await, 1);

        // The second press lands on the plan's button, just after that has appeared.
        browser.open(&format!("{root}/failures")).await;
        browser.click("//tr[contains(., '503')]//a[.='Retry…']").await;
        browser.until("document.querySelector('h1')?.textContent === 'Retry 1 job?'").await;
        let restart = "const style = document.querySelector('main button.go').style;
                       style.display = 'none'; document.body.offsetHeight; style.display = '';";
        browser
            .run(&format!(
                "{restart} document.getAnimations().forEach(it => it.pause());
                              addEventListener('submit', () => sessionStorage.submitted = 'yes')"
            ))
            .await;
        browser.double_press(pointer, CONFIRM).await;
        assert_eq!(browser.run("return sessionStorage.submitted ?? 'no'").await, json!("no"));
        browser.run("document.getAnimations().forEach(it => it.finish())").await;
        browser.double_press(pointer, CONFIRM).await;
        browser.until("document.querySelector('h1')?.textContent === 'Retried 1 job'").await;
        assert_eq!(bench.state(failed[1]).await, Some(JobState::Failed));

        if matches!(pointer, Pointer::Touch) {
            let small = "return [...document.querySelectorAll('a, button, input, select, summary')]
                           .filter(it => it.checkVisibility() && it.getBoundingClientRect().height < 40).map(it => it.outerHTML)";
            let job = format!("jobs/{}", failed[1]);
            for path in [
                "now",
                "queues",
                "queue?name=mail",
                "queues/limits?queue=mail",
                "jobs",
                "failures",
                "schedules",
                &job,
            ] {
                browser.open(&format!("{root}/{path}")).await;
                assert_eq!(browser.run(small).await, json!([]), "{path}");
            }
        }
        drop(browser);
        std::fs::remove_dir_all(profile).unwrap();
    }
}
