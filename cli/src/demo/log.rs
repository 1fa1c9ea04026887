//! Keeps the demo's intentional failures out of the log. The demo reports them itself.

use std::fmt;

use tracing::field::{Field, Visit};
use tracing::{Event, Metadata};
use tracing_subscriber::layer::{Context, Filter};

/// Prefix of the error of a job that is meant to fail.
pub(super) const INTENTIONAL: &str = "intentional failure: ";

/// A log filter that drops a worker's reports of intentional failures, and nothing else.
pub(crate) struct HideIntentionalFailures;

impl<S> Filter<S> for HideIntentionalFailures {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        true
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        let mut is_intentional = IsIntentional(false);
        event.record(&mut is_intentional);
        !is_intentional.0
    }
}

struct IsIntentional(bool);

impl Visit for IsIntentional {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0 |= field.name() == "error" && value.starts_with(INTENTIONAL);
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use tracing::Subscriber;
    use tracing_subscriber::Layer;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    /// Sends the target of each event.
    struct Targets(Sender<&'static str>);

    impl<S: Subscriber> Layer<S> for Targets {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            self.0.send(event.metadata().target()).unwrap();
        }
    }

    #[test]
    fn unexpected_warnings_are_still_logged() {
        let (sender, logged) = channel();
        let layer = Targets(sender).with_filter(HideIntentionalFailures);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            let error = format!("{INTENTIONAL}digest mismatch");
            tracing::warn!(target: "intentional", error = error.as_str());
            tracing::warn!(target: "unplanned", error = "digest mismatch");
            tracing::warn!(target: "other", "the connection was lost");
        });
        assert_eq!(logged.try_iter().collect::<Vec<_>>(), ["unplanned", "other"]);
    }
}
