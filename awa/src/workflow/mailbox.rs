//! Receives many messages, in order.
//!
//! Each receive is a signal that gets the first message after a cursor. The cursor is only in memory: it advances when a receive
//! returns, and a replay rebuilds it.

use std::time::Duration;

use awa_driver::core::ask::ReadMessages;
use awa_driver::core::mailbox::MailboxUse;
use awa_driver::core::promise::{Entry, Promise, PromiseKind, PromiseOutcome};
use awa_driver::core::{Field, UserError};
use awa_macros::opaque;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::admit::Rules;
use super::branches::Branches;
use super::calls::Call;
use super::error::named;
use super::pulse::{Borrows, monitored};
use super::{Signal, StepError, decode};
use crate::attempt::Attempt;
use crate::failure::Failure;

/// The messages that are sent to a job. See [`Attempt::mailbox_at`].
#[derive(Debug)]
pub struct Mailbox {
    signal: Signal,
    /// The numbers of the messages that this run has taken, each with the races that it was taken in.
    taken: Vec<(i64, Branches)>,
}

/// The stored value of a receive.
#[derive(Deserialize)]
struct Envelope<'a> {
    mailbox: String,
    number: i64,
    #[serde(borrow)]
    value: &'a RawValue,
}

impl Attempt {
    /// Creates a mailbox, or returns the one that an earlier attempt created under this name. It receives what
    /// [`Client::send`](crate::Client::send) sends to `address`, including messages that were sent before this call.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # const DAY: Duration = Duration::from_secs(86_400);
    /// async fn approve(attempt: awa::Attempt, request: i64) -> Result<(), awa::Failure> {
    ///     let mut votes = attempt.mailbox_at("votes", &format!("approval/{request}")).await?;
    ///     for n in 1..=2 {
    ///         if votes.next::<bool>(&format!("vote {n}"), DAY).await? != Some(true) {
    ///             return Err(awa::Failure::permanent("not approved"));
    ///         }
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// See [`Attempt::signal_at`].
    pub fn mailbox_at(
        &self,
        name: &str,
        address: &str,
    ) -> opaque!(Future<Output = Result<Mailbox, StepError>> + Borrows<'_>) {
        monitored(self.open_mailbox(name.to_owned(), Some(address.to_owned())))
    }

    /// Like [`Attempt::mailbox_at`], without an address. Senders need its [token](Mailbox::token).
    ///
    /// # Errors
    /// See [`Attempt::signal`].
    pub fn mailbox(
        &self,
        name: &str,
    ) -> opaque!(Future<Output = Result<Mailbox, StepError>> + Borrows<'_>) {
        monitored(self.open_mailbox(name.to_owned(), None))
    }

    async fn open_mailbox(
        &self,
        name: String,
        address: Option<String>,
    ) -> Result<Mailbox, StepError> {
        let signal = self.create_signal(name, address, Some(MailboxUse::Open)).await?;
        let Promise { name, outcome, value, .. } = &signal.promise;
        // A closed mailbox has no value, and never times out.
        if value.is_some() || *outcome == Some(PromiseOutcome::TimedOut) {
            return Err(self.halt_for_reused(name));
        }
        Ok(Mailbox { signal, taken: Vec::new() })
    }

    /// Ends the attempt, because an earlier one has stored a plain signal under this name.
    fn halt_for_reused(&self, name: &str) -> StepError {
        let error = UserError::Twice { field: Field::Step, name: Some(name.to_owned()) };
        self.journal().halt(error.into())
    }

    fn halt_receive(&self, name: &str, why: &'static str) -> StepError {
        self.journal().halt(named(PromiseKind::Signal, name)(UserError::Unsupported { why }))
    }
}

impl Mailbox {
    /// The token for [`Client::send_by_token`](crate::Client::send_by_token). See [`Signal::token`].
    #[must_use]
    pub fn token(&self) -> &str {
        self.signal.token()
    }

