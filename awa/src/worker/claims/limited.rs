//! Claims from the queues that have stored limits, at the times that `awa_core::runtime::limited` chooses.

mod send;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use awa_driver::Error;
use awa_driver::core::ask::ReadLimits;
use awa_driver::core::flow::Room;
use awa_driver::core::ops::{ClaimLimited, LanePoll, LimitedClaim, LimitedOutcome};
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::limited::LimitedClaims;
use awa_driver::core::runtime::scheduler::QueueNo;
use awa_driver::core::{
    AttemptId, ClaimedJob, LaneId, QueueName, ReceiptId, Refusal, Span, Window,
};
use tokio::sync::watch;
use tokio::time::Instant;

use super::eras::Era;
use super::obstacles::tell_holder;
use super::{Claimer, Done, stopped, tell_fault};
use crate::catch_panic::operate;
use crate::job::held::HeldJob;
use crate::worker::cancels::drop_cancelled;
use crate::worker::holdings::LimitedAttempt;
use send::send;

/// The samples of each window that a poll sends. Older ones only help while a transaction stays open.
const POLLED_SAMPLES: usize = 4;

/// A worker's limited queues.
#[derive(Default)]
pub(super) struct Limited {
    queues: BTreeMap<QueueNo, Queue>,
    /// Whether the limits are being read, and whether to read them once more.
    reading: Option<bool>,
    /// The queue whose claim began last.
    last: Option<QueueNo>,
    /// Whether the queues at rest are being polled.
    is_polling: bool,
}

impl Limited {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// When the queue's next claim is due if there is room.
    pub(super) fn due_at(&self, queue: QueueNo) -> Option<Tick> {
        self.queues.get(&queue)?.claims.next_wake(true)
    }
}

struct Queue {
    claims: LimitedClaims,
    /// The window of all its lanes, and the era in which it was learned.
    window: Option<(Era, Window)>,
    /// Tells the claim in flight how many jobs the worker can take.
    room: watch::Sender<Room>,
}

/// A limited claim that got an answer.
pub(super) struct LimitedDone {
    begun: Instant,
    era: Option<Era>,
    outcome: Result<LimitedOutcome, Refusal>,
    /// Attempts that were cancelled before they could start.
    cancelled: Vec<AttemptId>,
}

/// A window that was learned in another era is useless.
fn in_era(learned: Option<(Era, Window)>, era: Option<Era>) -> Window {
    learned.filter(|(known, _)| Some(*known) == era).map(|(_, window)| window).unwrap_or_default()
}

fn attempts(claim: &LimitedClaim) -> Vec<AttemptId> {
    claim.jobs.iter().map(|job| AttemptId::new(job.receipt, claim.attempted_at)).collect()
}

impl Claimer {
    /// Plain claims and polls report a limited queue as paused, so each such report is a reason to read the limits.
    pub(super) fn find_limited(&mut self) {
        if let Some(again) = &mut self.limited.reading {
            *again = true;
            return;
        }
        self.limited.reading = Some(false);
        let client = self.plan.client.patient();
        self.plan.client.process().spawn_in(&mut self.talking, async move {
            let queues = operate("read limits", client.run_settled(ReadLimits)).await;
            Done::Limits {
                result: queues.map(|queues| queues.into_iter().map(|queue| queue.queue).collect()),
            }
        });
    }

    pub(super) fn found_limited(&mut self, result: Result<BTreeSet<QueueName>, Error>) {
        let is_stale = self.limited.reading.take() == Some(true);
        let names = match result {
            Ok(names) => names,
            Err(error) => {
                return self.plan.client.log_failed("reading the limits of queues", &error);
            }
        };
        for (queue, name) in (0..).map(QueueNo).zip(self.plan.queues.keys()) {
            if names.contains(name) && !self.limited.queues.contains_key(&queue) {
                tracing::debug!(queue = name.as_str(), "the queue has limits");
                self.scheduler.set_limited(queue, true);
                let claims = LimitedClaims::new(self.plan.scheduler.seed);
                let room = watch::Sender::default();
                self.limited.queues.insert(queue, Queue { claims, window: None, room });
            }
        }
        if is_stale {
            self.find_limited();
        }
    }

    /// Applies an input to the limited queues that have one of these lanes, or with `None` to all.
    pub(super) fn tell_limited(
        &mut self,
        lanes: Option<&[LaneId]>,
        tell: impl Fn(&mut LimitedClaims),
    ) {
        for (no, queue) in &mut self.limited.queues {
            if lanes.is_none_or(|lanes| self.lanes_of[no.0].iter().any(|lane| lanes.contains(lane)))
            {
                tell(&mut queue.claims);
            }
        }
    }

    pub(super) fn note_closed(&mut self, closed: Vec<LimitedAttempt>) {
        let now = self.clock.now();
        for LimitedAttempt { id, queue, is_used } in closed {
            let queue = self.limited.queues.entry(queue);
            queue.and_modify(|queue| queue.claims.handle_ended(id, is_used, now));
        }
    }

