//! What an action reports of the workflows, batches and groups of its jobs, and that it comes true.

use std::time::Duration;

use awa::{
    Attempt, Client, Effect, Failure, Job, JobId, JobState, Limits, Selection, Tried, Worker,
    testing,
};
use serde_json::json;

use super::find::on_both;
use super::selections::{agreed, select};
use crate::common::{Bench, as_role, grant, make_role};

const HOUR: Duration = Duration::from_secs(3_600);

fn job(kind: &str) -> Job {
    super::find::job(kind, json!({ "tenant": kind }))
}

/// A label fails until the printer is fixed. An order fails with its label, unless it refunds.
async fn drain(client: &Client, is_fixed: bool) {
    let handle = move |attempt: Attempt| async move {
        match attempt.kind() {
            "label" if !is_fixed => return Err(Failure::permanent("no paper")),
            "order" => attempt.spawn_job::<()>("label", job("label")).await?.result().await?,
            "preorder" => {
                attempt.spawn_job::<()>("label", job("label").run_in(HOUR)).await?.result().await?
            }
            "refunds" | "refunds_and_fails" => {
                let label = attempt.spawn_job::<()>("label", job("label")).await?;
                assert!(matches!(label.try_result().await?, Tried::Failed(_)));
                attempt.step("refund", async || Ok::<_, Failure>(())).await?;
                if attempt.kind() == "refunds_and_fails" {
                    return Err(Failure::permanent("refunded"));
                }
            }
            "refunds_many" => {
                let labels = attempt.spawn_batch("labels", [job("label")]).await?;
                assert!(matches!(labels.try_result().await?, Tried::Failed(_)));
                let part = attempt.spawn_job::<()>("part", job("order")).await?;
                assert!(matches!(part.try_result().await?, Tried::Failed(_)));
            }
            _ => {}
        }
        Ok(())
    };
    testing::drain(Worker::new(client.clone()).queue("q", 8).fallback(handle)).await.unwrap();
}

async fn child(client: &Client, parent: JobId) -> JobId {
    client.tree(parent).await.unwrap()[0].id
}

async fn state(client: &Client, job: JobId) -> JobState {
    client.load(job).await.unwrap().unwrap().state
}

#[tokio::test]
async fn a_downstream_retry_by_filter_ships_no_refunded_order() {
    on_both(async |client| {
        let orders = client.enqueue_many([job("refunds"), job("order")]).await.unwrap();
        drain(client, false).await;
        let (refunded, needed) = (child(client, orders[0]).await, child(client, orders[1]).await);
        let (_, notes) =
            agreed(|| select(client, "kind:label").retry_downstream().limit(Some(1))).await;
        assert_eq!(
            notes,
            [(Effect::GivenUp, refunded), (Effect::Changed, needed), (Effect::Revived, orders[1])]
                .into()
        );
        drain(client, true).await;
        assert_eq!(
            [state(client, refunded).await, state(client, orders[1]).await],
            [JobState::Failed, JobState::Completed]
        );
        let (_, notes) =
            agreed(|| client.jobs(Selection::ids([refunded])).retry_downstream()).await;
        assert_eq!(notes, [(Effect::Changed, refunded), (Effect::RunsUnawaited, refunded)].into());
    })
    .await;
}

#[tokio::test]
async fn a_discarded_child_strands_its_workflow_until_that_spawns_another() {
    on_both(async |client| {
        let tracked = client.track(job("order")).await.unwrap();
        let (order, mail) =
            (tracked.id(), client.track(job("mail").after([&tracked])).await.unwrap().id());
        drain(client, false).await;
        let label = child(client, order).await;
        let (_, notes) = agreed(|| select(client, "kind:label").discard()).await;
        assert_eq!(
            notes,
            [(Effect::Changed, label), (Effect::Stranded, order), (Effect::Stranded, mail)].into()
        );
        let (_, notes) = agreed(|| select(client, "kind:order").retry_downstream()).await;
        assert!(notes.contains(&(Effect::NeedsLostJob, order)), "{notes:?}");
        drain(client, true).await;
        let rewind = client.jobs(Selection::ids([order])).retry_downstream().from_step("label");
        let plan = rewind.plan().await.unwrap();
        assert_eq!(plan.changed(), 1, "{plan}");
        for warning in [
            Effect::NeedsLostJob,
            Effect::Stranded,
            Effect::FailsAgain,
            Effect::CancelledAgain,
            Effect::Replays,
            Effect::RunsUnawaited,
        ] {
            assert_eq!(plan.count(warning), 0, "{plan}");
        }
        client.retry_from_step(order, "label").downstream().await.unwrap();
        drain(client, true).await;
        assert_eq!(state(client, mail).await, JobState::Completed);
    })
    .await;
}

