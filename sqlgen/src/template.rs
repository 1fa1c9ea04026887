//! Fills a schema, a slot and shared fragments into a statement's text.

use std::fmt::Display;

use awa_core::locks::Relation;
use awa_core::{Ring, SchemaName, Slot};

use crate::names::dollar_quote;
pub(crate) use crate::names::{quoted, quoted_literal};
use crate::params;
use crate::registry::{TABLES, name_of};

/// The text of one `.sql` file, or of a leaf that several share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Template {
    /// The file's name, without its folder and its extension.
    pub(crate) name: &'static str,
    /// The variant, if the file has several.
    pub(crate) part: &'static str,
    /// What precedes the variants.
    pub(crate) header: &'static str,
    pub(crate) text: &'static str,
}

/// The template in a file below `sql/`.
macro_rules! template {
    ($path:literal) => {
        const {
            let text = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/sql/", $path, ".sql"));
            $crate::template::Template::new($path, text)
        }
    };
}
pub(crate) use template;

/// Values for names in braces.
pub(crate) type Words<'a> = [(&'a str, &'a dyn Display)];

/// Fragments that several statements share, by the name that stands in braces. A fragment that
/// names another comes before it.
const LEAVES: &[(&str, &str)] = &[
    ("carry_chosen", include_str!("../sql/leaf/carry_chosen.sql")),
    ("dropped", include_str!("../sql/leaf/dropped.sql")),
    ("fits_deferred", include_str!("../sql/leaf/fits_deferred.sql")),
    ("fits_ended", include_str!("../sql/leaf/fits_ended.sql")),
    ("fits_content", include_str!("../sql/leaf/fits_content.sql")),
    ("named_keys", "{digests}"),
    ("digests", include_str!("../sql/leaf/digests.sql")),
    ("is_row_of_key", include_str!("../sql/leaf/is_row_of_key.sql")),
    ("reason", include_str!("../sql/leaf/reason.sql")),
    ("job_place", include_str!("../sql/leaf/job_place.sql")),
    ("unclaimed", include_str!("../sql/leaf/unclaimed.sql")),
    ("unclaimed_of_many", include_str!("../sql/leaf/unclaimed_of_many.sql")),
    ("unmoved", include_str!("../sql/leaf/unmoved.sql")),
    ("append_written", include_str!("../sql/leaf/append_written.sql")),
    ("is_expired", include_str!("../sql/leaf/is_expired.sql")),
    ("unfit_key", include_str!("../sql/leaf/unfit_key.sql")),
    ("is_stopped", include_str!("../sql/leaf/is_stopped.sql")),
    ("summarized_slots", include_str!("../sql/leaf/summarized_slots.sql")),
    ("claimed_pairs", include_str!("../sql/leaf/claimed_pairs.sql")),
    ("completions", include_str!("../sql/leaf/completions.sql")),
    ("summaries", include_str!("../sql/leaf/summaries.sql")),
    ("spent_to", include_str!("../sql/leaf/spent_to.sql")),
    ("lane_set", include_str!("../sql/leaf/lane_set.sql")),
    ("in_lanes", include_str!("../sql/leaf/in_lanes.sql")),
    ("measured_waiting", include_str!("../sql/leaf/measured_waiting.sql")),
    ("pending", include_str!("../sql/leaf/pending.sql")),
    ("is_restorable", include_str!("../sql/leaf/is_restorable.sql")),
    ("wanted_keys", include_str!("../sql/leaf/wanted_keys.sql")),
    ("wanted_rows", include_str!("../sql/leaf/wanted_rows.sql")),
    ("body", include_str!("../sql/leaf/body.sql")),
    ("retry_removed", include_str!("../sql/leaf/retry_removed.sql")),
    ("append_removed", include_str!("../sql/leaf/append_removed.sql")),
    ("table_holders", include_str!("../sql/leaf/table_holders.sql")),
    ("table_parts", include_str!("../sql/leaf/table_parts.sql")),
    ("ring_slots", include_str!("../sql/leaf/ring_slots.sql")),
    ("take_locks", include_str!("../sql/leaf/take_locks.sql")),
    ("truncate_filled", include_str!("../sql/leaf/truncate_filled.sql")),
    ("is_carried", include_str!("../sql/leaf/is_carried.sql")),
    ("is_retained", include_str!("../sql/leaf/is_retained.sql")),
    ("counter_bucket", include_str!("../sql/leaf/counter_bucket.sql")),
    ("open_of_lanes", include_str!("../sql/leaf/open_of_lanes.sql")),
    ("carriable", include_str!("../sql/leaf/carriable.sql")),
    ("open_in_slot", include_str!("../sql/leaf/open_in_slot.sql")),
    ("open_carried", include_str!("../sql/leaf/open_carried.sql")),
    ("closures", include_str!("../sql/leaf/closures.sql")),
    ("open_receipts", include_str!("../sql/leaf/open_receipts.sql")),
    ("open_attempts", include_str!("../sql/leaf/open_attempts.sql")),
    ("fence_key", include_str!("../sql/leaf/fence_key.sql")),
    ("unproved", include_str!("../sql/leaf/unproved.sql")),
    ("sequences", include_str!("../sql/leaf/sequences.sql")),
    ("is_writable", include_str!("../sql/leaf/is_writable.sql")),
    ("next_batch", include_str!("../sql/leaf/next_batch.sql")),
    ("batch_of_receipt", include_str!("../sql/leaf/batch_of_receipt.sql")),
    ("polled_lanes", include_str!("../sql/leaf/polled_lanes.sql")),
    ("holding_lanes", include_str!("../sql/leaf/holding_lanes.sql")),
    ("known_low", include_str!("../sql/leaf/known_low.sql")),
    ("spent_above", include_str!("../sql/leaf/spent_above.sql")),
    ("stretches", include_str!("../sql/leaf/stretches.sql")),
    ("gaps", include_str!("../sql/leaf/gaps.sql")),
    ("claim_bounds", include_str!("../sql/leaf/claim_bounds.sql")),
    ("stays", include_str!("../sql/leaf/stays.sql")),
    ("waiting_job", include_str!("../sql/leaf/waiting_job.sql")),
    ("cut", include_str!("../sql/leaf/cut.sql")),
    ("claim_batch", include_str!("../sql/leaf/claim_batch.sql")),
    ("claim_written", include_str!("../sql/leaf/claim_written.sql")),
    ("no_job", include_str!("../sql/leaf/no_job.sql")),
    ("claimed_job", include_str!("../sql/leaf/claimed_job.sql")),
    ("complete_one", include_str!("../sql/leaf/complete_one.sql")),
    ("store_result", include_str!("../sql/leaf/store_result.sql")),
    ("open_single", include_str!("../sql/leaf/open_single.sql")),
    ("payload_object", include_str!("../sql/leaf/payload_object.sql")),
    ("errors_with", include_str!("../sql/leaf/errors_with.sql")),
    ("run_time", include_str!("../sql/leaf/run_time.sql")),
    ("is_later", include_str!("../sql/leaf/is_later.sql")),
    ("clock", include_str!("../sql/leaf/clock.sql")),
    ("clock_after", include_str!("../sql/leaf/clock_after.sql")),
    ("window_low", include_str!("../sql/leaf/window_low.sql")),
    ("ready_first", include_str!("../sql/leaf/ready_first.sql")),
    ("named_claims", include_str!("../sql/leaf/named_claims.sql")),
    ("named_batches", include_str!("../sql/leaf/named_batches.sql")),
    ("single_closures", include_str!("../sql/leaf/single_closures.sql")),
    ("same_history", include_str!("../sql/leaf/same_history.sql")),
    ("is_fenced", include_str!("../sql/leaf/is_fenced.sql")),
    ("fence", include_str!("../sql/leaf/fence.sql")),
    ("fence_attempt", include_str!("../sql/leaf/fence_attempt.sql")),
    ("proved", include_str!("../sql/leaf/proved.sql")),
    ("held", include_str!("../sql/leaf/held.sql")),
    ("released", include_str!("../sql/leaf/released.sql")),
    ("given_progress", include_str!("../sql/leaf/given_progress.sql")),
    ("left_progress", include_str!("../sql/leaf/left_progress.sql")),
    ("left_logs", include_str!("../sql/leaf/left_logs.sql")),
    ("progressed", include_str!("../sql/leaf/progressed.sql")),
    ("requested", include_str!("../sql/leaf/requested.sql")),
    ("forgotten", include_str!("../sql/leaf/forgotten.sql")),
    ("keyed_jobs", include_str!("../sql/leaf/keyed_jobs.sql")),
    ("holds_again", include_str!("../sql/leaf/holds_again.sql")),
    ("key_states", include_str!("../sql/leaf/key_states.sql")),
    ("is_undeclared", include_str!("../sql/leaf/is_undeclared.sql")),
    ("has_lanes", include_str!("../sql/leaf/has_lanes.sql")),
    ("accounted", include_str!("../sql/leaf/accounted.sql")),
    ("pause", include_str!("../sql/leaf/pause.sql")),
    ("is_copy", include_str!("../sql/leaf/is_copy.sql")),
    ("miscounted", include_str!("../sql/leaf/miscounted.sql")),
    ("dead_letters", include_str!("../sql/leaf/dead_letters.sql")),
    ("keeping", include_str!("../sql/leaf/keeping.sql")),
    ("add_folded", include_str!("../sql/leaf/add_folded.sql")),
    ("unfit_waiting", include_str!("../sql/leaf/unfit_waiting.sql")),
    ("hidden_error", include_str!("../sql/leaf/hidden_error.sql")),
    ("child_error", include_str!("../sql/leaf/child_error.sql")),
    ("has_key", include_str!("../sql/leaf/has_key.sql")),
    ("unfit_ended", include_str!("../sql/leaf/unfit_ended.sql")),
    ("deferred_job", include_str!("../sql/leaf/deferred_job.sql")),
    ("first_deferred", include_str!("../sql/leaf/first_deferred.sql")),
    ("is_suspended", include_str!("../sql/leaf/is_suspended.sql")),
    ("page_of_needs", include_str!("../sql/leaf/page_of_needs.sql")),
    ("is_deliberate", include_str!("../sql/leaf/is_deliberate.sql")),
    ("promise", include_str!("../sql/leaf/promise.sql")),
    ("held_queues", include_str!("../sql/leaf/held_queues.sql")),
    ("flow_keys", include_str!("../sql/leaf/flow_keys.sql")),
    ("has_groups", include_str!("../sql/leaf/has_groups.sql")),
    ("last_position", include_str!("../sql/leaf/last_position.sql")),
    ("noted_keys", include_str!("../sql/leaf/noted_keys.sql")),
    ("limit_columns", include_str!("../sql/leaf/limit_columns.sql")),
    ("append_promoted", include_str!("../sql/leaf/append_promoted.sql")),
    ("next_due", include_str!("../sql/leaf/next_due.sql")),
    ("parked_at", include_str!("../sql/leaf/parked_at.sql")),
    ("unparked", include_str!("../sql/leaf/unparked.sql")),
    ("is_read_committed", include_str!("../sql/leaf/is_read_committed.sql")),
    ("weight", include_str!("../sql/leaf/weight.sql")),
    ("deferred_by_id", include_str!("../sql/leaf/deferred_by_id.sql")),
    ("deferred_range", include_str!("../sql/leaf/deferred_range.sql")),
    ("heap_scan", include_str!("../sql/leaf/heap_scan.sql")),
    ("expected_privileges", include_str!("../sql/leaf/expected_privileges.sql")),
    ("privilege_text", include_str!("../sql/leaf/privilege_text.sql")),
    ("lost_restrictions", include_str!("../sql/leaf/lost_restrictions.sql")),
    ("own_functions", include_str!("../sql/leaf/own_functions.sql")),
];

