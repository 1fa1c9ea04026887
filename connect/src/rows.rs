//! Query results in text format.

use tokio_postgres::{SimpleQueryMessage, SimpleQueryRow};

/// A row in text format. Collect it from its columns, with `None` for NULL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextRow(Vec<Option<String>>);

impl TextRow {
    /// The rows of a simple query of tokio-postgres.
    #[must_use]
    pub fn all(messages: Vec<SimpleQueryMessage>) -> Vec<Self> {
        let row = |message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some((0..row.len()).map(|column| row.get(column).map(str::to_owned)).collect())
        };
        messages.into_iter().filter_map(row).collect()
    }

    /// The number of columns.
    #[must_use]
    pub fn width(&self) -> usize {
        self.0.len()
    }

    /// The column's value, unless it is NULL or missing.
    #[must_use]
    pub fn get(&self, column: usize) -> Option<&str> {
        self.0.get(column)?.as_deref()
    }

    /// Whether the column is the boolean `true`.
    #[must_use]
    pub fn is_true(&self, column: usize) -> bool {
        self.get(column) == Some("t")
    }
}

impl FromIterator<Option<String>> for TextRow {
    fn from_iter<I: IntoIterator<Item = Option<String>>>(columns: I) -> Self {
        Self(columns.into_iter().collect())
    }
}

/// Returns the first row of a response.
#[must_use]
pub fn first_row(answer: &[SimpleQueryMessage]) -> Option<&SimpleQueryRow> {
    answer.iter().find_map(|message| {
        if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None }
    })
}
