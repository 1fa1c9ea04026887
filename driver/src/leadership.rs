//! The identity of a leader.

/// The number that identifies a leader in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader(pub(crate) i64);

impl Leader {
    /// `number` must differ from every other process's: draw it at random.
    #[must_use]
    pub const fn new(number: u64) -> Self {
        Self(number.cast_signed())
    }

    /// The number as it is stored.
    #[must_use]
    pub const fn holder(self) -> i64 {
        self.0
    }
}
