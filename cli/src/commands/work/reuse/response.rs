//! Parses the line with which a reused process reports a job's outcome.

use std::fmt;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::commands::work::exec::{self, Said, Verdict};

#[derive(Deserialize)]
pub(super) struct Response {
    /// Checked only on the response descriptor. On standard output, it can be anything.
    #[serde(default)]
    job: Value,
    exit: i32,
    error: Option<AnyText>,
}

impl Response {
    pub(super) fn parse(line: &[u8]) -> Result<Self, String> {
        serde_json::from_slice(line).map_err(|error| {
            let start = String::from_utf8_lossy(&line[..line.len().min(200)]);
            format!("{error} in {:?}", start.trim_end())
        })
    }

    /// Rejects a response that does not name this job.
    pub(super) fn naming(self, job: i64) -> Result<Self, String> {
        if self.job == job {
            Ok(self)
        } else {
            Err(format!("\"job\" is {} instead of {job}", self.job))
        }
    }

    /// Without an error text, the end of standard error is stored, as for any other command.
    pub(super) fn verdict(self, stderr: &Said) -> Verdict {
        exec::verdict_of(self.exit, self.error.map_or_else(|| stderr.text(), |error| error.0))
    }
}

/// A JSON string that may contain invalid UTF-8, unpaired surrogates and raw control characters.
struct AnyText(String);

impl<'de> Deserialize<'de> for AnyText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Lossy;

        impl Visitor<'_> for Lossy {
            type Value = AnyText;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<AnyText, E> {
                Ok(AnyText(String::from_utf8_lossy(bytes).into_owned()))
            }
        }

        deserializer.deserialize_bytes(Lossy)
    }
}