    pub(super) fn limited_wake(&self) -> Option<Tick> {
        let wake = |(no, queue): (&QueueNo, &Queue)| {
            let has_room = self.scheduler.has_limited_room(*no, queue.claims.prefetches());
            queue.claims.next_wake(has_room).filter(|_| self.scheduler.may_claim_limited())
        };
        let polls = self.at_rest().map(|(_, due)| due);
        self.limited.queues.iter().filter_map(wake).chain(polls).min()
    }

    /// The queues that can be polled, and when each must be.
    fn at_rest(&self) -> impl Iterator<Item = (QueueNo, Tick)> {
        let may_poll = self.scheduler.may_claim_limited() && !self.limited.is_polling;
        let queues = self.limited.queues.iter().filter(move |_| may_poll);
        queues.filter_map(|(no, queue)| Some((*no, queue.claims.next_poll()?)))
    }

    /// Polls all queues at rest in one statement, once one of them is due.
    pub(super) fn poll_limited(&mut self) {
        if !self.at_rest().any(|(_, due)| due <= self.clock.now()) {
            return;
        }
        let queues = Vec::from_iter(self.at_rest().map(|(no, _)| no));
        let mut learned = Vec::new();
        for no in &queues {
            let mut window = self.limited.queues.get(no).and_then(|queue| queue.window.clone());
            if let Some((_, Window { samples, .. })) = &mut window {
                samples.drain(..samples.len().saturating_sub(POLLED_SAMPLES));
            }
            learned.extend(self.lanes_of[no.0].iter().map(|lane| (*lane, window.clone())));
        }
        self.limited.is_polling = true;
        let (client, history) = (self.plan.client.patient(), self.history.clone());
        self.plan.client.process().spawn_in(&mut self.talking, async move {
            let poll = async {
                let (mut session, era) = history.checkout(&client).await?;
                let lanes = learned.into_iter().map(|(lane, window)| (lane, in_era(window, era)));
                let poll = LanePoll::of_limited_queues(lanes.collect());
                let polled = session.run(poll.verifying(era.and_then(Era::history))).await?;
                Ok(polled.ok().flatten().map(|polled| polled.holding))
            };
            Done::LimitedPoll { queues, result: operate("poll", poll).await }
        });
    }

    /// Without a list of lanes, because the poll was refused or the history has changed, the queues' claims must find out.
    pub(super) fn polled_limited(
        &mut self,
        queues: &[QueueNo],
        result: Result<Option<Vec<LaneId>>, Error>,
    ) {
        self.limited.is_polling = false;
        let holding = result.unwrap_or_else(|error| {
            self.history.forget();
            self.plan.client.log_failed("polling for jobs", &error);
            None
        });
        let now = self.clock.now();
        for no in queues {
            let is_own = |lane: &LaneId| self.lanes_of[no.0].contains(lane);
            let has_work = holding.as_ref().is_none_or(|lanes| lanes.iter().any(is_own));
            let queue = self.limited.queues.entry(*no);
            queue.and_modify(|queue| queue.claims.handle_polled(has_work, now));
        }
    }

    /// Tells the claims in flight the current room, and begins those that are due. The queues take turns if not all can be
    /// claimed at once.
    pub(super) fn claim_limited(&mut self) {
        let mut queues = Vec::from_iter(self.limited.queues.keys().copied());
        queues.sort_by_key(|no| Some(*no) <= self.limited.last);
        for no in queues {
            let Some(queue) = self.limited.queues.get_mut(&no) else { continue };
            queue.room.send_replace(self.scheduler.limited_room(no));
            let has_room = self.scheduler.has_limited_room(no, queue.claims.prefetches());
            if self.scheduler.may_claim_limited()
                && let Some(closed) = queue.claims.poll(self.clock.now(), has_room)
            {
                self.limited.last = Some(no);
                self.send_limited(no, closed);
            }
        }
    }

