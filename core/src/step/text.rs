//! Steps as text, one line each: errors, logs and `explain` use it.

use core::fmt;

use super::Gate;
use crate::names::QueueName;
use crate::rules::Cutoff;
use crate::time::Instant;
use crate::workflow::promise::{Entry, PromiseKind};

impl fmt::Display for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PendingReady(s) => write!(f, "pending ready rows in {s}"),
            Self::OpenReceipts(s) => write!(f, "open receipts of {s}"),
            Self::ActiveLeases(s) => write!(f, "active leases of {s}"),
            Self::OpenClaims(s) => write!(f, "open claims in {s}"),
            Self::HeldLeases(s) => write!(f, "leases in {s}"),
            Self::PinnedHorizon => f.write_str("a pinned horizon"),
        }
    }
}

/// The cutoff of a prune, if there is a floor.
pub(super) struct Floored(pub(super) Option<Cutoff>);

impl fmt::Display for Floored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(cutoff) => cutoff.fmt(f),
            None => f.write_str("no floor"),
        }
    }
}

/// The queue that a pause is about; `None`: all queues.
pub(super) struct Paused<'a>(pub(super) Option<&'a QueueName>);

impl fmt::Display for Paused<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(queue) => write!(f, "queue {queue}"),
            None => f.write_str("all queues"),
        }
    }
}

/// The promise that an attempt writes. A job's own promise has no name.
pub(super) struct Written<'a>(pub(super) &'a Entry);

impl fmt::Display for Written<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { kind, name, .. } = self.0;
        if *kind == PromiseKind::Job && name.is_empty() {
            f.write_str("tracking record")
        } else {
            write!(f, "{kind} {name:?}")
        }
    }
}

pub(super) struct Listed<'a, T>(pub(super) &'a [T]);

/// A list, unless it is empty.
pub(super) fn listed<T>(items: &[T]) -> Option<Listed<'_, T>> {
    (!items.is_empty()).then_some(Listed(items))
}

/// A text with a value behind it, if there is one.
pub(crate) struct If<T>(pub(crate) &'static str, pub(crate) Option<T>);

impl<T: fmt::Display> fmt::Display for If<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.1.as_ref().map_or(Ok(()), |value| write!(f, "{}{value}", self.0))
    }
}

/// A time as operators read it in logs and errors.
pub(crate) struct Utc(pub(crate) Instant);

impl fmt::Display for Utc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Instant::FIRST => f.write_str("the earliest time"),
            time => write!(f, "{} UTC", time.utc()),
        }
    }
}

impl<T: fmt::Display> fmt::Display for Listed<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, item) in self.0.iter().enumerate() {
            write!(f, "{}{item}", if i == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}
