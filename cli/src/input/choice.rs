//! Decides whether an input of args is JSON or CSV. Valid JSON is JSON, unless the options say otherwise or its
//! values are the cells of a table.

use std::io::{BufRead, Cursor, Read as _};

use serde::de::IgnoredAny;

use super::split::Position;
use super::table::{self, Layout, Table};
use super::{ArgsOnly, InputError};
use crate::excerpt::listed;
use crate::options::format::Format;

/// The beginning of the input that decides, and in which the header is sought.
const HEAD_BYTES: u64 = 64 << 10;
const BOM: &[u8] = "\u{feff}".as_bytes();

pub(super) enum Chosen<'a> {
    Json(Box<dyn BufRead + 'a>),
    Csv(Box<Table<'a>>),
}

/// Returns the input in its format, and a note if that took a guess that the user should see.
pub(super) fn choose<'a>(
    mut text: Box<dyn BufRead + 'a>,
    args: &ArgsOnly,
) -> Result<(Chosen<'a>, Option<String>), InputError> {
    let ArgsOnly { options, is_named_csv, .. } = args;
    if options.format == Some(Format::Json) {
        return Ok((Chosen::Json(text), None));
    }
    let mut head = Vec::new();
    let read = text.by_ref().take(HEAD_BYTES).read_to_end(&mut head);
    read.map_err(|error| Position::START.after(&head).unreadable(error))?;
    let start = unmarked(&head);
    if options.format.is_none() && !options.describes_csv() {
        let first = start.trim_ascii_start().first();
        // No header begins with a bracket, but an export with the name of a table may be HTML.
        let is_nested = matches!(first, Some(b'{' | b'[' | b'<'));
        let line = start
            .trim_ascii_start()
            .split(|byte| b"\r\n".contains(byte))
            .next()
            .unwrap_or_default()
            .trim_ascii_end();
        let has_cells = *is_named_csv && (first == Some(&b'"') || line.contains(&b'\t'));
        let is_json = !is_nested && !has_cells && is_json(start);
        let is_csv = || *is_named_csv || table::is_table(start);
        if is_nested || is_json || !is_csv() {
            let has_quoted_tabs = start.windows(3).any(|bytes| bytes == b"\"\t\"");
            let note = (is_json && first.is_some() && (*is_named_csv || has_quoted_tabs)).then(|| {
                "this is valid JSON, so each value is the args of one job. To read CSV with a header, pass --format csv, or without one, --columns".to_owned()
            });
            return Ok((Chosen::Json(Box::new(Cursor::new(head).chain(text))), note));
        }
    }
    let layout = Layout::find(start, options)?;
    let from_header = unmarked(&start[layout.offset..]);
    let table =
        Table::new(Box::new(Cursor::new(from_header.to_vec()).chain(text)), layout, options)?;
    let note = layout.has_title.then(|| {
        format!(
            "skipped a title above the header in line {}, {}",
            layout.line,
            listed(&table.names())
        )
    });
    Ok((Chosen::Csv(Box::new(table)), note))
}

fn unmarked(mut bytes: &[u8]) -> &[u8] {
    while let Some(rest) = bytes.strip_prefix(BOM) {
        bytes = rest;
    }
    bytes
}

/// Whether this is a series of JSON values, of which the last may be cut off.
fn is_json(head: &[u8]) -> bool {
    let text = String::from_utf8_lossy(head);
    // The head may end inside a byte order mark or a number, which serde_json would take for a syntax error.
    let text =
        text.trim_end_matches(['\u{fffd}', '-', '+', '.', 'e', 'E']).replace('\u{feff}', " ");
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<IgnoredAny>();
    values.find_map(Result::err).is_none_or(|error| error.is_eof())
}
