//! Which children a retry by filter skips, because their workflow has continued without them.

use std::collections::BTreeMap;

use awa::workflow::{Child, StepError, StepPolicy, Tried};
use awa::{Effect, Selection};
use awa_core::ask::PageNeeds;

use super::*;

/// The kinds of workflows that abandon their `label`.
const ABANDONING: &[&str] = &[
    "is_rewound",
    "refunds",
    "tries",
    "ignores_the_failure",
    "times_out",
    "races",
    "races_a_failure",
    "selects",
    "joins_a_failed_child",
    "joins_a_failed_child_and_sleeps",
    "joins_a_failed_step",
    "joins_a_failed_try",
    "refunds_a_batch",
    "refunds_a_subtree",
];

/// The kinds of workflows whose `label` should still run.
const KEEPING: &[&str] = &[
    "fails",
    "fails_with_a_batch",
    "never_waits",
    "never_waits_for_a_detached_child",
    "waits_again_after_a_timeout",
    "waits_again_after_a_race",
    "joins_and_fails",
    "joins_after_catching_others",
    "waits_beside_a_caught_failure",
];

async fn broken() -> Result<(), Failure> {
    Err(Failure::permanent("it broke"))
}

/// Catches a permanent failure, but not a suspension.
fn catch<T>(result: Result<T, StepError>) -> Result<(), StepError> {
    match result {
        Err(error) if !error.failure().is_permanent() => Err(error),
        _ => Ok(()),
    }
}

/// Awaits a child that fails at once.
async fn bad_child(attempt: &Attempt, name: &str) -> Result<(), StepError> {
    attempt.spawn_job(name, job("bad")).await?.result().await
}

/// Catches failures and decides a race, none of which involve the label.
async fn catch_others(attempt: &Attempt) -> Result<(), StepError> {
    catch(attempt.step("optional", broken).await)?;
    catch(bad_child(attempt, "gift").await)?;
    attempt.race("other", async { Ok(()) }, attempt.sleep("day", DAY)).await
}

async fn spawn_label(attempt: &Attempt) -> Result<Child<()>, StepError> {
    match attempt.kind() {
        "refunds_a_batch" | "fails_with_a_batch" => attempt.spawn_batch("label", [job("label")]),
        "refunds_a_subtree" => attempt.spawn_job("label", job("fails")),
        "never_waits_for_a_detached_child" => attempt.spawn_job("label", job("label")).detached(),
        _ => attempt.spawn_job("label", job("label")),
    }
    .await
}

