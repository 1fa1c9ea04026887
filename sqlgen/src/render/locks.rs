//! Renders the steps that lock or truncate tables. `awa_core::locks` decides which tables, in which
//! order and mode.

use awa_core::locks::{LockMode, Relation};
use awa_core::{Ring, Slot, Step};

use super::{Query, Texts, sql};
use crate::Statement;
use crate::registry::name_in;

/// A script that takes the step's table locks in order, within `timeout_ms` altogether.
pub(super) fn take(sql: &Texts, query: Query, step: &Step, timeout_ms: u32) -> Statement {
    let rows = step.table_locks().into_iter().zip(1..).map(|(lock, place)| {
        format!("({place}, '{}', '{}')", name_in(lock.relation, lock.slot), mode(lock.mode))
    });
    let rows = rows.collect::<Vec<_>>().join(", ");
    sql.script(query, &[("locks", &rows), ("timeout_ms", &timeout_ms)])
}

pub(super) fn await_holders(sql: &Texts, ring: Ring, slot: Slot, timeout_ms: u32) -> Statement {
    let children = listed(Relation::of_ring(ring), slot);
    sql.script(sql!("ring/AwaitHolders"), &[("children", &children), ("timeout_ms", &timeout_ms)])
}

pub(super) fn truncate(sql: &Texts, ring: Ring, slot: Slot) -> Statement {
    let emptied = listed(Relation::of_ring(ring), slot);
    sql.script(sql!("ring/Truncate"), &[("ring", &ring), ("slot", &slot.0), ("children", &emptied)])
}

pub(super) fn truncate_deltas(sql: &Texts, slot: Slot) -> Statement {
    sql.script(sql!("ring/TruncateDeltas"), &[("children", &listed(&[Relation::Deltas], slot))])
}

const fn mode(mode: LockMode) -> &'static str {
    match mode {
        LockMode::Share => "share",
        LockMode::ShareRowExclusive => "share row exclusive",
        LockMode::AccessExclusive => "access exclusive",
    }
}

/// The slot's partitions as `place, table` rows, in the order given.
fn listed(tables: &[Relation], slot: Slot) -> String {
    let rows = tables.iter().zip(1..);
    let rows = rows.map(|(table, place)| format!("({place}, '{}')", name_in(*table, Some(slot))));
    rows.collect::<Vec<_>>().join(", ")
}
