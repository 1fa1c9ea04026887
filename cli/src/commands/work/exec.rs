//! Runs a command for one job.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use awa::{Attempt, FailedJob};
use rustix::io::Errno;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::watch;

use super::group::{Family, Group};
use super::results::{self, ResultFile};
use super::shell;
use super::watchdog::Watchdog;
use crate::log;
use crate::options::Work;

/// The exit code by which a command reports that its job failed for good. No program ends so by
/// accident: shells and signals use 126 to 192, systemd 200 to 245, and programs that end with an
/// error's number, or with its negative as FFmpeg does, use all others above 122 but this one,
/// because there is no error 58.
pub(crate) const FOR_GOOD: i32 = 198;
/// Exit codes of a shell that could not run a command: it may not, or there is none.
const NOT_RUN: [i32; 2] = [126, 127];
/// Bytes that are kept of a command's standard error: its end says why the command failed. Less
/// than is kept of an attempt's error, whose end is cut.
const STDERR_BYTES_MAX: usize = awa::engine::limits::ERROR_BYTES_MAX * 3 / 4;
/// Hang-up, interrupt, quit, kill and terminate: somebody ended the command, which says nothing of
/// the job.
const BY_SOMEBODY: [i32; 5] = [1, 2, 3, 9, 15];
/// A shell whose command was ended by signal n exits with 128 + n.
const BY_SIGNAL: i32 = 128;
const SIGNAL_MAX: i32 = 64;

/// Time to read a command's output after it has ended. Less than the half second that a worker
/// gives a handler to return after its deadline.
pub(super) const LAST_WORDS: Duration = Duration::from_millis(200);

/// Pause before starting a command again that this host could not start.
pub(super) const SHORTAGE_PAUSE: Duration = Duration::from_millis(200);

/// A program with a handshake notices its worker's death by the end of its input, and may use this time to cancel its queries.
/// Its jobs restart much later, after the heartbeat timeout.
const ORPHAN_GRACE_S: u32 = 1;

/// The variables with the worker's own credentials.
const CREDENTIALS: [&str; 6] = [
    "DATABASE_URL",
    "AWA_INSTALLATIONS",
    "AWA_DIRECT_URL",
    "PGPASSWORD",
    "PGPASSFILE",
    "PGSERVICEFILE",
];
/// The variables that a worker sets only for some commands. It may itself have been started by such a command.
const OCCASIONAL: [&str; 8] = [
    "AWA_FAILED_JOB_ID",
    "AWA_FAILED_STATE",
    "AWA_FAILED_ERROR",
    "AWA_INSTALLATION",
    "AWA_HANDSHAKE",
    "AWA_PROCESS_PER_TASK",
    "AWA_WORKER_STARTED",
    results::VARIABLE,
];

/// The result of a command.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The job is done.
    Completed,
    /// The job must be tried again, for this reason.
    TryAgain(String),
    /// The job must run again later, and its group or queue may be paused until then.
    Later { again: Again, pauses_group: bool, pauses_queue: bool },
    /// The job must run again without losing an attempt, for this reason.
    Released(&'static str),
    /// The job left its work unfinished because its attempt is stopping.
    Stopped,
    /// The job missed its deadline, as this text describes.
    Overdue(String),
    /// The job must be tried again: a signal from outside ended the command.
    Signalled(String),
    /// The command was not run, for this reason.
    NotRun(String),
    /// The job failed for good, for this reason, which may have a detail for operators.
    Failed(String, Option<String>),
    /// The job did not succeed, but may have had its effect.
    Unknown(Box<Self>),
}

impl Verdict {
    pub(super) fn in_doubt(self) -> Self {
        match self {
            Self::Completed | Self::Unknown(_) => self,
            verdict => Self::Unknown(Box::new(verdict)),
        }
    }

    /// Whether a process that exited in the middle of a job meant to end it: [`FOR_GOOD`] is never an accident.
    pub(super) const fn is_deliberate(&self) -> bool {
        matches!(self, Self::Failed(..))
    }
}

/// When a job runs again.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Again {
    /// After `delay`, as its next attempt.
    Retry { why: String, detail: Option<String>, delay: Delay },
    /// After this time, without losing an attempt.
    Snooze(Duration),
}

/// The delay before a retry. Programs respond to any exception with a backoff, so that says nothing about the attempt's effect.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Delay {
    DefaultBackoff,
    OwnBackoff(Duration),
    /// The program has chosen to retry, which rules out an effect.
    Chosen(Duration),
}

/// Receives whole lines of the commands' output.
pub(super) type Output<'a> = &'a (dyn Fn(&[u8]) + Sync);

