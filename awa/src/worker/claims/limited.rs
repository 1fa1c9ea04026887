//! Claims from the queues that have stored limits, at the times that `awa_core::runtime::limited` chooses.

mod send;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_driver::Error;
use awa_driver::core::ask::ReadLimits;
use awa_driver::core::ops::{ClaimLimited, LanePoll, LimitedClaim, LimitedOutcome};
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::limited::LimitedClaims;
use awa_driver::core::runtime::scheduler::QueueNo;
use awa_driver::core::{AttemptId, LaneId, QueueName, ReceiptId, Refusal, Span, Window};
use tokio::time::Instant;

use super::eras::Era;
use super::obstacles::tell_holder;
use super::{Claimer, Done, tell_fault};
use crate::catch_panic::operate;
use crate::worker::cancels::drop_cancelled;
use crate::worker::holdings::LimitedAttempt;
use send::{Sent, send};

/// The samples of each window that a poll sends. Older ones only help while a transaction stays open.
const POLLED_SAMPLES: usize = 4;

/// How long claims are sent stepwise after a function was unavailable.
const STEPWISE_FOR: Span = Span::from_secs(300);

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
    /// No claim is tried in one flush before this.
    stepwise_until: Tick,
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
}

/// A limited claim that got an answer.
pub(super) struct LimitedDone {
    begun: Instant,
    era: Option<Era>,
    outcome: Result<LimitedOutcome, Refusal>,
    /// Attempts that were cancelled before they could start.
    cancelled: Vec<AttemptId>,
    lacks_function: bool,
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
                self.limited.queues.insert(queue, Queue { claims, window: None });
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
            queue.claims.next_wake(self.scheduler.limited_room(*no)? > 0)
        };
        let polls = self.at_rest().map(|(_, due)| due);
        self.limited.queues.iter().filter_map(wake).chain(polls).min()
    }

    /// The queues that can be polled, and when each must be.
    fn at_rest(&self) -> impl Iterator<Item = (QueueNo, Tick)> {
        self.limited.queues.iter().filter_map(|(no, queue)| {
            self.scheduler.limited_room(*no).filter(|_| !self.limited.is_polling)?;
            Some((*no, queue.claims.next_poll()?))
        })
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

    /// Begins the limited claims that are due. The queues take turns if not all can be claimed at once.
    pub(super) fn claim_limited(&mut self) {
        let mut queues = Vec::from_iter(self.limited.queues.keys().copied());
        queues.sort_by_key(|no| Some(*no) <= self.limited.last);
        for no in queues {
            if let Some(rows) = self.scheduler.limited_room(no)
                && let Some(queue) = self.limited.queues.get_mut(&no)
                && let Some(closed) = queue.claims.poll(self.clock.now(), rows > 0)
            {
                let (unused, window) = (queue.claims.take_unused(), queue.window.clone());
                self.limited.last = Some(no);
                self.send_limited(no, rows, (closed, unused), window);
            }
        }
    }

    fn send_limited(
        &mut self,
        queue: QueueNo,
        rows: u16,
        (closed, unused): (Vec<ReceiptId>, Vec<AttemptId>),
        learned: Option<(Era, Window)>,
    ) {
        self.scheduler.begin_limited_claim(queue, rows, self.clock.now());
        let (name, first_lane) =
            (self.plan.runner.queues[queue.0].clone(), self.lanes_of[queue.0].first().copied());
        let (client, lease, history) =
            (self.plan.client.clone(), self.plan.lease.clone(), self.history.clone());
        let deadline: Option<Span> = self.plan.deadline.map(Into::into);
        let is_routine = self.limited.stepwise_until <= self.clock.now()
            && self.limited.queues.get(&queue).is_some_and(|queue| queue.claims.is_routine());
        Arc::clone(client.process()).spawn_in(&mut self.talking, async move {
            let claim = async {
                let (mut session, era) = history.checkout(&client).await?;
                let (begun, worker) = (Instant::now(), lease.claim()?);
                let claim = ClaimLimited::new(name, in_era(learned, era), rows.into(), deadline)?;
                let claim = claim.by(worker).releasing(closed).refunding(&unused);
                let pending = lease.holdings().begin_claim();
                let Sent { mut outcome, lacks_function } =
                    send(&mut session, &history, era, claim, is_routine).await?;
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
                Ok(LimitedDone { begun, era, outcome, cancelled, lacks_function })
            };
            Done::Limited { queue, rows, result: operate("claim", claim).await }
        });
    }

    pub(super) fn claimed_limited(
        &mut self,
        queue: QueueNo,
        asked: u16,
        result: Result<LimitedDone, Error>,
    ) {
        let (now, mut rows) = (self.clock.now(), 0);
        // Only this function removes a queue, and only one claim of it is in flight.
        let Some(Queue { mut claims, mut window }) = self.limited.queues.remove(&queue) else {
            return;
        };
        if result.as_ref().is_ok_and(|done| done.lacks_function) {
            self.limited.stepwise_until = now.after(STEPWISE_FOR);
        }
        let mut is_limited = true;
        match result {
            Ok(LimitedDone {
                begun,
                era,
                outcome: Ok(LimitedOutcome::Claimed(claim)),
                cancelled,
                ..
            }) => {
                rows = claim.jobs.len() as u16;
                claims.handle_claim(&claim, now);
                cancelled.into_iter().for_each(|id| claims.handle_ended(id, false, now));
                window = era.map(|era| (era, claim.window));
                let required_arg = claim.required_arg.map(Arc::from);
                self.take_jobs(queue, claim.jobs, claim.attempted_at, begun, required_arg.as_ref());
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
                claims.handle_error(now);
            }
        }
        self.limited.queues.extend(is_limited.then_some((queue, Queue { claims, window })));
        tell_fault(self.scheduler.handle_limited_claimed(queue, asked, rows, now));
    }
}