/// The steps whose declarations other files include.
const INCLUDED_STEPS: &[Template] = &[
    template!("admin/FindDueCancels"),
    template!("admin/LoadJob"),
    template!("admin/ReadPauses"),
    template!("attempt/FenceAttempt"),
    template!("attempt/FindOpenAttempts"),
    template!("claim/ClaimReady"),
    template!("claim/PollLanes"),
    template!("enqueue/EnqueueReady"),
    template!("flow/CheckAttempts"),
    template!("flow/ClaimInPlace"),
    template!("flow/StoreDeclaredLimits"),
    template!("keys/RetakeKeys"),
    template!("ring/MeasureWaiting"),
    template!("ring/ObserveLoads"),
    template!("ring/ReadCounts"),
    template!("select/ListJobs"),
    template!("select/SearchJobs"),
];

impl Template {
    pub(crate) const fn new(path: &'static str, text: &'static str) -> Self {
        Self { name: cut(path, "/").1, part: "", header: "", text }
    }

    /// The leaf or the step that a declaration includes.
    pub(crate) fn shared(name: &'static str) -> Self {
        let leaf = LEAVES.iter().find(|(leaf, _)| *leaf == name).map(|(_, text)| *text);
        let step = || INCLUDED_STEPS.iter().find(|step| step.name == name).map(|step| step.text);
        let text = leaf.or_else(step);
        debug_assert!(text.is_some(), "{name} is in neither LEAVES nor INCLUDED_STEPS");
        Self { name, part: "", header: "", text: text.unwrap_or_default() }
    }

