//! Plans an operator's action on selected jobs, one page at a time (docs/internals/actions.md).
//!
//! The caller passes the selected ids to [`admit`] and [`begin`]. For each page, it then calls [`survey()`] and [`decide`], passes the
//! plan's changes to [`send()`] unless it is previewing, and passes what differed to [`settle`]. Finally, [`conclude`] notes the
//! effects on related jobs. No other function knows whether changes are being sent.

mod cancel;
mod discard;
mod effects;
mod erase;
mod graph;
mod id_set;
mod moves;
mod order;
pub(crate) mod pending;
mod plan;
mod request;
mod rerun;
mod reschedule;
pub(crate) mod retry;
mod seen;
mod send;
pub(crate) mod survey;
mod tally;

use alloc::vec::Vec;

pub use self::cancel::Cancellation;
pub use self::cancel::tree::{Branch, Extent, left_running, walk_tree};
pub use self::effects::{Effect, Note};
pub use self::id_set::IdSet;
pub use self::moves::MovePage;
pub use self::moves::keys::KeyPage;
pub use self::moves::route::Route;
pub use self::moves::surveyed::MoveSurveyed;
pub use self::plan::{Change, PagePlan, Sent};
pub use self::request::{Coverage, Forget, Request, RetryOptions, Revives, Tree, Verb};
pub use self::rerun::page::{RerunPage, RerunToken};
pub use self::reschedule::ReschedulePage;
pub use self::retry::abandoned::find_abandoned;
pub use self::retry::together::RetryPage;
pub use self::seen::Seen;
pub use self::send::{Writer, send};
pub use self::survey::{Facts, Reader, read_stored};
pub use self::tally::{JobCount, Tally};
pub use crate::admin::withdraw::{
    CancelAfterRequests, WithdrawRetries, mark_deliberate, requests_for, unmarked,
};
use crate::fault::UserError;
use crate::ids::JobId;

/// Receives the notes of a walk, which may be too many to collect.
pub type OnNote<'a> = &'a mut (dyn FnMut(Note) + Send);

/// Returns those of a page of matching jobs that count against the action's limit. The others would match again in every run,
/// and use it up.
pub async fn admit<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
    jobs: Vec<JobId>,
) -> Result<Vec<JobId>, R::Error> {
    match &request.verb {
        Verb::Retry(options) => retry::admit(db, options, seen, jobs).await,
        Verb::DeadLetter if !request.is_by_id => discard::not_dead_letters(db, jobs).await,
        Verb::Discard
        | Verb::DeadLetter
        | Verb::Cancel { .. }
        | Verb::Erase { .. }
        | Verb::Reschedule(_)
        | Verb::Rerun(_)
        | Verb::Move { .. } => Ok(jobs),
    }
}

/// Takes the selected jobs, and reads what their changes would hide from later pages.
pub async fn begin<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
    jobs: IdSet,
) -> Result<(), R::Error> {
    seen.selected.extend(jobs.iter());
    seen.known.extend(jobs.iter());
    seen.pending = jobs;
    match &request.verb {
        Verb::Retry(options) => retry::begin(db, request, options, seen).await,
        Verb::Cancel { tree, .. } => cancel::begin(db, request, *tree, seen).await,
        Verb::Erase { .. } => erase::begin(db, request, seen).await,
        Verb::Move { .. } => moves::begin(db, request, seen).await,
        Verb::Rerun(_) => rerun::begin(db, request, seen).await,
        Verb::Discard | Verb::DeadLetter | Verb::Reschedule(_) => Ok(()),
    }
}

/// Reads the next page. Returns `None` after the last.
pub async fn survey<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    match &request.verb {
        Verb::Retry(options) => retry::survey(db, request, options, seen).await,
        Verb::Cancel { tree, .. } => cancel::survey(db, request, *tree, seen).await,
        Verb::Erase { .. } => erase::survey(db, request, seen).await,
        Verb::Move { .. } => moves::survey(db, request, seen).await,
        Verb::Reschedule(_) => reschedule::survey(db, request, seen).await,
        Verb::Rerun(token) => rerun::survey(db, request, *token, seen).await,
        Verb::Discard | Verb::DeadLetter => {
            Facts::read(db, seen.pending.pop_first(request.page_size)).await
        }
    }
}

/// Decides what happens to a page's jobs.
#[must_use]
pub fn decide(request: &Request, facts: &Facts, seen: &mut Seen) -> PagePlan {
    seen.processed.extend(facts.jobs.iter().copied());
    match &request.verb {
        Verb::Retry(options) => retry::decide(request, options, facts, seen),
        Verb::Discard => discard::discard(request, facts),
        Verb::DeadLetter => discard::dead_letter(request, facts),
        Verb::Cancel { grace, .. } => cancel::decide(request, *grace, facts, seen),
        Verb::Erase { grace } => erase::decide(request, *grace, facts, seen),
        Verb::Reschedule(run_at) => reschedule::decide(request, *run_at, facts),
        Verb::Move { .. } => moves::decide(request, facts, seen),
        Verb::Rerun(token) => rerun::decide(request, *token, facts, seen),
    }
}

/// Returns a page's final notes: those of its plan, except where the changes turned out differently.
#[must_use]
pub fn settle(mut plan: PagePlan, sent: Sent, seen: &mut Seen) -> PagePlan {
    if sent.is_rolled_back {
        retry::start_over(&plan, &sent.given_up, seen);
        plan = PagePlan::default();
    }
    for row in &sent.jobs {
        seen.known.insert(row.job);
        seen.processed.insert(row.job);
    }
    sent.too_late.iter().for_each(|job| _ = seen.withdrawn.remove(job));
    let plan = plan.corrected(sent);
    plan.notes.iter().for_each(|note| seen.record(note));
    plan
}

/// Notes what the changes mean for jobs that were in no page.
pub async fn conclude<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    retry::note_left_out(seen, on_note);
    let previewed = request.previewed.iter().flat_map(|jobs| jobs.iter());
    let mut unmatched = IdSet::from_iter(previewed.filter(|job| !seen.settled.contains(*job)));
    while let Some(facts) = Facts::read(db, unmatched.pop_first(request.page_size)).await? {
        for (job, row) in facts.each() {
            on_note(request.check(job, row).err().unwrap_or(Note::of(Effect::Raced, job)));
        }
    }
    match &request.verb {
        _ if !request.wants_advice => Ok(()),
        Verb::Retry(_) => retry::conclude(db, seen, on_note).await,
        Verb::Discard => retry::leftovers::after_discard(db, &seen.changed, on_note).await,
        Verb::Cancel { .. } => cancel::conclude(db, seen, on_note).await,
        Verb::Erase { .. } => erase::leftovers::conclude(db, seen, on_note).await,
        Verb::DeadLetter | Verb::Reschedule(_) | Verb::Move { .. } | Verb::Rerun(_) => Ok(()),
    }
}
