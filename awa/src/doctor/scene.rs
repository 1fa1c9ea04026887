//! The moment, the place and the limits that all judgements share.

use std::time::Duration;

use awa_driver::core::{Instant, SchemaName};

use super::finding::{Finding, Problem, Severity};
use super::{DiagnoseOptions, words};

/// The moment and the place of an examination.
#[derive(Debug)]
pub(super) struct Scene<'a> {
    /// The database's clock.
    pub(super) now: Instant,
    /// The role that asks.
    pub(super) role: String,
    pub(super) schema: &'a SchemaName,
    pub(super) options: DiagnoseOptions,
}

impl Scene<'_> {
    /// The time since an instant, which is given in microseconds since 1970.
    pub(super) fn age(&self, us: i64) -> Duration {
        self.now.since(Instant::from_unix_us(us)).into()
    }

    /// `since 2026-11-30 08:15:00 UTC (12 min)`.
    pub(super) fn since(&self, us: i64) -> String {
        let time = words::time(Instant::from_unix_us(us));
        format!("since {time} ({})", words::span(self.age(us)))
    }
}

impl Finding {
    /// A finding with its sentence, of unknown age and without a command.
    pub(super) fn new(
        problem: Problem,
        severity: Severity,
        subject: impl Into<String>,
        sentence: String,
    ) -> Self {
        let subject = subject.into();
        Self {
            problem,
            severity,
            subject,
            since: None,
            mend: None,
            sentence,
            quote: None,
            reported: None,
        }
    }

    /// Whether jobs can be read in spite of this finding. A failed check is urgent only if it is that of the schema.
    pub(super) fn leaves_jobs_readable(&self) -> bool {
        !matches!(
            (self.problem, self.severity),
            (Problem::Schema | Problem::NotSeen, Severity::Urgent)
        )
    }

    /// The same finding, with a `sentence` that quotes an error of a job of this kind.
    pub(super) fn quoting(self, kind: &str, sentence: String) -> Self {
        Self { quote: Some((kind.to_owned(), self.sentence)), sentence, ..self }
    }

    /// The same finding, which has been so since an instant in microseconds since 1970.
    pub(super) fn begun(self, us: i64) -> Self {
        Self { since: Some(Instant::from_unix_us(us)), ..self }
    }

    /// The same finding with the command that mends it.
    pub(super) fn mended_by(self, command: impl ToString) -> Self {
        Self { mend: Some(command.to_string()), ..self }
    }
}