    /// Picks one variant of a file that has several, each under a line `-- [part]`.
    pub(crate) const fn part(self, part: &'static str) -> Self {
        let (header, mut variants) = cut(self.text, "\n-- [");
        loop {
            assert!(!variants.is_empty(), "the file has no such part");
            let (variant, rest) = cut(variants, "\n-- [");
            if is_same(cut(variant, "]").0, part) {
                return Self { part, header, text: cut(variant, "\n").1, ..self };
            }
            variants = rest;
        }
    }

    /// Fills in leaves, then `{schema}` (quoted); for a ring `{ring}`, its `{tables}` as rows and
    /// the `{first}` that is written to; for a slot `{slot}` and `{in_slot}`, the suffix that turns a
    /// ring's table into the slot's child, and which is empty for all slots; for a list its `{order}`, and where a batch of
    /// completed jobs begins and ends in it: `{nearest}` and `{farthest}`.
    /// Comment lines are left out: the server need not parse them.
    pub(crate) fn spell(
        self,
        schema: &SchemaName,
        ring: Option<Ring>,
        slot: Option<Slot>,
        oldest_first: bool,
    ) -> String {
        let [order, nearest, farthest] = order_words(oldest_first);
        let of_ring = ring.map_or(&[][..], Relation::of_ring);
        let tables: Vec<_> =
            of_ring.iter().map(|table| format!("('{}')", name_of(*table))).collect();
        let slot = slot.map_or_else(String::new, |slot| slot.0.to_string());
        let words: &Words<'_> = &[
            ("ring", &ring.map_or("", Ring::as_str)),
            ("tables", &tables.join(", ")),
            ("first", &of_ring.first().map_or("", |table| name_of(*table))),
            ("in_slot", &if slot.is_empty() { String::new() } else { format!("_{slot}") }),
            ("slot", &slot),
            ("order", &order),
            ("nearest", &nearest),
            ("farthest", &farthest),
            ("with_args", &false),
        ];
        self.spell_with(schema, words)
    }

    /// As [`Template::spell`], with `words` for the other names in braces.
    pub(crate) fn spell_with(self, schema: &SchemaName, words: &Words<'_>) -> String {
        self.expanded(&without_comments(self.text), schema, words)
    }

    /// As [`Template::spell_with`], with the `scan` of `$state` in place of `{inner}`. The page is merged with those of the
    /// states in `also`, whose scans have the state's name in place of that parameter.
    pub(crate) fn spell_around(
        self,
        scan: Self,
        also: &[(&str, Self)],
        schema: &SchemaName,
        words: &Words<'_>,
    ) -> String {
        const MERGED: Template = template!("leaf/merged_scans");
        let text_of =
            |scan: Self| with_leaves(without_comments(scan.text).trim_end(), LEAVES, words);
        let mut others = String::new();
        for (state, scan) in also {
            let value = |name: &str| match name {
                "state" => Some(format!("{}::text", quoted_literal(state))),
                "" => None,
                other => Some(format!("${other}")),
            };
            let scan = params::replaced(&text_of(*scan), value);
            others += &MERGED.part("other").spell_alone(&[("scan", &scan)]);
        }
        let mut inner = text_of(scan);
        if !also.is_empty() {
            inner = MERGED.part("all").spell_alone(&[("scan", &inner), ("others", &others)]);
        }
        self.expanded(&without_comments(self.text).replace("{inner}", &inner), schema, words)
    }

    /// As [`Template::spell_with`], with `numbers` in place of the parameters, for the simple protocol.
    pub(crate) fn spell_inline(
        self,
        schema: &SchemaName,
        words: &Words<'_>,
        numbers: &Words<'_>,
    ) -> String {
        let text = with_leaves(&without_comments(self.text), LEAVES, words);
        let text = params::replaced(&text, |name| given(numbers, name).map(|n| format!("({n})")));
        filled(&text, |word| given(words, word).or_else(|| schema_word(schema, word)))
    }

    /// Fills in leaves, then parameters, then words. A word takes precedence over a leaf of the same name.
    fn expanded(self, text: &str, schema: &SchemaName, words: &Words<'_>) -> String {
        let text = params::numbered(&with_leaves(text, LEAVES, words), &self.parameters());
        filled(&text, |word| given(words, word).or_else(|| schema_word(schema, word)))
    }

    /// Fills `words` into a statement that belongs to no installation.
    pub(crate) fn spell_alone(self, words: &Words<'_>) -> String {
        filled(&without_comments(self.text), |word| given(words, word))
    }
}

