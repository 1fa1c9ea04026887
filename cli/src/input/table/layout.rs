//! Finds the delimiter and the header in the beginning of an input. Where two readings are likely, it chooses neither.

use super::TableFlaw;
use super::rows::{Lines, Row, Rows};
use crate::input::InputError;
use crate::options::format::FormatOptions;

const DELIMITERS: [u8; 4] = *b",;\t|";
/// The most lines of a title, not counting empty ones.
const TITLES_MAX: usize = 10;
const SAMPLED_ROWS: usize = 100;

#[derive(Clone, Copy)]
pub(in crate::input) struct Layout {
    pub(super) delimiter: u8,
    /// The header's line, or an empty line before it.
    pub(in crate::input) line: usize,
    /// The first byte of that line.
    pub(in crate::input) offset: usize,
    /// Whether lines above the header were taken for a title.
    pub(in crate::input) has_title: bool,
}

/// The input as one delimiter splits it, if that gives several columns.
struct Reading {
    delimiter: u8,
    rows: Vec<Row>,
    /// Whether a malformed row follows them.
    is_flawed: bool,
    /// The number of rows above the header.
    titles: usize,
}

/// Whether the input has several columns and a row below its header.
pub(in crate::input) fn is_table(head: &[u8]) -> bool {
    let (_, _, readings) = readings(head, &FormatOptions::default());
    readings.iter().any(|reading| reading.is_flawed || !reading.body().is_empty())
}

impl Layout {
    pub(in crate::input) fn find(head: &[u8], options: &FormatOptions) -> Result<Self, InputError> {
        let (given, first, readings) = readings(head, options);
        let is_guessed = options.header_line.is_none() && options.has_header();
        if is_guessed && head.split(|byte| *byte == b'\n').nth(1).is_some_and(is_rule) {
            return Err(TableFlaw::Decoration.at(2));
        }
        let (delimiter, line, has_title) = match readings.as_slice() {
            [] => {
                let delimiter = given.or_else(|| trailing_delimiter(head, first)).unwrap_or(b',');
                if is_guessed {
                    check_one_column(&sample(head, delimiter, first).0)?;
                }
                (delimiter, first, false)
            }
            [one, other, ..] if one.rank() == other.rank() => {
                let both = [one.delimiter, other.delimiter].map(char::from);
                return Err(TableFlaw::TwoDelimiters(both).at(one.header().line));
            }
            [best, ..] if is_guessed && best.may_be_one_column(head, given) => {
                let header_line = best.header().line;
                let delimiter = best.delimiter.into();
                let flaw = TableFlaw::TitleOrOneColumn { header_line, delimiter };
                return Err(flaw.at(best.rows[0].line));
            }
            [best, ..] if is_guessed && best.may_lack_names() => {
                let title_line = best.rows[0].line;
                let header_line = best.header().line;
                return Err(TableFlaw::TitleOrOneName { title_line, header_line }.at(title_line));
            }
            [best, ..] if is_guessed && best.is_doubtful() => {
                return Err(TableFlaw::TitleOrHeader.at(best.rows[0].line));
            }
            [best, ..] => (best.delimiter, best.header().line, best.titles > 0),
        };
        if is_guessed {
            check_header(&sample(head, delimiter, line).0)?;
        }
        let offset = offset_of(head, line).ok_or_else(|| TableFlaw::NoSuchLine.at(line))?;
        Ok(Self { delimiter, line, offset, has_title })
    }
}

/// The delimiter if it is stated, the first line that may be the header, and the readings with the best one first.
fn readings(head: &[u8], options: &FormatOptions) -> (Option<u8>, usize, Vec<Reading>) {
    // Excel's way to state the delimiter.
    let (stated, first) = match head.strip_prefix(b"sep=") {
        Some([byte, b'\r' | b'\n', ..]) => (Some(*byte), 2),
        Some(_) | None => (None, 1),
    };
    let (first, titles_max) = options
        .header_line
        .map_or((first, if options.has_header() { TITLES_MAX } else { 0 }), |line| {
            (line.into(), 0)
        });
    let given = options.delimiter.or(stated).or((options.columns.len() == 1).then_some(b','));
    let read = |&delimiter: &u8| {
        let (rows, is_flawed) = sample(head, delimiter, first);
        let is_header = |at: &usize| match options.header_line {
            Some(_) => rows[*at].width() > 1,
            None if !options.has_header() => rows[*at].cells.len() > 1,
            None => !is_title(&rows[*at], rows.get(at + 1)),
        };
        let titles = (0..rows.len().min(titles_max + 1)).find(is_header)?;
        Some(Reading { delimiter, rows, is_flawed, titles })
    };
    let delimiters = given.as_ref().map_or(&DELIMITERS[..], std::slice::from_ref);
    let mut readings: Vec<_> = delimiters.iter().filter_map(read).collect();
    readings.sort_by_key(Reading::rank);
    (given, first, readings)
}

