//! Each mode of a unique key with each feature of workflows. docs/reference/workflows.md has the table.

use JobState::{Cancelled, Completed, Failed, Scheduled};
use awa::{Until, UserError};

use super::*;

const MODES: [Until; 6] = [
    Until::Done,
    Until::Started,
    Until::InTurn,
    Until::Replaced,
    Until::For(Duration::from_secs(1 << 31)),
    Until::Forever,
];

fn keyed(kind: &str, mode: Until) -> Job {
    job(kind).key(&format!("{mode:?}")).unique(mode)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn tracking_a_held_key_returns_its_holder_and_keeps_one_hook() {
    on_both(async |client| {
        for mode in MODES {
            let parent = client.track(job("parent")).await.unwrap();
            let bad = || keyed("bad", mode).after([&parent]).on_failure(job("hook"));
            let (first, second) =
                (client.track(bad()).await.unwrap(), client.track(bad()).await.unwrap());
            assert_eq!(first.handle() != second.handle(), mode == Until::Replaced, "{mode:?}");
            let ran = drain(client, by_kind).await;
            let mut expected = vec![("parent", Completed), ("bad", Failed), ("hook", Completed)];
            if mode == Until::Replaced {
                expected.insert(1, ("bad", Cancelled));
            }
            assert_eq!(states(&ran), expected, "{mode:?}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn new_parents_are_never_dropped() {
    on_both(async |client| {
        let parent = client.track(job("parent").run_in(HOUR)).await.unwrap();
        for mode in MODES {
            let holder = client.track(keyed("k", mode)).await.unwrap().id();
            match client.track(keyed("k", mode).after([&parent])).await {
                Ok(newer) => assert!(mode == Until::Replaced && newer.id() != holder),
                Err(error) => assert_eq!(
                    error.as_user_error(),
                    Some(&UserError::HolderLacksParent { job: holder })
                ),
            }
        }
    })
    .await;
}

async fn two_steps(attempt: Attempt) -> Result<(), Failure> {
    attempt.step("first", || succeed(attempt.clone())).await?;
    Ok(attempt.sleep("second", HOUR).await?)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn steps_work_unless_the_key_coalesces_changes() {
    on_both(async |client| {
        for mode in MODES {
            client.enqueue(keyed("k", mode)).await.unwrap();
            let ran = drain(client, two_steps).await;
            let coalesces = matches!(mode, Until::Started | Until::InTurn);
            assert_eq!(
                states(&ran),
                [("k", if coalesces { Failed } else { Scheduled })],
                "{mode:?}"
            );
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_workflow_that_has_begun_is_not_replaced() {
    on_both(async |client| {
        let order = || keyed("k", Until::Replaced);
        client.enqueue(order()).await.unwrap();
        drain(client, two_steps).await;
        let replaced = client.enqueue(order()).await.unwrap();
        client.enqueue(order()).await.unwrap();
        assert_eq!(states(&drain(client, two_steps).await), [("k", Cancelled), ("k", Scheduled)]);
        client.retry(replaced).await.unwrap();
        assert_eq!(states(&drain(client, two_steps).await), [("k", Scheduled)]);
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain(client, two_steps).await), [("k", Completed); 3]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_key_that_outlasts_its_result_says_so() {
    on_both(async |client| {
        let first = client.track(keyed("k", Until::Forever)).await.unwrap();
        drain(client, by_kind).await;
        assert_eq!(
            client.track(keyed("k", Until::Forever)).await.unwrap().handle(),
            first.handle()
        );
        testing::advance(client, 8 * DAY).await.unwrap();
        drain(client, by_kind).await;
        let error = client.track(keyed("k", Until::Forever)).await.unwrap_err();
        assert!(error.to_string().contains("its outcome has expired"), "{error}");
        assert_eq!(client.counts("q").await.unwrap().available, 0);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_successor_of_a_tracked_job_is_tracked() {
    let bench = Bench::new().await;
    let client = &bench.client;
    for mode in [Until::Started, Until::InTurn] {
        let first = client.track(keyed("k", mode)).await.unwrap();
        // An open producer makes the job start with a successor.
        let mut connection = crate::common::connect_to(&bench).await;
        let producer = connection.transaction().await.unwrap();
        client.track(keyed("k", mode)).tx(&producer).await.unwrap();
        // The job is deferred twice, and its successor once.
        for _ in 0..3 {
            drain(client, by_kind).await;
            testing::advance(client, HOUR).await.unwrap();
        }
        assert_eq!(first.status().await.unwrap().value::<String>().unwrap(), "k");
        producer.commit().await.unwrap();
        let successor = client.track(keyed("k", mode)).await.unwrap();
        assert_eq!(client.counts("q").await.unwrap().available, 1);
        assert_ne!(successor.id(), first.id());
        drain(client, by_kind).await;
        assert_eq!(successor.result::<String>(HOUR).await.unwrap(), "k");
    }
}
