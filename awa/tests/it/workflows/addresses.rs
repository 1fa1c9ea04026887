//! Signals that are sent to an address.

use JobState::{Completed, Failed, WaitingExternal};
use awa::SignalOutcome::{Accepted, Duplicate, JobCancelled, JobCompleted, TimedOut};
use awa::{Tracked, UserError};

use super::*;

/// Returns what is sent to the address in its args. A job of the kind `hasty` doesn't wait.
async fn order(attempt: Attempt) -> Result<(), Failure> {
    let address: String = serde_json::from_str(attempt.args()).unwrap();
    let paid = attempt.signal_at("paid", &address).await?;
    if attempt.kind() != "hasty" {
        attempt.set_result(&paid.wait::<u32>(HOUR).await?)?;
    }
    Ok(())
}

async fn track(client: &Client, kind: &str, address: &str) -> Tracked {
    client.track(Job::new(kind, address).queue("q").max_attempts(1)).await.unwrap()
}

async fn paid(job: &Tracked) -> Option<u32> {
    job.status().await.unwrap().value().unwrap()
}

#[tokio::test]
async fn the_first_value_arrives_whether_it_is_sent_early_or_late() {
    on_both(async |client| {
        assert_eq!(client.signal_at("order/1", &1).await.unwrap(), Accepted);
        assert_eq!(client.signal_at("order/1", &9).await.unwrap(), Duplicate);
        let (early, late) =
            (track(client, "k", "order/1").await, track(client, "k", "order/2").await);
        assert_eq!(states(&drain(client, order).await), [("k", Completed), ("k", WaitingExternal)]);
        assert_eq!(client.signal_at("order/2", &2).await.unwrap(), Accepted);
        drain(client, order).await;
        assert_eq!((paid(&early).await, paid(&late).await), (Some(1), Some(2)));
        for address in ["order/1", "order/2"] {
            assert_eq!(client.signal_at(address, &9).await.unwrap(), Duplicate);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_sender_learns_that_the_job_no_longer_waits() {
    on_both(async |client| {
        let cancelled = client.enqueue(Job::new("k", "cancelled").queue("q")).await.unwrap();
        track(client, "hasty", "completed").await;
        track(client, "k", "timed out").await;
        drain(client, order).await;
        client.cancel(&[cancelled], HOUR).await.unwrap();
        testing::advance(client, HOUR).await.unwrap();
        drain(client, order).await;
        for (address, outcome) in
            [("cancelled", JobCancelled), ("completed", JobCompleted), ("timed out", TimedOut)]
        {
            assert_eq!(client.signal_at(address, &1).await.unwrap(), outcome);
        }
        let error = client.signal_at("", &1).await.unwrap_err();
        assert!(matches!(error.as_user_error(), Some(UserError::Empty { .. })));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn one_unfinished_job_holds_an_address() {
    on_both(async |client| {
        let (first, second) = (track(client, "k", "a").await, track(client, "k", "a").await);
        assert_eq!(states(&drain(client, order).await), [("k", WaitingExternal), ("k", Failed)]);
        let error = second.status().await.unwrap().error().unwrap();
        assert!(
            error.starts_with(&format!(r#"signal "paid": job {} holds"#, first.id())),
            "{error}"
        );
        client.cancel(&[first.id()], HOUR).await.unwrap();
        client.retry(second.id()).await.unwrap();
        drain(client, order).await;
        assert_eq!(client.signal_at("a", &2).await.unwrap(), Accepted);
        drain(client, order).await;
        assert_eq!(paid(&second).await, Some(2));

        client.retry(first.id()).await.unwrap();
        drain(client, order).await;
        assert_eq!(client.signal_at("a", &1).await.unwrap(), Accepted);
        drain(client, order).await;
        assert_eq!(paid(&first).await, Some(1));
    })
    .await;
}

#[tokio::test]
async fn an_early_value_expires_and_a_mistyped_one_can_be_sent_again() {
    on_both(async |client| {
        assert_eq!(client.signal_at("a", &1).await.unwrap(), Accepted);
        testing::advance(client, 8 * DAY).await.unwrap();
        drain(client, order).await;
        assert_eq!(client.signal_at("a", "two").await.unwrap(), Accepted);
        let job = track(client, "k", "a").await;
        assert_eq!(states(&drain(client, order).await), [("k", Failed)]);
        client.retry_from_step(job.id(), "paid").await.unwrap();
        assert_eq!(client.signal_at("a", &2).await.unwrap(), Accepted);
        drain(client, order).await;
        assert_eq!(paid(&job).await, Some(2));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn senders_that_race_with_their_jobs_lose_no_signal() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let running = worker(client, order).start().await.unwrap();
    let mut jobs = Vec::new();
    for n in 0..60 {
        let address = format!("order/{n}");
        let send = async || {
            tokio::time::sleep(Duration::from_millis(u64::from(n % 20))).await;
            client.signal_at(&address, &n).await.unwrap()
        };
        let (job, a, b) = tokio::join!(track(client, "k", &address), send(), send());
        assert!([[Accepted, Duplicate], [Duplicate, Accepted]].contains(&[a, b]));
        jobs.push((job, n));
    }
    for (job, n) in jobs {
        assert_eq!(job.result::<u32>(HOUR / 60).await.unwrap(), n);
    }
    running.shutdown(HOUR).await.unwrap();
}
