//! What a handler does before it ends: the choice of an action, progress, results and extensions.

use std::time::Duration;

use awa::engine::Step;
use awa::engine::limits::PROGRESS_BYTES_MAX;
use tokio::time::{Instant, sleep};

use super::journal::Awaited;
use super::{Company, Run};
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::site::RECOVERY;
use crate::fleet::scripted::window::{PROMPT, SECOND, Window};

/// The longest time that an action takes, unless it extends the attempt itself.
const ACTION_TAKES: Duration = Duration::from_secs(6);
/// The interval between a worker's writes of progress.
const PROGRESS_EVERY: Duration = SECOND;

impl Run<'_> {
    pub(super) async fn act(&mut self) -> Checked {
        self.ensure_time(ACTION_TAKES).await?;
        match self.random().within(1..=26) {
            1..=2 => sleep(self.random().millis(0..=4_000)).await,
            3..=4 => self.report_progress()?,
            5..=7 => self.publish_progress().await?,
            8..=10 => self.set_result()?,
            11..=12 => self.extend(self.random().millis(0..=50_000)).await?,
            13..=15 => self.step().await?,
            16..=17 => self.step_in_transaction().await?,
            18 => self.wait(Awaited::Time).await?,
            19..=20 => self.wait(Awaited::Signal).await?,
            21 => self.wait(Awaited::Job).await?,
            22 => self.wait_in_place().await?,
            23..=24 => self.transact().await?,
            25 => self.hand_back().await?,
            _ if self.life.company == Company::Alone => self.outlast_outage().await?,
            _ => self.report_progress()?,
        }
        self.probe.same("no shutdown notice", self.attempt.is_shutting_down(), false)?;
        let stop = (self.attempt.stop_reason(), self.attempt.is_cancelled());
        self.probe.same("no stop without a cause", stop, (None, false))
    }

    pub(super) fn report_progress(&mut self) -> Checked {
        let value = self.probe.site.fresh();
        self.probe.note(format_args!("it reports the progress {value}"));
        if value.is_multiple_of(2) {
            self.probe.note(format_args!("that is a checkpoint"));
            self.attempt.set_checkpoint(&value)?;
            self.life.reference.has_new_checkpoint = true;
        } else {
            self.attempt.progress(&value)?;
        }
        self.life.reference.record.progress = Some(value);
        if self.random().percent(5) {
            let oversized = self.attempt.progress(&"x".repeat(PROGRESS_BYTES_MAX));
            self.probe.holds("oversized progress", oversized.is_err(), &oversized)?;
        }
        Ok(())
    }

    async fn publish_progress(&mut self) -> Checked {
        let is_lost =
            self.life.may_lose(|step| matches!(step, Step::SaveClaimedProgress { .. }))?;
        self.report_progress()?;
        if self.random().percent(30) {
            // A value that changes while the previous one is being written.
            sleep(self.random().millis(0..=3)).await;
            self.report_progress()?;
        }
        sleep(PROGRESS_EVERY * (1 + u32::from(is_lost)) + PROMPT).await;
        self.probe.same("unused trap", is_lost && self.site().has_trap()?, false)?;
        self.check_progress(if is_lost { "progress after a lost write" } else { "progress" }).await
    }

    async fn check_progress(&self, what: &'static str) -> Checked {
        let read = self.probe.site.client.progress(self.life.id).await?;
        self.probe.same(what, read, self.life.reference.record.progress)
    }

    fn set_result(&mut self) -> Checked {
        let value = self.probe.site.fresh();
        self.probe.note(format_args!("it sets the result {value}"));
        self.attempt.set_result(&value)?;
        self.life.result = Some(value);
        let invalid = self.attempt.set_result_json("{").map_err(|e| e.failure().is_permanent());
        self.probe.same("invalid result", invalid, Err(true))
    }

    /// Extends the attempt if its deadline could pass within `span`.
    pub(super) async fn ensure_time(&self, span: Duration) -> Checked {
        let needed = span + 2 * SECOND;
        match self.attempt.deadline() {
            Some(deadline) if deadline < Instant::now() + needed => self.extend(needed).await,
            Some(_) | None => Ok(()),
        }
    }

    async fn extend(&self, span: Duration) -> Checked {
        self.probe.note(format_args!("it extends its deadline by {span:?}"));
        self.life.may_lose(|step| matches!(step, Step::MaterializeLease { .. }))?;
        let (before, asked_at) = (self.attempt.deadline(), Instant::now());
        self.attempt.extend(span).await?;
        self.probe.timely("extension", Instant::now(), Window::at(asked_at).or_later(PROMPT))?;
        let expected = before.map(|before| before.max(asked_at + span));
        self.probe.same("extended deadline", self.attempt.deadline(), expected)
    }

    /// An outage that is shorter than the heartbeat timeout only delays the handler's writes.
    async fn outlast_outage(&mut self) -> Checked {
        let site = self.site();
        let lasts = site.settings.heartbeat_timeout - 10 * SECOND;
        // The response to another job's outcome may be on its way.
        sleep(PROMPT).await;
        self.ensure_time(lasts + RECOVERY).await?;
        self.probe.note(format_args!("its worker is disconnected for {lasts:?}"));
        site.disconnect().await?;
        self.report_progress()?;
        let outage = async {
            sleep(lasts).await;
            site.reconnect().map(|()| Instant::now())
        };
        let extension = async { self.attempt.extend(SECOND).await.map(|()| Instant::now()) };
        let (reconnected_at, extended_at) = tokio::join!(outage, extension);
        let retried = Window::at(reconnected_at?).or_later(SECOND + PROMPT);
        self.probe.timely("extension after an outage", extended_at?, retried)?;
        self.await_recovery().await?;
        self.probe.same("ready after an outage", site.health()?.is_ready(), true)?;
        self.check_progress("progress after an outage").await
    }
}
