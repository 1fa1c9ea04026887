//! A violated invariant, and the names that invariants have.

use std::fmt;

/// Names of promises, and `ALL` of them.
#[doc(hidden)]
#[macro_export]
macro_rules! names {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
        $($(#[$doc])* pub const $name: &str = $text;)*
        /// Every name.
        pub const ALL: &[&str] = &[$($name),*];
    };
}

/// A promise that does not hold, and what was seen instead.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Broken {
    /// The promise's name, which mutation tests assert.
    pub name: &'static str,
    /// The evidence, for people.
    pub detail: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.detail)
    }
}
