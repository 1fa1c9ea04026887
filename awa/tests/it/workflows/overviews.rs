//! Lists of batches and workflows, and the order of a job's relatives.

use awa::workflow::WorkflowState::{Failed, Finished, Unfinished};
use awa::workflow::{PromiseOutcome, WorkflowSummary};
use awa::{Attempt, Client, Failure, Job, JobId, JobState, Workflow};

use super::{DAY, by_kind, drain, job, on_both, prune};
use crate::common::Bench;

fn late() -> Job {
    job("late").run_in(DAY)
}

/// More jobs that succeed than a workflow lists, then one that fails and one that is not due.
fn crowd() -> Vec<Job> {
    [vec![job("good"); Workflow::NEIGHBOURS_MAX + 1], vec![job("bad"), late()]].concat()
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    match attempt.kind() {
        "crowd" => {
            for (name, child) in crowd().into_iter().enumerate() {
                attempt.spawn_job::<()>(&name.to_string(), child).await?;
            }
            Ok(())
        }
        "parent" => Ok(attempt.spawn_job("child", job("order")).await?.result().await?),
        "order" => Ok(attempt.signal("paid").await?.wait::<()>(DAY).await.map(drop)?),
        "stepped" => {
            attempt.step("first", || async { Ok::<_, Failure>(()) }).await?;
            Err(Failure::permanent("it broke"))
        }
        _ => by_kind(attempt).await,
    }
}

fn kinds(flow: &Workflow, jobs: impl Iterator<Item = JobId>) -> Vec<(&str, JobState)> {
    jobs.take(3).map(|job| (flow.jobs[&job].kind.as_str(), flow.jobs[&job].state)).collect()
}

#[tokio::test]
#[ignore = "large"]
async fn members_and_children_that_have_not_succeeded_come_first() {
    on_both(async |client| {
        let batch = client.batch(crowd()).await.unwrap().handle().id();
        let parent = client.track(job("crowd")).await.unwrap().id();
        drain(client, handle).await;
        let first = [
            ("late", JobState::Scheduled),
            ("bad", JobState::Failed),
            ("good", JobState::Completed),
        ];
        let flow = client.workflow(batch).await.unwrap();
        assert_eq!(flow.parents.len(), Workflow::NEIGHBOURS_MAX);
        assert_eq!(kinds(&flow, flow.parents.iter().map(|member| member.job)), first);
        let flow = client.workflow(parent).await.unwrap();
        assert_eq!(flow.children.len(), Workflow::NEIGHBOURS_MAX);
        assert_eq!(kinds(&flow, flow.children.iter().map(|child| child.id)), first);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn pending_and_failed_members_do_not_hide_each_other() {
    on_both(async |client| {
        let members = [vec![late(); Workflow::NEIGHBOURS_MAX + 1], vec![job("bad")]].concat();
        let batch = client.batch(members).await.unwrap().handle().id();
        let bad = drain(client, handle).await[0].job;
        let members = client.workflow(batch).await.unwrap().parents;
        let outcomes = Vec::from_iter(members.iter().take(3).map(|member| member.outcome));
        assert_eq!(outcomes, [None, Some(PromiseOutcome::Failed), None]);
        assert_eq!(members[1].job, bad);
        assert_eq!(client.workflow(bad).await.unwrap().dependants[0].job, batch);
    })
    .await;
}

async fn all(client: &Client) -> Vec<WorkflowSummary> {
    client.list_workflows(None, None, 100).await.unwrap()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn failed_and_unfinished_workflows_are_listed_first() {
    on_both(async |client| {
        let batch = async |members: Vec<Job>| client.batch(members).await.unwrap().handle().id();
        let with_failure = batch(vec![job("good"), job("bad")]).await;
        let untracked = client.enqueue(job("stepped")).await.unwrap();
        let cause = client.track(job("bad")).await.unwrap();
        let stopped = client.track(job("good").after([&cause])).await.unwrap().id();
        let stuck = batch(vec![job("good"), late()]).await;
        let parent = client.track(job("parent")).await.unwrap().id();
        let order = client.enqueue(job("order")).await.unwrap();
        let done = batch(vec![job("good")]).await;
        // A tracked job on its own is no workflow.
        client.track(job("bad")).await.unwrap();
        drain(client, handle).await;

        let listed = all(client).await;
        let expected = [
            (Failed, cause.id()),
            (Failed, untracked),
            (Failed, with_failure),
            (Unfinished, order),
            (Unfinished, parent),
            (Unfinished, stuck),
            (Finished, done),
            (Finished, stopped),
        ];
        assert_eq!(Vec::from_iter(listed.iter().map(|it| (it.state, it.id))), expected);
        let blockers = listed.iter().map(|it| it.blocker.as_ref().map_or("", |job| &job.kind));
        assert_eq!(Vec::from_iter(blockers), ["", "", "bad", "", "order", "late", "", ""]);
        assert_eq!(listed[1].outcome, Some(PromiseOutcome::Failed));
        assert_eq!(listed[3].signal.as_deref(), Some("paid"));
        assert_eq!(listed[5].progress.map(|it| (it.pending, it.completed)), Some((1, 1)));

        let (mut paged, mut after) = (Vec::new(), None);
        while let page @ [.., last] = &client.list_workflows(None, after, 2).await.unwrap()[..] {
            after = Some(last.cursor().to_string().parse().unwrap());
            paged.extend_from_slice(page);
        }
        assert_eq!(paged, listed);
        assert_eq!(client.list_workflows(Some(Unfinished), None, 9).await.unwrap(), listed[3..6]);
        assert!(client.list_workflows(None, None, 0).await.is_err());

        prune(client).await;
        let pruned = all(client).await;
        assert_eq!(Vec::from_iter(pruned.iter().map(|it| (it.state, it.id))), expected);
        assert_eq!((pruned[0].job.is_some(), pruned[6].job.is_some()), (true, false));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_list_continues_past_ranges_without_a_workflow() {
    let bench = Bench::new().await;
    let old = bench.client.batch([late()]).await.unwrap().handle().id();
    let results = "insert into S.promises (job_id, name, kind, outcome)
                   select nextval('S.position_seq'), '', 'job', 'completed' from generate_series(1, 41000)";
    bench.execute(results).await;
    let new = bench.client.batch([late()]).await.unwrap().handle().id();
    assert_eq!(Vec::from_iter(all(&bench.client).await.iter().map(|it| it.id)), [new, old]);
}
