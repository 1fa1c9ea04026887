//! Jobs that are cancelled instead of started once they have been due for too long.

use std::time::Duration;

use awa_driver::core::{Field, Span, Until, UserError, limits, span_in_range};

use super::{Due, Job, JobParts};
use crate::payload::{EXPIRES_AT, EXPIRES_IN};

impl Job {
    /// Cancels the job instead of starting it once `span` has passed since it was first due: since its enqueue, or since its
    /// [run time](Job::run_at) if that is later. An expired job uses none of its queue's rate.
    ///
    /// Retries expire too, but a running attempt is never stopped. A job that has stored a step or a checkpoint doesn't
    /// expire, and neither does a job that was retried by hand.
    ///
    /// # Errors
    /// The span is not between 1 ms and 100 years, or the job holds its key [`Until::Started`] or [`Until::InTurn`].
    pub fn expires_in(self, span: Duration) -> Self {
        self.set(|job| {
            let min = limits::DEADLINE_MIN;
            let max = limits::DELAY_MAX;
            job.expires_in = Some(span_in_range(Field::ExpiresIn, span, min, max)?);
            job.check_expiry()
        })
    }
}

impl JobParts {
    /// While a job waits with a refresh key, it stands for every newer job with that key.
    pub(super) const fn check_expiry(&self) -> Result<(), UserError> {
        if self.expires_in.is_some()
            && matches!(self.unique.until, Some(Until::Started | Until::InTurn))
        {
            let why = "a job that holds its key until it has started, or in turn, cannot expire: it would take the work of newer jobs with it";
            return Err(UserError::Unsupported { why });
        }
        Ok(())
    }

    /// The payload's members for the expiry. Only the database knows the time of the enqueue, so they name both bounds.
    pub(super) fn expiry(&self) -> Vec<(&'static str, String)> {
        let Some(span) = self.expires_in.map(Span::from) else { return Vec::new() };
        let after_enqueue = |us: i64| (EXPIRES_IN, us.to_string());
        match self.due {
            Due::Now => vec![after_enqueue(span.us())],
            Due::After(delay) => vec![after_enqueue(delay.us() + span.us())],
            Due::At(at) => {
                vec![after_enqueue(span.us()), (EXPIRES_AT, at.after(span).unix_us().to_string())]
            }
        }
    }
}
