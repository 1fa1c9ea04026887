//! Children, and the trees that they form.

use JobState::{Cancelled, Completed, Failed, Scheduled, WaitingExternal};
use awa::admin::Selection;
use awa::{Effect, PromiseOutcome};
use awa_core::action::RetryOptions;
use awa_core::ask::AppendRequests;
use awa_core::ops::RunRequests;
use awa_core::{Asked, RequestId};
use awa_model_tests::actions::PlanRetry;

use super::*;

/// A root with a child, a batch and a detached child. The child has a child of its own. Leaves sleep for an hour, and then
/// fail while `seen` has `outage` more often than `fixed`.
async fn family(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    match attempt.kind() {
        "root" => {
            let child = attempt.spawn_job::<u8>("child", job("child")).await?;
            let batch = attempt.spawn_batch("batch", [job("member"), job("member")]).await?;
            attempt.spawn_job::<()>("audit", job("detached")).detached().await?;
            let (value, ()) = tokio::try_join!(child.result(), batch.result())?;
            attempt.set_result(&value)?;
        }
        "child" => {
            let leaf = attempt.spawn_job::<u8>("leaf", job("leaf")).await?;
            attempt.set_result(&(leaf.result().await? + 1))?;
        }
        _ => {
            attempt.sleep("work", HOUR).await?;
            if seen.count("outage") > seen.count("fixed") {
                return Err(Failure::permanent("outage"));
            }
            attempt.set_result(&41)?;
        }
    }
    Ok(())
}

async fn tree(client: &Client, root: JobId) -> Vec<(usize, Option<PromiseOutcome>)> {
    client.tree(root).await.unwrap().iter().map(|child| (child.depth, child.outcome)).collect()
}

async fn run_for_an_hour(client: &Client, seen: &Seen) {
    drain_seen(client, seen, family).await;
    testing::advance(client, HOUR).await.unwrap();
    drain_seen(client, seen, family).await;
}

