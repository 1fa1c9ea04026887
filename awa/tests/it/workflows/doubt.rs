//! `Failed` means that no effect is in doubt, wherever the effect runs.

use awa::workflow::{StepPolicy, Tried};
use awa::{Limits, Selection, Until};
use awa_core::Span;
use awa_core::ask::FindSilent;
use awa_core::ops::RescueSilent;
use futures_util::FutureExt as _;
use tracing::level_filters::LevelFilter;

use super::*;
use crate::common::drivers::client_on;
use crate::common::log::Log;

const BRIEF: Duration = Duration::from_millis(50);
/// More than the attempts and suspensions of any job here.
const DRAINS_MAX: usize = 40;
const PLACES: [&str; 9] = [
    "try",
    "swap",
    "child",
    "child/step",
    "child/try",
    "child/map",
    "child/child",
    "all",
    "each/all",
];

/// The effect runs at the end of `path`, and its first call meets `fault`.
#[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
#[job(kind = "ship", queue = "q", max_attempts = 20)]
struct Ship {
    path: String,
    fault: String,
}

fn word<T>(tried: &Tried<T>) -> &'static str {
    match tried {
        Tried::Done(_) => "done",
        Tried::Failed(_) => "failed",
        _ => "unknown",
    }
}

/// Rescues the attempt as if its worker had died, so that it can store nothing more.
async fn die(attempt: &Attempt) -> Result<(), Failure> {
    let client = attempt.client();
    // A heartbeat can prevent a rescue.
    for _ in 0..100 {
        testing::advance(client, BRIEF).await?;
        for worker in client.run(FindSilent { after: Span::ZERO }).await?.unwrap() {
            drop(client.run(RescueSilent::new(worker, 1).unwrap()).await?);
        }
        if row(client, attempt.job()).await.state != JobState::Running {
            return Err(Failure::retry("dead"));
        }
    }
    Err(Failure::permanent("not rescued"))
}

async fn courier(attempt: &Attempt, seen: &Seen, fault: &str) -> Result<(), Failure> {
    seen.push("call");
    match (fault, seen.count("call")) {
        ("none", _) | ("heals", 2) => Ok(()),
        ("timeout", 1) => Ok(tokio::time::timeout(Duration::ZERO, std::future::pending()).await?),
        ("text", 1) => Err(Failure::from_error("no response")),
        ("classified", 1) => Err(Failure::retry(Failure::from_error("refused").into_error())),
        ("unknown" | "heals", 1) => Err(Failure::unknown("no response")),
        ("panic", 1) => panic!("after shipping"),
        ("dies", 1) | ("dies later", 2) => die(attempt).await,
        ("older" | "older, panic" | "older, release", 1) | ("panic, older", 2) => {
            Err(Failure::retry("the handler panicked: on v058"))
        }
        ("older, panic", 2) | ("panic, older", 1) => panic!("after shipping"),
        ("dies later", 1) => Err(Failure::retry("503")),
        ("release", 1) | ("older, release", 2) => {
            assert!(attempt.client().hand_back(attempt, "a deploy").await?);
            Err(Failure::stopped())
        }
        ("rescued", 1) => Err(Failure::retry("the attempt was not over by its deadline")),
        ("busy", 1) | ("rescued", ..=18) => Err(Failure::retry("503")),
        ("quits", 1) => Err(Failure::retry(format!("{:?}", attempt.stopping().await))),
        ("hang", 1) => std::future::pending().await,
        _ => Err(Failure::permanent("rejected")),
    }
}

