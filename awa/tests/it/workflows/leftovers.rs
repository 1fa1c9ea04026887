//! What retries and cancellations would leave behind: pruned children, stored failures and grandchildren.

use JobState::{Completed, Failed};
use awa::admin::Effect;
use awa::{Selection, UserError};
use awa_core::ask::ExpirePromises;
use awa_core::ops::Prune;
use awa_core::rules::Floor;
use awa_core::{Ring, Span};

use super::kept_bodies::keep_bodies_of_failures;
use super::*;
use crate::common::stepwise::Stepwise;

/// Drops all history that no repair needs.
pub(super) async fn prune_failures(client: &Client) {
    client.rotate(Ring::Queue).await.unwrap();
    client.prune_oldest(Duration::ZERO).await.unwrap();
}

/// The failures in the history, and those that were pruned.
async fn failures(client: &Client) -> (i64, i64) {
    let counts = client.counts("q").await.unwrap();
    (counts.failed, counts.pruned_failed)
}

async fn on_both_with_server(test: impl AsyncFn(&Client, Option<&Bench>)) {
    test(&testing::client(&["q"]).await.unwrap(), None).await;
    let bench = Bench::new().await;
    test(&bench.client, Some(&bench)).await;
}

/// Also ages the history, which `testing::advance` does only in memory.
async fn pass_days(client: &Client, server: Option<&Bench>, days: u32) {
    testing::advance(client, days * DAY).await.unwrap();
    let Some(bench) = server else { return };
    let by = format!("interval '{days} days'");
    bench.execute(&format!("update S.done_entries set finalized_at = finalized_at - {by}")).await;
}

