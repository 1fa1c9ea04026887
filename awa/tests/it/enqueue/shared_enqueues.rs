//! Concurrent enqueues of one client share transactions, and each caller gets its own outcome all the same.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa::{Client, ClientOptions, Error, Job, JobId, UserError};
use awa_core::Window;
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::Flow::{Cut, Stall};
use awa_devpg::proxy::Message;
use tokio::task::{JoinHandle, yield_now};

use crate::common;
use crate::common::faults::{Faulty, soon};
use crate::common::{Bench, job};

type Call = JoinHandle<Result<Vec<JobId>, Error>>;

/// Begins to enqueue, in a task of its own.
fn begin(client: &Client, jobs: Vec<Job>) -> Call {
    let client = client.clone();
    tokio::spawn(async move { client.enqueue_many(jobs).await })
}

/// Whether a message is of a transaction that several callers share. For callers that enqueue one job each.
fn is_shared(message: &Message<'_>) -> bool {
    message.transaction_ran("with ordinality")
}

/// How many jobs with these args there are.
async fn stored(bench: &Bench, number: i64) -> i64 {
    bench.number(&format!("select count(*) from S.ready_entries where args = '{number}'")).await
}

/// Each caller's jobs are claimed in the order in which it enqueued them.
#[tokio::test]
async fn callers_share_transactions_and_keep_their_order() {
    let bench = Bench::new().await;
    let (callers, each) = (12, 4);
    let transactions = "select count(distinct xmin::text) from S.ready_entries";
    let mut enqueued = 0;
    // On a machine that stalls, calls lose patience and run by themselves.
    while enqueued == 0 || bench.number(transactions).await >= enqueued {
        let tasks: Vec<_> = (0..callers)
            .map(|caller| {
                let client = bench.client.clone();
                tokio::spawn(async move {
                    for nth in 0..each {
                        client.enqueue(job(enqueued + caller * each + nth)).await.unwrap();
                    }
                })
            })
            .collect();
        for task in tasks {
            task.await.unwrap();
        }
        enqueued += callers * each;
    }
    let (jobs, _) = bench.claim_from(Window::default(), 4_000).await;
    let mut numbers: Vec<i64> = jobs.iter().map(|job| job.args.parse().unwrap()).collect();
    numbers.sort_by_key(|number| number / each);
    assert!(numbers.into_iter().eq(0..enqueued), "each once, and in order");
}

/// Some jobs are refused, by a constraint or because their lane is gone. Their callers get these errors, and
/// nobody else does.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_error_is_only_for_the_caller_at_fault() {
    let bench = Bench::new().await;
    bench.client.declare_queue("gone", 1).await.unwrap();
    let script = "alter table S.ready_entries add constraint no_bad check (kind <> 'bad');
                  delete from S.queue_lanes where queue = 'gone'";
    bench.execute(script).await;
    let numbers = 0..40;
    let calls: Vec<_> = numbers
        .clone()
        .map(|number| {
            let jobs = match number % 8 {
                3 => vec![Job::new("bad", &number).queue("q")],
                5 => vec![job(number), Job::new("k", &number).queue("gone")],
                7 => vec![job(number), job(number), job(number)],
                _ => vec![job(number)],
            };
            begin(&bench.client, jobs)
        })
        .collect();
    for (number, call) in numbers.zip(calls) {
        let outcome = call.await.unwrap();
        let expected = match number % 8 {
            3 => {
                let error = outcome.unwrap_err();
                assert!(error.is_invalid_data(), "{error:#}");
                0
            }
            5 => {
                let unknown = UserError::UnknownQueue { queue: "gone".to_owned() };
                assert_eq!(outcome.unwrap_err().as_user_error(), Some(&unknown));
                0
            }
            several => {
                let ids = outcome.unwrap();
                assert!(ids.is_sorted());
                for id in &ids {
                    let args = format!(
                        "select args::text::bigint from S.ready_entries where job_id = {}",
                        id.0
                    );
                    assert_eq!(bench.number(&args).await, number);
                }
                assert_eq!(ids.len(), if several == 7 { 3 } else { 1 });
                ids.len() as i64
            }
        };
        assert_eq!(stored(&bench, number).await, expected, "{number}");
    }
}