    fn send_limited(&mut self, queue: QueueNo, closed: Vec<ReceiptId>) {
        let Some(Queue { claims, window, room }) = self.limited.queues.get_mut(&queue) else {
            return;
        };
        let rows =
            self.scheduler.begin_limited_claim(queue, claims.reads_ahead(), self.clock.now());
        let unused = claims.take_unused();
        let hint = claims.hint();
        let learned = window.clone();
        let room = room.subscribe();
        let (name, first_lane) =
            (self.plan.runner.queues[queue.0].clone(), self.lanes_of[queue.0].first().copied());
        let (client, lease, history) =
            (self.plan.client.clone(), self.plan.lease.clone(), self.history.clone());
        let deadline: Option<Span> = self.plan.deadline.map(Into::into);
        Arc::clone(client.process()).spawn_in(&mut self.talking, async move {
            let claim = async {
                let (mut session, era) = history.checkout(&client).await?;
                let (begun, worker) = (Instant::now(), lease.claim()?);
                let claim = ClaimLimited::new(name, in_era(learned, era), rows.into(), deadline)?;
                let claim = claim.by(worker).releasing(closed).refunding(unused).hinted(hint);
                let pending = lease.holdings().begin_claim();
                let mut outcome = send(&mut session, &history, era, claim, room).await?;
                if let (Err(Refusal::LockTimeout), Some(lane)) = (&outcome, first_lane) {
                    tell_holder(&client, &mut session, lane).await;
                }
                drop(session);
                let mut cancelled = Vec::new();
                if let Ok(LimitedOutcome::Claimed(claim)) = &mut outcome {
                    cancelled = attempts(claim);
                    let (requests, is_covered) =
                        ((claim.requests, claim.attempted_at), |now| lease.covers(now)(begun));
                    drop_cancelled(&client, &mut claim.jobs, requests, is_covered).await;
                    let held = attempts(claim);
                    let kept = BTreeSet::from_iter(&held);
                    cancelled.retain(|id| !kept.contains(id));
                    pending.hold_limited(queue, held);
                }
                Ok(LimitedDone { begun, era, outcome, cancelled })
            };
            Done::Limited { queue, result: operate("claim", claim).await }
        });
    }

    pub(super) fn claimed_limited(&mut self, queue: QueueNo, result: Result<LimitedDone, Error>) {
        let (now, mut rows) = (self.clock.now(), 0);
        // Only this function removes a queue, and only one claim of it is in flight.
        let Some(Queue { mut claims, mut window, room }) = self.limited.queues.remove(&queue)
        else {
            return;
        };
        let mut is_limited = true;
        match result {
            Ok(LimitedDone {
                begun,
                era,
                outcome: Ok(LimitedOutcome::Claimed(claim)),
                cancelled,
            }) => {
                rows = claim.jobs.len() as u16;
                claims.handle_claim(&claim, now);
                cancelled.into_iter().for_each(|id| claims.handle_ended(id, false, now));
                window = era.map(|era| (era, claim.window.clone()));
                self.take_jobs(queue, held_jobs(claim), begun);
            }
            Ok(LimitedDone { outcome: Ok(LimitedOutcome::Unlimited), .. }) => {
                is_limited = false;
                self.scheduler.set_limited(queue, false);
            }
            Ok(LimitedDone { outcome: Ok(LimitedOutcome::OtherHistory), era, .. }) => {
                self.history_changed(era);
                window = None;
                claims.handle_failed(now);
            }
            Ok(LimitedDone { outcome: Err(Refusal::QueuePaused), .. }) => {
                self.plan.copies.paused.notify_one();
                claims.handle_paused(now);
            }
            Ok(LimitedDone { outcome, .. }) => {
                tracing::debug!(?outcome, "a limited claim must be repeated");
                claims.handle_failed(now);
            }
            Err(error) => {
                self.claim_failed(queue, &error);
                window = None;
                claims.handle_failed(now);
            }
        }
        self.limited.queues.extend(is_limited.then_some((queue, Queue { claims, window, room })));
        tell_fault(self.scheduler.handle_limited_claimed(queue, rows, now));
        self.release_paused_groups(queue);
    }

    /// An outcome of this worker pauses the group; `is_settled`: it is no longer kept.
    pub(super) fn note_group_pause(&mut self, queue: QueueNo, group: &str, is_settled: bool) {
        let Some(Queue { claims, .. }) = self.limited.queues.get_mut(&queue) else { return };
        if is_settled {
            claims.handle_group_pause_settled(group);
        } else {
            claims.handle_group_pausing(group);
            self.release_paused_groups(queue);
        }
    }

    /// Hands back the waiting jobs of the groups that this worker is pausing.
    fn release_paused_groups(&mut self, queue: QueueNo) {
        let Some(Queue { claims, .. }) = self.limited.queues.get(&queue) else { return };
        let is_paused = |job: &HeldJob| job.group.as_ref().is_some_and(|it| claims.is_pausing(it));
        let waiting = &mut self.waiting[queue.0];
        let jobs = waiting.iter().filter(|(job, _)| is_paused(job)).count() as u32;
        if jobs > 0 {
            let (paused, others): (VecDeque<_>, _) =
                waiting.drain(..).partition(|(job, _)| is_paused(job));
            waiting.extend(paused.into_iter().chain(others));
            self.scheduler.handle_withdrawn(queue, jobs);
            self.begin(queue, jobs, &stopped());
        }
    }
}

/// The jobs of a claim, some of which may have been removed since.
fn held_jobs(claim: LimitedClaim) -> Vec<HeldJob> {
    let required_arg: Option<Arc<[String]>> = claim.required_arg.map(Arc::from);
    let mut groups = claim.groups.into_iter();
    let held = |job: ClaimedJob| HeldJob {
        group: groups.find(|(of, _)| *of == job.receipt.id()).map(|(_, group)| group.into()),
        required_arg: required_arg.clone(),
        ..HeldJob::new(job, claim.attempted_at)
    };
    claim.jobs.into_iter().map(held).collect()
}
