//! Masks the parts of an error that differ from job to job.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use awa_driver::core::quote::before_quote;

use crate::error_summary;

/// Stands for a masked part.
pub(crate) const MARK: char = '…';
/// Bytes after which a pattern is cut off.
const LEN_MAX: usize = 400;
/// Digits up to which an error that is only a number is a code.
const BARE_CODE_MAX: usize = 5;
/// Words after which a number of up to three digits is a code.
const CODE_WORDS: [&str; 16] = [
    "code",
    "errno",
    "error",
    "exit",
    "exited",
    "http",
    "https",
    "responded",
    "response",
    "returned",
    "signal",
    "smtp",
    "status",
    "statuscode",
    "ended",
    "httperror",
];
/// The beginnings of HTTP reason phrases, which identify the status code before them.
const REASONS: [&str; 16] = [
    "bad ",
    "client error",
    "conflict",
    "forbidden",
    "gateway",
    "gone",
    "internal server",
    "method not",
    "not found",
    "payment required",
    "request timeout",
    "server error",
    "service unavailable",
    "too many",
    "unauthorized",
    "unprocessable",
];
/// Words after which a number is a measure.
const UNITS: [&str; 15] = [
    "ms", "s", "sec", "seconds", "min", "b", "kb", "kib", "mb", "mib", "gb", "bytes", "rows",
    "items", "of",
];
/// Words that make the next number an id, a position or an amount.
const VALUE_WORDS: [&str; 32] = [
    "account", "after", "attempt", "batch", "column", "customer", "document", "event", "file",
    "for", "id", "in", "index", "invoice", "item", "job", "key", "limit", "line", "message",
    "number", "of", "offset", "order", "page", "port", "product", "record", "row", "tenant",
    "than", "user",
];
/// The HTTP status codes of errors, with those that common proxies add.
const STATUSES: [RangeInclusive<u16>; 5] = [400..=431, 451..=451, 499..=508, 510..=511, 520..=530];

/// Returns the text by which the doctor and the dashboard group errors: the [cause](error_summary),
/// with `…` in place of e-mail addresses, IP addresses, UUIDs, hexadecimal ids and numbers. Status,
/// exit and error codes are kept, as is an error that is only a number of up to five digits. A
/// pattern is cut off after 400 bytes.
///
/// ```
/// let error = "HTTP 503 from 10.0.0.7 for ada@example.org after 3 tries";
/// assert_eq!(awa::error_pattern(error), "HTTP 503 from … for … after … tries");
/// ```
#[must_use]
pub fn error_pattern(error: &str) -> String {
    let cause = error_summary(error);
    let digits = cause.strip_prefix('-').unwrap_or(cause);
    if digits.len() <= BARE_CODE_MAX && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return cause.to_owned();
    }
    let (mut pattern, mut at) = (String::new(), 0);
    while let Some(first) = cause[at..].chars().next() {
        let (before, rest) = cause.split_at(at);
        if pattern.len() >= LEN_MAX {
            mask(&mut pattern);
            break;
        }
        if let Some(len) = email(rest).or_else(|| uuid(rest)).or_else(|| ip_address(before, rest)) {
            mask(&mut pattern);
            at += len;
            continue;
        }
        let word = prefix(rest, LEN_MAX, |c| c.is_ascii_alphanumeric());
        let token = if word.is_empty() { &rest[..first.len_utf8()] } else { word };
        at += token.len();
        if is_code(before, word, &cause[at..]) {
            pattern += token;
        } else if is_hex_id(word) {
            mask(&mut pattern);
        } else {
            // PostgreSQL cannot store NUL.
            for c in token.chars() {
                if c.is_ascii_digit() || c == '\0' { mask(&mut pattern) } else { pattern.push(c) }
            }
        }
    }
    pattern
}

/// The pattern that workers report to the doctor.
pub(crate) fn reported_pattern(error: &str) -> String {
    let pattern = error_pattern(error);
    // The summary of a child's traceback must still read as a quote, or a dashboard could not hide it.
    if before_quote(error).is_some() && before_quote(&pattern).is_none() {
        return format!("job … failed: {pattern}");
    }
    pattern
}

fn mask(pattern: &mut String) {
    if !pattern.ends_with(MARK) {
        pattern.push(MARK);
    }
}

/// The leading characters that `fit`, at most `max` of them.
fn prefix(text: &str, max: usize, fit: impl Fn(char) -> bool) -> &str {
    &text[..text.chars().take(max).take_while(|c| fit(*c)).map(char::len_utf8).sum()]
}

