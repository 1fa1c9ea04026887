//! Splits a stream into JSON values, and unwraps top-level arrays. It holds one value at a time,
//! and leaves the validation of that value to the caller.

use std::io::{self, BufRead};

use awa::engine::JsonReason;
use encoding_rs::UTF_8;

use super::encoding::Malformed;
use super::{Flaw, InputError, JOB_BYTES_MAX};

/// A position in the input. All counts start at 1.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) line: usize,
    /// The character in the line. Byte order marks are not counted.
    pub(super) column: usize,
}

impl Position {
    pub(super) const START: Self = Self { line: 1, column: 1 };

    /// The position after `bytes`, which start at this position.
    pub(super) fn after(mut self, bytes: &[u8]) -> Self {
        for &byte in bytes {
            if byte == b'\n' {
                self = Self { line: self.line + 1, ..Self::START };
            } else {
                self.column += usize::from(byte & 0xC0 != 0x80);
            }
        }
        self
    }

    pub(super) fn fails(self, flaw: Flaw) -> InputError {
        InputError { line: self.line, column: self.column, path: None, flaw }
    }

    pub(super) fn unreadable(self, error: io::Error) -> InputError {
        match error.downcast() {
            Ok(malformed) => self.fails(Flaw::Malformed(malformed)),
            Err(error) => self.fails(Flaw::Unreadable(error)),
        }
    }

    /// The text of decoded `bytes`, which start at this position.
    pub(super) fn text(self, bytes: &[u8]) -> Result<&str, InputError> {
        std::str::from_utf8(bytes).map_err(|error| {
            self.after(&bytes[..error.valid_up_to()]).fails(Flaw::Malformed(Malformed(UTF_8)))
        })
    }
}

/// What came last, if the splitter is inside a top-level array.
#[derive(Clone, Copy)]
enum After {
    Bracket,
    Item,
    Comma,
}

