//! The protocol with one reused process.
//!
//! A process responds either on its response descriptor or on standard output. Anything that it
//! writes to the descriptor before its first response selects the descriptor. Output from before it
//! reads its first job is never a response, so a process that selects the descriptor first can print
//! anything at any time.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::process::ExitStatus;
use std::sync::Mutex;
use std::time::Duration;

use awa::Attempt;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::Pid;
use serde_json::json;
use tokio::process::Child;

use super::pipes::{Input, Stream};
use super::response::Response;
use crate::commands::work::exec::{self, Group, LAST_WORDS, Lines, Output, Said, Verdict};
use crate::commands::work::results::ResultFile;

/// How long to wait for the exit code of a process that closed its channel without responding.
const EXIT_WITHIN: Duration = Duration::from_secs(5);

/// Held while a response descriptor is inheritable, so that only its own process inherits it.
static STARTING: Mutex<()> = Mutex::new(());

/// A running command. Dropping it kills its process group.
pub(super) struct Process {
    group: Group,
    child: Child,
    /// `None` once the process was told to exit.
    input: Option<Input>,
    descriptor: Stream,
    stdout: Stream,
    stderr: Stream,
    channel: Channel,
    jobs_run: u64,
    /// Last, so that it is removed after the process was killed.
    result: ResultFile,
}

/// Where a process responds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Channel {
    Undecided,
    Descriptor,
    Stdout,
}

/// How a job ended, and whether its process can take another.
pub(super) enum Ending {
    Responded(Verdict),
    /// The process exited or violated the protocol.
    Broken(Verdict),
    /// The process ran earlier jobs and exited without reading this one, so another can run it.
    ExitedWhileIdle(Verdict),
}

/// Why there is no response.
enum NoResponse {
    /// The process exited or closed its channel.
    Closed,
    Invalid(String),
}

impl From<io::Error> for NoResponse {
    fn from(error: io::Error) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// The output of a process during one job.
struct Log<'a> {
    stdout: Lines<'a>,
    stderr: Lines<'a>,
    said: Said,
}

impl<'a> Log<'a> {
    fn new(output: Option<Output<'a>>) -> Self {
        Self { stdout: Lines::new(output), stderr: Lines::new(output), said: Said::default() }
    }

    fn add_stderr(&mut self, piece: &[u8]) {
        self.said.add(piece);
        self.stderr.add(piece);
    }
}

impl Process {
    pub(super) fn start(exec: &str, result: ResultFile) -> io::Result<Self> {
        let _starting = super::lock(&STARTING);
        let (input, its_stdin) = Input::new()?;
        let (stdout, its_stdout) = Stream::new()?;
        let (stderr, its_stderr) = Stream::new()?;
        let (descriptor, its_descriptor) = Stream::new()?;
        let its_descriptor = File::from(OwnedFd::from(its_descriptor));
        fcntl_setfd(&its_descriptor, FdFlags::empty())?;
        let child = exec::command(exec, &result)
            .env("AWA_RESPONSE_FD", its_descriptor.as_raw_fd().to_string())
            .env("AWA_RESPONSE_INODE", its_descriptor.metadata()?.ino().to_string())
            .stdin(its_stdin)
            .stdout(its_stdout)
            .stderr(its_stderr)
            .spawn()?;
        let group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
        let (input, channel) = (Some(input), Channel::Undecided);
        Ok(Self { group, child, input, descriptor, stdout, stderr, channel, jobs_run: 0, result })
    }

    pub(super) const fn group(&self) -> Option<Pid> {
        self.group.0
    }

    pub(super) const fn jobs_run(&self) -> u64 {
        self.jobs_run
    }

    /// Sends a job and waits for its outcome.
    pub(super) async fn run(&mut self, attempt: &Attempt, output: Option<Output<'_>>) -> Ending {
        let (mut log, mut sent) = (Log::new(output), 0);
        let (why, limit) = match self.exchange(attempt, &mut sent, &mut log).await {
            Ok(response) => {
                self.jobs_run += 1;
                return Ending::Responded(
                    self.result.collect(attempt, response.verdict(&log.said)),
                );
            }
            Err(NoResponse::Closed) => ("it exited or closed its output".to_owned(), EXIT_WITHIN),
            Err(NoResponse::Invalid(why)) => (why, LAST_WORDS),
        };
        let status = tokio::time::timeout(limit, self.wait(&mut log)).await;
        let status = status.ok().and_then(Result::ok);
        let verdict = match status {
            Some(status) if !status.success() => exec::verdict(status, &log.said.text()),
            Some(_) | None => Verdict::TryAgain(format!(
                "the command gave no answer that can be read ({why}): {}",
                log.said.text()
            )),
        };
        if status.is_some() && self.jobs_run > 0 && matches!(self.is_unread(sent), Ok(true)) {
            Ending::ExitedWhileIdle(verdict)
        } else {
            Ending::Broken(verdict)
        }
    }

