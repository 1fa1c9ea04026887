//! Draws text for a person: the ring, counts and a timeline, on a terminal or in a pipe.
//!
//! All functions return text without a closing line feed. Widths are counted in a terminal's columns.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::time::Duration;

use awa_core::is_control;
pub(crate) use awa_core::thousands;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

mod counts;
mod ring;
pub(crate) mod table;

pub(crate) use counts::counts;
pub(crate) use ring::ring;

/// Maximum width of a line, unless one word or number alone is longer.
pub(crate) const COLUMNS: usize = 80;

/// The style in which text may be drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Style {
    /// With escape sequences for colour.
    pub(crate) colour: bool,
    /// With characters beyond ASCII.
    pub(crate) unicode: bool,
}

/// Colours and weights of text.
#[derive(Clone, Copy)]
enum Paint {
    Bold,
    Dim,
    Red,
    Green,
    Yellow,
}

impl Style {
    /// The style for standard output as this process finds it.
    pub(crate) fn of_stdout() -> Self {
        Self::of(io::stdout().is_terminal(), |name| std::env::var_os(name))
    }

    /// The style for standard error.
    pub(crate) fn of_stderr() -> Self {
        Self::of(io::stderr().is_terminal(), |name| std::env::var_os(name))
    }

    /// Colour on a terminal only, unless `NO_COLOR` is set to anything or `TERM` says that the
    /// terminal has none. Characters beyond ASCII unless the locale names another encoding; without
    /// a locale, as in most containers, readers of the output still read UTF-8.
    pub(crate) fn of(terminal: bool, variable: impl Fn(&str) -> Option<OsString>) -> Self {
        let set = |name| variable(name).filter(|value| !value.is_empty());
        let dumb = set("TERM").is_some_and(|term| term == "dumb");
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(set);
        let unicode = locale.is_none_or(|locale| {
            let locale = locale.to_string_lossy().to_ascii_lowercase();
            locale.contains("utf-8") || locale.contains("utf8")
        });
        Self { colour: terminal && !dumb && set("NO_COLOR").is_none(), unicode }
    }

    fn paint(self, paint: Paint, text: &str) -> String {
        if !self.colour || text.trim().is_empty() {
            return text.to_owned();
        }
        let code = match paint {
            Paint::Bold => 1,
            Paint::Dim => 2,
            Paint::Red => 31,
            Paint::Green => 32,
            Paint::Yellow => 33,
        };
        format!("\u{1b}[{code}m{text}\u{1b}[0m")
    }
}

/// One event of a timeline: `[  1.234s] sentence`. Long sentences are broken between words, and
/// further lines are indented under the first word; so are lines after a line feed in the sentence.
pub(crate) fn moment(elapsed: Duration, sentence: &str, style: Style) -> String {
    let (s, ms) = (elapsed.as_secs(), elapsed.subsec_millis());
    let stamp = format!("[{s:>3}.{ms:03}s]");
    let indent = stamp.width() + 1;
    let lines: Vec<String> =
        sentence.lines().flat_map(|line| wrapped(line, COLUMNS - indent)).collect();
    let joined = lines.join(&format!("\n{}", " ".repeat(indent)));
    format!("{} {joined}", style.paint(Paint::Dim, &stamp)).trim_end().to_owned()
}

/// A title above a paragraph.
pub(crate) fn heading(title: &str, text: &str, style: Style) -> String {
    format!("{}\n{}", style.paint(Paint::Bold, title), paragraph(text))
}

/// `text` wrapped to the width of a terminal.
pub(crate) fn paragraph(text: &str) -> String {
    wrapped(text, COLUMNS).join("\n")
}

