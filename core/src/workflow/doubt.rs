//! The stored forms of doubt about an effect (docs/internals/promises.md).

use alloc::format;
use alloc::string::String;

use crate::ops::{FORCED, PAST_DEADLINE};
use crate::workflow::promise::{Entry, READ};
use crate::workflow::tries::TRY_SEPARATOR;

/// The beginnings of the errors that show a doubtful attempt. Rescues and older workers store nothing else.
pub const ERRORS: &[&str] = &[
    FORCED,
    PAST_DEADLINE,
    "its worker fell silent: ",
    "the job probably kills its worker: ",
    "the job may kill its worker: ",
    "the handler panicked: ",
    "the handler did not finish by its deadline",
    "the handler stopped before finishing",
    "the handler was stopped repeatedly ",
    "its handler stopped because the job was cancelled",
    "the job was cancelled, and the handler did not finish within the grace",
    "its worker no longer held the attempt",
    "the server did not answer the COMMIT of its handler's transaction",
    "the commit of its handler's transaction was refused",
    "its handler returned without a commit or rollback ",
    // `awa work` and Python.
    "the worker was told to stop at once",
    "waiting for the command failed: ",
    "the command gave no answer that can be read (",
    "the command sent an invalid line (",
    "the command closed its response descriptor: ",
    "the command succeeded, but ",
    "the job succeeded, but ",
    "cannot store the result: [Errno ",
    "cannot store the result without AWA_RESULT_FILE: ",
    "the command ended with exit status: 0: ",
    "the command ended with signal: ",
    // How a shell reports the usual fatal signals.
    "the command ended with exit status: 129: ",
    "the command ended with exit status: 130: ",
    "the command ended with exit status: 131: ",
    "the command ended with exit status: 132: ",
    "the command ended with exit status: 133: ",
    "the command ended with exit status: 134: ",
    "the command ended with exit status: 135: ",
    "the command ended with exit status: 136: ",
    "the command ended with exit status: 137: ",
    "the command ended with exit status: 138: ",
    "the command ended with exit status: 139: ",
    "the command ended with exit status: 140: ",
    "the command ended with exit status: 141: ",
    "the command ended with exit status: 142: ",
    "the command ended with exit status: 143: ",
    "the command ended with exit status: 152: ",
    "the command ended with exit status: 153: ",
    "the command ended with exit status: 159: ",
];

/// How many characters of errors the verdicts on a batch's members store. Each error gets an equal share.
pub const VERDICT_CHARS_MAX: usize = 4_000_000;

/// Whether an attempt that stored this error may have had an effect.
#[must_use]
pub fn is_doubtful(error: &str) -> bool {
    ERRORS.iter().any(|beginning| error.starts_with(beginning))
}

/// How the names of a step's markers begin.
#[must_use]
pub fn prefix(step: &str) -> String {
    format!("{step}{TRY_SEPARATOR}doubt ")
}

/// Records that a step may have had its effect. It has the form of [`Entry::read`], which older workers never replay.
#[must_use]
pub fn marker(step: &str, cause: &str) -> Entry {
    Entry { name: format!("{}{cause}{READ}", prefix(step)), ..Entry::read(step, 0) }
}

/// The cause, if this is the name of a [`marker`].
#[must_use]
pub fn cause(name: &str) -> Option<&str> {
    name.strip_suffix(READ)?.split_once(TRY_SEPARATOR)?.1.strip_prefix("doubt ")
}

/// Marks the failure that a wait has copied as handled. The database stores as its value whether an effect is in doubt.
#[must_use]
pub fn verdict(wait: &str) -> Entry {
    Entry::handled(&format!("{wait}\tverdict"))
}

/// Like [`verdict`], with `[id, is in doubt, outcome, error]` for each member of the batch that has not succeeded.
#[must_use]
pub fn verdicts(wait: &str) -> Entry {
    Entry::handled(&format!("{wait}\tverdicts"))
}
