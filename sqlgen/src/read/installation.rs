//! Reads replies about the installation as a whole.

use awa_core::runtime::leader::Lease;
use awa_core::{Home, Span};

use crate::row::{Misshapen, Row};

pub(super) fn lease<R: Row>(row: &R) -> Result<Lease, Misshapen> {
    if row.get("granted")? {
        return Ok(Lease::Granted);
    }
    // NULL if another process took the lease during the statement, and negative if the lease
    // expired during it. In both cases the caller should ask again at once.
    let left_ms: Option<i64> = row.get("left_ms")?;
    let left_ms = left_ms.and_then(|ms| u64::try_from(ms).ok());
    Ok(Lease::HeldByOther { expires_in: left_ms.map_or(Span::ZERO, Span::from_ms) })
}

pub(super) fn home<R: Row>(row: &R) -> Result<Home, Misshapen> {
    let word: &str = row.get("home")?;
    Home::from_word(word).ok_or_else(|| Misshapen::new(format!("a home called {word:?}")))
}
