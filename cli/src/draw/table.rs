//! Left-aligned columns under headings.

use unicode_width::UnicodeWidthStr as _;

pub(crate) fn render<const N: usize>(headings: [&str; N], rows: &[[String; N]]) -> String {
    let widths = widths(headings, rows);
    rows.iter().fold(line(&headings, widths), |text, row| text + "\n" + &line(row, widths))
}

pub(crate) fn widths<const N: usize>(headings: [&str; N], rows: &[[String; N]]) -> [usize; N] {
    std::array::from_fn(|column| {
        rows.iter().map(|row| row[column].width()).fold(headings[column].len(), usize::max)
    })
}

pub(crate) fn line<const N: usize>(cells: &[impl AsRef<str>; N], widths: [usize; N]) -> String {
    let padded = cells.iter().zip(widths).map(|(cell, width)| super::padded(cell.as_ref(), width));
    Vec::from_iter(padded).join("  ").trim_end().to_owned()
}
