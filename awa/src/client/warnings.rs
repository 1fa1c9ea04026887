//! Logs failures that are retried: the first, a summary every minute, and the recovery.

use awa_driver::Error;

use super::Client;

impl Client {
    /// Logs a failure that is followed by another try. `what` must not vary between tries.
    pub(crate) fn log_failed(&self, what: &str, error: &Error) {
        self.log_repeated(what, "failed; retrying", error);
    }

    /// Logs "`what` `outcome`" as a warning, or at `debug` if it only repeats an earlier one. While no
    /// server can be reached, the warning of the outage stands for all connection errors.
    pub(super) fn log_repeated(&self, what: &str, outcome: &str, error: &Error) {
        if error.is_read_only() {
            self.found_read_only().notify_waiters();
        }
        let is_unreachable = match self.driver().connector() {
            Some(connector) => connector.is_unreachable(),
            None => self.supply().reach.is_lost(),
        };
        let is_outage = error.is_connection() && is_unreachable;
        // A leader that steps down, as at every shutdown, interrupts its duties.
        let is_quiet = is_outage || error.is_not_leading();
        let error = format!("{error:#}");
        match if is_quiet { None } else { self.shared.failures.record(what, &error) } {
            Some(1) => tracing::warn!(%error, "{what} {outcome}"),
            Some(failures) => tracing::warn!(%error, failures, "{what} keeps failing"),
            None => tracing::debug!(%error, "{what} {outcome}"),
        }
    }

    /// Counts a failure that has its own message. Returns whether to log it: the first time, and then periodically.
    pub(crate) fn is_warning_due(&self, what: &str, cause: &str) -> bool {
        self.shared.failures.record(what, cause).is_some()
    }

    /// Logs the end of repeated failures. Called after each successful operation.
    pub(super) fn log_recovered(&self) {
        let repeated = self.shared.failures.stopped().into_iter().filter(|(_, count)| *count > 1);
        let counts: Vec<_> = repeated.map(|(what, count)| format!("{what}: {count}")).collect();
        if !counts.is_empty() {
            tracing::warn!(
                failures = counts.join("; "),
                "recovered: repeated failures have stopped"
            );
        }
    }
}
