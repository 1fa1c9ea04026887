//! Finds what an erasure has to leave. The rules ignore the rows of the erased jobs, so they give the same notes before and after
//! the changes.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use crate::action::graph::Walk;
use crate::action::survey::read_rows;
use crate::action::{Effect, IdSet, Note, OnNote, Reader, Seen, cancel};
use crate::ids::JobId;
use crate::state::JobState;
use crate::step::ask::FindHooked;
use crate::workflow::graph::{Bond, Need};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

pub(in crate::action) async fn conclude<R: Reader>(
    db: &mut R,
    seen: &Seen,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let erased = &seen.changed;
    cancel::conclude(db, seen, &mut |note: Note| {
        if note.effect != Effect::RunsHook || !erased.contains(note.job) {
            on_note(note);
        }
    })
    .await?;
    note_needed(db, erased, on_note).await?;
    note_detached(db, erased, on_note).await?;
    let mut unread = erased.clone();
    while !unread.is_empty() {
        for job in db.read(FindHooked { jobs: unread.pop_first(db.page_size()) }).await? {
            on_note(Note::of(Effect::HookHasRun, job));
        }
    }
    Ok(())
}

/// Notes the erased jobs whose result, or a waiter's copy of whose error, stays for a job that can still run.
async fn note_needed<R: Reader>(
    db: &mut R,
    erased: &IdSet,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let mut noted = IdSet::default();
    let mut note = |job: JobId, reader: JobId| {
        if noted.insert(job) {
            let detail = Some(format!("needed by job {reader}"));
            on_note(Note::new(Effect::StillNeeded, job, Some(reader), detail));
        }
    };
    let has_result = |need: &Need| need.target.outcome == Some(PromiseOutcome::Completed);
    let mut members = BTreeMap::<JobId, IdSet>::new();
    let mut walk = Walk::to_owners(erased.clone());
    while let Some(mut needs) = walk.next(db).await? {
        needs.retain(|need| has_result(need) || need.wait.is_some());
        for Need { owner, target, .. } in &needs {
            if owner.kind == PromiseKind::Batch {
                members.entry(owner.id).or_default().insert(target.id);
            }
        }
        for need in with_live_owners(db, needs, erased).await? {
            note(need.target.id, need.owner.id);
        }
    }
    let mut walk = Walk::to_owners(members.keys().copied().collect());
    while let Some(needs) = walk.next(db).await? {
        for need in with_live_owners(db, needs, erased).await? {
            let members = members.remove(&need.target.id).unwrap_or_default();
            members.iter().for_each(|member| note(member, need.owner.id));
        }
    }
    Ok(())
}

/// The needs whose owners are not erased, and are unfinished or can be retried.
async fn with_live_owners<R: Reader>(
    db: &mut R,
    mut needs: Vec<Need>,
    erased: &IdSet,
) -> Result<Vec<Need>, R::Error> {
    needs.retain(|need| need.owner.kind == PromiseKind::Job && !erased.contains(need.owner.id));
    let rows = read_rows(db, needs.iter().map(|need| need.owner.id).collect()).await?;
    needs.retain(|need| {
        rows.get(&need.owner.id).is_some_and(|row| row.state != JobState::Completed)
    });
    Ok(needs)
}

async fn note_detached<R: Reader>(
    db: &mut R,
    erased: &IdSet,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let mut known = erased.clone();
    let mut walk = Walk::to_targets(erased.clone());
    while let Some(needs) = walk.next(db).await? {
        for Need { owner, target, child, .. } in needs {
            if child == Some(Bond::Detached) && known.insert(target.id) {
                on_note(Note::caused(Effect::Detached, target.id, owner.id));
            }
        }
    }
    Ok(())
}
