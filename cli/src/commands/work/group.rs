//! The process group of a command, which ends with its attempt, its process or its worker.
//!
//! Some programs, such as `timeout`, leave that group for one of their own. On Linux, their groups end with it.

mod descendants;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Child;

use super::watchdog::Watchdog;
use descendants::started_by;

/// Killed when it is dropped: a child that the command left behind must not work on a job that is
/// retried elsewhere.
pub(super) struct Group(Arc<Family>);

/// A command's group, and those that its descendants have started.
pub(super) struct Family {
    /// The command's own group comes first. Empty once they were killed.
    groups: Mutex<Vec<Pid>>,
    watchdog: Arc<Watchdog>,
}

impl Group {
    /// Takes over the group of a command that has just started. The command may get a job only afterwards.
    ///
    /// # Errors
    /// No watchdog could be started, or no descriptor could be reserved. The group is then killed.
    pub(super) fn of(leader: &Child, watchdog: &Arc<Watchdog>) -> io::Result<Self> {
        let id = leader.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let groups = Mutex::new(Vec::from_iter(id));
        let group = Self(Arc::new(Family { groups, watchdog: Arc::clone(watchdog) }));
        if let Some(id) = id {
            watchdog.watch(id)?;
        }
        descendants::reserve_descriptor()?;
        Ok(group)
    }

    pub(super) fn family(&self) -> Arc<Family> {
        Arc::clone(&self.0)
    }

    pub(super) fn interrupt(&self) {
        if let Some(own) = self.0.groups().first() {
            signal(*own, Signal::INT);
        }
    }

    pub(super) fn kill(&self) {
        let known = std::mem::take(&mut *self.0.groups());
        for group in known.iter().copied().chain(started_by(&known)) {
            signal(group, Signal::KILL);
        }
        known.into_iter().for_each(|group| self.0.watchdog.forget(group));
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Family {
    /// Sends SIGTERM. It records the descendants' groups first, because they cannot be found once their parents have exited.
    pub(super) fn terminate(&self) {
        let mut groups = self.groups();
        for group in started_by(&groups) {
            groups.push(group);
            if let Err(error) = self.watchdog.watch(group) {
                tracing::warn!(%error, "could not start the watchdog of the commands");
            }
        }
        groups.iter().for_each(|group| signal(*group, Signal::TERM));
    }

    fn groups(&self) -> MutexGuard<'_, Vec<Pid>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn signal(group: Pid, signal: Signal) {
    // Most groups are empty when they are killed, which is no error.
    if let Err(error) = kill_process_group(group, signal)
        && error != Errno::SRCH
    {
        eprintln!("awa: the processes of a command could not be stopped: {error}");
    }
}
