//! The process group of a command, which ends with its attempt, its process or its worker.

use std::io;
use std::sync::Arc;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Child;

use super::watchdog::Watchdog;

/// Killed when it is dropped: a child that the command left behind must not work on a job that is
/// retried elsewhere.
pub(super) struct Group {
    /// `None` once it was killed.
    id: Option<Pid>,
    watchdog: Arc<Watchdog>,
}

impl Group {
    /// Takes over the group of a command that has just started. The command may get a job only afterwards.
    ///
    /// # Errors
    /// No watchdog could be started. The group is then killed.
    pub(super) fn of(leader: &Child, watchdog: &Arc<Watchdog>) -> io::Result<Self> {
        let id = leader.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let group = Self { id, watchdog: Arc::clone(watchdog) };
        if let Some(id) = id {
            watchdog.watch(id)?;
        }
        Ok(group)
    }

    pub(super) const fn id(&self) -> Option<Pid> {
        self.id
    }

    pub(super) fn interrupt(&self) {
        signal(self.id, Signal::INT);
    }

    pub(super) fn kill(&mut self) {
        signal(self.id, Signal::KILL);
        if let Some(id) = self.id.take() {
            self.watchdog.forget(id);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

pub(super) fn signal(group: Option<Pid>, signal: Signal) {
    // Most groups are empty when they are killed, which is no error.
    if let Some(Err(error)) = group.map(|pid| kill_process_group(pid, signal))
        && error != Errno::SRCH
    {
        eprintln!("awa: the processes of a command could not be stopped: {error}");
    }
}
