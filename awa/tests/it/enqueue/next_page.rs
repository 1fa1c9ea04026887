//! A keyed job that continues with its next page.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Attempt, Failure, Job, JobState, Until, Worker, testing};

use super::ways::{Call, Producer, SETUP, Via};
use crate::common::Bench;

/// The modes in which a running job holds its key, and those in which it doesn't.
const HELD: [Until; 3] =
    [Until::Done, Until::For(Duration::from_secs(99 * 365 * 24 * 3600)), Until::Forever];
const RELEASED: [Until; 3] = [Until::Started, Until::InTurn, Until::Replaced];

fn import(page: u32, key: &str, mode: Until) -> Job {
    Job::new("import", &page).queue("q").key(key).unique(mode).max_attempts(1)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_running_job_absorbs_no_enqueue_with_other_args() {
    let bench = Bench::new().await;
    // Its client is not the worker's.
    let producer = Arc::new(Producer::new(&bench).await);
    let calls = [Call::Enqueue, Call::Many, Call::Keyed, Call::Once, Call::Track];
    let vias = [Via::Client, Via::Postgres, Via::Sqlx8, Via::Step, Via::Completion];
    let ways = vias.into_iter().flat_map(|via| calls.map(|call| (call, via)));
    for (way, mode) in ways.chain([(Call::Spawn, Via::Attempt)]).zip(HELD.into_iter().cycle()) {
        bench.client.track(import(1, &format!("{way:?}"), mode)).await.unwrap();
        let worker = Worker::new(bench.client.clone()).queue("q", 1).state(Arc::clone(&producer));
        let worker = worker.fallback(move |attempt| async move {
            let key = format!("{way:?}");
            let producer = attempt.state::<Arc<Producer>>().unwrap();
            let next = producer.enqueue(way, &key, import(2, &key, mode), Some(&attempt)).await;
            next.map_err(|error| Failure::permanent(format!("{error:#}")))
        });
        let ran = testing::drain(worker).await.unwrap();
        assert_eq!(ran.len(), 1, "{way:?}");
        let error = ran[0].last_error.as_deref().unwrap_or_default();
        assert!(error.contains("its own key"), "{way:?}: {ran:?}");
        // `Call::Many` has another job, which the failed call must not store.
        assert_eq!(bench.client.counts(SETUP).await.unwrap().total(), 0, "{way:?}");
    }
}

#[tokio::test]
async fn other_duplicates_are_not_reported() {
    async fn handle(attempt: Attempt) -> Result<(), Failure> {
        let client = attempt.client().clone();
        let other = import(1, "other", Until::Done).queue("default");
        client.enqueue_many([other.clone(), other]).await?;
        assert_eq!(client.enqueue(import(1, "own", Until::Done)).await?, attempt.job());
        let pages =
            [2, 3].map(|page| import(page, &page.to_string(), Until::Done).queue("default"));
        for id in client.enqueue_many(pages).await? {
            assert!(client.load(id).await?.is_some());
        }
        // Like a web request that arrives while the job runs.
        let request = async move { client.enqueue(import(2, "own", Until::Done)).await };
        assert_eq!(tokio::spawn(request).await??, attempt.job());
        Ok(())
    }
    let bench = Bench::new().await;
    bench.client.declare_queue("default", 1).await.unwrap();
    for client in [testing::client(&["q"]).await.unwrap(), bench.client.clone()] {
        client.enqueue(import(1, "own", Until::Done)).await.unwrap();
        let ran = testing::drain(Worker::new(client).queue("q", 1).fallback(handle)).await.unwrap();
        assert_eq!(ran[0].state, JobState::Completed, "{ran:?}");
    }
}

/// What the error advises.
#[derive(Clone, Copy, Debug)]
enum Form {
    KeyPerPage,
    Snooze,
    SameKey,
}

type Pages = Arc<Mutex<Vec<u32>>>;

async fn import_page(attempt: Attempt, first: u32) -> Result<(), Failure> {
    let (form, mode) = *attempt.state::<(Form, Until)>().unwrap();
    let page = attempt.checkpoint()?.unwrap_or(first);
    attempt.state::<Pages>().unwrap().lock().unwrap().push(page);
    let next = page + 1;
    let key = match form {
        _ if next > 3 => return Ok(()),
        Form::KeyPerPage => format!("{form:?} {mode:?} {next}"),
        Form::SameKey => format!("{form:?} {mode:?}"),
        Form::Snooze => {
            attempt.set_checkpoint(&next)?;
            return Err(Failure::snooze(Duration::ZERO));
        }
    };
    attempt.client().enqueue(import(next, &key, mode)).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn every_mode_has_a_form_that_reaches_the_last_page() {
    let bench = Bench::new().await;
    let modes = HELD.into_iter().chain(RELEASED);
    let cases = modes.flat_map(|mode| [(Form::KeyPerPage, mode), (Form::Snooze, mode)]);
    for (form, mode) in cases.chain(RELEASED.map(|mode| (Form::SameKey, mode))) {
        let key = format!("{form:?} {mode:?}");
        bench.client.enqueue(import(1, &key, mode)).await.unwrap();
        let pages = Pages::default();
        let drains = if matches!(form, Form::Snooze) { 3 } else { 1 };
        for _ in 0..drains {
            let worker = Worker::new(bench.client.clone()).queue("q", 1);
            let worker = worker.state((form, mode)).state(Arc::clone(&pages));
            testing::drain(worker.handler_of("import", import_page)).await.unwrap();
            testing::advance(&bench.client, Duration::from_secs(2)).await.unwrap();
        }
        assert_eq!(*pages.lock().unwrap(), [1, 2, 3], "{key}");
    }
}
