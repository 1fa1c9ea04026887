//! Steps that move failed jobs to the dead letters.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    /// Find failed jobs in the queue ring that match the filter and, if given, are among `jobs`; oldest job first, beyond `after`.
    MatchFailed { jobs: Option<Vec<JobId>>, filter: crate::JobFilter, after: Option<JobId>, limit: i64 } -> Matched [reads]:
        "match up to {limit} failures that are not dead letters{}", If(" after job ", after.as_ref());
    /// Move these failures from the queue ring to the open slot of dead letters, as wide rows, and append both deltas (`R026-17`,
    /// `R026-22`). Skips rows that are gone, already moved, or without a body.
    MoveFailed { rows: Vec<TerminalRef> } -> Moved: "move {} failures to the dead letters", rows.len();
} } }
pub(in crate::step) use rows;
