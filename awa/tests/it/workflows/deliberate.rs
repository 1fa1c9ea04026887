//! No retry revives a job that somebody cancelled, unless that job is selected.

use std::pin::pin;

use JobState::{Cancelled, Completed};
use awa::{ActionReport, Effect, Selection};
use awa_core::Asked;
use tokio::time::timeout;

use super::*;
use crate::common::{WAIT_MAX, connect_to};

#[derive(Clone, Copy, Debug)]
enum Path {
    Call,
    Waiting,
    Action,
    Tree,
    /// A request that a worker executes before the retry.
    Request,
    /// A request that is still pending at the retry.
    Pending,
}

const PATHS: [Path; 6] =
    [Path::Call, Path::Waiting, Path::Action, Path::Tree, Path::Request, Path::Pending];

/// `root` waits for its child, which sleeps for an hour.
async fn handle(attempt: Attempt) -> Result<(), Failure> {
    match attempt.kind() {
        "root" => attempt.spawn_job::<()>("child", job("child")).await?.result().await?,
        "child" => attempt.sleep("work", HOUR).await?,
        "bad" => return Err(Failure::permanent("it broke")),
        _ => {}
    }
    Ok(())
}

async fn cancel(client: &Client, job: JobId, path: Path) {
    let jobs = client.jobs(Selection::ids([job]));
    match path {
        Path::Call => _ = client.cancel(&[job], HOUR).await.unwrap(),
        Path::Waiting => _ = client.cancel_waiting(job).await.unwrap(),
        Path::Action => _ = jobs.cancel(HOUR).await.unwrap(),
        Path::Tree => _ = jobs.cancel_tree(HOUR).await.unwrap(),
        Path::Request | Path::Pending => {
            request(client, job, Asked::Cancel { grace: HOUR.into() }).await;
        }
    }
    if !matches!(path, Path::Pending) {
        drain(client, handle).await;
    }
}

fn noted(report: &ActionReport, effect: Effect) -> Vec<JobId> {
    report.sample(effect).iter().map(|note| note.job).collect()
}

