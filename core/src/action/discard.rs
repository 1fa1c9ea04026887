//! Decides discards, and moves to the dead letters.

use alloc::vec::Vec;

use super::survey::read_rows;
use super::{Change, Effect, Facts, Note, PagePlan, Reader, Request};
use crate::admin::surveyed::Stored;
use crate::ids::JobId;

pub(super) fn discard(request: &Request, facts: &Facts) -> PagePlan {
    let mut plan = PagePlan::default();
    for (job, row) in facts.each() {
        match request.check(job, row) {
            Ok(row) => plan.take(row),
            Err(skip) => plan.notes.push(skip),
        }
    }
    plan.with_change(|jobs| Change::Discard { jobs, until: request.cutoff() })
}

pub(super) fn dead_letter(request: &Request, facts: &Facts) -> PagePlan {
    let mut plan = PagePlan::default();
    for (job, row) in facts.each() {
        let checked = request.check_state(job, row).and_then(|row| match row.stored {
            Stored::DeadLetter => Err(Note::wrong_state(job, row.state)),
            Stored::HistoryWithoutArgs => Err(Note::of(Effect::ArgsMissing, job)),
            _ => request.check_previewed(row),
        });
        match checked {
            Ok(row) => plan.take(row),
            Err(skip) => plan.notes.push(skip),
        }
    }
    plan.with_change(Change::DeadLetter)
}

pub(super) async fn not_dead_letters<R: Reader>(
    db: &mut R,
    jobs: Vec<JobId>,
) -> Result<Vec<JobId>, R::Error> {
    let rows = read_rows(db, jobs).await?.into_values();
    Ok(rows.filter(|row| row.stored != Stored::DeadLetter).map(|row| row.job).collect())
}
