//! The payload mark of jobs whose unique key decides when they may start.

use awa_driver::core::{ClaimedJob, JobKey, Until};
use serde::Deserialize;

/// Begins the error of a job that was cancelled because another one replaced it.
pub(crate) const REPLACED: &str = "replaced by a newer job with the same key";

/// A key that a worker must consult before it starts the job. It is named in the payload, so that other jobs pay nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) key: JobKey,
    pub(crate) until: Until,
}

impl Turn {
    /// The name and JSON value of the payload member, if the mode needs one. `Started` has its own name, because workers of
    /// release `618e84e` would take a `turn` for `InTurn`.
    pub(crate) fn mark(self) -> Option<(&'static str, String)> {
        let key = || self.key.0.map(|byte| format!("{byte:02x}")).concat();
        let turn = |replaced| ("turn", format!(r#"{{"key":"{}","replaced":{replaced}}}"#, key()));
        match self.until {
            Until::Started => Some(("barrier", format!("\"{}\"", key()))),
            Until::InTurn => Some(turn(false)),
            Until::Replaced => Some(turn(true)),
            Until::Done | Until::For(_) | Until::Forever => None,
        }
    }

    /// Reads the turn of a job. Rows may have been inserted by hand: one that can't be read is none.
    pub(crate) fn of(job: &ClaimedJob) -> Option<Self> {
        #[derive(Deserialize)]
        struct Payload {
            turn: Option<Text>,
            barrier: Option<String>,
            #[serde(default)]
            errors: Vec<Entry>,
        }
        #[derive(Deserialize)]
        struct Entry {
            error: String,
        }
        #[derive(Deserialize)]
        struct Text {
            key: String,
            replaced: bool,
        }
        let is_marked = |text: &&str| text.contains("\"turn\"") || text.contains("\"barrier\"");
        let payload = job.payload.as_deref().filter(is_marked)?;
        let Payload { turn, barrier, errors } = serde_json::from_str(payload).ok()?;
        // A job that was replaced runs again only if an operator retried it.
        let is_retried = errors.iter().any(|entry| entry.error.starts_with(REPLACED));
        let (key, until) = match turn {
            Some(Text { key, replaced }) if replaced && !is_retried => (key, Until::Replaced),
            Some(Text { key, .. }) => (key, Until::InTurn),
            None => (barrier?, Until::Started),
        };
        let mut digest = [0; 32];
        if key.len() != 2 * digest.len() {
            return None;
        }
        for (place, byte) in digest.iter_mut().enumerate() {
            *byte = u8::from_str_radix(key.get(2 * place..2 * place + 2)?, 16).ok()?;
        }
        Some(Self { key: JobKey(digest), until })
    }
}
