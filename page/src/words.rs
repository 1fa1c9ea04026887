//! Words for numbers, times and names.

use std::time::Duration;

use awa::Instant;
use awa_core::is_control;
pub(crate) use awa_core::{counted, thousands};
use maud::{Markup, PreEscaped, html};

use crate::secrets::{redacted, secrets};

/// A number of things in a second: `0.3`, `57`, `1,200`.
pub(crate) fn rate(a_second: f64) -> String {
    match a_second {
        ..0.05 => "0".to_owned(),
        0.05..9.95 => format!("{a_second:.1}"),
        _ => thousands(a_second.round() as i64),
    }
}

/// A time span with as much detail as a reader needs: `12 ms`, `0.6 s`, `14 min`, `5 h 20 min`, `3 d 4 h`.
pub(crate) fn span(span: Duration) -> String {
    let s = span.as_secs();
    let two = |large: u64, unit: &str, small: u64, part: &str| match small {
        0 => format!("{large} {unit}"),
        _ => format!("{large} {unit} {small} {part}"),
    };
    match span.as_secs_f64() {
        f @ ..0.001 => format!("{:.1} ms", f * 1_000.0),
        f @ 0.001..0.1 => format!("{:.0} ms", f * 1_000.0),
        f @ 0.1..10.0 => format!("{f:.1} s"),
        10.0..120.0 => format!("{s} s"),
        120.0..3_600.0 => format!("{} min", s / 60),
        3_600.0..86_400.0 => two(s / 3_600, "h", s / 60 % 60, "min"),
        _ => two(s / 86_400, "d", s / 3_600 % 24, "h"),
    }
}

/// Whether `c` is a control character, or changes the direction of the text around it.
fn is_unsafe(c: char) -> bool {
    is_control(c)
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Like [`is_unsafe`], for text whose lines and indentation are kept.
fn is_unsafe_in_block(c: char) -> bool {
    is_unsafe(c) && !matches!(c, '\n' | '\t')
}

/// Writes the characters that `escapes` selects as in Rust.
fn escaped(text: &str, mut escapes: impl FnMut(char) -> bool) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if escapes(c) { safe.extend(c.escape_default()) } else { safe.push(c) }
    }
    safe
}

/// A name that others chose. Characters that can't be seen, or that turn the text around them, are written as in Rust.
pub(crate) fn shown(name: &str) -> String {
    redacted(escaped(name, is_unsafe))
}

/// Like [`shown`], but keeps line breaks and tabs.
pub(crate) fn shown_lines(text: &str) -> String {
    redacted(escaped(&text.replace("\r\n", "\n"), is_unsafe_in_block))
}

/// Escapes the unsafe characters in all text of a view, including messages that quote names. Attributes keep their values,
/// which forms send back.
pub(crate) fn harmless(markup: &Markup) -> Markup {
    // Maud escapes angle brackets everywhere else.
    let mut in_tag = false;
    PreEscaped(escaped(&markup.0, |c| {
        in_tag = c == '<' || (in_tag && c != '>');
        !in_tag && is_unsafe_in_block(c)
    }))
}

/// JSON with the same value, whose unsafe characters are written as JSON escapes.
pub(crate) fn json_escaped(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        if is_unsafe_in_block(c) {
            safe += &format!("\\u{:04x}", u32::from(c))
        } else {
            safe.push(c)
        }
    }
    safe
}

/// Bytes of args in a list. This is well below `FoundJob::ARGS_START_CHARS`, so that a secret that begins here is recognised.
const ARGS_LEN_MAX: usize = 160;

/// The beginning of a job's args, for a list.
pub(crate) fn args_shown(args: &str) -> String {
    let start = start_of(args, ARGS_LEN_MAX);
    redacted(json_escaped(start)) + if start.len() < args.len() { "…" } else { "" }
}

/// A time as a reader thinks of it, `14 min ago` or `in 3 h`, and exactly: a button at the top changes from one to the other.
pub(crate) fn time(at: Instant, now: Instant) -> Markup {
    let (ahead, past): (Duration, Duration) = (at.since(now).into(), now.since(at).into());
    let about =
        if ahead.is_zero() { format!("{} ago", span(past)) } else { format!("in {}", span(ahead)) };
    stamped(at, &about)
}