#[tokio::test]
#[ignore = "large"]
async fn a_dependant_that_is_cancelled_after_its_parent_failed_stays_cancelled() {
    on_both(async |client| {
        for (path, is_pruned) in PATHS.into_iter().flat_map(|path| [(path, false), (path, true)]) {
            let charge = client.track(job("bad")).await.unwrap();
            let ship = client.track(job("ship").after([&charge])).await.unwrap();
            let gift = client.track(job("gift").after([&charge])).await.unwrap();
            let card = client.track(job("card").after([&gift])).await.unwrap();
            drain(client, handle).await;
            if is_pruned {
                prune(client).await;
            }
            cancel(client, gift.id(), path).await;

            let retry = || client.jobs(Selection::ids([charge.id()])).retry_downstream();
            for report in [retry().plan().await.unwrap(), retry().await.unwrap()] {
                assert_eq!(noted(&report, Effect::Revived), [ship.id()], "{path:?} {is_pruned}");
                assert_eq!(noted(&report, Effect::KeptCancelled), [gift.id()]);
                assert_eq!(report.count(Effect::Stranded), 0);
            }
            assert_eq!(
                states(&drain(client, succeed).await),
                [("bad", Completed), ("ship", Completed)]
            );

            let named = retry_downstream(client, &[gift.id()]).await;
            assert_eq!(named, [gift.id(), card.id()], "{path:?} {is_pruned}");
            assert_eq!(drain(client, succeed).await.len(), 2);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_dependant_that_is_cancelled_with_its_parent_stays_cancelled() {
    on_both(async |client| {
        for is_filter in [false, true] {
            let charge = client.track(job("charge")).await.unwrap();
            let gift = client.track(job("gift").after([&charge])).await.unwrap();
            let ids = Selection::ids([charge.id(), gift.id()]);
            let selection = if is_filter { Selection::all().queue("q") } else { ids };
            client.jobs(selection).cancel(HOUR).await.unwrap();
            assert_eq!(retry_downstream(client, &[charge.id()]).await, [charge.id()]);
            assert_eq!(states(&drain(client, succeed).await), [("charge", Completed)]);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_child_that_is_cancelled_with_its_parent_is_neither_revived_nor_spared() {
    on_both(async |client| {
        for path in PATHS {
            let root = client.enqueue(job("root")).await.unwrap();
            drain(client, handle).await;
            let child = client.tree(root).await.unwrap()[0].id;
            client.cancel(&[root], HOUR).await.unwrap();
            cancel(client, child, path).await;
            assert_eq!(retry_downstream(client, &[root]).await, [root], "{path:?}");
            drain(client, handle).await;
            assert_eq!(row(client, child).await.state, Cancelled, "{path:?}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn forgetting_a_cancellation_does_not_revive_the_child_that_somebody_cancelled() {
    let catching = async |attempt: Attempt| {
        if attempt.kind() == "child" {
            return Ok(attempt.sleep("work", HOUR).await?);
        }
        let child = attempt.spawn_job::<()>("child", job("child")).await?;
        if child.result().await.is_err() {
            attempt.step("refund", || async { Ok::<_, Failure>(()) }).await?;
        }
        Err(Failure::permanent("refunded"))
    };
    on_both(async |client| {
        let root = client.enqueue(job("root")).await.unwrap();
        drain(client, catching).await;
        let child = client.tree(root).await.unwrap()[0].id;
        client.cancel(&[child], HOUR).await.unwrap();
        drain(client, catching).await;

        let retry =
            |ids: &[JobId]| client.jobs(Selection::ids(ids.to_vec())).retry().forget_failures();
        assert_eq!(retry(&[root, child]).plan().await.unwrap().changed(), 2);
        let report = retry(&[root]).await.unwrap();
        assert_eq!((report.changed(), noted(&report, Effect::KeptCancelled)), (1, vec![child]));
        assert_eq!(row(client, child).await.state, Cancelled);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_repaired_batch_does_not_start_a_dependant_that_somebody_cancelled() {
    on_both(async |client| {
        for path in PATHS {
            let batch = client.batch([job("bad")]).on_success(job("report")).await.unwrap();
            let gift = client.track(job("gift").after([&batch])).await.unwrap();
            let ran = drain(client, handle).await;
            cancel(client, gift.id(), path).await;
            retry_alone(client, ran[0].job).await;
            let ran = drain(client, succeed).await;
            assert_eq!(states(&ran), [("bad", Completed), ("report", Completed)], "{path:?}");
        }
    })
    .await;
}

/// The repair cannot see the cancellation, and requests a retry behind it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_repaired_batch_does_not_undo_a_cancellation_that_it_overlapped() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let batch = client.batch([job("bad")]).await.unwrap();
    let gift = client.track(job("gift").after([&batch])).await.unwrap().id();
    let member = drain(client, handle).await[0].job;

    // The lock keeps the worker from executing the repair's request before the cancellation has committed.
    let cancel = format!(
        "begin; select S.cancel({gift}); select from S.promises where job_id = {gift} for no key update"
    );
    retry_alone(client, member).await;
    let caller = connect_to(&bench).await;
    caller.batch_execute(&bench.spelled(&cancel)).await.unwrap();
    let working = worker(client, succeed).start().await.unwrap();
    let requests_are = async |count: i64| {
        while bench.number("select count(*) from S.requests").await != count {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_MAX, requests_are(1)).await.unwrap();
    caller.batch_execute("commit").await.unwrap();
    timeout(WAIT_MAX, requests_are(0)).await.unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();
    assert_eq!(row(client, gift).await.state, Cancelled);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_of_the_job_ends_the_record_of_its_cancellation() {
    on_both(async |client| {
        let charge = client.track(job("bad")).await.unwrap();
        let gift = client.track(job("gift").after([&charge])).await.unwrap();
        client.cancel(&[gift.id()], HOUR).await.unwrap();
        client.retry(gift.id()).await.unwrap();
        drain(client, handle).await;
        let retried = retry_downstream(client, &[charge.id()]).await;
        assert_eq!(retried, [charge.id(), gift.id()]);
    })
    .await;
}

/// The retry has checked the dependant, and waits to append it to its lane.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_cancellation_that_overlaps_the_retry_is_not_undone() {
    for path in PATHS {
        let bench = Bench::new().await;
        let client = &bench.client;
        let charge = client.track(job("bad")).await.unwrap();
        let gift = client.track(job("gift").after([&charge])).await.unwrap().id();
        drain(client, handle).await;

        let blocker = connect_to(&bench).await;
        blocker.batch_execute(&bench.spelled(HOLD_FAILURES)).await.unwrap();
        let retry = async { client.retry(charge.id()).await.unwrap() };
        let overlap = async {
            bench.blocked(1).await;
            let mut cancelling = pin!(cancel(client, gift, path));
            // A cancellation may have to wait for the retry.
            let has_ended = timeout(Duration::from_secs(1), &mut cancelling).await.is_ok();
            blocker.batch_execute("rollback").await.unwrap();
            if !has_ended {
                cancelling.await;
            }
        };
        tokio::join!(retry, overlap);
        drain(client, succeed).await;
        assert_eq!(row(client, gift).await.state, Cancelled, "{path:?}");
    }
}

const HOLD_FAILURES: &str = "begin; select from S.done_entries where state = 'failed' for update";