#[tokio::test]
async fn a_follow_up_is_stranded_only_if_a_member_stays_failed() {
    on_both(async |client| {
        let batch =
            client.batch([job("label"), job("label")]).on_success(job("ship")).await.unwrap();
        let ship = batch.follow_up().unwrap();
        let mail = client.track(job("mail").after([&ship])).await.unwrap().id();
        drain(client, false).await;
        let plan = client
            .jobs(Selection::ids([batch.handle().id()]))
            .retry_downstream()
            .plan()
            .await
            .unwrap();
        assert_eq!(
            (plan.matched(), plan.count(Effect::NotFound), plan.count(Effect::Revived)),
            (0, 0, 4)
        );
        for stranded in [vec![ship.id(), mail], vec![]] {
            let (report, _) =
                agreed(|| select(client, "kind:label").retry().only_selected().limit(Some(1)))
                    .await;
            assert_eq!(
                Vec::from_iter(report.sample(Effect::Stranded).iter().map(|note| note.job)),
                stranded
            );
            drain(client, true).await;
            assert_eq!(
                select(client, "state:cancelled").count().await.unwrap(),
                stranded.len() as u64
            );
        }
    })
    .await;
}

#[tokio::test]
async fn a_cancellation_names_the_follow_ups_and_workflows_that_it_affects() {
    on_both(async |client| {
        let batch = client
            .batch([job("label").run_in(HOUR), job("pack").run_in(HOUR)])
            .on_success(job("ship"))
            .await
            .unwrap();
        let (ship, order) =
            (batch.follow_up().unwrap().id(), client.enqueue(job("preorder")).await.unwrap());
        drain(client, true).await;
        let (_, mut notes) = agreed(|| select(client, "kind:label").cancel(HOUR)).await;
        notes.retain(|(effect, _)| *effect != Effect::Changed);
        assert_eq!(
            notes,
            [(Effect::AlsoCancelled, ship), (Effect::SeesCancellation, order)].into()
        );
        assert_eq!(select(client, "kind:pack").reschedule(None).await.unwrap().changed(), 1);
        drain(client, true).await;
        assert_eq!(
            [state(client, ship).await, state(client, order).await],
            [JobState::Cancelled, JobState::Failed]
        );
    })
    .await;
}

#[tokio::test]
async fn running_jobs_now_names_those_of_a_paused_group() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
        let ids =
            client.enqueue_many(["a", "b"].map(|tenant| job(tenant).run_in(HOUR))).await.unwrap();
        client.pause_group("q", "a", HOUR).await.unwrap();
        let (_, notes) = agreed(|| select(client, "state:scheduled").reschedule(None)).await;
        assert_eq!(
            notes,
            [
                (Effect::Changed, ids[0]),
                (Effect::Changed, ids[1]),
                (Effect::GroupPaused, ids[0]),
                (Effect::RunsEarly, ids[0]),
                (Effect::RunsEarly, ids[1]),
            ]
            .into()
        );
    })
    .await;
}

#[tokio::test]
async fn a_filter_skips_the_members_and_grandchildren_of_a_refunded_order() {
    on_both(async |client| {
        client.enqueue(job("refunds_many")).await.unwrap();
        drain(client, false).await;
        let (report, _) = agreed(|| select(client, "state:failed").retry_downstream()).await;
        assert_eq!((report.matched(), report.count(Effect::GivenUp)), (3, 3));
        assert_eq!(select(client, "state:failed").count().await.unwrap(), 3);
    })
    .await;
}

#[tokio::test]
async fn only_the_same_selection_finishes_an_interrupted_downstream_retry() {
    on_both(async |client| {
        let parent = client.track(job("label")).await.unwrap();
        for _ in 0..6 {
            client.track(job("invoice").after([&parent])).await.unwrap();
        }
        drain(client, false).await;
        let terms = "kind:label error:paper since:1h";
        // Panicking ends the action between two pages, also in memory, where it never suspends.
        let interrupted = select(client, terms).retry_downstream().page_size(3);
        let interrupted = interrupted.on_progress(|_, total| assert!(total.is_none()));
        let interrupted = std::panic::AssertUnwindSafe(interrupted.into_future());
        assert!(futures_util::FutureExt::catch_unwind(interrupted).await.is_err());
        drain(client, true).await;
        assert_eq!(client.counts("q").await.unwrap().cancelled, 4);

        for (terms, revived) in [("kind:label error:paper since:1m", 0), (terms, 4), (terms, 0)] {
            let (report, _) = agreed(|| select(client, terms).retry_downstream()).await;
            assert_eq!((report.matched(), report.count(Effect::Revived)), (0, revived), "{terms}");
        }
        drain(client, true).await;
        assert_eq!(client.counts("q").await.unwrap().completed, 7);
    })
    .await;
}

