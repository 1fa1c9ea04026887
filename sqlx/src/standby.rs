//! Detects that a commit's wait for the synchronous standby was cancelled.
//!
//! PostgreSQL then sends a warning and reports success. `sqlx` passes the warning only to `tracing`, so the statement is polled
//! under a subscriber that reads it and forwards every event. While any thread has a scoped subscriber, `tracing` hides the
//! current subscriber from code inside a layer, on every thread. So only commits are watched, and only if there is a standby.

use std::cell::{Cell, RefCell};
use std::fmt::Debug;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::LazyLock;

use awa_driver::{ClientError, has_standby};
use tracing::field::Field;
use tracing::level_filters::{LevelFilter, STATIC_MAX_LEVEL};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber, dispatcher};

/// A phrase of the warning in English and in PostgreSQL's translations. `sqlx` logs nothing but the text.
const PHRASES: &[&str] = &[
    "canceling wait for synchronous replication",
    "synchrone Replikation",
    "replicación sincrónica",
    "réplication synchrone",
    "replica sincrona",
    "synkron replikering",
    "синхронной репликации",
    "синхронної реплікації",
    "სინქრონული რეპლიკაციის",
    "同期レプリケーション",
    "동기식 복제",
    "取消等待同步",
    "取消同步复制",
    "replikasi synchronous",
    "replikację synchroniczną",
    "replicação síncrona",
    "senkron replikasyon",
];

/// While only one subscriber exists, `tracing` disables an event permanently if it first occurs outside that subscriber's scope.
/// The second subscriber prevents that.
static WATCHERS: LazyLock<[Dispatch; 2]> =
    LazyLock::new(|| [Dispatch::new(Watcher), Dispatch::new(Watcher)]);

thread_local! {
    /// The application's subscriber, during a watched poll.
    static OUTER: RefCell<Dispatch> = RefCell::new(Dispatch::none());
    static WAS_CANCELLED: Cell<bool> = const { Cell::new(false) };
}

/// `tracing` forwards events to the `log` crate only until the first subscriber is set, so Awa must not set the first one
/// in a process that relies on that.
pub(crate) fn can_watch() -> bool {
    let relies_on_log = !dispatcher::has_been_set() && log::max_level() != log::LevelFilter::Off;
    STATIC_MAX_LEVEL >= LevelFilter::WARN && !relies_on_log
}

/// Runs a statement that may commit, and fails if its wait for the standby was cancelled.
pub(crate) async fn replicated<T>(
    statement: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let mut statement = pin!(statement);
    let mut was_cancelled = false;
    let result = poll_fn(|context| {
        if !has_standby() || !can_watch() {
            return statement.as_mut().poll(context);
        }
        OUTER.set(Dispatch::default());
        let poll = dispatcher::with_default(&WATCHERS[0], || statement.as_mut().poll(context));
        OUTER.set(Dispatch::none());
        was_cancelled |= WAS_CANCELLED.take();
        poll
    })
    .await;
    if was_cancelled && result.is_ok() {
        return Err(ClientError::of_cancelled_wait());
    }
    result
}

fn is_server_warning(metadata: &Metadata<'_>) -> bool {
    metadata.target() == "sqlx::postgres::notice" && *metadata.level() == Level::WARN
}

/// Takes no spans: `sqlx` opens none during a statement.
struct Watcher;

impl Subscriber for Watcher {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if is_server_warning(metadata) { Interest::sometimes() } else { Interest::never() }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_server_warning(metadata)
            || !metadata.is_span() && OUTER.with_borrow(|outer| outer.enabled(metadata))
    }

    fn event(&self, event: &Event<'_>) {
        if is_server_warning(event.metadata()) {
            event.record(&mut |_: &Field, message: &dyn Debug| {
                let message = format!("{message:?}");
                if PHRASES.iter().any(|phrase| message.contains(phrase)) {
                    WAS_CANCELLED.set(true);
                }
            });
            if !OUTER.with_borrow(|outer| outer.enabled(event.metadata())) {
                return;
            }
        }
        OUTER.with_borrow(|outer| outer.event(event));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