/// A label fails after two hours. Most workflows end in a failure, because a success would be evidence in itself.
async fn order(attempt: Attempt) -> Result<(), Failure> {
    if attempt.kind() == "label" {
        attempt.sleep("work", 2 * HOUR).await?;
    }
    if matches!(attempt.kind(), "label" | "bad") {
        return broken().await;
    }
    let label = spawn_label(&attempt).await?;
    let hour = || attempt.sleep("hour", HOUR);
    let bad = || bad_child(&attempt, "bad");
    match attempt.kind() {
        "fails" | "fails_with_a_batch" | "is_rewound" => label.result().await?,
        "refunds" | "refunds_a_batch" | "refunds_a_subtree" => catch(label.result().await)?,
        "tries" => return label.try_result().await.map(|_| broken())?.await,
        "ignores_the_failure" => return Ok(catch(label.result().await)?),
        "times_out" => drop(attempt.wait_for("soon", &label, HOUR).await?),
        "races" => attempt.race("first", label.result(), hour()).await?,
        "races_a_failure" => catch(attempt.race("first", label.result(), bad()).await)?,
        "selects" => tokio::select! {
            biased;
            slept = hour() => return Ok(slept?),
            printed = label.result() => printed?,
        },
        "joins_a_failed_child" => catch(tokio::try_join!(bad(), label.result()))?,
        "joins_a_failed_child_and_sleeps" => {
            catch(tokio::try_join!(bad(), label.result()))?;
            hour().await?;
        }
        "joins_a_failed_step" => {
            catch(tokio::try_join!(label.result(), attempt.step("pack", broken)))?;
        }
        "joins_a_failed_try" => {
            let pack = async {
                match attempt.try_step("pack", StepPolicy::new(), broken).await? {
                    Tried::Failed(error) => Err(error),
                    _ => Ok(()),
                }
            };
            catch(tokio::try_join!(label.result(), pack))?;
        }
        "never_waits" | "never_waits_for_a_detached_child" => {
            return Ok(catch_others(&attempt).await?);
        }
        "waits_again_after_a_timeout" => {
            attempt.wait_for("soon", &label, HOUR).await?;
            tokio::try_join!(bad(), label.result())?;
        }
        "waits_again_after_a_race" => {
            attempt.race_either("first", attempt.wait_for("soon", &label, DAY), hour()).await?;
            tokio::try_join!(bad(), label.result())?;
        }
        "joins_and_fails" => _ = tokio::try_join!(bad(), label.result())?,
        "joins_after_catching_others" => {
            catch_others(&attempt).await?;
            tokio::try_join!(bad(), label.result())?;
        }
        "waits_beside_a_caught_failure" => {
            let others = async {
                catch_others(&attempt).await?;
                bad().await
            };
            tokio::try_join!(label.result(), others)?;
        }
        kind => unreachable!("{kind}"),
    }
    attempt.step("refund", || succeed(attempt.clone())).await?;
    Err(Failure::permanent("refunded"))
}

/// Runs workflows until their labels have failed. Returns each with its label.
async fn run(client: &Client, kinds: &[&str]) -> Vec<(JobId, JobId)> {
    let mut roots = Vec::new();
    for kind in kinds {
        roots.push(client.enqueue(job(kind)).await.unwrap());
    }
    for _ in 0..3 {
        drain(client, order).await;
        testing::advance(client, HOUR).await.unwrap();
    }
    let mut orders = Vec::new();
    for (root, kind) in roots.into_iter().zip(kinds) {
        let tree = client.tree(root).await.unwrap();
        let label = tree.iter().find(|child| child.depth == 2).unwrap_or(&tree[0]).id;
        assert_eq!(states(&[row(client, label).await]), [("label", JobState::Failed)], "{kind}");
        if *kind == "is_rewound" {
            client.retry_from_step(root, "label").await.unwrap();
        }
        orders.push((root, label));
    }
    orders
}

fn labels() -> Selection {
    Selection::all().state(JobState::Failed).kind("label")
}

