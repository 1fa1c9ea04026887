//! Splits CSV into rows. The `csv` crate accepts any quoting and counts only line feeds, so the bytes of each row are kept to
//! check its quotes and to find its line.

use std::io::{self, Read};

use csv::{ReaderBuilder, StringRecord};
use encoding_rs::UTF_8;

use super::TableFlaw;
use crate::input::encoding::Malformed;
use crate::input::split::Position;
use crate::input::{Flaw, InputError, ROW_BYTES_MAX};

/// The most cells of a row: the columns of a worksheet in Excel.
pub(super) const CELLS_MAX: usize = 16_384;

/// A row with at least one cell that is not blank.
#[derive(Clone, Default)]
pub(super) struct Row {
    /// The line on which it begins.
    pub(super) line: usize,
    pub(super) cells: StringRecord,
    /// Whether each cell is in quotes.
    pub(super) quoted: Vec<bool>,
}

impl Row {
    /// The number of cells, without the blank ones at the end.
    pub(super) fn width(&self) -> usize {
        self.cells.len() - self.cells.iter().rev().take_while(|cell| cell.trim().is_empty()).count()
    }

    /// Whether it has a cell for each of so many columns, and no value beyond them.
    pub(super) fn fits(&self, columns: usize) -> bool {
        (self.width()..=self.cells.len()).contains(&columns)
    }

    /// Whether a space follows each delimiter, except before quotes.
    pub(super) fn is_padded(&self) -> bool {
        let later = self.cells.iter().zip(&self.quoted).take(self.width()).skip(1);
        let mut unquoted = later.filter(|(_, is_quoted)| !**is_quoted).peekable();
        unquoted.peek().is_some() && unquoted.all(|(cell, _)| cell.starts_with(' '))
    }
}

pub(super) struct Rows<R> {
    csv: csv::Reader<Kept<R>>,
    lines: Lines,
    row: Row,
    delimiter: u8,
}

impl<R: Read> Rows<R> {
    /// Reads from the beginning of the line with this number.
    pub(super) fn new(source: R, delimiter: u8, line: usize) -> Self {
        let source = Kept { source, bytes: Vec::new(), used: 0 };
        let mut builder = ReaderBuilder::new();
        let csv =
            builder.has_headers(false).flexible(true).delimiter(delimiter).from_reader(source);
        Self { csv, lines: Lines::at(line), row: Row::default(), delimiter }
    }

    /// Returns the next row that is not empty, or `None` at the end of the input.
    pub(super) fn advance(&mut self) -> Result<Option<&Row>, InputError> {
        loop {
            let start = self.csv.position().byte();
            let read = self.csv.read_record(&mut self.row.cells);
            let length = (self.csv.position().byte() - start) as usize;
            let raw = self.csv.get_mut().next(length);
            // Empty lines, and the rest of a CRLF, count as part of the next row.
            let (before, raw) =
                raw.split_at(raw.iter().take_while(|byte| is_line_end(byte)).count());
            self.row.line = self.lines.pass(before);
            let (line, last_line) = (self.row.line, self.lines.pass(raw));
            match read.map_err(csv::Error::into_kind) {
                Ok(false) => return Ok(None),
                Ok(true) => {}
                Err(csv::ErrorKind::Io(_)) if length > ROW_BYTES_MAX => {
                    return Err(TableFlaw::TooLong.at(line));
                }
                Err(csv::ErrorKind::Io(error)) => {
                    let column = raw.iter().rev().take_while(|byte| !is_line_end(byte)).count();
                    let start = Position { line: last_line, ..Position::START };
                    return Err(start.after(&raw[raw.len() - column..]).unreadable(error));
                }
                // Rows may have any length, so only an error of UTF-8 is left.
                Err(_) => {
                    return Err(
                        Position { line, column: 1 }.fails(Flaw::Malformed(Malformed(UTF_8)))
                    );
                }
            }
            if length > ROW_BYTES_MAX {
                return Err(TableFlaw::TooLong.at(line));
            }
            if self.row.cells.len() > CELLS_MAX {
                return Err(TableFlaw::TooManyCells.at(line));
            }
            check_quotes(raw, self.delimiter, &mut self.row).map_err(|flaw| flaw.at(line))?;
            if self.row.width() > 0 {
                return Ok(Some(&self.row));
            }
        }
    }
}

const fn is_line_end(byte: &u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

/// Notes which cells are quoted, and rejects quotes that readers would interpret differently.
fn check_quotes(mut raw: &[u8], delimiter: u8, row: &mut Row) -> Result<(), TableFlaw> {
    row.quoted.clear();
    for cell in &row.cells {
        let inside = raw.strip_prefix(b"\"");
        row.quoted.push(inside.is_some());
        let rest = match inside {
            Some(inside) => after_closing_quote(inside).ok_or(TableFlaw::UnclosedQuote)?,
            None if cell.trim_start_matches(' ').starts_with('"') => {
                return Err(TableFlaw::SpaceBeforeQuote);
            }
            None => &raw[cell.len()..],
        };
        raw = match rest {
            [] => rest,
            [next, rest @ ..] if *next == delimiter || is_line_end(next) => rest,
            _ => return Err(TableFlaw::TextAfterQuote),
        };
    }
    Ok(())
}

fn after_closing_quote(mut inside: &[u8]) -> Option<&[u8]> {
    loop {
        let rest = &inside[inside.iter().position(|byte| *byte == b'"')? + 1..];
        let Some(after_pair) = rest.strip_prefix(b"\"") else { return Some(rest) };
        inside = after_pair;
    }
}

/// Counts lines that end with LF, CRLF or CR.
pub(super) struct Lines {
    line: usize,
    is_after_cr: bool,
}

impl Lines {
    pub(super) const fn at(line: usize) -> Self {
        Self { line, is_after_cr: false }
    }

    /// Returns the line that `bytes` lead to.
    pub(super) fn pass(&mut self, bytes: &[u8]) -> usize {
        for &byte in bytes {
            self.line += usize::from(byte == b'\r' || byte == b'\n' && !self.is_after_cr);
            self.is_after_cr = byte == b'\r';
        }
        self.line
    }
}

/// Keeps what was read since the last row ended, and fails once that is too long for a job.
struct Kept<R> {
    source: R,
    bytes: Vec<u8>,
    used: usize,
}

impl<R> Kept<R> {
    fn next(&mut self, length: usize) -> &[u8] {
        self.used += length;
        &self.bytes[self.used - length..self.used]
    }
}

impl<R: Read> Read for Kept<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.bytes.drain(..std::mem::take(&mut self.used));
        if self.bytes.len() > ROW_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.source.read(buffer).inspect(|read| self.bytes.extend_from_slice(&buffer[..*read]))
    }
}