/// The length of the e-mail address at the start of `text`.
fn email(text: &str) -> Option<usize> {
    let local = prefix(text, 64, |c| c.is_alphanumeric() || "._%+-'".contains(c));
    let rest = text[local.len()..].strip_prefix('@')?;
    let domain = prefix(rest, 255, |c| c.is_alphanumeric() || ".-".contains(c));
    let domain = domain.trim_end_matches(['.', '-']);
    let is_address = local.starts_with(char::is_alphanumeric) && domain.contains('.');
    is_address.then_some(local.len() + 1 + domain.len())
}

/// The length of the UUID at the start of `text`.
fn uuid(text: &str) -> Option<usize> {
    let fits = |(at, byte): (usize, &u8)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    text.as_bytes().get(..36)?.iter().enumerate().all(fits).then_some(36)
}

/// The length of the IP address at the start of `text`. Paths such as `Cache::Add` are not addresses.
fn ip_address(before: &str, text: &str) -> Option<usize> {
    let v6 = prefix(text, 46, |c| c.is_ascii_hexdigit() || ":.".contains(c));
    let v6 = [v6, v6.trim_end_matches([':', '.'])].into_iter().find(|address| {
        address.contains(|c: char| c.is_ascii_digit()) && address.parse::<Ipv6Addr>().is_ok()
    });
    let v4 = prefix(text, 16, |c| c.is_ascii_digit() || c == '.').trim_end_matches('.');
    let len = v6.or_else(|| v4.parse::<Ipv4Addr>().is_ok().then_some(v4))?.len();
    let is_word = |c: char| c.is_ascii_alphanumeric();
    (!before.ends_with(is_word) && !text[len..].starts_with(is_word)).then_some(len)
}

fn is_hex_id(word: &str) -> bool {
    let digits = word.strip_prefix("0x").unwrap_or(word);
    digits.bytes().all(|byte| byte.is_ascii_hexdigit())
        && (digits.len() >= 16 || word.bytes().any(|byte| byte.is_ascii_digit()))
}

/// Whether `word` is a code, judging by the text around it.
fn is_code(before: &str, word: &str, after: &str) -> bool {
    if !word.starts_with(|c: char| c.is_ascii_digit()) {
        return false;
    }
    let label = label(before);
    if label.eq_ignore_ascii_case("sqlstate") {
        return word.len() == 5;
    }
    let is_whole =
        !after.strip_prefix(['.', ',']).is_some_and(|rest| rest.starts_with(char::is_numeric));
    if word.len() > 3 || !word.bytes().all(|byte| byte.is_ascii_digit()) || !is_whole {
        return false;
    }
    // A colon separates a code from what failed, as in `could not fetch the order: 404`.
    let is_value = is_among(&VALUE_WORDS, label) && before.trim_end().ends_with(label);
    if is_value || label.eq_ignore_ascii_case("id") || is_among(&UNITS, next_word(after)) {
        return false;
    }
    let phrase = after.trim_start_matches([' ', ':', '(', '-']);
    let is_reason = |reason: &&str| {
        phrase.get(..reason.len()).is_some_and(|it| it.eq_ignore_ascii_case(reason))
    };
    let is_status =
        word.parse::<u16>().is_ok_and(|code| STATUSES.iter().any(|it| it.contains(&code)));
    // As in `courier: 503` or `courier (503)`.
    let is_set_apart = [": ", "(", "["].iter().any(|opening| before.ends_with(opening));
    // As in `curl: (28) timed out`.
    let is_numbered = before.ends_with(": (") && after.starts_with(')');
    is_among(&CODE_WORDS, label)
        || is_numbered
        || is_status && (is_set_apart || stands_alone(before, after))
        || word.len() == 3 && REASONS.iter().any(is_reason)
}

/// Whether the number between these texts is a word of its own, as in `courier 503`, that neither counts nor names something.
fn stands_alone(before: &str, after: &str) -> bool {
    let is_whole_word = (before.is_empty() || before.ends_with(' '))
        && (after.is_empty() || after.starts_with([' ', '.', ',', ':', ';', ')', '!']));
    let next = next_word(after);
    // A plural or a verb, as in `500 parcels` or `parcel 404 is lost`.
    let is_inflected = next.ends_with('s') && !next.ends_with("ss");
    is_whole_word && !is_inflected && next != "missing"
}

fn is_among(words: &[&str], word: &str) -> bool {
    words.iter().any(|known| known.eq_ignore_ascii_case(word))
}

