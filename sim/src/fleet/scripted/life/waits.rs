//! Sleeps, signals and waits for other jobs.

use std::time::Duration;

use awa::engine::Step;
use awa::workflow::{Signal, SignalOutcome};
use awa::{JobState, Selection, StepError};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::journal::{Awaited, Source, Wait};
use super::{Life, Run};
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::reference::Suspension;
use crate::fleet::scripted::window::{PROMPT, SECOND, Window};

/// The longest interval between the polls of a wait in place.
const RESULT_POLL: Duration = Duration::from_millis(250);
/// The read of a signal is marked in the background, and the attempt's outcome waits for that.
const MARKED_WITHIN: Duration = PROMPT;
const FAR: Duration = Duration::from_secs(86_400);

impl Wait {
    /// Whether a value that is sent within `span` arrives in time.
    pub(super) fn is_open_for(&self, span: Duration) -> bool {
        let is_in_time = |timeout: Window| Instant::now() + span + SECOND < timeout.earliest;
        self.awaited != Awaited::Time && self.value.is_none() && self.timeout.is_none_or(is_in_time)
    }
}

impl Life {
    /// Sends the value that a wait expects. Returns when that took effect.
    pub(super) async fn fulfil(&mut self, name: &'static str) -> Checked<Window> {
        let (site, value) = (&self.probe.site, self.probe.site.fresh());
        let wait = self.probe.found("wait", self.journal.waits.get_mut(name))?;
        self.probe.note(format_args!("{name:?} gets the value {value}"));
        wait.value = Some(value);
        let sent_at = Instant::now();
        let outcome = match &wait.source {
            Source::Token(token) if site.random().percent(30) => {
                let mut transaction = site.stage.memory.transaction().await;
                let outcome = site.client.signal(token, &value).tx(&mut transaction).await?;
                transaction.commit().map(|()| outcome)?
            }
            Source::Token(token) => site.client.signal(token, &value).await?,
            Source::Job(other, tracked) => {
                site.client.jobs(Selection::ids([tracked.id()])).reschedule(None).await?;
                let handler = other.start("start after a promotion", site.promptly_since(sent_at));
                let handler = handler.await?;
                handler.attempt.set_result(&value)?;
                return other.complete(handler).await;
            }
            Source::Nothing => SignalOutcome::UnknownToken,
        };
        self.probe.same("signal", outcome, SignalOutcome::Accepted)?;
        Ok(Window::since(sent_at))
    }
}

