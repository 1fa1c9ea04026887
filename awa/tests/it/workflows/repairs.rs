//! What a failure stops, and how retries bring it back.

use JobState::{Cancelled, Completed, Failed, Scheduled, WaitingExternal};
use awa::{Handle, PromiseOutcome, Selection, Tracked};

use super::*;

/// A job of the kind `bad`, and dependants that each wait for the previous job.
async fn chain(client: &Client, links: usize) -> Vec<Tracked> {
    let mut chain = vec![client.track(job("bad")).await.unwrap()];
    for _ in 0..links {
        chain.push(client.track(job("link").after(chain.last())).await.unwrap());
    }
    chain
}

fn ids(jobs: &[Tracked]) -> Vec<JobId> {
    jobs.iter().map(Tracked::id).collect()
}

async fn outcome(job: &Tracked) -> Option<PromiseOutcome> {
    job.status().await.unwrap().outcome()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retried_chain_waits_without_polling_and_reports_its_failure_meanwhile() {
    on_both(async |client| {
        let chain = chain(client, 3).await;
        drain(client, by_kind).await;
        for job in chain.iter().rev() {
            client.retry(job.id()).await.unwrap();
        }
        let later = async |attempt: Attempt| Ok(attempt.sleep("later", HOUR).await?);
        let waiting = ("link", WaitingExternal);
        assert_eq!(
            states(&drain(client, later).await),
            [waiting, waiting, waiting, ("bad", Scheduled)]
        );
        assert_eq!(outcome(&chain[0]).await, Some(PromiseOutcome::Failed));
        assert_eq!(chain[0].status().await.unwrap().error().unwrap(), "it broke");
        assert_eq!(
            client.workflow(chain[0].id()).await.unwrap().own.unwrap().outcome,
            Some(PromiseOutcome::Failed)
        );

        testing::advance(client, HOUR).await.unwrap();
        let ran = drain(client, succeed).await;
        assert_eq!(Vec::from_iter(ran.iter().map(|row| row.job)), ids(&chain));
        assert!(ran.iter().all(|row| row.state == Completed));
    })
    .await;
}

#[tokio::test]
async fn a_retry_that_is_cancelled_before_it_runs_settles_the_job_again() {
    on_both(async |client| {
        let parent = client.track(job("bad")).await.unwrap();
        drain(client, by_kind).await;
        client.retry(parent.id()).await.unwrap();
        let child = client.track(job("child").after([&parent])).await.unwrap();
        client.cancel_waiting(parent.id()).await.unwrap();
        assert_eq!(states(&drain(client, by_kind).await), [("child", Cancelled)]);
        let why = format!("it depends on job {}, which is cancelled", parent.id());
        assert_eq!(child.status().await.unwrap().error(), Some(why));
    })
    .await;
}

#[tokio::test]
async fn a_dependant_is_cancelled_without_a_worker_on_its_queue() {
    on_both(async |client| {
        client.declare_queue("idle", 1).await.unwrap();
        let parent = client.track(job("bad")).await.unwrap();
        let child = job("child").queue("idle").after([&parent]).on_failure_or_cancel(job("hook"));
        let child = client.track(child).await.unwrap();
        client.track(job("grandchild").after([&child])).await.unwrap();
        let ran = drain(client, by_kind).await;
        assert_eq!(states(&ran), [("bad", Failed), ("grandchild", Cancelled), ("hook", Completed)]);
        assert_eq!(client.counts("idle").await.unwrap().cancelled, 1);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn pruned_dependants_stay_retryable_as_long_as_their_parent() {
    on_both(async |client| {
        let mut chain = chain(client, 2).await;
        let last = Job::new("last", &[7]).queue("q").key("order").tag("kept").after(chain.last());
        chain.push(client.track(last).await.unwrap());
        let created_at = row(client, chain[3].id()).await.created_at;
        drain(client, by_kind).await;
        prune(client).await;
        assert_eq!(client.load(chain[3].id()).await.unwrap(), None);
        for _ in 0..3 {
            testing::advance(client, 8 * DAY).await.unwrap();
            drain(client, by_kind).await;
        }

        assert_eq!(retry_downstream(client, &[chain[0].id()]).await, ids(&chain));
        let restored = row(client, chain[3].id()).await;
        assert_eq!((restored.args.as_deref(), restored.created_at), (Some("[7]"), created_at));
        assert!(restored.payload.unwrap().contains("kept"));
        assert_eq!(client.enqueue(job("last").key("order")).await.unwrap(), chain[3].id());
        drain(client, succeed).await;
        assert_eq!(outcome(&chain[3]).await, Some(PromiseOutcome::Completed));
        // The pruned cancellations stay counted.
        let counts = client.counts("q").await.unwrap();
        assert_eq!((counts.completed, counts.cancelled, counts.pruned_other), (4, 0, 3));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn concurrent_retries_restore_a_pruned_dependant_once() {
    on_both(async |client| {
        let chain = chain(client, 1).await;
        drain(client, by_kind).await;
        prune(client).await;
        retry_alone(client, chain[0].id()).await;
        let retry = || client.retry(chain[1].id());
        let (a, b, c) = tokio::try_join!(retry(), retry(), retry()).unwrap();
        assert_eq!([a.retried, b.retried, c.retried].concat(), [chain[1].id()]);
        assert_eq!(
            states(&drain(client, succeed).await),
            [("bad", Completed), ("link", Completed)]
        );
        prune(client).await;
        assert_eq!(retry().await.unwrap().retried, []);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn dependants_expire_with_their_parent() {
    on_both(async |client| {
        let chain = chain(client, 2).await;
        drain(client, by_kind).await;
        prune(client).await;
        client.jobs(Selection::ids([chain[0].id()])).discard().await.unwrap();
        for _ in 0..4 {
            testing::advance(client, 8 * DAY).await.unwrap();
            drain(client, by_kind).await;
        }
        for job in &chain {
            assert!(job.status().await.is_err());
        }
        assert_eq!(retry_downstream(client, &ids(&chain)).await, []);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_leaves_deliberate_cancellations_and_discarded_jobs() {
    on_both(async |client| {
        let parent = client.track(job("bad")).await.unwrap();
        let mut children = Vec::new();
        for kind in ["cancelled", "discarded", "stopped"] {
            children.push(client.track(job(kind).after([&parent])).await.unwrap());
        }
        client.track(job("behind").after([&children[0]])).await.unwrap();
        client.cancel_waiting(children[0].id()).await.unwrap();
        drain(client, by_kind).await;
        client.jobs(Selection::ids([children[1].id()])).discard().await.unwrap();
        // An interrupted downstream retry can be repeated.
        retry_alone(client, parent.id()).await;
        drain(client, succeed).await;
        assert_eq!(retry_downstream(client, &[parent.id()]).await, [children[2].id()]);
    })
    .await;
}

/// The child fails until `seen` has `fixed`. A parent of the kind `refunds` compensates, and that fails once.
async fn awaits_child(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    if attempt.kind() == "child" {
        return if seen.count("fixed") > 0 { Ok(()) } else { Err(Failure::permanent("outage")) };
    }
    let child: Handle = serde_json::from_str(attempt.args()).unwrap();
    if let Err(error) = attempt.wait_for("child", child, DAY).await?.unwrap().value::<()>() {
        if attempt.kind() == "refunds" {
            let refund = || async {
                seen.push("refund");
                if seen.count("refund") == 1 { Err(Failure::retry("no response")) } else { Ok(()) }
            };
            attempt.step("refund", refund).await?;
        }
        return Err(Failure::retry(error));
    }
    Ok(attempt.step("ship", || seen.effect("ship")).await?)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_wait_gets_the_new_outcome_of_a_retried_job() {
    on_both(async |client| {
        let (seen, child) = (Seen::default(), client.track(job("child")).await.unwrap());
        let parent =
            |attempts| Job::new("parent", &child.handle()).queue("q").max_attempts(attempts);
        let failed = client.enqueue(parent(1)).await.unwrap();
        let retrying = client.enqueue(parent(5)).await.unwrap();
        drain_seen(client, &seen, awaits_child).await;
        seen.push("fixed");
        let retried = retry_downstream(client, &[child.id()]).await;
        assert_eq!(retried, [child.id(), failed]);
        testing::advance(client, HOUR).await.unwrap();
        drain_seen(client, &seen, awaits_child).await;
        for parent in [failed, retrying] {
            assert_eq!(row(client, parent).await.state, Completed);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_wait_keeps_its_failure_once_a_step_has_begun() {
    on_both(async |client| {
        let (seen, child) = (Seen::default(), client.track(job("child")).await.unwrap());
        let parent = Job::new("refunds", &child.handle()).queue("q").max_attempts(1);
        let parent = client.enqueue(parent).await.unwrap();
        drain_seen(client, &seen, awaits_child).await;
        seen.push("fixed");
        assert_eq!(retry_downstream(client, &[child.id()]).await, [child.id()]);
        client.retry(parent).await.unwrap();
        drain_seen(client, &seen, awaits_child).await;
        assert_eq!(seen.all(), ["refund", "fixed", "refund"]);
        let steps = client.workflow(parent).await.unwrap().steps;
        assert_eq!(Vec::from_iter(steps.iter().map(|step| &step.name)), ["child", "refund"]);

        assert_eq!(
            client.retry_from_step(parent, "child").await.unwrap().forgotten,
            ["child", "refund"]
        );
        assert_eq!(
            states(&drain_seen(client, &seen, awaits_child).await),
            [("refunds", Completed)]
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_open_batch_waits_for_a_retried_member() {
    on_both(async |client| {
        let batch =
            client.batch([job("bad"), job("slow").run_in(HOUR)]).then(job("then")).await.unwrap();
        let bad = drain(client, by_kind).await[0].job;
        client.retry(bad).await.unwrap();
        assert_eq!(batch.progress().await.unwrap().pending, 2);
        let sleeps = async |attempt: Attempt| match attempt.kind() {
            "bad" => Ok(attempt.sleep("long", DAY).await?),
            _ => Ok(()),
        };
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain(client, sleeps).await), [("bad", Scheduled), ("slow", Completed)]);
        testing::advance(client, DAY).await.unwrap();
        assert_eq!(states(&drain(client, sleeps).await), [("bad", Completed), ("then", Completed)]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_follow_up_on_success_runs_once_the_last_member_is_repaired() {
    on_both(async |client| {
        let batch = client
            .batch([job("bad"), job("good"), job("bad")])
            .on_success(job("then"))
            .await
            .unwrap();
        let ran = drain(client, by_kind).await;
        assert_eq!(
            states(&ran),
            [("bad", Failed), ("good", Completed), ("bad", Failed), ("then", Cancelled)]
        );
        assert_eq!(
            batch.status().await.unwrap().error().unwrap(),
            "2 of its 3 members did not succeed"
        );
        prune(client).await;
        for _ in 0..2 {
            testing::advance(client, 8 * DAY).await.unwrap();
            drain(client, by_kind).await;
        }

        retry_alone(client, ran[0].job).await;
        assert_eq!(states(&drain(client, succeed).await), [("bad", Completed)]);
        assert_eq!(
            batch.status().await.unwrap().error().unwrap(),
            "1 of its 3 members did not succeed"
        );
        retry_alone(client, ran[2].job).await;
        assert_eq!(
            states(&drain(client, succeed).await),
            [("bad", Completed), ("then", Completed)]
        );
        assert_eq!(batch.wait(HOUR).await.unwrap().completed, 3);
    })
    .await;
}

#[tokio::test]
async fn a_failed_batch_that_is_cancelled_never_runs_its_follow_up() {
    on_both(async |client| {
        let batch = client.batch([job("bad")]).on_success(job("then")).await.unwrap();
        let bad = drain(client, by_kind).await[0].job;
        batch.cancel(HOUR).await.unwrap();
        drain(client, by_kind).await;
        client.retry(bad).await.unwrap();
        assert_eq!(states(&drain(client, succeed).await), [("bad", Completed)]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn rescheduling_a_sleeping_job_moves_the_end_of_its_sleep() {
    on_both(async |client| {
        let sleeps = async |attempt: Attempt| {
            for name in ["first", "second", "third"] {
                attempt.sleep(name, DAY).await?;
            }
            Ok(())
        };
        let job = client.enqueue(job("sleeps")).await.unwrap();
        let ended = async || {
            drain(client, sleeps).await;
            let steps = client.workflow(job).await.unwrap().steps;
            steps.iter().filter(|step| step.outcome.is_some()).count()
        };
        assert_eq!(ended().await, 0);
        assert_eq!(client.jobs(Selection::ids([job])).reschedule(None).await.unwrap().changed(), 1);
        assert_eq!(ended().await, 1);
        client.jobs(Selection::all().state(JobState::Scheduled)).reschedule(None).await.unwrap();
        assert_eq!(ended().await, 2);
        let due = awa::system_time(row(client, job).await.run_at);
        client.jobs(Selection::ids([job])).reschedule(Some(due - 23 * HOUR)).await.unwrap();
        testing::advance(client, 2 * HOUR).await.unwrap();
        assert_eq!(ended().await, 3);
    })
    .await;
}
