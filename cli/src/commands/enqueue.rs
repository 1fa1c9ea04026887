//! `awa enqueue`: enqueues all jobs of the input, or none, in bounded memory.
//!
//! A first pass validates the input before anything is sent. An input of one chunk is then a single
//! call to the library. A larger input is read again, and sent chunk by chunk in one transaction.

mod dry_run;
mod keys;
mod replay;
mod report;
mod source;
mod token;

use std::collections::BTreeSet;
use std::process::ExitCode;

use awa::engine::JobsDigester;
use awa::tokio_postgres::{self, IsolationLevel, Transaction};
use awa::{Client, Connector, EnqueueOutcome, JobId, QueueName};
use awa_core::{Field, check_name, limits};
pub(super) use dry_run::dry_run;
use indicatif::ProgressBar;
pub(super) use keys::Keys;
use replay::Replay;
use report::Report;
pub(super) use source::{Chunk, Source};
use token::Token;

use super::{Done, Invocation};
use crate::draw::shown_lines;
use crate::options::workflows::Input;
use crate::output::Failed;
use crate::progress::Unit;

/// The most jobs in one statement.
const CHUNK_JOBS: usize = 5_000;
/// The size at which a statement takes no further job.
const CHUNK_BYTES: usize = 2 << 20;

pub(super) async fn enqueue(invocation: &Invocation, input: &Input, token: Option<&str>) -> Done {
    token.map(|token| check_name(token, Field::Token, limits::KEY_BYTES_MAX)).transpose()?;
    let (source, origin) = Source::open(invocation, input)?;
    let bar = invocation.progress.bar("Reading", origin.length(), Unit::Bytes);
    let mut bytes = Replay::new(origin);
    let mut valid = validate(&source, bar.wrap_read(&mut bytes), token)?;
    bar.finish_and_clear();
    let client = invocation.client().await?;
    let mut report = Report::new(invocation.json, token.is_some());
    match valid.only_chunk.take() {
        Some(Chunk { jobs, places, keys, .. }) => {
            let enqueued = match token {
                Some(token) => client.enqueue_once(token, jobs).await,
                None if keys.is_empty() => client.enqueue_many(jobs).await.map(all_new),
                None => client.enqueue_keyed(jobs).await,
            };
            report.add(enqueued.map_err(|error| source.failed(&places, error))?)?;
        }
        None => {
            let bar = invocation.progress.bar("Enqueuing", Some(valid.jobs as u64), Unit::Jobs);
            // A page of a token's ids is about as large as a full chunk.
            let page = if valid.token.is_some() { CHUNK_BYTES } else { 0 };
            let largest = valid.largest.max(page);
            let import =
                Import { client: &client, source: &source, bytes, valid, bar: bar.clone() };
            let store =
                async |transaction: &Transaction<'_>| import.store(transaction, &mut report).await;
            let queues = in_transaction(invocation, largest, store).await?;
            bar.finish_and_clear();
            notify(&client, queues).await;
        }
    }
    client.flush_notifications().await;
    report.print()?;
    Ok(ExitCode::SUCCESS)
}

fn all_new(jobs: Vec<JobId>) -> Vec<EnqueueOutcome> {
    jobs.into_iter().map(EnqueueOutcome::New).collect()
}

/// What the first pass has learned.
struct Validated<'a> {
    jobs: usize,
    /// The size of the largest chunk.
    largest: usize,
    keys: Keys,
    token: Option<Token<'a>>,
    /// The whole input, if it fits in one chunk.
    only_chunk: Option<Chunk>,
}

fn validate<'a>(
    source: &Source,
    bytes: impl std::io::Read,
    token: Option<&'a str>,
) -> Result<Validated<'a>, Failed> {
    let (mut reader, mut digester) = (source.first_reader(bytes)?, JobsDigester::default());
    let (mut jobs, mut largest, mut keys) = (0, 0, Keys::new());
    let mut only_chunk = Some(Chunk::default());
    while let Some(chunk) = source.next_chunk(&mut reader)? {
        if token.is_some() {
            chunk.jobs.iter().try_for_each(|job| digester.add(job))?;
        }
        keys.add(&chunk.keys).map_err(|error| Failed::other("spool unique keys", error))?;
        let is_first = jobs == 0;
        (jobs, largest) = (jobs + chunk.jobs.len(), chunk.bytes.max(largest));
        only_chunk = is_first.then_some(chunk);
    }
    let token = token.map(|text| Token { text, digest: digester.finish(), jobs });
    Ok(Validated { jobs, largest, keys, token, only_chunk })
}

