//! Lists the tables by the catalog, and dumps, resets and shifts all of them.

use awa::tokio_postgres::Client;
use awa_core::{Ring, SchemaName, Span};
use awa_model_tests::history::Rings;
use awa_model_tests::world::World;

/// Tables that the World doesn't have: no step knows the first, no step writes the second, and the third holds a random value.
/// Summaries are judged by the counts that they give. Only programs of v063 read the last table.
const LEFT_OUT: [&str; 5] =
    ["schema_migrations", "schema_home", "history_marker", "completion_summaries", "activations"];

/// Times that the World doesn't store, which are always masked. Every other time is compared by value.
const UNMODELLED_TIMES: [(&str, &str); 11] = [
    ("attempt_state", "heartbeat_at"),
    ("flow_queues", "read_at"),
    ("halted_keys", "halted_at"),
    ("lease_claim_closures", "closed_at"),
    ("leases", "heartbeat_at"),
    ("queues", "declared_at"),
    ("ready_claim_attempt_batches", "spent_at"),
    ("ready_tombstones", "tombstoned_at"),
    ("receipt_completion_tombstones", "deleted_at"),
    ("requests", "requested_at"),
    ("workers", "started_at"),
];

/// The format of `errors[].at`. Like the World's, a dump masks only times in this format.
const ERROR_TIME: &str = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z";

struct Table {
    /// Quoted, with its schema.
    name: String,
    plain: String,
    /// Columns of time, and arrays of time.
    times: Vec<String>,
    arrays: Vec<String>,
}

/// The tables of an installation.
pub(super) struct Tables {
    schema: String,
    all: Vec<Table>,
    /// A query whose rows are the lines of a dump, in any order. It masks times if `$1` is true.
    pub(super) dump: String,
}

impl Tables {
    pub(super) async fn of(client: &Client, schema: &SchemaName) -> Self {
        let columns = "select c.relname::text, a.attname::text, format_type(a.atttypid, null) \
             from pg_class c join pg_attribute a on a.attrelid = c.oid \
             where c.relnamespace = $1::text::regnamespace and c.relkind in ('r', 'p') \
             and not c.relispartition and a.attnum > 0 and not a.attisdropped \
             order by c.relname, a.attname";
        let schema = format!("\"{}\"", schema.as_str());
        let rows = client.query(columns, &[&schema]).await.expect("read the catalog");
        let mut all: Vec<Table> = Vec::new();
        for row in rows {
            let (table, column, kind): (String, String, String) =
                (row.get(0), row.get(1), row.get(2));
            if LEFT_OUT.contains(&table.as_str()) {
                continue;
            }
            if all.last().is_none_or(|last| last.plain != table) {
                let name = format!("{schema}.{table}");
                all.push(Table { name, plain: table, times: Vec::new(), arrays: Vec::new() });
            }
            let last = all.last_mut().expect("a table was just pushed");
            match kind.as_str() {
                "timestamp with time zone" => last.times.push(column),
                "timestamp with time zone[]" => last.arrays.push(column),
                _ => {}
            }
        }
        let dump: Vec<String> = all.iter().map(Table::dump).collect();
        Self { schema, dump: dump.join(" union all "), all }
    }

    /// Resets the tables to their state after the migration, with rings of these sizes.
    pub(super) fn reset(&self, rings: Rings) -> String {
        let s = &self.schema;
        let mut script = String::from("begin;");
        let is_ring = |t: &&Table| t.plain.contains("_ring_") || t.plain == "terminal_count_trust";
        for table in self.all.iter().filter(|t| !is_ring(t) && t.plain != "queues") {
            script += &format!("delete from {};", table.name);
        }
        script += &format!(
            "delete from {s}.queues; update {s}.terminal_count_trust set trusted = true;\
             alter sequence {s}.position_seq restart;\
             alter sequence {s}.lease_claim_receipt_id_seq restart;\
             alter table {s}.requests alter column request_id restart;\
             alter table {s}.queue_lanes alter column lane_id restart;"
        );
        let sizes = [
            ("queue", 0, rings.queue),
            ("lease", 0, rings.lease),
            ("claim", 0, rings.claim),
            ("dead_letter", Ring::DeadLetter.first_slot().0, World::DEAD_LETTER_SLOTS),
        ];
        for (ring, first, slots) in sizes {
            script += &format!(
                "update {s}.{ring}_ring_state set current_slot = {first}, generation = 1, \
                 slot_count = {slots};\
                 delete from {s}.{ring}_ring_slots;\
                 insert into {s}.{ring}_ring_slots (slot, generation, state) \
                 select n, (n = {first})::int, case n when {first} then 'open' else 'pruned' end \
                 from generate_series({first}, {first} + {slots} - 1) as n;"
            );
        }
        script + include_str!("partitions.sql") + "commit"
    }

    /// Moves every stored instant back. Rewriting rows, and the ring's, advances `strays_seq`,
    /// which is then restored: passing time moves no rows.
    pub(super) fn shift(&self, by: Span) -> String {
        let by = format!("{} * interval '1 microsecond'", by.us());
        let strays = format!("{}.strays_seq", self.schema);
        let mut script =
            format!("select set_config('awa.strays', last_value::text, false) from {strays};");
        for table in self.all.iter().filter(|t| !t.times.is_empty() || !t.arrays.is_empty()) {
            let times = table.times.iter().map(|c| format!("{c} = {c} - {by}"));
            let arrays = table.arrays.iter().map(|c| {
                format!("{c} = array(select t - {by} from unnest({c}) with ordinality as u (t, n) order by n)")
            });
            let set: Vec<String> = times.chain(arrays).collect();
            script += &format!("update {} set {};", table.name, set.join(", "));
        }
        script + &format!("select setval('{strays}', current_setting('awa.strays')::bigint)")
    }
}

impl Table {
    /// The arms of a `CASE` that show the columns of time.
    fn time_arms(&self) -> String {
        let us = |time: &str| format!("lower(round(extract(epoch from {time}) * 1000000)::text)");
        let mut arms = String::new();
        for column in self.times.iter().chain(&self.arrays) {
            let shown = if UNMODELLED_TIMES.contains(&(self.plain.as_str(), column.as_str())) {
                "'set'".to_owned()
            } else if self.arrays.contains(column) {
                format!(
                    "(select '[' || string_agg({}, ', ') || ']' from unnest(t.{column}) u)",
                    us("u")
                )
            } else {
                us(&format!("t.{column}"))
            };
            arms +=
                &format!("when key = '{column}' then case when $1 then 'set' else {shown} end ");
        }
        arms
    }

    fn dump(&self) -> String {
        let times = self.time_arms();
        format!(
            "select '{0}: ' || (select string_agg(key || '=' || case \
             when value is null then 'null' {times} when key in ('revision', 'secret', 'body', 'kept_body', 'terms') then 'set' \
             when key = 'value' and '{0}' in ('promises', 'attempt_progress') then (to_jsonb(t) -> key)::text \
             when key = 'payload' and $1 then regexp_replace(\
                 regexp_replace(value, '\"at\": \"{ERROR_TIME}\"', '\"at\": \"set\"', 'g'), \
                 '\"(ms|due_us)\": (\"[^\"]*\"|[0-9.]+)', '\"\\1\": \"set\"', 'g') \
             else value end, ' ' order by key collate \"C\") from jsonb_each_text(to_jsonb(t))) \
             from {1} t",
            self.plain, self.name
        )
    }
}
