//! A replay takes the path of the first run, unless an operator has it forget steps.

use JobState::{Completed, Failed, Scheduled, WaitingExternal};
use awa::{PromiseOutcome, UserError};
use serde_json::json;

use super::*;

/// Shipping fails until it has been tried twice, and inside a step of its own.
async fn ship(attempt: &Attempt, seen: &Seen) -> Result<(), awa::StepError> {
    let label = async || {
        seen.push("label");
        if seen.count("label") <= 2 { Err(Failure::permanent("out of stock")) } else { Ok(()) }
    };
    attempt.step("ship", || attempt.step("label", label)).await
}

async fn compensating(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    attempt.step("charge", || seen.effect("charge")).await?;
    if ship(&attempt, &seen).await.is_ok() {
        return Ok(());
    }
    let Err(error) = ship(&attempt, &seen).await else { return Ok(()) };
    attempt.step("refund", || seen.effect("refund")).await?;
    attempt.sleep("pause", HOUR).await?;
    Err(error.into())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_handled_failure_is_replayed_until_a_retry_forgets_it() {
    on_both(async |client| {
        let (id, seen) = (client.enqueue(job("order")).await.unwrap(), Seen::default());
        let run = async || drain_seen(client, &seen, compensating).await.remove(0);
        assert_eq!(run().await.state, Scheduled);
        let early = client.retry_fresh(id).await.unwrap();
        assert!(early.retry.retried.is_empty() && early.forgotten.is_empty());

        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(shown_error(&run().await), r#"step "ship": step "label": out of stock"#);
        client.retry(id).await.unwrap();
        assert_eq!(run().await.state, Failed);
        assert_eq!(seen.all(), ["charge", "label", "label", "refund"]);
        let steps = client.workflow(id).await.unwrap().steps;
        let failed = steps.iter().filter(|step| step.outcome == Some(PromiseOutcome::Failed));
        assert_eq!(Vec::from_iter(failed.map(|step| &step.name)), ["ship", "ship"]);

        let unknown = client.retry_from_step(id, "shp").await.unwrap_err();
        assert!(matches!(unknown.as_user_error(), Some(UserError::UnknownStep { .. })));
        assert_eq!(row(client, id).await.state, Failed);
        let rewound = client.retry_from_step(id, "ship").await.unwrap();
        assert_eq!(
            (rewound.retry.retried, rewound.forgotten.join(" ")),
            (vec![id], "pause refund ship".into())
        );
        assert_eq!(run().await.state, Completed);
        assert_eq!(seen.all()[4..], ["label"]);
    })
    .await;
}

#[tokio::test]
async fn a_failure_that_ends_the_job_is_not_stored() {
    let client = testing::client(&["q"]).await.unwrap();
    let (id, seen) = (client.enqueue(job("order")).await.unwrap(), Seen::default());
    for state in [Failed, Failed, Completed] {
        let ran =
            drain_seen(
                &client,
                &seen,
                |attempt, seen| async move { Ok(ship(&attempt, &seen).await?) },
            );
        assert_eq!(ran.await[0].state, state);
        client.retry(id).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_repairs_a_mistyped_signal_and_can_start_afresh_with_new_args() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let paid = attempt.signal("paid").await?;
        attempt.step("request", || seen.effect(attempt.args())).await?;
        let cents = paid.wait::<u32>(DAY).await?;
        Err(Failure::permanent(format!("paid {cents:?}")))
    }
    on_both(async |client| {
        let order_of = Job::new("order", &5).queue("q").key("k");
        let (id, seen) = (client.enqueue(order_of).await.unwrap(), Seen::default());
        let run = async || drain_seen(client, &seen, order).await.remove(0);
        run().await;
        let first_token = token(client, id).await;
        send(client, id, "paid", json!("ten")).await;
        assert!(run().await.last_error.unwrap().starts_with(r#"signal "paid": "#));

        assert_eq!(client.retry_from_step(id, "paid").await.unwrap().forgotten, ["paid"]);
        assert_eq!((run().await.state, token(client, id).await), (WaitingExternal, first_token));
        send(client, id, "paid", json!(10)).await;
        assert_eq!(run().await.last_error.unwrap(), "paid Some(10)");

        assert_eq!(client.retry_fresh(id).args(&500).await.unwrap().forgotten, ["paid", "request"]);
        assert_eq!(run().await.state, WaitingExternal);
        assert_eq!(seen.all(), ["5", "500"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_value_is_stored_only_if_it_reads_back() {
    async fn store(attempt: Attempt) -> Result<(), Failure> {
        let floats: Vec<_> = match attempt.kind() {
            "exact" => (1..1_000).map(|n| f64::from(n) / 7.0 * 1e3_f64.powi(n % 20 - 10)).collect(),
            "nan" => vec![f64::NAN],
            // This exceeds the limit only as `jsonb` prints it.
            "spaces" => vec![1.0; 14_000],
            "digits" => vec![1e300; 200],
            "more digits" => vec![1e300; 300],
            _ => vec![1.0; 17_000],
        };
        let stored = attempt.step("sum", async || Ok::<_, Failure>(floats.clone())).await?;
        if stored == floats { Ok(()) } else { Err(Failure::permanent("changed")) }
    }
    on_both(async |client| {
        for kind in ["exact", "spaces", "digits"] {
            client.enqueue(job(kind)).await.unwrap();
            assert_eq!(drain(client, store).await[0].last_error, None, "{kind}");
        }
        for (kind, why) in
            [("nan", "fit its type"), ("long", "68001 bytes"), ("more digits", "90601 bytes")]
        {
            let id = client.enqueue(job(kind)).await.unwrap();
            let error = drain(client, store).await.remove(0).last_error.unwrap();
            assert!(error.starts_with(r#"step "sum": "#) && error.contains(why), "{error}");
            assert_eq!(client.workflow(id).await.unwrap().steps, []);
        }
    })
    .await;
}

/// Runs one job under each of some seeds, and returns what its handler did and its last error.
async fn disturbed<Fut>(handler: fn(Attempt, Seen) -> Fut) -> Vec<(Seen, Option<String>)>
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let mut all = Vec::new();
    for seed in 0..120 {
        let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
        let (id, log) = (client.enqueue(job("order")).await.unwrap(), seen.clone());
        let worker = worker(&client, move |attempt| handler(attempt, log.clone()));
        testing::drain(testing::disturb(worker, seed)).await.unwrap();
        all.push((seen, row(&client, id).await.last_error));
    }
    all
}

#[tokio::test]
#[ignore = "slow tier"]
async fn disturb_repeats_steps_and_reports_another_path() {
    let nested = disturbed(|attempt, seen| async move {
        attempt.step("pay", || attempt.step("charge", || seen.effect("charge"))).await?;
        Ok(attempt.step("mail", || seen.effect("mail")).await?)
    });
    let nested = nested.await;
    for step in ["charge", "mail"] {
        assert!(nested.iter().any(|(seen, _)| seen.count(step) > 1), "{step} is never repeated");
    }
    assert!(nested.iter().all(|(_, error)| error.is_none()));

    let fickle = disturbed(|attempt, seen| async move {
        let name = if seen.all().is_empty() { "heads" } else { "tails" };
        Ok(attempt.step(name, || seen.effect(name)).await?)
    });
    let errors: Vec<_> = fickle.await.into_iter().filter_map(|(_, error)| error).collect();
    assert!(!errors.is_empty() && errors.iter().all(|error| error.contains(r#"left out "heads""#)));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_sibling_that_had_already_begun_does_not_store_a_failure() {
    async fn both(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let ship = || async {
            seen.push("ship");
            if seen.count("ship") == 1 { Err(Failure::permanent("outage")) } else { Ok(()) }
        };
        let pack = || seen.effect("pack");
        let (shipped, packed) =
            tokio::join!(attempt.step("ship", ship), attempt.step("pack", pack));
        Ok(shipped.and(packed)?)
    }
    let (bench, seen) = (Bench::new().await, Seen::default());
    let job = bench.client.enqueue(job("k")).await.unwrap();
    drain_seen(&bench.client, &seen, both).await;
    bench.client.retry(job).await.unwrap();
    assert_eq!(states(&drain_seen(&bench.client, &seen, both).await), [("k", JobState::Completed)]);
}
