//! The job view shows waits, steps, results, batches and dependencies, but no handle or token.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobState, Worker};
use awa_page::Settings;

use crate::common::{Bench, HOSTILE, WAIT_MAX};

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
    let hook = client.list(awa::ListFilter::newest(JobState::Completed, 1)).await.unwrap();
    let hook = hook[0].as_ref().unwrap().job;
    for (job, text) in [(good, "alert(1)"), (order, "example.org"), (hook, "private error")] {
        site.get(&format!("/jobs/{job}")).await.has(&[text]);
        let body = hiding.get(&format!("/jobs/{job}")).await.body;
        assert!(!body.contains(text), "{body}");
    }
}