/// `text` in lines of at most `columns` columns, broken between words.
pub(crate) fn wrapped(text: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace() {
        let taken = line.width();
        if taken > 0 && taken + 1 + word.width() > columns {
            lines.push(std::mem::take(&mut line));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines
}

/// Whether a terminal would obey `c` instead of showing it: control characters, and marks that turn
/// the direction of the text around them, which can make a line read as something else.
pub(crate) fn is_unsafe(c: char) -> bool {
    let turns = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    is_control(c) || turns
}

/// A name that others chose, safe to print and at most `columns` wide: characters that a terminal
/// would obey are escaped, and a long name is cut with a mark.
pub(crate) fn shown(name: &str, columns: usize, style: Style) -> String {
    let printable = |c: char| !is_unsafe(c) && (style.unicode || c.is_ascii());
    let mut text = String::new();
    for c in name.chars() {
        if printable(c) {
            text.push(c);
        } else {
            text.extend(c.escape_default());
        }
    }
    if text.width() <= columns {
        return text;
    }
    let mark = if style.unicode { "…" } else { "..." };
    let mut taken = mark.width();
    let fits = |c: &char| {
        taken += c.width().unwrap_or(0);
        taken <= columns
    };
    text.chars().take_while(fits).chain(mark.chars()).collect()
}

/// `text` with spaces after it up to this width. `format!` would count characters.
pub(crate) fn padded(text: &str, columns: usize) -> String {
    format!("{text}{}", " ".repeat(columns.saturating_sub(text.width())))
}

/// A whole name, safe to print, that does not look like another name: invisible characters are
/// escaped, and a name that begins or ends with a space is quoted.
pub(crate) fn name(name: &str, style: Style) -> String {
    let mut text = String::new();
    for c in shown(name, usize::MAX, style).chars() {
        let is_invisible = matches!(c, '\u{ad}' | '\u{200b}' | '\u{2060}' | '\u{feff}');
        if is_invisible || c.is_whitespace() {
            text.extend(c.escape_default())
        } else {
            text.push(c)
        }
    }
    if text.trim() == text { text } else { format!("\"{text}\"") }
}

/// Text of several lines, such as an error that repeats what others wrote, safe to print: all
/// characters that a terminal would obey, except line feeds, are escaped.
pub(crate) fn shown_lines(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if c == '\n' || !is_unsafe(c) { safe.push(c) } else { safe.extend(c.escape_default()) }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) const PLAIN: Style = Style { colour: false, unicode: true };
    pub(super) const ASCII: Style = Style { colour: false, unicode: false };
    pub(super) const COLOUR: Style = Style { colour: true, unicode: true };

    fn style(terminal: bool, variables: &[(&str, &str)]) -> Style {
        Style::of(terminal, |name| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.into())
        })
    }

    #[test]
    fn colour_is_for_terminals_that_want_it() {
        assert!(style(true, &[]).colour);
        assert!(style(true, &[("NO_COLOR", ""), ("TERM", "xterm")]).colour);
        assert!(!style(false, &[]).colour);
        assert!(!style(true, &[("NO_COLOR", "1")]).colour);
        assert!(!style(true, &[("TERM", "dumb")]).colour);
    }

    #[test]
    fn the_first_locale_that_is_set_decides_on_unicode() {
        assert!(style(true, &[]).unicode);
        assert!(style(false, &[("LANG", "de_DE.UTF-8")]).unicode);
        assert!(style(false, &[("LC_ALL", "C.utf8"), ("LANG", "C")]).unicode);
        assert!(
            style(false, &[("LC_ALL", ""), ("LC_CTYPE", "en_GB.UTF-8"), ("LANG", "C")]).unicode
        );
        assert!(!style(false, &[("LANG", "C")]).unicode);
        assert!(!style(true, &[("LC_ALL", "POSIX"), ("LANG", "en_GB.UTF-8")]).unicode);
        assert!(!style(true, &[("LANG", "de_DE.ISO-8859-1")]).unicode);
    }

    #[test]
    fn a_moment_has_its_time_and_indents_what_follows() {
        let at = |ms, sentence| moment(Duration::from_millis(ms), sentence, PLAIN);
        assert_eq!(at(1_234, "The server is up."), "[  1.234s] The server is up.");
        assert_eq!(at(0, ""), "[  0.000s]");
        assert_eq!(at(1_234_567, "Late."), "[1234.567s] Late.");
        let long = "Pruned slot 3: 48 failures inside the floor were carried to slot 4, \
                    1,204 successes and 12 failures past the floor were counted and dropped.\n\
                    Nothing was lost.";
        let expected = "\
[ 61.500s] Pruned slot 3: 48 failures inside the floor were carried to slot 4,
           1,204 successes and 12 failures past the floor were counted and
           dropped.
           Nothing was lost.";
        assert_eq!(at(61_500, long), expected);
        let word = "x".repeat(100);
        assert_eq!(
            at(0, &format!("a {word} b")),
            format!("[  0.000s] a\n{0}{word}\n{0}b", " ".repeat(11))
        );
        let painted = moment(Duration::from_millis(7), "Up.", COLOUR);
        assert_eq!(painted, "\u{1b}[2m[  0.007s]\u{1b}[0m Up.");
    }

    #[test]
    fn wide_and_combining_characters_count_by_their_width() {
        let rows = [["東京", "1"], ["e\u{301}", "2"]].map(|row| row.map(str::to_owned));
        assert_eq!(table::render(["q", "n"], &rows), "q     n\n東京  1\ne\u{301}     2");
        assert_eq!(shown("東京都庁", 6, PLAIN), "東京…");
        assert_eq!(wrapped("東京 都庁", 8), ["東京", "都庁"]);
    }

    #[test]
    fn numbers_are_grouped() {
        let table = [(0_i64, "0"), (999, "999"), (1_000, "1,000"), (-123_456, "-123,456")];
        for (n, text) in table {
            assert_eq!(thousands(n), text);
        }
        assert_eq!(thousands(i64::MIN), "-9,223,372,036,854,775,808");
    }

    #[test]
    fn a_name_cannot_drive_the_terminal() {
        assert_eq!(shown("mail", 20, PLAIN), "mail");
        assert_eq!(shown("a\u{1b}[2Jb\n", 20, PLAIN), "a\\u{1b}[2Jb\\n");
        assert_eq!(shown("a\u{9b}2J\u{2028}b", 20, PLAIN), "a\\u{9b}2J\\u{2028}b");
        assert_eq!(shown_lines("it's \u{1b}c\r\nbad"), "it's \\u{1b}c\\r\nbad");
        assert_eq!(shown("Grüße", 20, ASCII), "Gr\\u{fc}\\u{df}e");
        assert_eq!(shown("a very long queue name", 10, PLAIN), "a very lo…");
        assert_eq!(shown("a very long queue name", 10, ASCII), "a very ...");
    }
}
