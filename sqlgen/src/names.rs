//! Renders names and text in SQL, for statements and for migrations.

/// `name` as a quoted identifier.
#[must_use]
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// `text` as a string literal that is valid with any value of `standard_conforming_strings`.
#[must_use]
pub fn quoted_literal(text: &str) -> String {
    let doubled = text.replace('\'', "''");
    if doubled.contains('\\') {
        format!("E'{}'", doubled.replace('\\', "\\\\"))
    } else {
        format!("'{doubled}'")
    }
}

/// A dollar quote that ends in `tag` and does not occur in `text`, which therefore cannot close it.
#[must_use]
pub fn dollar_quote(tag: &str, text: &str) -> String {
    let mut quote = format!("${tag}$");
    while text.contains(&quote) {
        quote.insert(1, 'q');
    }
    quote
}

/// The channel that notifies workers of new jobs. Its name has a fixed length, because a schema's
/// name may be longer than PostgreSQL allows for a channel.
#[must_use]
pub fn channel(schema: &str) -> String {
    // FNV-1a, 64 bits: if two installations share a channel by chance, their workers wake needlessly.
    let hash = schema.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |h, b| {
        (h ^ u64::from(b)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    format!("awa_{hash:016x}")
}
