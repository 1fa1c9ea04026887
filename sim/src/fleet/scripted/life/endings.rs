//! How an attempt comes to its end: its handler returns, or is told to stop and perhaps aborted.

use std::collections::BTreeMap;
use std::time::Duration;

use awa::admin::CancelOutcome;
use awa::engine::Step;
use awa::worker::{ExtendError, StopReason};
use awa::{Error, JobId, JobState};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Company, Run};
use crate::fleet::random::Random;
use crate::fleet::scripted::deployment::Shutdown;
use crate::fleet::scripted::desk::{Handler, Observed};
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{HEARTBEAT_EVERY, PROMPT, SECOND, TICK, Window};

/// How long a handler may continue after a stop, or after a cancellation's grace period.
const RETURN_WITHIN: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    Return(Verdict),
    Deadline,
    Cancel,
    /// The handler returns during a shutdown's grace period.
    Drain,
    Shutdown,
    Outage,
}

impl Ending {
    pub(super) fn draw(random: &Random, company: Company) -> Self {
        match random.within(1..=if company == Company::Alone { 15 } else { 10 }) {
            1..=6 => Self::Return(Verdict::draw(random)),
            7..=8 => Self::Deadline,
            9..=10 => Self::Cancel,
            11 => Self::Drain,
            12..=13 => Self::Shutdown,
            _ => Self::Outage,
        }
    }
}

/// The call that has ended an attempt, and returns after its outcome is stored.
pub(super) enum Aftermath {
    Nothing,
    Cancel(JoinHandle<Result<BTreeMap<JobId, CancelOutcome>, Error>>),
    Shutdown(Shutdown),
}

