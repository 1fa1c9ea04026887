//! Why CSV is rejected.

use std::fmt;

use awa::UserError;

use crate::input::{Flaw, InputError, JOB_BYTES_MAX};
use crate::wording::counted;

/// The most characters of a value that a message repeats.
const SHOWN_CHARS: usize = 60;

#[derive(Debug)]
pub(crate) enum TableFlaw {
    NotUtf8,
    TooLong,
    UnclosedQuote,
    TextAfterQuote,
    SpaceBeforeQuote,
    TwoDelimiters([char; 2]),
    TitleOrHeader,
    /// `--header-line` is beyond the part in which a header is sought.
    NoSuchLine,
    /// The first row has this cell, which looks like data.
    NoHeader(String),
    RepeatedName(String),
    RepeatedHeader,
    NoNames,
    /// The columns are the fields of jobs, and not their args.
    WholeJobs,
    UnknownColumn {
        name: String,
        names: Vec<String>,
    },
    TwoTypes(String),
    Width {
        cells: usize,
        columns: usize,
        header_line: Option<usize>,
    },
    /// A value in a column without a name.
    Unnamed {
        column: usize,
        header_line: usize,
    },
    Nul,
    NotA {
        value: String,
        wanted: &'static str,
    },
    Json(Box<UserError>),
}

impl TableFlaw {
    pub(super) fn at(self, line: usize) -> InputError {
        InputError { line, column: 1, path: None, flaw: Flaw::Table(self) }
    }
}

fn brief(value: &str) -> String {
    match value.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{:?}...", &value[..end]),
        None => format!("{value:?}"),
    }
}

impl fmt::Display for TableFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUtf8 => f.write_str("this row is not UTF-8; save the file as CSV UTF-8, or pass --encoding windows-1252"),
            Self::TooLong => {
                write!(f, "this row is longer than {JOB_BYTES_MAX} bytes; is a closing quote missing?")
            }
            Self::UnclosedQuote => f.write_str("a quote in this row is never closed; is the input truncated?"),
            Self::TextAfterQuote => f.write_str(
                "a cell continues after its closing quote; write a quote inside a quoted cell as \"\"",
            ),
            Self::SpaceBeforeQuote => f.write_str("a space precedes the opening quote of a cell; remove it"),
            Self::TwoDelimiters([one, other]) => {
                write!(f, "the delimiter could be {one:?} or {other:?}; pass --delimiter")
            }
            Self::TitleOrHeader => f.write_str(
                "this could be a title or the header; pass --header-line with the line of the column names, and for a single column also --delimiter ,",
            ),
            Self::NoSuchLine => f.write_str("the first 64 KiB of the input have no such line; check --header-line"),
            Self::NoHeader(cell) => write!(
                f,
                "{} looks like a value, but CSV needs a header with the names of the args; add one, or pass \
                 --header-line with its line, or name the columns with --columns",
                brief(cell)
            ),
            Self::RepeatedName(name) => write!(f, "the header has the column {} twice", brief(name)),
            Self::RepeatedHeader => f.write_str("this row repeats the header; remove it"),
            Self::WholeJobs => f.write_str(
                "the columns \"kind\" and \"args\" describe whole jobs, but each CSV column is an argument; \
                 use JSON for whole jobs",
            ),
            Self::UnknownColumn { name, names } => {
                write!(f, "--type names the column {name:?}, but the header has {names:?}")
            }
            Self::TwoTypes(name) => write!(f, "--type names the column {name:?} twice"),
            Self::NoNames => f.write_str("--columns names no column"),
            Self::Width { cells, columns, header_line: None } => {
                write!(f, "this row has {}, but --columns names {columns}", counted(*cells as i64, "cell"))
            }
            Self::Width { cells, columns, header_line: Some(header_line) } => {
                let advice = if cells > columns {
                    "put quotes around values that contain the delimiter"
                } else {
                    "complete or remove the row"
                };
                write!(
                    f,
                    "this row has {}, but the header in line {header_line} has {columns}; {advice}, or pass \
                     --header-line if the header is another line",
                    counted(*cells as i64, "cell")
                )
            }
            Self::Unnamed { column, header_line } => {
                write!(f, "column {column} has a value, but no name in line {header_line}; name or remove the column, \
                           or pass --header-line {header_line} with --columns, in which an empty name skips a column")
            }
            Self::Nul => f.write_str("a cell holds a NUL character, which PostgreSQL cannot store"),
            Self::NotA { value, wanted } => write!(f, "{} is not {wanted}", brief(value)),
            Self::Json(error) => write!(f, "{error}"),
        }
    }
}
