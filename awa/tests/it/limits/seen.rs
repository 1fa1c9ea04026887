//! Operators' changes that rely on a state which somebody else has replaced since.

use awa::UserError;
use awa_driver::core::ops::Seen;

use super::*;

#[track_caller]
fn assert_stale<T: std::fmt::Debug>(result: Result<T, awa::Error>) {
    assert_eq!(result.unwrap_err().as_user_error(), Some(&UserError::ChangedMeanwhile));
}

async fn expecting_pause(client: &Client) -> Client {
    let pauses = client.pauses().await.unwrap();
    client.expecting(Seen::pause(Some(QueueName::new("q").unwrap()), &pauses))
}

#[tokio::test]
async fn a_change_needs_the_state_that_was_seen() {
    on_both(async |client| {
        let unpaused = expecting_pause(client).await;
        unpaused.pause(Some("q"), "ada", "first", None).await.unwrap();
        assert_stale(unpaused.pause(Some("q"), "bob", "second", None).await);
        assert_stale(unpaused.resume(Some("q")).await);
        let lifted = expecting_pause(client).await.resume(Some("q")).await.unwrap();
        assert_eq!(lifted.unwrap().by, "ada");

        let unlimited = client.seen_limits("q").await.unwrap();
        client.replace_limits(&unlimited, Some(grouped()), &[]).await.unwrap();
        assert_stale(client.replace_limits(&unlimited, Some(ordered()), &[]).await);

        client.pause_group("q", "a", HOUR).await.unwrap();
        let seen = client.seen_limits("q").await.unwrap();
        let ended = client.groups_ended_by(&seen, None).await.unwrap();
        let first_pause = Seen::GroupPause(seen.clone(), "a".to_owned(), ended[0].paused_until);
        for group in ["a", "b"] {
            client.pause_group("q", group, None).await.unwrap();
        }
        assert_stale(client.expecting(first_pause).resume_group("q", "a").await);

        // The plan lacks the second group, so it ends no pause.
        let rejected = client.replace_limits(&seen, None, &ended).await.unwrap_err();
        assert!(matches!(rejected.as_user_error(), Some(UserError::HasPausedGroups { .. })));
        let ended = client.groups_ended_by(&seen, None).await.unwrap();
        assert_eq!(ended.len(), 2);
        assert!(client.replace_limits(&seen, None, &ended).await.unwrap());

        // A new override concerns only its own group, and a change of the grouping.
        client.set_limits("q", grouped()).await.unwrap();
        let seen = client.seen_limits("q").await.unwrap();
        let add_override = async |group: &str| {
            let none = Seen::Override(seen.clone(), group.to_owned(), Limit::default());
            client.expecting(none).set_group_limit("q", group, Limit::running(1)).await
        };
        add_override("a").await.unwrap();
        assert_stale(add_override("a").await);
        add_override("b").await.unwrap();
        assert_stale(client.replace_limits(&seen, None, &[]).await);
        client.replace_limits(&seen, Some(grouped().running(2)), &[]).await.unwrap();
    })
    .await;
}
