//! The statements that also exist as PL/pgSQL functions, whose plans the server caches. Connections
//! that cannot prepare statements call these functions instead. All connections call the [`STANDALONE`] functions.
//!
//! `migrations/sql/cached.sql` defines them, and is generated from the same `.sql` files.

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod generate;

use awa_core::{SchemaName, Slot};

use crate::template::{quoted, quoted_literal, template};

/// A function that executes the statement in `file`.
pub(crate) struct Function {
    file: &'static str,
    name: &'static str,
    /// The types of the statement's parameters.
    parameters: &'static [&'static str],
    /// Whether the statement can name one slot's tables. The slot is then the last argument, or
    /// NULL for all slots.
    per_slot: bool,
}

const CLAIM: &[&str] = &[
    "bigint", "text", "bigint", "bigint[]", "bigint[]", "bigint", "bigint", "bigint", "int",
    "bigint", "bigint", "bigint",
];

const FUNCTIONS: &[Function] = &[
    Function {
        file: "EnqueueReadyOne",
        name: "cached_enqueue",
        parameters: &["bigint", "text", "jsonb", "smallint", "jsonb"],
        per_slot: false,
    },
    Function {
        file: "PollLanes",
        name: "cached_poll",
        parameters: &["bigint[]", "text[]", "bigint[]", "int[]", "int[]", "bigint[]", "bigint[]"],
        per_slot: false,
    },
    Function {
        file: "ReadPosition",
        name: "cached_position",
        parameters: &["bigint"],
        per_slot: false,
    },
    Function { file: "ClaimReady", name: "cached_claim", parameters: CLAIM, per_slot: true },
    Function {
        file: "ClaimReadyOpen",
        name: "cached_claim_open",
        parameters: CLAIM,
        per_slot: true,
    },
    Function {
        file: "CompleteCompact",
        name: "cached_complete",
        parameters: &["bigint[]", "int[]", "int[]", "int[]", "bigint[]", "bigint[]"],
        per_slot: true,
    },
    Function {
        file: "CompleteCompactOne",
        name: "cached_complete_one",
        parameters: &["bigint", "int", "bigint", "bigint"],
        per_slot: true,
    },
    Function {
        file: "CloseAttempts",
        name: "cached_close",
        parameters: &[
            "bigint[]", "int[]", "int[]", "int[]", "bigint[]", "bigint[]", "text[]", "text[]",
            "bigint[]", "bigint", "bigint[]",
        ],
        per_slot: true,
    },
    Function { file: "ReadFlow", name: "cached_flow", parameters: &["text"], per_slot: false },
    Function {
        file: "FindWaiting",
        name: "cached_waiting",
        parameters: &[
            "text", "text", "bigint", "bigint[]", "bigint[]", "bigint", "bigint", "bigint", "int",
            "bigint", "bigint",
        ],
        per_slot: true,
    },
    Function {
        file: "CheckAttempts",
        name: "cached_attempts",
        parameters: &["text", "bigint[]", "bigint"],
        per_slot: false,
    },
    Function {
        file: "ReadGroups",
        name: "cached_groups",
        parameters: &["text", "text[]", "bigint", "bigint", "bigint"],
        per_slot: false,
    },
    Function {
        file: "ReadOrders",
        name: "cached_orders",
        parameters: &["text", "text[]", "text[]", "boolean[]"],
        per_slot: false,
    },
    Function {
        file: "ClaimInPlace",
        name: "cached_claim_in_place",
        parameters: &[
            "int[]",
            "bigint[]",
            "bigint[]",
            "bigint",
            "timestamptz",
            "timestamptz",
            "bigint",
        ],
        per_slot: true,
    },
    Function {
        file: "ParkJobs",
        name: "cached_park",
        parameters: &[
            "text",
            "bigint",
            "int[]",
            "bigint[]",
            "bigint[]",
            "text[]",
            "text[]",
            "smallint[]",
            "bigint[]",
        ],
        per_slot: false,
    },
    Function {
        file: "ReparkJobs",
        name: "cached_repark",
        parameters: &["bigint[]", "bigint[]", "text[]", "text[]", "smallint[]", "bigint[]"],
        per_slot: false,
    },
    Function {
        file: "ServeJobs",
        name: "cached_serve",
        parameters: &[
            "text",
            "text[]",
            "smallint[]",
            "bigint[]",
            "bigint[]",
            "bigint",
            "bigint",
            "timestamptz",
            "timestamptz",
            "bigint",
        ],
        per_slot: false,
    },
    Function {
        file: "StoreFlow",
        name: "cached_store_flow",
        parameters: &[
            "text",
            "bigint",
            "bigint",
            "bigint",
            "bigint",
            "timestamptz",
            "bigint",
            "bigint",
            "bigint",
            "bigint",
            "bigint",
            "bigint",
            "bigint",
            "bigint",
            "text",
            "text",
            "text",
            "text[]",
            "text[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "text[]",
            "text[]",
            "text[]",
            "text[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "bigint[]",
            "text[]",
            "text[]",
            "bigint",
            "bigint[]",
            "bigint",
        ],
        per_slot: false,
    },
    Function {
        file: "PollLimited",
        name: "cached_poll_limited",
        parameters: &[
            "bigint[]", "text[]", "bigint[]", "int[]", "int[]", "bigint[]", "bigint[]", "bigint",
        ],
        per_slot: false,
    },
];

