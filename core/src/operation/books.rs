//! Checks of counts that an operation makes before its COMMIT.

use crate::fault::Fault;

/// Fails unless two readings of one thing agree.
pub(crate) fn balance(what: &'static str, expected: i64, found: i64) -> Result<(), Fault> {
    if expected == found { Ok(()) } else { Err(Fault::Unbalanced { what, expected, found }) }
}

/// Fails for a count below zero: it is reported, not clamped (law 12).
pub(crate) fn counted(what: &'static str, value: i64) -> Result<(), Fault> {
    if value < 0 { Err(Fault::Negative { what, value }) } else { Ok(()) }
}

/// Adds two counts that are known not to be negative; an overflow is a fault too.
pub(crate) fn sum(what: &'static str, a: i64, b: i64) -> Result<i64, Fault> {
    a.checked_add(b).ok_or(Fault::Unbalanced { what, expected: a, found: b })
}

/// Fails if there are more than `limit`.
pub(crate) fn within(what: &'static str, limit: i64, found: i64) -> Result<(), Fault> {
    balance(what, 0, (found - limit).max(0))
}

/// The number of items, as an `i64` like all counts.
pub(crate) fn len<T>(items: &[T]) -> i64 {
    // A vector's length is at most isize::MAX.
    items.len() as i64
}