/// The values of `{order}`, `{nearest}` and `{farthest}`.
pub(crate) const fn order_words(oldest_first: bool) -> [&'static str; 3] {
    if oldest_first {
        // A job that moved has a smaller id than its position.
        ["", "case when b.job_ids is null then - b.first_seq else 0 end", "- b.last_seq"]
    } else {
        ["desc", "b.last_seq", "b.first_seq"]
    }
}

/// Fills in the leaves that `text` names. A leaf may name the leaves that follow it.
fn with_leaves(text: &str, leaves: &[(&str, &str)], words: &Words<'_>) -> String {
    filled(text, |word| {
        let at = leaves.iter().position(|(name, _)| *name == word)?;
        let leaf =
            || with_leaves(without_comments(leaves[at].1).trim_end(), &leaves[at + 1..], words);
        given(words, word).is_none().then(leaf)
    })
}

fn given(words: &Words<'_>, word: &str) -> Option<String> {
    words.iter().find(|(name, _)| *name == word).map(|(_, value)| value.to_string())
}

/// The value of `word` in every statement of the installation in `schema`.
fn schema_word(schema: &SchemaName, word: &str) -> Option<String> {
    let name = schema.as_str();
    Some(match word {
        "schema" => quoted(name),
        "schema_name" => quoted_literal(name),
        "lock_class" => fence_class(schema).to_string(),
        "position_seq" | "open_segment_seq" | "strays_seq" | "truncations_seq" => {
            sequence(name, word)
        }
        "receipt_seq" => sequence(name, "lease_claim_receipt_id_seq"),
        "truncation_step" => awa_core::TRUNCATION_STEP.to_string(),
        "schema_version" => awa_core::limits::SCHEMA_VERSION.to_string(),
        "own_tables" => {
            Vec::from_iter(TABLES.iter().map(|table| quoted_literal(table.name))).join(", ")
        }
        "quote" => dollar_quote("awa", name),
        _ => return None,
    })
}

