//! Shortens input that a message repeats.

/// The most characters of a value that a message quotes.
const VALUE_CHARS_MAX: usize = 60;
/// The most values of a list that a message quotes.
const VALUES_MAX: usize = 20;
/// The most characters that a message takes from a text which may itself quote input.
const TEXT_CHARS_MAX: usize = 300;

/// The beginning of a value, in quotes.
pub(crate) fn quoted(value: &str) -> String {
    let (start, mark) = cut(value, VALUE_CHARS_MAX);
    format!("{start:?}{mark}")
}

/// The first values of a list, each in quotes.
pub(crate) fn listed(values: &[impl AsRef<str>]) -> String {
    let mut shown: Vec<_> = values.iter().take(VALUES_MAX).map(|it| quoted(it.as_ref())).collect();
    if values.len() > VALUES_MAX {
        shown.push("...".to_owned());
    }
    format!("[{}]", shown.join(", "))
}

/// The beginning of a text, such as a parser's error.
pub(crate) fn shortened(text: &str) -> String {
    let (start, mark) = cut(text, TEXT_CHARS_MAX);
    format!("{start}{mark}")
}

fn cut(text: &str, chars: usize) -> (&str, &'static str) {
    text.char_indices().nth(chars).map_or((text, ""), |(end, _)| (&text[..end], "..."))
}
