//! The files through which commands return their jobs' results.
//!
//! A worker has one private directory. It only names the files, so a command that writes no result
//! costs no write to the disk.

use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};

use awa::Attempt;
use tokio::process::Command;

use super::exec::Verdict;
use crate::input::{Flaw, InputError, VALUE_TEXT_BYTES_MAX, read_text};

const UNWRITABLE: &str = "commands cannot return results: set TMPDIR to a writable directory";
pub(super) const VARIABLE: &str = "AWA_RESULT_FILE";

/// The directory of a worker's result files, which is removed once the last file is.
pub(super) struct Results {
    /// `None` if it could not be created. Commands then run without the variable.
    directory: Option<Arc<Directory>>,
    next: AtomicU64,
    warned: Once,
}

struct Directory(PathBuf);

/// The result file of one process. Dropping it removes the file.
pub(super) struct ResultFile(Option<(Arc<Directory>, PathBuf)>);

impl Results {
    pub(super) fn new() -> Self {
        let name = format!("awa-results-{:016x}", RandomState::new().hash_one(std::process::id()));
        // A command may change its working directory.
        let created = std::path::absolute(std::env::temp_dir().join(name))
            .and_then(|path| create(&path).map(|()| Arc::new(Directory(path))));
        if let Err(error) = &created {
            tracing::warn!(%error, "{UNWRITABLE}");
        }
        Self { directory: created.ok(), next: AtomicU64::new(0), warned: Once::new() }
    }

    pub(super) fn file(&self) -> ResultFile {
        ResultFile(self.directory.as_ref().map(|directory| {
            let name = format!("{}.json", self.next.fetch_add(1, Ordering::Relaxed));
            (Arc::clone(directory), directory.0.join(name))
        }))
    }

    /// Recreates the directory if it was removed, as cleaners of temporary files do.
    ///
    /// # Errors
    /// Another user has taken its name.
    pub(super) fn check(&self) -> io::Result<()> {
        let Some(Directory(path)) = self.directory.as_deref() else { return Ok(()) };
        let found = match fs::symlink_metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => match create(path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                    fs::symlink_metadata(path)
                }
                // Commands that return no result must still run.
                Err(error) => {
                    self.warned.call_once(|| tracing::warn!(%error, "{UNWRITABLE}"));
                    return Ok(());
                }
                Ok(()) => return Ok(()),
            },
            found => found,
        }?;
        if found.is_dir() && found.uid() == rustix::process::geteuid().as_raw() {
            Ok(())
        } else {
            Err(io::Error::other(format!("{} was replaced", path.display())))
        }
    }
}

fn create(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

impl Drop for Directory {
    fn drop(&mut self) {
        warn_unless_removed(&self.0, fs::remove_dir_all(&self.0));
    }
}

fn warn_unless_removed(path: &Path, removed: io::Result<()>) {
    if let Err(error) = removed
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(%error, "could not remove {}", path.display());
    }
}

impl ResultFile {
    pub(super) fn name_in(&self, command: &mut Command) {
        command.envs(self.0.iter().map(|(_, path)| (VARIABLE, path)));
    }

    /// Stores the file's content as the result if the command succeeded, and removes the file. An
    /// invalid result fails the job permanently, as it does in the library.
    pub(super) fn collect(&self, attempt: &Attempt, verdict: Verdict) -> Verdict {
        let Some((_, path)) = &self.0 else { return verdict };
        let is_file = match fs::symlink_metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return verdict,
            found => found.map(|found| found.is_file()),
        };
        let verdict = match (verdict, is_file) {
            (Verdict::Completed, Ok(true)) => {
                File::open(path).map_or_else(unreadable, |file| store_file(attempt, file))
            }
            (Verdict::Completed, Ok(false)) => invalid("it is not a regular file"),
            (Verdict::Completed, Err(error)) => unreadable(error),
            (verdict, _) => verdict,
        };
        self.remove();
        verdict
    }

    fn remove(&self) {
        let Some((_, path)) = &self.0 else { return };
        let removed = match fs::remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => fs::remove_dir_all(path),
            removed => removed,
        };
        warn_unless_removed(path, removed);
    }
}

impl Drop for ResultFile {
    fn drop(&mut self) {
        self.remove();
    }
}

fn store_file(attempt: &Attempt, file: File) -> Verdict {
    match read_text(file, None, VALUE_TEXT_BYTES_MAX) {
        Ok(text) => match attempt.set_result_json(text.trim_ascii_end()) {
            Ok(()) => Verdict::Completed,
            Err(error) => invalid(&error.to_string()),
        },
        Err(InputError { flaw: Flaw::Unreadable(error), .. }) => unreadable(error),
        Err(error) => invalid(&error.to_string()),
    }
}

/// Stores a result that came with a response, and returns the verdict of the job's success.
pub(super) fn store(attempt: &Attempt, json: &str) -> Verdict {
    match attempt.set_result_json(json) {
        Ok(()) => Verdict::Completed,
        Err(why) => {
            Verdict::Failed(format!("the job succeeded, but its result is invalid: {why}"), None)
        }
    }
}

/// Whether this error is the Python package's report of a task whose return value it cannot store.
pub(super) fn is_unstorable(attempt: &Attempt, error: &str) -> bool {
    error.strip_prefix(attempt.kind()).is_some_and(|rest| rest.starts_with(" has run, but "))
}

fn invalid(why: &str) -> Verdict {
    Verdict::Failed(format!("the command succeeded, but ${VARIABLE} is invalid: {why}"), None)
        .in_doubt()
}

fn unreadable(error: io::Error) -> Verdict {
    Verdict::TryAgain(format!("the command succeeded, but ${VARIABLE} cannot be read: {error}"))
        .in_doubt()
}
