//! The log that an attempt stores with its outcome.

#[cfg(feature = "logs")]
pub(super) mod layer;

use std::sync::{Mutex, PoisonError};

use awa_driver::core::Instant;
use serde::{Deserialize, Serialize};

use super::context::Attempt;

/// The text that one attempt has logged. See [`Attempt::log`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AttemptLog {
    /// The attempt's number. A job that snoozes or suspends runs several times under one number.
    pub attempt: i64,
    began_us: i64,
    /// The last lines, each with its line break.
    pub text: String,
    /// How many bytes before them were dropped.
    pub omitted: u64,
}

impl AttemptLog {
    /// The most text that an attempt keeps.
    pub const BYTES_MAX: usize = 16 << 10;
    /// The most JSON that a job keeps for the logs of its earlier attempts.
    pub const EARLIER_BYTES_MAX: usize = 48 << 10;

    /// When the attempt was claimed.
    #[must_use]
    pub const fn began(&self) -> Instant {
        Instant::from_unix_us(self.began_us)
    }
}

/// The end of what has been logged.
#[derive(Debug, Default)]
struct Tail {
    text: String,
    omitted: u64,
}

impl Tail {
    fn push(&mut self, text: &str) {
        // PostgreSQL cannot store NUL.
        self.text
            .extend(text.chars().map(|c| if c == '\0' { char::REPLACEMENT_CHARACTER } else { c }));
        if !text.ends_with('\n') {
            self.text.push('\n');
        }
        // Cutting only now and then keeps appending cheap.
        if self.text.len() > 2 * AttemptLog::BYTES_MAX {
            self.cut();
        }
    }

    /// Drops whole lines, or else the start of the only line.
    fn cut(&mut self) {
        let Some(excess) = self.text.len().checked_sub(AttemptLog::BYTES_MAX + 1) else { return };
        let mut starts = excess + 1..self.text.len();
        let line = starts.clone().find(|at| self.text.as_bytes()[at - 1] == b'\n');
        let start = line.or_else(|| starts.find(|at| self.text.is_char_boundary(*at))).unwrap_or(0);
        self.text = self.text.split_off(start);
        self.omitted += start as u64;
    }
}

/// Boxed, because most attempts log nothing.
#[derive(Debug, Default)]
pub(super) struct Log(Mutex<Option<Box<Tail>>>);

impl Log {
    fn push(&self, text: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default().push(text);
    }
}

impl Attempt {
    /// Appends one or more lines to this attempt's log, which `awa show` and the dashboard display. The `logs` feature
    /// adds a `tracing` layer that does this for a handler's events.
    ///
    /// This call does not wait for the database. The last 16 KiB are stored with the attempt's outcome, and pruned with the
    /// job. So the log is lost if the worker dies, and lines after [`AttemptTransaction::commit`](crate::AttemptTransaction::commit)
    /// are dropped.
    pub fn log(&self, text: &str) {
        self.shared().log.push(text);
    }

    /// The job's logs with this attempt's, as JSON text; `None` if this attempt has logged nothing.
    pub(crate) fn logs_to_store(&self) -> Option<String> {
        let mut tail = self.shared().log.0.lock().unwrap_or_else(PoisonError::into_inner);
        let tail = tail.as_mut()?;
        tail.cut();
        let own = AttemptLog {
            attempt: self.number().into(),
            began_us: self.claimed().claimed_at.unix_us(),
            text: tail.text.clone(),
            omitted: tail.omitted,
        };
        let json = |log: &AttemptLog| serde_json::json!(log).to_string();
        let (earlier, mut bytes) = (self.claimed().payload().logs(), 0);
        let kept = earlier.iter().rev().map(json).take_while(|log| {
            bytes += log.len();
            bytes <= AttemptLog::EARLIER_BYTES_MAX
        });
        let mut all = Vec::from_iter([json(&own)].into_iter().chain(kept));
        all.reverse();
        Some(format!("[{}]", all.join(",")))
    }
}

#[cfg(not(feature = "logs"))]
impl Attempt {
    /// Runs the handler's future in the span that `span` creates.
    pub(crate) fn logging<F: Future>(
        &self,
        span: impl FnOnce() -> tracing::Span,
        handled: F,
    ) -> impl Future<Output = F::Output> {
        tracing::Instrument::instrument(handled, span())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(lines: impl Iterator<Item = String>) -> Tail {
        let (mut tail, mut bytes) = (Tail::default(), 0);
        for line in lines {
            tail.push(&line);
            bytes += line.len() + 1;
        }
        tail.cut();
        assert!(tail.text.len() <= AttemptLog::BYTES_MAX);
        assert_eq!(tail.text.len() + tail.omitted as usize, bytes);
        tail
    }

    #[test]
    fn the_last_whole_lines_are_kept() {
        let tail = kept((0..100_000).map(|n| format!("line {n}")));
        assert!(tail.text.starts_with("line 9") && tail.text.ends_with("\nline 99999\n"));
        assert!(tail.text.len() > AttemptLog::BYTES_MAX - 20);
        assert_eq!(kept(["x".repeat(AttemptLog::BYTES_MAX - 1)].into_iter()).omitted, 0);
    }

    #[test]
    fn one_long_line_keeps_its_end() {
        let tail = kept([format!("{}end", "é".repeat(50_000))].into_iter());
        assert!(tail.text.starts_with('é') && tail.text.ends_with("éend\n"));
    }
}
