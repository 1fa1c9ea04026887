//! Reads CSV: each row below the header becomes a JSON object with a member for each column.

mod cells;
mod flaw;
mod layout;
mod rows;

use std::io::Read;

use super::InputError;
use crate::excerpt::{listed, quoted};
use crate::options::format::{ColumnType, FormatOptions};
pub(crate) use flaw::TableFlaw;
pub(super) use layout::{Layout, is_table};
use rows::Rows;

struct Column {
    /// Empty for a column that is skipped.
    name: String,
    /// The name as a JSON string.
    key: String,
    kind: ColumnType,
}

pub(super) struct Table<'a> {
    rows: Rows<Box<dyn Read + 'a>>,
    /// Up to the last column that has a name.
    columns: Vec<Column>,
    /// `None` if `--columns` gives the names.
    header_line: Option<usize>,
    /// The last row number in a first column without a name, as pandas and R write it.
    index: Option<u64>,
    /// Whether spaces after delimiters belong to the layout, and not to the values.
    is_padded: bool,
    numbers: cells::Numbers,
}

impl<'a> Table<'a> {
    /// Reads the header, with which `source` begins.
    pub(super) fn new(
        source: Box<dyn Read + 'a>,
        layout: Layout,
        options: &FormatOptions,
    ) -> Result<Self, InputError> {
        let mut rows = Rows::new(source, layout.delimiter, layout.line);
        let header = if options.has_header() { rows.advance()? } else { None };
        let (line, is_padded) =
            header.map_or((layout.line, false), |header| (header.line, header.is_padded()));
        let columns = match (header, &options.columns[..]) {
            (None, []) => Ok(Vec::new()),
            (Some(header), []) => columns(header.cells.iter().take(header.width()), options),
            (_, given) => columns(given.iter().map(String::as_str), options),
        };
        let (columns, header_line) =
            (columns.map_err(|flaw| flaw.at(line))?, options.columns.is_empty().then_some(line));
        let numbers = cells::Numbers::new(options.decimal_mark, layout.delimiter);
        Ok(Self { rows, columns, header_line, index: None, is_padded, numbers })
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.columns.iter().map(|column| column.name.as_str()).collect()
    }

    pub(super) fn described(&self) -> Option<String> {
        let index = if self.columns.first()?.name.is_empty() {
            ", and skips row numbers in the unnamed column"
        } else {
            ""
        };
        Some(format!(
            "takes line {} for the header, {}{index}",
            self.header_line?,
            listed(&self.names())
        ))
    }

    /// Returns the line and the args of the next row, or `None` at the end of the input.
    pub(super) fn next_args(&mut self) -> Result<Option<(usize, String)>, InputError> {
        let Some(row) = self.rows.advance()? else { return Ok(None) };
        let (line, header_line) = (row.line, self.header_line);
        if !row.fits(self.columns.len()) {
            let (cells, columns) = (row.cells.len(), self.columns.len());
            return Err(TableFlaw::Width { cells, columns, header_line }.at(line));
        }
        if self.columns.len() == 1 && is_row_count(&row.cells[0]) {
            return Err(TableFlaw::Decoration.at(line));
        }
        // Concatenated files have a byte order mark before each header.
        let is_name = |(cell, column): (&str, &Column)| {
            cell.trim_start_matches('\u{feff}').trim().trim_matches('"') == column.name
        };
        if row.cells.iter().zip(&self.columns).all(is_name) {
            return Err(TableFlaw::RepeatedHeader.at(line));
        }
        let mut args = String::with_capacity(2 * row.cells.as_slice().len());
        for (index, (cell, column)) in row.cells.iter().zip(&self.columns).enumerate() {
            let cell = if self.is_padded && !row.quoted[index] { cell.trim() } else { cell };
            if column.name.is_empty() {
                let is_next =
                    |n: &u64| index == 0 && self.index.map_or(*n <= 1, |last| *n == last + 1);
                if let Some(number) = cell.parse().ok().filter(is_next) {
                    self.index = Some(number);
                } else if let Some(header_line) = header_line.filter(|_| !cell.trim().is_empty()) {
                    return Err(TableFlaw::Unnamed { column: index + 1, header_line }.at(line));
                }
                continue;
            }
            let value =
                cells::json(cell, column.kind, self.numbers).map_err(|flaw| InputError {
                    path: Some(format!("column {}", quoted(&column.name))),
                    ..flaw.at(line)
                })?;
            args.extend([if args.is_empty() { "{" } else { "," }, &column.key, ":", &value]);
        }
        args.push('}');
        Ok(Some((line, args)))
    }
}

fn columns<'a>(
    names: impl Iterator<Item = &'a str>,
    options: &FormatOptions,
) -> Result<Vec<Column>, TableFlaw> {
    let names: Vec<_> = names.map(str::trim).collect();
    let mut seen = std::collections::BTreeSet::new();
    for &name in names.iter().filter(|name| !name.is_empty()) {
        if options.header_line.is_none() && options.has_header() && is_value(name) {
            return Err(TableFlaw::NoHeader(name.to_owned()));
        }
        if !seen.insert(name) {
            return Err(TableFlaw::RepeatedName(name.to_owned()));
        }
    }
    if seen.is_empty() {
        return Err(TableFlaw::NoNames);
    }
    if seen.contains("kind") && seen.contains("args") {
        return Err(TableFlaw::WholeJobs);
    }
    for (index, (name, _)) in options.types.iter().enumerate() {
        if !seen.contains(name.as_str()) {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            return Err(TableFlaw::UnknownColumn { name: name.clone(), names });
        }
        if options.types[..index].iter().any(|(earlier, _)| earlier == name) {
            return Err(TableFlaw::TwoTypes(name.clone()));
        }
    }
    let column = |name: &str| {
        let given = options.types.iter().find(|(typed, _)| typed == name);
        let kind = given.map_or(ColumnType::Text, |(_, kind)| *kind);
        Ok(Column { name: name.to_owned(), key: cells::string(name)?, kind })
    };
    names.into_iter().map(column).collect()
}

/// Whether a cell is psql's footer. With several columns, that row has too few cells.
fn is_row_count(cell: &str) -> bool {
    let words = cell.strip_prefix('(').and_then(|rest| rest.split_once(' '));
    matches!(words, Some((count, "row)" | "rows)")) if count.parse::<u64>().is_ok())
}

/// Whether a cell is a number, a date, a UUID or an address, which a header rarely has.
fn is_value(cell: &str) -> bool {
    let count = |fits: fn(char) -> bool| cell.chars().filter(|c| fits(*c)).count();
    let is_numeric = !cell.starts_with(char::is_alphabetic)
        && count(char::is_numeric) > count(char::is_alphabetic);
    let is_mail = cell.split_once('@').is_some_and(|(to, at)| !to.is_empty() && at.contains('.'));
    let is_uuid = cell.len() >= 24 && cell.chars().all(|c| c == '-' || c.is_ascii_hexdigit());
    is_numeric || is_uuid || is_mail || cell.contains("://")
}
