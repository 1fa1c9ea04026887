//! Results, dependencies, failure hooks and their retention.

use JobState::{Cancelled, Completed, Failed, WaitingExternal};
use awa::engine::Ring;
use awa::{Effect, Handle, PromiseOutcome, ResultError, Selection, Until, UserError};
use awa_core::ops::SweepPromises;

use super::*;
use crate::common::actions::rows_of;
use crate::common::stepwise::Stepwise;

#[tokio::test]
async fn a_result_is_stored_with_the_success_and_read_by_handle() {
    on_both(async |client| {
        let (good, bad) =
            (client.track(job("good")).await.unwrap(), client.track(job("bad")).await.unwrap());
        assert!(matches!(
            good.result::<String>(Duration::ZERO).await,
            Err(ResultError::Pending { .. })
        ));
        drain(client, by_kind).await;
        let handle: Handle = serde_json::from_value(serde_json::json!(good.handle())).unwrap();
        assert_eq!(client.tracked(handle).result::<String>(HOUR).await.unwrap(), "good");
        assert!(matches!(good.result::<u8>(HOUR).await, Err(ResultError::Other(_))));
        let error = bad.result::<String>(HOUR).await.unwrap_err();
        assert_eq!(error.to_string(), format!("job {} failed: it broke", bad.id()));

        let forged = format!("job_{}_{:032x}", good.id(), 1).parse().unwrap();
        let error = client.tracked(forged).status().await.unwrap_err();
        assert_eq!(error.as_user_error(), Some(&UserError::UnknownHandle { handle: forged }));
    })
    .await;
}

