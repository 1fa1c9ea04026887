//! Queues of a shop in the middle of an incident, to be looked at.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobId, RunningWorker, Selection, Worker};
use serde_json::json;

use crate::common::{Bench, WAIT_MAX};

/// Jobs, each with its queue, kind and number.
const DONE: [(&str, &str, i64); 5] = [
    ("mail", "send_receipt", 400),
    ("images", "resize", 250),
    ("search", "index_product", 900),
    ("webhooks", "notify_partner", 120),
    ("billing", "charge_card", 60),
];

/// Fills the queues, and leaves a worker that runs some jobs until it is shut down. Gives a job that failed.
pub async fn fill(bench: &Bench) -> (JobId, RunningWorker) {
    for queue in ["mail", "images", "search", "webhooks", "billing", "reports"] {
        bench.client.declare_queue(queue, 1).await.unwrap();
    }
    let args =
        json!({ "invoice": 20_881, "customer": "c_7f2a91", "amount": "129.00", "currency": "EUR" });
    let jobs =
        |queue: &str, kind: &str, n: i64| vec![Job::new(kind, &args).queue(queue); n as usize];
    for (queue, kind, n) in DONE {
        bench.client.enqueue_many(jobs(queue, kind, n)).await.unwrap();
    }
    let all: i64 = DONE.iter().map(|(_, _, n)| n).sum();
    let working = work(bench, Worker::new(bench.client.clone()).fallback(|attempt: Attempt| async move {
        match (attempt.kind(), attempt.job().0 % 5) {
            ("charge_card", 0) => Err(Failure::permanent("connect payments.internal:443: connection refused".to_owned())),
            ("resize", 0) => Err(Failure::permanent("unsupported image format: HEIC, 4,032 x 3,024 pixels, of a camera that writes a profile which the library doesn’t know".to_owned())),
            ("notify_partner", 0) => Err(Failure::retry_after("503 Service Unavailable".to_owned(), Duration::from_secs(3_600))),
            (_, _) => Ok(()),
        }
    }));
    let working = working.start().await.unwrap();
    let over = |stats: &awa::WorkerStats| (stats.completed + stats.failed) as i64 >= all;
    tokio::time::timeout(WAIT_MAX, working.watch().wait_for(over)).await.unwrap().unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();

    record_history(bench).await;

    bench.client.enqueue_many(jobs("reports", "monthly_report", 86)).await.unwrap();
    bench.client.pause(Some("reports"), "ada", "the warehouse is being moved", None).await.unwrap();
    let later = Job::new("send_newsletter", &args).queue("mail").run_in(Duration::from_secs(7_200));
    bench.client.enqueue_many(vec![later; 312]).await.unwrap();
    bench.client.enqueue_many(jobs("mail", "send_receipt", 4_821)).await.unwrap();
    // The queue fell behind a while ago.
    let late = format!(
        "update {}.ready_entries set run_at = run_at - interval '14 min' where kind = 'send_receipt'",
        bench.schema
    );
    bench.sql.batch_execute(&late).await.unwrap();
    let busy = work(
        bench,
        Worker::new(bench.client.clone()).fallback(|attempt: Attempt| async move {
            if attempt.kind() == "send_receipt" { std::future::pending().await } else { Ok(()) }
        }),
    );
    let busy = busy.start().await.unwrap();
    let over = |stats: &awa::WorkerStats| stats.claimed >= 16;
    tokio::time::timeout(WAIT_MAX, busy.watch().wait_for(over)).await.unwrap().unwrap();
    bench.client.rotate(awa::engine::Ring::Queue).await.unwrap();
    let billing = Selection::all().queue("billing").state(awa::JobState::Failed);
    let failed = bench.client.jobs(billing).list(1).await.unwrap()[0].as_ref().unwrap().row.job;
    (failed, busy)
}

/// Enqueues jobs at rates that rise and fall, until it is dropped.
pub async fn sell(bench: &Bench) {
    let mut ticks = tokio::time::interval(Duration::from_millis(500));
    for tick in 0..i32::MAX {
        ticks.tick().await;
        for (phase, (queue, kind, n)) in (0..).zip(DONE) {
            let jobs = n as f64 / 30.0 * (1.5 + f64::from(tick / 2 + phase).sin());
            let job = Job::new(kind, &json!({})).queue(queue);
            bench.client.enqueue_many(vec![job; jobs as usize]).await.unwrap();
        }
    }
}

fn work(_: &Bench, worker: Worker) -> Worker {
    let queues = ["images", "search", "webhooks", "billing", "reports"];
    queues
        .into_iter()
        .fold(worker.maintenance(None), |worker, queue| worker.queue(queue, 8))
        .queue("mail", 16)
}

/// Stores samples for the charts, with an incident and a gap in each range.
async fn record_history(bench: &Bench) {
    let samples = format!(
        "insert into {}.activity_samples
         select r.period_s, date_bin(make_interval(secs => r.period_s), now(), 'epoch') - make_interval(secs => r.period_s * n), q.queue,
                j.jobs * (1 - j.failing), j.jobs * j.failing, j.jobs, j.jobs * (0.04 + 3 * j.failing), j.jobs, j.jobs * 0.3,
                n % 7 * 20 + 9000 * j.failing, false
           from (values (60, 60), (900, 96), (7200, 84)) as r (period_s, periods)
          cross join (values ('', 9), ('billing', 1)) as q (queue, weight)
          cross join generate_series(0, r.periods - 1) as n
          cross join lateral (select r.period_s * q.weight * (1.5 + sin(n / 4.0)) as jobs,
                                     greatest(0.6 - abs(n - 12) / 10.0, n % 3 * 0.002) as failing) as j
          where n not between 35 and 41 or n = 38",
        bench.schema
    );
    bench.sql.batch_execute(&samples).await.unwrap();
}
