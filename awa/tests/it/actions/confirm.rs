//! A late confirmation changes the previewed jobs that still match, and no others.

use anyhow::{Result, ensure};
use awa::Effect::{Changed, GivenUp, KeyHeld, LeftBehind, Revived};

use super::case::{Case, Event, Verb};
use super::paths::{Call, applies};
use super::report::Report;
use super::state::{Backend, State};
use super::tables;

pub async fn check(backend: Backend, case: &Case, call: &Call) -> Result<()> {
    let mut state = State::build(backend, case).await;
    let plan = Report::plan(call.action(&state.client, call.by_term_or_ids())).await?;
    state.release().await;
    state.operator.retried.clear();
    state.handler.log().runs.clear();
    state.replay(&case.meanwhile).await;
    let before = state.tables().await;
    let log = state.handler.log().clone();
    let confirmation = state.client.confirm(&plan.summary).page_size(case.request.page_size);
    let hours = case.meanwhile.iter().map(|event| match event {
        Event::Advance { hours } => *hours,
        _ => 0,
    });
    let has_expired = call.verb == Verb::Rerun && hours.sum::<u32>() >= 12;
    let done = match Report::perform(confirmation).await {
        // The named step may have been forgotten meanwhile.
        Err(_) if call.lacks_step(&state.client).await => return Ok(()),
        Err(_) if call.leaves_paused_group(&state, &before) => return Ok(()),
        Err(error) if has_expired && format!("{error:#}").contains("expires") => return Ok(()),
        done => done?,
    };
    let both = format!("{}\n{}", plan.summary, done.summary);

    let reported = done.jobs(&[Changed, Revived]);
    let previewed = plan.jobs(&[Changed, Revived]);
    ensure!(reported.is_subset(&previewed), "other jobs are changed: {both}");
    for job in tables::differing(&before, &state.tables().await) {
        let is_new = !log.jobs.contains_key(&job);
        ensure!(reported.contains(&job) || is_new, "a change is hidden: job {job}, {both}");
    }
    let matching = call.filter.as_ref().map_or(call.ids.clone(), |it| it.matches(&before, &log));
    for job in call.ids.iter().copied().filter(|job| plan.has(*job, &[Changed])) {
        let has_note = done.notes.iter().any(|note| note.job == job);
        let is_tree = matches!(call.verb, Verb::CancelTree { .. });
        ensure!(has_note || is_tree, "a previewed job has no note: job {job}, {both}");
        let has_ended_again = before.get(&job).is_some_and(tables::Row::has_stopped)
            && (state.operator.retried.contains(&job) || log.runs.iter().any(|run| run.job == job));
        if !matching.contains(&job) || has_ended_again {
            let is_descendant = is_tree && log.jobs[&job].spawner.is_some();
            let is_spared = !done.has(job, &[Changed]);
            ensure!(is_spared || is_descendant, "a job no longer matched: job {job}, {both}");
        } else if before.get(&job).is_some_and(|row| applies(call.verb, row)) {
            let is_taken = done.has(job, &[Changed, KeyHeld, GivenUp, LeftBehind]);
            ensure!(is_taken, "a job that still matches is skipped: job {job}, {both}");
        }
    }
    Ok(())
}
