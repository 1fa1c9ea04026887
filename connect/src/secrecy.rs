//! Decides whether a message may repeat a parameter's name. Part of a password that is quoted wrongly is read as a name, and
//! so is the start of a URL with a damaged scheme.

use crate::parameters::is_known;
use crate::text::{Unusable, unusable};

/// The longest unknown name that a message repeats.
const NAME_BYTES_MAX: usize = 63;

/// Whether a name may be shown, or the reason why it may contain a password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Secrecy {
    Harmless,
    FollowsPassword,
    Malformed,
}

impl Secrecy {
    pub(crate) fn of(name: &str, follows_password: bool) -> Self {
        let is_usual = |c: char| c.is_ascii_alphanumeric() || "_-.[]".contains(c);
        if is_known(name) {
            Self::Harmless
        } else if follows_password {
            Self::FollowsPassword
        } else if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_usual) {
            Self::Harmless
        } else {
            Self::Malformed
        }
    }

    pub(crate) fn shown(self, name: &str) -> &str {
        if self == Self::Harmless { name } else { "<hidden>" }
    }

    /// The error for a parameter that does not exist.
    pub(crate) fn unknown<T>(self, name: &str) -> Result<T, Unusable> {
        match self {
            Self::Harmless => unusable(format!("there is no parameter `{name}`")),
            Self::FollowsPassword => unusable(
                "the parameter after the password is unknown: check its name, or quote a password that contains spaces",
            ),
            Self::Malformed => unusable(
                "the text is neither a URL that begins with `postgresql://` nor a list of `name=value` parameters",
            ),
        }
    }
}
