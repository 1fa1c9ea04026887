//! Compares what observers see and what is stored with the reference.

use awa::engine::Payload;
use awa::workflow::PromiseOutcome;
use awa::{JobRow, JobState};
use serde::Deserialize;
use tokio::time::Instant;

use super::Life;
use crate::fleet::scripted::desk::Observed;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::reference::{Conduct, Record};
use crate::fleet::scripted::settings::QUEUE;
use crate::fleet::scripted::window::Window;

fn record_of(row: &JobRow) -> Checked<Record> {
    #[derive(Deserialize)]
    struct Members {
        progress: Option<u64>,
    }
    let payload = row.payload.as_deref();
    let Members { progress } = serde_json::from_str(payload.unwrap_or("{}"))?;
    let errors = Payload::parse(payload).errors().into_iter();
    Ok(Record {
        state: row.state,
        attempt: row.attempt.0,
        run_lease: row.run_lease.0,
        errors: errors.filter_map(|entry| entry.attempt.zip(entry.error)).collect(),
        // Clients do not report the progress of a completed job.
        progress: progress.filter(|_| row.state != JobState::Completed),
    })
}

impl Life {
    pub(super) fn check_row(&self, row: &JobRow) -> Checked {
        self.probe.same("row", &record_of(row)?, &self.reference.record)
    }

    /// Checks an outcome, and waits until it is stored. Returns the run time of a deferred job.
    pub(super) async fn check_outcome(
        &mut self,
        conduct: &Conduct,
        Observed { outcome, at }: &Observed,
        started_at: Instant,
    ) -> Checked<Option<Instant>> {
        let (probe, expected) = (self.probe.clone(), self.reference.predict(conduct));
        let found = (outcome.kind(), outcome.state(), outcome.error(), outcome.delay());
        let has_error = match (expected.error, outcome.error()) {
            (Some(part), Some(error)) => !error.is_empty() && error.contains(part),
            (part, error) => part == error,
        };
        let has_delay = match (&expected.delay, outcome.delay()) {
            (Some(range), Some(delay)) => range.contains(&delay),
            (range, delay) => range.is_none() && delay.is_none(),
        };
        let is_right = (found.0, found.1) == (expected.kind, expected.state);
        probe.holds("outcome", is_right && has_error && has_delay, &(found, &expected, conduct))?;
        let level = probe.site.stage.oracle.lock().logged.remove(&self.id);
        probe.holds("log level", expected.levels(conduct).contains(&level), &(level, conduct))?;
        let duration = Some(*at - started_at);
        probe.same("run time", (outcome.queue(), outcome.duration()), (QUEUE, duration))?;

        let has_committed = conduct.own_end.has_committed();
        let state = if has_committed { JobState::Completed } else { expected.state };
        self.reference.store(state, outcome.error());
        if state == JobState::Available || self.is_woken() {
            // The row is checked when the job starts again, which may have happened by now.
            return Ok(None);
        }
        let window = probe.site.promptly_since(*at);
        let is_stored = |row: &JobRow| row.worker.is_none();
        let row = probe.row_when("stored outcome", (self.id, window), is_stored).await?;
        self.check_row(&row)?;
        let Some(delay) = outcome.delay().filter(|_| !has_committed) else { return Ok(None) };
        let run_at = probe.local(row.run_at);
        probe.timely("stored run time", run_at, Window::since(*at).after(delay))?;
        Ok(Some(run_at))
    }

    /// Whether the job is suspended for a value that has arrived.
    pub(super) fn is_woken(&self) -> bool {
        let wait = self.journal.suspended_by.and_then(|name| self.journal.waits.get(name));
        self.state() == JobState::WaitingExternal && wait.is_some_and(|wait| wait.value.is_some())
    }

    /// Checks the result and the hook of a finished job.
    pub(super) async fn check_finished(&mut self, effects: Window) -> Checked {
        let (probe, state) = (self.probe.clone(), self.state());
        let error = self.reference.record.errors.last().map(|(_, error)| error.clone());
        let result = self.result.filter(|_| state == JobState::Completed);
        let is_cancelled = state == JobState::Cancelled;
        let is_due = |hook: &mut super::Hook| {
            state == JobState::Failed || is_cancelled && hook.runs_on_cancel
        };
        if let Some(hook) = self.hook.take_if(is_due) {
            let handler = hook.probe.start("start of a hook", effects).await?;
            let found = handler.attempt.failed_job().map(|of| (of.job, of.is_cancelled, of.error));
            probe.same(
                "failed job of a hook",
                found,
                Some((self.id, is_cancelled, error.clone())),
            )?;
            hook.probe.complete(handler).await?;
        }
        let found = probe.site.client.workflow(self.id).await?.result();
        let value = found.as_ref().and_then(|found| found.json()).map(serde_json::from_str);
        probe.same("result", value.transpose()?.flatten(), result)?;
        let Some(tracked) = &self.tracked else { return Ok(()) };
        let expected = match state {
            JobState::Completed => (PromiseOutcome::Completed, None),
            JobState::Failed => (PromiseOutcome::Failed, error),
            _ => (PromiseOutcome::Cancelled, error),
        };
        let status = tracked.status().await?;
        probe.same("status", (status.outcome(), status.error()), (Some(expected.0), expected.1))
    }
}
