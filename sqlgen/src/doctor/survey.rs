//! Read-only queries for the dashboard. They run like the doctor's, but can name a queue.

use std::fmt::{self, Display};

use awa_core::{ActivityRange, QueueName};

use crate::Sql;
use crate::template::{Template, Words, quoted_literal, template};

/// What to read about one queue or all queues.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Survey {
    /// The stored samples of activity.
    Activity(ActivityRange),
    /// The errors of this fraction of the failed jobs.
    Failed(f64),
    /// The errors of this fraction of the retryable jobs.
    Retryable(f64),
}

impl Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Activity(_) => "the activity of queues",
            Self::Failed(_) => "the errors of failed jobs",
            Self::Retryable(_) => "the errors of retryable jobs",
        })
    }
}

impl Sql {
    /// Like [`Sql::look`], for a survey of `queue`, or of all queues.
    #[must_use]
    pub fn survey(&self, survey: Survey, queue: Option<&QueueName>) -> String {
        let queue = quoted_literal(queue.map_or("", QueueName::as_str));
        let sample = |text: Template, fraction: f64| {
            let words: &Words<'_> = &[("queue", &queue), ("fraction", &fraction), ("in_slot", &"")];
            text.spell_with(self.schema(), words)
        };
        Self::wrap_look(&match survey {
            Survey::Activity(range) => {
                let (period_s, periods) = (range.period().as_secs(), range.periods());
                let words: &Words<'_> =
                    &[("queue", &queue), ("period_s", &period_s), ("periods", &periods)];
                template!("doctor/Activity").spell_with(self.schema(), words)
            }
            Survey::Failed(fraction) => sample(template!("doctor/SampleFailed"), fraction),
            Survey::Retryable(fraction) => sample(template!("doctor/SampleRetryable"), fraction),
        })
    }
}