/// The delimiter after a header's only name, as in `name;;`.
fn trailing_delimiter(head: &[u8], line: usize) -> Option<u8> {
    DELIMITERS.into_iter().find(|delimiter| {
        let (rows, _) = sample(head, *delimiter, line);
        rows.first().is_some_and(|header| header.cells.len() > 1)
    })
}

/// The rows from a line on, and whether an error has ended them. If that matters, the real reading reports it.
fn sample(head: &[u8], delimiter: u8, line: usize) -> (Vec<Row>, bool) {
    let text = String::from_utf8_lossy(&head[offset_of(head, line).unwrap_or(head.len())..]);
    let text = text.trim_start_matches('\u{feff}');
    let (mut rows, mut sample) = (Rows::new(text.as_bytes(), delimiter, line), Vec::new());
    while sample.len() < SAMPLED_ROWS {
        match rows.advance() {
            Ok(Some(row)) => sample.push(row.clone()),
            Ok(None) => break,
            Err(_) => return (sample, true),
        }
    }
    (sample, false)
}

/// Where a line begins.
fn offset_of(head: &[u8], line: usize) -> Option<usize> {
    if line == 1 {
        return Some(0);
    }
    let mut lines = Lines::at(1);
    let end = head.iter().position(|byte| lines.pass(&[*byte]) == line)?;
    Some(end + if head[end..].starts_with(b"\r\n") { 2 } else { 1 })
}

/// Whether a line underlines a header.
fn is_rule(line: &[u8]) -> bool {
    line.windows(3).any(|bytes| bytes == b"---")
        && line.iter().all(|byte| b"-+|: \r".contains(byte))
}

/// A title has only its first cell, or is a phrase with commas above a wider row.
fn is_title(row: &Row, next: Option<&Row>) -> bool {
    let is_wider = |next: &Row| next.width() > row.width() && !next.is_padded();
    row.width() == 1 || row.is_padded() && next.is_some_and(is_wider)
}

/// A cell such as `ORD-1001` is an id, and no name, if the cells below it differ only in their digits.
fn check_header(rows: &[Row]) -> Result<(), InputError> {
    let [header, below @ ..] = rows else { return Ok(()) };
    let letters = |cell: &str| cell.replace(|c: char| c.is_ascii_digit(), "");
    let is_id = |&(at, cell): &(usize, &str)| {
        let is_alike = |row: &Row| {
            row.cells
                .get(at)
                .is_some_and(|other| has_digit(other) && letters(other) == letters(cell))
        };
        has_digit(cell) && !below.is_empty() && below.iter().take(10).all(is_alike)
    };
    header.cells.iter().enumerate().find(is_id).map_or(Ok(()), |(_, cell)| {
        Err(TableFlaw::NoHeader(cell.trim().to_owned()).at(header.line))
    })
}

fn has_digit(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit())
}

/// With one column, a title has the shape of a header. A phrase above a word, or a line that stands apart, may be either.
fn check_one_column(rows: &[Row]) -> Result<(), InputError> {
    let [first, second, third, ..] = rows else { return Ok(()) };
    let stands_apart = second.line - first.line > third.line - second.line;
    let is_phrase = first.cells[0].trim().contains(' ');
    let has_ids = has_digit(&second.cells[0]) && has_digit(&third.cells[0]);
    if (stands_apart || is_phrase && !has_ids) && !super::is_value(second.cells[0].trim()) {
        return Err(TableFlaw::TitleOrHeader.at(first.line));
    }
    Ok(())
}

impl Reading {
    fn header(&self) -> &Row {
        &self.rows[self.titles]
    }