async fn ship(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let Ship { path, fault } = serde_json::from_str(attempt.args())?;
    let (place, rest) = path.split_once('/').unwrap_or((&path, ""));
    let part = Ship { path: rest.into(), fault: fault.clone() };
    let call = || courier(&attempt, &seen, &fault);
    let policy = StepPolicy::new().backoff(Duration::ZERO);
    let is_first = seen.count("call") == 0;
    let verdict = match place {
        "" => return call().await,
        "step" => return Ok(attempt.step("ship", call).await?),
        "swap" if is_first => return Ok(attempt.step("ship", call).await?),
        "map" => return Ok(attempt.map("ship", [0], 1, |_| call()).await.map(drop)?),
        "try" | "swap" => word(&attempt.try_step("ship", policy, call).await?),
        "child" => word(&attempt.spawn("ship", part).await?.try_result().await?),
        "all" => word(&attempt.spawn_all("ship", [part]).await?.try_results().await?),
        "each" => word(&attempt.spawn_all("ship", [part]).await?.outcomes().await?[0]),
        "late" => {
            let child = attempt.spawn_job::<()>("ship", Job::from(part).deadline(BRIEF * 20));
            word(&child.await?.try_result().await?)
        }
        "dropped" | "again" => {
            let begun = async {
                while seen.count("call") == 0 {
                    tokio::time::sleep(BRIEF).await;
                }
                Ok(())
            };
            if place == "again" {
                attempt
                    .race_either("in time", attempt.try_step("ship", policy, call), begun)
                    .await?;
                word(&attempt.try_step("ship", policy, call).await?)
            } else {
                attempt.race("in time", attempt.step("ship", call), begun).await?;
                "dropped"
            }
        }
        "orphan" => {
            attempt.spawn_job::<()>("ship", Job::from(part).run_in(DAY * 1_000)).await?;
            "left"
        }
        "unseen" => {
            attempt.spawn("ship", part).await?;
            attempt.sleep("limit", HOUR).await?;
            "left"
        }
        other => panic!("{other}"),
    };
    seen.push(verdict);
    // The error itself carries no doubt.
    if verdict == "done" { Ok(()) } else { Err(Failure::permanent("not shipped")) }
}

/// A deploy changes this handler. `path` names the change.
async fn deploy(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let Ship { path, fault } = serde_json::from_str(attempt.args())?;
    let call = || courier(&attempt, &seen, &fault);
    let policy = StepPolicy::new().backoff(HOUR);
    match (path.as_str(), seen.count("call")) {
        ("added", 0) | ("late", ..=17) => attempt.step("ship", call).await?,
        ("ignored", 0) => {
            drop(attempt.step("label", async || Err::<(), _>(Failure::retry("503"))).await);
            attempt.step("ship", call).await?;
        }
        ("other", 0) | ("other twice", ..=1) => attempt.step("pay", call).await?,
        ("rollback", 0) => drop(attempt.try_step("ship", policy, call).await?),
        ("caught", ..=1) | ("rollback", ..=2) => match attempt.step("ship", call).await {
            Err(error) if error.failure().is_permanent() => attempt.sleep("deploy", HOUR).await?,
            shipped => shipped?,
        },
        ("tried before", 0) => {
            drop(attempt.try_step("ship", policy, reject).await?);
            attempt.step("refund", call).await?;
        }
        ("caught before", 0) => {
            drop(attempt.step("ship", reject).await);
            attempt.step("refund", call).await?;
        }
        _ => newer_release(attempt, seen).await?,
    }
    Ok(())
}

async fn newer_release(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    attempt.step("label", || seen.effect("label")).await?;
    attempt.sleep("printing", HOUR).await?;
    seen.push(word(&attempt.try_step("ship", StepPolicy::new(), reject).await?));
    Ok(())
}

async fn reject() -> Result<(), Failure> {
    Err(Failure::permanent("rejected"))
}

/// Runs all jobs to their end, and returns the last verdict.
async fn last_verdict<Fut>(
    client: &Client,
    seen: &Seen,
    handler: fn(Attempt, Seen) -> Fut,
) -> String
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    for _ in 0..DRAINS_MAX {
        if drain_seen(client, seen, handler).await.is_empty() {
            return seen.all().pop().unwrap();
        }
        testing::advance(client, DAY * 2).await.unwrap();
    }
    panic!("the jobs do not finish: {:?}", seen.all());
}

async fn outermost_verdict(client: &Client, path: &str, fault: &str) -> (JobId, String) {
    let id = client.enqueue(Ship { path: path.into(), fault: fault.into() }).await.unwrap();
    (id, last_verdict(client, &Seen::default(), ship).await)
}

