//! Waits for the events of the jobs with one number, and compares them with what is expected.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use awa::worker::{OutcomeKind, StopReason, WorkerId};
use awa::{Attempt, Job, JobId, JobRow, JobState};
use tokio::time::{Instant, sleep, timeout_at};

use super::desk::{Handler, Observed};
use super::mismatch::{Checked, Mismatch};
use super::settings::Kind;
use super::site::Site;
use super::verdict::Verdict;
use super::window::{TICK, Window};
use crate::fleet::scheduler::Process;
use crate::fleet::trace::Subject;

/// Every check has a name, `what`, under which the report counts it.
#[derive(Clone)]
pub(super) struct Probe {
    pub(super) site: Arc<Site>,
    pub(super) number: u64,
}

impl Probe {
    pub(super) fn job(&self) -> Job {
        Kind::Plain.job(self.number)
    }

    pub(super) fn note(&self, event: impl std::fmt::Display) {
        let (subjects, number) = ([Subject::Job(self.number), Subject::Fleet], self.number);
        self.site.stage.oracle.lock().trace.note(&subjects, format!("job {number}: {event}"));
    }

    fn judge(&self, what: &'static str, flaw: Option<String>) -> Checked {
        *self.site.stage.oracle.lock().scripted.entry(what).or_default() += 1;
        flaw.map_or(Ok(()), |flaw| Err(self.mismatch(what, &flaw)))
    }

    fn mismatch(&self, what: &str, flaw: &str) -> Mismatch {
        let what = format!("job {}, {what}: {flaw}", self.number);
        Mismatch { subject: Subject::Job(self.number), what }
    }

    pub(super) fn same<T: PartialEq + Debug>(
        &self,
        what: &'static str,
        found: T,
        expected: T,
    ) -> Checked {
        self.judge(what, (found != expected).then(|| format!("{found:?} instead of {expected:?}")))
    }

    pub(super) fn holds(&self, what: &'static str, holds: bool, found: &impl Debug) -> Checked {
        self.judge(what, (!holds).then(|| format!("{found:?} is wrong")))
    }

    pub(super) fn timely(&self, what: &'static str, time: Instant, window: Window) -> Checked {
        self.judge(what, window.miss(time))
    }

    pub(super) fn found<T>(&self, what: &'static str, value: Option<T>) -> Checked<T> {
        value.ok_or_else(|| self.mismatch(what, "it is missing or late"))
    }

    /// The next handler, which must start in `window`.
    pub(super) async fn start(&self, what: &'static str, window: Window) -> Checked<Handler> {
        let desk = &self.site.desk;
        let handler = desk.take(self.number, window.latest, |inbox| inbox.handlers.pop_front());
        let handler = self.found(what, handler.await)?;
        let attempt = &handler.attempt;
        self.note(format_args!("attempt {} of id {} has started", attempt.number(), attempt.job()));
        self.timely(what, handler.started_at, window)?;
        Ok(handler)
    }

    /// The next `count` handlers, which must all start in `window`.
    pub(super) async fn starts(
        &self,
        what: &'static str,
        count: usize,
        window: Window,
    ) -> Checked<VecDeque<Handler>> {
        let mut handlers = VecDeque::new();
        for _ in 0..count {
            handlers.push_back(self.start(what, window).await?);
        }
        Ok(handlers)
    }

    /// Enqueues a job, and returns its handler.
    pub(super) async fn launch(&self, job: Job) -> Checked<Handler> {
        let sent_at = Instant::now();
        self.site.client.enqueue(job).await?;
        self.start("start after an enqueue", self.site.promptly_since(sent_at)).await
    }

    /// The next outcome, which observers must see in `window`.
    pub(super) async fn outcome(&self, what: &'static str, window: Window) -> Checked<Observed> {
        let desk = &self.site.desk;
        let observed = desk.take(self.number, window.latest, |inbox| inbox.outcomes.pop_front());
        let observed = self.found(what, observed.await)?;
        let (outcome, id) = (&observed.outcome, observed.outcome.attempt().job());
        let (kind, state, delay) = (outcome.kind(), outcome.state(), outcome.delay());
        self.note(format_args!("id {id} is observed {kind:?}, {state} for {delay:?}"));
        self.timely(what, observed.at, window)?;
        Ok(observed)
    }

