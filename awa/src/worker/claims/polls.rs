//! Polls the lanes of a worker's queues for unclaimed jobs.

use awa_driver::Error;
use awa_driver::core::ops::{Findings, SamplingPoll};
use awa_driver::core::runtime::scheduler::{QueueNo, Wake};
use awa_driver::core::{LaneId, Refusal, Window};
use awa_driver::tokio_postgres::error::SqlState;

use super::eras::Era;
use super::{Claimer, Done, tell_fault};
use crate::catch_panic::operate;

/// A poll that got an answer.
pub(super) struct PollDone {
    era: Option<Era>,
    asked: Vec<(LaneId, Window)>,
    outcome: Result<Option<Findings>, Refusal>,
}

impl Claimer {
    pub(super) fn poll(&mut self, queues: &[QueueNo]) {
        let lanes = queues.iter().flat_map(|queue| self.scheduler.unknown_lanes(*queue));
        let (learned, history) = (self.windows.begin_poll(lanes), self.history.clone());
        let client = self.plan.client.patient();
        let paused = self.paused.clone();
        self.plan.client.process().spawn_in(&mut self.talking, async move {
            let poll = async {
                let (mut session, era) = history.checkout(&client).await?;
                let asked: Vec<_> = learned.into_iter().map(|(l, w)| (l, w.in_era(era))).collect();
                let poll = SamplingPoll::new(asked.clone()).expecting_paused(paused);
                let poll = poll.verifying(era.and_then(Era::history));
                let outcome = session.run(poll).await?;
                Ok(PollDone { era, asked, outcome })
            };
            Done::Poll { result: operate("poll", poll).await }
        });
    }

    pub(super) fn polled(&mut self, result: Result<PollDone, Error>) {
        let now = self.clock.now();
        tell_fault(match result {
            Ok(PollDone { era, asked, outcome: Ok(Some(polled)) }) => {
                self.windows.handle_sampled(era, &asked, polled.windows);
                for (no, lanes) in self.lanes_of.iter().enumerate() {
                    if lanes.iter().any(|lane| polled.missed.contains(lane)) {
                        self.scheduler.handle_wake(Wake::Queue(QueueNo(no)));
                    }
                }
                if !polled.paused.is_empty() {
                    self.find_limited();
                }
                for (lane, _) in &asked {
                    self.paused.remove(lane);
                }
                self.paused.extend(polled.paused);
                self.scheduler.handle_paused_lanes(&Vec::from_iter(self.paused.iter().copied()));
                self.scheduler.handle_polled(&polled.holding, now)
            }
            Ok(PollDone { outcome: Ok(None), era, .. }) => {
                self.history_changed(era);
                self.scheduler.handle_poll_failed(now)
            }
            Ok(PollDone { outcome: Err(refusal), .. }) => {
                tracing::debug!(%refusal, "a poll was refused");
                self.scheduler.handle_poll_failed(now)
            }
            Err(error) => {
                self.history.forget();
                // After a timeout, searching every slot would only add to the load.
                if !error.is_connection() && error.sqlstate() != Some(&SqlState::QUERY_CANCELED) {
                    self.windows.handle_poll_failed();
                }
                self.plan.client.log_failed("polling for jobs", &error);
                self.scheduler.handle_poll_failed(now)
            }
        });
    }
}