fn next_word(text: &str) -> &str {
    prefix(text.trim_start(), LEN_MAX, char::is_alphabetic)
}

/// The word that introduces whatever follows `text`, as in `status=`, `HTTP/1.1 ` or `exited with `.
fn label(text: &str) -> &str {
    let text = text.trim_end_matches([' ', ':', '=', '"', '\'', '(', '[']);
    let fillers = [" with", "/1.0", "/1.1", "/2", "/3"];
    let text = fillers.iter().find_map(|filler| text.strip_suffix(filler)).unwrap_or(text);
    &text[text.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len()..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_masked() {
        for (error, pattern) in [
            ("row 17: 3 of 4,000", "row …: … of …,…"),
            ("mailbox <o'neil+a.b@mail.example.org> is full", "mailbox <…> is full"),
            ("no user 'zoë@bücher.de'.", "no user '…'."),
            ("no abcdefab-cdef-4abc-adef-abcdefabcdef here", "no … here"),
            ("no user_550E8400-E29B-41D4-A716-446655440000", "no user_…"),
            ("connect to 192.168.10.7:5432.", "connect to …:…."),
            ("connect to [fe80::a:b]:443 or ::1: refused", "connect to […]:… or …: refused"),
            ("no user deadbeef99 at 0xdeadbeef", "no user … at …"),
            (&format!("job_7_{}", "ab".repeat(16)), "job_…_…"),
            ("Cache::Add failed in std::io", "Cache::Add failed in std::io"),
            ("timeout after 503 ms", "timeout after … ms"),
            ("error 123456, error: 1.5 s", "error …, error: ….… s"),
            ("timeout: 500 ms", "timeout: … ms"),
            ("timeout after 503", "timeout after …"),
            ("took 503 ms", "took … ms"),
            ("order 4711 not found", "order … not found"),
            ("order 404 not found", "order … not found"),
            ("user 123 missing", "user … missing"),
            ("parcel 404 missing", "parcel … missing"),
            ("parcel 404 is lost", "parcel … is lost"),
            ("no such user 503", "no such user …"),
            ("parcel id: 404", "parcel id: …"),
            ("lost 500 parcels", "lost … parcels"),
            ("returned 37 rows", "returned … rows"),
            ("no /parcels/404, #404 or 404-7", "no /parcels/…, #… or …-…"),
            ("a\0b", "a…b"),
            ("1234567", "…"),
        ] {
            assert_eq!(error_pattern(error), pattern);
        }
    }

    #[test]
    fn codes_are_kept() {
        for error in [
            "HTTP 503",
            "courier 503",
            "courier 404",
            "courier said 418.",
            "courier 403 access denied",
            "502 from the courier",
            "could not fetch the order: 404",
            "courier: 404",
            "courier: 503 for this order",
            "courier (503)",
            "courier [404]",
            "curl: (28) request failed",
            "HTTP Error 404: Not Found",
            "unexpected status=429.",
            r#"{"status_code": 502}"#,
            "404 Client Error",
            "upstream said 503 Service Unavailable",
            "the command exited with 137",
            "connection refused (os error 111)",
            "SQLSTATE[40P01]",
            "503",
            "-1",
            "40001",
        ] {
            assert_eq!(error_pattern(error), error);
        }
        assert_eq!(error_pattern("HTTP/1.1 500"), "HTTP/….… 500");
    }

    #[test]
    fn a_traceback_is_grouped_by_its_cause() {
        let error =
            "Traceback (most recent call last):\n  File \"a.py\", line 8\nKeyError: 'row 7'";
        assert_eq!(error_pattern(error), "KeyError: 'row …'");
    }

    #[test]
    fn a_pattern_is_short_whatever_the_error() {
        for piece in ["z", "é", "a.", "1", ":", "a@", "7 ", "\u{10ffff}"] {
            assert!(error_pattern(&piece.repeat(20_000)).len() <= 2 * LEN_MAX + 3, "{piece}");
        }
    }

    #[test]
    fn a_reported_pattern_still_shows_that_it_quotes_a_child() {
        for child in [
            "secret",
            "Traceback (most recent call last):\n  File \"a\"\nKeyError: secret",
            "no\n\nCaused by:\n    secret",
        ] {
            let pattern = reported_pattern(&format!("job 6 failed: {child}"));
            assert_eq!(before_quote(&pattern), Some("job … failed"), "{pattern}");
        }
    }
}
