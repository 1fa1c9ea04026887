//! Takes each path on its own copy of a state, and compares the results.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use awa::{Effect, JobId, Selection};

use super::case::{Case, Verb};
use super::evidence::Evidence;
use super::handler::Run;
use super::paths::UNUSED_ID;
use super::preview::Preview;
use super::report::Report;
use super::state::{Aftermath, Backend, State};
use super::tables::{self, Tables};
use super::{claims, confirm, omissions, reference, runs};

/// The paths that are compared with a selection of exactly the call's ids, in one page.
#[derive(Clone, Copy, Debug)]
enum Path {
    MoreIds,
    Term,
    Confirmation,
    Method,
}

/// Returns the effects of the plan.
pub async fn check(backend: Backend, case: &Case) -> Result<BTreeSet<Effect>> {
    let Some(evidence) = Box::pin(gather(backend, case)).await? else { return Ok(BTreeSet::new()) };
    let checked = async {
        claims::check(&evidence)?;
        omissions::check(&evidence)?;
        runs::check(&evidence)?;
        reference::check(&evidence)?;
        Box::pin(compare_paths(backend, case, &evidence)).await?;
        Box::pin(confirm::check(backend, case, &evidence.call)).await.context("confirmed late")
    };
    checked.await.with_context(|| evidence.to_string())?;
    Ok(evidence.plan.summary.effects().collect())
}

/// `None` if the action is rightly rejected.
async fn gather(backend: Backend, case: &Case) -> Result<Option<Evidence>> {
    let state = State::build(backend, case).await;
    let before = state.tables().await;
    let Some(preview) = Preview::of(&case.request, &state, &before).await? else {
        return same_tables(&state.tables().await, &before).map(|()| None);
    };
    let Preview { call, plan, journals, .. } = &preview;
    if call.filter.is_some() {
        let all = call.verb.states().iter().copied().fold(Selection::all(), Selection::state);
        let ticked = call.action(&state.client, all).among(call.ids.clone());
        Report::plan(ticked).await?.agrees_with(plan, None).context("among all jobs")?;
    }
    same_tables(&state.tables().await, &before).context("after the preview")?;
    let done = Report::perform(call.action(&state.client, call.by_ids())).await?;
    done.agrees_with(plan, None).context("against the preview")?;
    let copies = done.copies;
    let remaining = tables::journals(&state.client, &call.ids).await;
    let forgotten = tables::settled(&(journals - &remaining));
    let acted = state.finish().await;
    let untouched = State::build(backend, case).await.finish().await;
    same_tables(&untouched.after, &before).context("in a replay of the state")?;
    Ok(Some(Evidence { preview, forgotten, copies, acted, untouched }))
}

async fn compare_paths(backend: Backend, case: &Case, evidence: &Evidence) -> Result<()> {
    // Hooks and the jobs of a graph join their lanes page by page, so their order is equal only for equal pages.
    let pages_matter = evidence.retry().revives != super::case::Revives::OnlySelected
        || evidence.retry().forget.is_some()
        || evidence.plan.summary.count(Effect::RunsHook) > 1;
    let mut paged = None;
    for path in [Path::Confirmation, Path::Method, Path::MoreIds, Path::Term] {
        let context = || format!("by {path:?}");
        let Some(ours) = take(path, backend, case, evidence).await.with_context(context)? else {
            continue;
        };
        same_changes(&ours, &evidence.acted).with_context(context)?;
        if pages_matter && matches!(path, Path::MoreIds) {
            paged = Some(ours);
        } else {
            same_runs(&ours, paged.as_ref().unwrap_or(&evidence.acted)).with_context(context)?;
        }
    }
    Ok(())
}

/// `None` if the path cannot express the call.
async fn take(
    path: Path,
    backend: Backend,
    case: &Case,
    evidence: &Evidence,
) -> Result<Option<Aftermath>> {
    let Preview { call, plan, .. } = &evidence.preview;
    // It must not shift the pages, which a cancellation takes from the highest id.
    let is_descending = matches!(call.verb, Verb::Cancel | Verb::CancelTree { .. });
    let unused = if is_descending && call.limit.is_none() { JobId(0) } else { UNUSED_ID };
    let selection = match (path, &call.filter) {
        (Path::MoreIds, _) if call.verb.takes_one_id() => call.by_ids(),
        (Path::MoreIds, _) => Selection::ids(call.ids.iter().copied().chain([unused]).rev()),
        (Path::Term, None) => return Ok(None),
        (Path::Method, _) if call.limit.is_some() => return Ok(None),
        _ => call.by_term_or_ids(),
    };
    let state = State::build(backend, case).await;
    let action = || call.action(&state.client, selection.clone());
    let page_size = case.request.page_size;
    match path {
        Path::MoreIds | Path::Term => {
            let preview = Report::plan(action().page_size(page_size)).await?;
            preview.agrees_with(plan, Some(unused)).context("in the preview")?;
            Report::perform(action().page_size(page_size)).await?.agrees_with(&preview, None)?;
        }
        Path::Confirmation => {
            let preview = action().plan().await?;
            Report::perform(state.client.confirm(&preview)).await?.agrees_with(plan, None)?;
            if call.verb == Verb::Rerun {
                let again = Report::perform(state.client.confirm(&preview).page_size(page_size));
                let skipped = again.await?.jobs(&[Effect::AlreadyRerun]);
                ensure!(skipped == plan.jobs(&[Effect::Changed]), "a repetition skips {skipped:?}");
            }
        }
        Path::Method => {
            let Some(done) = call.by_method(&state.client).await? else { return Ok(None) };
            check_outcome(&BTreeSet::from_iter(done), evidence)?;
        }
    }
    Ok(Some(state.finish().await))
}

fn check_outcome(done: &BTreeSet<JobId>, evidence: &Evidence) -> Result<()> {
    let mut changed = tables::differing(&evidence.before, &evidence.acted.after);
    changed.extend(evidence.plan.jobs(&[Effect::Changed]));
    changed.retain(|job| evidence.past.jobs.contains_key(job));
    ensure!(*done == changed, "the outcome differs: {done:?} instead of {changed:?}");
    Ok(())
}

fn same_changes(ours: &Aftermath, theirs: &Aftermath) -> Result<()> {
    same_tables(&ours.after, &theirs.after).context("after the action")?;
    same_tables(&ours.settled, &theirs.settled).context("once settled")?;
    ensure!(ours.failures == theirs.failures, "the stored failures differ: {:?}", ours.failures);
    Ok(())
}

fn same_runs(ours: &Aftermath, theirs: &Aftermath) -> Result<()> {
    let without_id = |run: &Run| Run { job: UNUSED_ID, ..run.clone() };
    let runs = |copy: &Aftermath| Vec::from_iter(copy.log.runs.iter().map(without_id));
    ensure!(runs(ours) == runs(theirs), "the runs differ: {}", ours.log);
    same_tables(&ours.end, &theirs.end).context("in the end")
}

/// Ignores the ids, because some paths use up more of them.
fn same_tables(ours: &Tables, theirs: &Tables) -> Result<()> {
    let mut missing = Vec::from_iter(theirs.values());
    let mut extra = Vec::new();
    for row in ours.values() {
        match missing.iter().position(|other| *other == row) {
            Some(at) => _ = missing.remove(at),
            None => extra.push(row),
        }
    }
    ensure!(extra.is_empty() && missing.is_empty(), "the tables differ: {extra:?} for {missing:?}");
    Ok(())
}