/// Some words about a time, such as `14 min`, and the time exactly.
pub(crate) fn stamped(at: Instant, about: &str) -> Markup {
    let exact = at.utc();
    html! {
        time datetime=(format!("{}Z", exact.replace(' ', "T"))) title=(format!("{exact} UTC")) {
            span.about { (about) } span.exact { (exact) " UTC" }
        }
    }
}

/// Up to `len` bytes of a text, from its beginning on.
pub(crate) fn start_of(text: &str, len: usize) -> &str {
    let end = (0..=len.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    let end = end.unwrap_or_default();
    // A part of a secret would not be recognised later.
    let near = secrets(text).take_while(|secret| secret.start < end).last();
    &text[..near.filter(|secret| secret.end > end).map_or(end, |secret| secret.start)]
}

/// Bytes of JSON that are shown: a browser could not show the 16 MiB that are allowed.
pub(crate) const JSON_LEN_MAX: usize = 64 * 1_024;

/// Levels by which JSON is indented at most. Values in deeper ones stand below each other, so that a line is never much longer than its value.
const INDENTED_MAX: usize = 20;

/// JSON, or the beginning of it, with a line for each value. Numbers and texts stay as they are stored.
pub(crate) fn indented(json: &str) -> String {
    let (mut text, mut depth, mut in_string, mut escaped) = (String::new(), 0_usize, false, false);
    let mut characters = json.chars().peekable();
    while let Some(c) = characters.next() {
        let line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(INDENTED_MAX)));
        if in_string {
            text.push(c);
            in_string = escaped || c != '"';
            escaped = !escaped && c == '\\';
            continue;
        }
        match c {
            '{' | '[' => {
                while characters.next_if(|c| c.is_whitespace()).is_some() {}
                text.push(c);
                if let Some(end) = characters.next_if(|c| matches!(c, '}' | ']')) {
                    text.push(end);
                } else {
                    depth += 1;
                    text += &line(depth);
                }
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                text += &line(depth);
                text.push(c);
            }
            ',' => text += &format!(",{}", line(depth)),
            ':' => text += ": ",
            c if c.is_whitespace() => {}
            c => {
                in_string = c == '"';
                text.push(c);
            }
        }
    }
    redacted(json_escaped(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_as_long_as_they_need_to_be() {
        for (ms, text) in [
            (12, "12 ms"),
            (640, "0.6 s"),
            (9_900, "9.9 s"),
            (61_000, "61 s"),
            (840_000, "14 min"),
            (19_200_000, "5 h 20 min"),
            (7_200_000, "2 h"),
            (273_600_000, "3 d 4 h"),
        ] {
            assert_eq!(span(Duration::from_millis(ms)), text);
        }
    }

    #[test]
    fn dates_are_those_of_the_calendar() {
        for (s, text) in [
            (0, "1970-01-01 00:00:00"),
            (951_782_400, "2000-02-29 00:00:00"),
            (1_797_477_128, "2026-12-17 03:12:08"),
            (-1, "1969-12-31 23:59:59"),
            (4_107_542_400, "2100-03-01 00:00:00"),
        ] {
            assert_eq!(Instant::from_unix_us(s * 1_000_000).utc(), text);
        }
    }

    /// A number that no float can hold stays as it is, and so do signs inside texts.
    #[test]
    fn json_is_indented_and_not_changed() {
        let json = r#"{"a": 123456789012345678901234567890, "b": ["x, {\"", {}], "c": []}"#;
        let lines = "{\n  \"a\": 123456789012345678901234567890,\n  \"b\": [\n    \"x, {\\\"\",\n    {}\n  ],\n  \"c\": []\n}";
        assert_eq!(indented(json), lines);
    }

    /// Args that are nothing but levels and commas take no more than a line of 40 spaces for each.
    #[test]
    fn deep_json_stays_small() {
        let json = "[".repeat(256) + &"1,".repeat(30_000);
        assert!(indented(&json).len() < 43 * json.len());
        assert_eq!(start_of("aé", 2), "a");
        assert_eq!(start_of("aé", 9), "aé");
    }

    /// A name can't turn the text around it.
    #[test]
    fn names_show_what_is_in_them() {
        assert_eq!(shown("a\u{202e}b\u{7}é"), "a\\u{202e}b\\u{7}é");
    }
}
