//! Pruned jobs whose bodies are kept: retries and discards restore them, and each restore is counted.

use awa::Selection;
use awa::admin::Effect;
use awa_core::ask::RestoreDependants;

use super::*;
use crate::common::connect_to;

/// A failed job, and the dependants that it has stopped.
async fn stopped<const N: usize>(client: &Client) -> (JobId, [JobId; N]) {
    let parent = client.track(job("bad")).await.unwrap();
    let mut dependants = [parent.id(); N];
    for id in &mut dependants {
        *id = client.track(job("link").after([&parent])).await.unwrap().id();
    }
    drain(client, by_kind).await;
    (parent.id(), dependants)
}

/// Gives each failure a kept body, as the trigger did for needed failures before v064.
pub(super) async fn keep_bodies_of_failures(bench: &Bench) {
    let keep = "update S.promises p
        set enqueued_at = j.created_at,
            kept_body = jsonb_build_object(
                'lane_id', d.lane_id, 'max_attempts', j.max_attempts, 'kind', j.kind, 'args', j.args, 'payload', d.payload,
                'has_steps', exists (select from S.promises s where s.job_id = p.job_id and s.name > ''))
        from S.done_entries d join S.terminal_jobs j using (job_id)
        where d.state = 'failed' and p.job_id = d.job_id and p.name = ''";
    bench.execute(keep).await;
}

/// The restored failures and cancellations.
async fn restored(bench: &Bench) -> (i64, i64) {
    let failed = bench.number("select failed from S.restored_counts('q')").await;
    (failed, bench.number("select cancelled from S.restored_counts('q')").await)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_pruned_dependant_is_discarded_by_its_id() {
    on_both(async |client| {
        let (parent, [first, second, third]) = stopped(client).await;
        prune(client).await;
        let before = client.counts("q").await.unwrap();
        assert_eq!(before.pruned_other, 3);

        let jobs = client.jobs(Selection::ids([first]));
        for effect in [Effect::Changed, Effect::NotFound] {
            assert_eq!(jobs.discard().plan().await.unwrap().count(effect), 1);
            assert_eq!(jobs.discard().await.unwrap().count(effect), 1);
        }
        let all = client.jobs(Selection::ids([third, second, first]));
        assert_eq!(all.discard().plan().await.unwrap().changed(), 2);
        let rest = client.jobs(Selection::ids([third, second]));
        assert_eq!(changed_by(rest.discard().limit(1)).await, [second]);
        assert_eq!(client.counts("q").await.unwrap(), before);
        assert_eq!(retry_downstream(client, &[parent]).await, [parent, third]);

        assert_eq!(client.restored_counts().await.unwrap(), [("q".to_owned(), 3)].into());
        let queue = client.queues().await.unwrap().pop().unwrap();
        assert_eq!(queue.counts.unwrap().total() - queue.restored, 2);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn failures_that_an_older_leader_pruned_are_repaired_or_discarded_and_counted() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let (repaired, [dependant]) = stopped(client).await;
    let (discarded, [_]) = stopped(client).await;
    let (deleted, [_]) = stopped(client).await;
    keep_bodies_of_failures(&bench).await;
    client.rotate(awa_core::Ring::Queue).await.unwrap();
    client.prune_oldest(Duration::ZERO).await.unwrap();
    // v057 did not store `has_steps`.
    bench.execute("update S.promises set body = body - 'has_steps'").await;
    assert_eq!(restored(&bench).await, (0, 0));

    assert_eq!(retry_downstream(client, &[repaired]).await, [repaired, dependant]);
    drain(client, succeed).await;
    assert_eq!(restored(&bench).await, (1, 1));
    let jobs = client.jobs(Selection::ids([discarded]));
    for changed in [1_u8, 0] {
        assert_eq!(jobs.discard().plan().await.unwrap().changed(), u64::from(changed));
        assert_eq!(jobs.discard().await.unwrap().changed(), u64::from(changed));
        let delete = format!("select S.delete_finished({deleted})::int");
        assert_eq!(bench.number(&delete).await, i64::from(changed));
    }
    assert_eq!(bench.number("select count(kept_body) from S.promises").await, 0);
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.pruned_failed, counts.total()), (2, 3, 8));
    assert_eq!(restored(&bench).await, (3, 1));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_restores_are_counted_and_none_waits_for_another() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let (parent, [first, second, third]) = stopped(client).await;
    prune(client).await;
    client.jobs(Selection::ids([parent])).dead_letter().await.unwrap();
    testing::advance(client, HOUR).await.unwrap();
    assert_eq!(restored(&bench).await, (0, 0));
    for _ in 0..2 {
        client.run(RestoreDependants { jobs: vec![parent, first] }).await.unwrap().unwrap();
        assert_eq!(restored(&bench).await, (0, 1));
    }

    let other = connect_to(&bench).await;
    let delete = bench.spelled(&format!("begin; select S.delete_finished({second})"));
    other.batch_execute(&delete).await.unwrap();
    assert_eq!(client.retry(third).await.unwrap().retried, [third]);
    assert_eq!(restored(&bench).await, (0, 2));
    other.batch_execute("commit").await.unwrap();
    assert_eq!(restored(&bench).await, (0, 3));
}
