//! A job rejects a signal only if it has succeeded, or something has cancelled it.

use awa::{Handle, SignalOutcome};

use crate::fleet::oracle::Oracle;

impl Oracle {
    pub(super) fn check_rejection(&mut self, number: u64, token: &str, outcome: SignalOutcome) {
        let is_cancelled =
            token.parse().is_ok_and(|token: Handle| self.cancelled.contains(&token.id()));
        let has_cause = match outcome {
            SignalOutcome::JobCompleted => {
                self.jobs.get(&number).is_some_and(|it| it.has_succeeded)
            }
            _ => is_cancelled || self.workflows.explains_cancel(number),
        };
        if !has_cause {
            self.blame(number, number, &format!("rejects a signal as {outcome} without a cause"));
        }
    }
}
