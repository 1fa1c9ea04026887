//! Reads and awaits the outcomes of tracked jobs and batches.

use std::fmt;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{CancelBatch, CountMembers, ReadHandles, ReadMembers};
use awa_driver::core::ops::WAKE_UP_LANE;
use awa_driver::core::promise::{
    BatchProgress, Handle, Promise, PromiseKind, PromiseOutcome, check_value,
};
use awa_driver::core::{Field, JobId, UserError, in_range, limits, span_in_range};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::signal::{Delivery, SendMessage, SendSignal};
use super::{decode, encode};
use crate::client::Client;

/// A job whose outcome is stored. See [`Client::track`].
///
/// To use it from another process, pass its [`Handle`], which is text, to [`Client::tracked`]. The
/// outcome is kept for seven days, and longer while the job can be retried or another job needs it.
#[derive(Clone, Debug)]
pub struct Tracked {
    client: Client,
    handle: Handle,
}

/// A batch of jobs. See [`Client::batch`].
#[derive(Clone, Debug)]
pub struct Batch {
    tracked: Tracked,
    follow_up: Option<Handle>,
}

fn checked(value: &str) -> Result<String, UserError> {
    check_value(Field::Value, value).map(|()| value.to_owned())
}

impl Client {
    /// The tracked job with this handle. Parse a [`Handle`] from text with [`str::parse`].
    #[must_use]
    pub fn tracked(&self, handle: Handle) -> Tracked {
        Tracked { client: self.clone(), handle }
    }

    /// The batch with this handle.
    #[must_use]
    pub fn tracked_batch(&self, handle: Handle) -> Batch {
        Batch::new(self.tracked(handle), None)
    }

    /// Sends a value of up to 64 KiB to the job that created `token` with
    /// [`Attempt::signal`](crate::Attempt::signal). The job receives it whether it is running,
    /// suspended or waiting for a retry.
    ///
    /// A token accepts one value, so sending again after an unknown outcome is safe. `token` may be
    /// untrusted input: anything that is not a token yields [`SignalOutcome::UnknownToken`](crate::workflow::SignalOutcome::UnknownToken).
    ///
    /// # Errors
    /// Fails on a database error, or if the value is too large or not valid JSON.
    pub fn signal<T: Serialize + ?Sized>(&self, token: &str, value: &T) -> SendSignal<'_> {
        Delivery::by_token(self, token, encode(Field::Value, value)).signal()
    }

    /// Like [`Client::signal`], with the value as JSON text.
    pub fn signal_json(&self, token: &str, value: &str) -> SendSignal<'_> {
        Delivery::by_token(self, token, checked(value)).signal()
    }

    /// Like [`Client::signal`], for the signal that a job creates with [`Attempt::signal_at`](crate::Attempt::signal_at).
    /// If no job holds `address` yet, the value is accepted and kept for seven days.
    ///
    /// Addresses can be guessed, so authenticate the sender. A `producer` role also needs `EXECUTE` on the function
    /// `signal_at(text, jsonb)`.
    ///
    /// # Errors
    /// See [`Client::signal`]. Also fails if the address is empty, longer than 1,000 bytes, or has a control character.
    pub fn signal_at<T: Serialize + ?Sized>(&self, address: &str, value: &T) -> SendSignal<'_> {
        Delivery::by_address(self, address, encode(Field::Value, value)).signal()
    }

    /// Like [`Client::signal_at`], with the value as JSON text.
    pub fn signal_json_at(&self, address: &str, value: &str) -> SendSignal<'_> {
        Delivery::by_address(self, address, checked(value)).signal()
    }

    /// Sends a message of up to 64 KiB to the job that holds `address` with [`Attempt::mailbox_at`](crate::Attempt::mailbox_at). It
    /// receives messages in the order of their commits. If no job holds the address yet, they are kept for seven days after the last.
    ///
    /// Give the message an [id](SendMessage::id) if you may send it again. Addresses can be guessed, so authenticate the sender.
    /// A `producer` role also needs `EXECUTE` on the function `send(text, jsonb, text)`.
    ///
    /// # Errors
    /// See [`Client::signal_at`].
    pub fn send<T: Serialize + ?Sized>(&self, address: &str, value: &T) -> SendMessage<'_> {
        Delivery::by_address(self, address, encode(Field::Value, value)).message()
    }

    /// Like [`Client::send`], with the value as JSON text.
    pub fn send_json(&self, address: &str, value: &str) -> SendMessage<'_> {
        Delivery::by_address(self, address, checked(value)).message()
    }

    /// Like [`Client::send`], for a mailbox's [token](super::Mailbox::token), which may be untrusted input. Any `producer` may call it.
    ///
    /// # Errors
    /// See [`Client::signal`].
    pub fn send_by_token<T: Serialize + ?Sized>(&self, token: &str, value: &T) -> SendMessage<'_> {
        Delivery::by_token(self, token, encode(Field::Value, value)).message()
    }

    /// Like [`Client::send_by_token`], with the value as JSON text.
    pub fn send_json_by_token(&self, token: &str, value: &str) -> SendMessage<'_> {
        Delivery::by_token(self, token, checked(value)).message()
    }
}

