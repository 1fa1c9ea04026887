//! Reads the facts of a page.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::future::Future;

use super::retry::journal::Edit;
use super::{IdSet, KeyPage};
use crate::admin::request::Request;
use crate::admin::surveyed::{Success, SurveyedJob};
use crate::ids::JobId;
use crate::keys::types::RetakenKey;
use crate::operation::{Ask, Stop, Transaction};
use crate::step::ask::{ReadSuccesses, SurveyJobs};
use crate::workflow::graph::Need;
use crate::workflow::promise::StoredFailure;

/// Answers an action's queries. Each may have its own transaction, so that a long action does not block prunes.
pub trait Reader: Send {
    /// Why a query has failed.
    type Error: Send;

    /// Runs steps that change nothing.
    fn read<A: Ask + Clone>(
        &mut self,
        query: A,
    ) -> impl Future<Output = Result<A::Answer, Self::Error>> + Send;

    /// Lets the action continue without a fact if the role may not read it. The report then says that `what` was not checked.
    fn optional<T: Default>(
        &mut self,
        what: &'static str,
        read: Result<T, Self::Error>,
    ) -> Result<T, Self::Error>;

    /// Reports that `what` was not checked, because that would have cost too much.
    fn give_up(&mut self, _what: &'static str, _why: &'static str) {}

    /// Lets a walk see a need as a planned change will leave it.
    fn revise(&self, _need: &mut Need) {}

    /// The most ids to pass to one query, and the most rows to ask it for.
    fn page_size(&self) -> usize {
        crate::limits::MOVE_ROWS_MAX as usize
    }
}

/// Reads within a transaction, which no error survives.
pub(crate) struct Within<'a, T>(pub(crate) &'a mut T);

impl<T: Transaction> Reader for Within<'_, T> {
    type Error = Stop;

    fn read<A: Ask + Clone>(
        &mut self,
        query: A,
    ) -> impl Future<Output = Result<A::Answer, Stop>> + Send {
        self.0.ask(query)
    }

    fn optional<V>(&mut self, _what: &'static str, read: Result<V, Stop>) -> Result<V, Stop> {
        read
    }
}

pub(super) type Rows = BTreeMap<JobId, SurveyedJob>;

/// All that a page's plan depends on, apart from earlier pages.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub(super) jobs: Vec<JobId>,
    /// Those of the jobs that are stored.
    pub(super) rows: Rows,
    /// The unique keys that retried or rerun jobs would take.
    pub(super) keys: BTreeMap<JobId, RetakenKey>,
    /// The failures that they would replay.
    pub(super) failures: Vec<StoredFailure>,
    /// What they would forget.
    pub(super) edits: BTreeMap<JobId, Edit>,
    /// The pending cancellations of the unfinished children and members of a downstream retry.
    pub(super) cancellations: Vec<Request>,
    /// The group of each rescheduled job whose group is paused.
    pub(super) paused_groups: BTreeMap<JobId, String>,
    /// The workflow of each rescheduled job that is abandoned.
    pub(super) abandoned: BTreeMap<JobId, JobId>,
    /// The ordering keys that the jobs make up, if those move whole.
    pub(super) whole_keys: Option<KeyPage>,
    /// The completed jobs of a rerun, which are not in `rows`.
    pub(super) successes: BTreeMap<JobId, Success>,
    /// The copies that its token has already made of them, or of their sources.
    pub(super) copies: BTreeMap<JobId, JobId>,
    /// The jobs of an erasure that are not stored, but still have a registration.
    pub(super) remains: IdSet,
}

impl Facts {
    /// Reads the rows of a page, unless it is empty.
    pub(super) async fn read<R: Reader>(
        db: &mut R,
        jobs: Vec<JobId>,
    ) -> Result<Option<Self>, R::Error> {
        if jobs.is_empty() {
            return Ok(None);
        }
        let rows = read_rows(db, jobs.clone()).await?;
        Ok(Some(Self { jobs, rows, ..Self::default() }))
    }

    pub(super) fn each(&self) -> impl Iterator<Item = (JobId, Option<&SurveyedJob>)> {
        self.jobs.iter().map(|job| (*job, self.rows.get(job)))
    }
}

pub(crate) async fn read_rows<R: Reader>(
    db: &mut R,
    mut jobs: Vec<JobId>,
) -> Result<Rows, R::Error> {
    jobs.sort_unstable();
    jobs.dedup();
    let mut rows = Rows::new();
    for page in jobs.chunks(db.page_size()) {
        let found = db.read(SurveyJobs { jobs: page.to_vec() }).await?;
        rows.extend(found.into_iter().map(|row| (row.job, row)));
    }
    Ok(rows)
}

/// Reads the rows of a page of jobs that are mostly successes. A survey would look up each compact success on its own.
pub async fn read_stored<R: Reader>(
    db: &mut R,
    jobs: &[JobId],
) -> Result<BTreeMap<JobId, SurveyedJob>, R::Error> {
    let mut rows = Rows::new();
    if jobs.is_empty() {
        return Ok(rows);
    }
    for success in db.read(ReadSuccesses { jobs: jobs.to_vec(), copies: false }).await? {
        rows.insert(success.row.job, success.row);
    }
    let others = jobs.iter().copied().filter(|job| !rows.contains_key(job)).collect();
    rows.append(&mut read_rows(db, others).await?);
    Ok(rows)
}
