//! A failure keeps its meaning inside other errors, and layers classify the remaining errors.

use std::error::Error;
use std::io;

use anyhow::{Context, anyhow};
use awa::worker::{IntoFailure, Next};
use awa::workflow::{StepPolicy, Tried};

use super::*;

#[derive(Clone, Copy, Debug)]
enum Place {
    Handler,
    Step,
    Try,
    Map,
    /// The step's error is wrapped.
    AfterStep,
    /// A suspension is wrapped.
    AfterSleep,
    Layer,
}

#[derive(Debug, thiserror::Error)]
enum AppError {
    #[error(transparent)]
    Report(anyhow::Error),
    #[error(transparent)]
    Boxed(Box<dyn Error + Send + Sync>),
    #[error("{0}")]
    Job(Failure),
    #[error("order")]
    Caused(#[source] anyhow::Error),
    #[error("no refund after {0}")]
    Quoting(Failure),
    #[error(transparent)]
    Awa(awa::Error),
    #[error(transparent)]
    Hidden(io::Error),
    #[error("{0}")]
    Exposed(#[from] io::Error),
}

#[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
#[job(kind = "order", queue = "q", backoff = |_| DAY)]
struct Order {}

fn bail(failure: Failure) -> anyhow::Result<()> {
    anyhow::bail!(failure)
}

async fn fail<E: IntoFailure<Form> + From<Failure>, Form>(
    attempt: Attempt,
    place: Place,
    failure: Failure,
    wrap: fn(Failure) -> E,
) -> Result<(), E> {
    let bare = || async {
        if [Failure::cancelled(), Failure::stopped()].contains(&failure) {
            testing::cancel(&attempt);
        }
        Err::<(), _>(failure.clone())
    };
    let wrapped = || async { bare().await.map_err(wrap) };
    let ended = match place {
        Place::Handler => return wrapped().await,
        Place::Layer => return Ok(bare().await?),
        Place::AfterStep => return attempt.step("pay", bare).await.map_err(|e| wrap(e.into())),
        Place::AfterSleep => return attempt.sleep("nap", DAY).await.map_err(|e| wrap(e.into())),
        Place::Step => attempt.step("pay", wrapped).await,
        Place::Map => attempt.map("pay", [0], 1, |_| wrapped()).await.map(drop),
        Place::Try => {
            let policy = StepPolicy::new().attempts(2).backoff(Duration::ZERO);
            match attempt.try_step("pay", policy, wrapped).await {
                Ok(Tried::Failed(error) | Tried::Unknown(error)) | Err(error) => Err(error),
                Ok(_) => Ok(()),
            }
        }
    };
    Ok(ended.map_err(Failure::from)?)
}

impl From<Failure> for AppError {
    fn from(failure: Failure) -> Self {
        Self::Job(failure)
    }
}

/// Describes all that a job's failure has led to, leaving out the context "order".
async fn outcome<E: IntoFailure<Form> + From<Failure> + 'static, Form: 'static>(
    place: Place,
    failure: &Failure,
    wrap: fn(Failure) -> E,
) -> String {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(Order {}).await.unwrap();
    let seen = Seen::default();
    let failure = failure.clone();
    let record = async |attempt: Attempt, next: Next| {
        let next = next.classify(|_: &io::Error, failure| Failure::permanent(failure.into_error()));
        let failure = next.run(attempt.clone()).await.unwrap_err();
        attempt.state::<Seen>().unwrap().push(format!("{failure:?}"));
        Err(failure)
    };
    let worker = Worker::new(client.clone())
        .queue("q", 1)
        .state(seen.clone())
        .layer(record)
        .layer(move |attempt, next| async move {
            let failure = next.run(attempt).await.unwrap_err();
            Err(if matches!(place, Place::Layer) { wrap(failure).into_failure() } else { failure })
        })
        .handler(move |attempt: Attempt, _: Order| fail(attempt, place, failure.clone(), wrap));
    let ran = testing::drain(worker).await.unwrap();
    let steps = client.workflow(ran[0].job).await.unwrap().steps;
    let steps = Vec::from_iter(steps.iter().map(|step| &step.name));
    format!("{:?} {steps:?} {:?}", states(&ran), seen.all()).replace("order: ", "")
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn every_meaning_survives_every_wrapper_everywhere() {
    use Place::*;
    let meanings = [
        Failure::retry("busy"),
        Failure::retry_after("busy", HOUR).for_queue(),
        Failure::permanent("declined"),
        Failure::snooze(HOUR).for_group(),
        Failure::unknown("no response"),
        Failure::unsupported("too new"),
        Failure::cancelled(),
        Failure::stopped(),
    ];
    let reports: [fn(Failure) -> anyhow::Error; 6] = [
        From::from,
        |failure| bail(failure).unwrap_err(),
        |failure| bail(failure).context("order").unwrap_err(),
        |failure| None::<()>.context(failure).unwrap_err(),
        |failure| anyhow!(failure.into_error()).context("order"),
        |failure| anyhow!(AppError::Report(failure.into())).context("order"),
    ];
    let boxes: [fn(Failure) -> Box<dyn Error>; 2] = [From::from, |failure| anyhow!(failure).into()];
    let enums: [fn(Failure) -> AppError; 5] = [
        AppError::Job,
        |failure| AppError::Report(failure.into()),
        |failure| AppError::Report(failure.into_error().into()),
        |failure| AppError::Boxed(failure.into()),
        |failure| AppError::Caused(failure.into()),
    ];
    let places = [Handler, Step, Try, Map, AfterStep, Layer].into_iter();
    let cases = places.flat_map(|place| meanings.iter().map(move |failure| (place, failure)));
    for (place, failure) in cases.chain([(AfterSleep, &meanings[0])]) {
        let expected = outcome(place, failure, |failure| failure).await;
        for (index, wrap) in reports.into_iter().enumerate() {
            assert_eq!(outcome(place, failure, wrap).await, expected, "{place:?}, report {index}");
        }
        for (index, wrap) in boxes.into_iter().enumerate() {
            assert_eq!(outcome(place, failure, wrap).await, expected, "{place:?}, box {index}");
        }
        for (index, wrap) in enums.into_iter().enumerate() {
            assert_eq!(outcome(place, failure, wrap).await, expected, "{place:?}, enum {index}");
        }
    }
}

#[test]
fn a_report_shows_a_failure_once() {
    let failure = || Failure::permanent("declined");
    let hidden = AppError::Report(failure().into());
    for report in [anyhow!(failure()), anyhow!(failure().into_error()), anyhow!(hidden)] {
        let report = report.context("order");
        assert_eq!(format!("{report} | {report:#}"), "order | order: declined");
        assert_eq!(Failure::from_error(report), Failure::permanent("order: declined"));
    }
    assert_eq!(anyhow!(failure()).downcast_ref(), Some(&failure()));
}

#[test]
fn the_outermost_failure_decides_unless_it_is_only_quoted() {
    let report = anyhow!(Failure::unknown("no response")).context(Failure::permanent("gave up"));
    let failure = Failure::from_error(report);
    assert!(failure.is_permanent() && failure.is_unknown());
    let quoted = Failure::from(AppError::Quoting(Failure::permanent("a decline")));
    assert_eq!(quoted, Failure::retry("no refund after a decline"));
}

#[tokio::test(start_paused = true)]
async fn a_layer_classifies_errors_unless_the_handler_has_chosen() {
    let retry = Failure::retry("gone");
    for place in [Place::Handler, Place::Step, Place::Try, Place::Map] {
        let permanent = outcome(place, &Failure::permanent("gone"), |failure| failure).await;
        let converted = |_| Failure::from(io::Error::other("gone"));
        assert_eq!(outcome(place, &retry, converted).await, permanent);
        let report = |_| anyhow!(io::Error::other("gone")).context("order");
        assert_eq!(outcome(place, &retry, report).await, permanent);
        let boxed = |_| Box::<dyn Error>::from(io::Error::other("gone"));
        assert_eq!(outcome(place, &retry, boxed).await, permanent);

        let retried = outcome(place, &retry, |failure| failure).await;
        assert_ne!(retried, permanent);
        let chosen = |_| Failure::retry(io::Error::other("gone"));
        assert_eq!(outcome(place, &retry, chosen).await, retried);
        let unclassified = outcome(place, &retry, |_| Failure::from_error("gone")).await;
        assert_ne!(unclassified, permanent);
        assert_eq!(outcome(place, &retry, |_| anyhow!("gone")).await, unclassified);
    }
}

#[tokio::test]
async fn rules_run_from_the_inside_out_and_may_convert_errors() {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(job("read")).await.unwrap();
    let mut worker = worker(&client, async |_| Err(io::Error::other("gone").into()));
    for name in ["outer", "inner"] {
        let rule =
            move |_: &io::Error, failure| io::Error::other(format!("{name}: {failure}")).into();
        worker = worker.layer(move |attempt, next| next.classify(rule).run(attempt));
    }
    assert_eq!(shown_error(&testing::drain(worker).await.unwrap()[0]), "outer: inner: gone");
}

/// Whether a rule for `E` is applied to the error.
async fn is_classified<E: Error + 'static>(
    error: impl Fn() -> AppError + Send + Sync + 'static,
) -> bool {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(Order {}).await.unwrap();
    let worker = Worker::new(client)
        .queue("q", 1)
        .layer(|attempt, next| next.classify(|_: &E, _| Failure::permanent("seen")).run(attempt))
        .handler(move |_: Order| std::future::ready(Err::<(), _>(error())));
    testing::drain(worker).await.unwrap()[0].state == JobState::Failed
}

#[tokio::test]
async fn no_rule_sees_the_causes_of_awas_errors() {
    let reset = AppError::Exposed(io::Error::other("reset"));
    let lost = awa::Error::postgres("enqueue", awa::engine::ClientError::of_client(true, reset));
    let no_server = concat!("user=awa host='", env!("CARGO_TARGET_TMPDIR"), "/no-server'");
    let unreachable = Client::connect(no_server, "awa").await.err().unwrap();
    for error in [lost, unreachable] {
        assert!(anyhow!(error.clone()).root_cause().is::<io::Error>(), "{error:#}");
        for wrap in [|error| AppError::Caused(anyhow::Error::new(error)), AppError::Awa] {
            let error = error.clone();
            assert!(!is_classified::<io::Error>(move || wrap(error.clone())).await);
        }
    }
}

#[tokio::test]
async fn a_rule_sees_a_source_but_only_the_wrapper_of_a_transparent_error() {
    let exposed = || AppError::Exposed(io::Error::other("gone"));
    assert!(is_classified::<io::Error>(exposed).await);
    assert_eq!(Failure::from(exposed()).message(), "gone");
    let hidden = || AppError::Hidden(io::Error::other("gone"));
    assert!(!is_classified::<io::Error>(hidden).await);
    assert!(is_classified::<AppError>(hidden).await);
}
