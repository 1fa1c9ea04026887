//! Results and signals, whose limit applies to the stored value and not to the way a program has written it.

use awa::engine::json;

/// The most text that holds one value. The largest value fits with indentation and with every character escaped.
pub(crate) const VALUE_TEXT_BYTES_MAX: usize = 1 << 20;

/// Removes whitespace and optional escapes. Invalid JSON stays as it is, so that its error has the right position.
pub(crate) fn compacted(text: &str) -> String {
    let text = text.trim_ascii_end();
    json::check(text).ok().and_then(|_| rewritten(text)).unwrap_or_else(|| text.to_owned())
}

/// `serde_json::Value` would round numbers, so only the strings are parsed.
fn rewritten(mut rest: &str) -> Option<String> {
    let mut compact = String::new();
    loop {
        let (between, from_quote) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        compact.extend(between.split_ascii_whitespace());
        let mut strings = serde_json::Deserializer::from_str(from_quote).into_iter::<String>();
        let Some(string) = strings.next() else { return Some(compact) };
        compact += &serde_json::to_string(&string.ok()?).ok()?;
        rest = &from_quote[strings.byte_offset()..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_way_of_writing_changes() {
        for (text, expected) in [
            (r#""\u044f\ud83d\ude00\/\u0041""#, r#""я😀/A""#),
            (
                r#"{ "a b" : [ 1.10 , "\" \\" , "\u000a\u001f" ] }"#,
                r#"{"a b":[1.10,"\" \\","\n\u001f"]}"#,
            ),
            ("\r\n 12345678901234567890123.5\r\n", "12345678901234567890123.5"),
            ("[1 2]", "[1 2]"),
            (r#"[ "\ud800" ]"#, r#"[ "\ud800" ]"#),
        ] {
            assert_eq!(compacted(text), expected);
        }
    }
}
