//! The search of all states, and exact filters on arguments.

use std::time::Duration;

use awa::{
    Attempt, Client, Failure, Job, JobId, JobQuery, JobState, Limits, PromiseKind, Selection,
    Until, Worker, testing,
};
use awa_core::Ring;
use awa_core::ops::{Prune, PruneOutcome};
use awa_core::rules::Floor;
use serde_json::{Value, json};

use crate::common::Bench;
use crate::common::actions::{changed_by, rows_of};

const HOUR: Duration = Duration::from_secs(3_600);

/// Runs a test in memory and on PostgreSQL, which must agree.
pub async fn on_both(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    test(&Bench::new().await.client).await;
}

pub fn job(kind: &str, args: Value) -> Job {
    Job::new(kind, &args).queue("q")
}

async fn ids(client: &Client, query: &str) -> Vec<JobId> {
    let search = client.jobs(query.parse().unwrap()).find(50).await.unwrap();
    assert!(
        search.is_complete() && search.reached().is_none() && search.progress() == 1.0,
        "{query}"
    );
    search.found().iter().map(|job| job.row.job).collect()
}

/// Runs all available jobs. Each ends as its kind says.
pub async fn drain(client: &Client) {
    let worker =
        Worker::new(client.clone()).queue("q", 8).fallback(|attempt: Attempt| async move {
            match attempt.kind() {
                "failed" => Err(Failure::permanent("no")),
                "retryable" => Err(Failure::retry_after("later", HOUR)),
                "waiting_external" => {
                    attempt.signal("go").await?.wait::<()>(HOUR).await?;
                    Ok(())
                }
                _ => Ok(()),
            }
        });
    testing::drain(worker).await.unwrap();
}

/// Prunes the oldest slot, and carries its failures and waiting jobs.
pub async fn prune(client: &Client) {
    let prune = Prune::oldest(Ring::Queue, Floor::new(HOUR.into())).with_backlog();
    let outcome = client.run(prune).await.unwrap().unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { .. }), "{outcome}");
}