/// Frequent small transactions. Their functions carry the settings that a transaction block would make, so that
/// each costs one short message.
const STANDALONE: &[Function] = &[
    Function {
        file: "ClaimSingle",
        name: "claim_single",
        parameters: &[
            "int", "bigint", "bigint", "boolean", "bigint[]", "bigint[]", "boolean", "bigint",
            "bigint", "bigint", "bigint",
        ],
        per_slot: true,
    },
    Function {
        file: "CompleteSingle",
        name: "complete_single",
        parameters: &["int", "int", "bigint", "int", "bigint", "bigint", "timestamptz"],
        per_slot: true,
    },
    Function {
        file: "PollOpen",
        name: "poll_open",
        parameters: &["bigint[]", "bigint[]", "bigint", "bigint", "bigint"],
        per_slot: true,
    },
    Function { file: "CheckDue", name: "check_due", parameters: &[], per_slot: false },
    Function {
        file: "CheckRescues",
        name: "check_rescues",
        parameters: &["bigint"],
        per_slot: false,
    },
    Function { file: "CheckRings", name: "check_rings", parameters: &[], per_slot: false },
];

pub(crate) fn is_standalone(file: &str) -> bool {
    STANDALONE.iter().any(|function| function.file == file)
}

/// The call that replaces the statement in `file`, if there is one.
pub(crate) fn call(schema: &SchemaName, file: &str, slot: Option<Slot>) -> Option<String> {
    let function = FUNCTIONS.iter().chain(STANDALONE).find(|function| function.file == file)?;
    let mut arguments: Vec<_> = (1..=function.parameters.len()).map(|n| format!("${n}")).collect();
    if function.per_slot {
        arguments.push(slot.map_or_else(|| "null".to_owned(), |slot| slot.0.to_string()));
    }
    let (schema, name) = (quoted(schema.as_str()), function.name);
    // See `Xid8`.
    let columns =
        if file == "EnqueueReadyOne" { "job_id, pg_catalog.xid8send(xid) as xid" } else { "*" };
    let call = format!("select {columns} from {schema}.{name}({})", arguments.join(", "));
    // The functions cannot check this themselves, because older releases call them without that setting.
    Some(if matches!(file, "CompleteCompact" | "CompleteCompactOne" | "CloseAttempts") {
        format!("{call} where {}", template!("leaf/is_fenced").spell_alone(&[]).trim_end())
    } else {
        call
    })
}

/// The functions' signatures, as a list of SQL literals.
pub(crate) fn signatures(schema: &SchemaName) -> String {
    let schema = quoted(schema.as_str());
    let literal =
        |function: &Function| quoted_literal(&format!("{schema}.{}", function.signature()));
    FUNCTIONS.iter().map(literal).collect::<Vec<_>>().join(", ")
}

impl Function {
    fn signature(&self) -> String {
        let slot = if self.per_slot { ", int" } else { "" };
        format!("{}({}{slot})", self.name, self.parameters.join(", "))
    }
}