/// The second pass over an input of several chunks.
struct Import<'a> {
    client: &'a Client,
    source: &'a Source,
    bytes: Replay,
    valid: Validated<'a>,
    bar: ProgressBar,
}

impl Import<'_> {
    /// Enqueues all jobs, and returns their queues.
    async fn store(
        mut self,
        transaction: &Transaction<'_>,
        report: &mut Report,
    ) -> Result<BTreeSet<QueueName>, Failed> {
        // The library also locks a token before the keys.
        if let Some(token) = &self.valid.token
            && token.is_repeated(self.client, transaction, report).await?
        {
            // The commit still waits until the synchronous standby has the earlier import.
            return Ok(BTreeSet::new());
        }
        self.valid.keys.lock(self.client, transaction).await?;
        let queues = self.send(transaction, report).await?;
        self.bar.set_message("committing");
        report.flush()?;
        if let Some(token) = &self.valid.token {
            token.store(self.client, transaction, report).await?;
        }
        Ok(queues)
    }

    async fn send(
        &mut self,
        transaction: &Transaction<'_>,
        report: &mut Report,
    ) -> Result<BTreeSet<QueueName>, Failed> {
        let Self { client, source, .. } = *self;
        let changed = || {
            Failed::other(&source.name, "it changed while it was being read; nothing was enqueued")
        };
        self.bytes.restart().map_err(|error| Failed::other(&source.name, error))?;
        // The first pass found no invalid job, so the input has changed if this pass does.
        let reread = |failed: Failed| if failed.is_input() { changed() } else { failed };
        let mut reader = source.reader(&mut self.bytes).map_err(reread)?;
        let (mut queues, mut sent) = (BTreeSet::new(), 0);
        while let Some(Chunk { jobs, places, keys, .. }) =
            source.next_chunk(&mut reader).map_err(reread)?
        {
            sent += jobs.len();
            if sent > self.valid.jobs {
                return Err(changed());
            }
            let enqueued = if keys.is_empty() {
                client.enqueue_many(jobs).tx(transaction).await.map(all_new)
            } else {
                client.enqueue_keyed(jobs).tx(transaction).await
            };
            report.add(enqueued.map_err(|error| source.failed(&places, error))?)?;
            queues.extend(source.queues(&places));
            self.bar.set_position(sent as u64);
        }
        drop(reader);
        if self.bytes.is_unchanged() { Ok(queues) } else { Err(changed()) }
    }
}

async fn notify(client: &Client, queues: BTreeSet<QueueName>) {
    // The jobs are committed, so a failure here is only reported.
    if let Err(error) = client.notify_queues(&Vec::from_iter(queues)).await {
        let error = shown_lines(&format!("{error:#}"));
        eprintln!(
            "awa: workers could not be notified of the jobs and will find them by polling: {error}"
        );
    }
}

/// Runs `store` on a connection of its own, and commits. Its statements have up to `largest` bytes of jobs.
pub(super) async fn in_transaction<T>(
    invocation: &Invocation,
    largest: usize,
    store: impl AsyncFnOnce(&Transaction<'_>) -> Result<T, Failed>,
) -> Result<T, Failed> {
    let run = async |connection: &mut tokio_postgres::Client| {
        let transaction = begin(connection, largest).await?;
        let stored = store(&transaction).await;
        if stored.is_ok() {
            commit(transaction).await?;
        }
        Ok(stored)
    };
    match Connector::from_text(&invocation.url())?.for_engine().with(run).await {
        Err(error) if error.is_outcome_unknown() => {
            Err(Failed::other("the jobs may or may not be enqueued", error))
        }
        stored => stored?,
    }
}

async fn begin(
    connection: &mut tokio_postgres::Client,
    largest: usize,
) -> Result<Transaction<'_>, awa::Error> {
    let not_begun = |error| awa::Error::postgres("begin", error);
    // Unique keys need this level, whatever the default is.
    let builder = connection.build_transaction().isolation_level(IsolationLevel::ReadCommitted);
    let transaction = builder.start().await.map_err(not_begun)?;
    // If this process freezes, the server releases its unique keys and its slot.
    transaction.batch_execute(&awa::engine::limit_idle_time(largest)).await.map_err(not_begun)?;
    transaction.batch_execute(awa::engine::Sql::show_warnings()).await.map_err(not_begun)?;
    Ok(transaction)
}

async fn commit(transaction: Transaction<'_>) -> Result<(), awa::Error> {
    let was_closed = transaction.client().is_closed();
    transaction.commit().await.map_err(|error| {
        if was_closed {
            awa::Error::postgres("commit", error)
        } else {
            awa::Error::of_commit(error)
        }
    })
}