pub(super) struct Splitter<'a> {
    source: Box<dyn BufRead + 'a>,
    at: Position,
    array: Option<After>,
    top_level_values: usize,
    has_array: bool,
    value: Vec<u8>,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(source: Box<dyn BufRead + 'a>) -> Self {
        let (at, value) = (Position::START, Vec::new());
        Self { source, at, array: None, top_level_values: 0, has_array: false, value }
    }

    /// Whether the input so far has a top-level array and another top-level value.
    pub(super) fn has_array_among_others(&self) -> bool {
        self.has_array && self.top_level_values > 1
    }

    /// Whether no more than the beginning of the input was read, and that is neither an object nor an array.
    pub(super) fn is_in_first_word(&self) -> bool {
        self.top_level_values <= 1 && !self.has_array && !self.value.starts_with(b"{")
    }

    pub(super) fn position(&self) -> Position {
        self.at
    }

    /// The text of the value at which [`Splitter::advance`] stopped, which starts at `start`.
    pub(super) fn text(&self, start: Position) -> Result<&str, InputError> {
        start.text(self.value.trim_ascii_end())
    }

    /// Reads the next value and returns its start, or `None` at the end of the input.
    pub(super) fn advance(&mut self) -> Result<Option<Position>, InputError> {
        loop {
            let Some(byte) = self.peek()? else {
                return self.array.map_or(Ok(None), |_| Err(self.at.fails(Flaw::UnclosedArray)));
            };
            match (self.array, byte) {
                (_, b' ' | b'\t' | b'\r' | b'\n') => {}
                (None, 0xEF) => {
                    self.skip_byte_order_mark()?;
                    continue;
                }
                (None, b'[') => {
                    self.top_level_values += 1;
                    (self.array, self.has_array) = (Some(After::Bracket), true);
                }
                (None, b',') => return Err(self.at.fails(Flaw::CommaOutsideArray)),
                (Some(After::Bracket | After::Item), b']') => self.array = None,
                (Some(After::Item), b',') => self.array = Some(After::Comma),
                (Some(After::Item), _) => return Err(self.at.fails(Flaw::MissingComma)),
                (Some(After::Comma), b']') => return Err(self.at.fails(Flaw::TrailingComma)),
                (Some(After::Bracket | After::Comma), _) => {
                    self.array = Some(After::Item);
                    return self.read_value().map(Some);
                }
                (None, _) => return self.read_top_level(byte).map(Some),
            }
            self.skip(byte);
        }
    }

    fn peek(&mut self) -> Result<Option<u8>, InputError> {
        let at = self.at;
        Ok(self.source.fill_buf().map_err(|error| at.unreadable(error))?.first().copied())
    }

    fn skip(&mut self, byte: u8) {
        self.source.consume(1);
        self.at = self.at.after(&[byte]);
    }

    /// Concatenated files have a mark before each of their first values.
    fn skip_byte_order_mark(&mut self) -> Result<(), InputError> {
        for byte in "\u{feff}".bytes() {
            if self.peek()? != Some(byte) {
                return Err(self.at.fails(Flaw::Json(JsonReason::Syntax)));
            }
            self.source.consume(1);
        }
        Ok(())
    }

    fn read_top_level(&mut self, first: u8) -> Result<Position, InputError> {
        self.top_level_values += 1;
        let start = self.read_value()?;
        // Otherwise a quoted CSV field would pass as a series of strings.
        if first != b'{' && self.peek()?.is_some_and(|next| !next.is_ascii_whitespace()) {
            return Err(self.at.fails(Flaw::Json(JsonReason::Syntax)));
        }
        Ok(start)
    }

    fn read_value(&mut self) -> Result<Position, InputError> {
        let (start, mut scan) = (self.at, Scan::default());
        self.value.clear();
        loop {
            let at = self.at;
            let buffer = self.source.fill_buf().map_err(|error| at.unreadable(error))?;
            let end = scan.find_end(buffer);
            let taken = end.unwrap_or(buffer.len());
            if self.value.len() + taken > JOB_BYTES_MAX {
                return Err(start.fails(Flaw::TooLong));
            }
            self.value.extend_from_slice(&buffer[..taken]);
            self.at = at.after(&buffer[..taken]);
            self.source.consume(taken);
            if end.is_some() || taken == 0 {
                return Ok(start);
            }
        }
    }
}

/// Finds the end of a value. It also stops where the value cannot continue, so that a truncated line
/// does not swallow the lines after it.
#[derive(Default)]
struct Scan {
    depth: usize,
    in_string: bool,
    is_escaped: bool,
    /// The last byte outside strings that is not whitespace.
    last: Option<u8>,
}

impl Scan {
    /// Returns how many of `bytes` belong to the value, or `None` if it continues after them.
    fn find_end(&mut self, bytes: &[u8]) -> Option<usize> {
        for (at, &byte) in bytes.iter().enumerate() {
            if self.in_string {
                match byte {
                    b'\n' => return Some(at),
                    _ if self.is_escaped => self.is_escaped = false,
                    b'\\' => self.is_escaped = true,
                    b'"' if self.depth == 0 => return Some(at + 1),
                    b'"' => self.in_string = false,
                    _ => {}
                }
                continue;
            }
            let is_after_scalar = self.depth == 0 && self.last.is_some();
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' if !is_after_scalar => continue,
                b' ' | b'\t' | b'\r' | b'\n' | b',' | b'"' | b'{' | b'[' | b'}' | b']'
                    if is_after_scalar =>
                {
                    return Some(at);
                }
                b'"' => self.in_string = true,
                b'{' | b'[' if matches!(self.last, None | Some(b'[' | b',' | b':')) => {
                    self.depth += 1;
                }
                b'{' | b'[' => return Some(at),
                b'}' | b']' if self.depth <= 1 => return Some(at + 1),
                b'}' | b']' => self.depth -= 1,
                _ => {}
            }
            self.last = Some(byte);
        }
        None
    }
}
