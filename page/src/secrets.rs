//! Hides the random parts of handles and signal tokens, which jobs may carry in args, values and errors.

use std::ops::Range;

/// Hexadecimal digits in the random part.
const DIGITS: usize = 32;

/// The positions of the random parts in a text, in ascending order.
pub(crate) fn secrets(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices('_').filter_map(|(at, _)| {
        let secret = at + 1..at + 1 + DIGITS;
        let is_random = text.as_bytes().get(secret.clone())?.iter().all(u8::is_ascii_hexdigit);
        let kind = text[..at].trim_end_matches(|c: char| c.is_ascii_digit());
        let has_prefix = ["job_", "batch_", "signal_"].iter().any(|name| kind.ends_with(name));
        (is_random && has_prefix && kind.len() < at).then_some(secret)
    })
}

/// The text with an ellipsis in place of each random part.
pub(crate) fn redacted(text: String) -> String {
    let (mut kept, mut from) = (String::new(), 0);
    for secret in secrets(&text) {
        kept += &text[from..secret.start];
        kept.push('…');
        from = secret.end;
    }
    if from == 0 { text } else { kept + &text[from..] }
}

#[cfg(test)]
mod tests {
    use crate::words::{indented, shown, start_of};

    #[test]
    fn no_part_of_a_secret_is_shown() {
        let secret = "9f86d081884c4d659a2feaa0c55ad015";
        let text = format!("é /pay?t=signal_7_{secret}&job_12_{secret}");
        assert_eq!(shown(&text), "é /pay?t=signal_7_…&job_12_…");
        assert_eq!(indented(&format!("\"batch_1_{secret}\"")), "\"batch_1_…\"");
        for len in 0..=text.len() {
            assert!(!shown(start_of(&text, len)).contains('9'), "{len}");
        }
        for other in [format!("user_7_{secret}"), format!("job__{secret}"), "job_7_2026".into()] {
            assert_eq!(shown(&other), other);
        }
    }
}
