//! Sends the changes of a plan, and reports where they turn out differently.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::future::Future;

use super::moves::send::{move_jobs, move_keys};
use super::survey::read_rows;
use super::{Cancellation, Change, Effect, IdSet, Note, Reader, RerunPage, Sent};
use crate::Lane;
use crate::enqueue::append::lanes_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::names::QueueName;
use crate::operation::Operation;
use crate::ops::{DeadLetterFailed, DeleteSuccesses, DiscardFailed};
use crate::step::ask::ScrubRemains;
use crate::time::Instant;

/// Runs the operations that a change consists of.
pub trait Writer: Reader<Error: From<UserError>> {
    /// Runs an operation in a transaction of its own.
    fn write<O: Operation + Clone>(
        &mut self,
        operation: O,
    ) -> impl Future<Output = Result<O::Outcome, Self::Error>> + Send;

    /// Cancels batches and jobs. That needs a clock, because handlers get a grace period.
    fn cancel(
        &mut self,
        change: &Cancellation,
    ) -> impl Future<Output = Result<Sent, Self::Error>> + Send;

    /// The lanes of a queue, which may come from a cache.
    fn lanes(
        &mut self,
        queue: &QueueName,
    ) -> impl Future<Output = Result<Arc<[Lane]>, Self::Error>> + Send;

    /// Announces that these lanes, if any, have new jobs.
    fn wake(&mut self, lanes: Vec<LaneId>);
}

/// Sends the changes of a page, in order.
pub async fn send<W: Writer>(db: &mut W, changes: &[Change]) -> Result<Sent, W::Error> {
    let mut sent = Sent::default();
    for change in changes {
        match change {
            Change::Retry(page) => {
                let (retried, lanes) = db.write(page.clone()).await?;
                db.wake(lanes);
                sent = retried;
            }
            Change::CloseRetries(close) => {
                db.write(close.clone()).await?;
            }
            Change::Discard { jobs, until } => {
                sent.compare(jobs, discard(db, jobs, *until).await?);
            }
            Change::DeadLetter(jobs) => {
                let (done, _) = db.write(DeadLetterFailed::jobs(jobs.clone())).await?;
                sent.compare(jobs, done.moved);
            }
            Change::Cancel(change) => sent = db.cancel(change).await?,
            Change::DropHooks(hooks) => {
                db.write(hooks.clone()).await?;
            }
            Change::Erase { cancellation, jobs } => sent = erase(db, cancellation, jobs).await?,
            Change::Scrub(remains) => {
                db.write(remains.clone()).await?;
            }
            Change::Reschedule(page) => {
                let changed = db.write(page.clone()).await?;
                if page.run_at.is_none() {
                    db.wake(lanes_of(&changed));
                }
                sent.compare(&page.jobs, changed.into_iter().map(|(job, _)| job));
            }
            Change::Move(page) => move_jobs(db, page, &mut sent).await?,
            Change::MoveKeys(page) => sent = move_keys(db, page).await?,
            Change::Rerun(page) => rerun(db, page.clone(), &mut sent).await?,
        }
    }
    Ok(sent)
}

/// Returns the jobs that were discarded.
async fn discard<W: Writer>(
    db: &mut W,
    jobs: &[JobId],
    until: Option<Instant>,
) -> Result<Vec<JobId>, W::Error> {
    let mut scan = DiscardFailed::selected(jobs.to_vec(), until)?;
    while let Some(piece) = scan.next() {
        scan.take(db.write(piece).await?)?;
    }
    Ok(scan.outcome().discarded)
}

/// However a job has ended by now, it is deleted. Only a job that is still stored afterwards is skipped.
async fn erase<W: Writer>(
    db: &mut W,
    cancellation: &Cancellation,
    jobs: &[JobId],
) -> Result<Sent, W::Error> {
    let mut sent = Sent::default();
    if !cancellation.chosen.is_empty() {
        sent.notes = db.cancel(cancellation).await?.notes;
        sent.notes.retain(|note| note.effect == Effect::Forced);
    }
    let discarded = IdSet::from_iter(discard(db, jobs, None).await?);
    let mut left = Vec::from_iter(jobs.iter().copied().filter(|job| !discarded.contains(*job)));
    if !left.is_empty() {
        let deleted = db.write(DeleteSuccesses { jobs: left.clone() }).await?;
        left.retain(|job| !deleted.contains(job));
    }
    if !left.is_empty() {
        db.write(ScrubRemains { jobs: left.clone() }).await?;
        let stored = read_rows(db, left).await?;
        sent.notes.extend(stored.into_keys().map(|job| Note::of(Effect::Raced, job)));
    }
    Ok(sent)
}

async fn rerun<W: Writer>(
    db: &mut W,
    mut page: RerunPage,
    sent: &mut Sent,
) -> Result<(), W::Error> {
    while !page.jobs.is_empty() {
        match db.write(page.clone()).await? {
            Ok((copies, lanes)) => {
                sent.copies.extend(page.jobs.drain(..).zip(copies));
                db.wake(lanes);
            }
            Err(skips) => {
                let skipped = IdSet::from_iter(skips.iter().map(|note| note.job));
                page.jobs.retain(|job| !skipped.contains(*job));
                sent.notes.extend(skips);
            }
        }
    }
    Ok(())
}
