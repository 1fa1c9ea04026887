//! Logs one line for each change that a viewer requests.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use awa::{ActionReport, Effect, Note};

use crate::App;
use crate::layout::Viewer;
use crate::secrets::redacted;

/// The line is written when this is dropped, so that a change cut short by a shutdown is logged too.
pub(crate) struct Record {
    installation: Option<String>,
    user: Option<String>,
    action: &'static str,
    filter: String,
    /// The reason for a pause and its end, as typed.
    reason: Option<String>,
    until: Option<String>,
    /// The limits that are set.
    limits: Option<String>,
    /// The number of jobs processed so far.
    count: Arc<AtomicU64>,
    error: Option<String>,
}

impl Record {
    /// `filter` describes what the action applies to.
    pub(crate) fn new(app: &App, viewer: &Viewer, action: &'static str, filter: String) -> Self {
        let (user, error) = (viewer.user.clone(), Some("interrupted".to_owned()));
        let installation = app.client.installation().map(str::to_owned);
        let filter = redacted(filter);
        let (reason, until, limits, count) = Default::default();
        Self { installation, user, action, filter, reason, until, limits, count, error }
    }

    /// The database forgets both when the pause is lifted.
    pub(crate) fn of_pause(mut self, reason: &str, until: &str) -> Self {
        self.reason = Some(redacted(reason.to_owned()));
        self.until(until)
    }

    /// The end of a pause, unless it is empty.
    pub(crate) fn until(mut self, until: &str) -> Self {
        self.until = (!until.is_empty()).then(|| redacted(until.to_owned()));
        self
    }

    pub(crate) fn of_limits(mut self, limits: &impl Display) -> Self {
        self.limits = Some(redacted(limits.to_string()));
        self
    }

    pub(crate) fn counter(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.count)
    }

    /// Logs how many things were changed, or the error and the progress until then.
    pub(crate) fn finish(mut self, outcome: Result<u64, &String>) {
        self.error = outcome.err().cloned().map(redacted);
        if let Ok(changed) = outcome {
            self.count = Arc::new(changed.into());
        }
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        // Fields of type `&str` are quoted and escaped, so they cannot forge a line.
        let (user, filter) = (self.user.as_deref().unwrap_or("-"), self.filter.as_str());
        let (action, count) = (self.action, self.count.load(Ordering::Relaxed));
        let installation = self.installation.as_deref();
        let [reason, until, limits] =
            [&self.reason, &self.until, &self.limits].map(Option::as_deref);
        match self.error.as_deref() {
            None => tracing::info!(
                installation,
                user,
                action,
                filter,
                count,
                reason,
                until,
                limits,
                "change made"
            ),
            Some(error) => {
                tracing::warn!(
                    installation,
                    user,
                    action,
                    filter,
                    count,
                    reason,
                    until,
                    limits,
                    error,
                    "change failed"
                )
            }
        }
    }
}

/// Runs an action, and keeps `count` at the number of jobs that it has changed, so that a failure logs it too.
pub(crate) async fn counting(
    action: awa::Action<'_>,
    count: &AtomicU64,
) -> Result<ActionReport, awa::Error> {
    let add = |note: &Note| {
        if matches!(note.effect, Effect::Changed | Effect::Revived) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    };
    action.on_note(add).await
}

/// Changes one job, queue or schedule and logs it, even if the browser leaves meanwhile. A change that reaches
/// more jobs counts them in [`Record::counter`].
pub(crate) async fn logged<T, F>(
    app: &Arc<App>,
    record: Record,
    change: impl FnOnce(awa::Client) -> F,
) -> Result<T, String>
where
    T: Send + 'static,
    F: Future<Output = Result<T, String>> + Send + 'static,
{
    let (app, change) = (Arc::clone(app), change(app.client.clone()));
    let task = tokio::spawn(async move {
        let changed = change.await;
        let count = record.count.load(Ordering::Relaxed).max(1);
        record.finish(changed.as_ref().map(|_| count));
        app.feed.forget_jobs().await;
        let Err(why) = changed else { return changed };
        // The reason may be an earlier submission of the same form, which a failover could still undo.
        Err(match app.client.await_standby().await {
            Ok(()) => why,
            Err(error) => format!("{why} (This could not be confirmed: {error:#}.)"),
        })
    });
    task.await.unwrap_or_else(|_| Err("The action was interrupted.".to_owned()))
}
