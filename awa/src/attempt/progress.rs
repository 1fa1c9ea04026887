//! Progress that an attempt leaves to the next one.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use awa_driver::core::{Field, UserError, json, limits, map_of};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::context::Attempt;

impl Attempt {
    /// Records the job's progress. Each call replaces the previous value.
    ///
    /// If this attempt fails, is snoozed or released, or its worker dies, the next attempt reads
    /// the value with [`Attempt::checkpoint`]. Other processes can read it with
    /// [`Client::progress`](crate::Client::progress), up to a second later.
    ///
    /// This call does not wait for the database. The value is written with the attempt's outcome,
    /// and once per second in a batch for the whole worker in case the worker dies.
    ///
    /// Progress does not affect retries. A job that resumes from the value should call
    /// [`Attempt::set_checkpoint`] instead, so that isolated errors don't use up its attempts.
    ///
    /// # Errors
    /// Fails if the value cannot be stored as JSON or exceeds 64 KiB
    /// ([`limits::PROGRESS_BYTES_MAX`]).
    pub fn progress<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), UserError> {
        let field = Field::Progress;
        let text = serde_json::to_string(value)
            .map_err(|error| UserError::NotJson { field, why: error.to_string() })?;
        json::check_within(field, &text, limits::PROGRESS_BYTES_MAX)?;
        // It becomes a part of the job's payload, one level deeper.
        json::check_field(field, &format!("[{text}]"))?;
        self.worker().progress.report(self.claimed().attempt_id(), &self.shared().progress, text);
        Ok(())
    }

    /// Records how far the job has got, like [`Attempt::progress`], and restarts its attempt count.
    ///
    /// An attempt that calls this and ends with another value than it began with counts as the
    /// job's first. Errors that are separated by progress therefore don't add up or lengthen the
    /// backoff, while a job that is stuck at one checkpoint still fails after `max_attempts`.
    /// The count does not restart if the attempt is rescued, for example after a crash, or ended by
    /// [`Client::hand_back`](crate::Client::hand_back).
    ///
    /// Resume from [`Attempt::checkpoint`], and change the value only when work is finished. A value
    /// that changes in every attempt, such as the current time, lets the job retry indefinitely.
    /// Reordering an array or a tuple is not a change, because a `HashSet` has no stable order.
    ///
    /// # Errors
    /// Same as [`Attempt::progress`].
    pub fn set_checkpoint<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), UserError> {
        self.progress(value)?;
        self.shared().progress.is_checkpoint.store(true, Ordering::Release);
        Ok(())
    }

    /// Returns the last value that an earlier attempt passed to [`Attempt::set_checkpoint`] or
    /// [`Attempt::progress`], if any.
    ///
    /// # Errors
    /// Fails if the value does not deserialize as `T`, for example after a deploy changed the type.
    pub fn checkpoint<T: DeserializeOwned>(&self) -> Result<Option<T>, serde_json::Error> {
        self.claimed().payload().progress()
    }

    /// Whether the handler has set a checkpoint, and the next attempt would begin with another value.
    pub(crate) fn has_new_checkpoint(&self) -> bool {
        if !self.shared().progress.is_checkpoint.load(Ordering::Acquire) {
            return false;
        }
        let Some(last) = self.last_progress() else { return false };
        match (self.checkpoint::<Value>(), serde_json::from_str(&last)) {
            (Ok(None), _) => true,
            (Ok(Some(first)), Ok(last)) => Canonical::of(&first) != Canonical::of(&last),
            (Err(_), _) | (_, Err(_)) => false,
        }
    }

    /// The last value, for the attempt's end.
    pub(crate) fn last_progress(&self) -> Option<String> {
        self.worker().progress.last(self.claimed().attempt_id(), &self.shared().progress)
    }

    /// Takes no more values, and gives the last one. It stays stored until the attempt's end is.
    pub(crate) fn end_progress(&self) -> Option<String> {
        self.worker().progress.close(&self.shared().progress);
        self.last_progress()
    }
}

/// A JSON value without the differences that storing it, or reading it into a `HashSet`, can cause.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Canonical<'a> {
    Scalar(String),
    Array(Vec<Self>),
    Object(BTreeMap<&'a str, Self>),
}

impl<'a> Canonical<'a> {
    fn of(value: &'a Value) -> Self {
        if let Some(items) = value.as_array() {
            let mut items = Vec::from_iter(items.iter().map(Self::of));
            items.sort_unstable();
            Self::Array(items)
        } else if let Some(members) = value.as_object() {
            Self::Object(map_of(members.iter().map(|(key, it)| (key.as_str(), Self::of(it)))))
        } else if value.is_f64()
            && let Some(float) = value.as_f64()
        {
            // Like `jsonb`, this prints `1e16` as an integer and `-0.0` without its sign.
            Self::Scalar((float + 0.0).to_string())
        } else {
            Self::Scalar(value.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_order_and_the_notation_of_numbers_are_ignored() {
        for (a, b, is_same) in [
            ("[[1, 2], [1e16, -0.0]]", "[[0, 10000000000000000], [2, 1.0]]", true),
            ("[1, 1, 2]", "[1, 2, 2]", false),
            ("9007199254740992", "9007199254740993", false),
            ("1", r#""1""#, false),
            (r#"{"a": 1, "b": 2}"#, r#"{"a": 2, "b": 1}"#, false),
        ] {
            let [a, b] = [a, b].map(|text| serde_json::from_str::<Value>(text).unwrap());
            assert_eq!(Canonical::of(&a) == Canonical::of(&b), is_same, "{a} and {b}");
        }
    }
}
