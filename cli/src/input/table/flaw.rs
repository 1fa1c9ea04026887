//! Why CSV is rejected.

use std::fmt;

use awa::UserError;

use super::rows::CELLS_MAX;
use crate::excerpt::{listed, quoted, shortened};
use crate::input::{Flaw, InputError, ROW_BYTES_MAX};
use crate::wording::counted;

const FOR_ONE_COLUMN: &str = "a --delimiter that its values don't contain";

#[derive(Debug)]
pub(crate) enum TableFlaw {
    TooManyCells,
    TooLong,
    UnclosedQuote,
    TextAfterQuote,
    SpaceBeforeQuote,
    TwoDelimiters([char; 2]),
    TitleOrHeader,
    /// The rows below a possible title are also one column of values that contain the delimiter.
    TitleOrOneColumn {
        header_line: usize,
        delimiter: char,
    },
    /// A possible title is also a header that names only the first of several columns.
    TitleOrOneName {
        title_line: usize,
        header_line: usize,
    },
    /// A rule or a row count, as in a table that is printed for people.
    Decoration,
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

impl fmt::Display for TableFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooManyCells => write!(f, "this row has more than {CELLS_MAX} cells"),
            Self::TooLong => {
                write!(f, "this row is longer than {ROW_BYTES_MAX} bytes; is a closing quote missing?")
            }
            Self::UnclosedQuote => f.write_str("a quote in this row is never closed; is the input truncated?"),
            Self::TextAfterQuote => f.write_str(
                "a cell continues after its closing quote; write a quote inside a quoted cell as \"\"",
            ),
            Self::SpaceBeforeQuote => f.write_str("a space precedes the opening quote of a cell; remove it"),
            Self::TwoDelimiters([one, other]) => {
                write!(f, "the delimiter could be {one:?} or {other:?}; pass --delimiter")
            }
            Self::TitleOrHeader => write!(
                f,
                "this could be a title or the header; pass --header-line with the line of the column names, and for a \
                 single column also {FOR_ONE_COLUMN}"
            ),
            Self::TitleOrOneColumn { header_line, delimiter } => write!(
                f,
                "this could be a title or the header of a single column whose values contain {delimiter:?}; if line \
                 {header_line} has the column names, pass --header-line {header_line}, and for a single column pass \
                 --header-line with the line of its name and {FOR_ONE_COLUMN}"
            ),
            Self::TitleOrOneName { title_line, header_line } => write!(
                f,
                "this could be a title or a header that names only the first column; if line {header_line} has the column \
                 names, pass --header-line {header_line}, and otherwise pass --header-line {title_line} with --columns"
            ),
            Self::Decoration => f.write_str(
                "this line belongs to a table that is printed for people; export the data as CSV, for example with psql --csv",
            ),
            Self::NoSuchLine => f.write_str("the first 64 KiB of the input have no such line; check --header-line"),
            Self::NoHeader(cell) => write!(
                f,
                "{} looks like a value, but CSV needs a header with the names of the args; add one, or pass \
                 --header-line with its line, or name the columns with --columns",
                quoted(cell)
            ),
            Self::RepeatedName(name) => write!(f, "the header has the column {} twice", quoted(name)),
            Self::RepeatedHeader => f.write_str("this row repeats the header; remove it"),
            Self::WholeJobs => f.write_str(
                "the columns \"kind\" and \"args\" describe whole jobs, but each CSV column is an argument; \
                 use JSON for whole jobs",
            ),
            Self::UnknownColumn { name, names } => {
                write!(f, "--type names the column {name:?}, but the header has {}", listed(names))
            }
            Self::TwoTypes(name) => write!(f, "--type names the column {name:?} twice"),
            Self::NoNames => f.write_str("--columns names no column"),
            Self::Width { cells, columns, header_line } => write_width(f, *cells, *columns, *header_line),
            Self::Unnamed { column, header_line } => {
                write!(f, "column {column} has a value, but no name in line {header_line}; name or remove the column, \
                           or pass --header-line {header_line} with --columns, in which an empty name skips a column")
            }
            Self::Nul => f.write_str(
                "a cell holds a NUL character, which PostgreSQL cannot store; for UTF-16 without a byte order mark, pass --encoding",
            ),
            Self::NotA { value, wanted } => write!(f, "{} is not {wanted}", quoted(value)),
            Self::Json(error) => f.write_str(&shortened(&error.to_string())),
        }
    }
}

fn write_width(
    f: &mut fmt::Formatter<'_>,
    cells: usize,
    columns: usize,
    header_line: Option<usize>,
) -> fmt::Result {
    write!(f, "this row has {}, but ", counted(cells as i64, "cell"))?;
    if let Some(header_line) = header_line {
        let advice = if cells > columns {
            "put quotes around values that contain the delimiter"
        } else {
            "complete or remove the row"
        };
        write!(
            f,
            "the header in line {header_line} has {columns}; {advice}, or pass --header-line if the header is another line"
        )?;
    } else {
        write!(f, "--columns names {columns}")?;
    }
    if columns == 1 {
        write!(f, "; for a single column, pass {FOR_ONE_COLUMN}")?;
    }
    Ok(())
}
