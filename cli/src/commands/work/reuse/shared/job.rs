//! Follows one attempt through the processes that run it, and decides who pays for a process's death.
//!
//! A job is charged only for a process that it had to itself, or if it has only one attempt. Other jobs that die together become *suspects*:
//! they run again, split among a few processes that take no other jobs. A job's *share* is the most jobs
//! that its process may run at once. Each death shrinks it, so a job that kills its process is soon alone.

use std::sync::atomic::Ordering;
use std::time::Duration;

use awa::Attempt;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::dedicated::{Dedicated, Purpose};
use super::running::Running;
use super::supervisor::{Order, REPORT_WITHIN, SharedJobEnd};
use super::{Seat, SharedProcesses, key_of, message};
use crate::commands::work::exec::{self, SHORTAGE_PAUSE, Verdict};
use crate::commands::work::exec_pool::may_run_again;
use crate::commands::work::reuse::lock;

/// Among how many processes the jobs of a dead process are split. More would cost memory, and fewer would
/// run innocent jobs more often.
pub(super) const SPLIT: usize = 4;
/// How many processes may fail to start in a row before the program counts as broken.
pub(super) const STARTS_MAX: u32 = 3;
pub(super) const START_PAUSE: Duration = Duration::from_millis(500);
/// How often a suspect looks for room in a process.
const SEAT_PAUSE: Duration = Duration::from_millis(50);
/// How long a worker that is about to exit keeps a job that it will not run.
const HOLD_FOR: Duration = Duration::from_secs(5);
/// How many suspects a worker remembers.
const SUSPECTS_MAX: usize = 10_000;

const DELAYED: &str = "no process of the command was ready for it in time";
const EXITING: &str = "the command has changed or no longer starts, so its worker is exiting";
const INTERRUPTED: &str = "its process ended while the worker was stopping";

/// What a worker remembers about a job. The default is a job that is not a suspect.
#[derive(Clone, Copy, Default)]
pub(super) struct Suspect {
    share: Option<usize>,
    /// Whether it was last released because no process was ready in time. Waiting for a start then no longer releases it,
    /// or a slow start could do so for ever.
    was_delayed: bool,
    /// Whether a run of the current attempt was stopped or lost its process. Only a success clears that doubt.
    was_cut_short: bool,
}

impl SharedProcesses {
    /// Runs a job. Dropping the future kills the process that has it.
    pub(crate) async fn run(&self, attempt: &Attempt, stopping: &watch::Sender<bool>) -> Verdict {
        let key = key_of(attempt);
        let mut suspect = lock(&self.suspects).remove(&key).unwrap_or_default();
        let verdict = self.run_as(attempt, &mut suspect, stopping).await;
        if matches!(verdict, Verdict::Released(_)) && self.is_exiting() {
            self.await_shutdown(attempt).await;
        }
        let was_cut_short = std::mem::take(&mut suspect.was_cut_short);
        suspect.was_delayed = matches!(verdict, Verdict::Released(DELAYED));
        if suspect.share.is_some()
            && self.dedicated_for(attempt).is_none()
            && !matches!(verdict, Verdict::Completed | Verdict::Failed(..) | Verdict::Unknown(_))
        {
            let mut suspects = lock(&self.suspects);
            if suspects.len() >= SUSPECTS_MAX {
                suspects.pop_first();
            }
            suspects.insert(key, suspect);
        }
        if was_cut_short { verdict.in_doubt() } else { verdict }
    }

    /// Holds a job back from its release for a while, because this worker would claim it again at once.
    async fn await_shutdown(&self, attempt: &Attempt) {
        tokio::select! {
            biased;
            () = attempt.shutting_down() => {}
            _ = attempt.stop_requested() => {}
            () = sleep(HOLD_FOR) => {}
        }
    }

