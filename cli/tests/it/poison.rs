//! A job that kills its `awa work` process.

use std::os::unix::process::ExitStatusExt as _;
use std::process::Child;
use std::time::{Duration, Instant};

use awa::{Client, JobId, JobState};
use awa_core::Span;
use awa_core::ask::FindSilent;
use awa_core::ops::RescueSilent;

use crate::common::{Bench, WAIT_MAX};

/// The worker is the command's parent. Healthy jobs outlast the first two workers.
const HANDLER: &str = r#"
    if [ "$AWA_KIND" = poison ]; then kill -9 $PPID; exit; fi
    while [ "$ROUND" -le 2 ] && kill -0 $PPID; do sleep 0.05; done 2>/dev/null"#;

/// Kills its worker when dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It has usually ended.
        let _ = self.0.kill();
        self.0.wait().unwrap();
    }
}

/// Does the leader's work without its delays: rescues all workers but the `live` process, and promotes every deferred job.
async fn maintain(client: &Client, jobs: &[JobId], live: Option<u32>) {
    let workers = client.run(FindSilent { after: Span::ZERO }).await.unwrap().unwrap();
    for dead in workers.into_iter().filter(|w| Some(w.process) != live.map(i64::from)) {
        // A refused rescue is repeated by the next call.
        let _ = client.run(RescueSilent::new(dead, 100).unwrap()).await.unwrap();
    }
    for &job in jobs {
        client.run(awa_core::ask::PromoteJob { job }).await.unwrap().unwrap();
    }
}

/// H06, H18, H80: only the culprit fails, also among jobs with unique keys and turns.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_the_job_that_kills_its_worker_fails() {
    let bench = Bench::new();
    let lines = [
        r#"{"kind":"fine","max_attempts":2}"#,
        r#"{"kind":"fine","max_attempts":2,"key":"a","until":"in_turn"}"#,
        r#"{"kind":"fine","max_attempts":2,"key":"b"}"#,
        r#"{"kind":"poison","max_attempts":2,"key":"c","until":"in_turn"}"#,
        r#"{"kind":"fine","max_attempts":2,"key":"d","until":"started"}"#,
    ];
    let jobs: Vec<_> = lines.iter().map(|line| JobId(bench.enqueue(line)[0])).collect();
    let client = Client::connect(&bench.url, &bench.schema).await.unwrap();
    let (mut deaths, begun) = (0, Instant::now());
    let mut worker: Option<Process> = None;
    loop {
        assert!(begun.elapsed() < 5 * WAIT_MAX, "jobs are unfinished after {deaths} deaths");
        if let Some(status) = worker.as_mut().and_then(|worker| worker.0.try_wait().unwrap()) {
            assert_eq!(status.signal(), Some(9));
            (worker, deaths) = (None, deaths + 1);
        }
        maintain(&client, &jobs, worker.as_ref().map(|worker| worker.0.id())).await;
        let counts = client.counts("q").await.unwrap();
        if counts.completed + counts.failed == 5 {
            break;
        }
        if worker.is_none() && counts.running == 0 {
            let mut command =
                bench.command(&["work", "q", "--concurrency", "8", "--exec", HANDLER]);
            worker = Some(Process(command.env("ROUND", (deaths + 1).to_string()).spawn().unwrap()));
        }
        client.notify_workers("q").await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for job in jobs {
        let row = client.load(job).await.unwrap().unwrap();
        let error = row.last_error.unwrap();
        if row.kind == "poison" {
            assert_eq!((row.state, row.attempt.0, deaths), (JobState::Failed, 2, 5));
            assert!(error.starts_with("the job probably kills its worker"), "{error}");
        } else {
            assert_eq!((row.state, row.attempt.0), (JobState::Completed, 2), "{error}");
        }
    }
}
