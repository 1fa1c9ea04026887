//! Warnings about handlers and schedules that probably do not do what their author meant.

use std::time::Duration;

use awa::{Worker, testing};
use tracing::level_filters::LevelFilter;

use crate::common::faults::soon;
use crate::common::log::Log;
use crate::common::{Bench, WAIT_MAX, job};

/// The handler blocks the runtime's only thread until the warning appears.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_handler_that_blocks_its_thread_is_named_while_it_blocks() {
    let bench = Bench::new().await;
    let (log, _scope) = Log::start(LevelFilter::WARN);
    let seen = log.clone();
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.handler_of("k", move |_, _: i64| {
        let start = std::time::Instant::now();
        while seen.count("blocked its thread") == 0 && start.elapsed() < WAIT_MAX {
            std::thread::sleep(Duration::from_millis(10));
        }
        async { Ok(()) }
    });
    let working = worker.start().await.unwrap();
    let id = bench.client.enqueue(job(1)).await.unwrap();
    soon("the job completes", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    assert_eq!(log.count(&format!("Attempt::is_stopping job={id} kind=\"k\" attempt=1")), 1);
}

#[tokio::test]
async fn an_ambiguous_schedule_is_stored_unchanged_with_a_warning() {
    let (log, _scope) = Log::start(LevelFilter::WARN);
    let client = testing::client(&["q"]).await.unwrap();
    let worker = Worker::new(client.clone()).queue("q", 1).fallback(|_| async { Ok(()) });
    let worker = worker.cron("a", "0 0 */1 * 1", "UTC", job(1));
    testing::drain(worker.cron("b", "0 0 * * 1", "UTC", job(2))).await.unwrap();
    assert_eq!(log.count("Vixie cron"), 1);
    let advice =
        r#"write "0 0 * * *" to keep this meaning, or "0 0 * * 1" to require both schedule="a""#;
    assert_eq!(log.count(advice), 1);
    assert_eq!(client.schedules().await.unwrap()[0].expression, "0 0 */1 * 1");
}

#[tokio::test(start_paused = true)]
async fn likely_mistakes_are_logged_at_startup() {
    let to = |kind, queue| awa::Job::new(kind, &1).queue(queue);
    let plain = || to("k", "q");
    // The scheduled job, the kind with a deadline, whether there is a fallback, and the warning.
    for (job, kind, has_fallback, warning) in [
        (plain().key("a").on_failure(to("other", "default")), "k", false, None),
        (to("other", "q").on_failure(to("other", "default")), "other", true, None),
        (to("k", "default"), "k", false, Some("job, but doesn't serve")),
        (plain().on_failure(to("k", "default")), "k", false, Some("hook, but doesn't serve")),
        (plain().on_failure(to("other", "q")), "k", false, Some("hook, but has no handler")),
        (plain().key("a").unique(awa::Until::Forever), "k", false, Some("only once")),
        (plain(), "other", false, Some("kind_deadline")),
    ] {
        let (log, _guard) = Log::start(LevelFilter::WARN);
        let client = testing::client(&["q", "default"]).await.unwrap();
        let mut worker =
            Worker::new(client).queue("q", 1).handler_of("k", async |_, _: i64| Ok(()));
        if has_fallback {
            worker = worker.fallback(async |_| Ok(()));
        }
        let worker = worker.kind_deadline(kind, None).cron("s", "@yearly", "UTC", job);
        let worker = worker.start().await.unwrap();
        assert_eq!(log.count("WARN awa::worker"), usize::from(warning.is_some()), "{warning:?}");
        assert!(warning.is_none_or(|words| log.count(words) == 1), "{warning:?}");
        worker.shutdown(Duration::ZERO).await.unwrap();
    }
}
