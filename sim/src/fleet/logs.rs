//! Treats every error that Awa logs as a violation. Faults may cause warnings, but errors mean bugs.

use std::fmt::{self, Write as _};
use std::sync::Arc;

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::oracle::SharedOracle;

pub(super) struct Errors(pub(super) Arc<SharedOracle>);

impl Subscriber for Errors {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() == Level::ERROR
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = String::from("an error was logged:");
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            // Writing to a string cannot fail.
            let _ = write!(text, " {field}={value:?}");
        });
        // A prune that loses its connection is logged as an error on purpose (H74).
        let is_lost = text.contains("connection") || text.contains("no response");
        if !(is_lost && text.contains("a slot can't be pruned")) {
            self.0.lock().violate(&[], text);
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