/// Starts `sh -c` for one job. It waits for [`hand`], and is killed if it is dropped.
pub(super) fn start(
    program: &Program,
    attempt: &Attempt,
    result: &ResultFile,
    keeps_output: bool,
) -> io::Result<(Child, Group)> {
    let mut command = program.command();
    result.name_in(&mut command);
    if let Some(failed) = attempt.failed_job() {
        command
            .env("AWA_FAILED_JOB_ID", failed.job.0.to_string())
            .env("AWA_FAILED_STATE", state_of(&failed))
            .env("AWA_FAILED_ERROR", failed.error.unwrap_or_default());
    }
    let child = command
        .envs(attempt.client().installation().map(|name| ("AWA_INSTALLATION", name)))
        .env("AWA_JOB_ID", attempt.job().0.to_string())
        .env("AWA_KIND", attempt.kind())
        .env("AWA_ATTEMPT", attempt.number().to_string())
        .stdout(if keeps_output { Stdio::piped() } else { Stdio::null() })
        .spawn()?;
    let group = Group::of(&child, &program.watchdog)?;
    Ok((child, group))
}

pub(super) const fn state_of(failed: &FailedJob) -> &'static str {
    if failed.is_cancelled { "cancelled" } else { "failed" }
}

/// The command that handles jobs.
pub(super) struct Program {
    exec: String,
    keeps_env: bool,
    pub(super) watchdog: Arc<Watchdog>,
}

impl Program {
    pub(super) fn new(options: &Work) -> Self {
        let grace_s = if options.handshake { ORPHAN_GRACE_S } else { 0 };
        Self {
            exec: shell::script(options),
            keeps_env: options.keep_env,
            watchdog: Arc::new(Watchdog::new(grace_s)),
        }
    }

    /// `sh -c`, without its standard output.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new("sh");
        let withheld = CREDENTIALS.iter().filter(|_| !self.keeps_env);
        for name in withheld.chain(&OCCASIONAL) {
            command.env_remove(name);
        }
        command
            .args(["-c", &self.exec])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            // A process group of its own, so that signals to the worker's group (Ctrl-C, a service
            // manager) don't reach it.
            .process_group(0);
        command
    }
}

/// Whether this host has too many open files, processes or pages in use to start another command.
/// That says nothing of the job, and passes when other commands have ended.
pub(super) fn is_shortage(error: &io::Error) -> bool {
    let short = [Errno::MFILE, Errno::NFILE, Errno::AGAIN, Errno::NOMEM];
    Errno::from_io_error(error).is_some_and(|errno| short.contains(&errno))
}

/// Hands one job to the command started for it; `output` gets the command's output. The command gets
/// SIGTERM if the job is cancelled. Dropping the future kills the command.
pub(super) async fn hand(
    mut child: Child,
    group: Group,
    attempt: &Attempt,
    output: Option<Output<'_>>,
) -> Verdict {
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let mut said = Said::default();
    let (exit, has_exited) = watch::channel(false);
    let status = {
        let talk = async {
            tokio::join!(
                feed(stdin, attempt.args()),
                listen(stdout, None, output, has_exited.clone()),
                listen(stderr, Some(&mut said), output, has_exited.clone())
            )
        };
        let ended = terminated_if_cancelled(group.family(), attempt, child.wait());
        tokio::pin!(talk, ended);
        tokio::select! {
            (status, was_terminated) = &mut ended => {
                exit.send_replace(true);
                if was_terminated && status.as_ref().is_ok_and(|status| status.signal().is_some()) {
                    // The signal has ended the shell, but its programs have the grace period too.
                    talk.await;
                } else {
                    drop(group);
                    // Processes that it left behind are killed and hold the pipe open no more. Those
                    // that have left its group as well need not be waited for.
                    let _ = tokio::time::timeout(LAST_WORDS, talk).await;
                }
                status
            }
            _ = &mut talk => ended.await.0,
        }
    };
    match status {
        Ok(status) if status.code() == Some(FOR_GOOD) => verdict(status, &said.text()),
        Ok(status) => verdict(status, &said.text()).in_doubt(),
        Err(error) => {
            Verdict::TryAgain(format!("waiting for the command failed: {error}")).in_doubt()
        }
    }
}

/// Waits for a command's answer or end. If the job is cancelled meanwhile, the command's process groups get SIGTERM;
/// the second value says whether they did.
pub(super) async fn terminated_if_cancelled<T>(
    family: Arc<Family>,
    attempt: &Attempt,
    answer: impl Future<Output = T>,
) -> (T, bool) {
    tokio::pin!(answer);
    tokio::select! {
        biased;
        answer = &mut answer => return (answer, false),
        () = attempt.cancel_requested() => family.terminate(),
    }
    (answer.await, true)
}