    /// Returns the oldest unread message, or `None` once `timeout` has passed since the job first waited here.
    ///
    /// This is a wait like [`Signal::wait`]: it may suspend the job, and a replay returns the same result. Each call needs a `name`
    /// of its own, and counts towards the job's 1,000 steps. A timeout or a lost [race](Attempt::race) consumes no message. Don't use
    /// `select!`, whose replay may choose another branch.
    ///
    /// # Errors
    /// See [`Signal::wait`]. A message that does not fit `T` is consumed, so a handler that catches that error can continue with the
    /// next. The job fails permanently if this is called inside a step, or while a step's transaction is open.
    pub fn next<T: DeserializeOwned>(
        &mut self,
        name: &str,
        timeout: Duration,
    ) -> opaque!(Future<Output = Result<Option<T>, StepError>> + Borrows<'_>) {
        monitored(self.receive(name.to_owned(), timeout))
    }

    async fn receive<T: DeserializeOwned>(
        &mut self,
        name: String,
        timeout: Duration,
    ) -> Result<Option<T>, StepError> {
        let attempt = self.signal.attempt.clone();
        let reserved = attempt.reserve(&name, PromiseKind::Signal, Rules::Usual).await?;
        if reserved.call.may_be_skipped() {
            let why = "a step cannot receive a message, because a replay would skip it: call next before the step";
            return Err(attempt.halt_receive(&name, why));
        }
        if reserved.stored.as_ref().is_some_and(|stored| stored.handle.is_some()) {
            return Err(attempt.halt_for_reused(&name));
        }

        let after = self.cursor();
        let mut entry = Entry::new(&name, PromiseKind::Signal);
        entry.mailbox = Some(MailboxUse::Receive { mailbox: self.name().to_owned(), after });
        let awaited = Some((attempt.job(), name.clone()));
        let receive = attempt.suspend_for(&reserved.call, entry, timeout, awaited).await?;
        reserved.keep();
        let Some(text) = receive.value else { return Ok(None) };

        let is_next =
            |message: &Envelope<'_>| message.mailbox == self.name() && message.number > after;
        let Some(message) = serde_json::from_str(&text).ok().filter(is_next) else {
            let why = "it has stored a message that is not its mailbox's next: give each receive its own name, \
                       use race instead of select!, and retry the job from this step";
            return Err(attempt.halt_receive(&name, why));
        };
        self.taken.push((message.number, Branches::current()));
        let value = self.read(message.number, message.value.get());
        attempt.check_fit(&name, value.map_err(named(PromiseKind::Signal, &name))).map(Some)
    }

    /// Rejects further messages, and returns the unread ones, in order. Every queued message has then been returned, which no other
    /// way of ending guarantees. A replay returns the same messages.
    ///
    /// # Errors
    /// See [`StepError`]. If a message does not fit `T`, none is returned; `serde_json::Value` fits all.
    pub async fn close<T: DeserializeOwned>(self) -> Result<Vec<T>, StepError> {
        monitored(self.close_and_read()).await
    }

    async fn close_and_read<T: DeserializeOwned>(&self) -> Result<Vec<T>, StepError> {
        let attempt = &self.signal.attempt;
        let call = Call::begin(attempt.journal());
        attempt.proceed(&call).await?;
        let mut entry = Entry::new(self.name(), PromiseKind::Signal);
        entry.mailbox = Some(MailboxUse::Close);
        attempt.record(entry).await?;

        // A closed mailbox no longer changes, so its unread messages need no copy in the journal.
        let read = ReadMessages {
            job: attempt.job(),
            mailbox: self.name().to_owned(),
            after: self.cursor(),
        };
        let unread = attempt.aside(|attempt| async move {
            attempt.reconnecting(|| attempt.client().run_settled(read.clone())).await
        });
        let unread = unread.await.map_err(named(PromiseKind::Signal, self.name()))?;
        let values = unread.iter().map(|message| self.read(message.number, &message.value));
        attempt.check_fit(self.name(), values.collect())
    }

    fn name(&self) -> &str {
        &self.signal.promise.name
    }

    /// The number of the last message that was taken, or 0. What the loser of a race has taken is unread again.
    fn cursor(&self) -> i64 {
        let last = self.taken.iter().rfind(|(_, branches)| !branches.has_lost());
        last.map_or(0, |(number, _)| *number)
    }

    fn read<T: DeserializeOwned>(&self, number: i64, value: &str) -> Result<T, StepError> {
        decode(Field::Value, Some(value)).map_err(|error| {
            let label = format!("message {number} of mailbox {:?}: ", self.name());
            Failure::from(StepError::from(error)).prefixed(&label).into_step()
        })
    }
}
