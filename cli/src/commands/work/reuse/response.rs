//! Parses the line with which a reused process reports a job's outcome.

use std::fmt;
use std::time::Duration;

use serde::de::{DeserializeOwned, Error as _, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::commands::work::exec::{self, Again, Delay, Said, Verdict};
use crate::excerpt::shortened;

#[derive(Deserialize)]
pub(super) struct Response {
    /// Checked only on the response descriptor. On standard output, it can be anything.
    job: Option<Box<RawValue>>,
    exit: i32,
    error: Option<AnyText>,
    /// Anything but a string is ignored, as an unknown member is.
    error_detail: Option<Box<RawValue>>,
    #[serde(default, rename = "retry_after_s", deserialize_with = "seconds")]
    delay: Option<Duration>,
    #[serde(default, rename = "backoff_s", deserialize_with = "seconds")]
    backoff: Option<Duration>,
    #[serde(default, rename = "snooze_s", deserialize_with = "seconds")]
    snooze: Option<Duration>,
    pause_group: Option<bool>,
    pause_queue: Option<bool>,
}

fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let delay = Option::<f64>::deserialize(deserializer)?.map(Duration::try_from_secs_f64);
    delay.transpose().map_err(|_| D::Error::custom("the delay is negative or too large"))
}

/// Parses a line from a process. An error quotes its beginning.
pub(super) fn parse<T: DeserializeOwned>(line: &[u8]) -> Result<T, String> {
    serde_json::from_slice(line).map_err(|error| {
        let start = String::from_utf8_lossy(&line[..line.len().min(200)]);
        format!("{} in {:?}", shortened(&error.to_string()), start.trim_end())
    })
}

impl Response {
    pub(super) fn parse(line: &[u8]) -> Result<Self, String> {
        parse(line)
    }

    /// Rejects a response that does not name this job.
    pub(super) fn naming(self, job: i64) -> Result<Self, String> {
        let named = self.job.as_deref().map_or("null", RawValue::get);
        if named.parse() == Ok(job) {
            Ok(self)
        } else {
            Err(format!("\"job\" is {} instead of {job}", shortened(named)))
        }
    }

    /// Without an error text, the end of standard error is stored, as for any other command.
    pub(super) fn verdict(self, stderr: &Said) -> Verdict {
        let backoff = self.backoff.map_or(Delay::DefaultBackoff, Delay::OwnBackoff);
        let delay = self.delay.map_or(backoff, Delay::Chosen);
        let pauses_group = self.pause_group == Some(true);
        let pauses_queue = self.pause_queue == Some(true);
        let why = self.error.map_or_else(|| stderr.text(), |error| error.0);
        let detail = self.error_detail.and_then(|json| parse::<String>(json.get().as_bytes()).ok());
        match exec::verdict_of(self.exit, why) {
            Verdict::TryAgain(why) => {
                let again = self.snooze.map_or(Again::Retry { why, detail, delay }, Again::Snooze);
                Verdict::Later { again, pauses_group, pauses_queue }
            }
            Verdict::Failed(why, _) => Verdict::Failed(why, detail),
            verdict => verdict,
        }
    }
}

/// A JSON string that may contain invalid UTF-8, unpaired surrogates and raw control characters.
pub(super) struct AnyText(pub(super) String);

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_and_a_pause_apply_only_to_retries() {
        let verdict = |fields: &str| {
            let response = Response::parse(format!("{{{fields}}}").as_bytes());
            response.map(|response| response.verdict(&Said::default()))
        };
        let later = |delay, [pauses_group, pauses_queue]: [bool; 2]| {
            let again = Again::Retry { why: String::new(), detail: None, delay };
            Ok(Verdict::Later { again, pauses_group, pauses_queue })
        };
        let delay = Duration::from_millis(1_500);
        for (fields, delay, pauses) in [
            (r#""retry_after_s":null"#, Delay::DefaultBackoff, [false; 2]),
            (r#""retry_after_s":1.5"#, Delay::Chosen(delay), [false; 2]),
            (r#""backoff_s":1.5"#, Delay::OwnBackoff(delay), [false; 2]),
            (r#""backoff_s":9,"retry_after_s":1.5"#, Delay::Chosen(delay), [false; 2]),
            (r#""pause_group":true"#, Delay::DefaultBackoff, [true, false]),
            (r#""pause_queue":true"#, Delay::DefaultBackoff, [false, true]),
        ] {
            assert_eq!(verdict(&format!(r#""exit":1,{fields}"#)), later(delay, pauses));
        }
        assert_eq!(verdict(r#""exit":0,"retry_after_s":1"#), Ok(Verdict::Completed));
        assert!(verdict(r#""exit":1,"retry_after_s":-1"#).unwrap_err().contains("negative"));
    }
}
