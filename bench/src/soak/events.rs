//! What handlers and producers observed. They append it to a file, which no fault can disturb.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::soak::clock::At;

/// One attempt's handler. A process runs at most one attempt of a job at a given instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) started: At,
    pub(crate) job: i64,
    /// After this, the attempt may have been rescued from a frozen worker.
    pub(crate) deadline: At,
}

/// An observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Event {
    /// A handler started; `turn` is its key if that is an `InTurn` key.
    Started { run: Run, turn: Option<i64> },
    /// A handler returned or was dropped. A killed process reports nothing.
    Stopped { run: Run, at: At },
    /// A handler read this version of a key's row.
    Saw { key: i64, version: i64 },
    /// A handler ran as, or a producer was told that, this job is part of a token's enqueue.
    Token { token: i64, part: usize, job: i64 },
    /// A producer was told that the job is cancelled.
    Cancelled { job: i64, at: At },
    /// A handler is about to kill its process.
    Killing { job: i64, at: At },
}

impl Event {
    /// Appends the event with a single write, so that lines of different processes don't mix.
    pub(crate) fn write(self, mut to: impl Write) -> Result<()> {
        Ok(to.write_all(format!("{}\n", serde_json::to_string(&self)?).as_bytes())?)
    }
}

/// The file of events. It is the workers' standard output.
pub(crate) struct Events {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
}

impl Events {
    /// Creates an empty file, which replaces an existing one.
    pub(crate) fn create(path: &Path) -> Result<Self> {
        let file = File::options().create(true).append(true).open(path);
        let file = file.with_context(|| format!("creating {}", path.display()))?;
        file.set_len(0)?;
        Ok(Self { path: path.to_owned(), file })
    }

    pub(crate) fn record(&self, event: Event) -> Result<()> {
        event.write(&self.file)
    }

    pub(crate) fn read(&self) -> Result<Vec<Event>> {
        let lines = BufReader::new(File::open(&self.path)?).lines();
        lines.map(|line| Ok(serde_json::from_str(&line?)?)).collect()
    }
}
