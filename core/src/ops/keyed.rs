//! Enqueues jobs with unique keys.
//!
//! Producers of one key wait for one another: only when the first one's transaction has ended is it
//! known whether its job exists. Those whose key is held by a committed job wait for nobody, and hold up nobody.
//! The token of a call that may be repeated is held in the same way, by all jobs of the call.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

use super::books::{balance, len};
use super::enqueue::{distinct, within_bounds};
use super::{End, Ended, Operation, Stop, Transaction};
use crate::fault::{Field, UserError};
use crate::ids::{JobId, LaneId, Xid};
use crate::key::{JobKey, JobsDigest, KeptToken, KeyedNewJob, ToldJob, Until};
use crate::step::ask::{self, ReadToken, TakeKeys};

/// The result of enqueuing a job with a unique key or idempotency token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EnqueueOutcome {
    /// The job was enqueued with this id.
    New(JobId),
    /// Nothing was enqueued, because this job holds the key.
    Exists(JobId),
    /// Nothing was enqueued, because an earlier call with the same token returned this id.
    Repeated(JobId),
}

impl EnqueueOutcome {
    /// Returns the job id, whether or not the job is new.
    #[must_use]
    pub const fn id(self) -> JobId {
        match self {
            Self::New(job) | Self::Exists(job) | Self::Repeated(job) => job,
        }
    }
}

/// Enqueues jobs of which some have unique keys, in one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueKeyed {
    jobs: Vec<KeyedNewJob>,
    wait_ms: u32,
    token: Option<(JobKey, JobsDigest)>,
}

/// The result of [`EnqueueKeyed`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueuedKeyed {
    /// For each job, in the order given, whether it is new.
    pub jobs: Vec<EnqueueOutcome>,
    /// The lanes that have new jobs, ascending.
    pub lanes: Vec<LaneId>,
    /// The transaction that the new jobs belong to; `None`: there are none.
    pub xid: Option<Xid>,
}

impl EnqueueKeyed {
    /// These jobs, in this order in each lane. Of several with one key, the first is enqueued. Waits up to `wait_ms` for
    /// each key that another open transaction has taken.
    ///
    /// # Errors
    /// More than [`ENQUEUE_ROWS_MAX`](crate::limits::ENQUEUE_ROWS_MAX) jobs.
    pub fn new(jobs: Vec<KeyedNewJob>, wait_ms: u32) -> Result<Self, UserError> {
        within_bounds(&jobs)?;
        Ok(Self { jobs, wait_ms, token: None })
    }

    /// Enqueues the jobs only once for `token`, within [`TOKEN_LASTS`](crate::limits::TOKEN_LASTS): after that, the same call
    /// returns the ids of the first one. `of` is a digest of the jobs.
    ///
    /// # Errors
    /// There are no jobs.
    pub fn once(self, token: JobKey, of: JobsDigest) -> Result<Self, UserError> {
        if self.jobs.is_empty() {
            return Err(UserError::Empty { field: Field::Jobs });
        }
        Ok(Self { token: Some((token, of)), ..self })
    }
}

/// Whether a job is enqueued, before ids are drawn.
#[derive(Clone, Copy)]
enum Fate {
    /// It is the new job with this index.
    New(usize),
    /// Its key is held by this job.
    Exists(JobId),
    /// Its key goes to the new job with this index.
    Follows(usize),
}

/// Selects the jobs that are new: without a key, or the first with a key that nobody holds. Of those that replace one another, the
/// last.
fn select(
    jobs: Vec<KeyedNewJob>,
    holders: &BTreeMap<JobKey, JobId>,
) -> (Vec<Fate>, Vec<KeyedNewJob>) {
    let (mut fates, mut new) = (Vec::with_capacity(jobs.len()), Vec::new());
    let mut taken = BTreeMap::new();
    for job in jobs {
        let key = job.key.map(|(key, _)| key);
        if let Some(holder) = key.and_then(|key| holders.get(&key)) {
            fates.push(Fate::Exists(*holder));
            continue;
        }
        let same: Option<(usize, usize)> = key.and_then(|key| taken.get(&key)).copied();
        if let Some((place, by)) = same {
            let is_newest = matches!(job.key, Some((_, Until::Replaced)));
            fates.push(if is_newest { Fate::New(place) } else { Fate::Follows(place) });
            if is_newest {
                fates[by] = Fate::Follows(place);
                taken.extend(key.map(|key| (key, (place, fates.len() - 1))));
                new[place] = job;
            }
            continue;
        }
        taken.extend(key.map(|key| (key, (new.len(), fates.len()))));
        fates.push(Fate::New(new.len()));
        new.push(job);
    }
    (fates, new)
}

