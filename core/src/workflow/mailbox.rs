//! Mailboxes: signals that take many messages, in order (docs/internals/promises.md#mailboxes).

use alloc::string::String;
use core::fmt;

use crate::fault::{Field, UserError};
use crate::limits::KEY_BYTES_MAX;
use crate::names::check_name;
use crate::words::open_words;
use crate::workflow::promise::Handle;

open_words! {
    /// The response to a message. Only a queued value is stored.
    #[must_use = "the message may have been rejected"]
    #[non_exhaustive]
    pub enum SendOutcome {
        /// The message is stored. The job may still end without reading it, unless it closes its mailbox first.
        Queued = "queued",
        /// An earlier message with this id was queued, whatever has happened since.
        Duplicate = "duplicate",
        /// The job has closed its mailbox.
        Closed = "closed",
        /// The mailbox has 1,000 unread messages. Send this one again later.
        Full = "full",
        /// No mailbox has this token, or it has expired.
        UnknownToken = "unknown_token",
        /// The job was cancelled, or its cancellation is pending.
        JobCancelled = "job_cancelled",
        /// The job has completed.
        JobCompleted = "job_completed",
    }
}

/// How a sender names a signal or a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Recipient {
    /// By its token.
    Token(Handle),
    /// By its address, even if no job holds that yet.
    Address(String),
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token(token) => write!(f, "job {}", token.id()),
            Self::Address(address) => write!(f, "the address {address:?}"),
        }
    }
}

/// What writing a signal's entry does to a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MailboxUse {
    /// The entry is a mailbox.
    Open,
    /// The entry is a receive, which gets one message.
    Receive {
        /// The mailbox's name.
        mailbox: String,
        /// The number of the last message that the handler has taken, or 0.
        after: i64,
    },
    /// The entry is a mailbox that takes no more messages.
    Close,
}

/// A stored message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    /// Its place in its mailbox, from 1.
    pub number: i64,
    /// Its JSON text.
    pub value: String,
}

/// Checks the id of a message.
///
/// # Errors
/// It is empty, longer than [`KEY_BYTES_MAX`], or has a control character.
pub fn check_message_id(id: &str) -> Result<(), UserError> {
    check_name(id, Field::MessageId, KEY_BYTES_MAX)
}
