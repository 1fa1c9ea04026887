//! Generates `migrations/sql/cached.sql` and `migrations/sql/generated`, and checks that the
//! committed files are current.

use std::fmt::Display;
use std::{env, fs};

use awa_core::SchemaName;
use awa_core::limits::{CLAIM_SLOTS, QUEUE_SLOTS};

use super::{CHAINED, FUNCTIONS, Function, OWN_XID, STANDALONE, is_standalone};
use crate::declaration::Field;
use crate::template::{Template, Words, template};

const HEAD: &str = "\
-- Generated from sqlgen/sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
--
-- Each function executes one statement with the caller's privileges, so that the server caches its plan for clients that
-- cannot prepare statements. They are volatile: a statement must take its snapshot after its locks (docs/VISIBILITY.md).
-- Their planner settings keep a caller's own settings out of the cached plans.
do {quote}
declare
  schema constant text := pg_catalog.quote_ident({schema_name});
  -- Arguments 2 to 6 of each format string. The first is the slot, and the last the suffix of its tables.
  names  constant text[] := array[schema, schema || '.position_seq', schema || '.open_segment_seq', schema || '.strays_seq',
                                  schema || '.lease_claim_receipt_id_seq'];
  body   text;
begin
";

/// Each placeholder of a statement, with its format specifier.
const WORDS: [(&str, &str); 8] = [
    ("slot", "%1$s"),
    ("in_slot", "%7$s"),
    ("schema", "%2$s"),
    ("schema_name", "(pg_catalog.parse_ident(%2$L))[1]"),
    ("position_seq", "%3$L::pg_catalog.regclass"),
    ("open_segment_seq", "%4$L::pg_catalog.regclass"),
    ("strays_seq", "%5$L::pg_catalog.regclass"),
    ("receipt_seq", "%6$L::pg_catalog.regclass"),
];

fn settings(function: &Function) -> &'static str {
    match function.template.name {
        // It needs no setting, not even a search path, and each would cost time on every call.
        "EnqueueReadyOne" => "",
        // A bitmap scan would read a whole backlog of due jobs.
        "PromoteFrom" => {
            "set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms' set enable_bitmapscan = off"
        }
        // As in Begin.sql and WaitBriefly.sql.
        file if is_standalone(file) => {
            "set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'"
        }
        // They make settings for the rest of the transaction, which a SET clause would undo, or they read no table.
        "TryLane" | "LockLane" | "LockLanes" | "Fence" | "FenceClaims" | "HoldAttempt" | "WaitBriefly" | "CheckWritable" | "ReadOwnXid" => "set search_path = pg_catalog, pg_temp",
        // Their statements are planned each time.
        "LeaveProgress" | "ReadJournal" | "FindLostClaims" => {
            "set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_custom_plan"
        }
        file if CHAINED.iter().any(|function| function.template.name == file) => {
            "set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off"
        }
        // As in LockLanes.sql.
        file if is_in("flow", file) => {
            "set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan"
        }
        _ => {
            "set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan"
        }
    }
}

