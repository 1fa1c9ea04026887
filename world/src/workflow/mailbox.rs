//! Signals, messages and mailboxes. A signal is a message with the empty id.

use std::sync::Arc;

use awa_core::limits::UNREAD_MESSAGES_MAX;
use awa_core::mailbox::{Message, Recipient, SendOutcome};
use awa_core::promise::{Handle, PromiseKind, PromiseOutcome, SignalOutcome};
use awa_core::{JobId, Reply};

use crate::json::quoted;
use crate::lane::stored;
use crate::lock::{Key, Mode, SessionId};
use crate::rows::{Inbox, Link, MessageRow, PromiseRow};
use crate::{Done, Mutation, Stop, World};

const SIGNAL_ID: &str = "";

impl Inbox {
    const fn is_mailbox(&self) -> bool {
        self.last_read.is_some()
    }

    fn has(&self, id: &str) -> bool {
        self.messages.iter().any(|message| message.id == id)
    }

    fn is_full(&self) -> bool {
        let unread = self.last_sent.zip(self.last_read).map(|(sent, read)| sent - read);
        unread.is_some_and(|unread| unread >= UNREAD_MESSAGES_MAX)
    }

    /// Returns the message's number.
    fn append(&mut self, message: Arc<MessageRow>) -> i64 {
        self.messages.push(message);
        *self.last_sent.insert(self.messages.len() as i64)
    }

    fn after(&self, last: i64) -> impl Iterator<Item = (i64, &Arc<MessageRow>)> {
        (1..).zip(&self.messages).filter(move |(number, _)| *number > last)
    }
}

impl PromiseRow {
    /// Whether it keeps values for an address that no job holds.
    const fn is_early(&self) -> bool {
        self.promise.job.0 < 0
    }

    const fn is_open(&self, is_signal: bool) -> bool {
        self.promise.outcome.is_none()
            || self.is_early() && !(is_signal && self.promise.value.is_some())
    }
}

