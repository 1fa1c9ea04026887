//! Concurrent keyed enqueues of one client share transactions, and each caller gets the outcome that it would get alone.

use std::collections::BTreeSet;

use awa::{EnqueueOutcome, Error, Job, Until};
use tokio::task::JoinHandle;

use crate::common::faults::{soon, until};
use crate::common::{Bench, connect_to, job};

fn keyed(number: i64) -> Job {
    job(number).key(&number.to_string())
}

fn begin(bench: &Bench, job: Job) -> JoinHandle<Result<EnqueueOutcome, Error>> {
    let client = bench.client.clone();
    tokio::spawn(async move { Ok(client.enqueue_keyed([job]).await?[0]) })
}

/// Asserts that the job is new and has the caller's args.
async fn assert_new(bench: &Bench, outcome: EnqueueOutcome, number: i64) {
    let EnqueueOutcome::New(id) = outcome else { panic!("{number}: {outcome:?}") };
    assert_eq!(bench.client.load(id).await.unwrap().unwrap().args.unwrap(), number.to_string());
}

#[tokio::test]
#[ignore = "slow tier"]
async fn keyed_callers_share_transactions_and_get_their_own_outcomes() {
    let bench = Bench::new().await;
    let shared = "select count(*) - count(distinct xmin::text) from S.ready_entries";
    let mut next = 0;
    // On a machine that stalls, calls run by themselves.
    until("callers share a transaction", async || {
        let numbers = next..next + 12;
        next = numbers.end;
        let holder = bench.client.enqueue(keyed(next - 5)).await.unwrap();
        let calls = Vec::from_iter(numbers.clone().map(|number| begin(&bench, keyed(number))));
        // In one group, the second of these would hide the first.
        let replacing =
            [-1, -2].map(|number| begin(&bench, job(number).key("r").unique(Until::Replaced)));
        for (number, call) in numbers.zip(calls) {
            let outcome = call.await.unwrap().unwrap();
            if number == next - 5 {
                assert_eq!(outcome, EnqueueOutcome::Exists(holder));
            } else {
                assert_new(&bench, outcome, number).await;
            }
        }
        for (number, call) in [-1, -2].into_iter().zip(replacing) {
            assert_new(&bench, call.await.unwrap().unwrap(), number).await;
        }
        bench.number(shared).await > 0
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_held_key_or_a_rejected_job_affects_only_its_own_caller() {
    let bench = Bench::new().await;
    bench.execute("alter table S.ready_entries add constraint no_bad check (kind <> 'bad')").await;
    let mut connection = connect_to(&bench).await;
    let open = connection.transaction().await.unwrap();
    bench.client.enqueue_many([0, 1, 2, 7].map(keyed)).tx(&open).await.unwrap();

    let of = |number| match number {
        9 => Job::new("bad", &number).queue("q").key("bad"),
        _ => keyed(number),
    };
    let calls = Vec::from_iter((0..12).map(|number| (number, begin(&bench, of(number)))));
    let (held, free): (Vec<_>, Vec<_>) =
        calls.into_iter().partition(|(n, _)| [0, 1, 2, 7].contains(n));
    let mut outcomes = Vec::new();
    for (number, call) in free {
        outcomes.push((number, soon("an outcome", call).await.unwrap()));
    }
    open.rollback().await.unwrap();
    for (number, call) in held {
        outcomes.push((number, soon("an outcome", call).await.unwrap()));
    }

    let mut ids = BTreeSet::new();
    for (number, outcome) in outcomes {
        if number == 9 {
            assert!(outcome.unwrap_err().is_invalid_data());
        } else {
            ids.insert(outcome.as_ref().unwrap().id());
            assert_new(&bench, outcome.unwrap(), number).await;
        }
    }
    assert_eq!((ids.len(), bench.number("select count(*) from S.ready_entries").await), (11, 11));
}