/// A grandchild fails once, a month before the root finds out.
async fn late(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    attempt.step("once", || seen.effect(attempt.kind())).await?;
    match attempt.kind() {
        "root" => {
            let child = attempt.spawn_job::<()>("child", job("child").key("k")).await?;
            attempt.sleep("trial", 30 * DAY).await?;
            Ok(child.result().await?)
        }
        "child" => Ok(attempt.spawn_batch("parts", [job("part")]).await?.result().await?),
        _ if seen.count("fixed") == 0 => Err(Failure::permanent("no template")),
        _ => Ok(()),
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_workflow_is_repaired_long_after_its_children_expired() {
    on_both_with_server(async |client, server| {
        let (root, seen) = (client.enqueue(job("root")).await.unwrap(), Seen::default());
        drain_seen(client, &seen, late).await;
        prune_failures(client).await;
        for _ in 0..4 {
            pass_days(client, server, 10).await;
            client.rotate(Ring::Queue).await.unwrap();
            client.prune_oldest(11 * DAY).await.unwrap();
            drain_seen(client, &seen, late).await;
        }
        assert_eq!(row(client, root).await.state, Failed);
        assert_eq!(failures(client).await, (3, 0));
        seen.push("fixed");
        assert_eq!(retry_downstream(client, &[root]).await.len(), 3);
        drain_seen(client, &seen, late).await;
        assert_eq!(row(client, root).await.state, Completed);
        assert_eq!(seen.all(), ["root", "child", "part", "fixed"]);
        assert_eq!(failures(client).await, (0, 0));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retried_workflow_keeps_its_expired_children() {
    for state in ["available", "running", "suspended", "discarded"] {
        let bench = Bench::new().await;
        let client = &bench.client;
        let seen = Seen::default();
        let root = client.track(job("child")).await.unwrap().id();
        drain_seen(client, &seen, late).await;
        client.rotate(Ring::Queue).await.unwrap();
        let retry = client.jobs(Selection::ids([root])).retry().only_selected();
        assert_eq!(retry.await.unwrap().changed(), 1);
        match state {
            "running" => _ = bench.claim(1).await,
            "suspended" => {
                drain(client, async |attempt: Attempt| Ok(attempt.sleep("nap", DAY).await?)).await;
            }
            "discarded" => {
                let jobs = client.jobs(Selection::ids([root]));
                jobs.cancel(Duration::ZERO).await.unwrap();
                assert_eq!(jobs.discard().await.unwrap().changed(), 1);
            }
            _ => {}
        }
        client.prune_oldest(Duration::ZERO).await.unwrap();
        assert_eq!(bench.number("select count(*) from S.done_entries_0").await, 0, "{state}");
        let expected = if state == "discarded" { (0, 1) } else { (1, 0) };
        assert_eq!(failures(client).await, expected, "{state}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn expired_failures_in_both_rings_are_gone_once_nothing_needs_them() {
    on_both_with_server(async |client, server| {
        let (root, seen) = (client.enqueue(job("root")).await.unwrap(), Seen::default());
        drain_seen(client, &seen, late).await;
        let tree = client.tree(root).await.unwrap();
        let (child, part) = (tree[0].id, tree[2].id);
        client.jobs(Selection::ids([part])).dead_letter().await.unwrap();
        let failed_at = async || {
            [row(client, child).await, row(client, part).await].map(|job| job.finalized_at)
        };
        let prune_both = async |retention| {
            client.rotate(Ring::DeadLetter).await.unwrap();
            client.prune(Ring::DeadLetter, None, retention).await.unwrap();
            client.rotate(Ring::Queue).await.unwrap();
            client.prune_oldest(retention).await.unwrap();
        };
        let before = failed_at().await;
        prune_both(Duration::ZERO).await;
        assert_eq!((failures(client).await, failed_at().await), ((2, 0), before));

        pass_days(client, server, 31).await;
        drain_seen(client, &seen, late).await;
        prune_both(3 * DAY).await;
        assert_eq!(failures(client).await, (3, 0));

        pass_days(client, server, 4).await;
        drain_seen(client, &seen, late).await;
        prune_both(3 * DAY).await;
        assert_eq!(retry_downstream(client, &[root, child, part]).await, []);
        assert_eq!(failures(client).await, (0, 3));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_strict_batch_keeps_its_members_for_its_own_retention() {
    on_both_with_server(async |client, server| {
        let members = [job("bad"), job("good").run_in(4 * DAY)];
        let batch = client.batch(members).on_success(job("then")).await.unwrap();
        let jobs = client.jobs(Selection::ids([batch.handle().id()]));
        drain(client, by_kind).await;
        for (failed, pruned) in [(1, 0), (0, 1)] {
            pass_days(client, server, 4).await;
            drain(client, by_kind).await;
            client.rotate(Ring::Queue).await.unwrap();
            client.prune_oldest(3 * DAY).await.unwrap();
            assert_eq!(failures(client).await, (failed, pruned));
            let plan = jobs.retry_downstream().plan().await.unwrap();
            assert_eq!(plan.count(Effect::NeedsLostJob) as i64, pruned);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_expired_dependant_loses_its_body_although_its_registration_stays() {
    on_both(async |client| {
        let parent = client.track(job("bad")).await.unwrap();
        let link = client.track(job("link").after([&parent])).await.unwrap();
        client.track(job("link").after([&link])).await.unwrap();
        drain(client, by_kind).await;
        prune_failures(client).await;
        client.run(ExpirePromises { jobs: vec![link.id()] }).await.unwrap().unwrap();
        let jobs = client.jobs(Selection::ids([link.id()]));
        assert_eq!(jobs.discard().plan().await.unwrap().changed(), 0);
        assert_eq!(jobs.discard().await.unwrap().changed(), 0);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_need_that_changes_during_a_prune_leaves_the_counts_exact() {
    for (is_needed_at_first, expected) in [(true, (1, 0)), (false, (0, 1))] {
        let (bench, seen) = (Bench::new().await, Seen::default());
        let client = &bench.client;
        let part = client.track(job("part")).await.unwrap();
        drain_seen(client, &seen, late).await;
        let depend = async || client.track(job("report").after([&part])).await.unwrap().id();
        let early = if is_needed_at_first { Some(depend().await) } else { None };
        client.rotate(Ring::Queue).await.unwrap();
        let prune = Prune::oldest(Ring::Queue, Floor::new(Span::ZERO));
        let mut pruning = Stepwise::begin(&bench, prune).await;
        pruning.until(if is_needed_at_first { "CarryNeeded" } else { "FoldRollup" }).await;
        match early {
            Some(report) => {
                _ = bench.execute(&format!("delete from S.needs where job_id = {report}")).await
            }
            None => _ = depend().await,
        }
        pruning.finish().await.unwrap().unwrap();
        assert_eq!(failures(client).await, expected);
        assert_eq!(client.retry(part.id()).await.unwrap().retried.len() as i64, expected.0);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_child_stays_gone_if_it_was_discarded_or_an_older_leader_expired_its_steps() {
    let (bench, seen) = (Bench::new().await, Seen::default());
    let client = &bench.client;
    let root = client.enqueue(job("root")).await.unwrap();
    drain_seen(client, &seen, late).await;
    let tree = client.tree(root).await.unwrap();
    let (child, part) = (tree[0].id, tree[2].id);
    client.jobs(Selection::ids([child])).dead_letter().await.unwrap();
    assert_eq!(bench.number("select count(kept_body) from S.promises").await, 0);
    keep_bodies_of_failures(&bench).await;
    assert_eq!(bench.number("select count(kept_body) from S.promises").await, 2);
    client.jobs(Selection::ids([child])).discard().await.unwrap();
    // An older leader drops the row whether or not it is needed, and leaves the kept body.
    bench.execute("truncate S.done_entries, S.queue_terminal_count_deltas").await;
    assert_eq!(bench.number("select count(kept_body) from S.promises").await, 1);
    bench.execute(&format!("delete from S.promises where job_id = {part} and name <> ''")).await;
    assert_eq!(retry_downstream(client, &[child, part]).await, []);
}

/// A sibling goes on after a step and a child have failed, which looks like a compensation.
async fn siblings(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let broken =
        async || if seen.count("fixed") == 0 { Err(Failure::permanent("no")) } else { Ok(()) };
    if attempt.kind() == "child" {
        return broken().await;
    }
    let child = attempt.spawn_job::<()>("child", job("child")).await?.result().await;
    let step = attempt.step("mail", broken).await;
    attempt.step("sibling", || seen.effect("sibling")).await?;
    Ok(child.and(step)?)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn every_retry_names_stored_failures_and_each_can_be_forgotten_alone() {
    on_both(async |client| {
        let (id, seen) = (client.enqueue(job("parent")).await.unwrap(), Seen::default());
        let replayed = async |done: awa::RetryFailedOutcome| {
            drain_seen(client, &seen, siblings).await;
            Vec::from_iter(done.replayed.into_iter().map(|failure| failure.step))
        };
        drain_seen(client, &seen, siblings).await;
        seen.push("fixed");
        let both = ["child result", "mail"];
        assert_eq!(replayed(client.retry(id).await.unwrap()).await, both);
        assert_eq!(replayed(client.retry_failed_by_kind("parent").await.unwrap()).await, both);
        let jobs = client.jobs(Selection::ids([id]));
        for retry in [jobs.retry().args(&1), jobs.retry_downstream()] {
            let done = retry.await.unwrap();
            drain_seen(client, &seen, siblings).await;
            let notes = done.sample(Effect::Replays).iter();
            assert_eq!(Vec::from_iter(notes.filter_map(|note| note.detail.as_deref())), both);
        }

        let unknown = client.retry_forgetting(id, ["mail", "sibling"]).await.unwrap_err();
        assert!(matches!(unknown.as_user_error(), Some(UserError::UnknownFailure { .. })));
        assert_eq!(
            replayed(client.retry_forgetting(id, ["mail"]).await.unwrap().retry).await,
            both[..1]
        );
        assert_eq!(
            replayed(client.retry_forgetting_failures(id).await.unwrap().retry).await,
            both[..0]
        );
        assert_eq!((row(client, id).await.state, seen.count("sibling")), (Completed, 1));
    })
    .await;
}

async fn campaign(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let mail = |kind| job(kind).run_in(DAY);
    match attempt.kind() {
        "sleeps" | "fails" => {
            attempt.spawn_job::<()>("own", mail("own")).await?;
            attempt.spawn_job::<()>("plan", job("planner")).await?.result().await?;
            if attempt.kind() == "sleeps" {
                attempt.sleep("report", 7 * DAY).await?;
            }
            return Err(Failure::permanent("over"));
        }
        "planner" => {
            attempt.spawn_batch("mails", [mail("mail"), mail("mail")]).await?;
            attempt.spawn_job::<()>("audit", mail("audit")).detached().await?;
        }
        kind => seen.push(kind),
    }
    Ok(())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_cancellation_reports_what_it_leaves_and_can_take_the_whole_tree() {
    on_both(async |client| {
        for (kind, left) in [("sleeps", 2), ("fails", 3)] {
            let (root, seen) = (client.enqueue(job(kind)).await.unwrap(), Seen::default());
            drain_seen(client, &seen, campaign).await;
            client.cancel(&[root], HOUR).await.unwrap();
            assert_eq!(client.left_running(&[root]).await.unwrap()[&root].len(), left);
            assert_eq!(
                client.jobs(Selection::ids([root])).cancel_tree(HOUR).await.unwrap().matched(),
                4
            );
            assert!(client.left_running(&[root]).await.unwrap().is_empty());
            testing::advance(client, DAY).await.unwrap();
            drain_seen(client, &seen, campaign).await;
            assert_eq!(seen.all(), ["audit"]);
        }
    })
    .await;
}
