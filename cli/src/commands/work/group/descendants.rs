//! Finds the process groups that a command's descendants have started, in Linux's `/proc`.
//!
//! That takes one descriptor at a time. Commands can use up all others, so one is reserved.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;
use rustix::process::{Pid, getpgid};

use crate::commands::work::exec::is_shortage;

const PLACEHOLDER: &str = "/dev/null";

static RESERVED: Mutex<Option<File>> = Mutex::new(None);

fn reserved() -> MutexGuard<'static, Option<File>> {
    RESERVED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reserves the descriptor, unless it is reserved already.
pub(super) fn reserve_descriptor() -> io::Result<()> {
    let mut reserved = reserved();
    if reserved.is_none() {
        *reserved = Some(File::open(PLACEHOLDER)?);
    }
    Ok(())
}

/// The other groups that descendants of these groups' leaders lead.
pub(super) fn started_by(groups: &[Pid]) -> Vec<Pid> {
    let is_leader = |process: &Pid| getpgid(Some(*process)) == Ok(*process);
    let mut unvisited = Vec::from_iter(groups.iter().copied().filter(is_leader));
    let mut started = Vec::new();
    while let Some(parent) = unvisited.pop() {
        let children = children(parent).unwrap_or_else(|error| {
            let id = parent.as_raw_nonzero();
            eprintln!("awa: the children of process {id} could not be found, and may outlive their command: {error}");
            Vec::new()
        });
        for child in children.into_iter().filter(|child| !groups.contains(child)) {
            if is_leader(&child) {
                started.push(child);
            }
            unvisited.push(child);
        }
    }
    started
}

/// Lists a process's children, with the reserved descriptor if no other is free.
fn children(parent: Pid) -> io::Result<Vec<Pid>> {
    match read_children(parent) {
        Err(error) if is_shortage(&error) => {
            let mut reserved = reserved();
            drop(reserved.take());
            let children = read_children(parent);
            // If another thread has taken the descriptor, the next command must reserve one to start.
            *reserved = File::open(PLACEHOLDER).ok();
            children
        }
        children => children,
    }
}

fn read_children(parent: Pid) -> io::Result<Vec<Pid>> {
    let mut children = Vec::new();
    for thread in empty_if_gone(threads(parent))? {
        let list = empty_if_gone(fs::read_to_string(thread.join("children")))?;
        children.extend(list.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)));
    }
    Ok(children)
}

fn threads(process: Pid) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(format!("/proc/{}/task", process.as_raw_nonzero()))?;
    entries.map(|entry| entry.map(|entry| entry.path())).collect()
}

/// A process or thread that has just exited has no lists, and only Linux has any.
fn empty_if_gone<T: Default>(list: io::Result<T>) -> io::Result<T> {
    match list {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        Err(error) if Errno::from_io_error(&error) == Some(Errno::SRCH) => Ok(T::default()),
        list => list,
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use super::*;

    const IS_ALONE: &str = "TEST_IS_ALONE";

    /// It runs itself in another process, which leads a group and can use up its descriptors.
    #[test]
    fn a_group_is_found_without_free_descriptors() {
        if std::env::var_os(IS_ALONE).is_none() {
            let mut alone = Command::new("sh");
            alone.args(["-c", "ulimit -n 64 && exec \"$@\"", "sh"]);
            alone.arg(std::env::current_exe().unwrap());
            alone.arg("a_group_is_found_without_free_descriptors");
            let output = alone.env(IS_ALONE, "1").process_group(0).output().unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
            return;
        }
        let mut child = Command::new("cat").stdin(Stdio::piped()).process_group(0).spawn().unwrap();
        let group = Pid::from_raw(child.id().cast_signed()).unwrap();
        reserve_descriptor().unwrap();
        let others = Vec::from_iter(std::iter::from_fn(|| File::open(PLACEHOLDER).ok()));
        let started = started_by(&[rustix::process::getpid()]);
        drop(others);
        child.wait().unwrap();
        assert_eq!(started, [group]);
    }
}
