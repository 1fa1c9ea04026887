//! The random life of one job, in which every attempt is compared with the [`Reference`].

mod actions;
mod between;
mod endings;
mod journal;
mod steps;
mod stored;
mod transactions;
mod waits;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use awa::engine::Step;
use awa::workflow::Tracked;
use awa::{Attempt, Job, JobId, JobState};
use endings::Ending;
use journal::Journal;
use tokio::time::{Instant, sleep_until};

use super::desk::{Handler, Observed};
use super::mismatch::Checked;
use super::probe::Probe;
use super::reference::{Conduct, OwnEnd, Record, Reference};
use super::settings::{Kind, Route};
use super::site::Site;
use super::verdict::Verdict;
use super::window::{PROMPT, SECOND, Window};
use crate::fleet::random::Random;

/// The claim from which a job's handler simply succeeds.
const LAST_CLAIM: i64 = 7;
const TRACE_PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// Whether a job has its worker to itself, and may therefore stop it or disturb its connections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Company {
    Alone,
    Shared,
}

/// When an event must happen, and the name of that check.
#[derive(Clone, Copy)]
pub(super) struct Due {
    pub(super) what: &'static str,
    pub(super) window: Window,
}

/// What follows an attempt.
enum Next {
    Start(Due),
    /// The job has finished, which must take effect on other jobs in this window.
    Finished(Window),
}

struct Hook {
    probe: Probe,
    runs_on_cancel: bool,
}

pub(super) struct Life {
    pub(super) probe: Probe,
    company: Company,
    kind: Kind,
    deadline: Option<Duration>,
    /// The ending that its attempts tend to repeat.
    habit: Ending,
    reference: Reference,
    journal: Journal,
    /// The result that its latest attempt has set.
    result: Option<u64>,
    /// When a handler last began to end its attempt itself.
    ended_itself_at: Option<Instant>,
    /// Its hook, until that has run.
    hook: Option<Hook>,
    /// Set once it is enqueued.
    id: JobId,
    tracked: Option<Tracked>,
}

/// An attempt whose handler is running.
struct Run<'a> {
    life: &'a mut Life,
    probe: Probe,
    attempt: Attempt,
    conduct: Conduct,
    /// The names of steps and waits that this attempt has used.
    used: BTreeSet<&'static str>,
    has_transacted: bool,
}

impl Life {
    /// Draws a job whose handler gets called.
    pub(super) fn served(site: &Arc<Site>, company: Company) -> Self {
        let kind = site.random().pick(&[Kind::Plain, Kind::Slow, Kind::Typed]);
        Self::of(site, company, site.settings.route(kind).map_or(Kind::Plain, |_| kind))
    }

    pub(super) fn any(site: &Arc<Site>, company: Company) -> Self {
        if site.random().percent(75) {
            return Self::served(site, company);
        }
        let kinds = [Kind::Alias, Kind::Unknown, Kind::Misfit, Kind::Explosive];
        Self::of(site, company, site.random().pick(&kinds))
    }

    fn of(site: &Arc<Site>, company: Company, kind: Kind) -> Self {
        let (random, errors, state) = (site.random(), Vec::new(), JobState::Available);
        let reference = Reference {
            record: Record { state, attempt: 0, run_lease: 0, errors, progress: None },
            max_attempts: random.pick(&[1, 2, 3, 4, 4]),
            has_own_backoff: site.settings.route(kind) == Some(Route::Typed),
            unsupported_limit: site.settings.unsupported_limit,
            unsupported: Vec::new(),
            lease_losses: 0,
            has_new_checkpoint: false,
        };
        Self {
            probe: site.probe(),
            company,
            kind,
            deadline: random.percent(25).then(|| SECOND * random.pick(&[12, 25, 60])),
            habit: Ending::draw(random, company),
            reference,
            journal: Journal::default(),
            result: None,
            ended_itself_at: None,
            hook: None,
            id: JobId(0),
            tracked: None,
        }
    }

    pub(super) fn job(&self) -> Job {
        let job = self.kind.job(self.probe.number).trace_parent(TRACE_PARENT);
        let job = job.max_attempts(self.reference.max_attempts.into());
        let job = job.priority(self.random().within(1..=4) as i64);
        self.deadline.into_iter().fold(job, Job::deadline)
    }

    pub(super) const fn id(&self) -> JobId {
        self.id
    }

    pub(super) const fn state(&self) -> JobState {
        self.reference.record.state
    }

    fn random(&self) -> &Random {
        self.probe.site.random()
    }

    /// Half of the time, and if the job is alone, makes the next flush with such a step fail.
    fn may_lose(&self, is_aimed_at: fn(&Step) -> bool) -> Checked<bool> {
        let loses = self.company == Company::Alone && self.random().percent(50);
        if loses {
            self.probe.note("a message will be lost");
            self.probe.site.trap(is_aimed_at)?;
        }
        Ok(loses)
    }

