//! Recognises other formats by their beginning, to explain why the input is not JSON.

const CSV: &str = "CSV";
const TSV: &str = "tab-separated values";
const COMMENT: &str = "a comment, which JSON does not allow";
const YAML: &str = "YAML; convert it to JSON";
const UTF_32: &str = "UTF-32; convert it to UTF-8";

const SIGNATURES: [(&[u8], &str); 15] = [
    (b"\x1f\x8b", "gzip-compressed data; pipe it through zcat"),
    (b"\x28\xb5\x2f\xfd", "zstd-compressed data; pipe it through zstdcat"),
    (b"\xfd7zXZ", "xz-compressed data; pipe it through xzcat"),
    (b"BZh", "bzip2-compressed data; pipe it through bzcat"),
    (b"PK\x03\x04", "a ZIP archive or a spreadsheet; extract the jobs, or save them as CSV"),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook; save the jobs as CSV"),
    (b"PAR1", "a Parquet file; export the jobs as JSON"),
    (b"SQLite format", "a SQLite database; export the jobs as JSON"),
    (b"PGDMP", "a pg_dump archive; restore it with pg_restore"),
    (b"PGCOPY\n", "binary COPY data; export the jobs as JSON with psql -At"),
    (b"{\\rtf", "rich text; save it as plain text"),
    (b"\xff\xfe\0\0", UTF_32),
    (b"\0\0\xfe\xff", UTF_32),
    (b"{\0\0\0", UTF_32),
    (b"[\0\0\0", UTF_32),
];

/// Describes the format of an input that failed to parse, and what to do about it.
pub(super) fn recognise(head: &[u8]) -> Option<&'static str> {
    if let Some((_, format)) = SIGNATURES.iter().find(|(start, _)| head.starts_with(start)) {
        return Some(format);
    }
    let text = String::from_utf8_lossy(head);
    let text = text.trim_start_matches('\u{feff}').trim_start();
    let mut lines = text.lines().map(str::trim);
    let (first, second) = (lines.next()?, lines.next().unwrap_or_default());
    let is_rule = |line: &str| line.contains("---") && line.chars().all(|c| "-+|".contains(c));
    let has_row_count = text
        .lines()
        .any(|line| line.starts_with('(') && (line.ends_with(" row)") || line.ends_with(" rows)")));
    let is_psql = is_rule(second) || first.starts_with("-[ RECORD") || has_row_count;
    let inside = text.trim_start_matches(['[', '{', ' ', '\t', '\r', '\n']);
    let is_json = serde_json::from_str::<serde::de::IgnoredAny>(first).is_ok();
    match first {
        _ if is_psql => Some("a psql table; use psql --csv, or psql -At to print only JSON values"),
        _ if first.starts_with(['{', '[']) && inside.starts_with('\'') => {
            Some("Python or JavaScript source; JSON needs double quotes")
        }
        _ if first.starts_with(['{', '[']) && inside.starts_with(['“', '„']) => {
            Some("JSON with typographic quotes; replace them with straight quotes")
        }
        _ if first.starts_with(['{', '[']) || is_json => None,
        _ if first.starts_with('<') => Some("XML or HTML; convert it to JSON"),
        _ if first.starts_with(['#', '/']) => Some(COMMENT),
        _ if first.starts_with("```") => Some("Markdown; remove the code fences"),
        _ if first == "---" || first.starts_with("- ") || is_yaml_key(first) => Some(YAML),
        _ if first.contains('\t') => Some(TSV),
        _ if first.contains([',', ';']) || first.starts_with("\"{\"\"") => Some(CSV),
        _ if second.starts_with("\"{\"\"") => Some(CSV),
        _ => None,
    }
}

/// Whether [`recognise`] has found rows of cells.
pub(super) fn is_tabular(format: &str) -> bool {
    [CSV, TSV].contains(&format)
}

/// Whether the input is in no other known format. A title may look like a comment or like YAML.
pub(super) fn may_be_table(head: &[u8], is_named_csv: bool) -> bool {
    let may_be_title = |format| format == COMMENT || format == YAML && is_named_csv;
    recognise(head).is_none_or(|format| is_tabular(format) || may_be_title(format))
}

fn is_yaml_key(line: &str) -> bool {
    line.split_once(':').is_some_and(|(key, value)| {
        key.chars().all(|c| c.is_alphanumeric() || c == '_')
            && (value.is_empty() || value.starts_with(' '))
    })
}
