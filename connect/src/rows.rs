//! Query results in text format.

use tokio_postgres::{SimpleQueryMessage, SimpleQueryRow};

/// A row whose columns are text.
pub trait TextRow {
    /// Returns the column at `index`, or `None` if it is null.
    fn text(&self, index: usize) -> Option<&str>;
}

impl TextRow for SimpleQueryRow {
    fn text(&self, index: usize) -> Option<&str> {
        self.get(index)
    }
}

/// Returns the first row of a response.
#[must_use]
pub fn first_row(answer: &[SimpleQueryMessage]) -> Option<&SimpleQueryRow> {
    answer.iter().find_map(|message| {
        if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None }
    })
}

/// Returns all rows of a response.
#[must_use]
pub fn rows(answer: Vec<SimpleQueryMessage>) -> Vec<SimpleQueryRow> {
    let row = |message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None };
    answer.into_iter().filter_map(row).collect()
}