#[tokio::test]
async fn the_result_of_an_untracked_job_is_kept() {
    on_both(async |client| {
        let plain = client.enqueue(job("plain")).await.unwrap();
        drain(client, by_kind).await;
        assert_eq!(
            client.workflow(plain).await.unwrap().result().unwrap().json(),
            Some(r#""plain""#)
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_dependant_waits_for_all_parents_even_if_an_operator_promotes_it() {
    on_both(async |client| {
        let first = client.track(job("first")).await.unwrap();
        let second = client.track(job("second").run_in(HOUR)).await.unwrap();
        let child = client.track(job("child").after([&second, &first, &first])).await.unwrap();
        assert_eq!(states(&drain(client, by_kind).await), [("first", Completed)]);
        let counts = client.counts("q").await.unwrap();
        assert_eq!((counts.scheduled, counts.waiting_external), (1, 1));
        assert_eq!(client.counts_many(["q"]).await.unwrap(), [Ok(counts)]);
        for (state, expected) in [(WaitingExternal, child.id()), (JobState::Scheduled, second.id())]
        {
            let listed = rows_of(client.jobs(Selection::all().state(state)).list(10)).await;
            assert_eq!(Vec::from_iter(listed.into_iter().map(|row| row.job)), [expected]);
        }

        let outcome = client.jobs(Selection::ids([child.id()])).reschedule(None).await.unwrap();
        assert_eq!(outcome.sample(Effect::WrongState)[0].state(), Some(WaitingExternal));
        promote(client, child.id()).await;
        assert_eq!(states(&drain(client, by_kind).await), [("child", WaitingExternal)]);
        assert_eq!(client.workflow(child.id()).await.unwrap().awaited.unwrap().job, second.id());
        testing::advance(client, HOUR).await.unwrap();
        let sum = |attempt: Attempt| async move {
            let mut text = attempt.kind().to_owned();
            for parent in attempt.parents().await? {
                text += &parent.result::<String>(HOUR).await?;
            }
            Ok(attempt.set_result(&text)?)
        };
        assert_eq!(
            states(&drain(client, sum).await),
            [("second", Completed), ("child", Completed)]
        );
        assert_eq!(child.result::<String>(HOUR).await.unwrap(), "childfirstsecond");
        assert_eq!(row(client, child.id()).await.attempt.0, 1);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_failure_cancels_dependants_transitively_and_a_retry_replaces_it() {
    on_both(async |client| {
        let parent = client.track(job("bad")).await.unwrap();
        let child = client.track(job("child").after([&parent])).await.unwrap();
        client.track(job("grandchild").after([&child])).await.unwrap();
        let ran = drain(client, by_kind).await;
        assert_eq!(
            states(&ran),
            [("bad", Failed), ("child", Cancelled), ("grandchild", Cancelled)]
        );
        let why = format!("it depends on job {}, which is failed", parent.id());
        assert_eq!(child.status().await.unwrap().error(), Some(why));

        retry_alone(client, parent.id()).await;
        assert_eq!(states(&drain(client, async |_| Ok(())).await), [("bad", Completed)]);
        assert_eq!(parent.status().await.unwrap().outcome(), Some(PromiseOutcome::Completed));
        retry_alone(client, child.id()).await;
        client.track(job("late").after([&parent])).await.unwrap();
        assert_eq!(
            states(&drain(client, by_kind).await),
            [("child", Completed), ("late", Completed)]
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_hook_runs_once_however_its_job_ends() {
    on_both(async |client| {
        let seen = Seen::default();
        let log = seen.clone();
        let handler = move |attempt: Attempt| {
            assert_ne!(attempt.kind(), "panics", "on purpose");
            if let Some(failed) = attempt.failed_job() {
                let error = failed.error.unwrap_or_default();
                log.push(format!("{} {} {:.20}", attempt.kind(), failed.is_cancelled, error));
            }
            by_kind(attempt)
        };
        let bad = client.track(job("bad").on_failure(job("after bad"))).await.unwrap();
        client.track(job("good").on_failure_or_cancel(job("never"))).await.unwrap();
        client.batch([job("panics").on_failure(job("after panic"))]).await.unwrap();
        let ready =
            client.track(job("ready").on_failure_or_cancel(job("after cancel"))).await.unwrap();
        let later = client.track(job("later").run_in(HOUR).on_failure(job("never"))).await.unwrap();
        client.cancel(&[ready.id(), later.id()], HOUR).await.unwrap();
        drain(client, handler.clone()).await;
        client.retry(bad.id()).await.unwrap();
        drain(client, handler.clone()).await;
        client.rotate(Ring::Queue).await.unwrap();
        client.prune_oldest(HOUR).await.unwrap();
        drain(client, handler).await;
        let expected = [
            "after cancel true ",
            "after bad false it broke",
            "after panic false the handler panicked",
        ];
        assert_eq!(seen.all(), expected);
        assert_eq!(later.status().await.unwrap().outcome(), Some(PromiseOutcome::Cancelled));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_unique_key_returns_its_tracked_holder() {
    on_both(async |client| {
        let first = client.track(job("k").key("a").on_failure(job("hook"))).await.unwrap();
        assert_eq!(client.track(job("k").key("a")).await.unwrap().handle(), first.handle());
        let holder = client.enqueue(job("k").key("b").unique(Until::Forever)).await.unwrap();
        let error = client.track(job("k").key("b")).await.unwrap_err();
        assert_eq!(error.as_user_error(), Some(&UserError::UntrackedHolder { job: holder }));
        client.track(job("child").key("c").after([&first])).await.unwrap();
        assert_eq!(
            states(&drain(client, by_kind).await),
            [("k", Completed), ("k", Completed), ("child", Completed)]
        );
    })
    .await;
}

#[tokio::test]
async fn unsupported_combinations_store_nothing() {
    on_both(async |client| {
        let parent = client.track(job("parent")).await.unwrap();
        let before = client.counts("q").await.unwrap();
        let unknown: Handle = format!("job_9_{:032x}", 1).parse().unwrap();
        let child = || job("child").after([&parent]);
        for (error, words) in [
            (client.enqueue(child()).await.err(), "Client::track"),
            (client.enqueue(job("k").on_failure(job("h"))).await.err(), "Client::track"),
            (client.track(child().run_in(HOUR)).await.err(), "cannot have a run time"),
            (client.track(child().after([unknown])).await.err(), "no job 9 has this handle"),
            (client.track(job("k").after([parent.handle(); 1_001])).await.err(), "parents is 1001"),
            (client.track(job("k").on_failure(job("h").key("a"))).await.err(), "hook cannot"),
            (client.track(job("k").on_failure(job("h").queue("none"))).await.err(), "not declared"),
            (client.batch([job("k"), job("k").key("a")]).await.err(), "member cannot"),
            (client.batch([job("k")]).then(child()).await.err(), "follow-up cannot"),
            (client.batch([job("k")]).then(job("a")).then(job("b")).await.err(), "one follow-up"),
        ] {
            let text = format!("{:#}", error.unwrap_or_else(|| panic!("{words}")));
            assert!(text.contains(words), "{text}");
        }
        assert_eq!(client.counts("q").await.unwrap(), before);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn promises_expire_after_a_week_unless_a_job_can_still_use_them() {
    on_both(async |client| {
        let pass = async |days: u32| {
            testing::advance(client, days * DAY).await.unwrap();
            drain(client, by_kind).await;
        };
        let [done, needed, failed] =
            [job("done"), job("needed"), job("bad")].map(|job| client.track(job));
        let (done, needed, failed) =
            (done.await.unwrap(), needed.await.unwrap(), failed.await.unwrap());
        let slow = client.track(job("slow").run_in(1_000 * DAY)).await.unwrap();
        let child = client.track(job("child").after([&needed, &slow])).await.unwrap();
        let kept = async || {
            let mut kept = Vec::new();
            for tracked in [&done, &needed, &failed, &child] {
                kept.push(tracked.status().await.is_ok());
            }
            kept
        };
        pass(0).await;
        pass(6).await;
        assert_eq!(kept().await, [true; 4]);
        pass(2).await;
        assert_eq!(kept().await, [false, true, true, true]);

        let cancel = client.jobs(Selection::all().state(WaitingExternal)).cancel(HOUR);
        assert_eq!(changed_by(cancel).await, [child.id()]);
        client.jobs(Selection::ids([failed.id(), child.id()])).discard().await.unwrap();
        pass(8).await;
        pass(2).await;
        assert_eq!(kept().await, [false; 4]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_reopens_the_failure_that_a_sweep_is_settling() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let id = client.enqueue(job("untracked")).await.unwrap();
    drain(client, async |attempt: Attempt| {
        attempt.step("once", async || Ok::<_, Failure>(())).await?;
        Err::<(), _>(Failure::permanent("no"))
    })
    .await;
    testing::advance(client, DAY).await.unwrap();
    let mut sweep = Stepwise::begin(&bench, SweepPromises::default()).await;
    sweep.until("SettleJobs").await;

    let retry = tokio::spawn({
        let client = client.clone();
        async move { client.retry(id).await }
    });
    let waiting = format!(
        "select count(*) from pg_stat_activity where {} = any (pg_blocking_pids(pid))",
        sweep.pid()
    );
    bench.until(&waiting, |sessions| sessions > 0 || retry.is_finished()).await;
    sweep.finish().await.unwrap().unwrap();
    assert_eq!(retry.await.unwrap().unwrap().retried, [id]);
    let outcomes = "select concat(outcome, '/', earlier_outcome) from S.promises where name = ''";
    assert_eq!(bench.texts(outcomes).await, ["/failed"]);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn moving_a_queue_takes_its_suspended_jobs_along() {
    on_both(async |client| {
        client.declare_queue("old", 1).await.unwrap();
        let parent = client.track(job("parent").queue("old")).await.unwrap();
        client.track(job("child").queue("old").after([&parent])).await.unwrap();
        client.jobs(Selection::all().queue("old")).move_to(Some("q"), None).await.unwrap();
        assert_eq!(
            states(&drain(client, by_kind).await),
            [("parent", Completed), ("child", Completed)]
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_unique_key_never_drops_a_parent_that_has_not_succeeded() {
    on_both(async |client| {
        let done = client.track(job("done")).await.unwrap();
        drain(client, by_kind).await;
        let (first, second) =
            (client.track(job("a")).await.unwrap(), client.track(job("b")).await.unwrap());
        let child = || job("child").key("k").after([&first]);
        let holder = client.track(child()).await.unwrap().id();
        assert_eq!(client.track(child()).await.unwrap().id(), holder);
        assert_eq!(
            client.track(job("child").key("k").after([&done, &first])).await.unwrap().id(),
            holder
        );

        let error = client.track(job("child").key("k").after([&first, &second])).await.unwrap_err();
        assert_eq!(error.as_user_error(), Some(&awa::UserError::HolderLacksParent { job: holder }));
        assert_eq!(drain(client, by_kind).await.len(), 3);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_promoted_dependant_does_not_block_a_parent_with_its_ordering_key() {
    on_both(async |client| {
        client.set_limits("q", awa::Limits::new().order_by_arg("account")).await.unwrap();
        let ordered = |kind| Job::new(kind, &serde_json::json!({ "account": 1 })).queue("q");
        let parent = client.track(ordered("parent").run_in(HOUR)).await.unwrap();
        let child = client.track(ordered("child").after([&parent])).await.unwrap();
        promote(client, child.id()).await;
        assert_eq!(states(&drain(client, by_kind).await), [("child", WaitingExternal)]);
        testing::advance(client, HOUR).await.unwrap();
        let ran = drain(client, by_kind).await;
        assert_eq!(states(&ran), [("parent", Completed), ("child", Completed)]);
    })
    .await;
}
