//! `awa enqueue`: enqueues all jobs of an NDJSON file, or none.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal as _, Read, stdin};
use std::path::Path;
use std::process::ExitCode;

use awa::engine::Shard;
use awa::{Client, Connector, EnqueueOutcome, Job, JobId, QueueName, UserError, tokio_postgres};
use indicatif::ProgressBar;
use serde_json::json;

use super::{Done, Place};
use crate::draw::{shown_lines, thousands};
use crate::ndjson::{JobLine, read_jobs};
use crate::output::Failed;
use crate::progress::{Progress, Unit};
use crate::wording::counted;

/// Maximum jobs of one statement: many enough to be fast, few enough that a bar moves.
const PIECE_JOBS: usize = 5_000;
/// Bytes of args and metadata after which a statement takes no further job: the protocol's limit is
/// 1 GiB.
const PIECE_BYTES: usize = 32 << 20;

pub(super) async fn enqueue(place: &Place, file: &Path, queue: &str) -> Done {
    let (source, lines) = Source::read(place, file, queue)?;
    let count = lines.len();
    let client = place.client().await?;
    let mut pieces = pieces(lines);
    let done = if pieces.len() > 1 {
        send(place, &client, &source, pieces, count).await?
    } else {
        let piece = source.piece(pieces.pop().unwrap_or_default())?;
        let enqueued = if piece.is_keyed {
            client.enqueue_keyed(piece.jobs).await
        } else {
            client.enqueue_many(piece.jobs).await.map(all_new)
        };
        enqueued.map_err(|error| source.failed(&piece.places, error))?
    };
    client.flush_notifications().await;
    let new = done.iter().filter(|job| matches!(job, EnqueueOutcome::New(_))).count();
    let existed = done.len() - new;
    let mut text = format!("Enqueued {}.", counted(new as i64, "job"));
    if existed > 0 {
        text += &format!(" {} already existed (same unique key).", thousands(existed as i64));
    }
    let ids: Vec<_> = done.into_iter().map(|job| job.id().0).collect();
    place.say(&text, &json!({ "enqueued": new, "existed": existed, "jobs": ids }))?;
    Ok(ExitCode::SUCCESS)
}

fn all_new(jobs: Vec<JobId>) -> Vec<EnqueueOutcome> {
    jobs.into_iter().map(EnqueueOutcome::New).collect()
}

/// The error that kept a file from being read.
enum Unread {
    Open(io::Error),
    Lines(crate::ndjson::NdjsonError),
}

fn name_of(file: &Path) -> String {
    if is_standard_input(file) { "standard input".to_owned() } else { file.display().to_string() }
}

fn is_standard_input(file: &Path) -> bool {
    file == Path::new("-")
}

fn read(file: &Path, progress: Progress) -> Result<Vec<JobLine>, Unread> {
    let watched = |length, from: &mut dyn Read| {
        let bar = progress.bar("Reading", length, Unit::Bytes);
        let lines = read_lines(BufReader::new(bar.wrap_read(from)));
        bar.finish_and_clear();
        lines
    };
    if is_standard_input(file) {
        if stdin().is_terminal() && progress.is_told() {
            eprintln!(
                "awa: reading jobs from the terminal, one JSON object per line; end with Ctrl-D"
            );
        }
        return watched(None, &mut stdin().lock());
    }
    let mut opened = File::open(file).map_err(Unread::Open)?;
    let about = opened.metadata().map_err(Unread::Open)?;
    watched(about.is_file().then_some(about.len()), &mut opened)
}

fn read_lines(source: impl BufRead) -> Result<Vec<JobLine>, Unread> {
    read_jobs(source).map_err(Unread::Lines)
}

/// Splits the lines, in their order, into pieces for one statement each.
fn pieces(lines: Vec<JobLine>) -> Vec<Vec<JobLine>> {
    let mut pieces: Vec<Vec<JobLine>> = Vec::new();
    let mut bytes = 0;
    for line in lines {
        match pieces.last_mut() {
            Some(piece) if piece.len() < PIECE_JOBS && bytes < PIECE_BYTES => {
                bytes += line.bytes();
                piece.push(line);
            }
            Some(_) | None => {
                bytes = line.bytes();
                pieces.push(vec![line]);
            }
        }
    }
    pieces
}

