//! Kills the commands of a worker that has died, so that none runs beside its job's next attempt.
//!
//! One helper process reads the commands' process groups from a pipe, which the kernel closes however the worker ends. The
//! helper is a shell in a group of its own, so a kill of the worker's group or by its program's name spares it.

use std::collections::HashSet;
use std::io::{self, PipeWriter, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::Pid;

const SCRIPT: &str = include_str!("watchdog.sh");

pub(super) struct Watchdog {
    /// The time between the worker's death and the kill.
    delay_s: u32,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    groups: HashSet<Pid>,
    /// Started with the first command, and again if it has stopped reading.
    helper: Option<Helper>,
}

/// Dropping it ends the helper, which then kills nothing.
struct Helper {
    process: Child,
    input: PipeWriter,
}

impl Watchdog {
    pub(super) fn new(delay_s: u32) -> Self {
        Self { delay_s, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Has `group` killed if this process dies.
    ///
    /// # Errors
    /// The helper could not be started.
    pub(super) fn watch(&self, group: Pid) -> io::Result<()> {
        let mut state = self.state();
        state.groups.insert(group);
        state.send("watch", group);
        if state.helper.is_none() {
            let mut helper = Helper::start(self.delay_s)?;
            state.groups.iter().try_for_each(|group| helper.send("watch", *group))?;
            state.helper = Some(helper);
        }
        Ok(())
    }

    /// Drops a group that was killed, because another process can get its id.
    pub(super) fn forget(&self, group: Pid) {
        let mut state = self.state();
        state.groups.remove(&group);
        state.send("forget", group);
    }
}

impl State {
    fn send(&mut self, verb: &str, group: Pid) {
        if let Some(Err(error)) = self.helper.as_mut().map(|helper| helper.send(verb, group)) {
            tracing::warn!(%error, "lost the watchdog of the commands; the next command starts another");
            self.helper = None;
        }
    }
}

impl Helper {
    fn start(delay_s: u32) -> io::Result<Self> {
        let (its_input, input) = io::pipe()?;
        // A frozen helper must not freeze the worker.
        rustix::io::ioctl_fionbio(&input, true)?;
        let process = Command::new("sh")
            .args(["-c", SCRIPT, "watchdog", &delay_s.to_string()])
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .stdin(its_input)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        Ok(Self { process, input })
    }

    /// One short write is atomic, so the helper never reads a part of an id.
    fn send(&mut self, verb: &str, group: Pid) -> io::Result<()> {
        self.input.write_all(format!("{verb} {}\n", group.as_raw_nonzero()).as_bytes())
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        if let Err(error) = self.process.kill().and_then(|()| self.process.wait()) {
            tracing::warn!(%error, "could not end the watchdog of the commands");
        }
    }
}