impl Run<'_> {
    /// Mostly repeats the wait that has suspended the previous attempt, as a handler would.
    pub(super) async fn replay_wait(&mut self) -> Checked {
        let name = self.life.journal.suspended_by.take().filter(|_| self.random().percent(90));
        match name.and_then(|name| Some((name, self.life.journal.waits.get(name)?.awaited))) {
            Some((name, awaited)) => self.wait_as(name, awaited).await,
            None => Ok(()),
        }
    }

    pub(super) async fn wait(&mut self, awaited: Awaited) -> Checked {
        let name = match awaited {
            Awaited::Time => self.name(&["sleep"]),
            Awaited::Signal => self.name(&["first signal", "second signal"]),
            Awaited::Job => self.name(&["other job"]),
        };
        self.wait_as(name, awaited).await
    }

    async fn wait_as(&mut self, name: &'static str, awaited: Awaited) -> Checked {
        let span = self.random().millis(1_500..=12_000);
        self.probe.note(format_args!("it waits for {awaited:?} as {name:?}, for {span:?}"));
        if let Some(refusal) = self.refusal(name, Some(awaited)) {
            let error = match awaited {
                Awaited::Time => self.attempt.sleep(name, span).await.err(),
                Awaited::Signal => self.attempt.signal(name).await.err(),
                Awaited::Job => return Ok(()),
            };
            return self.check_refusal(error, refusal);
        }
        let signal = self.prepare(name, awaited).await?;
        if self.entry(name)?.is_open_for(SECOND) && self.random().percent(15) {
            self.life.fulfil(name).await?;
        }
        let (wait, called_at) = (self.avoid_timeout(name).await?, Instant::now());
        self.life.may_lose(|step| matches!(step, Step::WritePromise { .. }))?;
        let found = match (signal, &wait.source) {
            (Some(signal), _) => signal.wait(span).await,
            (None, Source::Job(_, other)) => match self.attempt.wait_for(name, other, span).await {
                Ok(result) => Ok(result.map(|result| result.value()).transpose()?),
                Err(error) => Err(error),
            },
            (None, _) => self.attempt.sleep(name, span).await.map(|()| None),
        };
        let called = Window::since(called_at);
        let timeout = *self.entry(name)?.timeout.get_or_insert(called.after(span));
        let found = found.map_err(|error: StepError| error.failure().is_snooze());
        if wait.value.is_some() || timeout.latest <= called_at {
            self.used.insert(name);
            let what = if wait.value.is_some() { "received value" } else { "timeout" };
            if awaited == Awaited::Signal && wait.value.is_some() {
                sleep(MARKED_WITHIN).await;
            }
            return self.probe.same(what, found, Ok(wait.value));
        }
        let state =
            if awaited == Awaited::Time { JobState::Scheduled } else { JobState::WaitingExternal };
        let delay = timeout.earliest - called.latest..=timeout.latest - called.earliest;
        self.conduct.suspension = Some(Suspension { state, delay });
        self.life.journal.suspended_by = Some(name);
        self.probe.same("suspension", found, Err(true))?;
        if self.entry(name)?.is_open_for(SECOND) && self.random().percent(15) {
            // The value arrives before the suspension is stored.
            self.life.fulfil(name).await?;
        }
        Ok(())
    }

    fn entry(&mut self, name: &str) -> Checked<&mut Wait> {
        self.probe.found("wait", self.life.journal.waits.get_mut(name))
    }

    /// Creates what a wait needs, unless an earlier attempt has.
    async fn prepare(&mut self, name: &'static str, awaited: Awaited) -> Checked<Option<Signal>> {
        let known = self.life.journal.waits.get(name).map(|wait| wait.source.clone());
        let (signal, source) = match (awaited, known) {
            (Awaited::Signal, known) => {
                let signal = self.attempt.signal(name).await?;
                self.used.insert(name);
                if let Some(Source::Token(token)) = known {
                    self.probe.same("token", signal.token(), &token)?;
                }
                let token = Source::Token(signal.token().to_owned());
                (Some(signal), token)
            }
            (Awaited::Job, None) => {
                let other = self.probe.site.probe();
                let tracked = other.site.client.track(other.job().run_in(FAR)).await?;
                (None, Source::Job(other, tracked))
            }
            (Awaited::Job | Awaited::Time, known) => (None, known.unwrap_or(Source::Nothing)),
        };
        let new = Wait { awaited, source, timeout: None, value: None };
        self.life.journal.waits.entry(name).or_insert(new);
        Ok(signal)
    }

    /// Lets a wait's timeout pass if the next call could race with it.
    async fn avoid_timeout(&mut self, name: &str) -> Checked<Wait> {
        let wait = self.entry(name)?.clone();
        if let Some(timeout) = wait.timeout.filter(|at| at.earliest < Instant::now() + SECOND) {
            sleep_until(timeout.latest).await;
        }
        Ok(wait)
    }

    /// Waits in place for a new signal, which arrives or times out. Another wait is dropped meanwhile.
    pub(super) async fn wait_in_place(&mut self) -> Checked {
        let name = self.name(&["first signal", "second signal"]);
        let is_known = self.life.journal.waits.contains_key(name);
        if is_known || self.refusal(name, Some(Awaited::Signal)).is_some() {
            return Ok(());
        }
        let signal = self.prepare(name, Awaited::Signal).await?;
        let (signal, span) =
            (self.probe.found("signal", signal)?, self.random().millis(4_000..=20_000));
        self.probe.note(format_args!("it waits in place as {name:?}, for {span:?}"));
        let (attempt, begun) = (self.attempt.clone(), Instant::now());
        let left = || attempt.deadline().map(|deadline| deadline - Instant::now());
        let (left_before, timeout) = (left(), Window::at(begun).or_later(PROMPT).after(span));
        self.entry(name)?.timeout = Some(timeout);
        if self.random().percent(40) {
            self.abandon(&signal, span, JobState::Running).await?;
        }
        let wait = async { signal.wait_in_place(span).await.map(|value| (value, Instant::now())) };
        let meanwhile = async {
            self.abandon(&signal, span, JobState::WaitingExternal).await?;
            let is_sent = self.random().percent(70);
            if is_sent { self.life.fulfil(name).await } else { Ok(timeout) }
        };
        let (found, cause) = tokio::join!(wait, meanwhile);
        let ((value, returned_at), window) = (found?, cause?.or_later(RESULT_POLL + PROMPT));
        let expected = self.entry(name)?.value;
        self.probe.same("wait in place", value, expected)?;
        self.probe.timely("end of a wait in place", returned_at, window)?;
        let has_time = left().map(|left| left + PROMPT) >= left_before;
        self.probe.holds("time left after a wait in place", has_time, &left())?;
        self.probe.same("state after a wait in place", self.state()?, JobState::Running)?;
        if value.is_none() {
            self.entry(name)?.timeout = Some(Window::since(begun));
        } else {
            sleep(MARKED_WITHIN).await;
        }
        Ok(())
    }

    /// Begins a wait in place and drops it, after which the job must be in `state`.
    async fn abandon(&self, signal: &Signal, span: Duration, state: JobState) -> Checked {
        let found = timeout(2 * PROMPT, signal.wait_in_place::<u64>(span)).await;
        self.probe.holds("pending wait in place", found.is_err(), &found)?;
        self.probe.same("state in a wait in place", self.state()?, JobState::WaitingExternal)?;
        sleep(PROMPT).await;
        self.probe.same("state after a dropped wait", self.state()?, state)
    }

    fn state(&self) -> Checked<JobState> {
        Ok(self.probe.row(self.life.id)?.state)
    }
}
