//! An operator resumes a tenant, unblocks a large batch and repairs a workflow, on a large screen and on a phone.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobId, Limit, Limits, PromiseKind, PromiseOutcome, Rate, Worker};
use serde_json::{Value, json};

use super::operator::Operator;
use super::webdriver::Browser;
use super::{directories, url};
use crate::common::audit::{USER_HEADER, audited, changes_by};
use crate::common::forms::HOUR;
use crate::common::wait::until;
use crate::common::{Bench, HOSTILE, WAIT_MAX};

const MEMBERS: usize = 5_000;

fn job(kind: &str, args: &Value) -> Job {
    Job::new(kind, args).queue("mail")
}

/// A `charge_card` fails in its first run. An `approve_order` returns the value of its signal.
async fn handle(attempt: Attempt) -> Result<(), Failure> {
    let has_failed = attempt.payload().is_some_and(|payload| payload.contains("declined"));
    match attempt.kind() {
        "charge_card" if !has_failed => Err(Failure::permanent("card declined")),
        "approve_order" => {
            let value: Option<Value> = attempt.signal(HOSTILE).await?.wait(HOUR).await?;
            Ok(attempt.set_result(&value)?)
        }
        _ => Ok(()),
    }
}

/// What is stuck when the operator arrives.
struct Trouble {
    batch: awa::Batch,
    member: JobId,
    charge: JobId,
    approval: awa::Tracked,
    last: awa::Tracked,
}

async fn stage(bench: &Bench) -> Trouble {
    let client = &bench.client;
    let limits = Limits::new().running(50).group_by_arg("tenant").each_group(Limit::running(2));
    client.set_limits("images", limits).await.unwrap();
    client.set_group_limit("images", "globex", Limit::rate(Rate::per_hour(1))).await.unwrap();
    client.pause_group("images", HOSTILE, None).await.unwrap();
    for (tenant, jobs) in [(HOSTILE, 3), ("globex", 40)] {
        let resize = job("resize", &json!({ "tenant": tenant })).queue("images");
        client.enqueue_many(vec![resize; jobs]).await.unwrap();
    }
    let mut members = vec![job("import_row", &json!({})); MEMBERS];
    members[MEMBERS - 100] = job(HOSTILE, &json!({ "file": HOSTILE })).run_in(24 * HOUR);
    let batch = client.batch(members).then(job("send_report", &json!({}))).await.unwrap();
    let order = json!({ "order": 123 });
    let charge = client.track(job("charge_card", &order)).await.unwrap();
    let approval = client.track(job("approve_order", &order).after([&charge])).await.unwrap();
    let last = client.track(job("ship_order", &order).after([&approval])).await.unwrap();
    let is_stuck = async || batch.progress().await.unwrap().pending == 1;
    until("one member is left", is_stuck).await;
    assert_eq!(last.wait(WAIT_MAX).await.unwrap().outcome(), Some(PromiseOutcome::Cancelled));
    let member = client.workflow(batch.handle().id()).await.unwrap().parents[0].job;
    Trouble { batch, member, charge: charge.id(), approval, last }
}

async fn resume_tenant(bench: &Bench, operator: &Operator<'_>) -> Vec<String> {
    let (browser, globex) = (operator.browser, "//tr[contains(., 'globex')]");
    operator.click("//nav", "Queues").await;
    operator.click("//tr[@id='queue-images']", "images").await;
    operator.sees("groups", &format!("{HOSTILE}\npaused")).await;
    operator.click("//tr[contains(., 'alert')]", "Resume").await;
    let completed = async || bench.client.counts("images").await.unwrap().completed;
    until("the tenant's jobs have run", async || completed().await == 4).await;

    operator.click("", "Edit limits").await;
    operator.sees("limits", "Limits of images").await;
    browser.click("//input[@name='rate']").await;
    browser.press("20\u{e007}").await;
    operator.click(globex, "Pause").await;
    operator.sees("group", "Group “globex” of images").await;
    operator.click("", "Pause group").await;
    operator.click(globex, "Cancel jobs").await;
    operator.sees("cancel-group", "Cancel 39 jobs?").await;
    operator.click("//form", "Cancel 39 jobs").await;
    operator.sees("group-cancelled", "Cancelled 39 jobs").await;
    let group = |name| format!("group “{name}” of queue images");
    let limits = bench.client.limited_queues().await.unwrap().remove(0).limits.unwrap();
    assert_eq!(limits.queue_limit(), Limit::running(50).and_rate(Rate::per_second(20)));
    vec![
        line("resume-group", &group(HOSTILE), 1),
        format!("{} limits={:?}", line("set-limits", "queue images", 1), limits.to_string()),
        line("pause-group", &group("globex"), 1),
        line("cancel", &format!("unfinished jobs in {}", group("globex")), 39),
    ]
}

