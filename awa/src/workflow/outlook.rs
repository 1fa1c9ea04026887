//! One read of all of a job's waits, which spares each pending wait a transaction of its own.
//!
//! A stale answer does no harm: suspending the job appends a wake-up, which finds whatever has been settled since.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::ask::ReadWaits;
use awa_driver::core::promise::{Entry, Handle, Promise};

use super::StepError;
use crate::Instant;
use crate::attempt::Attempt;

/// How long one read serves the other waits.
const VALID_FOR: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Outlook {
    read_at: tokio::time::Instant,
    /// The database's clock.
    now: Option<Instant>,
    waits: BTreeMap<String, Promise>,
}

impl Outlook {
    pub(super) fn has_begun(&self, wait: &str) -> bool {
        self.waits.get(wait).is_some_and(|wait| wait.deadline.is_some())
    }

    pub(super) fn ended_at(&self, wait: &str) -> Option<Instant> {
        self.waits.get(wait)?.settled_at
    }
}

impl Attempt {
    /// The time until a wait times out, if it has begun and is known to be pending.
    pub(super) async fn still_pending(&self, entry: &Entry) -> Result<Option<Duration>, StepError> {
        let is_open = |wait: &Promise| wait.deadline.is_some() && wait.outcome.is_none();
        let is_one_of_several = self.journal().with(|state| {
            state.stored.get(&entry.name).is_some_and(is_open)
                && state.stored.values().any(|other| is_open(other) && other.name != entry.name)
        });
        // A receive must also make sure that it is its mailbox's receiver.
        if !is_one_of_several || entry.mailbox.is_some() {
            return Ok(None);
        }
        let outlook = self.outlook(VALID_FOR).await?;
        let awaited = entry.awaits.map_or(self.job(), Handle::id);
        let wait = outlook
            .waits
            .get(&entry.name)
            .filter(|wait| wait.job == awaited && wait.settled_at.is_none());
        let remaining = wait.and_then(|wait| Some(wait.deadline?.since(outlook.now?).into()));
        Ok(remaining.filter(|remaining| *remaining > outlook.read_at.elapsed()))
    }

    pub(super) async fn fresh_outlook(&self) -> Result<Arc<Outlook>, StepError> {
        self.outlook(Duration::ZERO).await
    }

    async fn outlook(&self, valid_for: Duration) -> Result<Arc<Outlook>, StepError> {
        self.aside(|attempt| async move {
            let _turn = attempt.journal().turn().await;
            let last = attempt.journal().with(|state| state.outlook.clone());
            if let Some(last) = last.filter(|last| last.read_at.elapsed() < valid_for) {
                return Ok(last);
            }
            let read = || attempt.client().run_settled(ReadWaits { job: attempt.job() });
            let (now, waits) = attempt.reconnecting(read).await?;
            let waits = waits.into_iter().map(|wait| (wait.name.clone(), wait)).collect();
            let outlook = Arc::new(Outlook { read_at: tokio::time::Instant::now(), now, waits });
            attempt.journal().with(|state| state.outlook = Some(Arc::clone(&outlook)));
            Ok(outlook)
        })
        .await
    }
}
