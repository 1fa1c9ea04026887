//! Mailboxes: many messages, each once and in order.

use std::ops::ControlFlow;

use JobState::{Completed, Failed, WaitingExternal};
use awa::workflow::SendOutcome::{
    Closed, Duplicate, Full, JobCancelled, JobCompleted, Queued, UnknownToken,
};
use awa::workflow::{Either, SendOutcome};
use awa::{Selection, SignalOutcome, Tracked};
use serde::de::DeserializeOwned;

use super::*;
use crate::common::connect_to;

const ADDRESS: &str = "votes/1";

/// The results of the receives, and what closing has returned.
type Votes = (Vec<Option<u32>>, Vec<u32>);

async fn read(attempt: &Attempt, receives: usize) -> Result<Votes, Failure> {
    let mut mailbox = attempt.mailbox_at("votes", ADDRESS).await?;
    let mut votes = Vec::new();
    for n in 1..=receives {
        votes.push(mailbox.next(&format!("vote {n}"), HOUR).await?);
    }
    Ok((votes, mailbox.close().await?))
}

async fn read_three(attempt: Attempt) -> Result<(), Failure> {
    Ok(attempt.set_result(&read(&attempt, 3).await?)?)
}

async fn read_three_and_fail(attempt: Attempt) -> Result<(), Failure> {
    Err(Failure::permanent(format!("{:?}", read(&attempt, 3).await?)))
}

/// Sends a number under that id.
async fn vote(client: &Client, n: u32) -> SendOutcome {
    client.send(ADDRESS, &n).id(n.to_string()).await.unwrap()
}

async fn queue(client: &Client, votes: impl IntoIterator<Item = u32>) {
    for n in votes {
        assert_eq!(vote(client, n).await, Queued, "vote {n}");
    }
}

async fn track(client: &Client) -> Tracked {
    client.track(job("k")).await.unwrap()
}

async fn result<T: DeserializeOwned>(job: &Tracked) -> T {
    job.status().await.unwrap().value().unwrap()
}

async fn error(job: &Tracked) -> String {
    job.status().await.unwrap().error().unwrap()
}

