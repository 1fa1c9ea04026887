//! What producers and operators do to a job while no handler runs it.

use std::time::Duration;

use awa::admin::CancelOutcome;
use awa::workflow::Tracked;
use awa::{Effect, Job, JobState, Selection};
use tokio::time::{Instant, sleep};

use super::journal::Awaited;
use super::{Due, Hook, LAST_CLAIM, Life, Next};
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::reference::{Conduct, OwnEnd};
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND, Window};

impl Life {
    /// Enqueues the job, plays its attempts, and sometimes retries it as an operator.
    pub(in crate::fleet::scripted) async fn play(mut self) -> Checked {
        self.probe.site.idle().await;
        let is_tracked = self.random().percent(50);
        let mut due = if is_tracked { self.track().await?.1 } else { self.enqueue().await? };
        loop {
            self.live(due).await?;
            let is_old = self.reference.record.run_lease >= LAST_CLAIM;
            if self.state() == JobState::Completed || is_old || self.random().percent(50) {
                return Ok(());
            }
            self.probe.site.idle().await;
            due = self.retry().await?;
        }
    }

    async fn enqueue(&mut self) -> Checked<Due> {
        let (site, job, sent_at) = (&self.probe.site, self.job(), Instant::now());
        let span = self.random().millis(1..=self.random().pick(&[100, 6_000]));
        self.probe.note(format_args!("it is enqueued as {:?}", self.kind));
        let (what, window) = match self.random().within(1..=4) {
            1 => {
                site.client.enqueue(job.run_in(span)).await?;
                ("start at the run time", site.led(Window::since(sent_at).after(span)))
            }
            2 => {
                let mut transaction = site.stage.memory.transaction().await;
                site.client.enqueue(job).tx(&mut transaction).await?;
                sleep(span).await;
                transaction.commit()?;
                let noticed = Window::at(Instant::now()).or_later((span / 2).min(POLL));
                ("start after a commit", site.promptly(noticed).or_later(span.min(POLL) / 2))
            }
            _ => {
                site.client.enqueue(job).await?;
                ("start after an enqueue", site.promptly_since(sent_at))
            }
        };
        Ok(Due { what, window })
    }

    /// Enqueues the job as a tracked job, perhaps with a hook.
    pub(in crate::fleet::scripted) async fn track(&mut self) -> Checked<(Tracked, Due)> {
        let (job, sent_at) = (self.job_with_hook(), Instant::now());
        self.probe.note(format_args!("it is tracked as {:?}", self.kind));
        let tracked = self.probe.site.client.track(job).await?;
        self.tracked = Some(tracked.clone());
        let window = self.probe.site.promptly_since(sent_at);
        Ok((tracked, Due { what: "start of a tracked job", window }))
    }

    pub(in crate::fleet::scripted) fn job_with_hook(&mut self) -> Job {
        if self.random().percent(40) {
            return self.job();
        }
        let (probe, runs_on_cancel) = (self.probe.site.probe(), self.random().percent(50));
        let (job, hook) = (self.job(), probe.job());
        self.hook = Some(Hook { probe, runs_on_cancel });
        if runs_on_cancel { job.on_failure_or_cancel(hook) } else { job.on_failure(hook) }
    }

    async fn retry(&mut self) -> Checked<Due> {
        let (site, asked_at) = (&self.probe.site, Instant::now());
        self.probe.note("an operator retries it");
        self.reference.retried();
        if self.random().percent(30) {
            let mut transaction = site.stage.memory.transaction().await;
            site.client.retry(self.id).tx(&mut transaction).await?;
            transaction.commit()?;
            let window = site.led(Window::since(asked_at));
            return Ok(Due { what: "start after a requested retry", window });
        }
        site.client.retry(self.id).await?;
        Ok(Due { what: "start after a retry", window: site.promptly_since(asked_at) })
    }

