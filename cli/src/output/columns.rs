//! The columns of a list of jobs.

use awa::{JobRow, JobState};

use super::instant;
use crate::draw::{self, Style};

const HEADINGS: [&str; 6] = ["state", "queue", "pri", "kind", "attempt", "time"];

#[derive(Clone, Copy, Debug)]
pub(crate) enum Columns {
    /// The format that scripts read.
    Piped,
    /// The widths of a table with headings.
    Fitted([usize; HEADINGS.len()]),
}

impl Columns {
    /// The columns for these jobs on standard output.
    pub(crate) fn of<'a>(rows: impl Iterator<Item = &'a JobRow>, style: Style) -> Self {
        let rows = Vec::from_iter(rows.map(|row| cells(row, style)));
        if rows.is_empty() || !super::is_terminal() {
            return Self::Piped;
        }
        Self::Fitted(draw::table::widths(HEADINGS, &rows))
    }

    pub(crate) fn headings(self) -> Option<String> {
        let Self::Fitted(widths) = self else { return None };
        Some(format!("{:>12}  {}", "job", draw::table::line(&HEADINGS, widths)))
    }

    pub(crate) fn line(self, row: &JobRow, style: Style) -> String {
        let rest = match (self, cells(row, style)) {
            (Self::Fitted(widths), cells) => draw::table::line(&cells, widths),
            (Self::Piped, [state, queue, priority, kind, attempt, time]) => {
                let queue = draw::padded(&queue, 16);
                let kind = draw::padded(&kind, 20);
                format!("{state:<10} {queue} p{priority} {kind} attempt {attempt}  {time}")
            }
        };
        format!("{:>12}  {rest}", row.job.0)
    }
}

/// The time is when the job is due, began or ended.
fn cells(row: &JobRow, style: Style) -> [String; HEADINGS.len()] {
    let when = match row.state {
        JobState::Available | JobState::Scheduled | JobState::Retryable => None,
        JobState::Running => row.attempted_at,
        JobState::WaitingExternal => row.attempted_at.or(Some(row.created_at)),
        JobState::Completed | JobState::Failed | JobState::Cancelled => row.finalized_at,
    };
    [
        row.state.to_string(),
        draw::name(&row.queue, style),
        row.priority.0.to_string(),
        draw::name(&row.kind, style),
        format!("{}/{}", row.attempt.0, row.max_attempts),
        instant(when.unwrap_or(row.run_at)),
    ]
}
