//! Worker processes, as the database knows them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::WorkerId;
use crate::json::keep_error_text;
use crate::time::{Instant, Span};

/// A worker process as it describes itself, for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkerProcess {
    /// A number that it drew at random.
    pub worker: WorkerId,
    /// The host that it runs on.
    pub host: String,
    /// Its process id there.
    pub process: i64,
    /// The version of Awa.
    pub version: String,
    /// The queues that it works.
    pub queues: Vec<String>,
    /// The kinds that it has handlers for; `*` stands for all others.
    pub kinds: Vec<String>,
}

/// A worker process, and when it was last heard of.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListedWorker {
    /// The process as it describes itself.
    pub process: WorkerProcess,
    /// How long ago the server recorded its last heartbeat; zero if that seems to lie ahead, because the server's clock was set back.
    pub silent_for: Span,
    /// The newest schema version that it knows; zero if its release recorded none.
    pub schema_version: u32,
}

/// A worker process that has sent no heartbeat for some time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SilentWorker {
    /// Its number.
    pub worker: WorkerId,
    /// When the server recorded its last heartbeat.
    pub beat_at: Instant,
    /// How long ago that was; zero if it seems to lie ahead, because the server's clock was set
    /// back.
    pub silent_for: Span,
    /// The host that it runs on.
    pub host: String,
    /// Its process id there.
    pub process: i64,
}

impl SilentWorker {
    /// The error text of attempts that ended because this worker fell silent.
    #[must_use]
    pub fn error(&self) -> String {
        let text =
            format!("its worker fell silent: process {} on host {}", self.process, self.host);
        keep_error_text(text.as_bytes())
    }
}