#[tokio::test]
async fn messages_arrive_once_and_in_order_whether_they_are_early_or_late() {
    on_both(async |client| {
        queue(client, [2, 1]).await;
        assert_eq!(vote(client, 2).await, Duplicate);
        let job = track(client).await;
        assert_eq!(states(&drain(client, read_three).await), [("k", WaitingExternal)]);
        assert_eq!(vote(client, 1).await, Duplicate);
        queue(client, [5, 4, 3]).await;
        assert_eq!(states(&drain(client, read_three).await), [("k", Completed)]);
        assert_eq!(result::<Votes>(&job).await, (vec![Some(2), Some(1), Some(5)], vec![4, 3]));
        assert_eq!(vote(client, 3).await, Duplicate);
        assert_eq!(vote(client, 6).await, JobCompleted);
        assert_eq!(vote(client, 6).await, JobCompleted);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_timeout_consumes_nothing() {
    on_both(async |client| {
        let job = track(client).await;
        drain(client, read_three).await;
        testing::advance(client, HOUR).await.unwrap();
        drain(client, read_three).await;
        queue(client, [1, 2]).await;
        drain(client, read_three).await;
        assert_eq!(result::<Votes>(&job).await, (vec![None, Some(1), Some(2)], vec![]));
    })
    .await;
}

/// The loser either waits for a message, which arrives before the job runs again, or has already taken it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_lost_race_consumes_nothing() {
    async fn race(attempt: Attempt) -> Result<(), Failure> {
        let mut mailbox = attempt.mailbox_at("votes", ADDRESS).await?;
        let loser = async {
            mailbox.next::<u32>("lost", DAY).await?;
            attempt.sleep("day", DAY).await
        };
        let winner = attempt.race_either("race", loser, attempt.sleep("hour", HOUR)).await?;
        assert!(matches!(winner, Either::Right(())));
        let mut votes = Vec::new();
        if attempt.kind() == "receives" {
            votes.extend(mailbox.next::<u32>("next", DAY).await?);
        }
        votes.extend(mailbox.close::<u32>().await?);
        Ok(attempt.set_result(&votes)?)
    }
    for (kind, is_early) in [("receives", false), ("receives", true), ("closes", true)] {
        on_both(async |client| {
            let job = client.track(job(kind)).await.unwrap();
            queue(client, is_early.then_some(1)).await;
            drain(client, race).await;
            testing::advance(client, HOUR).await.unwrap();
            queue(client, (!is_early).then_some(1)).await;
            queue(client, [2]).await;
            drain(client, race).await;
            assert_eq!(result::<Vec<u32>>(&job).await, [1, 2], "{kind}");
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_sender_learns_that_the_mailbox_is_closed_or_the_job_was_cancelled() {
    on_both(async |client| {
        let job = track(client).await;
        queue(client, [1]).await;
        drain(client, async |attempt: Attempt| {
            assert_eq!(read(&attempt, 0).await?.1, [1]);
            Ok(attempt.sleep("day", DAY).await?)
        })
        .await;
        assert_eq!([vote(client, 1).await, vote(client, 2).await], [Duplicate, Closed]);
        client.cancel(&[job.id()], HOUR).await.unwrap();
        assert_eq!(vote(client, 2).await, JobCancelled);
        client.jobs(Selection::ids([job.id()])).discard().await.unwrap();
        assert_eq!([vote(client, 1).await, vote(client, 2).await], [JobCancelled, JobCancelled]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_full_mailbox_takes_messages_again_once_the_job_has_read_some() {
    on_both(async |client| {
        queue(client, 1..=1_000).await;
        assert_eq!([vote(client, 1_000).await, vote(client, 1_001).await], [Duplicate, Full]);
        track(client).await;
        drain(client, async |attempt: Attempt| {
            let mut mailbox = attempt.mailbox_at("votes", ADDRESS).await?;
            mailbox.next::<u32>("first", HOUR).await?;
            mailbox.next::<u32>("second", HOUR).await?;
            Ok(attempt.sleep("day", DAY).await?)
        })
        .await;
        assert_eq!([vote(client, 1_001).await, vote(client, 1_002).await], [Queued, Full]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_replays_the_messages_and_a_rewind_delivers_them_again() {
    on_both(async |client| {
        let job = track(client).await;
        drain(client, read_three_and_fail).await;
        testing::advance(client, HOUR).await.unwrap();
        drain(client, read_three_and_fail).await;
        queue(client, [1, 2, 3]).await;
        drain(client, read_three_and_fail).await;
        assert_eq!(error(&job).await, "([None, Some(1), Some(2)], [3])");

        client.retry(job.id()).await.unwrap();
        assert_eq!(vote(client, 4).await, Closed);
        assert_eq!(states(&drain(client, read_three_and_fail).await), [("k", Failed)]);
        assert_eq!(error(&job).await, "([None, Some(1), Some(2)], [3])");

        client.retry_from_step(job.id(), "vote 3").await.unwrap();
        queue(client, [4]).await;
        drain(client, read_three_and_fail).await;
        assert_eq!(error(&job).await, "([None, Some(1), Some(2)], [3, 4])");

        client.retry_fresh(job.id()).await.unwrap();
        drain(client, read_three_and_fail).await;
        assert_eq!(error(&job).await, "([Some(1), Some(2), Some(3)], [4])");
    })
    .await;
}

/// A retry restarts the timers of an undecided race.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_timeout_that_another_receive_has_followed_does_not_start_over() {
    async fn race(attempt: Attempt) -> Result<(), Failure> {
        let mut mailbox = attempt.mailbox_at("votes", ADDRESS).await?;
        let votes = async {
            let mut votes = Vec::new();
            for n in 1..=3 {
                votes.push(mailbox.next::<u32>(&format!("vote {n}"), HOUR).await?);
            }
            Ok(votes)
        };
        if let Either::Left(votes) =
            attempt.race_either("race", votes, attempt.sleep("day", DAY)).await?
        {
            attempt.set_result(&votes)?;
        }
        Ok(())
    }
    on_both(async |client| {
        let job = track(client).await;
        drain(client, race).await;
        testing::advance(client, HOUR).await.unwrap();
        drain(client, race).await;
        queue(client, [1]).await;
        drain(client, race).await;
        client.cancel(&[job.id()], HOUR).await.unwrap();
        client.retry(job.id()).await.unwrap();
        queue(client, [2]).await;
        drain(client, race).await;
        assert_eq!(result::<Vec<Option<u32>>>(&job).await, [None, Some(1), Some(2)]);
    })
    .await;
}

/// The mailbox still names the forgotten receive, which must not get the new message ahead of the older ones.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_message_that_follows_a_rewind_overtakes_none() {
    on_both(async |client| {
        let job = track(client).await;
        drain(client, read_three).await;
        testing::advance(client, HOUR).await.unwrap();
        drain(client, read_three).await;
        queue(client, [1]).await;
        drain(client, read_three).await;
        client.cancel(&[job.id()], HOUR).await.unwrap();
        client.retry_fresh(job.id()).await.unwrap();
        queue(client, [2, 3]).await;
        drain(client, read_three).await;
        assert_eq!(result::<Votes>(&job).await, (vec![Some(1), Some(2), Some(3)], vec![]));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_failed_job_queues_messages_for_its_retry() {
    on_both(async |client| {
        let job = track(client).await;
        drain(client, async |attempt: Attempt| {
            attempt.mailbox_at("votes", ADDRESS).await?;
            Err(Failure::permanent("it broke"))
        })
        .await;
        queue(client, [1, 2, 3]).await;
        client.retry(job.id()).await.unwrap();
        drain(client, read_three).await;
        assert_eq!(result::<Votes>(&job).await, (vec![Some(1), Some(2), Some(3)], vec![]));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_message_of_the_wrong_type_is_consumed() {
    on_both(async |client| {
        let job = track(client).await;
        assert_eq!(client.send(ADDRESS, "yes").await.unwrap(), Queued);
        queue(client, [2]).await;
        drain(client, async |attempt: Attempt| {
            let mut mailbox = attempt.mailbox_at("votes", ADDRESS).await?;
            let error = mailbox.next::<u32>("first", HOUR).await.unwrap_err().to_string();
            assert!(error.contains(r#"message 1 of mailbox "votes""#), "{error}");
            Ok(attempt.set_result(&mailbox.next::<u32>("second", HOUR).await?)?)
        })
        .await;
        assert_eq!(result::<Option<u32>>(&job).await, Some(2));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_operator_deletes_a_message_that_fails_its_job() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = track(client).await;
    queue(client, [1]).await;
    assert_eq!(client.send(ADDRESS, "yes").id("2").await.unwrap(), Queued);
    queue(client, [3, 4]).await;
    assert_eq!(states(&drain(client, read_three).await), [("k", Failed)]);
    let delete = format!("select S.delete_message({}, 'votes', 2)::text", job.id());
    assert_eq!([bench.texts(&delete).await, bench.texts(&delete).await], [["true"], ["false"]]);
    assert_eq!(vote(client, 2).await, Duplicate);
    client.retry_from_step(job.id(), "vote 2").await.unwrap();
    drain(client, read_three).await;
    assert_eq!(result::<Votes>(&job).await, (vec![Some(1), Some(3), Some(4)], vec![]));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_receive_that_a_replay_could_get_wrong_fails_the_job() {
    async fn misuse(attempt: Attempt) -> Result<(), Failure> {
        let mut mailbox = attempt.mailbox("votes").await?;
        assert_eq!(attempt.client().send_by_token(mailbox.token(), &1).await?, Queued);
        match attempt.kind() {
            "step" => drop(attempt.step("step", || mailbox.next::<u32>("vote", HOUR)).await),
            "map" => {
                let mailbox = tokio::sync::Mutex::new(mailbox);
                let item = async |_| mailbox.lock().await.next::<u32>("vote", HOUR).await;
                drop(attempt.map("map", [1], 1, item).await);
            }
            _ => {
                let mut other = attempt.mailbox("others").await?;
                let skip = attempt.sleep("skip", Duration::ZERO);
                attempt.race_either("race", other.next::<u32>("vote", HOUR), skip).await?;
                assert_eq!(attempt.client().send_by_token(other.token(), &2).await?, Queued);
                drop(mailbox.next::<u32>("vote", HOUR).await);
            }
        }
        Ok(())
    }
    on_both(async |client| {
        for (kind, why) in [
            ("step", "a step cannot receive"),
            ("map", "a step cannot receive"),
            ("name", "its own name"),
        ] {
            let job = client.track(job(kind)).await.unwrap();
            drain(client, misuse).await;
            let error = error(&job).await;
            assert!(error.contains(why), "{kind}: {error}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_signal_is_a_message_with_a_constant_id() {
    on_both(async |client| {
        let job = track(client).await;
        assert_eq!(client.signal_at(ADDRESS, &1).await.unwrap(), SignalOutcome::Accepted);
        drain(client, read_three).await;
        assert_eq!(client.signal_at(ADDRESS, &9).await.unwrap(), SignalOutcome::Duplicate);
        queue(client, [2, 3]).await;
        drain(client, read_three).await;
        assert_eq!(result::<Votes>(&job).await, (vec![Some(1), Some(2), Some(3)], vec![]));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn early_messages_line_up_behind_an_early_signal() {
    on_both(async |client| {
        let job = track(client).await;
        assert_eq!(client.signal_at(ADDRESS, &1).await.unwrap(), SignalOutcome::Accepted);
        queue(client, [2, 3]).await;
        assert_eq!(client.signal_at(ADDRESS, &9).await.unwrap(), SignalOutcome::Duplicate);
        drain(client, read_three).await;
        assert_eq!(result::<Votes>(&job).await, (vec![Some(1), Some(2), Some(3)], vec![]));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_signal_that_a_rewind_has_emptied_takes_the_same_message_again() {
    async fn wait(attempt: Attempt) -> Result<(), Failure> {
        let vote = attempt.signal_at("vote", ADDRESS).await?.wait::<u32>(HOUR).await?;
        Err(Failure::permanent(format!("{vote:?}")))
    }
    on_both(async |client| {
        let job = track(client).await;
        for _ in 0..2 {
            drain(client, wait).await;
            queue(client, [1]).await;
            drain(client, wait).await;
            assert_eq!(error(&job).await, "Some(1)");
            client.retry_fresh(job.id()).await.unwrap();
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_signal_takes_one_message() {
    async fn wait(attempt: Attempt) -> Result<(), Failure> {
        let vote = attempt.signal_at("vote", ADDRESS).await?.wait::<u32>(HOUR).await?;
        attempt.set_result(&vote)?;
        Ok(attempt.sleep("hour", HOUR).await?)
    }
    for is_early in [false, true] {
        on_both(async |client| {
            let job = track(client).await;
            queue(client, is_early.then_some(1)).await;
            drain(client, wait).await;
            queue(client, (!is_early).then_some(1)).await;
            assert_eq!([vote(client, 1).await, vote(client, 2).await], [Duplicate, Closed]);
            drain(client, wait).await;
            testing::advance(client, HOUR).await.unwrap();
            drain(client, wait).await;
            assert_eq!(result::<Option<u32>>(&job).await, Some(1));
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn bad_input_is_rejected() {
    let bench = Bench::new().await;
    let client = &bench.client;
    assert_eq!(client.send_by_token(ADDRESS, &1).await.unwrap(), UnknownToken);
    let long = "x".repeat(1_001);
    for (address, id, what) in
        [("", "a", "address"), ("a", "", "id"), ("a", "\t", "id"), ("a", &long, "id")]
    {
        let error = client.send(address, &1).id(id).await.unwrap_err();
        assert!(error.as_user_error().unwrap().to_string().contains(what), "{error}");
    }
    for (call, what) in [
        ("send(null)", "address"),
        ("send('a', null)", "value"),
        ("send('a', to_jsonb(repeat('x', 65536)))", "value"),
        ("send('a', id => '')", "id"),
        ("send('a', id => repeat('x', 1001))", "id"),
        ("send_by_token(null)", "token"),
        ("delete_message(1, null, 1)", "job"),
    ] {
        let error =
            bench.sql.batch_execute(&bench.spelled(&format!("select S.{call}"))).await.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert_eq!(error.code().code(), "22023", "{call}");
        assert!(error.message().starts_with(what), "{call}: {error}");
    }
    assert_eq!(bench.rows("promises").await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn messages_expire_with_their_job_or_else_after_the_last_early_one() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let pass = async |days| {
        testing::advance(client, days * DAY).await.unwrap();
        client.run(awa_core::ops::SweepPromises::default()).await.unwrap().unwrap();
        bench.rows("messages").await
    };
    queue(client, [1]).await;
    assert_eq!(pass(6).await, 1);
    queue(client, [2]).await;
    assert_eq!(pass(6).await, 2);
    assert_eq!(pass(2).await, 0);

    queue(client, [1, 2, 3]).await;
    track(client).await;
    drain(client, read_three).await;
    assert_eq!(pass(6).await, 3);
    assert_eq!(pass(2).await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_open_transaction_keeps_its_place_and_a_rollback_leaves_no_gap() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = track(client).await;
    drain(client, read_three).await;
    let mut session = connect_to(&bench).await;
    for (n, commits) in [(9, false), (1, true)] {
        let transaction = session.transaction().await.unwrap();
        assert_eq!(client.send(ADDRESS, &n).tx(&transaction).await.unwrap(), Queued);
        let end = async {
            bench.blocked(1).await;
            if commits { transaction.commit().await } else { transaction.rollback().await }
        };
        let (behind, ended) = tokio::join!(vote(client, n + 1), end);
        ended.unwrap();
        assert_eq!(behind, Queued);
    }
    drain(client, read_three).await;
    assert_eq!(result::<Votes>(&job).await, (vec![Some(10), Some(1), Some(2)], vec![]));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_open_transaction_holds_up_no_committed_message() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = track(client).await;
    drain(client, read_three).await;
    queue(client, [1, 2]).await;
    let mut session = connect_to(&bench).await;
    let transaction = session.transaction().await.unwrap();
    assert_eq!(client.send(ADDRESS, &3).tx(&transaction).await.unwrap(), Queued);
    assert_eq!(states(&drain(client, read_three).await), [("k", WaitingExternal)]);
    let steps = client.workflow(job.id()).await.unwrap().steps;
    let received = steps.iter().filter(|step| step.outcome.is_some()).map(|step| &step.name);
    assert_eq!(Vec::from_iter(received), ["vote 1", "vote 2"]);
    transaction.commit().await.unwrap();
    testing::advance(client, HOUR / 60).await.unwrap();
    drain(client, read_three).await;
    assert_eq!(result::<Votes>(&job).await, (vec![Some(1), Some(2), Some(3)], vec![]));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_receive_in_a_steps_transaction_fails_the_job() {
    let bench = Bench::new().await;
    let job = track(&bench.client).await;
    let session = Arc::new(tokio::sync::Mutex::new(connect_to(&bench).await));
    drain(&bench.client, move |attempt: Attempt| {
        let session = Arc::clone(&session);
        async move {
            let mut session = session.lock().await;
            let mut mailbox = attempt.mailbox("votes").await?;
            if let ControlFlow::Continue(step) =
                attempt.begin_step::<Option<u32>, _>("step", &mut *session).await?
            {
                step.commit(mailbox.next::<u32>("vote", HOUR).await?).await?;
            }
            Ok(())
        }
    })
    .await;
    assert!(error(&job).await.contains("a step cannot receive"));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_deploy_turns_only_a_pending_signal_into_a_mailbox() {
    for is_pending in [true, false] {
        on_both(async |client| {
            let job = track(client).await;
            drain(client, async |attempt: Attempt| {
                attempt.signal_at("votes", ADDRESS).await?;
                Ok(attempt.sleep("hour", HOUR).await?)
            })
            .await;
            queue(client, (!is_pending).then_some(1)).await;
            testing::advance(client, HOUR).await.unwrap();
            drain(client, read_three).await;
            if is_pending {
                queue(client, [1, 2, 3]).await;
                drain(client, read_three).await;
                assert_eq!(result::<Votes>(&job).await.0, [Some(1), Some(2), Some(3)]);
            } else {
                assert!(error(&job).await.contains(r#""votes""#));
            }
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_deploy_cannot_turn_a_mailbox_into_a_signal() {
    on_both(async |client| {
        let job = track(client).await;
        drain(client, read_three).await;
        queue(client, [1]).await;
        let rows = drain(client, async |attempt: Attempt| {
            attempt.signal_at("votes", ADDRESS).await?.wait::<u32>(HOUR).await?;
            Ok(())
        })
        .await;
        assert_eq!(rows[0].state, Failed);
        assert!(error(&job).await.contains("opened it as a mailbox"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn senders_that_race_with_a_running_job_lose_no_queued_message() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let handler = async |attempt: Attempt| Ok(attempt.set_result(&read(&attempt, 40).await?)?);
    let running = worker(client, handler).start().await.unwrap();
    let sender = async |first: u32| {
        let mut queued = Vec::new();
        for n in first.. {
            match vote(client, n).await {
                Queued => queued.push(n),
                Closed | JobCompleted => break,
                other => assert_eq!(other, Full),
            }
            tokio::time::sleep(Duration::from_millis(u64::from(n % 20))).await;
        }
        queued
    };
    let (job, a, b) = tokio::join!(track(client), sender(0), sender(1_000_000));
    let (received, unread): Votes = job.result(HOUR / 60).await.unwrap();
    let all = received.into_iter().map(Option::unwrap).chain(unread);
    assert_eq!(all.partition::<Vec<_>, _>(|n| *n < 1_000_000), (a, b));
    running.shutdown(HOUR).await.unwrap();
}