async fn unblock_batch(trouble: &Trouble, operator: &Operator<'_>) -> Vec<String> {
    let member = format!("job {}", trouble.member);
    operator.click("//nav", "Workflows").await;
    operator.sees("list", &format!("Held up by {member}, {HOSTILE}")).await;
    operator.click("//table", "batch").await;
    operator.sees("batch", "5,000 members: 1 pending").await;
    operator.click("//tbody/tr[1]", &member).await;
    operator.sees("member", &json!(HOSTILE).to_string()).await;
    operator.click("", "Run now").await;
    operator.click("//form", "Run 1 job now").await;
    assert_eq!(trouble.batch.wait(WAIT_MAX).await.unwrap().completed, MEMBERS as i64);
    vec![line("run-now", &member, 1)]
}

async fn repair_workflow(bench: &Bench, trouble: &Trouble, operator: &Operator<'_>) -> Vec<String> {
    let browser = operator.browser;
    operator.click("//nav", "Workflows").await;
    operator.click("//tbody/tr[1][contains(., 'charge_card')]", "job").await;
    operator.sees("failed", "approve_order\ncancelled").await;
    operator.click("", "Retry…").await;
    operator.click("//form", "Retry 3 jobs").await;
    operator.sees("retried", "charge_card completed").await;
    let is_suspended = async || {
        let awaited = bench.client.workflow(trouble.approval.id()).await.unwrap().awaited;
        awaited.is_some_and(|on| on.kind == PromiseKind::Signal)
    };
    until("the job waits for its signal", is_suspended).await;
    operator.click("//li[contains(., 'approve_order')]", "job").await;
    operator.sees("waiting", &format!("Send “{HOSTILE}”")).await;
    operator.click("", "Send “").await;
    browser.click("//textarea").await;
    browser.press("\"</textarea><script>").await;
    operator.click("", "Send signal").await;
    operator.sees("signal", "Not sent.").await;
    browser.click("//textarea").await;
    browser.press("\"").await;
    operator.click("", "Send signal").await;
    // A retried job's handle has its earlier outcome until the new run finishes.
    let outcome = async || trouble.last.status().await.unwrap().outcome();
    until("the order is shipped", async || outcome().await == Some(PromiseOutcome::Completed))
        .await;
    let value: String = trouble.approval.result(Duration::ZERO).await.unwrap();
    assert_eq!(value, "</textarea><script>");
    vec![
        line("retry-downstream", &format!("job {}", trouble.charge), 3),
        line("signal", &format!("job {} signal {HOSTILE}", trouble.approval.id()), 1),
    ]
}

fn line(action: &str, filter: &str, count: u64) -> String {
    format!("action={action:?} filter={filter:?} count={count}")
}

async fn operate(width: u32) {
    let user = format!("operator-{width}");
    let (profile, pictures) = directories(&user);
    let bench = Bench::new().await;
    let worker = Worker::new(bench.client.clone()).queue("mail", 256).queue("images", 4);
    let working = worker.fallback(handle).start().await.unwrap();
    let (trouble, browser) = tokio::join!(stage(&bench), Browser::start(&profile));
    let operator = Operator { browser: &browser, pictures: &pictures, story: "operate", width };
    browser.look(width, "light").await;
    browser.send_header(USER_HEADER, &user).await;
    browser.open(&url(bench.page(audited()).await, "/queues")).await;
    let mut expected = resume_tenant(&bench, &operator).await;
    expected.extend(unblock_batch(&trouble, &operator).await);
    expected.extend(repair_workflow(&bench, &trouble, &operator).await);
    until("all changes are logged", async || changes_by(&user).len() >= expected.len()).await;
    assert_eq!(changes_by(&user), expected);
    drop(browser);
    working.shutdown(WAIT_MAX).await.unwrap();
    // The browser may still be closing its files.
    let _ = std::fs::remove_dir_all(profile);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn limits_and_workflows_are_operated_on_a_large_screen() {
    operate(1280).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn limits_and_workflows_are_operated_on_a_phone() {
    operate(390).await;
}
