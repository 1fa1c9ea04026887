//! A retry revives what the failure stopped, except for jobs whose failure hooks may have run.

use JobState::Completed;
use awa::{Effect, Selection};
use awa_core::ops::RunRequests;
use awa_core::{Asked, RequestId, RequestOutcome};

use super::*;

#[tokio::test]
#[ignore = "slow tier"]
async fn every_retry_revives_what_the_failure_stopped() {
    on_both(async |client| {
        for way in ["id", "filter", "kind", "queue", "args", "fresh", "forgetting", "request"] {
            let charge = client.track(job("bad")).await.unwrap();
            let ship = client.track(job("ship").after([&charge])).await.unwrap();
            client.track(job("mail").after([&ship])).await.unwrap();
            drain(client, by_kind).await;
            let id = charge.id();
            match way {
                "id" => _ = client.retry(id).await.unwrap(),
                "filter" => _ = client.jobs(Selection::all()).retry().await.unwrap(),
                "kind" => _ = client.retry_failed_by_kind("bad").await.unwrap(),
                "queue" => _ = client.retry_failed_by_queue("q").await.unwrap(),
                "args" => _ = client.jobs(Selection::ids([id])).retry().args(&1).await.unwrap(),
                "fresh" => _ = client.retry_fresh(id).await.unwrap(),
                "request" => request(client, id, Asked::Retry).await,
                _ => _ = client.retry_forgetting_failures(id).await.unwrap(),
            }
            let expected = ["bad", "ship", "mail"].map(|kind| (kind, Completed));
            assert_eq!(states(&drain(client, succeed).await), expected, "{way}");
        }
    })
    .await;
}

#[tokio::test]
async fn the_id_of_a_batch_retries_its_failed_members() {
    let client = &testing::client(&["q"]).await.unwrap();
    let requested = async |batch: JobId| {
        request(client, batch, Asked::Retry).await;
        let run = RunRequests::new(RequestId(0), 100).unwrap();
        client.run(run).await.unwrap().unwrap().done[0].1
    };
    for is_requested in [false, true] {
        let batch = client.batch([job("bad"), job("good")]).on_success(job("mail")).await.unwrap();
        let batch = batch.handle().id();
        drain(client, by_kind).await;
        if is_requested {
            assert_eq!(requested(batch).await, RequestOutcome::Retried);
        } else {
            assert_eq!(client.retry(batch).await.unwrap().retried.len(), 2);
        }
        let ran = drain(client, succeed).await;
        assert_eq!(states(&ran), [("bad", Completed), ("mail", Completed)]);
        assert_eq!(requested(batch).await, RequestOutcome::Left(Completed));
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_dependant_whose_hook_has_run_is_revived_only_on_request() {
    on_both(async |client| {
        for is_batch in [false, true] {
            let ship = job("ship").on_failure_or_cancel(job("refund"));
            let parent = if is_batch {
                client.batch([job("bad")]).on_success(job("mail")).await.unwrap().handle()
            } else {
                let charge = client.track(job("bad")).await.unwrap();
                client.track(job("mail").after([&charge]).on_failure(job("alert"))).await.unwrap();
                charge.handle()
            };
            let ship = client.track(ship.after([parent])).await.unwrap().id();
            let charge = drain(client, by_kind).await[0].job;

            let jobs = client.jobs(Selection::ids([charge]));
            let report = jobs.retry().await.unwrap();
            assert_eq!(
                Vec::from_iter(report.sample(Effect::HookHasRun).iter().map(|it| it.job)),
                [ship]
            );
            assert_eq!(
                states(&drain(client, succeed).await),
                [("bad", Completed), ("mail", Completed)]
            );
            assert_eq!(jobs.retry_downstream().await.unwrap().count(Effect::HookHasRun), 1);
            assert_eq!(client.retry(ship).await.unwrap().retried, [ship]);
            assert_eq!(states(&drain(client, succeed).await), [("ship", Completed)]);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_dependant_that_ended_before_the_upgrade_is_revived_only_on_request() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let charge = client.track(job("bad")).await.unwrap();
    let ship = client.track(job("ship").after([&charge])).await.unwrap();
    drain(client, by_kind).await;
    bench.execute("update S.promises set has_run_hook = null").await;

    let jobs = client.jobs(Selection::ids([charge.id()]));
    let report = jobs.retry().await.unwrap();
    assert_eq!(Vec::from_iter(report.effects()), [Effect::Changed, Effect::EndedBeforeUpgrade]);
    assert_eq!(report.sample(Effect::EndedBeforeUpgrade)[0].job, ship.id());
    assert_eq!(jobs.retry_downstream().await.unwrap().count(Effect::Revived), 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_requested_retry_skips_what_any_retry_skips() {
    on_both(async |client| {
        let charge = client.track(job("bad")).await.unwrap();
        client.track(job("mail").after([&charge])).await.unwrap();
        let ship = job("ship").on_failure_or_cancel(job("refund"));
        client.track(ship.after([&charge])).await.unwrap();
        let gift = client.track(job("gift").after([&charge])).await.unwrap();
        drain(client, by_kind).await;
        client.cancel(&[gift.id()], HOUR).await.unwrap();

        request(client, charge.id(), Asked::Retry).await;
        let ran = drain(client, succeed).await;
        assert_eq!(states(&ran), [("bad", Completed), ("mail", Completed)]);
    })
    .await;
}
