//! Ids and times as a service uses them, and the ages of jobs in its tests.

use std::time::{Duration, UNIX_EPOCH};

use awa::{Attempt, Client, Failure, Instant, Job, JobId, Selection, Worker, testing};

use crate::common::Bench;

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_job_id_parses_what_it_displays() {
    assert_eq!(JobId(17).to_string().parse(), Ok(JobId(17)));
    for text in ["", "job 17", "1.5", "9223372036854775808"] {
        assert!(text.parse::<JobId>().is_err(), "{text}");
    }
}

#[test]
fn instants_subtract() {
    let at = Instant::from_unix_us(7);
    assert_eq!((at + HOUR) - at, HOUR);
    assert_eq!(at - (at + HOUR), Duration::ZERO);
    assert_eq!(at + HOUR - HOUR, at);
    assert_eq!(at + Duration::MAX, Instant::LAST);
    assert_eq!(at - Duration::MAX, Instant::FIRST);
}

#[test]
fn a_selection_takes_a_system_time() {
    let epoch = Instant::from_unix_us(0);
    assert_eq!(
        Selection::all().since(UNIX_EPOCH - HOUR).until(UNIX_EPOCH + HOUR),
        Selection::all().since(epoch - HOUR).until(epoch + HOUR)
    );
}

/// Leaves a compact success, a success with a row, a failure, a retry, a scheduled job and an available job.
async fn jobs_in_all_states(client: &Client) -> Vec<JobId> {
    let job = |script: &str| Job::new("k", &script).queue("q");
    let later = job("later").run_in(100 * HOUR);
    let jobs = [job("ok"), job("ok").tag("wide"), job("fail"), job("retry"), later];
    let mut ids = client.enqueue_many(jobs).await.unwrap();
    let handler = async |_: Attempt, script: String| match script.as_str() {
        "fail" => Err(Failure::permanent("no")),
        "retry" => Err(Failure::retry_after("not yet", 100 * HOUR)),
        _ => Ok(()),
    };
    let worker = Worker::new(client.clone()).queue("q", 1).handler_of("k", handler);
    testing::drain(worker).await.unwrap();
    ids.push(client.enqueue(job("ok")).await.unwrap());
    ids
}

#[tokio::test]
async fn advancing_ages_jobs_in_memory_and_on_postgresql() {
    let bench = Bench::new().await;
    awa::migrate(&bench.url, "fresh").await.unwrap();
    let owner = Client::connect(&bench.url, "fresh").await.unwrap();
    owner.declare_queue("q", 1).await.unwrap();
    for client in [testing::client(&["q"]).await.unwrap(), owner] {
        let old = jobs_in_all_states(&client).await;
        testing::advance(&client, 10 * HOUR).await.unwrap();
        let new = client.enqueue(Job::new("k", &"ok").queue("q")).await.unwrap();
        let now = client.database_time().await.unwrap();
        for &job in &old {
            let row = client.load(job).await.unwrap().unwrap();
            for at in
                [Some(row.created_at), row.attempted_at, row.finalized_at].into_iter().flatten()
            {
                assert_eq!((now - at).as_secs() / 3600, 10, "{row:?}");
            }
        }
        let cutoff = awa::system_time(now) - 5 * HOUR;
        let found = async |selection| {
            let found = client.jobs(selection).find(100).await.unwrap();
            let mut ids = Vec::from_iter(found.found().iter().map(|found| found.row.job));
            ids.sort();
            ids
        };
        assert_eq!(found(Selection::all().until(cutoff)).await, old);
        assert_eq!(found(Selection::all().since(cutoff)).await, [new]);
    }
}