    /// The outcome of a job whose handler must not be called.
    pub(super) async fn denial(
        &self,
        what: &'static str,
        window: Window,
        expected: (OutcomeKind, JobState),
    ) -> Checked<Observed> {
        let observed = self.outcome(what, window).await?;
        let outcome = &observed.outcome;
        self.same(what, ((outcome.kind(), outcome.state()), outcome.duration()), (expected, None))?;
        Ok(observed)
    }

    /// Makes a handler return, and gives its outcome.
    pub(super) async fn conclude(&self, handler: Handler, verdict: Verdict) -> Checked<Observed> {
        self.note(format_args!("its handler returns {verdict:?}"));
        self.same("running until it returns", handler.conclude(verdict), true)?;
        self.outcome("outcome after a return", Window::at(Instant::now())).await
    }

    /// Makes a handler succeed, and waits until that is stored. Returns when that happened.
    pub(super) async fn complete(&self, handler: Handler) -> Checked<Window> {
        let id = handler.attempt.job();
        let Observed { outcome, at } = self.conclude(handler, Verdict::Succeed).await?;
        self.same("success", outcome.kind(), OutcomeKind::Completed)?;
        self.reaches(id, JobState::Completed, self.site.promptly_since(at)).await?;
        Ok(Window::since(at))
    }

    /// Like [`Probe::complete`], but the handler commits its success itself.
    pub(super) async fn commit(&self, handler: Handler) -> Checked<Window> {
        let begun = Instant::now();
        handler.attempt.begin(&self.site.stage.memory).await?.commit().await?;
        self.complete(handler).await.map(|_| Window::since(begun))
    }

    pub(super) async fn complete_all(&self, handlers: VecDeque<Handler>) -> Checked {
        for handler in handlers {
            self.complete(handler).await?;
        }
        Ok(())
    }

    /// Waits until an attempt is told to stop, and returns the time.
    pub(super) async fn stop(
        &self,
        what: &'static str,
        attempt: &Attempt,
        (reason, window): (StopReason, Window),
    ) -> Checked<Instant> {
        let found = timeout_at(window.latest, attempt.stop_requested()).await.ok();
        self.note(format_args!("it is told to stop: {found:?}"));
        self.same(what, (found, attempt.is_stop_requested()), (Some(reason), true))?;
        self.timely(what, Instant::now(), window)?;
        Ok(Instant::now())
    }

    /// Checks that no handler has started unexpectedly.
    pub(super) fn is_waiting(&self, what: &'static str) -> Checked {
        self.same(what, self.site.desk.with_inbox(self.number, |inbox| inbox.handlers.len()), 0)
    }

    pub(super) fn row(&self, id: JobId) -> Checked<JobRow> {
        let mut rows = self.site.stage.memory.with_world(|world| world.job_rows(|job| job == id));
        self.found("stored job", rows.pop())
    }

    /// Waits until a job's row fulfils a condition, at most until the end of `window`.
    pub(super) async fn row_when(
        &self,
        what: &'static str,
        (id, window): (JobId, Window),
        is_ready: impl Fn(&JobRow) -> bool,
    ) -> Checked<JobRow> {
        let mut pause = TICK;
        loop {
            sleep(pause).await;
            let row = self.row(id)?;
            if is_ready(&row) || Instant::now() >= window.latest {
                return self.holds(what, is_ready(&row), &row).map(|()| row);
            }
            pause = (2 * pause).min(Duration::from_millis(200));
        }
    }

    pub(super) async fn reaches(
        &self,
        id: JobId,
        state: JobState,
        window: Window,
    ) -> Checked<JobRow> {
        self.row_when("stored state", (id, window), |row| row.state == state).await
    }

    /// Converts a reading of the database's clock.
    pub(super) fn local(&self, time: awa::Instant) -> Instant {
        let now = self.site.stage.memory.with_world(|world| world.now);
        Instant::now() + Duration::from(time.since(now)) - Duration::from(now.since(time))
    }

    /// The id under which a process is listed as a worker.
    pub(super) async fn listed(&self, process: &Process) -> Checked<Option<WorkerId>> {
        let workers = self.site.client.workers().await?;
        Ok(workers.iter().find(|row| row.process == i64::from(process.id)).map(|row| row.worker))
    }
}
