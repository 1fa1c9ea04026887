//! Runs the cases that use a client and real workers.

mod connections;
mod jobs;
mod workflows;

use std::time::Duration;

use awa::{Client, Job, JobId, JobRow, JobState, Worker};
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

use super::{Connect, Failed, LocalFuture, Postgres, caught};

/// The time limit of one wait, and of a whole case. Only a broken driver reaches them.
const WAIT_LIMIT: Duration = Duration::from_secs(60);
const CASE_LIMIT: Duration = Duration::from_secs(180);

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

#[derive(Clone, Copy)]
pub(super) struct Case {
    name: &'static str,
    run: for<'a> fn(&'a Fixture<'a>) -> LocalFuture<'a, Outcome>,
}

macro_rules! cases {
    ($module:ident: $($name:ident),+) => {
        &[$(Case {
            name: concat!("workers::", stringify!($name)),
            run: |fixture| Box::pin($module::$name(fixture)),
        }),+]
    };
}

/// Groups run concurrently, each in its own database. Within a group, cases run in order.
const FOR_ALL: [&[Case]; 4] = [
    cases!(jobs: success, retry, permanent_failure, scheduled, unique_keys, cancel, shutdown),
    cases!(jobs: rescue),
    cases!(jobs: leadership),
    cases!(workflows: workflow),
];
const FOR_POSTGRES: [&[Case]; 2] = [
    cases!(connections: notifications, dropped_call, lock_timeout, exhausted_pool),
    cases!(connections: bulk_copy, terminated_backends, schema_check),
];

pub(super) fn groups(is_postgres: bool, is_chosen: impl Fn(&str) -> bool) -> Vec<Vec<Case>> {
    let all = FOR_ALL.iter().chain(FOR_POSTGRES.iter().filter(|_| is_postgres));
    let chosen = all.map(|group| group.iter().copied().filter(|c| is_chosen(c.name)).collect());
    chosen.filter(|group: &Vec<Case>| !group.is_empty()).collect()
}

pub(super) fn run(
    groups: &[Vec<Case>],
    server: Option<&Postgres>,
    connect: &dyn Connect,
) -> Vec<Failed> {
    let run_group = |group: &[Case], url: String| -> Vec<Failed> {
        let failure = |case: &Case| {
            let ran = caught(|| case.run_alone(server.is_some(), &url, connect));
            ran.err().map(|why| (case.name, why))
        };
        group.iter().filter_map(failure).collect()
    };
    std::thread::scope(|scope| {
        let start = |group| {
            let url = server.map(Postgres::database).unwrap_or_default();
            scope.spawn(move || run_group(group, url))
        };
        let threads: Vec<_> = groups.iter().map(Vec::as_slice).map(start).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("panics are caught")).collect()
    })
}

impl Case {
    /// Runs the case on a new runtime and driver, so that no task or connection outlives it.
    fn run_alone(&self, is_postgres: bool, url: &str, connect: &dyn Connect) -> Result<(), String> {
        let runtime = if is_postgres {
            super::runtime()
        } else {
            let paused = Builder::new_current_thread().enable_all().start_paused(true).build();
            paused.map_err(|error| error.to_string())?
        };
        let case = async {
            let queue = self.name.trim_start_matches("workers::");
            let client = connect.client(url).await?;
            client.declare_queue(queue, 1).await?;
            (self.run)(&Fixture { client, queue, url, connect }).await
        };
        let ran = runtime.block_on(async { timeout(CASE_LIMIT, case).await });
        let ran = ran.map_err(|_| format!("did not finish within {CASE_LIMIT:?}"))?;
        ran.map_err(|error| format!("{error:#}"))
    }
}

/// A client on the driver under test, and a queue that only this case uses.
struct Fixture<'a> {
    client: Client,
    queue: &'static str,
    /// Empty for an in-memory database.
    url: &'a str,
    connect: &'a dyn Connect,
}

impl Fixture<'_> {
    fn job(&self) -> Job {
        Job::new("case", &()).queue(self.queue)
    }

    fn worker(&self) -> Worker {
        Worker::new(self.client.clone()).queue(self.queue, 2)
    }

    /// A worker that sends two heartbeats a second, and is declared dead after three seconds.
    fn hasty_worker(&self) -> Worker {
        let client = self.client.clone().with_heartbeats_every(Duration::from_millis(500));
        Worker::new(client).queue(self.queue, 2)
    }

    async fn row(&self, job: JobId) -> Outcome<JobRow> {
        Ok(self.client.load(job).await?.ok_or("the job does not exist")?)
    }

    /// Waits until the job is in `state`.
    async fn reaches(&self, job: JobId, state: JobState) -> Outcome<JobRow> {
        let has_state = async || Ok(self.row(job).await?.state == state);
        until(&format!("the job is {state}"), has_state).await?;
        self.row(job).await
    }
}

/// Polls until `holds` returns true.
async fn until(what: &str, mut holds: impl AsyncFnMut() -> Outcome<bool>) -> Outcome {
    let polled = async {
        while !holds().await? {
            sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    };
    timeout(WAIT_LIMIT, polled).await.map_err(|_| format!("timed out waiting until {what}"))?
}
