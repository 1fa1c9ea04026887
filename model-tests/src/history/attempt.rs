//! The worker's operations: claims, and the ends of attempts.

pub(super) mod deaths;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa_core::ask::{Beat, FindSilent, ReadTimes, ReportAttempts, SaveClaimedProgress};
use awa_core::attempt::Effects;
use awa_core::limits::CLAIM_BYTES_MAX;
use awa_core::ops::{
    Claim, ClaimOutcome, Close, Closed, ExtendAttempt, Finish, Finished, Path, Rescue,
    RescueSilent, Rescued, SurveyQueues,
};
use awa_core::promise::{Settlement, Watch};
use awa_core::runtime::heartbeat::HeartbeatTimes;
use awa_core::{
    AttemptId, ClaimedJob, Ending, Instant, JobState, JobTimes, KindOutcomes, KindTimes,
    LeaseState, QueueName, ReceiptId, Span, WorkerId, WorkerProcess,
};

use super::op::{How, LaneName, Whose};
use super::play::{Player, Said, Wrong, digest, listed, numbered};
use super::{Acts, Storage, Trouble};
use crate::ledger::{Claimed, Lane, State};

/// What is stored with the outcomes of attempts, besides the results of tracked jobs.
pub(super) enum Also {
    Nothing,
    Watch(Watch),
    Pause(Span),
    /// Each attempt pauses one of these queues, which need not be its own.
    PauseQueues([QueueName; 2], Span),
}

