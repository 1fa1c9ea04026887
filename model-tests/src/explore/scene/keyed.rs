//! Producers whose jobs have one unique key.

use awa_core::ask::TakeTurn;
use awa_core::ops::{EnqueueKeyed, EnqueueOutcome, EnqueuedKeyed, KeyedStart, StartKeyed};
use awa_core::spare::SPARE_TIMEOUT_MIN_MS;
use awa_core::{JobId, JobKey, JobsDigest, KeyedNewJob, LaneId, Receipt, Until};

use super::judge::promise;
use super::produce::{digest, ledger_lane, number};
use super::{Outcome, RunningOperation, Scene, State, Task};
use crate::drive::Driving;
use crate::explore::Broken;
use crate::ledger::{NewJob, State as Shown};
use crate::world::SessionId;

/// States of jobs that have not ended.
const LIVES: [Shown; 4] = [Shown::Available, Shown::Scheduled, Shown::Retryable, Shown::Running];
/// The key of all jobs in a scene that has keys, or their token.
const KEY: JobKey = JobKey([1; 32]);
/// The lane of successors.
const SUCCESSORS: LaneId = LaneId(1);

impl Scene {
    /// The operation that enqueues a job with the key; the Ledger is told that it begins.
    pub(super) fn enqueue_keyed(&self, state: &mut State, a: u8, lane: i64) -> EnqueueKeyed {
        state.told(|ledger| ledger.begin_enqueue(a.into()));
        let is_once = matches!(self.task(state, a), Some(Task::EnqueueOnce { .. }));
        let (run_at, key) = (None, self.until().map(|until| (KEY, until)));
        let job = KeyedNewJob { job: self.new_job(a, lane), run_at, key };
        let may_spare = matches!(self.task(state, a), Some(Task::EnqueueOrSpare { .. }));
        let enqueue =
            EnqueueKeyed::new(vec![job], if may_spare { SPARE_TIMEOUT_MIN_MS } else { 0 });
        let once = |enqueue: EnqueueKeyed| {
            if is_once { enqueue.once(KEY, JobsDigest([2; 32])) } else { Ok(enqueue) }
        };
        enqueue.and_then(once).unwrap_or_else(|error| panic!("{error}"))
    }

    /// How long the scene's jobs hold their key; `None`: they have none.
    fn until(&self) -> Option<Until> {
        let until = |task: &Task| match task {
            Task::EnqueueKeyed { until, .. } | Task::EnqueueOrSpare { until, .. } => Some(*until),
            _ => None,
        };
        self.actors.iter().flatten().find_map(until)
    }

    /// Checks that the job before `job` doesn't wait for its first turn, if jobs run in turn.
    fn check_successor(&self, state: &mut State, job: JobId) {
        let Some(before) = state.newest.filter(|_| self.until() == Some(Until::InTurn)) else {
            return;
        };
        let lives = LIVES.into_iter().any(|shown| state.in_state(shown, None).contains(&before));
        if lives && state.turns.iter().all(|of| of.job != before) {
            let detail = format!("job {job} was enqueued, and {before} waits for its turn");
            state.breaks(Broken { name: promise::ONE_WAITS, detail });
        }
    }

    /// The question whether the newest attempt of a job may run; `None`: there is no open one.
    pub(super) fn take_turn(
        &self,
        state: &mut State,
        a: u8,
        job: JobId,
    ) -> Option<Driving<TakeTurn>> {
        let of = state.ask_for(a, job)?;
        let replaced = self.until() == Some(Until::Replaced);
        Some(Driving::new(SessionId(a), TakeTurn { key: KEY, of, replaced, wait_ms: 0 }))
    }

    /// The operation that starts the open attempt of a job; `None`: there is none.
    pub(super) fn start(
        &self,
        state: &mut State,
        a: u8,
        job: JobId,
        successor: bool,
    ) -> Option<RunningOperation> {
        let start = StartKeyed::new(KEY, self.until()?, state.ask_for(a, job)?, 0);
        state.told(|ledger| ledger.begin_enqueue(a.into()));
        let job = self.new_job(a, SUCCESSORS.0);
        Some(RunningOperation::Start(Driving::new(
            SessionId(a),
            if successor { start.with_successor(job) } else { start },
        )))
    }

    fn has_started(&self, state: &mut State, a: u8, did: Option<KeyedStart>) {
        let of = state.actors[usize::from(a)].asks_for.take();
        let (Some(of), Some(KeyedStart::Run { successor })) = (of, did) else {
            return state.told(|ledger| ledger.abort_enqueue(a.into()));
        };
        state.takes_turn(of);
        state.unseen = false;
        match successor {
            Some(job) => self.has_stored(state, a, job, SUCCESSORS),
            None => state.told(|ledger| ledger.abort_enqueue(a.into())),
        }
    }

    /// Whether the scene's workers start jobs as [`Task::Start`] does.
    fn has_starts(&self) -> bool {
        self.actors.iter().flatten().any(|task| matches!(task, Task::Start { .. }))
    }

    fn has_spares(&self) -> bool {
        self.actors.iter().flatten().any(|task| matches!(task, Task::EnqueueOrSpare { .. }))
    }

