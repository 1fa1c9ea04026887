//! A process that takes many jobs, and the pipes to it.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::process::ExitStatus;
use std::sync::Mutex;
use std::time::Duration;

use awa::Attempt;
use rustix::io::{FdFlags, fcntl_setfd};
use serde_json::json;
use tokio::process::Command;

use super::pipes::{Input, Stream};
use crate::commands::work::exec::{self, Lines, Output, Program, Said};
use crate::commands::work::group::Group;

/// Held while a response descriptor is inheritable, so that only its own process inherits it.
static STARTING: Mutex<()> = Mutex::new(());

/// A running command. Dropping it kills its process group.
pub(super) struct Child {
    pub(super) group: Group,
    pub(super) process: tokio::process::Child,
    /// `None` once the process was told to exit.
    pub(super) input: Option<Input>,
    pub(super) descriptor: Stream,
    pub(super) stdout: Stream,
    pub(super) stderr: Stream,
}

/// A process's output, on its way to `output`.
pub(super) struct Log<'a> {
    pub(super) stdout: Lines<'a>,
    stderr: Lines<'a>,
    pub(super) said: Said,
}

impl<'a> Log<'a> {
    pub(super) fn new(output: Option<Output<'a>>) -> Self {
        Self { stdout: Lines::new(output), stderr: Lines::new(output), said: Said::default() }
    }

    pub(super) fn add_stderr(&mut self, piece: &[u8]) {
        self.said.add(piece);
        self.stderr.add(piece);
    }

    /// Passes on unfinished lines.
    pub(super) fn end_lines(&mut self) {
        self.stdout.end();
        self.stderr.end();
    }
}

impl Child {
    pub(super) fn start(program: &Program, mut command: Command) -> io::Result<Self> {
        let _starting = super::lock(&STARTING);
        let (input, its_stdin) = Input::new()?;
        let (stdout, its_stdout) = Stream::new()?;
        let (stderr, its_stderr) = Stream::new()?;
        let (descriptor, its_descriptor) = Stream::new()?;
        let its_descriptor = File::from(OwnedFd::from(its_descriptor));
        fcntl_setfd(&its_descriptor, FdFlags::empty())?;
        let process = command
            .env("AWA_RESPONSE_FD", its_descriptor.as_raw_fd().to_string())
            .env("AWA_RESPONSE_INODE", its_descriptor.metadata()?.ino().to_string())
            .stdin(its_stdin)
            .stdout(its_stdout)
            .stderr(its_stderr)
            .spawn()?;
        // A watchdog that starts now must not inherit it.
        drop(its_descriptor);
        let group = Group::of(&process, &program.watchdog)?;
        Ok(Self { group, process, input: Some(input), descriptor, stdout, stderr })
    }

    /// Whether the process has read none of the last `sent` bytes that were written.
    pub(super) fn is_unread(&self, sent: usize) -> io::Result<bool> {
        self.input.as_ref().map_or(Ok(false), |input| input.is_unread(sent))
    }

    /// Closes the process's input and logs its output until it exits. It is killed after `grace`.
    pub(super) async fn close(mut self, log: &mut Log<'_>, grace: Duration) {
        self.input = None;
        match tokio::time::timeout(grace, self.wait(log)).await {
            Ok(Ok(status)) if status.success() => {}
            Ok(Ok(status)) => tracing::warn!("an idle command ended with {status}"),
            Ok(Err(error)) => tracing::warn!("waiting for an idle command failed: {error}"),
            Err(_) => tracing::warn!("killed a command that did not exit at the end of its input"),
        }
    }

    /// Logs the process's output until it exits.
    pub(super) async fn wait(&mut self, log: &mut Log<'_>) -> io::Result<ExitStatus> {
        loop {
            let status = tokio::select! {
                read = self.stdout.read_output() => read.map(|()| None)?,
                read = self.stderr.read_output() => read.map(|()| None)?,
                status = self.process.wait() => {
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

/// The line that describes a job. `more` holds further members, each followed by a comma.
pub(super) fn job_line(attempt: &Attempt, more: &str) -> String {
    let (job, kind, number) = (attempt.job().0, json!(attempt.kind()), attempt.number());
    let args = attempt.args();
    let hook = attempt.failed_job().map_or_else(String::new, |failed| {
        let (job, state) = (failed.job.0, exec::state_of(&failed));
        format!("\"failed_job\":{},", json!({ "job": job, "state": state, "error": failed.error }))
    });
    let named = |name| format!("\"installation\":{},", json!(name));
    let installation = attempt.client().installation().map_or_else(String::new, named);
    format!(
        "{{{more}\"job\":{job},{installation}\"kind\":{kind},\"attempt\":{number},{hook}\"args\":{args}}}\n"
    )
}
