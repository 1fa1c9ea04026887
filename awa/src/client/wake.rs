//! Notifies workers that lanes have new jobs.
//!
//! A notification is a transaction of its own, after the COMMIT of its jobs: PostgreSQL lets
//! commits that notify pass one at a time. So that producers neither wait for it nor queue up
//! behind one another, one task sends, as often as [`awa_driver::core::runtime::notify_debounce`] allows.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::LaneId;
use awa_driver::core::ask::Wake;
use awa_driver::core::runtime::notify_debounce;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::client::Client;
use crate::clock::HostClock;

/// Notifications that are still to be sent.
#[derive(Debug)]
pub(crate) struct Wakes {
    waiting: Mutex<notify_debounce::NotifyDebounce>,
    /// Whether a task is sending. Changed under the lock of `waiting` only.
    sending: watch::Sender<bool>,
    clock: HostClock,
}

/// The next step of the task that sends.
#[derive(Debug, PartialEq)]
enum Next {
    Send(Wake),
    WaitUntil(Instant),
    End,
}

impl Default for Wakes {
    fn default() -> Self {
        let (waiting, sending) = (Mutex::default(), watch::Sender::new(false));
        Self { waiting, sending, clock: HostClock::start() }
    }
}

impl Wakes {
    fn waiting(&self) -> MutexGuard<'_, notify_debounce::NotifyDebounce> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds lanes; `true` if a task must be started to notify workers of them.
    fn add(&self, lanes: Vec<LaneId>) -> bool {
        let mut waiting = self.waiting();
        waiting.handle_enqueued(lanes, self.clock.now());
        waiting.next_wake().is_some() && !self.sending.send_replace(true)
    }

    fn next(&self) -> Next {
        let mut waiting = self.waiting();
        match (waiting.poll(self.clock.now()), waiting.next_wake()) {
            (Some(wake), _) => Next::Send(wake),
            (None, Some(due)) => Next::WaitUntil(self.clock.at(Some(due))),
            (None, None) => {
                self.sending.send_replace(false);
                Next::End
            }
        }
    }
}

/// The task that sends. If it ends early, with its runtime, the next task sends the rest.
struct Sending {
    client: Client,
    told_all: bool,
}

impl Sending {
    async fn tell_all(mut self) {
        while !self.told_all {
            match self.client.wakes().next() {
                Next::Send(wake) => self.client.send_wake(wake).await,
                Next::WaitUntil(due) => sleep_until(due).await,
                Next::End => self.told_all = true,
            }
        }
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        if !self.told_all {
            let wakes = self.client.wakes();
            let _waiting = wakes.waiting();
            wakes.sending.send_replace(false);
        }
    }
}

impl Client {
    /// Schedules a NOTIFY for these lanes. A lost one costs a poll interval.
    pub(crate) fn wake(&self, lanes: Vec<LaneId>) {
        if self.wakes().add(lanes) {
            let client = Self { patience: Duration::ZERO, ..self.led_by(None) };
            self.process().spawn(Sending { client, told_all: false }.tell_all());
        }
    }

    /// Notifies workers, in the background, that a pause has ended.
    pub(crate) fn wake_resumed(&self) {
        let client = Self { patience: Duration::ZERO, ..self.led_by(None) };
        self.process().spawn(async move { client.send_wake(Wake::ALL).await });
    }

    pub(super) async fn send_wake(&self, wake: Wake) {
        match self.run(wake).await {
            Ok(Ok(())) => {}
            Ok(Err(refusal)) => tracing::debug!(%refusal, "a notification of new jobs was refused"),
            Err(error) => {
                self.log_repeated(
                    "notifying workers of new jobs",
                    "failed: they find them by polling",
                    &error,
                );
            }
        }
    }

    pub(crate) async fn send_pending_notifications(&self) {
        self.wake_for_commits().await;
        // The sender lives as long as this client.
        let _ = self.wakes().sending.subscribe().wait_for(|sending| !*sending).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_task_tells_of_all_that_came_meanwhile() {
        let wakes = Wakes::default();
        let tells = |lanes| Next::Send(Wake::lanes(lanes).unwrap());
        assert!(!wakes.add(vec![]), "nothing to tell");
        assert!(wakes.add(vec![LaneId(2)]), "the first starts a task");
        assert!(!wakes.add(vec![LaneId(1), LaneId(2)]), "it is there");
        assert_eq!(wakes.next(), tells(vec![LaneId(1), LaneId(2)]));
        assert!(!wakes.add(vec![LaneId(3)]), "it is still there");
        assert_eq!(wakes.next(), tells(vec![LaneId(3)]));
        assert_eq!(wakes.next(), Next::End);
        assert!(wakes.add(vec![LaneId(1)]), "it has gone");
    }
}
