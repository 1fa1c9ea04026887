//! Programs read the error text that a step returned, and operators also see the step's name.

use anyhow::Context as _;
use awa::admin::TimelineEvent;
use awa::engine::Payload;
use awa::workflow::{StepPolicy, Tried};
use awa::{Selection, StepError};

use super::*;

async fn decline() -> Result<(), Failure> {
    Err(Failure::permanent("declined"))
}

/// Fails in the way that the job's kind names.
async fn pay(attempt: &Attempt) -> Result<(), StepError> {
    match attempt.kind() {
        "nested" => attempt.step("pay", || attempt.step("card", decline)).await,
        "map" => attempt.map("pay", [7], 1, |_| decline()).await.map(drop),
        "try" => match attempt.try_step("pay", StepPolicy::new(), decline).await? {
            Tried::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        },
        _ => attempt.step("pay", decline).await,
    }
}

async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    if let Some(failed) = attempt.failed_job() {
        return seen.effect(&failed.error.unwrap()).await;
    }
    let error = pay(&attempt).await.unwrap_err();
    assert_eq!(format!("{error} {error:#}"), "declined declined");
    assert_eq!(*error.failure(), Failure::permanent("declined"));
    attempt.sleep("replay", HOUR).await?;
    match attempt.kind() {
        "context" => Err(error).context("order").map_err(Failure::permanent),
        "delayed" => Err(Failure::retry_after(error, HOUR)),
        _ => Err(error.into()),
    }
}

#[tokio::test]
async fn only_operators_see_the_name_of_a_step() {
    let cases = [
        ("step", "declined", r#"step "pay": declined"#),
        ("try", "declined", r#"step "pay": declined"#),
        ("delayed", "declined", r#"step "pay": declined"#),
        ("nested", "declined", r#"step "pay": step "card": declined"#),
        ("map", "declined", r#"step "pay": step "pay/0": declined"#),
        ("context", "order: declined", r#"order: step "pay": declined"#),
    ];
    on_both(async |client| {
        for (kind, own, shown) in cases {
            let seen = Seen::default();
            let tracked = client.track(job(kind).on_failure(job("hook"))).await.unwrap();
            drain_seen(client, &seen, order).await;
            testing::advance(client, HOUR).await.unwrap();
            drain_seen(client, &seen, order).await;

            let loaded = row(client, tracked.id()).await;
            assert_eq!(loaded.last_error.as_deref(), Some(own));
            assert_eq!(tracked.status().await.unwrap().error().unwrap(), own);
            assert_eq!(seen.all(), [own]);

            assert_eq!(shown_error(&loaded), shown);
            let timeline = client.timeline(tracked.id()).await.unwrap();
            assert!(timeline.iter().any(|entry| {
                matches!(&entry.event, TimelineEvent::Attempt(it) if it.error.as_deref() == Some(shown))
            }));
            for text in [own, shown] {
                let jobs = || client.jobs(Selection::all().state(JobState::Failed).kind(kind).error(text));
                let listed = jobs().list(1).await.unwrap().remove(0).unwrap();
                assert_eq!(listed.row.last_error.unwrap(), shown);
                let search = jobs().find(1).await.unwrap();
                assert_eq!(search.found()[0].row.last_error.as_deref(), Some(shown));
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_deferral_names_its_step_and_a_later_error_does_not() {
    async fn defer(attempt: Attempt) -> Result<(), Failure> {
        Ok(attempt.step("scan", async || Err::<(), _>(Failure::unsupported("no GPU"))).await?)
    }
    on_both(async |client| {
        client.enqueue(job("bad")).await.unwrap();
        let deferred = drain(client, defer).await.remove(0);
        assert_eq!(Payload::reason_of(&deferred).unwrap(), r#"step "scan": no GPU"#);
        testing::advance(client, HOUR).await.unwrap();
        let failed = drain(client, by_kind).await.remove(0);
        assert_eq!(shown_error(&failed), "it broke");
    })
    .await;
}