/// A sequence of the installation, as functions take it.
fn sequence(schema: &str, name: &str) -> String {
    let sequence = quoted_literal(&format!("{}.{name}", quoted(schema)));
    format!("{sequence}::pg_catalog.regclass")
}

/// Replaces each word in braces that `value` knows, in one pass: inserted text is not searched
/// again, so that a schema called `{slot}` stays a name.
fn filled(text: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        out.push_str(before);
        let known = after.split_once('}').and_then(|(word, tail)| Some((value(word)?, tail)));
        if let Some((value, tail)) = known {
            out.push_str(&value);
            rest = tail;
        } else {
            out.push('{');
            rest = after;
        }
    }
    out.push_str(rest);
    out
}

/// The first key of every advisory lock of the installation: a hash of the schema's name, so that
/// two installations in one database wait for one another only by a rare collision.
pub(crate) fn fence_class(schema: &SchemaName) -> i32 {
    hash(schema.as_str()).cast_signed()
}

/// FNV-1a, 32 bits.
pub(crate) const fn hash(text: &str) -> u32 {
    let mut hash = 0x811c_9dc5_u32;
    let mut bytes = text.as_bytes();
    while let [byte, rest @ ..] = bytes {
        hash = (hash ^ *byte as u32).wrapping_mul(0x0100_0193);
        bytes = rest;
    }
    hash
}

/// `split_once` for constants. Without the separator, the second half is empty.
pub(crate) const fn cut<'a>(text: &'a str, separator: &str) -> (&'a str, &'a str) {
    let first = separator.as_bytes()[0];
    let mut bytes = text.as_bytes();
    while let [byte, rest @ ..] = bytes {
        if *byte == first {
            let (before, from) = text.split_at(text.len() - bytes.len());
            if let Some(after) = stripped(from, separator) {
                return (before, after);
            }
        }
        bytes = rest;
    }
    (text, "")
}

/// `strip_prefix` for constants.
pub(crate) const fn stripped<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let mut unread = (text.as_bytes(), prefix.as_bytes());
    loop {
        unread = match unread {
            (_, []) => return Some(text.split_at(prefix.len()).1),
            ([a, text @ ..], [b, prefix @ ..]) if *a == *b => (text, prefix),
            _ => return None,
        };
    }
}

/// `==` for constants.
pub(crate) const fn is_same(a: &str, b: &str) -> bool {
    a.len() == b.len() && stripped(a, b).is_some()
}

fn without_comments(text: &str) -> String {
    let lines = text.lines().filter(|l| !l.trim_start().starts_with("--"));
    lines.fold(String::new(), |mut out, line| {
        out.push_str(line);
        out.push('\n');
        out
    })
}