/// Each case has a change, a fault and the verdict.
async fn check_deploys(client: &Client, cases: &[[&str; 3]]) {
    let mut wrong = Vec::new();
    for &[path, fault, expected] in cases {
        client.enqueue(Ship { path: path.into(), fault: fault.into() }).await.unwrap();
        let verdict = last_verdict(client, &Seen::default(), deploy).await;
        if verdict != expected {
            wrong.push(format!("{path}, {fault}: {verdict}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
#[ignore = "large"]
async fn only_an_untraced_attempt_puts_every_undecided_step_in_doubt() {
    let cases = [
        ["added", "dies", "unknown"],
        ["added", "older", "unknown"],
        ["added", "release", "unknown"],
        ["added", "panic", "unknown"],
        ["added", "busy", "failed"],
        ["ignored", "dies", "unknown"],
        ["late", "rescued", "unknown"],
        ["caught", "dies", "unknown"],
        ["rollback", "dies later", "unknown"],
        ["other", "panic", "failed"],
        ["other", "unknown", "failed"],
        ["other", "release", "failed"],
        ["other twice", "older, release", "unknown"],
        ["other twice", "older, panic", "unknown"],
        ["other twice", "panic, older", "unknown"],
        ["tried before", "dies", "failed"],
        ["caught before", "dies", "failed"],
    ];
    on_both(async |client| check_deploys(client, &cases).await).await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_whose_marker_cannot_be_stored_is_the_only_one_in_doubt() {
    let bench = Bench::new().await;
    let reject_markers = "create function S.reject() returns trigger language plpgsql as $$
          begin raise 'no' using errcode = '22000'; end $$;
        create trigger reject before insert on S.promises for each row when (new.name like '%doubt %')
          execute function S.reject()";
    bench.execute(reject_markers).await;
    check_deploys(&bench.client, &[["added", "panic", "unknown"], ["other", "panic", "failed"]])
        .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_sqlx_worker_stores_doubt() {
    let bench = Bench::new().await;
    let client = client_on("sqlx-0.9", &bench.url, &bench.schema).await;
    check_deploys(&client, &[["added", "release", "unknown"], ["other", "panic", "failed"]]).await;
    assert_eq!(outermost_verdict(&client, "child", "unknown").await.1, "unknown");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn doubt_survives_a_key_a_prune_a_move_and_a_limited_queue() {
    on_both(async |client| {
        client.declare_queue("aside", 1).await.unwrap();
        let limits = Limits::new().running(1).group_by_arg("path").order_by_arg("path");
        client.set_limits("q", limits).await.unwrap();
        for (fault, until, expected) in [
            ("release", Until::Done, "unknown"),
            ("dies", Until::Replaced, "unknown"),
            ("older", Until::Done, "unknown"),
            ("panic", Until::Forever, "unknown"),
            ("busy", Until::Done, "failed"),
        ] {
            let order = Job::from(Ship { path: "late".into(), fault: fault.into() });
            let id = client.enqueue(order.key(fault).unique(until)).await.unwrap();
            let seen = Seen::default();
            last_verdict(client, &seen, deploy).await;
            assert_eq!(row(client, id).await.state, JobState::Failed, "{fault}");
            prune(client).await;
            client.retry(id).await.unwrap();
            for queue in ["aside", "q"] {
                drop(client.jobs(Selection::ids([id])).move_to(Some(queue), None).await.unwrap());
                assert_eq!(row(client, id).await.queue, queue);
            }
            assert_eq!(last_verdict(client, &seen, newer_release).await, expected, "{fault}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "large"]
async fn doubt_outlasts_later_failures_and_reaches_every_ancestor() {
    on_both(async |client| {
        let everywhere = [
            ("busy", "failed"),
            ("heals", "done"),
            ("unknown", "unknown"),
            ("panic", "unknown"),
            ("release", "unknown"),
        ];
        let cases = PLACES.into_iter().flat_map(|path| everywhere.map(|case| (path, case)));
        let others = [
            ("late", ("hang", "unknown")),
            ("child", ("rescued", "unknown")),
            ("child/dropped", ("hang", "unknown")),
            ("late", ("quits", "unknown")),
            ("child/unseen", ("none", "unknown")),
            ("child/orphan", ("none", "unknown")),
        ];
        for (path, (fault, expected)) in cases.chain(others) {
            assert_eq!(outermost_verdict(client, path, fault).await.1, expected, "{path}, {fault}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_step_that_loses_a_race_stays_visible() {
    on_both(async |client| {
        let (id, _) = outermost_verdict(client, "dropped", "hang").await;
        let steps = client.workflow(id).await.unwrap().steps;
        let lost = steps.into_iter().find(|step| step.name == "ship").unwrap();
        assert!(lost.value.unwrap().contains("may have had its effect"));
    })
    .await;
}

#[tokio::test]
async fn a_plain_step_leaves_an_unknown_try_to_try_step() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let call = || courier(&attempt, &seen, attempt.kind());
        if seen.count("deploy") == 1 {
            seen.push(attempt.step("ship", call).await.is_err());
            return Ok(attempt.step("refund", || seen.effect("refund")).await?);
        }
        let _ = attempt.try_step("ship", StepPolicy::new().attempts(1), call).await?;
        Ok(attempt.sleep("later", HOUR).await?)
    }
    on_both(async |client| {
        for (fault, refunds) in [("unknown", 0), ("busy", 1)] {
            let id = client.enqueue(job(fault)).await.unwrap();
            let seen = Seen::default();
            for _ in 0..3 {
                drain_seen(client, &seen, order).await;
                seen.push("deploy");
                testing::advance(client, DAY).await.unwrap();
            }
            assert_eq!((seen.count("call"), seen.count("refund")), (1, refunds));
            assert_eq!(row(client, id).await.state, JobState::Completed);
        }
    })
    .await;
}

#[tokio::test]
async fn the_outcomes_of_a_fan_out_survive_a_lost_race_a_prune_and_a_retry() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        if attempt.kind() == "ship" {
            attempt.sleep("slow", DAY).await?;
            let Ship { fault, .. } = serde_json::from_str(attempt.args())?;
            return match fault.as_str() {
                "no" if seen.all().is_empty() => Err(Failure::permanent("rejected")),
                "lost" => Err(Failure::permanent(Failure::unknown("timeout").into_error())),
                _ => Ok(()),
            };
        }
        let parts = ["no", "ok", "lost"].map(|it| Ship { path: String::new(), fault: it.into() });
        let parts = attempt.spawn_all("parts", parts).await?;
        attempt.race_either("soon", parts.clone().results(), attempt.sleep("limit", HOUR)).await?;
        assert_eq!(word(&parts.clone().try_results().await?), "unknown");
        let outcomes = parts.outcomes().await?;
        assert_eq!(Vec::from_iter(outcomes.iter().map(word)), ["failed", "done", "unknown"]);
        seen.push(format!("{outcomes:?}"));
        Ok(attempt.sleep("replay", DAY).await?)
    }
    on_both(async |client| {
        let id = client.enqueue(job("parent")).await.unwrap();
        let seen = Seen::default();
        drain_seen(client, &seen, handle).await;
        testing::advance(client, DAY).await.unwrap();
        let rows = drain_seen(client, &seen, handle).await;
        prune(client).await;
        for failed in rows.iter().filter(|row| row.state == JobState::Failed) {
            client.retry(failed.job).await.unwrap();
        }
        assert_eq!(drain_seen(client, &seen, handle).await.len(), 2);
        testing::advance(client, DAY).await.unwrap();
        drain_seen(client, &seen, handle).await;
        assert_eq!(row(client, id).await.state, JobState::Completed);
        let flow = client.workflow(id).await.unwrap();
        let remarks = Vec::from_iter(flow.steps.iter().filter_map(|step| flow.doubt_about(step)));
        let lost = rows.iter().map(|row| row.job).max().unwrap();
        assert_eq!(remarks, [format!("job {lost} may have had its effect")]);
        let [first, replayed] = &seen.all()[..] else { panic!("{:?}", seen.all()) };
        assert!(first == replayed && first.contains("failed: rejected"), "{first}\n{replayed}");
    })
    .await;
}

#[tokio::test]
async fn forgetting_a_step_keeps_its_doubt() {
    on_both(async |client| {
        let order = Ship { path: "try".into(), fault: "unknown".into() };
        let id = client.enqueue(order).await.unwrap();
        let seen = Seen::default();
        drain_seen(client, &seen, ship).await;
        client.retry_forgetting(id, ["ship"]).await.unwrap();
        drain_seen(client, &seen, ship).await;
        client.retry_from_step(id, "ship").await.unwrap();
        drain_seen(client, &seen, ship).await;
        assert_eq!(seen.all().join(" "), "call call unknown call unknown call unknown");
    })
    .await;
}

#[tokio::test]
async fn two_calls_of_a_step_are_shown_as_two() {
    on_both(async |client| {
        for (path, fault) in [("again", "hang"), ("swap", "panic"), ("try", "panic")] {
            let (id, _) = outermost_verdict(client, path, fault).await;
            let mut steps = client.workflow(id).await.unwrap().steps;
            steps.retain(|step| step.name == "ship");
            assert_eq!(steps.len(), 2, "{path}: {steps:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn the_last_try_logs_whether_its_step_is_in_doubt() {
    for (path, fault) in [("try", "panic"), ("swap", "panic"), ("try", "busy")] {
        let (log, _guard) = Log::start(LevelFilter::WARN);
        outermost_verdict(&testing::client(&["q"]).await.unwrap(), path, fault).await;
        let fields = format!("last=true unknown=false step_in_doubt={}", fault == "panic");
        assert_eq!(log.count(&fields), 1, "{path}, {fault}");
    }
}

/// The first try ends as the job's kind says, and later tries are rejected.
async fn try_once(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let call = || async {
        seen.push("call");
        match (attempt.kind(), seen.count("call")) {
            ("stopped", 1) => {
                attempt.stopping().await;
                Err(Failure::stopped())
            }
            ("halted", 1) => Ok(attempt.sleep("inside", HOUR).await.map(|()| 0.0)?),
            ("unstorable", 1) => Ok(f64::NAN),
            ("unwritten", 1) => Ok(0.0),
            ("timeout", 1) => std::future::pending().await,
            ("unknown", 1) => Err(Failure::unknown("no response")),
            _ => Err(Failure::permanent("rejected")),
        }
    };
    let timeout = if attempt.kind() == "timeout" { BRIEF } else { HOUR };
    let policy = StepPolicy::new().attempts(1).timeout(timeout);
    seen.push(word(&attempt.try_step("ship", policy, call).await?));
    Err(Failure::permanent("not shipped"))
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_rewind_keeps_the_doubt_of_a_try() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let reject_values = "create function S.reject() returns trigger language plpgsql as $$
          begin raise 'no' using errcode = '22000'; end $$;
        create trigger reject before insert on S.promises for each row when (new.name = 'ship')
          execute function S.reject()";
    bench.execute(reject_values).await;
    let mut wrong = Vec::new();
    // The worker's evidence and the retry's each suffice. v058 stored no markers.
    for lost in ["% start", "%doubt %"] {
        for fault in ["stopped", "halted", "unstorable", "unwritten", "timeout", "unknown", "no"] {
            let deadline = if fault == "stopped" { BRIEF * 40 } else { HOUR };
            let id = client.enqueue(job(fault).deadline(deadline)).await.unwrap();
            let seen = Seen::default();
            drain_seen(client, &seen, try_once).await;
            bench.execute(&format!("delete from S.promises where name like '{lost}'")).await;
            client.retry_fresh(id).await.unwrap();
            drain_seen(client, &seen, try_once).await;
            let expected = if fault == "no" { "failed" } else { "unknown" };
            if !seen.all().ends_with(&["call".into(), expected.into()]) {
                wrong.push(format!("{fault}, without {lost}: {:?}", seen.all()));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn a_forgotten_success_is_not_a_certain_failure() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let ship = || async {
            if seen.count("ship") == 0 { seen.effect("ship").await } else { reject().await }
        };
        match attempt.try_step("ship", StepPolicy::new(), ship).await? {
            Tried::Unknown(_) => seen.effect("unknown").await,
            _ => reject().await,
        }
    }
    on_both(async |client| {
        let id = client.enqueue(job("order")).await.unwrap();
        let seen = Seen::default();
        drain_seen(client, &seen, order).await;
        client.retry_fresh(id).await.unwrap();
        drain_seen(client, &seen, order).await;
        assert_eq!(seen.all(), ["ship", "unknown"]);
    })
    .await;
}

#[tokio::test]
async fn no_step_begins_after_a_release_so_none_is_in_doubt() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        attempt.step("pay", || seen.effect("pay")).await?;
        if seen.count("release") > 0 {
            return newer_release(attempt, seen).await;
        }
        seen.push("release");
        let release = attempt.client().hand_back(&attempt, "a deploy");
        match attempt.kind() {
            "dropped" => drop(release.now_or_never()),
            _ => assert!(release.await?),
        }
        Ok(attempt.step("ship", || seen.effect("ship")).await?)
    }
    on_both(async |client| {
        for kind in ["awaited", "dropped"] {
            client.enqueue(job(kind)).await.unwrap();
            let seen = Seen::default();
            last_verdict(client, &seen, order).await;
            assert_eq!(seen.all(), ["pay", "release", "label", "failed"], "{kind}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_disturbance_leaves_doubt_only_about_what_it_cuts_off() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        match attempt.kind() {
            "rejects" => return reject().await,
            "ships once" if seen.count("ship") == 0 => return seen.effect("ship").await,
            "ships once" => return reject().await,
            _ => attempt.step("pay", || seen.effect("pay")).await?,
        }
        let rejected = attempt.spawn_job::<()>("a", job("rejects")).await?.try_result().await?;
        let shipped = attempt.spawn_job::<()>("b", job("ships once")).await?.try_result().await?;
        // The disturbances are over by the time that the job has slept.
        attempt.sleep("later", HOUR).await?;
        let tried = attempt.try_step("label", StepPolicy::new(), reject).await?;
        seen.push([rejected, tried, shipped].each_ref().map(word).join(" "));
        Ok(())
    }
    let mut verdicts = std::collections::BTreeSet::new();
    for seed in 0..20 {
        let client = testing::client(&["q"]).await.unwrap();
        client.enqueue(job("order")).await.unwrap();
        let seen = Seen::default();
        let log = seen.clone();
        let worker = worker(&client, move |attempt| order(attempt, log.clone()));
        testing::drain(testing::disturb(worker, seed)).await.unwrap();
        testing::advance(&client, DAY).await.unwrap();
        verdicts.insert(last_verdict(&client, &seen, order).await);
    }
    assert_eq!(Vec::from_iter(verdicts), ["failed failed done", "failed failed unknown"]);
}

#[tokio::test]
async fn an_unclassified_error_leaves_doubt_everywhere() {
    let client = testing::client(&["q"]).await.unwrap();
    for path in PLACES {
        for (fault, expected) in
            [("timeout", "unknown"), ("text", "unknown"), ("classified", "failed")]
        {
            assert_eq!(
                outermost_verdict(&client, path, fault).await.1,
                expected,
                "{path}, {fault}"
            );
        }
    }
}

#[tokio::test]
async fn a_layer_or_a_later_success_settles_an_unclassified_error() {
    use std::io::{Error, ErrorKind};
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        if attempt.kind() == "heals" {
            let pay = async || {
                seen.push("pay");
                if seen.count("pay") == 1 { Err(Error::from(ErrorKind::TimedOut)) } else { Ok(()) }
            };
            attempt.step("pay", pay).await?;
            return reject().await;
        }
        let child = attempt.spawn_job::<()>("child", job("heals").max_attempts(2)).await?;
        let mut verdicts = vec![word(&child.try_result().await?)];
        for kind in [ErrorKind::ConnectionRefused, ErrorKind::TimedOut] {
            let ship = async || Err::<(), _>(Error::from(kind));
            let policy = StepPolicy::new().attempts(1);
            verdicts.push(word(&attempt.try_step(&kind.to_string(), policy, ship).await?));
        }
        seen.push(verdicts.join(" "));
        Ok(())
    }
    fn refusals(error: &Error, failure: Failure) -> Failure {
        match error.kind() {
            ErrorKind::ConnectionRefused => Failure::retry(failure.into_error()),
            _ => failure,
        }
    }
    let client = testing::client(&["q"]).await.unwrap();
    let seen = Seen::default();
    client.enqueue(job("order")).await.unwrap();
    for _ in 0..3 {
        let log = seen.clone();
        let worker = worker(&client, move |attempt| order(attempt, log.clone()));
        let worker = worker.layer(|attempt, next| next.classify(refusals).run(attempt));
        testing::drain(worker).await.unwrap();
        testing::advance(&client, DAY).await.unwrap();
    }
    assert_eq!(seen.all(), ["pay", "pay", "failed failed unknown"]);
}
