//! Reads Awa's log. Faults may cause warnings, but an error means a bug, and is a violation.

use std::fmt::{self, Write as _};
use std::sync::{Arc, LazyLock};

use awa::JobId;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use super::oracle::SharedOracle;
use super::scripted::OBSERVER_PANIC;

/// The target under which a worker logs failed attempts.
const ATTEMPTS: &str = "awa::worker::run";

/// Sends this thread's events to the oracle.
pub(super) fn capture(oracle: Arc<SharedOracle>) -> DefaultGuard {
    /// With a single subscriber, `tracing` lets the first thread that reaches an event disable it for all threads.
    static SECOND: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));
    LazyLock::force(&SECOND);
    tracing::subscriber::set_default(Logs(oracle))
}

struct Logs(Arc<SharedOracle>);

impl Subscriber for Logs {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let finest = if metadata.target() == ATTEMPTS { Level::INFO } else { Level::ERROR };
        metadata.is_event() && *metadata.level() <= finest
    }

    fn event(&self, event: &Event<'_>) {
        let level = *event.metadata().level();
        if level != Level::ERROR {
            return event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
                if let ("job", Ok(id)) = (field.name(), format!("{value:?}").parse()) {
                    self.0.lock().logged.insert(JobId(id), level);
                }
            });
        }
        let mut text = String::from("an error was logged:");
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            // Writing to a string cannot fail.
            let _ = write!(text, " {field}={value:?}");
        });
        // A prune that loses its connection is logged as an error on purpose (H74).
        let is_lost = text.contains("connection") || text.contains("no response");
        let is_lost_prune = is_lost && text.contains("pruning a slot failed");
        if !is_lost_prune && !text.contains(OBSERVER_PANIC) {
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
