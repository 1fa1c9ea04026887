//! Logs warnings about a connection's security, which every new connection would repeat.

use std::sync::LazyLock;

use crate::repeats::Repeats;

/// Logs `message`, unless this process has done so within the last minute.
pub(crate) fn warn(message: &str) {
    static LOGGED: LazyLock<Repeats> = LazyLock::new(Repeats::default);
    if LOGGED.record("", message).is_some() {
        tracing::warn!("{message}");
    }
}