fn is_in(folder: &str, file: &str) -> bool {
    fs::exists(format!("{}/sql/{folder}/{file}.sql", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The statement, with its leaves and `words` filled in.
fn expand(template: Template, words: &Words<'_>) -> String {
    // This check belongs to the function's caller: see `Function::guard`.
    let is_fenced =
        format!("     and {}\n", template!("leaf/is_fenced").spell_alone(&[]).trim_end());
    let schema = SchemaName::new("not_a_parameter").unwrap();
    let text = template.spell_with(&schema, words).replace(&is_fenced, "");
    assert!(
        !text.contains("not_a_parameter"),
        "{} has a placeholder without a value",
        template.name
    );
    text
}

/// The columns that begin a line of `returns table`. The checksum of the functions covers these line breaks.
fn line_starts(function: &Function) -> &'static [&'static str] {
    match function.template.name {
        "ClaimReady" | "ClaimReadyOpen" | "ClaimSingle" => &["batch_ids", "run_at", "is_done"],
        "ReadFlow" => {
            &["is_removed", "group_period_us", "revision", "clock", "due_from", "sweep_order"]
        }
        "FindWaiting" => &["lane_id"],
        "ReadGroups" => &["turn", "paused_until", "is_last_attempt"],
        "ReadOrders" => &["job_id"],
        "ClaimInPlace" => &["max_attempts"],
        "ServeJobs" => &["place", "created_at"],
        _ => &[],
    }
}

/// The list in `returns table`.
fn columns(function: &Function) -> String {
    if function.column_names.is_empty() {
        return "nothing boolean".to_owned();
    }
    let columns = function.template.columns().into_iter().map(|Field { name, ty }| {
        let space = if line_starts(function).contains(&name) { "\n      " } else { " " };
        match name {
            // A keyword.
            "position" => format!("{space}\"position\" {ty}"),
            _ => format!("{space}{name} {ty}"),
        }
    });
    Vec::from_iter(columns).join(",").trim_start().to_owned()
}

/// The function's statement as a format string.
fn statement(function: &Function) -> String {
    // NUL stands in for a specifier's percent sign while the statement's own are escaped.
    let marked: Vec<_> =
        WORDS.iter().map(|(word, text)| (*word, text.replace('%', "\0"))).collect();
    let mut words: Vec<(&str, &dyn Display)> =
        marked.iter().map(|(word, text)| (*word, text as _)).collect();
    let lock_class = format!("${}", function.arity() + 1);
    words.extend(function.locks.then_some(("lock_class", &lock_class as &dyn Display)));
    let text = expand(function.template, &words);
    text.trim_end().replace('%', "%%").replace('\0', "%")
}

/// The function's result type, and the PL/pgSQL that executes its statement.
fn result_and_query(function: &Function) -> (String, String) {
    let statement = statement(function);
    if let Some(insert) = statement.strip_suffix(&format!(", {OWN_XID}")) {
        let query =
            format!("declare\n  job bigint;\nbegin\n{insert} into job;\nreturn job;\nend;\n");
        return ("bigint".to_owned(), query);
    }
    let query = if function.column_names.is_empty() {
        format!("\nperform{};\n", statement.strip_prefix("select").unwrap())
    } else if statement.starts_with("declare") {
        format!("\n{statement};\n")
    } else {
        format!("return query\n{statement};\n")
    };
    (format!("table ({})", columns(function)), query)
}

fn definition(function: &Function) -> String {
    let (signature, settings) = (function.signature(), settings(function));
    let (result, query) = result_and_query(function);
    let closes = is_in("attempt", function.template.name)
        || matches!(function.template.name, "CompleteSingle" | "RetrySingle");
    let slots = if closes { CLAIM_SLOTS } else { QUEUE_SLOTS };
    let (slot, last) = (function.arity() + 1, slots - 1);
    let body = if function.per_slot && is_standalone(function.template.name) {
        // Each comparison is set up again in every transaction, so the slot is chosen in two levels.
        format!(
            "  select 'case ${slot} / 4 ' || pg_catalog.string_agg(case s.slot % 4 when 0 then 'when ' || s.slot / 4 || ' then case ${slot} ' else '' end
           || pg_catalog.format($sql$when %1$s then {query}$sql$, variadic s.slot::text || names || ('_' || s.slot))
           || case when s.slot % 4 = 3 or s.slot = {last} then 'end case; ' else '' end, '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, {last}) as s (slot);"
        )
    } else if function.per_slot {
        // Slot -1 stands for NULL, in statements that have a form for all slots.
        let first = if matches!(function.template.name, "ClaimReadyOpen" | "CompleteCompactOne") {
            0
        } else {
            -1
        };
        format!(
            "  select 'case coalesce(${slot}, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then {query}$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series({first}, {last}) as s (slot);"
        )
    } else {
        format!(
            "  body := pg_catalog.format($sql${query}$sql$, variadic ''::text || names || ''::text);"
        )
    };
    format!(
        "
  -- {}.sql
{body}
  execute pg_catalog.format($sql$
    create or replace function %s.{signature}
    returns {result}
    language plpgsql volatile {settings}
    as %L$sql$, schema, E'#variable_conflict use_column\\nbegin\\n' || body || E'\\nend');
",
        function.template.name
    )
}

#[test]
fn the_cached_functions_execute_the_current_statements() {
    let definitions: String =
        FUNCTIONS.iter().chain(&*STANDALONE).chain(&*CHAINED).map(definition).collect();
    let generated = format!("{HEAD}{}end\n{{quote}};\n", &definitions[1..]);
    assert_is_current("cached.sql", &generated);
}

/// SQL functions such as `counts` and the view `live_jobs` embed these statements.
#[test]
fn the_embedded_statements_are_current() {
    for (folder, template) in [
        ("ring", template!("ring/ReadCounts")),
        ("admin", template!("admin/LocateJob")),
        ("admin", template!("admin/LoadJob")),
        ("workflow", template!("workflow/RestoreDependants")),
        ("workflow", template!("workflow/CancelChildren")),
        ("leaf", template!("leaf/deferred_by_id")),
        ("leaf", template!("leaf/is_deliberate")),
        ("leaf", template!("leaf/is_suspended")),
        ("leaf", template!("leaf/open_carried")),
        ("leaf", template!("leaf/own_functions")),
        ("leaf", template!("leaf/lost_restrictions")),
    ] {
        let words: &Words<'_> = &[
            ("schema", &"{schema}"),
            ("schema_name", &"{schema_name}"),
            ("position_seq", &"{position_seq}"),
            ("in_slot", &""),
        ];
        let text = expand(template, words);
        let indented: String = text.lines().flat_map(|line| ["    ", line, "\n"]).collect();
        let file = template.name;
        let head = format!(
            "-- Generated from sqlgen/sql/{folder}/{file}.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.\n"
        );
        assert_is_current(&format!("generated/{file}.sql"), &(head + &indented));
    }
}

/// Compares a file below `migrations/sql` with its generated text, or rewrites it on request.
fn assert_is_current(file: &str, generated: &str) {
    let path = format!("{}/../migrations/sql/{file}", env!("CARGO_MANIFEST_DIR"));
    if env::var_os("AWA_UPDATE_DOCS").is_some() {
        fs::write(&path, generated).unwrap();
    }
    assert!(
        fs::read_to_string(&path).unwrap() == generated,
        "{path} is outdated: see its first line"
    );
}
