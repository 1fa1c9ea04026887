//! Executes one transaction of a rerun.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use crate::action::{Effect, Note, Sent};
use crate::admin::surveyed::Success;
use crate::enqueue::append::distinct;
use crate::ids::{JobId, LaneId};
use crate::keys::types::{JobKey, KeyHolder, KeyedNewJob, RetakenKey};
use crate::operation::books::{balance, len};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::runtime::scrambled;
use crate::step::ask::{
    EnqueueKeyed, KeepTokens, LockCopiedKeys, ReadSuccesses, RegisterJob, TakeKeys,
};

/// How long a transaction waits for another with the same token.
const WAIT_MS: u32 = 10_000;

/// Identifies a rerun that may be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RerunToken(pub [u8; 24]);

impl RerunToken {
    /// How the marks of a job's reruns begin. Maintenance pauses at a page of keys that are all held, so those of
    /// different jobs must not be adjacent.
    #[must_use]
    pub const fn prefix(source: JobId) -> u64 {
        scrambled(source.0 as u64)
    }

    /// The enqueue token that the copy of `source` holds. Each job has its own, because a repetition may have other pages.
    fn mark(self, source: JobId) -> JobKey {
        let mut mark = [0; 32];
        mark[..8].copy_from_slice(&Self::prefix(source).to_be_bytes());
        mark[8..].copy_from_slice(&self.0);
        JobKey(mark)
    }

    pub(super) fn marks(self, sources: impl Iterator<Item = JobId>) -> BTreeMap<JobKey, JobId> {
        sources.map(|source| (self.mark(source), source)).collect()
    }
}

/// Enqueues copies of all these jobs, or of none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RerunPage {
    /// Completed jobs with distinct unique keys, in the order that their copies get.
    pub jobs: Vec<JobId>,
    /// With a token, each job is copied only once.
    pub token: Option<RerunToken>,
}

impl Operation for RerunPage {
    /// The copies in the order of the jobs, and the lanes to announce. The error has the jobs to leave out of the next try: the
    /// transaction is rolled back, so that it leaves no key without a job.
    type Outcome = Result<(Vec<JobId>, Vec<LaneId>), Vec<Note>>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let stop_for =
            |skips: Vec<Note>| if skips.is_empty() { Ok(()) } else { Err(End::With(Err(skips))) };
        let Self { jobs: sources, token } = self;
        // This may wait, so it comes before the locks that prunes and producers need.
        if let Some(token) = token {
            let marks = token.marks(sources.iter().copied());
            let keys = marks.keys().copied().collect();
            let held = tx.ask(TakeKeys { keys, wait_ms: WAIT_MS }).await?;
            let skip = |(mark, copy)| Note::caused(Effect::AlreadyRerun, marks[&mark], copy);
            stop_for(held.into_iter().map(skip).collect())?;
        }

        let read = tx.ask(ReadSuccesses { jobs: sources.clone(), copies: true }).await?;
        let mut by_id = BTreeMap::from_iter(read.into_iter().map(|it| (it.row.job, it)));
        let mut successes = Vec::from_iter(sources.iter().filter_map(|job| by_id.remove(job)));
        successes.retain(|success| success.copy.is_some());
        let mut gone = Sent::default();
        gone.compare(&sources, successes.iter().map(|success| success.row.job));
        stop_for(gone.notes)?;

        let keys = keys_of(&successes);
        if !keys.is_empty() {
            let keys = tx.ask(LockCopiedKeys { keys }).await?;
            stop_for(keys.iter().filter_map(conflict).collect())?;
        }

        let lanes = distinct(successes.iter().map(|success| success.row.lane).collect());
        let tracked = Vec::from_iter(successes.iter().map(|success| success.is_tracked));
        let copy = |it: Success| Some(KeyedNewJob { job: it.copy?, run_at: None, key: it.key });
        let jobs = successes.into_iter().filter_map(copy).collect();
        let (copies, _) = tx.ask(EnqueueKeyed { jobs, token: None }).await?;
        balance("ids of rerun jobs", len(&sources), len(&copies))?;
        let register = |(&job, is_tracked): (_, bool)| is_tracked.then_some(RegisterJob { job });
        tx.ask(Vec::from_iter(copies.iter().zip(tracked).filter_map(register))).await?;
        if let Some(token) = token {
            let marks = sources.iter().map(|source| token.mark(*source));
            let tokens = copies.iter().copied().zip(marks).collect();
            tx.ask(KeepTokens { tokens }).await?;
        }
        Ok(Ok((copies, lanes)))
    }
}

pub(super) fn keys_of(successes: &[Success]) -> Vec<(JobId, JobKey)> {
    successes.iter().filter_map(|success| Some((success.row.job, success.key?.0))).collect()
}

pub(super) fn conflict(key: &RetakenKey) -> Option<Note> {
    let (holder, detail) = match key.holder {
        KeyHolder::Nobody => return None,
        KeyHolder::Job(holder) => (Some(holder), format!("held by job {holder}")),
        KeyHolder::Undecided => (None, "locked by another transaction".into()),
    };
    Some(Note::new(Effect::KeyHeld, key.job, holder, Some(detail)))
}
