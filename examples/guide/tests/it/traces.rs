//! The tracing recipe of `docs/guide/trace.md`, from the producer's span to the handler's.
//!
//! OpenTelemetry's no-op tracer gives each span its parent's context, which is enough to follow
//! a trace id without building the SDK.

use std::collections::HashMap;
use std::time::Duration;

use awa::testing::Database;
use awa::{Attempt, Client, Failure, JobArgs, Next, State, Worker};
use opentelemetry::propagation::text_map_propagator::FieldIter;
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};
use opentelemetry::trace::noop::NoopTracer;
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};
use opentelemetry::{Context, global};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tracing::{Instrument, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::layer::SubscriberExt;

fn traced(client: Client) -> Client {
    client.with_trace_parents(|| {
        let mut headers = HashMap::new();
        let context = Span::current().context();
        global::get_text_map_propagator(|p| p.inject_context(&context, &mut headers));
        headers.remove("traceparent")
    })
}

async fn continue_trace(attempt: Attempt, next: Next) -> Result<(), Failure> {
    let span = tracing::info_span!("job", otel.name = attempt.kind(), otel.kind = "consumer");
    if let Some(parent) = attempt.trace_parent() {
        let headers = HashMap::from([("traceparent".to_owned(), parent)]);
        let context = global::get_text_map_propagator(|p| p.extract(&headers));
        if let Err(error) = span.set_parent(context) {
            tracing::debug!(%error, "the job starts a new trace");
        }
    }
    next.run(attempt).instrument(span).await
}

/// Reads and writes a W3C `traceparent`, in place of the SDK's `TraceContextPropagator`.
#[derive(Debug)]
struct Propagator;

impl TextMapPropagator for Propagator {
    fn inject_context(&self, context: &Context, injector: &mut dyn Injector) {
        let span = context.span().span_context().clone();
        if span.is_valid() {
            injector.set("traceparent", format!("00-{}-{}-01", span.trace_id(), span.span_id()));
        }
    }

    fn extract_with_context(&self, context: &Context, extractor: &dyn Extractor) -> Context {
        let parts: Vec<_> = extractor.get("traceparent").unwrap().split('-').collect();
        let (trace, span) = (TraceId::from_hex(parts[1]), SpanId::from_hex(parts[2]));
        context.with_remote_span_context(remote(trace.unwrap(), span.unwrap()))
    }

    fn fields(&self) -> FieldIter<'_> {
        FieldIter::new(&[])
    }
}

fn remote(trace: TraceId, span: SpanId) -> SpanContext {
    SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::default())
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "report_trace")]
struct ReportTrace {}

type Seen = mpsc::UnboundedSender<TraceId>;

async fn report_trace(State(seen): State<Seen>, _: ReportTrace) -> anyhow::Result<()> {
    let child = tracing::info_span!("inside the handler");
    Ok(seen.send(child.context().span().span_context().trace_id())?)
}

#[tokio::test]
async fn a_handler_continues_the_trace_of_its_producer() -> anyhow::Result<()> {
    global::set_text_map_propagator(Propagator);
    let layer = tracing_opentelemetry::layer().with_tracer(NoopTracer::new());
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer))?;
    let database = Database::new(&awa_devpg::Server::shared()?.uri()).await?;
    let jobs = traced(database.client().await?);

    let trace = TraceId::from_hex("0af7651916cd43dd8448eb211c80319c")?;
    let request = tracing::info_span!("request");
    let caller = remote(trace, SpanId::from_hex("b7ad6b7169203331")?);
    request.set_parent(Context::new().with_remote_span_context(caller)).unwrap();
    async { jobs.enqueue(ReportTrace {}).await }.instrument(request).await?;
    jobs.enqueue(ReportTrace {}).await?;

    let (seen, mut traces): (Seen, _) = mpsc::unbounded_channel();
    let worker = Worker::new(jobs).queue("default", 1).state(seen).handler(report_trace);
    let worker = worker.layer(continue_trace).start().await?;
    let both = async { (traces.recv().await, traces.recv().await) };
    let both = tokio::time::timeout(Duration::from_secs(120), both).await?;
    assert_eq!(both, (Some(trace), Some(TraceId::INVALID)), "only the first job has a trace");
    worker.shutdown(Duration::from_secs(60)).await?;
    Ok(())
}
