//! Turns the input into chunks of jobs, and errors into messages that point into the input.

use std::collections::BTreeSet;
use std::io::{Cursor, IsTerminal as _, Read, stdin};
use std::path::Path;

use awa::engine::limits::{ENQUEUE_BYTES_MAX, ENQUEUE_ROWS_MAX};
use awa::engine::{Field, JobKey, Shard, json};
use awa::{Job, Kind, QueueName, Until, UserError};
use encoding_rs::Encoding;

use super::replay::{self, Origin};
use super::{CHUNK_BYTES, CHUNK_JOBS};
use crate::commands::Invocation;
use crate::draw::shown_lines;
use crate::input::{ArgsOnly, Due, ENCODING_ADVICE, Flaw, InputError, JobLine, JobReader};
use crate::options::format::Format;
use crate::options::workflows::Input;
use crate::output::Failed;
use crate::progress::Unit;

const FORMATS: &str = "The supported formats are JSON and CSV";

/// The input's name, for errors, and the defaults of its jobs.
pub(crate) struct Source {
    pub(super) name: String,
    pub(super) queue: QueueName,
    encoding: Option<&'static Encoding>,
    args: Option<ArgsOnly>,
    is_quiet: bool,
}

/// Some jobs, with the place of each.
#[derive(Default)]
pub(crate) struct Chunk {
    pub(crate) jobs: Vec<Job>,
    pub(crate) places: Vec<LinePlace>,
    /// The size of the largest job.
    pub(crate) largest: usize,
    pub(super) bytes: usize,
    pub(crate) keys: Vec<(JobKey, Until)>,
}

/// The parts of a line that an error may be about.
pub(crate) struct LinePlace {
    pub(crate) line: usize,
    queue: Option<QueueName>,
    shard: Shard,
}

impl Source {
    pub(super) fn open(invocation: &Invocation, input: &Input) -> Result<(Self, Origin), Failed> {
        let is_stdin = input.file == Path::new("-");
        if input.format.format == Some(Format::Json) && input.format.describes_csv() {
            return Err(
                Failed::input("CSV options cannot be combined with --format json").with_code(2)
            );
        }
        let ending = input.file.extension().unwrap_or_default();
        let is_named_csv = ["csv", "tsv"].iter().any(|csv| ending.eq_ignore_ascii_case(csv));
        let kind = input.kind.as_deref().map(Kind::new).transpose()?;
        let source = Self {
            is_quiet: !invocation.progress.is_told(),
            name: if is_stdin { "standard input".into() } else { input.file.display().to_string() },
            queue: QueueName::new(&input.queue)?,
            encoding: input.format.encoding,
            args: kind.map(|kind| ArgsOnly { kind, options: input.format.clone(), is_named_csv }),
        };
        if let Some(args) = &input.args {
            json::check_field(Field::Args, args)?;
            // In an array, args that are an array themselves stay one job.
            let text = Cursor::new(format!("[{args}]"));
            return Ok((Self { name: "--args".into(), ..source }, Origin::Stream(Box::new(text))));
        }
        if is_stdin && stdin().is_terminal() && invocation.progress.is_told() {
            eprintln!("awa: reading jobs from the terminal; end with Ctrl-D");
        }
        let origin = replay::open(&input.file).map_err(|e| Failed::other(&source.name, e))?;
        Ok((source, origin))
    }

    /// Reads the whole input into memory. The caller adds a hook of `hook_bytes` to each job.
    pub(crate) fn read(
        invocation: &Invocation,
        input: &Input,
        hook_bytes: usize,
    ) -> Result<(Self, Chunk), Failed> {
        let (source, mut origin) = Self::open(invocation, input)?;
        let bar = invocation.progress.bar("Reading", origin.length(), Unit::Bytes);
        let (mut reader, mut all) =
            (source.first_reader(bar.wrap_read(origin.reader()))?, Chunk::default());
        while source.read_into(&mut reader, &mut all)? {
            source.check_held(&all, hook_bytes)?;
        }
        bar.finish_and_clear();
        Ok((source, all))
    }

    fn check_held(&self, all: &Chunk, hook_bytes: usize) -> Result<(), Failed> {
        let excess = if all.jobs.len() > ENQUEUE_ROWS_MAX {
            format!("{ENQUEUE_ROWS_MAX} jobs")
        } else if all.bytes + all.jobs.len() * hook_bytes > ENQUEUE_BYTES_MAX {
            format!("{ENQUEUE_BYTES_MAX} bytes of jobs")
        } else {
            return Ok(());
        };
        let line = all.places.last().map_or(1, |place| place.line);
        Err(self.at(line, &format!("this command takes at most {excess}")))
    }