    /// Says what must follow an outcome that observers saw at `ended_at`.
    pub(super) async fn proceed(
        &mut self,
        conduct: &Conduct,
        ended_at: Instant,
        run_at: Option<Instant>,
    ) -> Checked<Next> {
        if let Some(run_at) = run_at {
            return self.defer(run_at).await;
        }
        let site = &self.probe.site;
        let ended = Window { earliest: ended_at, latest: ended_at + PROMPT };
        let own = Window { earliest: self.ended_itself_at.unwrap_or(ended_at), ..ended };
        let woken =
            |cause| if conduct.is_draining { site.led(cause) } else { site.promptly(cause) };
        let start = |what, window| Next::Start(Due { what, window });
        Ok(match (self.state(), conduct.own_end) {
            (JobState::Available, OwnEnd::HandedBack) => {
                start("start after a release", site.promptly(own).or_later(POLL))
            }
            (JobState::Available, _) => start("start after an interruption", site.promptly(ended)),
            (JobState::WaitingExternal, _) => start("start after an early value", woken(ended)),
            (_, OwnEnd::Unconfirmed { .. }) => Next::Finished(site.led(own)),
            (_, OwnEnd::Committed) => Next::Finished(woken(own)),
            _ => Next::Finished(woken(ended)),
        })
    }

    /// A deferred job starts at its run time, unless its value arrives or an operator intervenes.
    async fn defer(&mut self, run_at: Instant) -> Checked<Next> {
        let site = std::sync::Arc::clone(&self.probe.site);
        let on_time = Due { what: "start after a delay", window: site.led(Window::at(run_at)) };
        let left = run_at.saturating_duration_since(Instant::now());
        let pause = self.random().millis(0..=4_000).min(left / 2);
        if left < 2 * SECOND + pause || site.recovered_at() > Instant::now() {
            return Ok(Next::Start(on_time));
        }
        sleep(pause).await;
        let is_open = |name: &&str| self.journal.waits[name].is_open_for(Duration::ZERO);
        let is_suspended = self.state() == JobState::WaitingExternal;
        let awaited = self.journal.suspended_by.filter(is_open).filter(|_| is_suspended);
        let (what, cause) = match (self.random().within(1..=10), awaited) {
            (1..=6, Some(name)) => ("start after a value", self.fulfil(name).await?),
            (7, _) => ("start after a promotion", self.promote().await?),
            (8, _) => ("start after a promotion", self.reschedule(run_at).await?),
            (9, _) => return self.cancel_waiting().await,
            _ => return Ok(Next::Start(on_time)),
        };
        Ok(Next::Start(Due { what, window: site.promptly(cause) }))
    }

    async fn promote(&self) -> Checked<Window> {
        let asked_at = Instant::now();
        self.probe.note("an operator promotes it");
        self.probe.site.promote(self.id).await?;
        Ok(Window::since(asked_at))
    }

    /// Runs the job now, which ends the sleeps that are over by `run_at`. A suspended job needs a promotion instead.
    async fn reschedule(&mut self, run_at: Instant) -> Checked<Window> {
        let (state, asked_at) = (self.state(), Instant::now());
        self.probe.note("an operator reschedules it");
        let done = self.probe.site.client.jobs(Selection::ids([self.id])).reschedule(None).await?;
        if state == JobState::WaitingExternal {
            let skipped = done.sample(Effect::WrongState).first().and_then(|note| note.state());
            self.probe.same("rescheduling of a suspended job", skipped, Some(state))?;
            return self.promote().await;
        }
        self.probe.holds("rescheduling", done.changed() == 1, &done.to_string())?;
        let now = Window::since(asked_at);
        for (name, wait) in &mut self.journal.waits {
            let is_over = self.journal.suspended_by == Some(name)
                || wait.timeout.is_some_and(|end| end.latest <= run_at);
            if state == JobState::Scheduled && wait.awaited == Awaited::Time && is_over {
                wait.timeout = Some(now);
            }
        }
        Ok(now)
    }

    async fn cancel_waiting(&mut self) -> Checked<Next> {
        let (site, asked_at) = (&self.probe.site, Instant::now());
        self.probe.note("an operator cancels it");
        let outcome = site.client.cancel(&[self.id], SECOND).await?.remove(&self.id);
        self.probe.same(
            "cancellation of a waiting job",
            outcome,
            Some(CancelOutcome::Cancelled),
        )?;
        self.reference.store(JobState::Cancelled, None);
        self.check_row(&self.probe.row(self.id)?)?;
        Ok(Next::Finished(site.led(Window::since(asked_at))))
    }
}
