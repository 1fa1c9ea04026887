//! Words of findings: times, numbers, and commands for a shell.

use std::fmt;
use std::time::Duration;

pub(super) use awa_driver::core::counted;
use awa_driver::core::{Instant, SchemaName, is_control};

/// A time in UTC, such as `2026-11-30 08:15:00 UTC`.
pub(super) fn time(at: Instant) -> String {
    format!("{} UTC", at.utc())
}

/// An exact time for a command, such as `2026-11-30T08:15:00.000000Z`.
pub(super) fn timestamp(at: Instant) -> String {
    format!("{}.{:06}Z", at.utc().replace(' ', "T"), at.unix_us().rem_euclid(1_000_000))
}

/// A time span in its largest unit: `40 s`, `12 min`, `5 h`, `3 days`.
pub(super) fn span(span: Duration) -> String {
    match span.as_secs() {
        s @ 0..120 => format!("{s} s"),
        s @ 120..7_200 => format!("{} min", s / 60),
        s @ 7_200..172_800 => format!("{} h", s / 3_600),
        s => format!("{} days", s / 86_400),
    }
}

/// The text with control characters escaped: it may repeat names as they are.
pub(super) fn one_line(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_control(c) { out.extend(c.escape_default()) } else { out.push(c) }
    }
    out
}

const TO_PSQL: &str = " | psql \"$DATABASE_URL\" -v ON_ERROR_STOP=1";

/// A command of `awa` for a shell. Its names may hold anything.
pub(super) struct Command(String);

impl Command {
    /// `awa` with words that need no quotes, on the installation in `schema`.
    pub(super) fn new(schema: &SchemaName, words: &str) -> Self {
        match schema.as_str() {
            "awa" => Self(format!("awa {words}")),
            name => Self(format!("awa --schema={} {words}", quoted(name))),
        }
    }

    /// Adds an option with its value.
    pub(super) fn option(self, name: &str, value: &str) -> Self {
        Self(format!("{} --{name}={}", self.0, quoted(value)))
    }

    /// Adds a name. It is the last word.
    pub(super) fn name(self, name: &str) -> Self {
        let end = if name.starts_with('-') { "-- " } else { "" };
        Self(format!("{} {end}{}", self.0, quoted(name)))
    }

    /// Has `psql` run the SQL that the command prints.
    pub(super) fn run_by_psql(self) -> Self {
        Self(self.0 + TO_PSQL)
    }
}

impl crate::Client {
    /// Returns the `awa` command with these words, and `--schema` and `--on` if they are needed.
    /// Intended for `awa-page`.
    #[doc(hidden)]
    #[must_use]
    pub fn command_line(&self, words: &str) -> String {
        self.addressed(Command::new(self.sql().schema(), words).0)
    }

    /// Restricts an `awa` command to this client's installation, if it belongs to a list.
    pub(super) fn addressed(&self, command: String) -> String {
        match (self.installation(), command.strip_prefix("awa ")) {
            (Some(name), Some(words)) => match words.strip_suffix(TO_PSQL) {
                // With a list, that variable may lead to another database.
                Some(words) => format!("awa {words} | psql URL_OF_{name} -v ON_ERROR_STOP=1"),
                None => format!("awa --on={name} {words}"),
            },
            (None, _) | (_, None) => command,
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One word for a shell. Control characters are escaped, as bash, zsh and ksh read them.
pub(super) fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-:@/".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    if !word.contains(is_control) {
        return format!("'{}'", word.replace('\'', r"'\''"));
    }
    let mut out = String::from("$'");
    for c in word.chars() {
        if is_control(c) {
            let mut bytes = [0; 4];
            out.extend(c.encode_utf8(&mut bytes).bytes().map(|byte| format!("\\{byte:03o}")));
        } else if c == '\'' || c == '\\' {
            out.extend(['\\', c]);
        } else {
            out.push(c);
        }
    }
    out + "'"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_of_the_calendar() {
        let of = |s: i64| time(Instant::from_unix_us(s * 1_000_000));
        assert_eq!(of(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(of(951_782_399), "2000-02-28 23:59:59 UTC");
        assert_eq!(of(951_782_400), "2000-02-29 00:00:00 UTC");
        assert_eq!(of(1_798_761_599), "2026-12-31 23:59:59 UTC");
        assert_eq!(of(4_107_542_400), "2100-03-01 00:00:00 UTC");
        assert_eq!(of(-1), "1969-12-31 23:59:59 UTC");
    }

    /// A name can't end its quotes, a line, or drive a terminal.
    #[test]
    fn a_command_holds_any_name() {
        let schema = SchemaName::new("awa").unwrap();
        let of = |name| Command::new(&schema, "resume").name(name).to_string();
        assert_eq!(of("mail"), "awa resume mail");
        assert_eq!(of("-x"), "awa resume -- -x");
        assert_eq!(of("it's; rm"), r"awa resume 'it'\''s; rm'");
        assert_eq!(of("a\n'b\u{1b}é\u{2028}"), r"awa resume $'a\012\'b\033é\342\200\250'");
        let schema = SchemaName::new("my jobs").unwrap();
        let list = Command::new(&schema, "list").option("kind", "a b");
        assert_eq!(list.to_string(), "awa --schema='my jobs' list --kind='a b'");
    }
}
