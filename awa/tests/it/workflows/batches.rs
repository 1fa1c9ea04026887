//! Batches.

use JobState::{Cancelled, Completed, Failed};
use awa::{PromiseOutcome, ResultError, Selection};

use super::*;

/// A `split` member adds two more and fails its first attempt. The `report` counts the members.
async fn import(attempt: Attempt) -> Result<(), Failure> {
    match attempt.kind() {
        "split" => {
            attempt.add_members("parts", [job("part"), job("late").run_in(DAY)]).await?;
            // The default backoff could end while a slow drain is still running.
            let failure = Failure::retry_after("after adding", HOUR / 2);
            if attempt.number() == 1 { Err(failure) } else { Ok(()) }
        }
        "report" => {
            let progress = attempt.batch().await?.unwrap().progress().await?;
            Ok(attempt.set_result(&[
                progress.pending,
                progress.completed,
                progress.failed,
                progress.cancelled,
            ])?)
        }
        _ => by_kind(attempt).await,
    }
}

/// H79
#[tokio::test]
async fn the_follow_up_runs_once_after_all_members_whatever_their_outcomes() {
    on_both(async |client| {
        let members = [job("cancelled").run_in(DAY), job("bad"), job("split").max_attempts(2)];
        let batch = client.batch(members).then(job("report")).await.unwrap();
        let report = batch.follow_up().unwrap();
        let find = async |kind: &str| {
            for member in batch.members(None, 100).await.unwrap() {
                if row(client, member.id()).await.kind == kind {
                    return member.id();
                }
            }
            panic!("no member is {kind}");
        };
        client.cancel(&[find("cancelled").await], HOUR).await.unwrap();
        drain(client, import).await;
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain(client, import).await), [("split", Completed)]);
        assert!(matches!(batch.wait(Duration::ZERO).await, Err(ResultError::Pending { .. })));
        let (handle, progress) = client.workflow(report.id()).await.unwrap().batch.unwrap();
        assert_eq!((handle, progress.pending, progress.total()), (batch.handle(), 1, 5));

        testing::advance(client, DAY).await.unwrap();
        assert_eq!(
            states(&drain(client, import).await),
            [("late", Completed), ("report", Completed)]
        );
        assert_eq!(report.result::<[i64; 4]>(HOUR).await.unwrap(), [0, 3, 1, 1]);
        let first = batch.members(None, 2).await.unwrap();
        assert_eq!(batch.members(Some(first[1].id()), 100).await.unwrap().len(), 3);

        client.retry(find("bad").await).await.unwrap();
        assert_eq!(batch.cancel(HOUR).await.unwrap(), 0, "a finished batch stays as it is");
        assert_eq!(states(&drain(client, async |_| Ok(())).await), [("bad", Completed)]);
        assert_eq!(batch.wait(HOUR).await.unwrap().completed, 4);
    })
    .await;
}

#[tokio::test]
async fn an_empty_batch_finishes_and_a_job_can_depend_on_a_batch() {
    on_both(async |client| {
        let batch = client.batch(Vec::<Job>::new()).on_success(job("report")).await.unwrap();
        client.track(job("next").after([&batch])).await.unwrap();
        assert_eq!(
            states(&drain(client, import).await),
            [("report", Completed), ("next", Completed)]
        );
    })
    .await;
}

#[tokio::test]
async fn a_batch_whose_members_failed_starts_no_dependant() {
    on_both(async |client| {
        let batch = client.batch([job("good"), job("bad")]).await.unwrap();
        let next = client.track(job("next").after([&batch])).await.unwrap();
        drain(client, by_kind).await;
        assert_eq!(row(client, next.id()).await.state, Cancelled);
        assert!(matches!(batch.wait(HOUR).await, Err(ResultError::Failed { .. })));

        client.retry(batch.members(None, 2).await.unwrap()[1].id()).await.unwrap();
        let ran = drain(client, succeed).await;
        assert_eq!(states(&ran), [("bad", Completed), ("next", Completed)]);
    })
    .await;
}