    fn body(&self) -> &[Row] {
        &self.rows[self.titles + 1..]
    }

    fn fitting_rows(&self) -> usize {
        self.body().iter().filter(|row| row.fits(self.header().width())).count()
    }

    /// Lowest for the best reading. The earlier header wins, so that a flawed row is reported and not taken for the header.
    fn rank(&self) -> (bool, usize, std::cmp::Reverse<usize>) {
        let fitting = self.fitting_rows();
        (fitting == 0, self.header().line, std::cmp::Reverse(fitting))
    }

    /// Whether the header may be part of a title, or the title may be the header.
    fn is_doubtful(&self) -> bool {
        let (header, has_title) = (self.header(), self.titles > 0);
        let is_phrase = header.is_padded()
            && (has_title || self.body().first().is_some_and(|next| !next.is_padded()));
        let is_label = header.cells[0].ends_with(':');
        is_phrase
            || is_label
            || self.stands_apart()
            || has_title && self.fitting_rows() == 0 && !self.is_flawed
    }

    /// Whether the title may be the header of one column whose values contain this delimiter.
    fn may_be_one_column(&self, head: &[u8], given: Option<u8>) -> bool {
        if self.titles == 0 || given.is_some() || self.has_clear_title() {
            return false;
        }
        // Programs quote commas in values, so only a list that is typed by hand has bare ones.
        if self.delimiter == b',' {
            let is_header = self.has_plain_header() || self.header().quoted.contains(&true);
            let has_title = self.begins_with_phrase() && is_header;
            return !has_title && !self.has_column_of_values();
        }
        let (rows, _) = sample(head, b',', self.rows[0].line);
        rows.len() >= self.rows.len() && rows.iter().all(|row| row.cells.len() == 1)
    }

    /// Whether the title may be a header that names only its first column. Spreadsheets save both as `Customer name,,`.
    fn may_lack_names(&self) -> bool {
        let titles = &self.rows[..self.titles];
        let has_empty_cells = titles.iter().any(|row| row.width() == 1 && row.cells.len() > 1);
        let has_gap = titles.last().is_some_and(|last| self.header().line > last.line + 1);
        has_empty_cells && !has_gap && !self.has_plain_header()
    }

    /// Whether the first line has empty cells, stands apart, or is a phrase above a header that differs from its rows.
    fn has_clear_title(&self) -> bool {
        let first = &self.rows[0];
        let stands_apart = self.titles == 1 && self.header().line > first.line + 1;
        first.cells.len() > 1
            || stands_apart
            || self.begins_with_phrase() && self.has_column_of_values()
    }

    fn begins_with_phrase(&self) -> bool {
        self.rows[0].cells[0].trim().contains(' ')
    }

    /// Whether the header is so unlike the rows below it that it cannot be one of them.
    fn has_plain_header(&self) -> bool {
        let is_lowercase = !self.header().cells.as_slice().contains(char::is_uppercase);
        let is_capitalised = |cell: &str| cell.starts_with(char::is_uppercase);
        match self.body() {
            [] => false,
            [_] => is_lowercase && self.has_column_of(super::is_value),
            _ => self.has_column_of_values() || is_lowercase && self.has_column_of(is_capitalised),
        }
    }

    /// Whether a word in the header has only numbers, dates, ids or addresses below it, in several rows.
    fn has_column_of_values(&self) -> bool {
        self.body().len() > 1 && self.has_column_of(super::is_value)
    }

    /// Whether the first cells of a column all have a form that its name lacks.
    fn has_column_of(&self, has_form: fn(&str) -> bool) -> bool {
        let fits = |cell: &str| has_form(cell.trim());
        self.header().cells.iter().enumerate().any(|(at, name)| {
            let mut below = self.body().iter().take(10);
            let is_unlike = !name.trim().is_empty() && !fits(name);
            is_unlike && below.all(|row| row.cells.get(at).is_some_and(fits))
        })
    }

    /// Whether a gap sets the header off from a row of words, which may be the real header.
    fn stands_apart(&self) -> bool {
        let [second, third, ..] = self.body() else { return false };
        second.line - self.header().line > third.line - second.line
            && !second.cells.iter().any(|cell| super::is_value(cell.trim()))
    }
}
