//! Renders the steps that lock or truncate tables. They name children in the registry's order.

use std::iter::once;

use awa_core::limits::{DEAD_LETTER_SLOTS, QUEUE_SLOTS};
use awa_core::{Ring, Slot};

use super::{Text, Texts, sql};
use crate::Statement;
use crate::registry::{Child, children};

/// Tables that `ExcludeWriters` locks: those of the queue ring whose rows must not change during prune.
const WRITTEN: &[&str] = &["ready_entries", "receipt_completion_tombstones", "done_entries"];
const HISTORY: &str = "done_entries";
const DELTAS: &str = "queue_terminal_count_deltas";
const FOLDED: &str = "queue_terminal_live_counts";

const SHARE: &str = "share";
const ACCESS_EXCLUSIVE: &str = "access exclusive";

pub(super) fn exclude_writers(sql: &Texts, slot: Slot, timeout_ms: u32) -> Statement {
    let written = children(Ring::of_history(slot), slot).filter(|c| WRITTEN.contains(&c.table));
    take_locks(sql, sql!("ExcludeWriters"), written.map(|c| (c.to_string(), SHARE)), timeout_ms)
}

pub(super) fn exclude(sql: &Texts, ring: Ring, slot: Slot, timeout_ms: u32) -> Statement {
    let all = children(ring, slot).map(|c| (c.to_string(), ACCESS_EXCLUSIVE));
    take_locks(sql, sql!("Exclude"), all, timeout_ms)
}

pub(super) fn exclude_deltas(sql: &Texts, slot: Slot, timeout_ms: u32) -> Statement {
    let deltas = of_slot(DELTAS, slot).map(|c| (c.to_string(), ACCESS_EXCLUSIVE));
    take_locks(sql, sql!("ExcludeDeltas"), deltas, timeout_ms)
}

pub(super) fn exclude_counters(sql: &Texts, timeout_ms: u32) -> Statement {
    // Locks a parent before its children, as a write through the parent does.
    let family = |table: &'static str| {
        let first = Ring::DeadLetter.first_slot().0;
        let slots = (0..QUEUE_SLOTS).chain(first..first + DEAD_LETTER_SLOTS);
        let all = slots.flat_map(move |slot| of_slot(table, Slot(slot)));
        once(table.to_owned()).chain(all.map(|child| child.to_string()))
    };
    let history = family(HISTORY).map(|table| (table, SHARE));
    let counters = family(DELTAS).chain(once(FOLDED.to_owned()));
    let counters = counters.map(|table| (table, ACCESS_EXCLUSIVE));
    take_locks(sql, sql!("ExcludeCounters"), history.chain(counters), timeout_ms)
}

pub(super) fn lock_retention(sql: &Texts, timeout_ms: u32) -> Statement {
    let settings = ("dead_letter_queues".to_owned(), "share row exclusive");
    take_locks(sql, sql!("LockRetention"), once(settings), timeout_ms)
}

pub(super) fn truncate(sql: &Texts, ring: Ring, slot: Slot) -> Statement {
    let emptied = listed(children(ring, slot));
    sql.script(sql!("Truncate"), &[("ring", &ring), ("slot", &slot.0), ("children", &emptied)])
}

pub(super) fn truncate_deltas(sql: &Texts, slot: Slot) -> Statement {
    sql.script(sql!("TruncateDeltas"), &[("children", &listed(of_slot(DELTAS, slot)))])
}

fn of_slot(table: &'static str, slot: Slot) -> impl Iterator<Item = Child> {
    children(Ring::of_history(slot), slot).filter(move |child| child.table == table)
}

/// A script that takes table locks in the order given, within `timeout_ms` altogether.
fn take_locks(
    sql: &Texts,
    text: Text,
    locks: impl Iterator<Item = (String, &'static str)>,
    timeout_ms: u32,
) -> Statement {
    let rows =
        locks.zip(1..).map(|((table, mode), place)| format!("({place}, '{table}', '{mode}')"));
    let rows = rows.collect::<Vec<_>>().join(", ");
    sql.script(text, &[("locks", &rows), ("timeout_ms", &timeout_ms)])
}

/// Children as `place, table` rows, in the order given.
fn listed(children: impl Iterator<Item = Child>) -> String {
    let rows = children.zip(1..).map(|(child, place)| format!("({place}, '{child}')"));
    rows.collect::<Vec<_>>().join(", ")
}