#[tokio::test]
async fn a_tree_is_started_once_and_can_be_listed() {
    on_both(async |client| {
        let root = client.track(job("root")).await.unwrap();
        run_for_an_hour(client, &Seen::default()).await;
        assert_eq!(root.result::<u8>(HOUR).await.unwrap(), 42);
        assert_eq!(client.counts("q").await.unwrap().completed, 6);
        let done = Some(PromiseOutcome::Completed);
        assert_eq!(tree(client, root.id()).await, [1, 2, 1, 2, 2, 1].map(|depth| (depth, done)));

        let children = client.workflow(root.id()).await.unwrap().children;
        let flags =
            Vec::from_iter(children.iter().map(|child| (child.is_batch, child.is_detached)));
        assert_eq!(flags, [(false, false), (true, false), (false, true)]);
        assert_eq!(client.workflow(children[0].id).await.unwrap().spawner, Some(root.id()));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn cancelling_a_root_cancels_its_attached_descendants_and_a_downstream_retry_revives_them() {
    on_both(async |client| {
        // The root need not be tracked.
        let (root, seen) = (client.enqueue(job("root")).await.unwrap(), Seen::default());
        drain_seen(client, &seen, family).await;
        client.cancel(&[root], HOUR).await.unwrap();
        drain_seen(client, &seen, family).await;
        let (cancelled, failed) = (Some(PromiseOutcome::Cancelled), Some(PromiseOutcome::Failed));
        let expected = [
            (1, cancelled),
            (2, cancelled),
            (1, failed),
            (2, cancelled),
            (2, cancelled),
            (1, None),
        ];
        assert_eq!(tree(client, root).await, expected);

        let retried = retry_downstream(client, &[root]).await;
        assert_eq!(retried.len(), 5);
        run_for_an_hour(client, &seen).await;
        assert_eq!(row(client, root).await.state, Completed);
    })
    .await;
}

/// The leader passes a cancellation down one level at a time, and not at all while no worker runs.
#[tokio::test]
#[ignore = "large"]
async fn a_downstream_retry_overtakes_a_cancellation_that_is_still_descending() {
    on_both(async |client| {
        for levels in 0..3 {
            for is_rewind in [false, true] {
                let seen = Seen::default();
                let root = client.enqueue(job("root")).await.unwrap();
                drain_seen(client, &seen, family).await;
                client.cancel(&[root], HOUR).await.unwrap();
                for _ in 0..levels {
                    let run = RunRequests::new(RequestId(0), 100).unwrap();
                    client.run(run).await.unwrap().unwrap();
                }
                if is_rewind {
                    client.retry_forgetting_failures(root).downstream().await.unwrap();
                } else {
                    retry_downstream(client, &[root]).await;
                }
                run_for_an_hour(client, &seen).await;
                assert_eq!(row(client, root).await.state, Completed, "{levels} {is_rewind}");
            }
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_confirmation_spares_only_the_children_that_its_preview_has_shown() {
    on_both(async |client| {
        let root = client.enqueue(job("root")).await.unwrap();
        drain_seen(client, &Seen::default(), family).await;
        let retry = || client.jobs(Selection::ids([root])).retry_downstream();
        let early = retry().plan().await.unwrap();
        client.cancel(&[root], HOUR).await.unwrap();
        let plan = retry().plan().await.unwrap();
        assert_eq!([&early, &plan].map(|it| it.count(Effect::Spared)), [0, 3]);

        assert_eq!(client.confirm(&early).await.unwrap().count(Effect::Spared), 0);
        let report = client.confirm(&plan).await.unwrap();
        assert_eq!(report.sample(Effect::Spared), plan.sample(Effect::Spared));
        run_for_an_hour(client, &Seen::default()).await;
        assert_eq!(row(client, root).await.state, Completed);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_confirmation_revives_the_children_that_were_cancelled_since_its_preview() {
    on_both(async |client| {
        let root = client.enqueue(job("root")).await.unwrap();
        drain_seen(client, &Seen::default(), family).await;
        client.cancel(&[root], HOUR).await.unwrap();
        let plan = client.jobs(Selection::ids([root])).retry_downstream().plan().await.unwrap();
        client.run(RunRequests::new(RequestId(0), 100).unwrap()).await.unwrap().unwrap();
        let report = client.confirm(&plan).await.unwrap();
        assert_eq!([Effect::Revived, Effect::Spared].map(|it| report.count(it)), [3, 0]);
    })
    .await;
}

/// No leader runs between the cancellation and the retry, so some of its effects are still to come.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_plain_retry_warns_of_every_child_that_a_cancellation_has_reached_or_will_reach() {
    on_both(async |client| {
        for is_tree in [false, true] {
            let root = client.enqueue(job("root")).await.unwrap();
            drain_seen(client, &Seen::default(), family).await;
            let jobs = || client.jobs(Selection::ids([root]));
            if is_tree {
                jobs().cancel_tree(HOUR).await.unwrap();
            } else {
                jobs().cancel(HOUR).await.unwrap();
            }
            let plan = jobs().retry().only_selected().plan().await.unwrap();
            let report = jobs().retry().only_selected().await.unwrap();
            for it in [plan, report] {
                let warnings = [Effect::CancelPending, Effect::FailsAgain].map(|e| it.count(e));
                assert_eq!(warnings, if is_tree { [0, 1] } else { [3, 0] });
                assert!(it.sample(Effect::CancelPending).iter().all(|it| it.cause == Some(root)));
            }
            // This is the advice that the command gives.
            let repair = jobs().retry_downstream().await.unwrap();
            assert_eq!(repair.count(Effect::CancelPending), 0);
            run_for_an_hour(client, &Seen::default()).await;
            assert_eq!(row(client, root).await.state, Completed, "{is_tree}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_fresh_start_does_not_warn_of_the_children_that_it_replaces() {
    on_both(async |client| {
        let root = client.enqueue(job("root")).await.unwrap();
        drain_seen(client, &Seen::default(), family).await;
        client.cancel(&[root], HOUR).await.unwrap();
        let retry = || client.jobs(Selection::ids([root])).retry().fresh();
        let plan = retry().plan().await.unwrap();
        let report = retry().await.unwrap();
        assert_eq!(
            [plan, report].map(|it| (it.changed(), it.count(Effect::CancelPending))),
            [(1, 0); 2]
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn cancelling_a_tree_again_withdraws_the_pending_retries_of_all_its_jobs() {
    on_both(async |client| {
        let root = client.enqueue(job("root")).await.unwrap();
        drain_seen(client, &Seen::default(), family).await;
        let cancel = || client.jobs(Selection::ids([root])).cancel_tree(HOUR);
        let done = cancel().await.unwrap();
        let jobs = Vec::from_iter(done.sample(Effect::Changed).iter().map(|note| note.job));
        let asked = jobs.iter().map(|job| (*job, Asked::Retry)).collect();
        client.run(AppendRequests { asked }).await.unwrap().unwrap();

        let plan = cancel().plan().await.unwrap();
        let report = client.confirm(&plan).await.unwrap();
        assert_eq!([plan, report].map(|it| it.count(Effect::RetryWithdrawn)), [5, 5]);
        run_for_an_hour(client, &Seen::default()).await;
        for job in jobs {
            assert_eq!(row(client, job).await.state, Cancelled);
        }
    })
    .await;
}

/// The retry would not have revived the child if its cancellation had taken effect first.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_keeps_a_request_to_cancel_a_child_on_its_own() {
    on_both(async |client| {
        let root = client.enqueue(job("root")).await.unwrap();
        drain_seen(client, &Seen::default(), family).await;
        let child = client.tree(root).await.unwrap()[0].id;
        let asked = vec![(child, Asked::Cancel { grace: HOUR.into() })];
        client.run(AppendRequests { asked }).await.unwrap().unwrap();
        retry_downstream(client, &[root]).await;
        drain_seen(client, &Seen::default(), family).await;
        assert_eq!(row(client, child).await.state, Cancelled);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_revives_no_children_of_a_job_that_is_gone() {
    on_both(async |client| {
        for is_pruned in [true, false] {
            let (root, seen) = (client.enqueue(job("root")).await.unwrap(), Seen::default());
            drain_seen(client, &seen, family).await;
            client.cancel(&[root], HOUR).await.unwrap();
            // The children are cancelled in the next slot.
            client.rotate(awa_core::Ring::Queue).await.unwrap();
            drain_seen(client, &seen, family).await;
            if is_pruned {
                client.prune_oldest(100 * DAY).await.unwrap();
            } else {
                client.jobs(Selection::ids([root])).discard().await.unwrap();
            }
            assert!(client.load(root).await.unwrap().is_none());
            assert_eq!(retry_downstream(client, &[root]).await, []);

            let all = client.tree(root).await.unwrap();
            let (child, leaf) = (all[0].id, all[1].id);
            assert_eq!(retry_downstream(client, &[child]).await, [child, leaf]);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn one_downstream_retry_from_the_root_or_a_leaf_completes_a_failed_tree() {
    on_both(async |client| {
        let seen = Seen::default();
        for from_root in [true, false] {
            seen.push("outage");
            let root = client.track(job("root")).await.unwrap();
            run_for_an_hour(client, &seen).await;
            let all = client.tree(root.id()).await.unwrap();
            let (child, leaf) = (all[0].id, all[1].id);
            let error = root.status().await.unwrap().error().unwrap();
            assert!(error.contains("failed: "), "{error}");
            let why = format!(r#"wait "leaf result": job {leaf} failed: outage"#);
            assert_eq!(client.workflow(child).await.unwrap().result().unwrap().error(), Some(why));
            prune(client).await;

            seen.push("fixed");
            let start = if from_root { root.id() } else { leaf };
            assert_eq!(retry_downstream(client, &[start]).await.len(), 5);
            drain_seen(client, &seen, family).await;
            assert_eq!(root.result::<u8>(HOUR).await.unwrap(), 42);
            assert_eq!(
                row(client, all[5].id).await.state,
                Failed,
                "nothing waits for the detached child"
            );
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_result_outlasts_its_retention_under_a_sleeping_parent() {
    let handler = async |attempt: Attempt| {
        if attempt.kind() == "parent" {
            let child = attempt.spawn_job::<String>("child", job("child")).await?;
            attempt.sleep("trial", 30 * DAY).await?;
            return Ok(attempt.set_result(&child.result().await?)?);
        }
        by_kind(attempt).await
    };
    on_both(async |client| {
        let parent = client.track(job("parent")).await.unwrap();
        for _ in 0..5 {
            drain(client, handler).await;
            testing::advance(client, 8 * DAY).await.unwrap();
        }
        assert_eq!(parent.status().await.unwrap().value::<String>().unwrap(), "child");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_child_with_a_held_key_is_the_holder_and_is_detached() {
    let handler = async |attempt: Attempt| match attempt.kind() {
        "parent" => Ok(attempt.spawn_job("child", job("child").key("a")).await?.result().await?),
        "selfish" => {
            Ok(attempt.spawn_job("child", job("selfish").key("b")).await?.result().await?)
        }
        _ => Ok(attempt.sleep("work", HOUR).await?),
    };
    on_both(async |client| {
        let holder = client.track(job("child").key("a")).await.unwrap();
        let parent = client.track(job("parent")).await.unwrap();
        client.track(job("selfish").key("b")).await.unwrap();
        let ran = drain(client, handler).await;
        assert_eq!(
            states(&ran),
            [("child", Scheduled), ("parent", WaitingExternal), ("selfish", Failed)]
        );
        assert!(
            ran[2].last_error.as_ref().unwrap().contains("the unique key that its parent holds")
        );
        assert_eq!(client.workflow(parent.id()).await.unwrap().awaited.unwrap().job, holder.id());
        client.cancel(&[parent.id()], HOUR).await.unwrap();
        drain(client, handler).await;
        assert_eq!(
            [row(client, parent.id()).await.state, row(client, holder.id()).await.state],
            [Cancelled, Scheduled]
        );
    })
    .await;
}

#[tokio::test]
async fn an_attempt_that_has_ended_spawns_nothing() {
    on_both(async |client| {
        client.enqueue(job("parent")).await.unwrap();
        let kept = Arc::new(Mutex::new(None));
        let keep = Arc::clone(&kept);
        drain(client, move |attempt| {
            *keep.lock().unwrap() = Some(attempt.clone());
            async move { Ok(attempt.step("first", || succeed(attempt.clone())).await?) }
        })
        .await;
        let attempt: Attempt = kept.lock().unwrap().take().unwrap();
        assert!(attempt.spawn_job::<()>("late", job("child")).await.is_err());
        assert_eq!(client.counts("q").await.unwrap().available, 0);
    })
    .await;
}

/// The job, if a downstream retry would change it, and the first jobs that it would revive.
async fn planned_downstream(client: &Client, job: JobId) -> Vec<JobId> {
    let plan = client.jobs(Selection::ids([job])).retry_downstream().plan().await.unwrap();
    let notes = plan.sample(Effect::Changed).iter().chain(plan.sample(Effect::Revived));
    notes.map(|note| note.job).collect()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_leaves_children_that_their_parent_has_given_up() {
    /// `ship` depends on `label`, which fails after an hour.
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        let patience = match attempt.kind() {
            "races" => HOUR / 2,
            "waits" => DAY,
            _ => {
                attempt.sleep("work", HOUR).await?;
                return Err(Failure::permanent("outage"));
            }
        };
        let label = attempt.spawn_job::<()>("label", job("label")).await?;
        let ship = attempt.spawn_job::<()>("ship", job("ship").after([&label])).await?;
        match attempt.race("decision", ship.result(), attempt.sleep("patience", patience)).await {
            Err(error) if !error.failure().is_permanent() => return Err(error.into()),
            _ => attempt.step("refund", || succeed(attempt.clone())).await?,
        }
        Err(Failure::permanent("refunded"))
    }
    on_both(async |client| {
        for kind in ["races", "waits"] {
            let root = client.track(job(kind)).await.unwrap().id();
            for _ in 0..4 {
                drain(client, order).await;
                testing::advance(client, HOUR / 2).await.unwrap();
            }
            let (label, ship) = client.tree(root).await.map(|all| (all[0].id, all[1].id)).unwrap();
            assert_eq!(row(client, ship).await.state, Cancelled);
            assert_eq!(planned_downstream(client, root).await, [root], "{kind}");
            assert_eq!(planned_downstream(client, label).await, [label], "{kind}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_forgotten_child_is_reported_and_detached() {
    let handler = async |attempt: Attempt| match attempt.kind() {
        "parent" => Ok(attempt.spawn_job("child", job("bad")).await?.result().await?),
        _ => by_kind(attempt).await,
    };
    on_both(async |client| {
        let parent = client.enqueue(job("parent")).await.unwrap();
        drain(client, handler).await;
        let abandoned = client.retry_from_step(parent, "child").await.unwrap().abandoned;
        drain(client, handler).await;
        let children = client.tree(parent).await.unwrap();
        assert_eq!(abandoned, [children[0].id]);
        assert_eq!(planned_downstream(client, parent).await, [parent, children[1].id]);
    })
    .await;
}

#[tokio::test]
async fn the_batch_of_a_cancelled_parent_accepts_no_more_members() {
    let handler = async |attempt: Attempt| {
        if attempt.kind() == "parent" {
            return Ok(attempt
                .spawn_batch("batch", [job("member").priority(4)])
                .await?
                .result()
                .await?);
        }
        let batch = attempt.batch().await?.unwrap().handle().id();
        let parent = attempt.client().workflow(batch).await?.spawner.unwrap();
        attempt.client().cancel_waiting(parent).await?;
        Ok(attempt.add_members("more", [job("late")]).await?)
    };
    on_both(async |client| {
        client.enqueue(job("parent")).await.unwrap();
        assert_eq!(
            states(&drain(client, handler).await),
            [("parent", WaitingExternal), ("member", Failed)]
        );
    })
    .await;
}

/// Refunds unless its child ships. The child fails once, and `meanwhile` runs just before the refund.
async fn ship_or_refund(
    attempt: Attempt,
    seen: Seen,
    meanwhile: impl Future,
) -> Result<(), Failure> {
    if attempt.kind() == "ship" {
        seen.push("ship");
        return if seen.count("ship") == 1 { Err(Failure::permanent("outage")) } else { Ok(()) };
    }
    let child = attempt.spawn_job::<()>("ship", job("ship")).await?;
    if let Err(error) = child.result().await {
        if !error.failure().is_permanent() {
            return Err(error.into());
        }
        meanwhile.await;
        attempt.step("refund", || seen.effect("refund")).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_parent_does_not_compensate_for_a_child_that_was_retried_just_before() {
    on_both(async |client| {
        let (root, seen) = (client.track(job("order")).await.unwrap(), Seen::default());
        let handler = |attempt: Attempt, seen| async move {
            let (client, id) = (attempt.client().clone(), attempt.job());
            ship_or_refund(attempt, seen, async move {
                client.jobs(Selection::ids([id])).retry_downstream().await.unwrap()
            })
            .await
        };
        drain_seen(client, &seen, handler).await;
        testing::advance(client, HOUR).await.unwrap();
        drain_seen(client, &seen, handler).await;
        assert_eq!(row(client, root.id()).await.state, Completed);
        assert_eq!((seen.count("ship"), seen.count("refund")), (2, 0));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_leaves_a_child_whose_parent_has_compensated_since_the_search() {
    on_both(async |client| {
        let (root, seen) = (client.track(job("order")).await.unwrap().id(), Seen::default());
        let planned = Arc::new(Mutex::new(None));
        let (searched, log) = (Arc::clone(&planned), seen.clone());
        let handler = move |attempt: Attempt| {
            let (client, planned) = (attempt.client().clone(), Arc::clone(&searched));
            ship_or_refund(attempt, log.clone(), async move {
                let options = RetryOptions { starts_anywhere: true, ..RetryOptions::default() };
                let plan = client.run(PlanRetry::new(root, options)).await.unwrap().unwrap();
                *planned.lock().unwrap() = plan.unwrap().page;
            })
        };
        drain(client, handler.clone()).await;
        let page = planned.lock().unwrap().take().unwrap();
        assert_eq!(page.jobs().len(), 1);
        let (_, lanes) = client.run(page).await.unwrap().unwrap();
        assert!(lanes.is_empty(), "the child was retried");
        drain(client, handler).await;
        assert_eq!((seen.count("ship"), seen.count("refund")), (1, 1));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_beside_a_failed_wait_does_not_hide_the_child_from_a_downstream_retry() {
    on_both(async |client| {
        let (root, seen) = (client.track(job("order")).await.unwrap().id(), Seen::default());
        let handler = |attempt: Attempt, seen: Seen| async move {
            if attempt.kind() == "ship" {
                seen.push("ship");
                return if seen.count("ship") == 1 {
                    Err(Failure::permanent("outage"))
                } else {
                    Ok(())
                };
            }
            let child = attempt.spawn_job::<()>("ship", job("ship")).await?;
            attempt.sleep("until the child has failed", HOUR).await?;
            tokio::try_join!(child.result(), attempt.step("mail", || seen.effect("mail")))?;
            Ok(())
        };
        drain_seen(client, &seen, handler).await;
        testing::advance(client, HOUR).await.unwrap();
        drain_seen(client, &seen, handler).await;
        assert_eq!(retry_downstream(client, &[root]).await.len(), 2);
        drain_seen(client, &seen, handler).await;
        assert_eq!(row(client, root).await.state, Completed);
    })
    .await;
}

/// Tracks `a`, which spawns `b`, which spawns a job with the key of `a`.
async fn start_cycle(client: &Client) -> JobId {
    client.track(job("a").key("a")).await.unwrap().id()
}

async fn spawn_other(attempt: &Attempt) -> Result<awa::Child<()>, awa::StepError> {
    let other = if attempt.kind() == "a" { "b" } else { "a" };
    attempt.spawn_job("other", job(other).key(other)).await
}

#[tokio::test]
async fn a_cancellation_ends_a_cycle_of_keys() {
    let handler = async |attempt: Attempt| Ok(spawn_other(&attempt).await?.result().await?);
    on_both(async |client| {
        let root = start_cycle(client).await;
        let ran = drain(client, handler).await;
        assert_eq!(states(&ran), [("a", WaitingExternal), ("b", WaitingExternal)]);
        client.cancel(&[root], HOUR).await.unwrap();
        drain(client, handler).await;
        assert_eq!(tree(client, root).await, [(1, Some(PromiseOutcome::Cancelled))]);
    })
    .await;
}
