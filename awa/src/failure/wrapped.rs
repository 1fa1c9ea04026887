//! Finds a failure inside another error.
//!
//! Downcasting is not enough: `bail!`, `.context(..)` and `#[error(transparent)]` all hide the type
//! of the value that they wrap, and exposing it as a further `source` would repeat the message in
//! every report. They all forward `Display`, however, so a failure reveals itself when it is formatted.

use std::cell::Cell;
use std::error::Error;

use super::{Failure, chain};

tokio::task_local! {
    /// Set only while [`forwarded`] formats an error.
    static DISPLAYED: Cell<Option<Failure>>;
}

/// Called whenever a failure is displayed.
pub(super) fn reveal(failure: &Failure) {
    let _ = DISPLAYED.try_with(|displayed| displayed.set(Some(failure.clone())));
}

/// The outermost failure in the error's chain, with the doubt of any failure inside it.
pub(super) fn find(error: &(dyn Error + 'static)) -> Option<Failure> {
    chain(error).filter_map(forwarded).reduce(|outer, inner| Failure {
        is_unknown: outer.is_unknown || inner.is_unknown,
        ..outer
    })
}

/// The failure that `error` displays as. Quoting a failure in a longer message does not count.
fn forwarded(error: &(dyn Error + 'static)) -> Option<Failure> {
    DISPLAYED.sync_scope(Cell::new(None), || {
        let text = error.to_string();
        DISPLAYED.with(Cell::take).filter(|failure| failure.error == text)
    })
}
