//! Draws a table of what became of each queue's jobs.

use awa::QueueCounts;

use super::{Paint, Style, shown, thousands};

const QUEUE_COLUMNS: usize = 10;

/// One row for each queue, and their sum. "completed" includes pruned jobs, and "expired" counts
/// pruned failures.
pub(crate) fn counts(queues: &[(&str, QueueCounts)], style: Style) -> String {
    let line = |queue: &str, cells: [String; 4]| {
        let cells = cells.map(|cell| format!("{cell:>11}")).concat();
        format!("{:<QUEUE_COLUMNS$}{cells}", shown(queue, QUEUE_COLUMNS, style))
    };
    let heads = ["jobs", "completed", "failed", "expired"].map(str::to_owned);
    let mut lines = vec![style.paint(Paint::Bold, &line("queue", heads))];
    let mut sums = [0; 4];
    for (queue, counts) in queues {
        let completed = counts.completed + counts.pruned_other;
        let row = [counts.total(), completed, counts.failed, counts.pruned_failed];
        sums = std::array::from_fn(|column| sums[column] + row[column]);
        lines.push(line(queue, row.map(thousands)));
    }
    lines.push(style.paint(Paint::Bold, &line("total", sums.map(thousands))));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::super::tests::{COLOUR, PLAIN};
    use super::*;

    #[test]
    fn pruned_jobs_are_counted_and_queues_are_summed() {
        let mail = QueueCounts {
            completed: 700,
            failed: 48,
            pruned_other: 506,
            pruned_failed: 4,
            ..QueueCounts::default()
        };
        let reports = QueueCounts { failed: 7, ..QueueCounts::default() };
        let expected = "\
queue            jobs  completed     failed    expired
mail            1,258      1,206         48          4
reports             7          0          7          0
total           1,265      1,206         55          4";
        let queues = [("mail", mail), ("reports", reports)];
        assert_eq!(counts(&queues, PLAIN), expected);
        let coloured = counts(&queues, COLOUR);
        assert_ne!(coloured, expected);
        assert_eq!(coloured.replace("\u{1b}[1m", "").replace("\u{1b}[0m", ""), expected);
    }
}
