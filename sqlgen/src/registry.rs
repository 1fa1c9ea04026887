//! Lists every table of the schema once, with its ring.

use awa_core::{Ring, Slot};

/// One table of the installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Table {
    /// The table's name, without the schema. A ring's table has a child per slot, called `name_slot`.
    pub name: &'static str,
    /// The ring that the table belongs to; `None` for a plain table.
    pub ring: Option<Ring>,
}

const fn turning(name: &'static str, ring: Ring) -> Table {
    Table { name, ring: Some(ring) }
}

const fn plain(name: &'static str) -> Table {
    Table { name, ring: None }
}

/// The tables in the order in which statements touch and lock them: prune locks children in this
/// order, and reads of several tables name them in it.
pub const TABLES: &[Table] = &[
    turning("ready_entries", Ring::Queue),
    turning("ready_tombstones", Ring::Queue),
    turning("ready_claim_attempt_batches", Ring::Queue),
    turning("receipt_completion_batches", Ring::Queue),
    turning("receipt_completion_tombstones", Ring::Queue),
    turning("done_entries", Ring::Queue),
    turning("queue_terminal_count_deltas", Ring::Queue),
    turning("lease_claim_batches", Ring::Claim),
    turning("lease_claims", Ring::Claim),
    turning("lease_claim_closure_batches", Ring::Claim),
    turning("lease_claim_closures", Ring::Claim),
    turning("leases", Ring::Lease),
    plain("attempt_state"),
    plain("deferred_jobs"),
    plain("queue_terminal_live_counts"),
    plain("queue_terminal_rollups"),
    plain("terminal_count_trust"),
    plain("queues"),
    plain("queue_lanes"),
    plain("queue_ring_state"),
    plain("queue_ring_slots"),
    plain("lease_ring_state"),
    plain("lease_ring_slots"),
    plain("claim_ring_state"),
    plain("claim_ring_slots"),
    plain("workers"),
    plain("cancel_requests"),
    plain("attempt_progress"),
    plain("job_keys"),
    plain("pauses"),
    plain("dead_letter_queues"),
    plain("dead_letter_ring_state"),
    plain("dead_letter_ring_slots"),
    plain("schedules"),
    plain("requests"),
    plain("request_outcomes"),
    plain("time_reports"),
    plain("retentions"),
    plain("prune_yields"),
    plain("truncations"),
    plain("leadership"),
    plain("schema_home"),
    plain("history_marker"),
    plain("schema_migrations"),
];

/// The tables of the queue ring that have slots for dead letters, too.
const HISTORY: [&str; 2] = ["done_entries", "queue_terminal_count_deltas"];

impl Table {
    /// Whether slots of `ring` are partitions of the table.
    pub(crate) fn is_in(&self, ring: Ring) -> bool {
        match ring {
            Ring::DeadLetter => HISTORY.contains(&self.name),
            Ring::Queue | Ring::Lease | Ring::Claim => self.ring == Some(ring),
        }
    }
}

/// A ring table's child for one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Child {
    pub(crate) table: &'static str,
    slot: Slot,
}

impl core::fmt::Display for Child {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}_{}", self.table, self.slot.0)
    }
}

/// The children of a slot, in lock order.
pub(crate) fn children(ring: Ring, slot: Slot) -> impl Iterator<Item = Child> {
    let of_ring = TABLES.iter().filter(move |t| t.is_in(ring));
    of_ring.map(move |t| Child { table: t.name, slot })
}