impl Run<'_> {
    pub(super) async fn end(
        &mut self,
        handler: Handler,
        ending: Ending,
    ) -> Checked<(Observed, Aftermath)> {
        self.probe.note(format_args!("its ending is {ending:?}"));
        let (abort, aftermath) = match (ending, self.attempt.deadline()) {
            (Ending::Return(verdict), _) => {
                return Ok((self.conclude(handler, verdict).await?, Aftermath::Nothing));
            }
            (Ending::Deadline, Some(deadline)) => {
                let stop =
                    self.stop("stop at the deadline", StopReason::Deadline, Window::at(deadline));
                (stop.await?, Aftermath::Nothing)
            }
            (Ending::Cancel, _) | (Ending::Deadline, None) => self.cancel().await?,
            (Ending::Drain, _) => {
                let (shutdown, _) = self.begin_shutdown(SECOND * 25).await?;
                if self.random().percent(50) {
                    let notice = timeout(TICK, self.attempt.shutting_down()).await;
                    self.probe.holds("shutdown notice", notice.is_ok(), &notice)?;
                    self.conduct.has_noticed_shutdown = true;
                }
                sleep(self.random().millis(0..=19_000)).await;
                let verdict = Verdict::draw(self.random());
                return Ok((self.conclude(handler, verdict).await?, Aftermath::Shutdown(shutdown)));
            }
            (Ending::Shutdown, _) => {
                let grace = SECOND * self.random().pick(&[0, 4, 8, 25]);
                let (shutdown, begun) = self.begin_shutdown(grace).await?;
                let limit = Window::at(begun + grace - (grace / 4).min(SECOND * 5));
                let stop = self.stop("stop in a shutdown", StopReason::Shutdown, limit);
                (stop.await?, Aftermath::Shutdown(shutdown))
            }
            (Ending::Outage, _) => (self.lose_lease().await?, Aftermath::Nothing),
        };
        Ok((self.react(handler, abort).await?, aftermath))
    }

    async fn conclude(&mut self, handler: Handler, verdict: Verdict) -> Checked<Observed> {
        let stores = |step: &Step| {
            use Step::{CloseAttempts, CompleteCompact, CompleteWithResult, HandBack};
            matches!(
                step,
                CloseAttempts { .. }
                    | CompleteCompact { .. }
                    | CompleteWithResult { .. }
                    | HandBack { .. }
            )
        };
        if self.is_open() && self.random().percent(30) && self.life.may_lose(stores)? {
            self.probe.site.with_worker(|worker| worker.excuse())?;
        }
        self.conduct.verdict = Some(verdict);
        self.probe.conclude(handler, verdict).await
    }

    /// Waits for a stop, and returns when the handler must be aborted.
    async fn stop(
        &mut self,
        what: &'static str,
        reason: StopReason,
        window: Window,
    ) -> Checked<Window> {
        let stopped_at = self.probe.stop(what, &self.attempt, (reason, window)).await?;
        self.conduct.stop = Some(reason);
        let extended = self.attempt.extend(SECOND * 600).await;
        let is_rejected = matches!(extended, Err(ExtendError::Stopping(found)) if found == reason);
        self.probe.holds("extension after a stop", is_rejected, &extended)?;
        let is_cancelled = reason == StopReason::Cancelled;
        self.probe.same("cancellation flag", self.attempt.is_cancel_requested(), is_cancelled)?;
        if self.random().percent(50) {
            self.see_stop(reason).await?;
        }
        Ok(Window::at(stopped_at + RETURN_WITHIN))
    }

    /// The handler learns of the stop from one of the calls after which a success doesn't count.
    async fn see_stop(&mut self, reason: StopReason) -> Checked {
        let calls = if reason == StopReason::Cancelled { 4 } else { 2 };
        let has_fired = match self.random().within(1..=calls) {
            1 => self.attempt.is_stopping(),
            2 => timeout(TICK, self.attempt.stopping()).await == Ok(reason),
            3 => self.attempt.is_cancelled(),
            _ => timeout(TICK, self.attempt.cancelled()).await.is_ok(),
        };
        self.conduct.has_seen_stop = true;
        self.probe.same("seen stop", has_fired, true)
    }

    /// The handler returns in time, or hangs until `abort`.
    async fn react(&mut self, handler: Handler, abort: Window) -> Checked<Observed> {
        if self.random().percent(30) {
            self.report_progress()?;
        }
        let verdict = match self.random().within(1..=10) {
            1..=4 => {
                let observed = self.probe.outcome("abort", abort).await?;
                return self.probe.same("abort", handler.is_aborted(), true).map(|()| observed);
            }
            5..=6 => Verdict::Stopped,
            7..=8 => Verdict::Succeed,
            _ => Verdict::draw(self.random()),
        };
        if self.random().percent(50) {
            sleep_until(abort.earliest - TICK).await;
        }
        self.conclude(handler, verdict).await
    }

    async fn cancel(&mut self) -> Checked<(Window, Aftermath)> {
        let (site, id) = (self.site(), self.life.id);
        let grace = SECOND * self.random().pick(&[0, 2, 7, 7]);
        self.ensure_time(grace + SECOND * 15).await?;
        self.probe.note(format_args!("it is cancelled, with {grace:?} of grace"));
        site.remove_trap()?;
        let (client, asked_at) = (site.client.clone(), Instant::now());
        let (window, aftermath) = if self.random().percent(25) {
            let mut transaction = site.stage.memory.transaction().await;
            client.cancel(&[id], grace).tx(&mut transaction).await?;
            transaction.commit()?;
            (site.led(Window::since(asked_at)), Aftermath::Nothing)
        } else {
            let call = site.process.spawn(async move { client.cancel(&[id], grace).await });
            (site.promptly_since(asked_at), Aftermath::Cancel(call))
        };
        let abort = self.stop("stop after a cancellation", StopReason::Cancelled, window).await?;
        let grace = if grace > HEARTBEAT_EVERY { self.disturb_grace(grace).await? } else { grace };
        Ok((abort.after(grace), aftermath))
    }

    /// Changes the worker's cancellation requests during a grace period, and returns its new length.
    async fn disturb_grace(&self, grace: Duration) -> Checked<Duration> {
        let site = self.site();
        sleep(SECOND).await;
        if self.random().percent(30) {
            let (shorter, mut transaction) = (SECOND * 5, site.stage.memory.transaction().await);
            if site.led(Window::at(Instant::now())).latest < Instant::now() + SECOND * 3 {
                site.client.cancel(&[self.life.id], shorter).tx(&mut transaction).await?;
                return Ok(transaction.commit().map(|()| shorter)?);
            }
        }
        let other = site.probe();
        let handler = other.launch(other.job()).await?;
        let (client, id, asked_at) = (site.client.clone(), handler.attempt.job(), Instant::now());
        let call = site.process.spawn(async move { client.cancel(&[id], SECOND).await });
        let stop = (StopReason::Cancelled, site.promptly_since(asked_at));
        other.stop("stop beside another cancellation", &handler.attempt, stop).await?;
        other.conclude(handler, Verdict::Cancelled).await?;
        other.same("cancellation", call.await??.remove(&id), Some(CancelOutcome::Stopped))?;
        self.life.may_lose(|step| matches!(step, Step::FindWorkerCancels { .. }))?;
        Ok(grace)
    }

    /// Starts a replacement, and then shuts the handler's worker down. Returns when that began.
    async fn begin_shutdown(&mut self, grace: Duration) -> Checked<(Shutdown, Instant)> {
        let site = self.site();
        self.ensure_time(grace + SECOND * 6).await?;
        site.remove_trap()?;
        let (health, old) = (site.health()?, site.retire()?);
        site.deploy().await?;
        self.life.reference.lease_losses = 0;
        self.conduct.is_draining = true;
        site.idle().await;
        self.probe.note(format_args!("its worker shuts down, with {grace:?} of grace"));
        let (shutdown, begun) = (old.shut_down(grace), Instant::now());
        site.expect_election();
        if !grace.is_zero() {
            let (other, new) = (site.probe(), site.with_worker(|worker| worker.process.id)?);
            sleep(TICK).await;
            let handler = other.launch(other.job()).await?;
            other.same("worker of a job during a shutdown", handler.process, new)?;
            other.complete(handler).await?;
            let found = [health.is_live(), health.is_stopping(), health.is_ready()];
            self.probe.same("health in a shutdown", found, [true, true, false])?;
        }
        Ok((shutdown, begun))
    }

    /// Disconnects the worker until its heartbeat lease has ended.
    async fn lose_lease(&mut self) -> Checked<Window> {
        let (site, lease) = (self.site(), self.probe.site.settings.heartbeat_timeout);
        self.ensure_time(lease + SECOND * 5).await?;
        let latest = Instant::now() + lease + TICK;
        let window = Window { earliest: latest - HEARTBEAT_EVERY - PROMPT, latest };
        site.disconnect().await?;
        let (attempt, deadline) = (self.attempt.clone(), self.attempt.deadline());
        let stop = self.stop("stop after a lost lease", StopReason::LeaseLost, window);
        let extend = tokio::time::timeout_at(latest, attempt.extend(SECOND * 600));
        let (abort, extended) = tokio::join!(stop, extend);
        let (abort, health) = (abort?, site.health()?);
        let is_rejected = matches!(extended, Ok(Err(ExtendError::Stopping(StopReason::LeaseLost))));
        self.probe.holds("extension in an outage", is_rejected, &extended)?;
        self.probe.same("deadline after an outage", attempt.deadline(), deadline)?;
        sleep(PROMPT / 10).await;
        self.probe.same(
            "health in an outage",
            [health.is_live(), health.is_ready()],
            [true, false],
        )?;
        site.reconnect().map(|()| abort)
    }

    /// Checks what is left of an attempt whose outcome observers saw at `ended_at`.
    pub(super) async fn check_aftermath(&self, aftermath: Aftermath, ended_at: Instant) -> Checked {
        let (probe, attempt) = (&self.probe, &self.attempt);
        let reason = self.conduct.stop.unwrap_or(StopReason::Ended);
        probe.same("stop reason after the end", attempt.stop_reason(), Some(reason))?;
        let extended = attempt.extend(SECOND).await;
        probe.holds("extension after the end", extended.is_err(), &extended)?;
        // The next attempt must not see this.
        attempt.progress(&u64::MAX)?;
        match aftermath {
            Aftermath::Nothing => Ok(()),
            Aftermath::Cancel(call) => {
                let expected = match self.life.state() {
                    JobState::Cancelled => CancelOutcome::Stopped,
                    state => CancelOutcome::AlreadyEnded(state),
                };
                probe.same("cancellation", call.await??.remove(&self.life.id), Some(expected))
            }
            Aftermath::Shutdown(shutdown) => {
                let window = Window::at(ended_at).or_later(PROMPT);
                shutdown.check(probe, window).await.map(drop)
            }
        }
    }
}