    /// Plays attempts until the job has finished. Returns when that must take effect on other jobs.
    pub(super) async fn live(&mut self, mut due: Due) -> Checked<Window> {
        loop {
            match self.attempt(due).await? {
                Next::Start(next) => due = next,
                Next::Finished(effects) => {
                    self.check_finished(effects).await?;
                    return Ok(effects);
                }
            }
        }
    }

    async fn attempt(&mut self, Due { what, window }: Due) -> Checked<Next> {
        self.reference.claimed();
        self.result = None;
        let Some(route) = self.probe.site.settings.route(self.kind) else {
            let verdict =
                if self.kind == Kind::Explosive { Verdict::Panic } else { Verdict::Unsupported };
            let observed = self.probe.outcome(what, window).await?;
            self.id = observed.outcome.attempt().job();
            let conduct = Conduct { verdict: Some(verdict), ..Conduct::default() };
            let due = self.check_outcome(&conduct, &observed, observed.at).await?;
            return self.proceed(&conduct, observed.at, due).await;
        };
        let handler = self.probe.start(what, window).await?;
        self.id = handler.attempt.job();
        self.check_start(&handler, route)?;
        let (probe, attempt) = (self.probe.clone(), handler.attempt.clone());
        let (conduct, used) = Default::default();
        Run { life: self, probe, attempt, conduct, used, has_transacted: false }.play(handler).await
    }

    /// Checks what a handler is told about its attempt.
    fn check_start(&self, handler: &Handler, route: Route) -> Checked {
        let (probe, attempt, record) = (&self.probe, &handler.attempt, &self.reference.record);
        let settings = &probe.site.settings;
        probe.same("handler", (handler.route, attempt.kind()), (route, self.kind.name()))?;
        probe.same("layers", &handler.layers, &Vec::from_iter(0..settings.layers))?;
        let numbers = (attempt.number(), attempt.max_attempts());
        probe.same("attempt number", numbers, (record.attempt, self.reference.max_attempts))?;
        probe.same("checkpoint", attempt.checkpoint()?, record.progress)?;
        probe.same("trace parent", attempt.trace_parent().as_deref(), Some(TRACE_PARENT))?;
        probe.same("hook or schedule", (attempt.failed_job(), attempt.due_at()), (None, None))?;
        self.check_row(&probe.row(self.id)?)?;
        let limit = settings.deadline_of(self.kind, self.deadline);
        probe.same("has a deadline", attempt.deadline().is_some(), limit.is_some())?;
        let claimed = Window { earliest: handler.started_at - PROMPT, latest: handler.started_at };
        let deadlines = attempt.deadline().zip(limit);
        deadlines.map_or(Ok(()), |(at, limit)| probe.timely("deadline", at, claimed.after(limit)))
    }
}

impl Run<'_> {
    fn site(&self) -> Arc<Site> {
        Arc::clone(&self.probe.site)
    }

    fn random(&self) -> &Random {
        self.probe.site.random()
    }

    async fn play(mut self, handler: Handler) -> Checked<Next> {
        let is_last = self.life.reference.record.run_lease >= LAST_CLAIM;
        self.await_recovery().await?;
        if !is_last {
            self.replay_wait().await?;
            for _ in 0..self.random().pick(&[0, 1, 2, 3, 5]) {
                if self.is_open() {
                    self.act().await?;
                }
            }
        }
        let ending = match self.conduct.own_end {
            _ if is_last => Ending::Return(Verdict::Succeed),
            OwnEnd::Committed | OwnEnd::HandedBack => Ending::Return(Verdict::draw(self.random())),
            OwnEnd::Unconfirmed { .. } => Ending::Return(Verdict::Succeed),
            _ if self.has_transacted && self.random().percent(60) => {
                Ending::Return(Verdict::Succeed)
            }
            _ if self.random().percent(50) => self.life.habit,
            _ => Ending::draw(self.random(), self.life.company),
        };
        let started_at = handler.started_at;
        let (observed, aftermath) = self.end(handler, ending).await?;
        let due = self.life.check_outcome(&self.conduct, &observed, started_at).await?;
        let Observed { at, .. } = observed;
        self.check_aftermath(aftermath, at).await?;
        self.life.proceed(&self.conduct, at, due).await
    }

    /// Whether the handler has not tried to end its attempt.
    const fn is_open(&self) -> bool {
        matches!(self.conduct.own_end, OwnEnd::Nothing | OwnEnd::Dropped)
    }

    /// Waits until the worker reacts promptly again.
    async fn await_recovery(&self) -> Checked {
        let recovered_at = self.probe.site.recovered_at();
        self.ensure_time(recovered_at.saturating_duration_since(Instant::now())).await?;
        sleep_until(recovered_at).await;
        Ok(())
    }
}