impl Also {
    fn attach(&self, close: Close, jobs: &[ClaimedJob], how: How) -> Close {
        let mut effects = Vec::new();
        let (mut results, mut watches, mut pauses) = (Vec::new(), Vec::new(), Vec::new());
        for job in jobs.iter().filter(|job| close.names(&job.receipt)) {
            let receipt = job.receipt;
            let is_tracked = job.payload.as_ref().is_some_and(|text| text.contains(r#""tracked""#));
            if is_tracked && how == How::Complete {
                let value = Some(receipt.id().0.to_string());
                results.push((receipt, Settlement::of_attempt(receipt, value)));
            }
            if close.path() != Path::Compact && receipt.id().0 % 3 == 0 {
                let logs = Some(format!(r#"[{{"text": "receipt {}"}}]"#, receipt.id().0));
                let detail = Some(format!(r#"step "{}": job 6 failed: quoted"#, receipt.id().0));
                effects.push((receipt, Effects { logs, detail, ..Effects::default() }));
            }
            let divisor = if receipt.job.0 % 2 == 0 { 1 } else { 3 };
            let varied = |span: &Span| Span::from_secs(span.whole_secs() as u64 / divisor);
            match self {
                Self::Nothing => {}
                Self::Watch(watch) => watches.push((receipt, watch.clone())),
                Self::Pause(span) => pauses.push((receipt, varied(span))),
                Self::PauseQueues(queues, span) => {
                    let queue = queues[usize::from(receipt.job.0 % 3 == 0)].clone();
                    let queue_pause = Some((queue, varied(span)));
                    effects.push((receipt, Effects { queue_pause, ..Effects::default() }));
                }
            }
        }
        let mut close = close.with_promises(results, watches).pausing_groups(pauses);
        effects.iter().for_each(|(receipt, effects)| close.add_effects(*receipt, effects));
        close
    }
}

impl<S: Storage> Player<S> {
    pub(super) fn claim(
        &mut self,
        name: LaneName,
        limit: u16,
        for_s: Option<u64>,
        acts: &mut Acts,
    ) -> Said {
        let lane = self.lane(name)?;
        let deadline = for_s.map(Span::from_secs);
        let (jobs, bounded, requests) = loop {
            // There is one connection, and so one era.
            let from = self.windows.begin_claim(lane).in_era(Some(()));
            let claim = Claim::new(lane, from.clone(), limit.into(), CLAIM_BYTES_MAX, deadline)?;
            let claim = match self.worker {
                Some(worker) => claim.by(worker),
                None => claim,
            };
            let outcome = match self.storage.run(claim, acts) {
                Ok(outcome) => Ok(outcome),
                Err(Trouble::Refused(refusal)) => Err(refusal),
                Err(trouble) => {
                    self.windows.handle_claim_failed(lane);
                    return Ok(Err(trouble));
                }
            };
            self.windows.handle_claim(lane, Some(()), from, &outcome);
            match outcome {
                Ok(ClaimOutcome::Claimed { jobs, bounded, attempted_at, requests, .. }) => {
                    self.hold(&jobs, attempted_at);
                    break (jobs, bounded, requests);
                }
                Ok(ClaimOutcome::Rotated { .. }) => {}
                Err(refusal) => return Ok(Err(Trouble::Refused(refusal))),
            }
        };
        let claimed: Vec<Claimed> = jobs.iter().map(claimed).collect();
        let LaneName { queue, priority, shard } = name;
        let lane = Lane { queue: numbered(queue), priority, shard };
        // No other session is at work, so only the limit can have stopped the claim.
        self.owe(|ledger| ledger.claim(lane, &claimed, usize::from(limit), true))?;
        let mut said = listed(jobs.iter().map(|job| job.receipt.job.0));
        for job in jobs.iter().filter(|job| job.attempt.0 > 1 || job.receipt.run_lease.0 > 1) {
            let receipt = job.receipt;
            said += &format!(
                "; job {}: attempt {}, lease {}",
                receipt.job, job.attempt, receipt.run_lease
            );
        }
        if bounded {
            said += "; perhaps more";
        }
        if requests && self.is_beyond_ledger {
            said += "; requests wait";
        }
        Ok(Ok(said))
    }

    /// Remembers the attempts of a claim.
    pub(super) fn hold(&mut self, jobs: &[ClaimedJob], attempted_at: Instant) {
        let at = attempted_at.unix_us() + self.storage.shifted().us();
        for job in jobs {
            self.claimed_at.insert(job.receipt.batch, at);
            self.attempts.insert(job.receipt.id(), job.clone());
            self.open.push(job.clone());
            self.ever.push(job.clone());
        }
    }

    /// The attempt's identity as the storage has it now, which may have shifted its times.
    pub(super) fn identity(&self, job: &ClaimedJob) -> AttemptId {
        let at = self.claimed_at[&job.receipt.batch] - self.storage.shifted().us();
        AttemptId::new(job.receipt, Instant::from_unix_us(at))
    }

    fn whose(&self, whose: &Whose) -> Vec<ClaimedJob> {
        let nth = |jobs: &[ClaimedJob], n: u16| {
            let place = usize::from(n).checked_rem(jobs.len());
            place.map(|place| jobs[place].clone()).into_iter().collect()
        };
        match whose {
            Whose::All => self.open.clone(),
            Whose::Any(n) => nth(&self.open, *n),
            Whose::Old(n) => nth(&self.ever, *n),
            Whose::Jobs(jobs) => {
                let newest = |job: &i64| self.ever.iter().rev().find(|j| j.receipt.job.0 == *job);
                jobs.iter().filter_map(newest).cloned().collect()
            }
        }
    }

    pub(super) fn finish(&mut self, whose: &Whose, how: How, also: &Also, acts: &mut Acts) -> Said {
        let jobs = self.whose(whose);
        let ended = |job: &ClaimedJob| match how {
            How::Complete => Finished::completed(job),
            How::Fail => Finished::failed_for_good(job, b"broken"),
            How::Postpone(s) => Finished::failed(job, b"later", Some(Span::from_secs(s))),
            How::HandBack => Finished::handed_back(job, "the worker stopped"),
            How::Snooze(s) => Finished::snoozed(job, Span::from_secs(s)),
            How::Stop => Finished::cancelled(job, b"stopped"),
            // The number of the job's claims: a real worker reads the payload's trace instead.
            How::Unsupported(s) => {
                let times = job.receipt.run_lease.0 as u32;
                Finished::unsupported(job, "no handler", times, Span::from_secs(s))
            }
        };
        let left = |job: &ClaimedJob| self.progress.get(&job.receipt.id()).cloned();
        let ended = |job: &ClaimedJob| Finished { progress: left(job), ..ended(job) };
        let batch = Vec::from_iter(jobs.iter().map(|job| on_path(job, ended(job))));
        let endings: BTreeMap<ReceiptId, Ending> =
            batch.iter().map(|(_, f)| (f.receipt.id(), f.ending.clone())).collect();
        let claims: BTreeSet<_> = jobs.iter().map(|job| self.identity(job).claim()).collect();
        let mut plan = Finish::on_paths(batch).of_claims(claims);
        while let Some(close) = plan.next() {
            match self.ask(also.attach(close, &jobs, how), acts) {
                Ok(closed) => {
                    self.closed(&closed, &endings)?;
                    plan.take(closed);
                }
                Err(trouble) => return Ok(Err(trouble)),
            }
        }
        let outcome = plan.into_outcome();
        for receipt in &outcome.stale {
            self.refused(*receipt)?;
        }
        let named: BTreeSet<ReceiptId> = endings.into_keys().collect();
        self.open.retain(|job| !named.contains(&job.receipt.id()));
        let mut said = format!("closed {}", listed(self.job_ids(&outcome.closed)));
        if !outcome.stale.is_empty() {
            said += &format!("; stale {}", listed(self.job_ids(&outcome.stale)));
        }
        Ok(Ok(said))
    }

    /// Stores the progress of attempts, as a worker does each second. It has made some more by their end.
    pub(super) fn progress(&mut self, n: u32, whose: &Whose, acts: &mut Acts) -> Said {
        let Some(worker) = self.worker else { return Ok(Ok("no worker".to_owned())) };
        let jobs = self.whose(whose);
        let value = |n: u32| format!(r#"{{"done":{n}}}"#);
        let of = jobs.iter().map(|job| (self.identity(job), Some(value(n)))).collect();
        match self.ask(SaveClaimedProgress { worker, of }, acts) {
            Ok(true) => {}
            Ok(false) => return Ok(Ok("no worker".to_owned())),
            Err(trouble) => return Ok(Err(trouble)),
        }
        self.progress.extend(jobs.iter().map(|job| (job.receipt.id(), value(n + 1))));
        Ok(Ok(format!("stored for {}", listed(jobs.iter().map(|job| job.receipt.job.0)))))
    }

    pub(super) fn extend(
        &mut self,
        job: i64,
        seconds: u64,
        state: Option<LeaseState>,
        acts: &mut Acts,
    ) -> Said {
        let Some(claimed) = self.whose(&Whose::Jobs(vec![job])).pop() else {
            return Ok(Ok("no job".to_owned()));
        };
        let extend = ExtendAttempt::new(self.identity(&claimed), Duration::from_secs(seconds))?;
        let extend = state.into_iter().fold(extend, ExtendAttempt::with_state);
        let is_open = match self.ask(extend, acts) {
            Ok(is_open) => is_open,
            Err(trouble) => return Ok(Err(trouble)),
        };
        let waits = state.map(|state| state == LeaseState::WaitingExternal);
        let state = waits.map(|waits| if waits { State::Waiting } else { State::Running });
        let lease = claimed.receipt.run_lease.0;
        self.owe(|ledger| ledger.extend(job as u64, lease, state, is_open))?;
        Ok(Ok(if is_open { "extended" } else { "it has ended" }.to_owned()))
    }

    fn job_ids(&self, receipts: &[ReceiptId]) -> Vec<i64> {
        receipts.iter().map(|r| self.attempts.get(r).map_or(-1, |a| a.receipt.job.0)).collect()
    }

    /// Reports to the Ledger that these attempts ended as they asked.
    fn closed(
        &mut self,
        closed: &Closed,
        endings: &BTreeMap<ReceiptId, Ending>,
    ) -> Result<(), Wrong> {
        let now = self.clock();
        if closed.path == Path::HandBack {
            let back = closed.closed.iter().map(|receipt| self.attempt(*receipt));
            let back = back.collect::<Result<Vec<_>, _>>()?;
            return self.owe(|ledger| ledger.hand_back(&back, Some(State::Available)));
        }
        for receipt in &closed.closed {
            let (job, lease) = self.attempt(*receipt)?;
            let is_again =
                |ending: &&Ending| matches!(ending, Ending::Retry { .. } | Ending::Snooze { .. });
            if self.to_cancel.contains(receipt)
                && endings.get(receipt).is_some_and(|e| is_again(&e))
            {
                self.owe(|ledger| ledger.stop(job, lease, now, Some(State::Cancelled)))?;
                continue;
            }
            match endings.get(receipt) {
                None => return Err(Wrong(format!("{receipt} was closed and not named"))),
                Some(Ending::Completed) => {
                    self.owe(|ledger| ledger.complete(job, lease, now, Some(State::Completed)))?;
                }
                Some(Ending::Failed { .. }) => {
                    self.owe(|ledger| ledger.fail(job, lease, now, Some(State::Failed)))?;
                }
                Some(Ending::Cancelled { .. }) => {
                    self.owe(|ledger| ledger.stop(job, lease, now, Some(State::Cancelled)))?;
                }
                Some(Ending::Retry { delay, .. }) => {
                    let (run_at, told) = (now.saturating_add(delay.us()), Some(State::Retryable));
                    self.owe(|ledger| ledger.fail_retryable(job, lease, run_at, now, told))?;
                }
                Some(Ending::Snooze { delay, .. }) => {
                    let (run_at, told) = (now.saturating_add(delay.us()), Some(State::Scheduled));
                    self.owe(|ledger| ledger.snooze(job, lease, run_at, told))?;
                }
            }
        }
        Ok(())
    }

    fn refused(&mut self, receipt: ReceiptId) -> Result<(), Wrong> {
        let now = self.clock();
        let (job, lease) = self.attempt(receipt)?;
        self.owe(|ledger| ledger.complete(job, lease, now, None))
    }

    fn attempt(&self, receipt: ReceiptId) -> Result<(u64, i64), Wrong> {
        let attempt = self.attempts.get(&receipt);
        let attempt = attempt.ok_or_else(|| Wrong(format!("{receipt} was never given")))?;
        Ok((attempt.receipt.job.0 as u64, attempt.receipt.run_lease.0))
    }

    pub(super) fn rescue(&mut self, acts: &mut Acts) -> Said {
        let rescued = match self.ask(Rescue::new(1_000)?, acts) {
            Ok(rescued) => rescued,
            Err(trouble) => return Ok(Err(trouble)),
        };
        let said = self.rescued(&rescued, None)?;
        Ok(Ok(if said.is_empty() { "nobody is overdue".to_owned() } else { said.join(", ") }))
    }

    /// Sends a heartbeat of a worker process, which claims from now on.
    pub(super) fn beat(&mut self, worker: i64, acts: &mut Acts) -> Said {
        let worker = WorkerId(worker);
        let process = WorkerProcess {
            worker,
            host: "web-3".to_owned(),
            process: 4711,
            version: "1".to_owned(),
            queues: vec!["a".to_owned(), "b".to_owned()],
            kinds: vec!["*".to_owned()],
        };
        let (silent_for, cancels) = match self.ask(Beat { process }, acts) {
            Ok(answer) => answer,
            Err(trouble) => return Ok(Err(trouble)),
        };
        self.worker = Some(worker);
        let mut said = if silent_for.is_some() { "known" } else { "new" }.to_owned();
        for (receipt, grace) in cancels {
            said += &format!("; cancel {receipt} after {grace}");
        }
        Ok(Ok(said))
    }

    /// Stores a report of the worker: of a job of queue `a` and kind `k` for each number up to the report's, and one of another kind.
    pub(super) fn report(&mut self, report: i64, acts: &mut Acts) -> Said {
        let Some(worker) = self.worker else { return Ok(Ok("no worker".to_owned())) };
        let (mut k, mut others) = (JobTimes::default(), JobTimes::default());
        (1..=report).for_each(|n| k.run.add(Span::from_secs(n as u64)));
        others.wait.add(Span::from_ms(1));
        let of = [("k", k), (KindTimes::OTHERS, others)].map(|(kind, times)| KindTimes {
            queue: "a".to_owned(),
            kind: kind.to_owned(),
            times,
        });
        let mut outcomes = KindOutcomes::default();
        outcomes.completed = report;
        outcomes.retried = 2;
        outcomes.failed = 1;
        outcomes.count_error("down".to_owned());
        outcomes.count_try_error("busy".to_owned());
        let of = Vec::from(of.map(|times| (times, outcomes.clone())));
        let asked = ReportAttempts { worker, report, span: Span::from_secs(60), of };
        let read = ReadTimes { within: SurveyQueues::TIMES_WITHIN };
        let read = match self.ask(asked, acts) {
            Ok(()) => self.ask(read, acts),
            Err(trouble) => Err(trouble),
        };
        Ok(read.map(|read| {
            let told = read.iter().map(|KindTimes { queue, kind, times }| {
                format!("{queue} {kind}: ran {:?}, waited {:?}", times.run, times.wait)
            });
            told.collect::<Vec<_>>().join("; ")
        }))
    }

    /// Ends the open attempts of all silent workers, and removes those that have none.
    pub(super) fn rescue_silent(&mut self, acts: &mut Acts) -> Said {
        let after = HeartbeatTimes::DEFAULT.silent_after;
        let silent = match self.ask(FindSilent { after }, acts) {
            Ok(silent) => silent,
            Err(trouble) => return Ok(Err(trouble)),
        };
        let mut said = Vec::new();
        for silent in silent {
            let worker = silent.worker;
            match self.ask(RescueSilent::new(silent, 1_000)?.and_remove(), acts) {
                Ok(rescued) if rescued.is_clear() => {
                    self.suspects.remove(worker);
                    said.push(format!("{worker} is removed"));
                }
                Ok(rescued) => said.extend(self.rescued(&rescued, Some(worker))?),
                Err(trouble) => return Ok(Err(trouble)),
            }
        }
        Ok(Ok(if said.is_empty() { "nobody is silent".to_owned() } else { said.join(", ") }))
    }

    /// Reports rescued attempts to the Ledger, and says what became of their jobs.
    fn rescued(&mut self, rescued: &Rescued, dead: Option<WorkerId>) -> Result<Vec<String>, Wrong> {
        let now = self.clock();
        let mut said = Vec::new();
        for receipt in &rescued.closed {
            let (job, lease) = self.attempt(*receipt)?;
            let ending = self.suspects.rescue(&self.attempts[receipt], dead);
            let word = match ending {
                Ending::Retry { .. } | Ending::Snooze { .. }
                    if self.to_cancel.contains(receipt) =>
                {
                    self.owe(|ledger| ledger.stop(job, lease, now, Some(State::Cancelled)))?;
                    JobState::Cancelled
                }
                Ending::Retry { delay, .. } => {
                    let (run_at, told) = (now.saturating_add(delay.us()), Some(State::Retryable));
                    self.owe(|ledger| ledger.fail_retryable(job, lease, run_at, now, told))?;
                    JobState::Retryable
                }
                Ending::Snooze { delay, .. } => {
                    let (run_at, told) = (now.saturating_add(delay.us()), Some(State::Scheduled));
                    self.owe(|ledger| ledger.snooze(job, lease, run_at, told))?;
                    JobState::Scheduled
                }
                Ending::Failed { .. } => {
                    let told = Some(State::Failed);
                    self.owe(|ledger| ledger.fail_retryable(job, lease, now, now, told))?;
                    JobState::Failed
                }
                Ending::Completed | Ending::Cancelled { .. } => {
                    return Err(Wrong(format!("a rescue of job {job} chose {ending:?}")));
                }
            };
            said.push(format!("job {job} is {word}"));
        }
        Ok(said)
    }
}

fn claimed(job: &ClaimedJob) -> Claimed {
    Claimed {
        job: job.receipt.job.0 as u64,
        attempt: job.attempt.0,
        run_lease: job.receipt.run_lease.0,
        body: digest(&job.kind, &job.args, job.max_attempts, job.payload.as_deref()),
    }
}

/// A tagged success of kind `k` takes the general path, as one with a log does. Those of other kinds are compact.
fn on_path(job: &ClaimedJob, end: Finished) -> (Path, Finished) {
    let is_tagged = job.payload.as_ref().is_some_and(|payload| payload.contains(r#""tags""#));
    match end.path() {
        Path::Compact if is_tagged && job.kind == "k" => (Path::General, end),
        path => (path, end),
    }
}
