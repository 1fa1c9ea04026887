//! One item of a map harms no other: panics, corrections and isolated errors.

use std::panic::AssertUnwindSafe;

use awa::{JobArgs, State};
use futures_util::{FutureExt, StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A step panics while its siblings run. The job's kind chooses how they are combined.
async fn beside_a_panic(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let attempt = &attempt;
    let seen = &seen;
    let body = |name: char| async move {
        seen.push(name);
        sleep(if name == 'P' { SECOND } else { 2 * SECOND }).await;
        assert!(name.is_lowercase(), "{name} broke");
        if name == 'e' { Err(Failure::retry("busy")) } else { Ok(()) }
    };
    let step = |name: char| attempt.step(&name.to_string(), move || body(name));
    let both = |first, second| async move {
        step(first).await?;
        step(second).await
    };
    match attempt.kind() {
        "map" => drop(attempt.map("map", "aPbc".chars(), 3, body).await),
        "join" => drop(tokio::try_join!(both('a', 'b'), step('P'), attempt.sleep("nap", DAY))),
        "twice" => drop(tokio::join!(step('Q'), step('P'), step('a'))),
        "nested" => {
            let healthy = attempt.step("healthy", || both('a', 'b'));
            let broken = attempt.step("broken", || attempt.map("map", "Pcd".chars(), 2, body));
            drop(tokio::join!(healthy, broken));
        }
        "dropped" => drop(tokio::try_join!(step('e'), step('P'))),
        "stuck" => {
            let stuck = attempt.step("stuck", std::future::pending::<Result<(), Failure>>);
            drop(tokio::join!(step('P'), stuck));
        }
        "suspended" => {
            let stuck = attempt.step("stuck", std::future::pending::<Result<(), Failure>>);
            drop(tokio::try_join!(step('P'), stuck, attempt.sleep("nap", DAY)));
        }
        "stream" => {
            let mut steps = stream::iter([step('P'), step('a')]).buffer_unordered(2);
            while steps.next().await.is_some() {
                step('b').await?;
            }
        }
        _ => drop(tokio::join!(AssertUnwindSafe(step('P')).catch_unwind(), both('a', 'b'))),
    }
    Ok(step('z').await?)
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_the_attempt_and_repeats_no_sibling() {
    let cases = [
        ("map", "PPabc"),
        ("join", "PPab"),
        ("twice", "PPQQa"),
        ("nested", "PPabcd"),
        ("dropped", "PPee"),
        ("stuck", "PP"),
        ("suspended", "PP"),
        ("stream", "PPab"),
    ];
    for (kind, expected) in cases {
        let client = testing::client(&["q"]).await.unwrap();
        let seen = Seen::default();
        let id = client.enqueue(job(kind).deadline(20 * SECOND)).await.unwrap();
        for _ in 0..2 {
            let ended = drain_seen(&client, &seen, beside_a_panic).await;
            assert_eq!(shown_error(&ended[0]), "the handler panicked: P broke", "{kind}");
            client.retry(id).await.unwrap();
        }
        let mut effects = seen.all();
        effects.sort();
        assert_eq!(effects.concat(), expected, "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_can_still_catch_the_unwinding() {
    let seen = Seen::default();
    let attempt = testing::attempt(job("caught")).await.unwrap();
    beside_a_panic(attempt, seen.clone()).await.unwrap();
    assert_eq!(seen.all()[2..], ["b", "z"]);
}

/// Each character is an item: `?` fails, and `!` panics.
#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "mailing", queue = "q", max_attempts = 1)]
struct Mailing {
    to: String,
    apologizes: bool,
}

fn mailing(to: &str, apologizes: bool) -> Mailing {
    Mailing { to: to.to_owned(), apologizes }
}

/// Runs the mailing, and returns its error.
async fn mail(client: &Client, seen: &Seen) -> Option<String> {
    async fn handle(
        attempt: Attempt,
        State(seen): State<Seen>,
        args: Mailing,
    ) -> Result<(), Failure> {
        let seen = &seen;
        let send = |(to, _subject): (char, String)| async move {
            while !to.is_alphabetic() && seen.count("b") == 0 {
                crate::common::pause().await;
            }
            assert!(to != '!', "no name");
            if to == '?' {
                return Err(Failure::permanent("invalid"));
            }
            seen.effect(&to.to_string()).await
        };
        let items = args.to.chars().map(|to| (to, r#""], \"#.to_owned()));
        let sent = attempt.map("mail", items, 2, send).await;
        if sent.is_err() && args.apologizes {
            attempt.step("apologize", || seen.effect("sorry")).await?;
        }
        Ok(sent.map(drop)?)
    }
    let worker = Worker::new(client.clone()).queue("q", 1).state(seen.clone()).workflow(handle);
    let ended = testing::drain(worker).await.unwrap().remove(0);
    (ended.state != JobState::Completed).then(|| shown_error(&ended))
}

#[tokio::test]
#[ignore = "slow tier"]
async fn bad_items_are_corrected_in_turn_without_repeating_the_rest() {
    on_both(async |client| {
        for (to, apologizes) in [("a?bc?", false), ("a?bc?", true), ("a!bc?", false)] {
            let seen = Seen::default();
            let id = client.enqueue(mailing(to, apologizes)).await.unwrap();
            mail(client, &seen).await.unwrap();
            client.retry_from_step(id, "mail/1").args(&mailing("axbc?", apologizes)).await.unwrap();
            assert_eq!(
                mail(client, &seen).await.unwrap(),
                r#"step "mail": step "mail/4": invalid"#
            );
            let retry = client.retry_forgetting(id, ["mail/4"]);
            retry.args(&mailing("axbcy", apologizes)).await.unwrap();
            assert_eq!(mail(client, &seen).await, None);
            assert_eq!(["a", "x", "b", "c", "y"].map(|to| seen.count(to)), [1; 5]);
        }
    })
    .await;
}

#[tokio::test]
async fn a_rejected_correction_loses_nothing() {
    let client = &testing::client(&["q"]).await.unwrap();
    let seen = &Seen::default();
    let id = client.enqueue(mailing("ab??", false)).await.unwrap();
    mail(client, seen).await.unwrap();
    for unknown in ["mail/4", "mail/02", "mail/", "post/2"] {
        client.retry_from_step(id, unknown).await.unwrap_err();
    }
    client.retry_forgetting(id, ["mail/0"]).await.unwrap_err();
    let lists = [("ab", "2 items instead of 4"), ("bax?", "mail/0"), ("abxy", "mail/3")];
    for (to, why) in lists {
        client.retry_from_step(id, "mail/2").args(&mailing(to, true)).await.unwrap();
        let error = mail(client, seen).await.unwrap();
        assert!(error.contains("was not corrected") && error.contains(why), "{error}");
        assert_eq!(seen.all().len(), 2);
    }
    client.retry_forgetting(id, ["mail/2", "mail/3"]).await.unwrap();
    assert_eq!(mail(client, seen).await, None);
    assert_eq!(["a", "b", "x", "y", "sorry"].map(|to| seen.count(to)), [1, 1, 1, 1, 0]);
}

#[tokio::test]
async fn only_the_retry_that_names_an_item_corrects_it() {
    let client = &testing::client(&["q"]).await.unwrap();
    let seen = &Seen::default();
    let id = client.enqueue(mailing("b?", false)).await.unwrap();
    let error = mail(client, seen).await;
    // New args that leave the item as it is are no correction.
    client.retry_from_step(id, "mail/1").args(&mailing("c?d", false)).await.unwrap();
    assert_eq!(mail(client, seen).await, error);
    client.jobs(awa::Selection::ids([id])).retry().args(&mailing("bx", false)).await.unwrap();
    assert_eq!(mail(client, seen).await, error);
    client.retry_from_step(id, "mail/1").await.unwrap();
    assert_eq!(mail(client, seen).await, None);
    assert_eq!(seen.all(), ["b", "x"]);
    // The list has kept its place before the items.
    assert_eq!(
        client
            .workflow(id)
            .await
            .unwrap()
            .steps
            .iter()
            .min_by_key(|it| it.settled_at)
            .unwrap()
            .name,
        "mail"
    );
}

/// Every third item fails this often.
#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "flaky", queue = "q", max_attempts = 3)]
struct Flaky {
    failures: usize,
    concurrency: usize,
}

#[tokio::test(start_paused = true)]
async fn isolated_errors_do_not_add_up() {
    async fn handle(
        attempt: Attempt,
        State(seen): State<Seen>,
        args: Flaky,
    ) -> Result<(), Failure> {
        let seen = &seen;
        let send = |item: u32| async move {
            seen.push(item);
            let fails = item.is_multiple_of(3) && seen.count(&item.to_string()) <= args.failures;
            if fails { Err(Failure::retry("busy")) } else { Ok(()) }
        };
        Ok(attempt.map("mail", 0..12, args.concurrency, send).await.map(drop)?)
    }
    let cases =
        [(1, 1, JobState::Completed), (1, 4, JobState::Completed), (99, 4, JobState::Failed)];
    for is_workflow in [true, false] {
        for (failures, concurrency, expected) in cases {
            let client = testing::client(&["q"]).await.unwrap();
            let seen = Seen::default();
            let id = client.enqueue(Flaky { failures, concurrency }).await.unwrap();
            for _ in 0..12 {
                let worker = Worker::new(client.clone()).queue("q", 1).state(seen.clone());
                let worker =
                    if is_workflow { worker.workflow(handle) } else { worker.handler(handle) };
                testing::drain(worker).await.unwrap();
                testing::advance(&client, 10 * SECOND).await.unwrap();
            }
            assert_eq!(row(&client, id).await.state, expected, "{is_workflow} {:?}", seen.all());
        }
    }
}

#[tokio::test]
async fn the_last_attempt_of_a_plain_handler_stays_its_last() {
    async fn handle(attempt: Attempt) -> Result<(), Failure> {
        let send =
            |item| std::future::ready(if attempt.number() > item { Ok(()) } else { Err("busy") });
        Ok(attempt.map("mail", [1, 2], 1, send).await.map(drop)?)
    }
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(job("mail").max_attempts(2)).await.unwrap();
    drain(&client, handle).await;
    testing::advance(&client, HOUR).await.unwrap();
    assert_eq!(states(&drain(&client, handle).await), [("mail", JobState::Failed)]);
}
