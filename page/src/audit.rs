//! Logs one line for each change that a viewer requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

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
    pause: Option<(String, String)>,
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
        Self { installation, user, action, filter, pause: None, count: Arc::default(), error }
    }

    /// The database forgets both when the pause is lifted.
    pub(crate) fn of_pause(mut self, reason: &str, until: &str) -> Self {
        self.pause = Some((redacted(reason.to_owned()), redacted(until.to_owned())));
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
        let reason = self.pause.as_ref().map(|(reason, _)| reason.as_str());
        let until = self.pause.as_ref().map(|(_, until)| until.as_str()).filter(|u| !u.is_empty());
        match self.error.as_deref() {
            None => tracing::info!(
                installation,
                user,
                action,
                filter,
                count,
                reason,
                until,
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
                    error,
                    "change failed"
                )
            }
        }
    }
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
        changed
    });
    task.await.unwrap_or_else(|_| Err("The action was interrupted.".to_owned()))
}
