//! Options that describe the format of an input.

use clap::{Args, ValueEnum};
use encoding_rs::Encoding;

const CSV: &str = "CSV options";

/// How to read an input that has only args.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct FormatOptions {
    /// Format of the input. Default: JSON, or with --kind whichever the content and the name suggest.
    #[arg(long, value_enum, requires_if("csv", "kind"))]
    pub(crate) format: Option<Format>,
    /// Encoding of the input, unless it has a byte order mark: a name from the WHATWG Encoding Standard, such as
    /// windows-1252, windows-1250, shift_jis or utf-16le. Default: UTF-8.
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    pub(crate) encoding: Option<&'static Encoding>,
    /// Type of a column, such as order=integer: text (the default), integer, number, boolean or
    /// json. An empty cell is null unless its column is text. Repeatable.
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = typed_column)]
    #[arg(requires = "kind", help_heading = CSV)]
    pub(crate) types: Vec<(String, ColumnType)>,
    /// Character between cells, or `tab`. Default: a comma, semicolon, tab or |, as detected.
    #[arg(long, value_name = "CHAR", value_parser = delimiter, requires = "kind", help_heading = CSV)]
    pub(crate) delimiter: Option<u8>,
    /// Line that has the column names, from 1. Default: the first that is not empty or a title.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    #[arg(requires = "kind", help_heading = CSV)]
    pub(crate) header_line: Option<u16>,
    /// Names of the columns, such as order,email, for a file without a header. With --header-line, they
    /// replace that header. An empty name skips its column.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "kind", help_heading = CSV)]
    pub(crate) columns: Vec<String>,
    /// Decimal mark in columns of type number. Default: a point, where that is unambiguous.
    #[arg(long, value_name = "MARK", value_enum, requires = "kind", help_heading = CSV)]
    pub(crate) decimal_mark: Option<DecimalMark>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Json,
    Csv,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ColumnType {
    Text,
    Integer,
    Number,
    Boolean,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DecimalMark {
    #[value(alias = ".")]
    Point,
    #[value(alias = ",")]
    Comma,
}

impl FormatOptions {
    pub(crate) const fn has_header(&self) -> bool {
        self.columns.is_empty() || self.header_line.is_some()
    }

    /// Whether an option is given that only CSV has. That selects the format.
    pub(crate) fn describes_csv(&self) -> bool {
        let Self { format: _, encoding: _, columns, types, delimiter, header_line, decimal_mark } =
            self;
        !types.is_empty()
            || !columns.is_empty()
            || delimiter.is_some()
            || header_line.is_some()
            || decimal_mark.is_some()
    }
}

pub(super) fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("expected a name such as windows-1252, windows-1250, shift_jis, gbk or utf-16le")
}

fn typed_column(text: &str) -> Result<(String, ColumnType), String> {
    let wrong = || "write COLUMN=TYPE, with text, integer, number, boolean or json".to_owned();
    let (name, word) = text.rsplit_once('=').ok_or_else(wrong)?;
    Ok((name.trim().to_owned(), ColumnType::from_str(word.trim(), true).map_err(|_| wrong())?))
}

fn delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | br"\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("give one ASCII character other than a quote or a line end, or `tab`".to_owned()),
    }
}