#[tokio::test]
#[ignore = "large"]
async fn a_retry_by_filter_skips_exactly_the_abandoned_children() {
    for is_downstream in [false, true] {
        on_both(async |client| {
            let kinds = [ABANDONING, KEEPING].concat();
            let orders = run(client, &kinds).await;
            let all = Vec::from_iter(orders.iter().map(|(_, label)| *label));
            let marked = client.abandoned(&all).await.unwrap();

            let jobs = client.jobs(labels());
            let retry = || if is_downstream { jobs.retry_downstream() } else { jobs.retry() };
            let report = retry().await.unwrap();
            let mut skipped = Vec::new();
            let mut workflows = BTreeMap::new();
            for (kind, (root, label)) in kinds.into_iter().zip(orders) {
                if row(client, label).await.state == JobState::Failed {
                    skipped.push(kind);
                    workflows.insert(label, root);
                }
            }
            assert_eq!(skipped, ABANDONING, "downstream: {is_downstream}");
            assert_eq!(report.count(Effect::GivenUp), ABANDONING.len() as u64);
            assert_eq!(marked, workflows);

            let report = retry().include_abandoned(true).await.unwrap();
            assert!(report.count(Effect::RunsUnawaited) >= ABANDONING.len() as u64);
            assert_eq!(jobs.count().await.unwrap(), 0);
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_evidence_lasts_as_long_as_the_child_can_be_retried() {
    on_both(async |client| {
        let kinds = ["ignores_the_failure", "refunds_a_batch", "refunds_a_subtree"];
        let orders = run(client, &kinds).await;
        for kind in ["refunds_a_batch", "refunds_a_subtree", "fails"] {
            client.jobs(Selection::all().kind(kind)).discard().await.unwrap();
        }
        let expire = async || {
            for _ in 0..2 {
                testing::advance(client, 8 * DAY).await.unwrap();
                drain(client, order).await;
            }
        };
        expire().await;
        let report = client.jobs(labels()).retry().await.unwrap();
        assert_eq!((report.changed(), report.count(Effect::GivenUp)), (0, 3));

        client.jobs(labels()).discard().await.unwrap();
        expire().await;
        for (root, _) in orders {
            assert_eq!(client.workflow(root).await.unwrap().own, None);
        }
    })
    .await;
}

#[tokio::test]
async fn the_shorthands_skip_an_abandoned_child_unless_they_name_it() {
    on_both(async |client| {
        let (_, label) = run(client, &["refunds"]).await[0];
        assert_eq!(client.retry_failed_by_kind("label").await.unwrap().retried, []);
        assert!(!client.retry_failed_by_queue("q").await.unwrap().retried.contains(&label));
        assert_eq!(client.retry(label).await.unwrap().retried, [label]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn forgetting_a_failure_takes_back_the_children_that_it_abandoned() {
    on_both(async |client| {
        let orders = run(client, &["refunds", "joins_a_failed_child", "joins_a_failed_step"]).await;
        for (root, _) in orders {
            client.retry_forgetting_failures(root).await.unwrap();
        }
        client.jobs(labels()).retry().await.unwrap();
        assert_eq!(client.jobs(labels()).count().await.unwrap(), 0);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_shared_child_is_skipped_if_either_parent_has_abandoned_it() {
    let handler = async |attempt: Attempt| {
        if attempt.kind() == "label" {
            return order(attempt).await;
        }
        let label = attempt.spawn_job("label", job("label").key("a")).await?;
        let printed = label.result().await;
        Ok(if attempt.kind() == "catches" { catch(printed) } else { printed }?)
    };
    for (second, retried) in [("fails", 1), ("catches", 0)] {
        on_both(async |client| {
            for kind in ["fails", second] {
                client.enqueue(job(kind)).await.unwrap();
                drain(client, handler).await;
            }
            testing::advance(client, 2 * HOUR).await.unwrap();
            drain(client, handler).await;
            let report = client.jobs(labels()).retry().await.unwrap();
            assert_eq!((report.matched(), report.changed()), (1, retried));
        })
        .await;
    }
}

/// With more than ten pages, PostgreSQL reads the needs on a job from another index.
#[tokio::test]
#[ignore = "slow tier"]
async fn pages_of_needs_add_up_to_all_needs() {
    on_both(async |client| {
        let mut parents = Vec::new();
        for _ in 0..3 {
            parents.push(client.track(job("parent")).await.unwrap().handle());
        }
        let mut jobs = vec![parents[2].id(), parents[0].id(), parents[2].id()];
        for _ in 0..6 {
            jobs.insert(0, client.track(job("next").after(parents.clone())).await.unwrap().id());
        }
        for (on_them, limit, total) in [(true, 1, 12), (true, 5, 12), (false, 2, 18)] {
            let read = PageNeeds { jobs: jobs.clone(), on_them, after: None, limit: i64::MAX };
            let all = client.run(read).await.unwrap().unwrap();
            assert_eq!(all.len(), total);
            let mut after = None;
            for page in all.chunks(limit as usize).chain([&[][..]]) {
                let read = PageNeeds { jobs: jobs.clone(), on_them, after, limit };
                assert_eq!(client.run(read).await.unwrap().unwrap(), page);
                after = page.last().map(|need| (need.owner.id, need.target.id));
            }
        }
    })
    .await;
}
