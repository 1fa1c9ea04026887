//! Finds the jobs that a handler's own job must not absorb as duplicates.
//!
//! The job is the one whose handler makes the call, whichever client it uses. A task that the
//! handler spawns can't be told from any other producer, for which a duplicate is normal.

use awa_driver::core::ops::Successors;
use serde_json::Value;

use crate::handler::read;
use crate::job::JobParts;
use crate::worker::blocking;

/// The keyed jobs that have the kind of the calling handler's job, but other args.
pub(super) fn successors<'a>(jobs: impl IntoIterator<Item = &'a JobParts>) -> Option<Successors> {
    let own = blocking::current_job()?;
    let is_successor = |job: &JobParts| {
        job.key_and_kind().is_some_and(|(_, kind)| kind == own.kind)
            && !is_same(&job.args, &own.args)
    };
    let found = jobs.into_iter().enumerate().filter(|(_, job)| is_successor(job));
    let indexes = Vec::from_iter(found.map(|(index, _)| index));
    (!indexes.is_empty()).then(|| Successors { of: own.receipt.job, indexes })
}

/// Compares values, because the database has reformatted the running job's args.
fn is_same(args: &str, stored: &str) -> bool {
    matches!((read::<Value>(args), read::<Value>(stored)), (Ok(args), Ok(stored)) if args == stored)
}