    /// Closes the process's input and passes its output on until it exits.
    pub(super) async fn close(mut self, output: Option<Output<'_>>) {
        self.input = None;
        match self.wait(&mut Log::new(output)).await {
            Ok(status) if status.success() => {}
            Ok(status) => tracing::warn!("an idle command ended with {status}"),
            Err(error) => tracing::warn!("waiting for an idle command failed: {error}"),
        }
    }

    /// Writes the job, counting its bytes in `sent`, and reads until there is a response.
    async fn exchange(
        &mut self,
        attempt: &Attempt,
        sent: &mut usize,
        log: &mut Log<'_>,
    ) -> Result<Response, NoResponse> {
        let (job, kind, number) = (attempt.job().0, json!(attempt.kind()), attempt.number());
        let args = attempt.args();
        let hook = attempt.failed_job().map_or_else(String::new, |failed| {
            let (job, state) = (failed.job.0, exec::state_of(&failed));
            format!(
                "\"failed_job\":{},",
                json!({ "job": job, "state": state, "error": failed.error })
            )
        });
        let named = |name| format!("\"installation\":{},", json!(name));
        let installation = attempt.client().installation().map_or_else(String::new, named);
        let line = format!(
            "{{\"job\":{job},{installation}\"kind\":{kind},\"attempt\":{number},{hook}\"args\":{args}}}\n"
        );
        let (mut response, mut has_exited) = (None, false);
        loop {
            let unsent = &line.as_bytes()[*sent..];
            let input = self.input.as_mut().ok_or(NoResponse::Closed)?;
            tokio::select! {
                written = input.write(unsent), if !unsent.is_empty() => *sent += written?,
                read = self.descriptor.read() => read?,
                read = self.stdout.read() => read?,
                read = self.stderr.read() => read?,
                status = self.child.wait() => {
                    status?;
                    has_exited = true;
                    // Its children may hold the pipes open.
                    self.descriptor.close()?;
                    self.stdout.close()?;
                }
            }
            log.add_stderr(&self.stderr.take());
            if response.is_none() {
                response = self.find_response(job, *sent, log)?;
            }
            if let Some(response) = response.take_if(|_| has_exited || *sent == line.len()) {
                self.stderr.catch_up()?;
                log.add_stderr(&self.stderr.take());
                if self.channel == Channel::Descriptor {
                    self.stdout.catch_up()?;
                    log.stdout.add(&self.stdout.take());
                }
                return Ok(response);
            }
        }
    }

    /// Takes a response from the buffers, if one is complete.
    fn find_response(
        &mut self,
        job: i64,
        sent: usize,
        log: &mut Log<'_>,
    ) -> Result<Option<Response>, NoResponse> {
        if self.channel == Channel::Undecided {
            // In this order: a process that has read its job has already selected the descriptor.
            let is_starting = self.is_unread(sent)?;
            self.descriptor.catch_up()?;
            if !self.descriptor.is_empty() {
                self.channel = Channel::Descriptor;
            } else if is_starting {
                log.stdout.add(&self.stdout.take());
            }
        }
        let is_closed = match self.channel {
            Channel::Descriptor => {
                log.stdout.add(&self.stdout.take());
                let mut lines = std::iter::from_fn(|| self.descriptor.take_line());
                if let Some(line) = lines.find(|line| !line.trim_ascii().is_empty()) {
                    let response = Response::parse(&line).and_then(|found| found.naming(job));
                    return response.map(Some).map_err(NoResponse::Invalid);
                }
                self.descriptor.is_closed()
            }
            Channel::Undecided | Channel::Stdout => {
                self.descriptor.take();
                if let Some(line) = self.stdout.take_line() {
                    self.channel = Channel::Stdout;
                    return Response::parse(&line).map(Some).map_err(NoResponse::Invalid);
                }
                self.stdout.is_closed()
                    && (self.channel == Channel::Stdout || self.descriptor.is_closed())
            }
        };
        if is_closed { Err(NoResponse::Closed) } else { Ok(None) }
    }

    /// Whether the process has read none of the current job, of which `sent` bytes were written.
    fn is_unread(&self, sent: usize) -> io::Result<bool> {
        self.input.as_ref().map_or(Ok(false), |input| input.is_unread(sent))
    }

    /// Logs the process's output until it exits.
    async fn wait(&mut self, log: &mut Log<'_>) -> io::Result<ExitStatus> {
        loop {
            let status = tokio::select! {
                read = self.stdout.read() => read.map(|()| None)?,
                read = self.stderr.read() => read.map(|()| None)?,
                status = self.child.wait() => {
                    self.stdout.close()?;
                    self.stderr.close()?;
                    Some(status?)
                }
            };
            log.stdout.add(&self.stdout.take());
            log.add_stderr(&self.stderr.take());
            if let Some(status) = status {
                return Ok(status);
            }
        }
    }
}