#[tokio::test]
async fn an_order_is_found_in_every_state_also_after_a_prune() {
    on_both(async |client| {
        let both = |kind| [17, 170].map(|order| job(kind, json!({ "order": order })));
        for kind in ["completed", "failed", "retryable", "waiting_external"] {
            client.enqueue_many(both(kind)).await.unwrap();
        }
        client.enqueue_many(both("scheduled").map(|job| job.run_in(HOUR))).await.unwrap();
        let cancelled =
            client.enqueue_many(both("cancelled").map(|job| job.run_in(HOUR))).await.unwrap();
        client.cancel(&cancelled, Duration::ZERO).await.unwrap();
        drain(client).await;
        client.enqueue_many(both("available")).await.unwrap();
        let states = async || {
            let search = client.jobs("order=17".parse().unwrap()).find(50).await.unwrap();
            assert!(search.found().iter().all(|job| job.row.kind == job.row.state.as_str()
                && job.args_start == r#"{"order": 17}"#));
            (
                Vec::from_iter(search.found().iter().map(|job| job.row.state.as_str())).join(" "),
                search.history_since(),
            )
        };
        let (found, since) = states().await;
        assert_eq!(
            found,
            "available cancelled scheduled waiting_external retryable failed completed"
        );
        assert!(since <= client.load(cancelled[0]).await.unwrap().unwrap().created_at);

        client.rotate(Ring::Queue).await.unwrap();
        assert_eq!(states().await, (found, since));
        prune(client).await;
        let (found, since) = states().await;
        assert_eq!(found, "available scheduled waiting_external retryable failed");
        let ring = client.ring(Ring::Queue).await.unwrap();
        assert_eq!(since, ring.slots[1].opened_at);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn arguments_match_exactly() {
    on_both(async |client| {
        let odd = r#"a "b" \ $.c) || é"#;
        let args = [
            r#"{"order": 17, "paid": true}"#.to_owned(),
            r#"{"order": "17", "paid": "yes"}"#.to_owned(),
            r#"{"order": 17.00, "note": null}"#.to_owned(),
            r#"{"order": 170, "customer": {"id": 17, "name": "Ada Lovelace"}}"#.to_owned(),
            r#"{"order": [16, 17], "items": [{"sku": "a"}, {"sku": "b"}]}"#.to_owned(),
            r#"[{"order": 17}]"#.to_owned(),
            r#"{"order": 9007199254740993, "zip": "007"}"#.to_owned(),
            json!({ "a.b": odd, "in": { "side": odd } }).to_string(),
        ];
        let jobs = client
            .enqueue_many(args.map(|args| Job::from_json("failed", args).queue("q")))
            .await
            .unwrap();
        drain(client).await;
        let cases: [(&str, &[usize]); 17] = [
            ("order=17", &[4, 2, 1, 0]),
            ("order=\"17\"", &[1]),
            ("order=17.0", &[4, 2, 0]),
            ("order=1", &[]),
            ("order=17 paid=true", &[0]),
            ("note=null", &[2]),
            ("customer.id=17", &[3]),
            ("id=17", &[]),
            ("items.sku=b", &[4]),
            ("order=9007199254740993", &[6]),
            ("order=9007199254740992", &[]),
            ("zip=7", &[]),
            (r#""a.b"="a \"b\" \\ $.c) || é""#, &[7]),
            (r#"in.side="a \"b\" \\ $.c) || é""#, &[7]),
            ("Ada Lovelace", &[3]),
            ("Ada", &[]),
            ("17 kind:failed", &[5, 4, 3, 2, 1, 0]),
        ];
        for (typed, places) in cases {
            let expected = Vec::from_iter(places.iter().map(|place| jobs[*place]));
            assert_eq!(ids(client, typed).await, expected, "{typed}");
            let query: JobQuery = typed.parse().unwrap();
            if query.word.is_none() {
                let failed = Selection::all().state(JobState::Failed);
                let selection = query.args.into_iter().fold(failed, Selection::arg);
                let listed = rows_of(client.jobs(selection).list(50)).await;
                assert_eq!(Vec::from_iter(listed.iter().map(|row| row.job)), expected, "{typed}");
            }
        }
        let nested = Selection::all().arg(awa::ArgMatch::new(&["in", "side"], odd).unwrap());
        assert_eq!(changed_by(client.jobs(nested).retry()).await, [jobs[7]]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_are_found_by_id_handle_key_and_tag() {
    on_both(async |client| {
        let modes = [
            Until::Done,
            Until::Started,
            Until::InTurn,
            Until::Replaced,
            Until::For(awa_core::limits::DELAY_MAX),
            Until::Forever,
        ];
        let mut keyed = Vec::new();
        for (kind, mode) in ["a", "b", "c", "d", "e", "f"].into_iter().zip(modes) {
            keyed.insert(
                0,
                client.enqueue(job(kind, json!({})).key("order-7").unique(mode)).await.unwrap(),
            );
        }
        let tagged = client
            .enqueue(job("k", json!({ "first": keyed[5].0 })).tag("customer:7"))
            .await
            .unwrap();
        let tracked = client.track(job("k", json!({}))).await.unwrap();
        let batch = client.batch([job("k", json!({}))]).await.unwrap();
        for _ in 0..2 {
            assert_eq!(
                (ids(client, "key:order-7").await, ids(client, "order-7").await),
                (keyed.clone(), keyed.clone())
            );
            assert_eq!(ids(client, "key:order-7 kind:f").await, [keyed[0]]);
            assert_eq!(
                [ids(client, "tag:customer:7").await, ids(client, "customer:7").await],
                [[tagged]; 2]
            );
            assert_eq!(ids(client, &keyed[5].to_string()).await, [keyed[5], tagged]);
            assert_eq!(ids(client, &format!("id:{}", keyed[5])).await, [keyed[5]]);
            assert_eq!(ids(client, &tracked.handle().to_string()).await, [tracked.id()]);
            assert_eq!(ids(client, &format!("job_{}_{}", tracked.id(), "f".repeat(32))).await, []);
            drain(client).await;
        }
        let search =
            client.jobs(batch.handle().to_string().parse().unwrap()).find(1).await.unwrap();
        assert_eq!(
            search.tracked().map(|(id, kind, _)| (id, kind)),
            Some((batch.handle().id(), PromiseKind::Batch))
        );

        let mut query: JobQuery = "order-7".parse().unwrap();
        query.hidden_kinds = ["a", "b", "c", "d", "e"].map(String::from).into();
        assert_eq!(client.jobs(query.into()).find(50).await.unwrap().found().len(), 1);
        assert!(
            client
                .jobs("queue:other".parse().unwrap())
                .find(50)
                .await
                .unwrap_err()
                .as_user_error()
                .is_some()
        );
    })
    .await;
}

/// Ready rows keep the args and the queue that a job had earlier, and outlive a discard.
#[tokio::test]
async fn only_a_jobs_current_form_matches() {
    on_both(async |client| {
        let jobs =
            client.enqueue_many(vec![job("failed", json!({ "order": 1 })); 8]).await.unwrap();
        drain(client).await;
        client.jobs(Selection::ids([jobs[0]])).retry().args(&json!({ "order": 2 })).await.unwrap();
        client.declare_queue("r", 1).await.unwrap();
        client.jobs(Selection::ids([jobs[0]])).move_to(Some("r"), None).await.unwrap();
        client.jobs(Selection::ids(jobs[4..].to_vec())).discard().await.unwrap();
        assert_eq!(ids(client, "order=2 queue:r").await, [jobs[0]]);
        assert_eq!(ids(client, "order=2 queue:q").await, []);

        let unchanged = client.jobs("order=1".parse().unwrap());
        let page = unchanged.find(2).await.unwrap();
        assert_eq!(Vec::from_iter(page.found().iter().map(|job| job.row.job)), [jobs[3], jobs[2]]);
        assert_eq!((page.is_complete(), page.reached()), (false, Some(jobs[2])));
        let mut rest = unchanged.start_find(page.reached(), 2).await.unwrap();
        while !rest.is_finished() {
            rest.advance().await.unwrap();
        }
        assert_eq!(
            (rest.is_complete(), Vec::from_iter(rest.found().iter().map(|job| job.row.job))),
            (true, vec![jobs[1]])
        );
    })
    .await;
}

/// The jobs move between lanes, parking, attempts, backoff and slots all the time.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_that_keeps_moving_is_never_missed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", Limits::new().running(1).group_by_arg("order")).await.unwrap();
    let mut jobs = client.enqueue_many(vec![job("k", json!({ "order": 1 })); 4]).await.unwrap();
    jobs.reverse();
    let worker = Worker::new(client.clone())
        .queue("q", 2)
        .fallback(|_| async { Err(Failure::snooze(Duration::ZERO)) });
    let worker = worker.start().await.unwrap();
    let claimed = worker.watch();
    crate::common::faults::until("many claims", async || {
        client.rotate(Ring::Queue).await.unwrap();
        let (found, pruned) = tokio::join!(ids(client, "order=1"), client.prune_oldest(HOUR));
        assert_eq!(found, jobs, "{pruned:?}");
        claimed.borrow().claimed >= 12
    })
    .await;
    worker.shutdown(HOUR).await.unwrap();
}