/// The verdict of an exit code that a command names, without ending.
pub(super) fn verdict_of(code: i32, said: String) -> Verdict {
    match code {
        0 => Verdict::Completed,
        FOR_GOOD => Verdict::Failed(said, None),
        code if NOT_RUN.contains(&code) => Verdict::NotRun(said),
        _ => Verdict::TryAgain(said),
    }
}

pub(super) fn verdict(status: ExitStatus, said: &str) -> Verdict {
    let ended = || format!("the command ended with {status}: {said}");
    match status.code() {
        Some(0) => Verdict::Completed,
        Some(FOR_GOOD) => Verdict::Failed(ended(), None),
        Some(code) if NOT_RUN.contains(&code) => {
            Verdict::NotRun(format!("the command could not be run ({status}): {said}"))
        }
        Some(_) | None => match fatal_signal(status) {
            Some(signal) if BY_SOMEBODY.contains(&signal) => Verdict::Signalled(ended()),
            Some(_) | None => Verdict::TryAgain(ended()),
        },
    }
}

/// The signal that ended the shell or its command.
fn fatal_signal(status: ExitStatus) -> Option<i32> {
    let reported = status.code().map(|code| code - BY_SIGNAL);
    reported.filter(|signal| (1..=SIGNAL_MAX).contains(signal)).or(status.signal())
}

/// The end of what a command wrote to standard error.
#[derive(Default)]
pub(super) struct Said {
    kept: Vec<u8>,
    is_cut: bool,
    /// Until this text arrives, only the bytes that may begin it are kept.
    awaited: Option<String>,
}

impl Said {
    /// Ignores all output before `marker`, if there is one.
    pub(super) fn starting_at(marker: Option<String>) -> Self {
        Self { awaited: marker, ..Self::default() }
    }

    pub(super) fn add(&mut self, piece: &[u8]) {
        self.kept.extend_from_slice(piece);
        if let Some(marker) = &self.awaited {
            let is_start = |at: &usize| self.kept[*at..].starts_with(marker.as_bytes());
            let Some(start) = (0..self.kept.len()).find(is_start) else {
                self.kept.drain(..self.kept.len().saturating_sub(marker.len()));
                return;
            };
            self.kept.drain(..start);
            self.awaited = None;
        }
        if self.kept.len() > 2 * STDERR_BYTES_MAX {
            self.kept.drain(..self.kept.len() - STDERR_BYTES_MAX);
            self.is_cut = true;
        }
    }

    /// The text, with a note if its beginning is missing.
    pub(super) fn text(&self) -> String {
        if self.awaited.is_some() {
            return String::new();
        }
        // The cut may have split a character.
        let is_first = |byte: &u8| !self.is_cut || byte & 0xc0 != 0x80;
        let first = self.kept.iter().position(is_first).unwrap_or(0);
        let said = String::from_utf8_lossy(&self.kept[first..]);
        let said = said.trim_end();
        let mut from = said.len().saturating_sub(STDERR_BYTES_MAX);
        while !said.is_char_boundary(from) {
            from += 1;
        }
        let is_cut = self.is_cut || from > 0;
        format!("{}{}", if is_cut { "(the beginning is cut) \u{2026}" } else { "" }, &said[from..])
    }
}

/// Lets the [script](shell::script) begin, and sends the args.
async fn feed(stdin: Option<ChildStdin>, args: &str) {
    if let Some(mut stdin) = stdin {
        // A command that doesn't read its args closes the pipe. Its exit code decides then, too.
        let _ = stdin.write_all(format!("\n{args}").as_bytes()).await;
    }
}

/// Reads a stream to its end. `output` gets whole lines, so that those of several commands don't
/// mix. A running command waits for a slow log; what it leaves in the pipe is read at once.
async fn listen(
    stream: Option<impl AsyncRead + Unpin>,
    mut said: Option<&mut Said>,
    output: Option<Output<'_>>,
    mut has_exited: watch::Receiver<bool>,
) {
    let Some(mut stream) = stream else { return };
    let mut lines = Lines::new(output);
    let mut piece = [0; 8 << 10];
    while let Ok(n @ 1..) = stream.read(&mut piece).await {
        if let Some(said) = &mut said {
            said.add(&piece[..n]);
        }
        lines.add(&piece[..n]);
        if output.is_some() {
            tokio::select! {
                () = log::queue::room() => {}
                _ = has_exited.wait_for(|has_exited| *has_exited) => {}
            }
        }
    }
}

/// Passes on whole lines. A line that is too long is passed on in pieces, and an unfinished last
/// line gets a line feed.
pub(super) struct Lines<'a> {
    open: Vec<u8>,
    output: Option<Output<'a>>,
}

