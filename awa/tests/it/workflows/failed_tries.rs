//! What operators see of failed tries.

use awa::Selection;
use awa::workflow::StepPolicy;
use tracing::level_filters::LevelFilter;

use super::*;
use crate::common::log::Log;

/// Completes whatever becomes of its step. The job's kind says how the tries end.
async fn order(attempt: Attempt) -> Result<(), Failure> {
    let ship = async || match attempt.kind() {
        "busy" => Err(Failure::retry("courier down")),
        "rejected" => Err(Failure::permanent("no address")),
        "unsure" => Err(Failure::unknown("no response")),
        "hang" => std::future::pending().await,
        "panic" => panic!("a bug"),
        "snooze" => Err(Failure::snooze(100 * DAY)),
        // A value that resembles a stored failure.
        _ => Ok(serde_json::json!({ "failed": { "error": "courier down" } })),
    };
    let policy = StepPolicy::new().attempts(2).backoff(HOUR).timeout(Duration::from_millis(20));
    let _ = attempt.try_step("ship", policy, ship).await?;
    Ok(attempt.sleep("replay", HOUR).await?)
}

#[tokio::test]
async fn each_failed_try_is_observed_and_logged_once() {
    for (kind, error, is_unknown, tries, warnings) in [
        ("busy", "courier down", false, 2, 1),
        ("rejected", "no address", false, 1, 1),
        ("unsure", "no response", true, 2, 1),
        ("hang", "timed out", true, 2, 2),
        ("panic", "a bug", true, 2, 2),
        ("snooze", "", false, 0, 0),
        ("fine", "", false, 0, 0),
    ] {
        let (log, _guard) = Log::start(LevelFilter::INFO);
        let client = &testing::client(&["q"]).await.unwrap();
        let id = client.enqueue(job(kind)).await.unwrap();
        let (sender, observed) = std::sync::mpsc::channel();
        for _ in 0..3 {
            let sender = sender.clone();
            let worker = worker(client, order)
                .observe_tries(|_| panic!("a broken observer"))
                .observe_tries(move |failed| sender.send(failed.clone()).unwrap());
            testing::drain(worker).await.unwrap();
            testing::advance(client, DAY).await.unwrap();
        }
        assert_eq!(row(client, id).await.state == JobState::Completed, kind != "snooze");
        let observed = Vec::from_iter(observed.try_iter());
        assert_eq!(observed.len(), tries, "{kind}");
        for (failed, nth) in observed.iter().zip(1..) {
            assert_eq!((failed.attempt().job(), failed.step(), failed.number()), (id, "ship", nth));
            assert_eq!(
                (failed.is_unknown(), failed.is_last()),
                (is_unknown, nth as usize == tries)
            );
            assert!(failed.error().contains(error), "{}", failed.error());
        }
        assert_eq!(log.count("a try of a step failed"), tries, "{kind}");
        assert_eq!(log.count(" WARN "), warnings, "{kind}");
    }
}

/// The kinds of the selected jobs, on which a search and a list agree.
async fn kinds(client: &Client, terms: &str) -> String {
    let jobs = client.jobs(terms.parse().unwrap());
    let listed = jobs.list(10).await.unwrap().into_iter();
    let listed = Vec::from_iter(listed.map(|job| job.unwrap().row.kind));
    let search = jobs.find(10).await.unwrap();
    assert!(search.found().iter().map(|job| &job.row.kind).eq(&listed), "{terms}");
    listed.join(" ")
}

#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_are_found_by_their_tries_while_they_back_off_and_after_they_complete() {
    on_both(async |client| {
        let ids = client.enqueue_many(["busy", "hang", "fine"].map(job)).await.unwrap();
        let by_error = Selection::all().error("courier");
        assert_eq!(by_error.other_readings()[0], Selection::all().try_error("courier"));
        for state in [JobState::Scheduled, JobState::Scheduled, JobState::Completed] {
            drain(client, order).await;
            assert_eq!(row(client, ids[0]).await.state, state);
            assert_eq!(kinds(client, "try-error:").await, "hang busy");
            assert_eq!(kinds(client, "try-error:courier").await, "busy");
            assert_eq!(kinds(client, r#"try-error:"step \"ship\": it timed""#).await, "hang");
            assert_eq!(kinds(client, "try-error:%").await, "");
            assert_eq!(client.jobs(by_error.clone()).cancel(HOUR).await.unwrap().matched(), 0);
            testing::advance(client, DAY).await.unwrap();
        }
        client.enqueue_many(["busy", "hang"].map(job)).await.unwrap();
        drain(client, order).await;
        client.jobs(Selection::all().try_error("courier")).cancel(HOUR).await.unwrap();
        assert_eq!(kinds(client, "state:cancelled try-error:").await, "busy");
        assert!(client.jobs(Selection::all().try_error("\0")).count().await.is_err());
    })
    .await;
}