#[tokio::test]
async fn only_its_follow_up_depends_on_a_batch_that_tolerates_failures() {
    on_both(async |client| {
        let batch = client.batch([job("bad")]).then(job("report")).await.unwrap();
        let error = client.track(job("next").after([&batch])).await.unwrap_err();
        assert!(error.as_user_error().is_some(), "{error}");
        assert!(error.to_string().contains("depend on its follow-up"), "{error}");
        client.track(job("next").after(batch.follow_up().as_ref())).await.unwrap();
        assert_eq!(
            states(&drain(client, import).await),
            [("bad", Failed), ("report", Completed), ("next", Completed)]
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn batches_from_sql_follow_the_same_rules_at_every_isolation_level() {
    let bench = Bench::new().await;
    let text = async |call: String| {
        let row = bench.sql.query_one(&bench.spelled(&format!("select {call}")), &[]).await;
        row.map(|row| row.get::<_, String>(0))
    };
    let member = r#"'[{"queue": "q", "kind": "bad"}]'"#;
    let next = r#"'{"queue": "q", "kind": "next"}'"#;
    for level in ["read committed", "serializable"] {
        bench.execute(&format!("set default_transaction_isolation = '{level}'")).await;
        let bare = text(format!("(S.batch({member})).handle")).await.unwrap();
        let dependant = text(format!("S.track({next}, '{{{bare}}}')")).await.unwrap();
        let tolerant = text(format!("(S.batch({member}, {next})).handle")).await.unwrap();
        let error = text(format!("S.track({next}, '{{{tolerant}}}')")).await.unwrap_err();
        assert!(error.as_db_error().unwrap().message().contains("depend on its follow-up"));

        drain(&bench.client, by_kind).await;
        for (handle, state) in [(bare, "failed"), (dependant, "cancelled"), (tolerant, "completed")]
        {
            assert_eq!(text(format!("(S.result('{handle}')).state")).await.unwrap(), state);
        }
    }
}

#[tokio::test]
async fn cancelling_a_batch_cancels_its_members_and_its_follow_up() {
    on_both(async |client| {
        let batch = client.batch([job("done"), job("later").run_in(DAY)]);
        let batch = batch.then(job("report").on_failure_or_cancel(job("cleanup"))).await.unwrap();
        drain(client, import).await;
        assert_eq!(batch.cancel(HOUR).await.unwrap(), 1);
        assert_eq!(
            states(&drain(client, import).await),
            [("report", Cancelled), ("cleanup", Completed)]
        );
        let progress = batch.progress().await.unwrap();
        assert_eq!((progress.pending, progress.completed, progress.cancelled), (0, 1, 1));
        assert_eq!(batch.status().await.unwrap().outcome(), Some(PromiseOutcome::Cancelled));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_a_member_of_an_unfinished_batch_adds_members() {
    on_both(async |client| {
        let batch = client.batch([job("split")]).then(job("report")).await.unwrap();
        drain(client, async |_| Err(Failure::permanent("not yet"))).await;
        client.retry(batch.members(None, 1).await.unwrap()[0].id()).await.unwrap();
        client.enqueue(job("split")).await.unwrap();
        let ran = drain(client, import).await;
        assert_eq!(states(&ran), [("split", Failed); 2]);
        for (row, words) in ran.iter().zip(["the batch has finished", "only a member"]) {
            assert!(row.last_error.as_ref().unwrap().contains(words), "{row:?}");
            assert_eq!(client.workflow(row.job).await.unwrap().steps, []);
        }
        assert_eq!(batch.progress().await.unwrap().total(), 1);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_batch_keeps_its_members_while_its_follow_up_can_be_retried() {
    on_both(async |client| {
        let batch = client.batch([job("a"), job("b")]).then(job("bad")).await.unwrap();
        let pass = async |rounds| {
            for _ in 0..rounds {
                drain(client, by_kind).await;
                testing::advance(client, 8 * DAY).await.unwrap();
            }
        };
        pass(4).await;
        let members = batch.members(None, 10).await.unwrap();
        assert_eq!((members.len(), batch.progress().await.unwrap().completed), (2, 2));
        let follow_up = Selection::ids([batch.follow_up().unwrap().id()]);
        client.jobs(follow_up).discard().await.unwrap();
        pass(3).await;
        assert!(batch.status().await.is_err());
        assert_eq!(client.workflow(members[0].id()).await.unwrap().own, None);
    })
    .await;
}