impl<'a> Lines<'a> {
    const BYTES_MAX: usize = 64 << 10;

    pub(super) const fn new(output: Option<Output<'a>>) -> Self {
        Self { open: Vec::new(), output }
    }

    pub(super) fn add(&mut self, piece: &[u8]) {
        let Some(output) = self.output else { return };
        self.open.extend_from_slice(piece);
        if let Some(end) = self.open.iter().rposition(|byte| *byte == b'\n') {
            output(&self.open[..=end]);
            self.open.drain(..=end);
        } else if self.open.len() > Self::BYTES_MAX {
            self.end();
        }
    }

    pub(super) fn end(&mut self) {
        if let Some(output) = self.output.filter(|_| !self.open.is_empty()) {
            self.open.push(b'\n');
            output(&self.open);
            self.open.clear();
        }
    }
}

impl Drop for Lines<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(code: i32, said: &str) -> Verdict {
        verdict(ExitStatus::from_raw(code << 8), said)
    }

    #[test]
    fn a_shortage_is_no_missing_program() {
        for (errno, is_short) in [
            (Errno::MFILE, true),
            (Errno::AGAIN, true),
            (Errno::NOENT, false),
            (Errno::ACCESS, false),
        ] {
            assert_eq!(is_shortage(&errno.into()), is_short, "{errno}");
        }
    }

    #[test]
    fn a_marker_hides_earlier_output_wherever_the_pieces_end() {
        let output = b"token=secret\nFatal: crashed\n  in resize\n";
        for length in 1..=output.len() {
            let mut said = Said::starting_at(Some("Fatal:".to_owned()));
            output[..15].chunks(length).for_each(|piece| said.add(piece));
            assert_eq!(said.text(), "");
            output[15..].chunks(length).for_each(|piece| said.add(piece));
            assert_eq!(said.text(), "Fatal: crashed\n  in resize");
        }
    }

    #[test]
    fn the_exit_code_decides() {
        assert_eq!(of(0, "warning"), Verdict::Completed);
        for code in [126, 127] {
            let expected =
                format!("the command could not be run (exit status: {code}): sh: 1: x: not found");
            assert_eq!(of(code, "sh: 1: x: not found"), Verdict::NotRun(expected));
        }
        let ended = |code| format!("the command ended with exit status: {code}: busy");
        for code in [1, 2, 65, 75, 125, 128, 139, 197, 199, 255] {
            assert_eq!(of(code, "busy"), Verdict::TryAgain(ended(code)));
        }
        assert_eq!(of(FOR_GOOD, "busy"), Verdict::Failed(ended(FOR_GOOD), None));
        for signal in [1, 2, 3, 9, 15] {
            let killed = verdict(ExitStatus::from_raw(signal), "");
            let told_by_the_shell = of(128 + signal, "Terminated");
            assert!(matches!(killed, Verdict::Signalled(_)), "{killed:?}");
            assert!(matches!(told_by_the_shell, Verdict::Signalled(_)), "{told_by_the_shell:?}");
        }
        let crashed = verdict(ExitStatus::from_raw(11), "");
        assert!(matches!(&crashed, Verdict::TryAgain(why) if why.contains("signal: 11")));
    }

    #[test]
    fn the_end_of_what_it_said_is_what_is_kept_and_the_cut_is_marked() {
        for (pieces, is_cut) in [(1, false), (3_000, false), (6_000, true), (20_001, true)] {
            let mut said = Said::default();
            for _ in 0..pieces {
                said.add("\u{e9}".as_bytes());
            }
            said.add(b"REASON\n");
            let text = said.text();
            assert!(text.ends_with("\u{e9}REASON"), "{text}");
            assert_eq!(
                text.starts_with("(the beginning is cut) \u{2026}\u{e9}"),
                is_cut,
                "{pieces}"
            );
            assert!(text.len() < awa::engine::limits::ERROR_BYTES_MAX, "{}", text.len());
        }
    }

    #[test]
    fn lines_are_passed_on_whole() {
        let passed = std::sync::Mutex::new(Vec::new());
        let output = |text: &[u8]| passed.lock().unwrap().push(text.len());
        let mut lines = Lines { open: Vec::new(), output: Some(&output) };
        for piece in ["on", "e\ntwo\nth", "ree"] {
            lines.add(piece.as_bytes());
        }
        assert_eq!(*passed.lock().unwrap(), [8]);
        lines.add(&[b'x'; Lines::BYTES_MAX]);
        lines.add(b"last");
        drop(lines);
        assert_eq!(*passed.lock().unwrap(), [8, Lines::BYTES_MAX + 6, 5]);
    }
}
