//! Finding jobs by their args and tags, in every way that a job is stored.

use std::time::Duration;

use awa::{
    Attempt, Client, Failure, FoundJob, Job, JobId, JobState, Listing, Selection, Until, Worker,
    testing,
};
use serde_json::{Value, json};

use crate::common::actions::rows_of;
use crate::common::{Bench, job};

const HOUR: Duration = Duration::from_secs(3600);
const TOKEN: &str = "signal_7_9f86d081884c4d659a2feaa0c55ad015";

/// Jobs 0 to 5 of a kind. Odd jobs have a tag, and every third job has a unique key.
fn jobs(kind: &str) -> impl Iterator<Item = Job> {
    (0..6).map(move |n| {
        let job =
            Job::new(kind, &json!({ "n": n, "to": format!("é%{n}"), "token": TOKEN })).queue("q");
        let job = if n % 2 == 1 { job.tag("odd").tag("x") } else { job };
        if n % 3 == 0 { job.key(&n.to_string()).unique(Until::Done) } else { job }
    })
}

async fn enqueue(client: &Client, jobs: impl Iterator<Item = Job>) -> Vec<JobId> {
    let mut ids = Vec::new();
    for job in jobs {
        ids.push(client.enqueue(job).await.unwrap());
    }
    ids
}

async fn search(listing: Listing<'_>) -> Vec<FoundJob> {
    let mut search = listing.in_steps(HOUR).await.unwrap();
    while search.reached().is_some() {
        search.advance().await.unwrap();
    }
    search.found().iter().cloned().map(Result::unwrap).collect()
}

/// Checks the six jobs of [`jobs`], which are the only jobs in `state`.
async fn check(client: &Client, state: JobState) {
    let all = || Selection::all().state(state);
    let number = |found: &FoundJob| {
        let args: Value = serde_json::from_str(found.args_start.as_ref().unwrap()).unwrap();
        args["n"].as_i64().unwrap()
    };
    for (selection, expected) in [
        (all(), &[0, 1, 2, 3, 4, 5][..]),
        (all().tag("odd"), &[1, 3, 5]),
        (all().tag("od"), &[]),
        (all().contains("é%0"), &[0]),
        (all().contains("\"n\": 5"), &[5]),
        (all().contains("é%3").tag("x"), &[3]),
        (all().contains("é%2").tag("x"), &[]),
        (all().contains("signal_7_"), &[0, 1, 2, 3, 4, 5]),
        (all().contains("signal_7_9"), &[]),
        (all().contains("feaa0"), &[]),
    ] {
        let jobs = client.jobs(selection.clone());
        let found = search(jobs.list(10).oldest_first()).await;
        assert_eq!(found.iter().map(number).collect::<Vec<_>>(), expected, "{selection}");
        // The limit counts matches, not the jobs that were read.
        let newest = search(jobs.list(1)).await;
        assert_eq!(newest.first(), found.last(), "{selection}");
    }
    let page = client.jobs(all()).list(10);
    let listed = page.clone().await.unwrap();
    for (found, row) in listed.into_iter().map(Result::unwrap).zip(rows_of(page).await) {
        assert_eq!(found.row, row);
        let has_key = client.has_unique_key(&found.row).await.unwrap();
        assert_eq!([found.has_key, has_key], [number(&found) % 3 == 0; 2], "{found:?}");
    }
}

#[tokio::test]
async fn jobs_are_found_by_args_and_tags_in_each_state() {
    for client in [testing::client(&["q"]).await.unwrap(), Bench::new().await.client] {
        for kind in ["completes", "fails", "retries"] {
            enqueue(&client, jobs(kind)).await;
        }
        let worker =
            Worker::new(client.clone()).queue("q", 1).fallback(|attempt: Attempt| async move {
                match attempt.kind() {
                    "fails" => Err(Failure::permanent("no")),
                    "retries" => Err(Failure::retry_after("no", HOUR)),
                    _ => Ok(()),
                }
            });
        testing::drain(worker).await.unwrap();
        client.cancel(&enqueue(&client, jobs("cancelled")).await, HOUR).await.unwrap();
        enqueue(&client, jobs("later").map(|job| job.run_in(HOUR))).await;
        enqueue(&client, jobs("waits")).await;
        for state in JobState::ALL {
            if !matches!(state, JobState::Running | JobState::WaitingExternal) {
                check(&client, state).await;
            }
        }
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn running_jobs_are_found_and_large_args_are_not_listed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let ids = enqueue(client, jobs("runs")).await;
    let before = client.load(ids[0]).await.unwrap().unwrap();
    bench.claim(6).await;
    check(client, JobState::Running).await;
    assert!(client.has_unique_key(&before).await.unwrap());

    let large: String = (0..9_000).map(|n| format!("{:08x}", n * 2_654_435_761_u64)).collect();
    let of = |args: &str| Job::new("k", args).queue("q");
    let replaced = job(1).key("a").unique(Until::Replaced);
    enqueue(client, [replaced, of(&"é".repeat(300)), of(&(large + "end"))].into_iter()).await;
    let available = |jobs: Selection| client.jobs(jobs.state(JobState::Available)).list(10);
    let all = search(available(Selection::all())).await;
    assert_eq!(all[0].args_start, None);
    assert_eq!(all[1].args_start, Some(format!("\"{}", "é".repeat(255))));
    assert!(all[2].has_key);
    assert_eq!(search(available(Selection::all().contains("end"))).await, all[..1]);
    let rejected = available(Selection::all().tag("a\0")).in_steps(HOUR).await.unwrap_err();
    assert!(rejected.as_user_error().is_some(), "{rejected}");
}
