//! Runs the worker under an init process, which reaps zombies in a container.
//!
//! A process whose parent has ended is inherited by the first process of its PID namespace, or by
//! the nearest "subreaper" above it, and stays as a zombie until that process reaps it. A worker
//! that reaped all ended processes would take away the exit codes of its own commands. So the
//! worker runs as a child of a process that only reaps, passes signals on, and ends as the worker
//! does.

use std::io;
use std::process::{Command, ExitCode};
use std::task::Poll;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, wait};
use tokio::signal::unix::{Signal as Listener, SignalKind, signal};

/// Signals that are passed on to the worker: those that stop it, or would end it.
const PASSED_ON: [(SignalKind, Signal); 4] = [
    (SignalKind::terminate(), Signal::TERM),
    (SignalKind::interrupt(), Signal::INT),
    (SignalKind::hangup(), Signal::HUP),
    (SignalKind::quit(), Signal::QUIT),
];

/// Whether this process inherits orphaned processes.
pub(crate) fn inherits_orphans() -> bool {
    getpid().is_init() || is_subreaper()
}

#[cfg(target_os = "linux")]
fn is_subreaper() -> bool {
    matches!(rustix::process::child_subreaper(), Ok(Some(_)))
}

#[cfg(not(target_os = "linux"))]
fn is_subreaper() -> bool {
    false
}

/// Runs this same command as a child, and reaps until it has ended. `None`: the child could not be
/// started, and this process must do the work itself.
pub(crate) fn run() -> Option<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(reap_until_the_worker_ends())) {
        Ok(code) => Some(code),
        Err(error) => {
            eprintln!("awa: orphaned processes are not reaped: {error}");
            None
        }
    }
}

async fn reap_until_the_worker_ends() -> io::Result<ExitCode> {
    // Listen before there is a child, so that no signal is missed.
    let mut ended = signal(SignalKind::child())?;
    let mut told = listen()?;
    let worker = start_worker()?;
    loop {
        if let Some(status) = reap(worker) {
            return Ok(exit_code(status));
        }
        tokio::select! {
            _ = ended.recv() => {}
            passed_on = next(&mut told) => {
                if let Err(error) = kill_process(worker, passed_on) {
                    eprintln!("awa: a signal could not be passed on to the worker: {error}");
                }
            }
        }
    }
}

/// Starts the worker in a process group of its own: otherwise a terminal's Ctrl-C would reach it
/// twice, as a signal to hurry.
#[allow(clippy::zombie_processes, reason = "`reap` waits for it, with all others")]
fn start_worker() -> io::Result<Pid> {
    use std::os::unix::process::CommandExt as _;
    let mut command = Command::new(std::env::current_exe()?);
    let worker = command.args(std::env::args_os().skip(1)).process_group(0).spawn()?;
    Pid::from_raw(worker.id().cast_signed()).ok_or_else(|| io::Error::other("a process without id"))
}

/// Listens for the signals that are forwarded to a child.
pub(crate) fn listen() -> io::Result<Vec<(Listener, Signal)>> {
    PASSED_ON.into_iter().map(|(kind, passed_on)| Ok((signal(kind)?, passed_on))).collect()
}

/// The next signal that is to be passed on.
pub(crate) async fn next(told: &mut [(Listener, Signal)]) -> Signal {
    std::future::poll_fn(|context| {
        for (listener, signal) in told.iter_mut() {
            if listener.poll_recv(context).is_ready() {
                return Poll::Ready(*signal);
            }
        }
        Poll::Pending
    })
    .await
}

/// Reaps all ended processes; returns the worker's status if it is one of them.
fn reap(worker: Pid) -> Option<WaitStatus> {
    let mut ended = None;
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        if pid == worker {
            ended = Some(status);
        }
    }
    ended
}

/// The exit code as a shell gives it: 128 + n for a worker that signal n ended.
fn exit_code(status: WaitStatus) -> ExitCode {
    let by_signal = || status.terminating_signal().map(|signal| 128 + signal);
    let code = status.exit_status().or_else(by_signal).and_then(|code| u8::try_from(code).ok());
    code.map_or(ExitCode::FAILURE, ExitCode::from)
}