#[tokio::test]
#[ignore = "large"]
async fn a_forgetting_retry_revives_a_job_whose_parents_are_in_different_pages() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let first = client.track(job("label")).await.unwrap();
    let second = client.track(job("label")).await.unwrap();
    let invoice = client.track(job("invoice").after([&first, &second])).await.unwrap();
    let mail = client.track(job("mail").after([&invoice])).await.unwrap();
    drain(client, false).await;

    let paged = tokio::sync::Notify::new();
    let action = || select(client, "kind:label").retry_downstream().forget_failures().page_size(1);
    let plan = action().plan().await.unwrap();
    let retry = action().on_progress(|_, total| {
        if total.is_some() {
            paged.notify_one();
        }
    });
    let mut retry = std::pin::pin!(retry.into_future());
    tokio::select! {
        biased;
        () = paged.notified() => {}
        _ = &mut retry => panic!("the retry has a second page"),
    }
    drain(client, true).await;
    assert_eq!(state(client, invoice.id()).await, JobState::Cancelled);
    let report = retry.await.unwrap();
    drain(client, true).await;
    assert_eq!(state(client, mail.id()).await, JobState::Completed, "{report}");
    assert_eq!([plan, report].map(|it| it.count(Effect::Revived)), [2, 2]);
}

#[tokio::test]
#[ignore = "large"]
async fn a_reader_previews_a_forgetting_retry() {
    let bench = Bench::new().await;
    let client = &bench.client;
    make_role(&bench.sql, "plans_rewinds").await;
    grant(&bench.sql, &bench.schema, "plans_rewinds", awa::Access::Reader).await;
    let reader =
        Client::connect(as_role(&bench.url, "plans_rewinds"), &bench.schema).await.unwrap();
    let order = client.track(job("refunds_and_fails")).await.unwrap();
    client.track(job("invoice").after([&order])).await.unwrap();

    for how in ["failures", "step", "fresh"] {
        drain(client, false).await;
        let action = |client| {
            let by_id = Client::jobs(client, Selection::ids([order.id()])).retry_downstream();
            match how {
                "step" => by_id.from_step("label result"),
                "fresh" => by_id.fresh(),
                _ => select(client, "kind:refunds_and_fails").retry_downstream().forget_failures(),
            }
        };
        let plan = action(&reader).plan().await.unwrap();
        assert!(plan.gaps().is_empty(), "{how}: {plan}");
        assert!(plan.count(Effect::Forgets) > 0, "{how}: {plan}");
        assert_eq!(
            plan.count(Effect::Revived),
            if how == "fresh" { 1 } else { 2 },
            "{how}: {plan}"
        );
        let report = action(client).await.unwrap();
        for effect in plan.effects().chain(report.effects()) {
            assert_eq!(plan.sample(effect), report.sample(effect), "{how}");
        }
    }
}

#[tokio::test]
async fn a_strict_batch_that_is_cancelled_as_a_tree_can_be_repaired() {
    on_both(async |client| {
        let batch = client.batch([job("a"), job("b")]).on_success(job("publish")).await.unwrap();
        let jobs = client.jobs(Selection::ids([batch.handle().id()]));
        let (report, _) = agreed(|| jobs.cancel_tree(HOUR)).await;
        assert_eq!((report.matched(), report.count(Effect::AlsoCancelled)), (2, 1), "{report}");
        drain(client, true).await;
        assert_eq!(client.counts("q").await.unwrap().cancelled, 3);
        jobs.retry_downstream().await.unwrap();
        drain(client, true).await;
        assert_eq!(client.counts("q").await.unwrap().completed, 3);
    })
    .await;
}

#[tokio::test]
async fn a_confirmation_by_id_skips_a_job_that_has_failed_again() {
    let client = &Bench::new().await.client;
    let order = client.enqueue(job("order")).await.unwrap();
    drain(client, false).await;
    let jobs = client.jobs(Selection::ids([order]));
    let stale = jobs.retry().fresh().plan().await.unwrap();
    assert_eq!(client.confirm(&stale).await.unwrap().changed(), 1);
    drain(client, false).await;
    let report = client.confirm(&stale).await.unwrap();
    assert_eq!((report.changed(), report.count(Effect::Raced)), (0, 1));
}
