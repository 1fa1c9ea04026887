//! Lists every table of the schema once, with its ring.

use awa_core::locks::Relation;
use awa_core::{Ring, Slot};

/// One table of the installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Table {
    /// The table's name, without the schema. A ring's table has a child per slot, called `name_slot`.
    pub name: &'static str,
    /// The ring that the table belongs to; `None` for a plain table.
    pub ring: Option<Ring>,
}

const fn turning(relation: Relation, ring: Ring) -> Table {
    Table { name: name_of(relation), ring: Some(ring) }
}

const fn plain(name: &'static str) -> Table {
    Table { name, ring: None }
}

/// The tables in the lock order that [`Relation`] defines. Reads of several tables name them in
/// this order too.
pub const TABLES: &[Table] = &[
    turning(Relation::Ready, Ring::Queue),
    turning(Relation::Tombstones, Ring::Queue),
    turning(Relation::Evidence, Ring::Queue),
    turning(Relation::Completions, Ring::Queue),
    turning(Relation::HiddenCompletions, Ring::Queue),
    turning(Relation::History, Ring::Queue),
    turning(Relation::Deltas, Ring::Queue),
    turning(Relation::ClaimBatches, Ring::Claim),
    turning(Relation::Claims, Ring::Claim),
    turning(Relation::ClosureBatches, Ring::Claim),
    turning(Relation::Closures, Ring::Claim),
    turning(Relation::Leases, Ring::Lease),
    plain("attempt_state"),
    plain("deferred_jobs"),
    plain(name_of(Relation::Counters)),
    plain("queue_terminal_rollups"),
    plain("terminal_count_trust"),
    plain("completion_summaries"),
    plain("queues"),
    plain("queue_lanes"),
    plain("removed_queues"),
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
    plain(name_of(Relation::RetentionSettings)),
    plain("dead_letter_ring_state"),
    plain("dead_letter_ring_slots"),
    plain("schedules"),
    plain("requests"),
    plain("request_outcomes"),
    plain("time_reports"),
    plain("activity_samples"),
    plain("retentions"),
    plain("completed_retention"),
    plain("prune_yields"),
    plain("truncations"),
    plain("promises"),
    plain("messages"),
    plain("needs"),
    plain("watches"),
    plain("wake_ups"),
    plain("failure_hooks"),
    plain("queue_restored_counts"),
    plain("open_retries"),
    plain("queue_limits"),
    plain("declared_limits"),
    plain("group_limits"),
    plain("group_pauses"),
    plain("halted_keys"),
    plain("flow_queues"),
    plain("flow_groups"),
    plain("flow_orders"),
    plain("flow_attempts"),
    plain("named_rates"),
    plain("rate_buckets"),
    plain("leadership"),
    plain("schema_home"),
    plain("history_marker"),
    plain("activations"),
    plain("notification_settings"),
    plain("schema_migrations"),
];

/// The table's name, without the schema.
pub(crate) const fn name_of(relation: Relation) -> &'static str {
    match relation {
        Relation::Ready => "ready_entries",
        Relation::Tombstones => "ready_tombstones",
        Relation::Evidence => "ready_claim_attempt_batches",
        Relation::Completions => "receipt_completion_batches",
        Relation::HiddenCompletions => "receipt_completion_tombstones",
        Relation::History => "done_entries",
        Relation::Deltas => "queue_terminal_count_deltas",
        Relation::ClaimBatches => "lease_claim_batches",
        Relation::Claims => "lease_claims",
        Relation::ClosureBatches => "lease_claim_closure_batches",
        Relation::Closures => "lease_claim_closures",
        Relation::Leases => "leases",
        Relation::Counters => "queue_terminal_live_counts",
        Relation::RetentionSettings => "dead_letter_queues",
    }
}

/// The name of the table's partition for `slot`, or of the table itself.
pub(crate) fn name_in(relation: Relation, slot: Option<Slot>) -> String {
    let name = name_of(relation);
    slot.map_or_else(|| name.to_owned(), |slot| format!("{name}_{}", slot.0))
}
