//! Notifies workers of jobs of a caller's transaction, once it has committed.
//! [`awa_driver::core::runtime::commit_watch`] decides when to ask the server about it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use awa_driver::core::runtime::commit_watch::{Asked, CommitWatch};
use awa_driver::core::{LaneId, Xid};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::client::Client;
use crate::clock::HostClock;

/// Callers' transactions with new jobs that may still be open.
#[derive(Debug)]
pub(crate) struct Commits {
    watched: Mutex<Watched>,
    /// Held while the server is asked.
    asking: tokio::sync::Mutex<()>,
    /// A transaction was added that is due before all others.
    added: Notify,
    clock: HostClock,
}

#[derive(Debug, Default)]
struct Watched {
    commits: CommitWatch,
    /// Whether a task asks about them.
    has_task: bool,
}

impl Default for Commits {
    fn default() -> Self {
        let (watched, asking) = (Mutex::default(), tokio::sync::Mutex::default());
        Self { watched, asking, added: Notify::new(), clock: HostClock::start() }
    }
}

impl Commits {
    fn watched(&self) -> MutexGuard<'_, Watched> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a transaction; `true` if a task must be started to ask about it.
    fn add(&self, xid: Xid, lanes: Vec<LaneId>) -> bool {
        let mut watched = self.watched();
        let before = watched.commits.next_wake();
        watched.commits.handle_enqueued(xid, lanes, self.clock.now());
        let Some(due) = watched.commits.next_wake() else { return false };
        if before.is_none_or(|before| due < before) {
            self.added.notify_one();
        }
        !std::mem::replace(&mut watched.has_task, true)
    }

    /// The question to ask now, or when to look again. `None`: no transaction is open, and the task ends.
    fn next(&self) -> Option<Result<Asked, Instant>> {
        let mut watched = self.watched();
        match (watched.commits.poll(self.clock.now()), watched.commits.next_wake()) {
            (Some(asked), _) => Some(Ok(asked)),
            (None, Some(due)) => Some(Err(self.clock.at(Some(due)))),
            (None, None) => {
                watched.has_task = false;
                None
            }
        }
    }
}

/// The task that asks. If it ends early, with its runtime, the next one goes on.
struct Asking {
    client: Client,
    has_ended: bool,
}

impl Asking {
    async fn ask_all(mut self) {
        let client = self.client.clone();
        let commits = client.commits();
        loop {
            let asking = commits.asking.lock().await;
            match commits.next() {
                Some(Ok(asked)) => client.ask_whether_committed(asked).await,
                Some(Err(due)) => {
                    drop(asking);
                    tokio::select! {
                        biased;
                        () = sleep_until(due) => {}
                        () = commits.added.notified() => {}
                    }
                }
                None => {
                    self.has_ended = true;
                    return;
                }
            }
        }
    }
}

impl Drop for Asking {
    fn drop(&mut self) {
        if !self.has_ended {
            self.client.commits().watched().has_task = false;
        }
    }
}

impl Client {
    /// Notifies the workers of these lanes when the caller's transaction commits.
    pub(crate) fn wake_on_commit(&self, xid: Xid, lanes: Vec<LaneId>) {
        if self.commits().add(xid, lanes) {
            let asking = Asking { client: self.led_by(None), has_ended: false };
            // Outside a runtime the task is dropped here: workers find the jobs by polling.
            self.process().try_spawn(asking.ask_all());
        }
    }

    /// Notifies workers of all transactions that have committed by now.
    pub(super) async fn wake_for_commits(&self) {
        let _asking = self.commits().asking.lock().await;
        let asked = self.commits().watched().commits.hurry();
        if let Some(asked) = asked {
            self.ask_whether_committed(asked).await;
        }
    }

    async fn ask_whether_committed(&self, asked: Asked) {
        let still_open = match self.run(asked.question()).await {
            Ok(Ok(still_open)) => still_open,
            Ok(Err(refusal)) => {
                tracing::debug!(%refusal, "a notification of new jobs was refused");
                Vec::new()
            }
            Err(error) => {
                tracing::debug!(error = %format_args!("{error:#}"), "workers could not be notified of new jobs: they find them by polling");
                Vec::new()
            }
        };
        let commits = self.commits();
        commits.watched().commits.handle_open(asked, &still_open, commits.clock.now());
    }
}
