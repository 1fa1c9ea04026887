//! Activation, which excludes older workers from an installation that uses newer features.

use alloc::string::String;
use alloc::vec::Vec;

/// The result of deactivating an installation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[must_use = "the installation may still be activated"]
pub enum DeactivateOutcome {
    /// Older workers can run again, until the next use of a feature.
    Deactivated,
    /// The installation was not activated.
    NotActivated,
    /// Nothing changed, because these features are in use. Each has a description and its number of uses.
    InUse(Vec<(String, i64)>),
}

impl DeactivateOutcome {
    /// The outcome of a deactivation that found these blockers.
    #[doc(hidden)]
    pub fn new(was_activated: bool, blockers: Vec<(String, i64)>) -> Self {
        match (blockers.is_empty(), was_activated) {
            (false, _) => Self::InUse(blockers),
            (true, true) => Self::Deactivated,
            (true, false) => Self::NotActivated,
        }
    }
}
