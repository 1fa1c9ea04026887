//! Converts a cell to JSON of its column's type. No digit is lost, because numbers stay text.

use awa::engine::{Field, json};

use super::TableFlaw;
use crate::options::format::{ColumnType, DecimalMark};

/// What is known about the way numbers are written.
#[derive(Clone, Copy)]
pub(super) enum Numbers {
    Stated(DecimalMark),
    /// Points are assumed.
    Plain,
    /// Spreadsheets save semicolons or tabs where the decimal mark is a comma, so a point may separate thousands.
    MaybeGrouped,
}

impl Numbers {
    pub(super) const fn new(mark: Option<DecimalMark>, delimiter: u8) -> Self {
        match (mark, delimiter) {
            (Some(mark), _) => Self::Stated(mark),
            (None, b';' | b'\t') => Self::MaybeGrouped,
            (None, _) => Self::Plain,
        }
    }
}

pub(super) fn string(text: &str) -> Result<String, TableFlaw> {
    if text.contains('\0') {
        return Err(TableFlaw::Nul);
    }
    Ok(serde_json::Value::from(text).to_string())
}

pub(super) fn json(cell: &str, kind: ColumnType, numbers: Numbers) -> Result<String, TableFlaw> {
    let value = cell.trim();
    let not = |wanted| TableFlaw::NotA { value: value.to_owned(), wanted };
    match kind {
        ColumnType::Text => string(cell),
        _ if value.is_empty() => Ok("null".to_owned()),
        ColumnType::Integer => integer(value).ok_or_else(|| not("an integer, such as 1200")),
        ColumnType::Number => number(value, numbers).map_err(not),
        ColumnType::Boolean => match value.to_ascii_lowercase().as_str() {
            "true" | "t" | "yes" | "y" | "1" => Ok("true".to_owned()),
            "false" | "f" | "no" | "n" | "0" => Ok("false".to_owned()),
            _ => Err(not("true, false, yes, no, 1 or 0")),
        },
        ColumnType::Json => match json::check_field(Field::Value, value) {
            Ok(_) => Ok(value.to_owned()),
            Err(error) => Err(TableFlaw::Json(Box::new(error))),
        },
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn signed(value: &str) -> (&'static str, &str) {
    match value.strip_prefix(['-', '−']) {
        Some(rest) => ("-", rest),
        None => ("", value.strip_prefix('+').unwrap_or(value)),
    }
}

/// JSON allows no leading zeros.
fn unpadded(digits: &str) -> &str {
    let digits = digits.trim_start_matches('0');
    if digits.is_empty() { "0" } else { digits }
}

fn integer(value: &str) -> Option<String> {
    let (sign, digits) = signed(value);
    // Data frames export 2 as 2.0. Three zeros may be a thousand.
    let whole = [".0", ".00", ",0", ",00"].iter().find_map(|zeros| digits.strip_suffix(zeros));
    let digits = whole.unwrap_or(digits);
    is_digits(digits).then(|| format!("{sign}{}", unpadded(digits)))
}

/// The error completes "is not".
fn number(value: &str, numbers: Numbers) -> Result<String, &'static str> {
    let (mark, wanted) = match numbers {
        Numbers::Stated(DecimalMark::Comma) => (',', "a number such as 1200,5"),
        Numbers::Plain | Numbers::MaybeGrouped if value.contains(',') => (
            '.',
            "a number such as 1200.5; remove thousands separators, or pass --decimal-mark comma",
        ),
        Numbers::Stated(DecimalMark::Point) | Numbers::Plain | Numbers::MaybeGrouped => {
            ('.', "a number such as 1200.5")
        }
    };
    let (sign, rest) = signed(value);
    let (digits, exponent) = rest.split_at(rest.find(['e', 'E']).unwrap_or(rest.len()));
    let (whole, fraction) = digits.split_once(mark).unwrap_or((digits, ""));
    let is_exponent = |text: &str| is_digits(text.strip_prefix(['+', '-']).unwrap_or(text));
    if !is_digits(&[whole, fraction].concat()) || !exponent.get(1..).is_none_or(is_exponent) {
        return Err(wanted);
    }
    let may_be_grouped = fraction.len() == 3 && (1..=3).contains(&whole.len());
    if matches!(numbers, Numbers::MaybeGrouped) && may_be_grouped && !whole.starts_with('0') {
        return Err(
            "clear in a file with semicolons or tabs; remove thousands separators, or pass --decimal-mark point",
        );
    }
    let point = if fraction.is_empty() { "" } else { "." };
    Ok(format!("{sign}{}{point}{fraction}{exponent}", unpadded(whole)))
}