impl Tracked {
    /// The job's id.
    #[must_use]
    pub const fn id(&self) -> JobId {
        self.handle.id()
    }

    /// Identifies the job in any process.
    #[must_use]
    pub const fn handle(&self) -> Handle {
        self.handle
    }

    /// Reads the job's outcome without waiting. After a manual retry, that is the old failure until the new run finishes.
    ///
    /// # Errors
    /// Fails on a database error, or if the handle is unknown or has expired.
    pub async fn status(&self) -> Result<JobResult, Error> {
        let (_, mut found) =
            self.client.run_settled(ReadHandles { handles: vec![self.handle] }).await?;
        let found = found.pop().filter(|promise| promise.name.is_empty());
        Ok(JobResult::of(found.ok_or(UserError::UnknownHandle { handle: self.handle })?))
    }

    /// Waits until the job has finished, and returns the value that its handler passed to
    /// [`Attempt::set_result`](crate::Attempt::set_result). If it set none, the value is `null`,
    /// which reads as `()` or `None`. After a manual retry, this waits for the new outcome.
    ///
    /// All waits on a client share one query, at most 250 ms apart, and outlast lost connections.
    /// In a handler, use [`Attempt::wait_for`](crate::Attempt::wait_for), which frees its capacity.
    ///
    /// # Errors
    /// See [`ResultError`]. A timeout does not affect the job.
    pub async fn result<T: DeserializeOwned>(&self, timeout: Duration) -> Result<T, ResultError> {
        self.wait(timeout).await?.value()
    }

    /// Like [`Tracked::result`], but returns the status: once the job has finished, or still
    /// pending after `timeout`.
    ///
    /// # Errors
    /// See [`Tracked::status`].
    pub async fn wait(&self, timeout: Duration) -> Result<JobResult, Error> {
        if self.handle.kind() == PromiseKind::Signal {
            return Err(UserError::NotAHandle.into());
        }
        Ok(JobResult::of(self.client.await_promise(self.handle, timeout).await?))
    }
}

impl From<&Tracked> for Handle {
    fn from(tracked: &Tracked) -> Self {
        tracked.handle
    }
}

impl From<&Batch> for Handle {
    fn from(batch: &Batch) -> Self {
        batch.handle()
    }
}

impl Batch {
    pub(super) const fn new(tracked: Tracked, follow_up: Option<Handle>) -> Self {
        Self { tracked, follow_up }
    }

    /// Identifies the batch in any process. See [`Client::tracked_batch`].
    #[must_use]
    pub const fn handle(&self) -> Handle {
        self.tracked.handle
    }

    /// The follow-up, if [`NewBatch::then`](crate::NewBatch::then) created this value. It is always
    /// `None` for a batch from [`Client::tracked_batch`], so keep the follow-up's own handle.
    #[must_use]
    pub fn follow_up(&self) -> Option<Tracked> {
        self.follow_up.map(|handle| self.tracked.client.tracked(handle))
    }

    /// Reads whether the batch is pending, has finished or was cancelled.
    ///
    /// # Errors
    /// Fails on a database error, or if the handle is not that of a batch or has expired.
    pub async fn status(&self) -> Result<JobResult, Error> {
        if self.handle().kind() != PromiseKind::Batch {
            return Err(UserError::Unsupported { why: "this handle is not that of a batch" }.into());
        }
        self.tracked.status().await
    }

    /// Counts the members by outcome.
    ///
    /// # Errors
    /// See [`Batch::status`].
    pub async fn progress(&self) -> Result<BatchProgress, Error> {
        self.status().await?;
        self.tracked.client.run_settled(CountMembers { batch: self.handle() }).await
    }

    /// Waits until all members have finished, and counts them.
    ///
    /// # Errors
    /// See [`Tracked::result`]. A batch fails unless all members succeed, except with
    /// [`NewBatch::then`](crate::NewBatch::then). [`Batch::progress`] counts the members of a failed batch too.
    pub async fn wait(&self, timeout: Duration) -> Result<BatchProgress, ResultError> {
        self.tracked.result::<serde::de::IgnoredAny>(timeout).await?;
        Ok(self.progress().await?)
    }

