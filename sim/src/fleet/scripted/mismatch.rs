//! The error that ends a scene.

use std::panic::Location;

use crate::fleet::trace::Subject;

pub(super) type Checked<T = ()> = Result<T, Mismatch>;

/// A difference between what was predicted and what happened.
pub(super) struct Mismatch {
    pub(super) subject: Subject,
    pub(super) what: String,
}

/// A call that should have succeeded has failed.
impl<E: std::error::Error> From<E> for Mismatch {
    #[track_caller]
    fn from(error: E) -> Self {
        let what = format!("the call at {} failed: {error:#}", Location::caller());
        Self { subject: Subject::Fleet, what }
    }
}