/// Callers drop their futures: while they wait, while a shared transaction runs, or while they run by
/// themselves and others wait for them.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_caller_that_leaves_takes_nobody_along() {
    let bench = Bench::new().await;
    for round in 0..30 {
        let numbers = round * 100..round * 100 + 12;
        let calls: Vec<_> =
            numbers.clone().map(|number| begin(&bench.client, vec![job(number)])).collect();
        for _ in 0..=round {
            yield_now().await;
        }
        let leaves = |number: i64| (number + round) % 3 == 0;
        for (number, call) in numbers.clone().zip(&calls) {
            if leaves(number) {
                call.abort();
            }
        }
        for (number, call) in numbers.zip(calls) {
            let outcome = soon("an outcome", call).await;
            let stored = stored(&bench, number).await;
            match outcome {
                Ok(outcome) => assert_eq!((outcome.unwrap().len(), stored), (1, 1), "{number}"),
                Err(_) => assert!(leaves(number) && stored <= 1, "{number}: {stored}"),
            }
        }
    }
}

/// H22: the connection is cut before a shared transaction arrives, or before its answer does. Its outcome is
/// unknown to all who share it, and no job is enqueued a second time.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_shared_transaction_without_an_answer_is_unknown_to_all() {
    for (direction, commits) in [(ToClient, 1), (ToServer, 0)] {
        let faulty = Faulty::new().await;
        let client = faulty.client().await;
        let ends = move |m: &Message<'_>| direction == ToServer || m.ends_transaction();
        let cut = faulty.proxy.on(direction, move |m| is_shared(m) && ends(m), Cut);
        let (mut next, mut unknown) = (0, 0);
        while cut.times() == 0 {
            let numbers = next..next + 16;
            next = numbers.end;
            let calls: Vec<_> =
                numbers.clone().map(|number| begin(&client, vec![job(number)])).collect();
            for (number, call) in numbers.zip(calls) {
                let outcome = soon("an outcome", call).await.unwrap();
                let is_unknown = outcome.as_ref().is_err_and(Error::is_outcome_unknown);
                assert!(is_unknown || outcome.is_ok(), "{outcome:?}");
                let expected = if is_unknown { commits } else { 1 };
                assert_eq!(stored(&faulty.bench, number).await, expected, "{direction:?}");
                unknown += u32::from(is_unknown);
            }
        }
        assert!(unknown > 1, "{unknown}");
    }
}

/// The connection of a shared transaction hangs, and isn't given up during this test. Later calls wait for it
/// only briefly.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_shared_transaction_that_hangs_is_not_waited_for() {
    let faulty = Faulty::new().await;
    let options =
        ClientOptions { answer_within: Duration::from_secs(3_600), ..ClientOptions::default() };
    let client = Client::connect_with(faulty.url.as_str(), common::SCHEMA, options).await.unwrap();
    let hangs = faulty.proxy.on(ToClient, is_shared, Stall);
    let has_hung = Arc::new(AtomicBool::new(false));
    let busy: Vec<_> = (0..6)
        .map(|number| {
            let (client, has_hung) = (client.clone(), Arc::clone(&has_hung));
            tokio::spawn(async move {
                while !has_hung.load(Ordering::Acquire) {
                    client.enqueue(job(number)).await.unwrap();
                }
            })
        })
        .collect();
    soon("a transaction hangs", hangs.fired()).await;
    has_hung.store(true, Ordering::Release);
    let calls: Vec<_> = (0..30).map(|number| begin(&client, vec![job(number)])).collect();
    for call in calls {
        soon("an enqueue", call).await.unwrap().unwrap();
    }
    assert!(busy.iter().any(|task| !task.is_finished()), "it still hangs");
    busy.iter().for_each(JoinHandle::abort);
}
