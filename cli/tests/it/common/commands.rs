//! Helpers for commands that a worker runs.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command};

use super::{Ended, unique_name};

/// Waits until the worker says that it has heard the first signal.
pub fn hears(worker: &mut Child) {
    let mut heard = String::new();
    let mut log = BufReader::new(worker.stderr.as_mut().unwrap());
    log.read_line(&mut heard).unwrap();
    assert!(heard.starts_with("awa: serving queue"), "{heard}");
    heard.clear();
    log.read_line(&mut heard).unwrap();
    assert!(heard.starts_with("awa: stopping: running commands have "), "{heard}");
}

/// Waits until the process has ended.
pub fn ended(child: Child) -> Ended {
    child.wait_with_output().unwrap().into()
}

/// The state of a process as `ps` gives it; empty if there is no such process.
pub fn state(pid: &str) -> String {
    let listed = Command::new("ps").args(["-o", "stat=", "-p", pid]).output().unwrap();
    String::from_utf8(listed.stdout).unwrap().trim().to_owned()
}

/// Whether a process exists and has not ended. An ended one exists until its parent reaps it, which
/// may take a while if its own parent is gone.
pub fn lives(pid: &str) -> bool {
    !state(pid).is_empty() && !state(pid).starts_with('Z')
}

/// A file to which commands write a line when they begin; removed when this value is dropped.
pub struct Marks {
    pub path: std::path::PathBuf,
}

impl Marks {
    /// The file does not exist yet.
    pub fn new() -> Self {
        let path = std::env::temp_dir().join(format!("awa-test-{}", unique_name()));
        let marks = Self { path };
        marks.remove();
        marks
    }

    /// The file's name, quoted for a shell.
    pub fn quoted(&self) -> String {
        format!("'{}'", self.path.display().to_string().replace('\'', r"'\''"))
    }

    pub fn lines(&self) -> Vec<String> {
        let text = std::fs::read_to_string(&self.path).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn remove(&self) {
        match std::fs::remove_file(&self.path) {
            Ok(()) => {}
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{error}"),
        }
    }
}

impl Drop for Marks {
    fn drop(&mut self) {
        self.remove();
    }
}