    async fn run_as(
        &self,
        attempt: &Attempt,
        suspect: &mut Suspect,
        stopping: &watch::Sender<bool>,
    ) -> Verdict {
        // A job that cannot start within a tenth of its time is released, to get a new deadline.
        let time_left =
            || attempt.deadline().map(|at| at.saturating_duration_since(Instant::now()));
        let needed = time_left().map(|all| all * 9 / 10);
        let dedicated = self.dedicated_for(attempt);
        let paused_until = self.pause_allowance().map(|span| Instant::now() + span);
        let mut is_delayed = false;
        if self.is_exiting() {
            return Verdict::Released(EXITING);
        }
        loop {
            let pause = paused_until.map(|until| attempt.pause_deadline(until));
            let seat = match dedicated {
                Some(dedicated) => tokio::select! {
                    biased;
                    _ = attempt.stop_requested() => Ok(None),
                    seat = self.dedicated_seat(dedicated, Purpose::Job) => Ok(seat),
                    () = sleep(self.settings.ready_within) => Ok(None),
                    () = attempt.shutting_down() => Ok(None),
                },
                None => self.ready_seat(attempt, *suspect, &mut is_delayed).await,
            };
            drop(pause);
            is_delayed |= paused_until.is_some_and(|at| at < Instant::now());
            let run = match seat {
                Ok(_) if self.is_exiting() => return Verdict::Released(EXITING),
                Ok(Some(_)) if is_delayed && time_left() < needed => {
                    return Verdict::Released(DELAYED);
                }
                Ok(Some(seat)) => self.run_in(seat, attempt, suspect, stopping).await,
                Ok(None) => return Verdict::Released(DELAYED),
                Err(why) => Err(why),
            };
            match run {
                Ok(Some(verdict)) => return verdict,
                Ok(None) => {}
                Err(why) => {
                    if self.is_broken(dedicated) {
                        self.settings.broken.send_replace(Some(why));
                    }
                    // A timeout means that the attempt goes on.
                    let _ = timeout(START_PAUSE, attempt.stop_requested()).await;
                }
            }
            if *stopping.borrow() || attempt.is_stop_requested() || self.is_exiting() {
                return Verdict::Released(INTERRUPTED);
            }
            is_delayed = true;
        }
    }

    fn dedicated_for(&self, attempt: &Attempt) -> Option<&Dedicated> {
        self.dedicated.as_ref().filter(|dedicated| dedicated.runs(attempt.kind()))
    }

    /// How long a job may wait for a process without using its deadline, if processes start on demand.
    pub(super) fn pause_allowance(&self) -> Option<Duration> {
        self.dedicated.as_ref().map(|_| self.settings.ready_within)
    }

    fn is_broken(&self, dedicated: Option<&Dedicated>) -> bool {
        let failed_starts = dedicated.map_or(&self.settings.failed_starts, |it| &it.failed_starts);
        failed_starts.load(Ordering::Relaxed) >= STARTS_MAX
            && (dedicated.is_none() || !self.has_dedicated_process())
    }

    /// Shrinks the share of a job that was one of `jobs` in a process that failed.
    pub(super) fn suspect(&self, share: &mut Option<usize>, jobs: usize) {
        // Otherwise every job is alone anyway.
        if self.concurrency > 1 {
            *share = Some(jobs.div_ceil(SPLIT));
        }
    }

    /// Waits for capacity in a process that is ready. `None`: the attempt must stop first.
    ///
    /// # Errors
    /// The process did not start.
    async fn ready_seat(
        &self,
        attempt: &Attempt,
        suspect: Suspect,
        is_delayed: &mut bool,
    ) -> Result<Option<Seat>, String> {
        let ready = async {
            loop {
                match self.seat(suspect.share) {
                    Ok(Some(seat)) if seat.member.is_ready() => return Ok(Some(seat)),
                    Ok(None) => {
                        *is_delayed = true;
                        sleep(SEAT_PAUSE).await;
                    }
                    Ok(Some(seat)) => {
                        *is_delayed |= !suspect.was_delayed;
                        let offered = seat.member.ready().await?.concurrency.get();
                        // A program that was replaced on disk may offer less than its predecessor.
                        if seat.member.seated.load(Ordering::Relaxed) <= offered {
                            return Ok(Some(seat));
                        }
                    }
                    Err(error) if exec::is_shortage(&error) => {
                        *is_delayed = true;
                        sleep(SHORTAGE_PAUSE).await;
                    }
                    Err(error) => {
                        self.settings.failed_starts.fetch_add(1, Ordering::Relaxed);
                        return Err(format!("sh could not be started: {error}"));
                    }
                }
            }
        };
        tokio::select! {
            biased;
            seat = ready => seat,
            _ = attempt.stop_requested() => Ok(None),
        }
    }