/// Enqueues all pieces, and notifies workers.
async fn send(
    place: &Place,
    client: &Client,
    source: &Source,
    pieces: Vec<Vec<JobLine>>,
    count: usize,
) -> Result<Vec<EnqueueOutcome>, Failed> {
    let queue_of = |line: &JobLine| line.queue.clone().unwrap_or_else(|| source.queue.clone());
    let queues: BTreeSet<QueueName> = pieces.iter().flatten().map(queue_of).collect();
    let bar = place.progress.bar("Enqueuing", Some(count as u64), Unit::Jobs);
    let store =
        async |connection: &mut _| Ok(store(connection, client, source, pieces, &bar).await);
    let done = Connector::from_text(&place.url())?.with(store).await??;
    bar.finish_and_clear();
    for queue in queues {
        // The jobs are committed, so a failure here is only reported.
        if let Err(error) = client.notify_workers(queue.as_str()).await {
            let error = shown_lines(&format!("{error:#}"));
            eprintln!(
                "awa: workers could not be notified of the jobs and will find them by polling: {error}"
            );
        }
    }
    Ok(done)
}

/// Enqueues all pieces in one transaction.
async fn store(
    connection: &mut tokio_postgres::Client,
    client: &Client,
    source: &Source,
    pieces: Vec<Vec<JobLine>>,
    bar: &ProgressBar,
) -> Result<Vec<EnqueueOutcome>, Failed> {
    let largest = pieces.iter().map(|lines| lines.iter().map(JobLine::bytes).sum()).max();
    let transaction = begin(connection, largest.unwrap_or(0)).await?;
    let mut done = Vec::new();
    for lines in pieces {
        let piece = source.piece(lines)?;
        let enqueued = if piece.is_keyed {
            client.enqueue_keyed(piece.jobs).tx(&transaction).await
        } else {
            client.enqueue_many(piece.jobs).tx(&transaction).await.map(all_new)
        };
        done.extend(enqueued.map_err(|error| source.failed(&piece.places, error))?);
        bar.set_position(done.len() as u64);
    }
    bar.set_message("committing");
    commit(transaction).await.map(|()| done)
}

/// Begins a transaction whose statements have up to `largest` bytes of jobs.
pub(super) async fn begin(
    connection: &mut tokio_postgres::Client,
    largest: usize,
) -> Result<tokio_postgres::Transaction<'_>, Failed> {
    let not_begun = |error| awa::Error::postgres("begin", error);
    let transaction = connection.transaction().await.map_err(not_begun)?;
    // If this process freezes, the server releases its unique keys and its slot.
    transaction.batch_execute(&awa::engine::limit_idle_time(largest)).await.map_err(not_begun)?;
    Ok(transaction)
}

pub(super) async fn commit(transaction: tokio_postgres::Transaction<'_>) -> Result<(), Failed> {
    let was_closed = transaction.client().is_closed();
    let Err(error) = transaction.commit().await else { return Ok(()) };
    if was_closed {
        return Err(awa::Error::postgres("commit", error).into());
    }
    let error = awa::Error::of_commit(error);
    if error.is_outcome_unknown() {
        return Err(Failed::other("the jobs may or may not be enqueued", error));
    }
    Err(error.into())
}

/// The source of the jobs, for errors, and the queue of lines that name none.
pub(super) struct Source {
    name: String,
    queue: QueueName,
}

/// Some jobs, with the place of each.
pub(super) struct Piece {
    pub(super) jobs: Vec<Job>,
    pub(super) places: Vec<LinePlace>,
    /// Whether one of them has a unique key.
    is_keyed: bool,
}

/// The parts of a line that an error may be about.
pub(super) struct LinePlace {
    pub(super) line: usize,
    queue: Option<QueueName>,
    shard: Shard,
}

impl Source {
    /// Reads all lines of a file, whose jobs default to `queue`.
    pub(super) fn read(
        place: &Place,
        file: &Path,
        queue: &str,
    ) -> Result<(Self, Vec<JobLine>), Failed> {
        let source = Self { name: name_of(file), queue: QueueName::new(queue)? };
        let lines = read(file, place.progress).map_err(|error| match error {
            Unread::Open(error) => Failed::other(&source.name, error),
            Unread::Lines(error) if error.is_unreadable() => Failed::other(&source.name, error),
            Unread::Lines(error) => Failed::input(format!("{}: {error}", source.name)),
        })?;
        Ok((source, lines))
    }