/// The value of a receive.
fn envelope(mailbox: &str, number: i64, value: &str) -> Done<String> {
    stored(&format!(r#"{{"mailbox":{},"number":{number},"value":{value}}}"#, quoted(mailbox)))
}

impl World {
    pub(crate) fn send_signal(&mut self, s: SessionId, to: &Recipient, value: &str) -> Done<Reply> {
        let outcome = match self.deliver(s, to, SIGNAL_ID, value)? {
            SendOutcome::Queued => SignalOutcome::Accepted,
            SendOutcome::Closed => SignalOutcome::TimedOut,
            other => SignalOutcome::from_word(other.as_str())
                .unwrap_or_else(|| unreachable!("a signal is never {other}")),
        };
        let xid = self.own(s).filter(|_| outcome == SignalOutcome::Accepted);
        Ok(Reply::SignalSent { outcome, xid })
    }

    pub(crate) fn send_message(
        &mut self,
        s: SessionId,
        to: &Recipient,
        id: &str,
        value: &str,
    ) -> Done<Reply> {
        let outcome = self.deliver(s, to, id, value)?;
        let xid = self.own(s).filter(|_| outcome == SendOutcome::Queued);
        Ok(Reply::MessageSent { outcome, xid })
    }

    fn deliver(
        &mut self,
        s: SessionId,
        to: &Recipient,
        id: &str,
        value: &str,
    ) -> Done<SendOutcome> {
        let target = match to {
            Recipient::Token(token) => self.lock_token(s, *token, id)?,
            Recipient::Address(address) => Some(self.lock_address(s, address, id != SIGNAL_ID)?),
        };
        let Some(mut target) = target else { return Ok(SendOutcome::UnknownToken) };
        if target.is_early() && id != SIGNAL_ID {
            target.inbox.last_read.get_or_insert(0);
        }
        if let Some(rejection) = self.rejection(s, &target, id) {
            return Ok(rejection);
        }
        let job = target.promise.job;
        let sent_at =
            if target.is_early() { self.sending_time(s) } else { self.settling_time(s, job) };
        let message = Arc::new(MessageRow { id: id.to_owned(), value: stored(value)?, sent_at });
        if target.inbox.is_mailbox() {
            let number = target.inbox.append(Arc::clone(&message));
            target.settled_at = target.is_early().then_some(sent_at);
            if let Some(receiver) = target.inbox.receiver.take() {
                let value = envelope(&target.promise.name, number, &message.value)?;
                self.settle_receiver(s, job, &receiver, value)?;
            }
        } else {
            target.promise.outcome = Some(PromiseOutcome::Completed);
            target.promise.value = Some(message.value.clone());
            target.settled_at = Some(sent_at);
            if id != SIGNAL_ID {
                target.inbox.messages.clear();
                target.inbox.append(message);
            }
            if !target.is_early() {
                self.link(s, Link::WakeUp(self.number_wake_up(s), vec![job]));
            }
        }
        self.put_promise(s, target);
        Ok(SendOutcome::Queued)
    }

    /// A repeated signal leaves the row unlocked.
    fn lock_token(&mut self, s: SessionId, token: Handle, id: &str) -> Done<Option<PromiseRow>> {
        self.locks.take(s, Key::Registration(token.id()), Mode::Share).map_err(Stop::Waits)?;
        let row = self.named_by(&self.view(s), token);
        let Some(row) = row.filter(|row| row.promise.kind == PromiseKind::Signal) else {
            return Ok(None);
        };
        let is_repeat = id == SIGNAL_ID && row.promise.value.is_some();
        if !is_repeat && self.mutation != Mutation::SignalUnlocked {
            self.lock(s, Key::Promise(token.id(), row.promise.name.clone()))?;
        }
        Ok(Some(row))
    }

    /// Why a value is not stored, if it isn't.
    fn rejection(&self, s: SessionId, target: &PromiseRow, id: &str) -> Option<SendOutcome> {
        let is_signal = id == SIGNAL_ID;
        let is_mailbox = target.inbox.is_mailbox();
        let is_open = target.is_open(is_signal);
        if is_signal && !is_open && (target.is_early() || !is_mailbox) {
            return Some(match target.promise.outcome {
                Some(PromiseOutcome::Completed) => SendOutcome::Duplicate,
                Some(PromiseOutcome::Cancelled) => SendOutcome::JobCancelled,
                _ => SendOutcome::Closed,
            });
        }
        let rejection = if !target.is_early()
            && let Some(ended) = self.ending_of(s, target.promise.job)
        {
            Some(ended)
        } else if target.promise.outcome == Some(PromiseOutcome::Cancelled) {
            Some(SendOutcome::JobCancelled)
        } else if !is_open {
            Some(SendOutcome::Closed)
        } else {
            (!is_signal && target.inbox.is_full()).then_some(SendOutcome::Full)
        };
        // A signal that a rewind has emptied takes the same id again.
        let is_repeat = target.inbox.has(id) && (is_mailbox || rejection.is_some());
        if is_repeat { Some(SendOutcome::Duplicate) } else { rejection }
    }

    /// A failed job has not ended for its senders, because a retry would receive their values.
    fn ending_of(&self, s: SessionId, job: JobId) -> Option<SendOutcome> {
        match self.promise(&self.view(s), job, "").and_then(|own| own.promise.outcome) {
            Some(PromiseOutcome::Completed) => Some(SendOutcome::JobCompleted),
            Some(PromiseOutcome::Cancelled) => Some(SendOutcome::JobCancelled),
            None if self.is_to_end(s, job) => Some(SendOutcome::JobCancelled),
            _ => None,
        }
    }

    /// Settles a receive, unless it has timed out or a retry has forgotten its wait.
    fn settle_receiver(&mut self, s: SessionId, job: JobId, name: &str, value: String) -> Done<()> {
        self.lock(s, Key::Promise(job, name.to_owned()))?;
        let is_waiting =
            |row: &PromiseRow| row.promise.outcome.is_none() && row.promise.deadline.is_some();
        if let Some(mut receive) = self.promise(&self.view(s), job, name).filter(is_waiting) {
            receive.promise.outcome = Some(PromiseOutcome::Completed);
            receive.promise.value = Some(value);
            receive.settled_at = Some(self.settling_time(s, job));
            self.put_promise(s, receive);
            self.link(s, Link::WakeUp(self.number_wake_up(s), vec![job]));
        }
        Ok(())
    }

    /// Gives what was sent early to the signal or mailbox that takes the address. A signal takes only the first value.
    pub(super) fn take_early_values(&self, s: SessionId, own: &mut PromiseRow, early: &PromiseRow) {
        let signal = early.promise.value.clone().zip(early.settled_at);
        let signal = signal.map(|(value, sent_at)| {
            Arc::new(MessageRow { id: SIGNAL_ID.to_owned(), value, sent_at })
        });
        for arrival in signal.into_iter().chain(early.inbox.messages.iter().cloned()) {
            if own.inbox.is_mailbox() || arrival.id != SIGNAL_ID {
                if own.inbox.has(&arrival.id) {
                    continue;
                }
                own.inbox.append(Arc::clone(&arrival));
            }
            if !own.inbox.is_mailbox() {
                own.promise.outcome = Some(PromiseOutcome::Completed);
                own.promise.value = Some(arrival.value.clone());
                own.settled_at = Some(self.settling_time(s, own.promise.job));
                own.sent_at = Some(arrival.sent_at);
                return;
            }
        }
        own.inbox.receiver = None;
    }

    fn unsettled(&self, s: SessionId, job: JobId, name: &str) -> Option<PromiseRow> {
        self.promise(&self.view(s), job, name).filter(|row| row.promise.outcome.is_none())
    }

    fn lock_briefly(&mut self, s: SessionId, job: JobId, name: &str) -> Done<()> {
        let locked = self.lock(s, Key::Promise(job, name.to_owned()));
        self.bounded(s, locked).map(drop)
    }

    pub(crate) fn open_mailbox(&mut self, s: SessionId, job: JobId, name: &str) -> Done<Reply> {
        if let Some(mut signal) = self.unsettled(s, job, name).filter(|row| !row.inbox.is_mailbox())
        {
            self.lock_briefly(s, job, name)?;
            signal.inbox.last_sent.get_or_insert(0);
            signal.inbox.last_read = Some(0);
            signal.promise.deadline = None;
            self.put_promise(s, signal);
        }
        Ok(Reply::Executed)
    }

    pub(crate) fn close_mailbox(&mut self, s: SessionId, job: JobId, name: &str) -> Done<Reply> {
        if let Some(mut mailbox) = self.unsettled(s, job, name).filter(|row| row.inbox.is_mailbox())
        {
            self.lock_briefly(s, job, name)?;
            mailbox.promise.outcome = Some(PromiseOutcome::Completed);
            mailbox.settled_at = Some(self.settling_time(s, job));
            mailbox.inbox.receiver = None;
            self.put_promise(s, mailbox);
        }
        Ok(Reply::Executed)
    }

    pub(crate) fn receive_message(
        &mut self,
        s: SessionId,
        job: JobId,
        mailbox: &str,
        name: &str,
        after: i64,
    ) -> Done<Reply> {
        let view = self.view(s);
        let stored = self.promise(&view, job, name);
        if stored.as_ref().is_some_and(|row| row.promise.outcome.is_some()) {
            return Ok(Reply::Executed);
        }
        let source = self.promise(&view, job, mailbox);
        let oldest = source.as_ref().and_then(|row| row.inbox.after(after).next());
        // Only a receive that finds no message waits for a sender.
        let is_busy = self.locks.held_by_other(s, &Key::Promise(job, mailbox.to_owned()));
        let is_locked = oldest.is_none() || !is_busy;
        if is_locked {
            self.lock_briefly(s, job, mailbox)?;
        }
        self.lock_briefly(s, job, name)?;
        let mut receive =
            stored.unwrap_or_else(|| self.new_promise(s, (job, name), PromiseKind::Signal, false));
        if let Some((number, oldest)) = oldest {
            receive.promise.outcome = Some(PromiseOutcome::Completed);
            receive.promise.value = Some(envelope(mailbox, number, &oldest.value)?);
            receive.settled_at = Some(self.settling_time(s, job));
            receive.sent_at = Some(oldest.sent_at);
        }
        if let Some(mut source) = source.filter(|row| is_locked && row.inbox.is_mailbox()) {
            source.inbox.last_read = Some(after);
            source.inbox.receiver = receive.promise.outcome.is_none().then(|| name.into());
            self.put_promise(s, source);
        }
        self.put_promise(s, receive);
        Ok(Reply::Executed)
    }

    pub(crate) fn read_messages(
        &self,
        s: SessionId,
        job: JobId,
        mailbox: &str,
        after: i64,
    ) -> Reply {
        let source = self.promise(&self.view(s), job, mailbox);
        let unread = source.iter().flat_map(|row| row.inbox.after(after));
        Reply::MessagesRead(
            unread.map(|(number, row)| Message { number, value: row.value.clone() }).collect(),
        )
    }
}
