//! Observers see every outcome, and cannot lose one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::OutcomeKind as Kind;
use awa::{Attempt, AttemptOutcome, Client, Failure, Job, JobState as State, Worker};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::common::faults::soon;
use crate::common::{Bench, job};

const HOUR: Duration = Duration::from_secs(3600);

async fn act(client: Client, url: String, attempt: Attempt, what: String) -> Result<(), Failure> {
    match what.as_str() {
        "succeed" => Ok(()),
        "fail" => Err(Failure::retry_after("busy", HOUR)),
        "give up" => Err(Failure::permanent("invalid")),
        "snooze" => Err(Failure::snooze(HOUR)),
        "wait" => Ok(attempt.signal("go").await?.wait::<()>(HOUR).await.map(drop)?),
        "panic" => panic!("oh"),
        "commit" => {
            let mut postgres = awa::connect(&url).await?;
            attempt.begin(&mut postgres).await?.commit().await?;
            Err(Failure::permanent("ignored"))
        }
        "release" => {
            client.pause(Some("q"), "test", "keeps the job available", None).await?;
            client.hand_back(&attempt, "not here").await?;
            Ok(())
        }
        _ => std::future::pending().await,
    }
}

fn to(what: &str) -> Job {
    Job::new("k", what).queue("q")
}

/// A worker whose first observer always panics, with the outcomes that its second observer sees.
fn observed(bench: &Bench) -> (Worker, UnboundedReceiver<AttemptOutcome>) {
    let (see, seen) = unbounded_channel();
    let (client, url) = (bench.client.clone(), bench.granted_url.clone());
    let worker = Worker::new(client.clone()).queue("q", 2).maintenance(None);
    let worker = worker.handler_of("k", move |attempt, what: String| {
        act(client.clone(), url.clone(), attempt, what)
    });
    let worker = worker.observe(|_| panic!("a broken observer"));
    (worker.observe(move |outcome| see.send(outcome.clone()).unwrap()), seen)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_sees_each_outcome_that_is_stored() {
    let bench = Bench::new().await;
    let (worker, mut seen) = observed(&bench);
    let working = worker.start().await.unwrap();
    let overdue = to("hang").deadline(Duration::from_millis(1)).max_attempts(1);
    let cases = [
        (to("succeed"), Kind::Completed, State::Completed, None),
        (to("commit"), Kind::Completed, State::Completed, None),
        (to("fail"), Kind::Failed, State::Retryable, Some("busy")),
        (to("fail").max_attempts(1), Kind::Failed, State::Failed, Some("busy")),
        (to("give up"), Kind::FailedPermanently, State::Failed, Some("invalid")),
        (to("snooze"), Kind::Snoozed, State::Scheduled, None),
        (to("wait"), Kind::Snoozed, State::WaitingExternal, None),
        (to("panic").max_attempts(1), Kind::Panicked, State::Failed, Some("the handler panicked")),
        (overdue, Kind::DeadlineExceeded, State::Failed, Some("the handler did not finish")),
        (job(1), Kind::Unsupported, State::Scheduled, Some("args do not fit")),
        (Job::new("new", &1).queue("q"), Kind::Unsupported, State::Scheduled, Some("no handler")),
        (to("release"), Kind::Released, State::Available, None),
    ];
    let mut expected = Vec::new();
    for (job, kind, state, error) in cases {
        let id = bench.client.enqueue(job).await.unwrap();
        let outcome = soon("an outcome", seen.recv()).await.unwrap();
        let found = (outcome.attempt().job(), outcome.queue(), outcome.kind(), outcome.state());
        assert_eq!(found, (id, "q", kind, state));
        assert_eq!(outcome.error().is_some(), error.is_some(), "{kind:?}");
        assert!(outcome.error().unwrap_or_default().starts_with(error.unwrap_or_default()));
        assert!(outcome.duration().is_some(), "{kind:?}");
        if (kind, state) == (Kind::Snoozed, State::Scheduled) || state == State::Retryable {
            assert_eq!(outcome.delay(), Some(HOUR));
        }
        expected.push((id, state));
    }
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert!(seen.try_recv().is_err(), "each attempt has one outcome");
    for (id, state) in expected {
        assert_eq!(bench.client.load(id).await.unwrap().unwrap().state, state);
    }
}

#[tokio::test]
async fn a_layer_can_inspect_a_failure() {
    let client = awa::testing::client(&["q"]).await.unwrap();
    client.enqueue_many([to("fail"), to("give up"), to("snooze"), job(1)]).await.unwrap();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let (see, own) = (Arc::clone(&seen), client.clone());
    let worker = Worker::new(client).queue("q", 1);
    let worker =
        worker
            .handler_of("k", move |attempt, what| act(own.clone(), String::new(), attempt, what))
            .layer(move |attempt, next| {
                let see = Arc::clone(&see);
                async move {
                    next.run(attempt).await.inspect_err(|e| see.lock().unwrap().push(e.clone()))
                }
            });
    awa::testing::drain(worker).await.unwrap();
    let seen = seen.lock().unwrap();
    let traits = |f: &Failure| (f.is_permanent(), f.is_snooze(), f.is_unsupported(), f.delay());
    let expected = [
        (false, false, false, Some(HOUR)),
        (true, false, false, None),
        (false, true, false, Some(HOUR)),
        (false, false, true, None),
    ];
    assert_eq!(seen.iter().map(traits).collect::<Vec<_>>(), expected);
    assert_eq!((seen[0].message(), seen[1].to_string().as_str()), ("busy", "invalid"));
}
