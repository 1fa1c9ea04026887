//! The protocol with one reused process.
//!
//! A process responds either on its response descriptor or on standard output. Anything that it
//! writes to the descriptor before its first response selects the descriptor. Output from before it
//! reads its first job is never a response, so a process that selects the descriptor first can print
//! anything at any time.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use awa::Attempt;

use super::child::{Child, Log, job_line};
use super::pipes::LineTooLong;
use super::response::Response;
use crate::commands::work::exec::{self, LAST_WORDS, Output, Program, Verdict};
use crate::commands::work::group::Family;
use crate::commands::work::results::ResultFile;

/// How long to wait for the exit code of a process that closed its channel without responding.
const EXIT_WITHIN: Duration = Duration::from_secs(5);

/// A command that runs one job at a time. Dropping it kills its process group.
pub(super) struct Process {
    child: Child,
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
pub(super) enum SoleJobEnd {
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
    LineTooLong,
}

impl From<io::Error> for NoResponse {
    fn from(error: io::Error) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<LineTooLong> for NoResponse {
    fn from(_: LineTooLong) -> Self {
        Self::LineTooLong
    }
}

impl Process {
    pub(super) fn start(program: &Program, result: ResultFile) -> io::Result<Self> {
        let mut command = program.command();
        result.name_in(&mut command);
        Ok(Self {
            child: Child::start(program, command)?,
            channel: Channel::Undecided,
            jobs_run: 0,
            result,
        })
    }

    pub(super) fn family(&self) -> Arc<Family> {
        self.child.group.family()
    }

    pub(super) const fn jobs_run(&self) -> u64 {
        self.jobs_run
    }

    /// Sends a job and waits for its outcome.
    pub(super) async fn run(
        &mut self,
        attempt: &Attempt,
        output: Option<Output<'_>>,
    ) -> SoleJobEnd {
        let (mut log, mut sent) = (Log::new(output), 0);
        let (why, limit) = match self.exchange(attempt, &mut sent, &mut log).await {
            Ok(response) => {
                self.jobs_run += 1;
                return SoleJobEnd::Responded(
                    self.result.collect(attempt, response.verdict(&log.said)),
                );
            }
            Err(NoResponse::Closed) => ("it exited or closed its output".to_owned(), EXIT_WITHIN),
            Err(NoResponse::Invalid(why)) => (why, LAST_WORDS),
            // A line from before the process has read the job is not that job's response.
            Err(NoResponse::LineTooLong) if matches!(self.child.is_unread(sent), Ok(true)) => {
                (format!("it sent {LineTooLong}"), LAST_WORDS)
            }
            Err(NoResponse::LineTooLong) => return SoleJobEnd::Broken(LineTooLong::verdict()),
        };
        let status = tokio::time::timeout(limit, self.child.wait(&mut log)).await;
        let status = status.ok().and_then(Result::ok);
        let verdict = match status {
            Some(status) if !status.success() => exec::verdict(status, &log.said.text()),
            Some(_) | None => {
                let said = log.said.text();
                let colon = if said.is_empty() { "" } else { ": " };
                Verdict::TryAgain(format!(
                    "the command gave no answer that can be read ({why}){colon}{said}"
                ))
            }
        };
        let is_unread = status.is_some() && matches!(self.child.is_unread(sent), Ok(true));
        if is_unread && self.jobs_run > 0 {
            SoleJobEnd::ExitedWhileIdle(verdict)
        } else if is_unread || verdict.is_deliberate() {
            SoleJobEnd::Broken(verdict)
        } else {
            SoleJobEnd::Broken(verdict.in_doubt())
        }
    }

    /// Closes the process's input and passes its output on until it exits.
    pub(super) async fn close(self, output: Option<Output<'_>>, grace: Duration) {
        self.child.close(&mut Log::new(output), grace).await;
    }

    /// Writes the job, counting its bytes in `sent`, and reads until there is a response.
    async fn exchange(
        &mut self,
        attempt: &Attempt,
        sent: &mut usize,
        log: &mut Log<'_>,
    ) -> Result<Response, NoResponse> {
        let (job, line) = (attempt.job().0, job_line(attempt, ""));
        let (mut response, mut has_exited) = (None, false);
        loop {
            let unsent = &line.as_bytes()[*sent..];
            let input = self.child.input.as_mut().ok_or(NoResponse::Closed)?;
            tokio::select! {
                written = input.write(unsent), if !unsent.is_empty() => *sent += written?,
                read = self.child.descriptor.read() => read?,
                read = self.child.stdout.read_output() => read?,
                read = self.child.stderr.read_output() => read?,
                status = self.child.process.wait() => {
                    status?;
                    has_exited = true;
                    // Its children may hold the pipes open.
                    self.child.descriptor.close()?;
                    self.child.stdout.close()?;
                }
            }
            log.add_stderr(&self.child.stderr.take());
            if response.is_none() {
                response = self.find_response(job, *sent, log)?;
            }
            if let Some(response) = response.take_if(|_| has_exited || *sent == line.len()) {
                self.child.stderr.catch_up()?;
                log.add_stderr(&self.child.stderr.take());
                if self.channel == Channel::Descriptor {
                    self.child.stdout.catch_up()?;
                    log.stdout.add(&self.child.stdout.take());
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
            let is_starting = self.child.is_unread(sent)?;
            self.child.descriptor.catch_up()?;
            if !self.child.descriptor.is_empty() {
                self.channel = Channel::Descriptor;
            } else if is_starting {
                log.stdout.add(&self.child.stdout.take());
            }
        }
        let is_closed = match self.channel {
            Channel::Descriptor => {
                log.stdout.add(&self.child.stdout.take());
                while let Some(line) = self.child.descriptor.take_line()? {
                    if !line.trim_ascii().is_empty() {
                        let response = Response::parse(&line).and_then(|found| found.naming(job));
                        return response.map(Some).map_err(NoResponse::Invalid);
                    }
                }
                self.child.descriptor.is_closed()
            }
            Channel::Undecided | Channel::Stdout => {
                self.child.descriptor.take();
                if let Some(line) = self.child.stdout.take_line()? {
                    self.channel = Channel::Stdout;
                    return Response::parse(&line).map(Some).map_err(NoResponse::Invalid);
                }
                self.child.stdout.is_closed()
                    && (self.channel == Channel::Stdout || self.child.descriptor.is_closed())
            }
        };
        if is_closed { Err(NoResponse::Closed) } else { Ok(None) }
    }
}