    /// Reads the outcomes of up to `limit` members (at most 10,000), by id. For the next page, pass
    /// the last member's id as `after`.
    ///
    /// # Errors
    /// See [`Batch::status`].
    pub async fn members(&self, after: Option<JobId>, limit: i64) -> Result<Vec<JobResult>, Error> {
        let limit = in_range(Field::Limit, limit, 1, limits::MOVE_ROWS_MAX)?;
        self.status().await?;
        let read = ReadMembers { batch: self.handle(), after: after.unwrap_or(JobId(0)), limit };
        let (_, members) = self.tracked.client.run_settled(read).await?;
        Ok(members.into_iter().map(JobResult::of).collect())
    }

    /// Cancels the batch, its follow-up and its unfinished members, and returns the number of those
    /// members. The batch accepts no more. As with a [cancel in a transaction](crate::OnJobs::tx),
    /// waiting members no longer start, and the leader ends them and gives running ones `grace`.
    ///
    /// A batch that has finished stays as it is, and so does its follow-up.
    ///
    /// # Errors
    /// See [`Batch::status`].
    pub async fn cancel(&self, grace: Duration) -> Result<i64, Error> {
        let grace = span_in_range(Field::Timeout, grace, Duration::ZERO, limits::DELAY_MAX)?.into();
        self.status().await?;
        let client = &self.tracked.client;
        let members = client.run_settled(CancelBatch { batch: self.handle(), grace }).await?;
        client.wake(vec![WAKE_UP_LANE]);
        Ok(members)
    }
}

/// The stored outcome of a tracked job or a batch.
///
/// A job that failed and is retried manually stays failed until its new run finishes, except for callers that [wait](Tracked::wait).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobResult {
    job: JobId,
    outcome: Option<PromiseOutcome>,
    value: Option<String>,
}

impl JobResult {
    pub(super) fn of(promise: Promise) -> Self {
        Self { job: promise.job, outcome: promise.outcome, value: promise.value }
    }

    pub(super) fn about(self, job: JobId) -> Self {
        Self { job, ..self }
    }

    /// The id of the job or batch.
    #[must_use]
    pub const fn id(&self) -> JobId {
        self.job
    }

    /// Completed, failed or cancelled; `None` while it is pending.
    #[must_use]
    pub const fn outcome(&self) -> Option<PromiseOutcome> {
        self.outcome
    }

    /// The result as JSON text, if the job completed and set one.
    #[must_use]
    pub fn json(&self) -> Option<&str> {
        self.value.as_deref().filter(|_| self.outcome == Some(PromiseOutcome::Completed))
    }

    /// The last error of a job that failed or was cancelled, if it has one.
    #[must_use]
    pub fn error(&self) -> Option<String> {
        let has_failed = self.outcome.is_some_and(|outcome| outcome != PromiseOutcome::Completed);
        serde_json::from_str(self.value.as_deref().filter(|_| has_failed)?).ok()
    }

    /// The result of a job that completed.
    ///
    /// # Errors
    /// See [`ResultError`].
    pub fn value<T: DeserializeOwned>(&self) -> Result<T, ResultError> {
        let (job, error) = (self.job, self.error());
        match self.outcome {
            Some(PromiseOutcome::Completed) => {
                Ok(decode(Field::Result, self.json()).map_err(Error::from)?)
            }
            Some(PromiseOutcome::Failed) => Err(ResultError::Failed { job, error }),
            Some(PromiseOutcome::Cancelled) => Err(ResultError::Cancelled { job, error }),
            None | Some(_) => Err(ResultError::Pending { job }),
        }
    }
}

/// Why a job has no result.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ResultError {
    /// The job failed permanently.
    Failed {
        /// The job.
        job: JobId,
        /// Its last error.
        error: Option<String>,
    },
    /// The job or batch was cancelled.
    Cancelled {
        /// The job or batch.
        job: JobId,
        /// Its last error, such as the parent that did not succeed.
        error: Option<String>,
    },
    /// The job or batch had not finished when the wait timed out.
    Pending {
        /// The job or batch.
        job: JobId,
    },
    /// The handle is unknown, the result does not fit the type, or the database failed.
    Other(Error),
}

impl From<Error> for ResultError {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl fmt::Display for ResultError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (job, what, error) = match self {
            Self::Failed { job, error } => (job, "failed", error),
            Self::Cancelled { job, error } => (job, "was cancelled", error),
            Self::Pending { job } => (job, "has not finished yet", &None),
            Self::Other(_) => return f.write_str("the result cannot be read"),
        };
        write!(f, "job {job} {what}")?;
        error.iter().try_for_each(|error| write!(f, ": {error}"))
    }
}

impl std::error::Error for ResultError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Other(error) => Some(error),
            Self::Failed { .. } | Self::Cancelled { .. } | Self::Pending { .. } => None,
        }
    }
}
