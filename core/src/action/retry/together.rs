//! Executes one page of a retry.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::abandoned::find_abandoned;
use super::rewind::Edits;
use crate::action::graph::Walk;
use crate::action::survey::Within;
use crate::action::{Effect, IdSet, Note, Sent};
use crate::admin::retry::{Cutoff, KeysTaken, retry_keeping_requests};
use crate::admin::withdraw::{requests_for, withdraw_cancels_among};
use crate::enqueue::append::lanes_of;
use crate::ids::{JobId, LaneId};
use crate::limits::RETRY_KEYED_MAX;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::step::ask::{FindDeliberate, FindHooked, OpenRetry};
use crate::workflow::graph::has_given_up;

/// Retries jobs in one transaction, so that none can start before the others are pending again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RetryPage {
    pub(crate) jobs: Vec<JobId>,
    /// Unfinished jobs whose pending cancellations are withdrawn.
    pub(crate) spared: Vec<JobId>,
    pub(crate) cutoff: Option<Cutoff>,
    /// New args for one of the jobs.
    pub(crate) args: Option<(JobId, String)>,
    pub(crate) unless_abandoned: IdSet,
    pub(crate) unless_given_up: IdSet,
    /// The revived and spared jobs, which somebody may have cancelled since the search.
    pub(crate) unless_deliberate: Vec<JobId>,
    /// The jobs whose pending cancellations stay.
    pub(crate) keeps_cancels: IdSet,
    /// The revived jobs that must not have run a failure hook since the search.
    pub(crate) unless_hooked: Vec<JobId>,
    pub(crate) edits: Option<Edits>,
    pub(crate) open: Option<OpenRetry>,
}

/// What a page has changed.
#[derive(Default)]
pub(crate) struct Retried {
    pub(crate) taken: KeysTaken,
    /// The jobs whose pending cancellations it has withdrawn.
    pub(crate) withdrawn: Vec<JobId>,
}

impl RetryPage {
    /// The page for jobs that no workflow needs, without a cutoff. Tests and the cost gate send it without the planner.
    #[must_use]
    pub fn of(jobs: Vec<JobId>) -> Self {
        Self { jobs, ..Self::default() }
    }

    /// The jobs to retry.
    #[must_use]
    pub fn jobs(&self) -> &[JobId] {
        &self.jobs
    }

    /// After the inner error, the transaction must be rolled back.
    pub(crate) async fn retry(
        &self,
        tx: &mut impl Transaction,
    ) -> Result<Result<Retried, Sent>, Stop> {
        // This comes first, because a retry erases the evidence.
        let any = |jobs: &[JobId]| (!jobs.is_empty()).then(|| jobs.to_vec());
        let deliberate = any(&self.unless_deliberate).map(|jobs| FindDeliberate { jobs });
        let hooked = any(&self.unless_hooked).map(|jobs| FindHooked { jobs });
        // The check sees all these requests. A cancellation that is requested later stays.
        let earlier = requests_for([&self.jobs[..], &self.spared].concat());
        let (earlier, deliberate, hooked) = tx.ask((earlier, deliberate, hooked)).await?;
        if deliberate.into_iter().chain(hooked).any(|jobs| !jobs.is_empty()) {
            return Ok(Err(Sent { is_rolled_back: true, ..Sent::default() }));
        }

        let mut jobs = self.jobs.clone();
        jobs.sort_unstable();
        jobs.dedup();
        let cutoff = self.cutoff.as_ref();
        let mut taken = KeysTaken::default();
        if let Some((edited, args)) = self.args.clone() {
            jobs.retain(|job| *job != edited);
            taken = retry_keeping_requests(tx, vec![edited], cutoff, Some(args)).await?;
        }
        for jobs in jobs.chunks(RETRY_KEYED_MAX as usize) {
            taken.add(retry_keeping_requests(tx, jobs.to_vec(), cutoff, None).await?);
        }
        let moved = taken.moved.iter().map(|(job, _)| *job);
        let saved = IdSet::from_iter(moved.chain(self.spared.iter().copied()));
        let mut earlier = earlier.unwrap_or_default();
        earlier.retain(|it| saved.contains(it.job) && !self.keeps_cancels.contains(it.job));
        let withdrawn = withdraw_cancels_among(tx, earlier).await?;
        if let Some(edits) = &self.edits {
            let notes = edits.apply(tx, self.compare(&taken).notes, self.args.is_some()).await?;
            if !notes.is_empty() {
                return Ok(Err(Sent { notes, is_rolled_back: true, ..Sent::default() }));
            }
        }

        // A workflow acts on a child's failure under the lock that the retry has taken, so one of the two sees the other.
        let db = &mut Within(tx);
        let children = Vec::from_iter(self.unless_abandoned.iter());
        let mut given_up = find_abandoned(db, &children).await?;
        let mut walk = Walk::to_owners(self.unless_given_up.clone());
        while let Some(needs) = walk.next(db).await? {
            given_up.extend(
                needs.into_iter().filter(has_given_up).map(|it| (it.target.id, it.owner.id)),
            );
        }
        if !given_up.is_empty() {
            return Ok(Err(Sent { given_up, is_rolled_back: true, ..Sent::default() }));
        }
        tx.ask(self.open.clone()).await?;
        Ok(Ok(Retried { taken, withdrawn }))
    }

    /// Notes the jobs that were not retried after all.
    fn compare(&self, taken: &KeysTaken) -> Sent {
        let mut sent = Sent::default();
        let conflicts = taken.conflicts.iter();
        sent.notes.extend(
            conflicts.clone().map(|it| Note::new(Effect::KeyHeld, it.job, it.holder, None)),
        );
        let moved = taken.moved.iter().map(|(job, _)| *job);
        sent.compare(&self.jobs, moved.chain(conflicts.map(|it| it.job)));
        sent
    }
}

impl Operation for RetryPage {
    /// With the lanes to announce.
    type Outcome = (Sent, Vec<LaneId>);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Retried { taken, withdrawn } =
            self.retry(tx).await?.map_err(|sent| End::With((sent, Vec::new())))?;
        let mut sent = self.compare(&taken);
        sent.compare_withdrawn(&self.spared, withdrawn);
        Ok((sent, lanes_of(&taken.moved)))
    }
}
