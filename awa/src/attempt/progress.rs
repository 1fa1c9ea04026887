//! Progress that an attempt leaves to the next one.

use awa_driver::core::{Field, UserError, json, limits};
use serde::Serialize;
use serde::de::DeserializeOwned;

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
    /// # Errors
    /// Fails if the value cannot be stored as JSON or exceeds 64 KiB
    /// ([`limits::PROGRESS_BYTES_MAX`]).
    pub fn progress<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), UserError> {
        let field = Field::Progress;
        let text = serde_json::to_string(value)
            .map_err(|error| UserError::NotJson { field, why: error.to_string() })?;
        let (bytes, max) = (text.len(), limits::PROGRESS_BYTES_MAX);
        if bytes > max {
            return Err(UserError::TooLong { field, bytes, max });
        }
        // It becomes a part of the job's payload, one level deeper.
        json::check_field(field, &format!("[{text}]"))?;
        self.worker().progress.report(self.claimed().attempt_id(), &self.shared().progress, text);
        Ok(())
    }

    /// Returns the last value that an earlier attempt passed to [`Attempt::progress`], if any.
    ///
    /// # Errors
    /// Fails if the value does not deserialize as `T`, for example after a deploy changed the type.
    pub fn checkpoint<T: DeserializeOwned>(&self) -> Result<Option<T>, serde_json::Error> {
        self.claimed().payload().progress()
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