    pub(super) fn reader<'a>(&self, bytes: impl Read + 'a) -> Result<JobReader<'a>, Failed> {
        JobReader::new(bytes, self.encoding, self.args.as_ref())
            .map_err(|error| self.invalid(&error))
    }

    /// Like [`Source::reader`], and prints what it had to guess.
    pub(super) fn first_reader<'a>(&self, bytes: impl Read + 'a) -> Result<JobReader<'a>, Failed> {
        let reader = self.reader(bytes)?;
        if let Some(note) =
            reader.note.clone().or_else(|| reader.header().filter(|_| !self.is_quiet))
        {
            eprintln!("awa: {}", shown_lines(&format!("{}: {note}", self.name)));
        }
        Ok(reader)
    }

    /// Reads the jobs for one statement, or `None` at the end of the input.
    pub(super) fn next_chunk(&self, reader: &mut JobReader<'_>) -> Result<Option<Chunk>, Failed> {
        let mut chunk = Chunk::default();
        while chunk.jobs.len() < CHUNK_JOBS
            && chunk.bytes < CHUNK_BYTES
            && self.read_into(reader, &mut chunk)?
        {}
        Ok(Some(chunk).filter(|chunk| !chunk.jobs.is_empty()))
    }

    /// Adds the next job to `chunk`. Returns `false` at the end of the input.
    fn read_into(&self, reader: &mut JobReader<'_>, chunk: &mut Chunk) -> Result<bool, Failed> {
        let Some(line) = reader.next_job().map_err(|error| self.invalid(&error))? else {
            return Ok(false);
        };
        let (number, queue, shard, bytes) =
            (line.line, line.queue.clone(), line.shard, line.bytes());
        chunk.places.push(LinePlace { line: number, queue, shard });
        chunk.keys.extend(
            line.key.as_ref().map(|(key, until)| (awa::key_digest(&line.kind, key), *until)),
        );
        (chunk.bytes, chunk.largest) = (chunk.bytes + bytes, chunk.largest.max(bytes));
        let job = line.into_job(self.queue.as_str());
        chunk.jobs.push(job.map_err(|error| self.at(number, &error.to_string()))?);
        Ok(true)
    }

    pub(super) fn invalid(&self, error: &InputError) -> Failed {
        let failed = Failed::input(format!("{}: {error}", self.name));
        match error.flaw {
            Flaw::Unreadable(_) => Failed::other(&self.name, error),
            Flaw::UnknownKey(_) | Flaw::MissingKey(_) => {
                failed.with("If the input has only the jobs' args, pass --kind")
            }
            Flaw::OtherFormat if self.args.is_none() => {
                failed.with(FORMATS).with("To make each row of CSV the args of a job, pass --kind")
            }
            Flaw::OtherFormat => {
                failed.with(FORMATS).with("For CSV with a header, pass --format csv")
            }
            Flaw::Malformed(_) => failed.with(FORMATS).with(ENCODING_ADVICE),
            _ => failed,
        }
    }

    /// The queues of these jobs.
    pub(super) fn queues(&self, places: &[LinePlace]) -> BTreeSet<QueueName> {
        let named: BTreeSet<_> =
            places.iter().map(|place| place.queue.as_ref().unwrap_or(&self.queue)).collect();
        named.into_iter().cloned().collect()
    }

    pub(crate) fn at(&self, line: usize, what: &str) -> Failed {
        Failed::input(format!("{}: line {line}: {what}; nothing was enqueued", self.name))
    }

    /// The error with the first line that it is about.
    pub(crate) fn failed(&self, places: &[LinePlace], error: awa::Error) -> Failed {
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
            Some(LinePlace { line, queue: None, .. }) if self.args.is_none() => {
                self.at(*line, &format!("no \"queue\" is given, and {error}")).caused_by(&error)
            }
            Some(LinePlace { line, .. }) => self.at(*line, &error.to_string()).caused_by(&error),
            None => error.into(),
        }
    }
}

impl JobLine {
    /// Roughly the memory that the job takes, apart from its short fields.
    fn bytes(&self) -> usize {
        let tags: usize = self.tags.iter().map(|tag| size_of::<String>() + tag.len()).sum();
        tags + self.args.len() + self.metadata.as_ref().map_or(0, String::len)
    }

    /// The job that the line describes, on `queue` if it names none.
    pub(crate) fn into_job(self, queue: &str) -> Result<Job, Failed> {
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
        if let Some(span) = self.expires_in {
            job = job.expires_in(span);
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

    #[test]
    fn chunks_are_bounded_in_jobs_and_in_bytes() {
        let source = Source {
            name: String::new(),
            queue: QueueName::new("q").unwrap(),
            encoding: None,
            args: None,
            is_quiet: true,
        };
        let sizes = |text: &str| {
            let mut reader = source.reader(text.as_bytes()).unwrap();
            let chunks: Vec<_> =
                std::iter::from_fn(|| source.next_chunk(&mut reader).unwrap()).collect();
            let lines = chunks.iter().flat_map(|chunk| &chunk.places).map(|place| place.line);
            assert!(lines.eq(1..=text.lines().count()));
            chunks.iter().map(|chunk| chunk.jobs.len()).collect::<Vec<_>>()
        };
        assert_eq!(sizes(""), [0; 0]);
        let small = "{\"kind\":\"k\"}\n";
        assert_eq!(sizes(&small.repeat(CHUNK_JOBS)), [CHUNK_JOBS]);
        assert_eq!(sizes(&small.repeat(CHUNK_JOBS + 1)), [CHUNK_JOBS, 1]);
        let large = format!("{{\"kind\":\"k\",\"args\":\"{}\"}}\n", "x".repeat(CHUNK_BYTES / 4));
        assert_eq!(sizes(&large.repeat(9)), [4, 4, 1]);
    }
}