    /// Sends the job to its process, and waits for its verdict. `None`: it must run in another process.
    ///
    /// # Errors
    /// The process ended without having read any job.
    async fn run_in(
        &self,
        mut seat: Seat,
        attempt: &Attempt,
        Suspect { share, was_cut_short, .. }: &mut Suspect,
        stopping: &watch::Sender<bool>,
    ) -> Result<Option<Verdict>, String> {
        self.occupy(&mut seat);
        let _unrepeatable = (!may_run_again(attempt)).then(|| self.unrepeatable.subscribe());
        let concurrency = seat.member.concurrency(self.concurrency);
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let mut running = Running::start(seat, id, attempt, concurrency == 1);
        let end = tokio::select! {
            biased;
            end = running.end() => end,
            reason = attempt.stop_requested() => {
                *was_cut_short = true;
                // Boxed, because few jobs are stopped and every job's future would grow.
                return Ok(Some(Box::pin(self.stop(running, attempt, reason, share)).await));
            }
        };
        match end {
            Some(SharedJobEnd::Responded(Verdict::NotRun(_))) if self.is_exiting() => {
                Ok(Some(Verdict::Released(EXITING)))
            }
            Some(SharedJobEnd::Responded(verdict)) => {
                *share = None;
                Ok(Some(verdict))
            }
            Some(SharedJobEnd::Crashed(verdict)) => {
                *was_cut_short |= !verdict.is_deliberate();
                self.suspect(share, 1);
                let is_released = *stopping.borrow()
                    && may_run_again(attempt)
                    && matches!(verdict, Verdict::Signalled(_));
                if !is_released
                    && let Verdict::TryAgain(why)
                    | Verdict::Signalled(why)
                    | Verdict::Failed(why, _) = &verdict
                {
                    self.report_failure(attempt, why).await;
                }
                Ok(Some(verdict))
            }
            Some(SharedJobEnd::Interrupted(_, how)) if !may_run_again(attempt) => {
                *was_cut_short = true;
                let why =
                    format!("the job has only one attempt, and the process that it shared {how}");
                self.report_failure(attempt, &why).await;
                Ok(Some(Verdict::TryAgain(why)))
            }
            Some(SharedJobEnd::Interrupted(jobs, how)) => {
                attempt.log(&format!(
                    "awa: this job runs again, because the process that it shared {how}"
                ));
                *was_cut_short = true;
                self.suspect(share, jobs);
                Ok(None)
            }
            None => running.seat.member.ended().await.map(|()| None),
        }
    }

    /// Tells another process of a failure that the job's own could not report, so that it reaches the program's error tracker.
    pub(super) async fn report_failure(&self, attempt: &Attempt, error: &str) {
        if !self.hears_failures {
            return;
        }
        let line = message::failure(attempt, error);
        let reported = tokio::select! {
            biased;
            reported = self.send_report(&line) => reported,
            () = attempt.aborting() => Err("none was ready in time".to_owned()),
        };
        if let Err(why) = reported {
            tracing::warn!(
                job = attempt.job().0,
                error,
                why,
                "could not pass a job's failure to a process of the command, so its error tracker will miss it"
            );
        }
    }

    async fn send_report(&self, line: &str) -> Result<(), String> {
        for _ in 0..STARTS_MAX {
            let seat = match &self.dedicated {
                Some(dedicated) => {
                    let seat = self.dedicated_seat(dedicated, Purpose::Report);
                    let seat = timeout(self.settings.ready_within, seat).await;
                    seat.ok().flatten().ok_or("none could be started")?
                }
                None => {
                    self.seat(None).map_err(|error| error.to_string())?.ok_or("all are full")?
                }
            };
            seat.member.ready().await?;
            *lock(&seat.member.reports_until) = Instant::now() + REPORT_WITHIN;
            let (sender, accepted) = oneshot::channel();
            seat.member.order(Order::ReportFailure(line.to_owned(), sender));
            drop(seat);
            if accepted.await.is_ok() {
                return Ok(());
            }
        }
        Err("each process ended before it was told".to_owned())
    }
}