impl Fate {
    const fn told(self) -> ToldJob {
        match self {
            Self::New(place) | Self::Follows(place) => ToldJob::New(place),
            Self::Exists(job) => ToldJob::Exists(job),
        }
    }
}

impl Operation for EnqueueKeyed {
    /// The error: the token has enqueued other jobs, and nothing was done.
    type Outcome = Result<EnqueuedKeyed, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { jobs, wait_ms, token } = self;
        if let Some((token, of)) = token
            && let Some(known) = take_token(tx, token, wait_ms).await?
        {
            return Err(End::With(repeated(of, known)));
        }
        let keys: BTreeSet<JobKey> =
            jobs.iter().filter_map(|job| job.key).map(|(key, _)| key).collect();
        let keys = keys.into_iter().collect::<Vec<_>>();
        let take = (!keys.is_empty()).then_some(TakeKeys { keys, wait_ms });
        let holders = tx.ask(take).await?.unwrap_or_default().into_iter().collect();
        let (fates, new) = select(jobs, &holders);
        let count = len(&new);
        let lanes = new.iter().filter(|job| job.run_at.is_none()).map(|job| job.job.lane);
        let lanes = distinct(lanes.collect());
        let told = || fates.iter().map(|fate| fate.told()).collect();
        let token = token.map(|(token, of)| KeptToken { token, of, told: told() });
        let (ids, xid) = if new.is_empty() && token.is_none() {
            (Vec::new(), None)
        } else {
            let (ids, xid) = tx.last(ask::EnqueueKeyed { jobs: new, token }).await?;
            (ids, Some(xid))
        };
        balance("ids of enqueued jobs", count, len(&ids))?;
        let jobs = fates.into_iter().filter_map(|fate| match fate {
            Fate::New(place) => ids.get(place).copied().map(EnqueueOutcome::New),
            Fate::Follows(place) => ids.get(place).copied().map(EnqueueOutcome::Exists),
            Fate::Exists(job) => Some(EnqueueOutcome::Exists(job)),
        });
        let done = Ok(EnqueuedKeyed { jobs: jobs.collect(), lanes, xid });
        // Nothing was changed: the keys that were held are not locked.
        if xid.is_none() { Err(End::With(done)) } else { Ok(done) }
    }
}

/// Locks a token for the rest of the transaction, or reads what the call returned that used it. Waits for another call
/// with the same token: only when that has ended is it known whether its jobs exist.
async fn take_token<T: Transaction>(
    tx: &mut T,
    token: JobKey,
    wait_ms: u32,
) -> Result<Option<(JobsDigest, Vec<JobId>)>, Stop> {
    loop {
        if tx.ask(TakeKeys { keys: vec![token], wait_ms }).await?.is_empty() {
            return Ok(None);
        }
        // Its time may have ended since.
        let known = tx.ask(ReadToken { token }).await?;
        if known.is_some() {
            return Ok(known);
        }
    }
}

/// The outcome of a call whose token is known.
fn repeated(
    of: JobsDigest,
    (known, jobs): (JobsDigest, Vec<JobId>),
) -> Result<EnqueuedKeyed, UserError> {
    if known != of {
        return Err(UserError::TokenReused);
    }
    let jobs = jobs.into_iter().map(EnqueueOutcome::Repeated).collect();
    Ok(EnqueuedKeyed { jobs, lanes: Vec::new(), xid: None })
}
