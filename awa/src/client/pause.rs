//! Pauses and resumes queues.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::SystemTime;

use awa_driver::core::ask::{AwaitStandby, LockLane, ResumeQueue, WaitBriefly, Wake};
use awa_driver::core::ops::{BeginPause, PauseOutcome};
use awa_driver::core::{Field, Pause, QueueName, UserError};
use awa_driver::{Error, Executor};

use super::Client;
use super::requests::Alone;
use crate::job::time::instant;

/// A pending pause or resume. Await it, optionally after attaching your own transaction with
/// [`OnQueue::tx`].
#[must_use = "nothing is done until this is awaited"]
pub struct OnQueue<'a, Out> {
    pub(super) client: &'a Client,
    pub(super) queue: Option<&'a str>,
    /// The person or program that pauses it, the reason, and until when; `None` ends its pause.
    pub(super) pause: Option<(&'a str, &'a str, Option<SystemTime>)>,
    pub(super) alone: Alone<'a, Out>,
}

impl<Out> OnQueue<'_, Out> {
    /// Pauses or resumes in the caller's transaction, which must be READ COMMITTED. See
    /// [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    ///
    /// The change takes effect at commit; workers notice a resume within 2 s. Until the transaction
    /// ends, it blocks only other pauses and resumes of the same queue, including outcomes that
    /// [pause it](crate::Failure::for_queue).
    ///
    /// # Errors
    /// Same as without a transaction, except that an end time in the past is accepted and the pause
    /// expires immediately. Fails with [`Error::as_isolation`] at a stricter isolation level. After
    /// a server error, the transaction must be rolled back.
    pub async fn tx(self, transaction: impl Executor) -> Result<(), Error> {
        let Self { client, queue, pause, alone: _ } = self;
        let queue = client.declared(queue).await?;
        let Some((by, reason, until)) = pause else {
            let resume = (ResumeQueue { queue }, AwaitStandby);
            return client.embedded().drive(transaction, resume).await.map(drop);
        };
        let until = until.map(instant).transpose()?;
        let pause = BeginPause::new(queue, until, by, reason)?;
        client.embedded().drive(transaction, pause.into_write()).await
    }
}

impl<Out> Future for OnQueue<'_, Out> {
    type Output = Result<Out, Error>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().alone.as_mut().poll(context)
    }
}

impl<Out> fmt::Debug for OnQueue<'_, Out> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnQueue").field("queue", &self.queue).finish_non_exhaustive()
    }
}

impl Client {
    pub(super) async fn pause_alone(
        &self,
        queue: Option<&str>,
        by: &str,
        reason: &str,
        until: Option<SystemTime>,
    ) -> Result<PauseOutcome, Error> {
        let until = until.map(instant).transpose()?;
        let queue = self.declared(queue).await?;
        let begun = self.run_change(BeginPause::new(queue.clone(), until, by, reason)?).await?;
        let pause = begun.ok_or(UserError::Past { field: Field::Until })?;
        if let Some(queue) = queue {
            // A claim has its lane until it has ended.
            for lane in self.find_lanes(&queue).await?.iter().map(|lane| lane.lane) {
                if let Err(refusal) = self.run(LockLane { lane }).await? {
                    tracing::warn!(%lane, %refusal, "the queue is paused, but a claim is still in progress and may start more jobs");
                }
            }
        }
        Ok(pause)
    }

    pub(super) async fn resume_alone(&self, queue: Option<&str>) -> Result<Option<Pause>, Error> {
        let queue = self.declared(queue).await?;
        let ((), ended, ()) =
            self.run_change((WaitBriefly, ResumeQueue { queue }, AwaitStandby)).await?;
        self.send_wake(Wake::ALL).await;
        Ok(ended.into_iter().next())
    }

    async fn declared(&self, queue: Option<&str>) -> Result<Option<QueueName>, Error> {
        let Some(queue) = queue.map(QueueName::existing).transpose()? else { return Ok(None) };
        self.lanes(&queue).await?;
        Ok(Some(queue))
    }
}