    pub(super) fn piece(&self, lines: Vec<JobLine>) -> Result<Piece, Failed> {
        let is_keyed = lines.iter().any(|line| line.key.is_some());
        let mut piece = Piece { jobs: Vec::new(), places: Vec::new(), is_keyed };
        for line in lines {
            let (number, queue, shard) = (line.line, line.queue.clone(), line.shard);
            piece.places.push(LinePlace { line: number, queue, shard });
            let job = line.into_job(self.queue.as_str());
            piece.jobs.push(job.map_err(|error| self.at(number, &error.to_string()))?);
        }
        Ok(piece)
    }

    pub(super) fn at(&self, line: usize, what: &str) -> Failed {
        Failed::input(format!("{}: line {line}: {what}; nothing was enqueued", self.name))
    }

    /// The error with the first line that it is about.
    pub(super) fn failed(&self, places: &[LinePlace], error: awa::Error) -> Failed {
        let queue_of = |place: &LinePlace| match &place.queue {
            Some(queue) => queue.as_str().to_owned(),
            None => self.queue.as_str().to_owned(),
        };
        let found = match error.as_user_error() {
            Some(UserError::UnknownQueue { queue }) => {
                places.iter().find(|place| queue_of(place) == *queue)
            }
            Some(UserError::UnknownShard { queue, shard }) => {
                places.iter().find(|p| queue_of(p) == *queue && p.shard.0 == *shard)
            }
            Some(_) | None => None,
        };
        match found {
            Some(LinePlace { line, queue: None, .. }) => {
                self.at(*line, &format!("no \"queue\" is given, and {error}"))
            }
            Some(LinePlace { line, .. }) => self.at(*line, &error.to_string()),
            None => error.into(),
        }
    }
}

impl JobLine {
    pub(super) fn bytes(&self) -> usize {
        self.args.len() + self.metadata.as_ref().map_or(0, String::len)
    }

    /// The job that the line describes, on `queue` if it names none.
    pub(crate) fn into_job(self, queue: &str) -> Result<Job, Failed> {
        use crate::ndjson::Due;
        let queue = self.queue.as_ref().map_or(queue, |q| q.as_str());
        let mut job = Job::from_json(self.kind.as_str(), self.args)
            .queue(queue)
            .priority(self.priority.0.into())
            .shard(self.shard.0.into())
            .max_attempts(self.max_attempts.into());
        job = match self.due {
            Due::Now => job,
            Due::At(at) => job.run_at_instant(at),
            Due::After(delay) => job.run_in(delay),
        };
        if let Some((key, until)) = &self.key {
            job = job.key(key).unique(*until);
        }
        if let Some(deadline) = self.deadline {
            job = job.deadline(deadline);
        }
        for tag in &self.tags {
            job = job.tag(tag);
        }
        if let Some(metadata) = &self.metadata {
            job = job.metadata_json(metadata);
        }
        Ok(job.check()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A piece is bounded in jobs and in bytes; no line is lost or out of order.
    #[test]
    fn lines_are_sent_in_bounded_pieces() {
        let sizes = |text: &str| {
            let pieces = pieces(read_jobs(text.as_bytes()).unwrap());
            let lines: Vec<_> = pieces.iter().flatten().map(|line| line.line).collect();
            assert!(lines.is_sorted(), "{lines:?}");
            pieces.iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(sizes(""), [0; 0]);
        let small = "{\"kind\":\"k\"}\n";
        assert_eq!(sizes(&small.repeat(PIECE_JOBS)), [PIECE_JOBS]);
        assert_eq!(sizes(&small.repeat(PIECE_JOBS + 1)), [PIECE_JOBS, 1]);
        let large = format!("{{\"kind\":\"k\",\"args\":\"{}\"}}\n", "x".repeat(PIECE_BYTES / 4));
        assert_eq!(sizes(&large.repeat(9)), [4, 4, 1]);
    }
}
