//! Copies the `tracing` events of handlers to their attempts' logs.

use std::fmt::{self, Write as _};
use std::sync::{Arc, Weak};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id};
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

use crate::attempt::context::{Attempt, Shared};

tokio::task_local! {
    /// The attempt whose handler is being polled. Spans can outlive it, so the reference is weak.
    static CURRENT: Weak<Shared>;
}

impl Attempt {
    /// Runs the handler's future in the span that `span` creates, so that its events and spans belong to this attempt.
    pub(crate) fn logging<F: Future>(
        &self,
        span: impl FnOnce() -> tracing::Span,
        handled: F,
    ) -> impl Future<Output = F::Output> {
        let own = Arc::downgrade(self.shared());
        let span = CURRENT.sync_scope(Weak::clone(&own), span);
        CURRENT.scope(own, tracing::Instrument::instrument(handled, span))
    }
}

/// A `tracing` layer that copies each event of a handler to its [attempt's log](Attempt::log).
///
/// It also covers tasks and threads that run in one of the handler's spans, for example through `in_current_span`. Give it a
/// filter: events outside handlers are ignored, but an unfiltered layer enables them all.
///
/// ```no_run
/// use tracing_subscriber::{filter::LevelFilter, prelude::*};
///
/// tracing_subscriber::registry()
///     .with(tracing_subscriber::fmt::layer())
///     .with(awa::LogLayer::default().with_filter(LevelFilter::INFO))
///     .init();
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LogLayer;

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for LogLayer {
    fn on_new_span(&self, _: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if let (Ok(attempt), Some(span)) = (CURRENT.try_with(Weak::clone), context.span(id)) {
            span.extensions_mut().replace(attempt);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let of_spans = || {
            let mut spans = context.event_scope(event)?;
            spans.find_map(|span| span.extensions().get::<Weak<Shared>>().cloned())
        };
        let attempt = CURRENT.try_with(Weak::clone).ok().or_else(of_spans);
        if let Some(attempt) = attempt.as_ref().and_then(Weak::upgrade) {
            let mut line = Line::default();
            event.record(&mut line);
            attempt.log.push(&format!(
                "{}{}{}",
                event.metadata().level(),
                line.message,
                line.fields
            ));
        }
    }
}

#[derive(Default)]
struct Line {
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let written = match field.name() {
            "message" => write!(self.message, " {value:?}"),
            // The `log` bridge adds these to every record.
            name if name.starts_with("log.") => Ok(()),
            name => write!(self.fields, " {name}={value:?}"),
        };
        if written.is_err() {
            self.fields.push_str(" (a value could not be formatted)");
        }
    }
}
