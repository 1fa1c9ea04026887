//! Looks passwords up in libpq's password file.

use std::path::PathBuf;

use crate::environment::{Environment, user_file};
use crate::warning::warn;

/// The content of a password file, which need not be UTF-8.
pub(crate) struct Passwords(Vec<u8>);

/// A login that a password is looked up for.
pub(crate) struct Login<'a> {
    /// The server's names, any of which may match.
    pub(crate) hosts: &'a [&'a str],
    pub(crate) port: u16,
    pub(crate) dbname: &'a str,
    pub(crate) user: &'a str,
}

impl Passwords {
    /// Reads the password file at `path`, or else the user's. As in libpq, a file that others may
    /// read is ignored with a warning, and a missing one without.
    pub(crate) fn read(environment: &dyn Environment, path: Option<&str>) -> Self {
        let none = Self(Vec::new());
        let default = || user_file(environment, ".pgpass", "pgpass.conf");
        let Some(path) = path.map(PathBuf::from).or_else(default) else { return none };
        match environment.file(&path) {
            Ok(file) if file.mode & 0o077 != 0 => {
                tracing::warn!(
                    path = %path.display(),
                    "the password file is ignored because it has group or world access; run `chmod 0600` on it"
                );
                none
            }
            Ok(file) => Self(file.content),
            Err(error) => {
                tracing::debug!(path = %path.display(), %error, "no password file");
                none
            }
        }
    }

    /// Returns the passwords to try, from the first matching line.
    ///
    /// An unescaped colon ends the password for libpq, but Awa also accepts it as part of the
    /// password. Such a line yields both readings.
    pub(crate) fn find(&self, login: &Login<'_>) -> Vec<Vec<u8>> {
        let mut lines = self.0.split(|byte| *byte == b'\n').zip(1..);
        let found = lines.find_map(|(line, number)| Some((password(line, login)?, number)));
        let Some((mut rest, number)) = found else { return Vec::new() };
        let mut whole = Vec::new();
        let mut before_colon = None;
        while let Some((byte, after)) = next_byte(rest) {
            if rest.starts_with(b":") && before_colon.is_none() {
                before_colon = Some(whole.clone());
                warn(&format!(
                    "line {number} of the password file has more than five fields, which can cost a \
                     failed login: write a colon in a password as `\\:`, and remove any extra field"
                ));
            }
            whole.push(byte);
            rest = after;
        }
        [whole].into_iter().chain(before_colon).filter(|password| !password.is_empty()).collect()
    }
}

/// Returns what follows the line's first four fields, if they match `login`.
fn password<'a>(mut line: &'a [u8], login: &Login<'_>) -> Option<&'a [u8]> {
    if line.starts_with(b"#") {
        return None;
    }
    while let Some(shorter) = line.strip_suffix(b"\r") {
        line = shorter;
    }
    let port = login.port.to_string();
    let after_login =
        |host| [host, &*port, login.dbname, login.user].into_iter().try_fold(line, after_field);
    login.hosts.iter().copied().find_map(after_login)
}

/// Skips a field that matches `value`. The value's own colons, as in `::1`, need no escape.
fn after_field<'a>(mut line: &'a [u8], value: &str) -> Option<&'a [u8]> {
    if let Some(rest) = line.strip_prefix(b"*:") {
        return Some(rest);
    }
    for wanted in value.bytes() {
        (_, line) = next_byte(line).filter(|(byte, _)| *byte == wanted)?;
    }
    line.strip_prefix(b":")
}

/// Splits off the first byte, without the backslash that may escape it.
fn next_byte(text: &[u8]) -> Option<(u8, &[u8])> {
    match text {
        [b'\\', byte, rest @ ..] | [byte, rest @ ..] => Some((*byte, rest)),
        [] => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_of_the_password_file_that_fits_counts() {
        let lines = b"#a:1:d:u:no\nshort:1\na:1:d:u:one\n*:*:*:we\\:ird:t\\\\w:o\na:*:d:*:three\n\
                      ::1:1:d:u:caf\xe9\n";
        let passwords = Passwords(lines.to_vec());
        let find =
            |host, port, user| passwords.find(&Login { hosts: &[host], port, dbname: "d", user });
        assert_eq!(find("a", 1, "u"), [b"one"]);
        assert_eq!(find("b", 2, "we:ird"), [&br"t\w:o"[..], br"t\w"]);
        assert_eq!(find("a", 2, "u"), [b"three"]);
        assert_eq!(find("::1", 1, "u"), [b"caf\xe9"]);
        assert!(find("short", 1, "u").is_empty());
    }
}