    /// Checks that at most one job has not ended, if all jobs have the same key.
    pub(super) fn check_keys(&self, state: &State) -> Result<(), Broken> {
        let has_token = |task: &Task| matches!(task, Task::EnqueueOnce { .. });
        if self.actors.iter().flatten().any(has_token) && state.jobs.len() > 1 {
            let detail = format!("{:?} were enqueued with one token", state.jobs);
            return Err(Broken { name: promise::ONCE_A_TOKEN, detail });
        }
        let runs = |of: &&Receipt| state.ledger.is_live(number(of.job), of.run_lease.0);
        let running: Vec<_> = state.turns.iter().filter(runs).map(|of| of.job).collect();
        let mut live = LIVES.into_iter().flat_map(|shown| state.in_state(shown, None));
        if state.unseen && live.all(|job| running.contains(&job)) {
            let detail =
                "an enqueue has committed, and no job of its key is yet to start".to_owned();
            return Err(Broken { name: promise::CHANGE_SEEN, detail });
        }
        if running.len() > 1 && self.until() != Some(Until::Started) {
            let detail = format!("{running:?} run, and have one key");
            return Err(Broken { name: promise::ONE_AT_A_TIME, detail });
        }
        if self.until() != Some(Until::Done) {
            return Ok(());
        }
        let live: Vec<_> =
            LIVES.into_iter().flat_map(|shown| state.in_state(shown, None)).collect();
        if live.len() < 2 {
            return Ok(());
        }
        Err(Broken { name: promise::ONE_JOB_A_KEY, detail: format!("{live:?} have one key") })
    }

    /// Reports the end of an operation on a key, or of a cancel.
    pub(super) fn has_run_keyed(&self, state: &mut State, a: u8, outcome: Outcome) {
        match outcome {
            Outcome::EnqueueKeyed(did) => {
                self.has_enqueued_keyed(state, a, did.ok().and_then(Result::ok));
            }
            Outcome::TakeTurn(did) => state.has_asked(a, did.ok()),
            Outcome::Start(did) => self.has_started(state, a, did.ok()),
            Outcome::Fire(did) => state.has_fired(a, did.ok().and_then(Result::ok)),
            outcome => state.has_cancelled(a, &outcome),
        }
    }

    /// Reports an enqueue with a key to the Ledger; `None`: it was refused.
    fn has_enqueued_keyed(&self, state: &mut State, a: u8, did: Option<EnqueuedKeyed>) {
        state.unseen |= did.is_some() && self.has_starts();
        let lane = did.as_ref().and_then(|did| did.lanes.first().copied());
        match (did.and_then(|did| did.jobs.first().copied()), lane) {
            (Some(EnqueueOutcome::New(job)), Some(lane)) => {
                return self.has_stored(state, a, job, lane);
            }
            (Some(EnqueueOutcome::Exists(job) | EnqueueOutcome::Repeated(job)), _)
                if state.jobs.iter().all(|(known, _)| *known != job) =>
            {
                let detail = format!("job {job} is said to have the key, and was not committed");
                state.breaks(Broken { name: promise::HOLDER_EXISTS, detail });
            }
            (Some(_) | None, _) => {}
        }
        state.told(|ledger| ledger.abort_enqueue(a.into()));
    }

    fn has_stored(&self, state: &mut State, a: u8, job: JobId, lane: LaneId) {
        let new = NewJob {
            job: number(job),
            lane: ledger_lane(lane),
            kind: 1,
            body: digest(&self.new_job(a, lane.0).args),
            max_attempts: 2,
            run_at_us: None,
        };
        state.told(|ledger| ledger.commit_enqueue(a.into(), &[new]));
        if !self.has_spares() {
            self.check_successor(state, job);
        }
        state.newest = Some(job);
        state.jobs.push((job, lane));
        state.jobs.sort();
    }
}

impl State {
    /// Notes that an actor asks about the open attempt of a job, if there is one.
    fn ask_for(&mut self, a: u8, job: JobId) -> Option<Receipt> {
        let is_open = |of: &Receipt| self.ledger.is_live(number(job), of.run_lease.0);
        let mut attempts = self.hand.iter().map(|claimed| claimed.receipt);
        let of = attempts.find(|of| of.job == job && is_open(of))?;
        self.actors[usize::from(a)].asks_for = Some(of);
        Some(of)
    }

    fn takes_turn(&mut self, of: Receipt) {
        self.turns.push(of);
        self.turns.sort();
        self.turns.dedup();
    }

    /// Notes the answer to [`Task::TakeTurn`], and checks that no job is replaced by an older one.
    fn has_asked(&mut self, a: u8, did: Option<(bool, Option<JobId>)>) {
        let of = self.actors[usize::from(a)].asks_for.take();
        let (Some(of), Some((taken, newest))) = (of, did) else { return };
        if taken {
            self.takes_turn(of);
        } else if newest != Some(of.job)
            && self.newest == Some(of.job)
            && self.ledger.is_live(number(of.job), of.run_lease.0)
        {
            let detail = format!("job {} is the newest, and {newest:?} replaces it", of.job);
            self.breaks(Broken { name: promise::NEWEST_KEPT, detail });
        }
    }
}
