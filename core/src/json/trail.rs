//! Locates a flaw in a text: path, line and column.

use alloc::format;
use alloc::string::String;

/// Characters of one key that an error's path shows.
const KEY_CHARS_SHOWN: usize = 64;
/// Levels that it shows. The line and column locate what is deeper.
const LEVELS_SHOWN: usize = 12;

/// The position of the scan in one open container.
pub(super) struct Level {
    /// Bytes of the key's source, quotes included; `None` in an array.
    pub(super) key: Option<(usize, usize)>,
    /// The number of items or members before this one.
    pub(super) index: usize,
    /// Inside a member or an item, rather than between two.
    pub(super) inside: bool,
}

/// The JSON path of `levels` in `text`, as `$.items[3].name`.
pub(super) fn path(levels: &[Level], text: &[u8]) -> String {
    let mut path = String::from("$");
    let mut levels = levels.iter().filter(|level| level.inside);
    for level in levels.by_ref().take(LEVELS_SHOWN) {
        match level.key {
            Some((start, end)) => push_key(&mut path, &text[start + 1..end - 1]),
            None => path.push_str(&format!("[{}]", level.index)),
        }
    }
    if levels.next().is_some() {
        path.push('…');
    }
    path
}

/// The position after `before`: line and column in characters, both from 1.
pub(super) fn line_and_column(before: &[u8]) -> (usize, usize) {
    let line_start = before.iter().rposition(|&b| b == b'\n').map_or(0, |at| at + 1);
    let line = 1 + before.iter().filter(|&&b| b == b'\n').count();
    (line, 1 + before[line_start..].iter().filter(|&&b| b & 0xC0 != 0x80).count())
}

/// Appends a key as `.name`, or as it stands in the source if it is no plain name: `["odd key"]`.
fn push_key(path: &mut String, source: &[u8]) {
    let plain = |b: &u8| b.is_ascii_alphanumeric() || *b == b'_';
    let text = String::from_utf8_lossy(&source[..source.len().min(4 * KEY_CHARS_SHOWN + 3)]);
    let shown: String = text.chars().take(KEY_CHARS_SHOWN).collect();
    let cut = if shown.len() < source.len() { "…" } else { "" };
    let starts_as_name = source.first().is_some_and(|b| !b.is_ascii_digit());
    if starts_as_name && cut.is_empty() && source.iter().all(plain) {
        path.push('.');
        path.push_str(&shown);
    } else {
        path.push_str(&format!("[\"{shown}{cut}\"]"));
    }
}
