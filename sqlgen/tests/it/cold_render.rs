//! Tests statements of the cold steps without a server.

use awa_core::limits::{COUNTER_BUCKETS, QUEUE_SLOTS};
use awa_core::rules::Cutoff;
use awa_core::{
    Gate, Generation, Instant, JobFilter, JobId, JobState, Kind, LaneId, LaneSeq, ListFilter,
    QueueName, Ring, SchemaName, Segment, Slot, Step, TerminalFilter, TerminalRef,
};
use awa_sqlgen::{Sql, TABLES};

/// A schema name with quotes, a backslash, a dollar quote and placeholders.
const ODD_SCHEMA: &str = r#"a"b'c\d $awa$ {slot} {schema}"#;

fn queue() -> QueueName {
    QueueName::new("mail").unwrap()
}

fn segment(slot: i32) -> Segment {
    Segment { slot: Slot(slot), generation: Generation(9) }
}

fn ring_steps(ring: Ring) -> Vec<Step> {
    let slot = Slot(ring.first_slot().0 + 3);
    vec![
        Step::LockRing { ring },
        Step::ObserveRing { ring },
        Step::LockSlot { ring, slot },
        Step::Exclude { ring, slot, timeout_ms: 50 },
        Step::Truncate { ring, slot },
        Step::MarkPruned { ring, slot },
        Step::Rotate { ring, seal: segment(3), open: segment(4) },
        Step::ObserveLoads { ring, cutoff: None },
    ]
}

fn prune_steps() -> Vec<Step> {
    let (slot, cutoff) = (Slot(3), Cutoff(Instant::from_unix_us(7)));
    let gates = [
        Gate::PendingReady(slot),
        Gate::OpenReceipts(slot),
        Gate::ActiveLeases(slot),
        Gate::OpenClaims(slot),
        Gate::HeldLeases(slot),
        Gate::PinnedHorizon,
    ];
    let mut steps: Vec<_> = gates.into_iter().map(|gate| Step::Probe { gate }).collect();
    steps.extend([
        Step::CountClaims { slot },
        Step::FenceOpenReceipts { slot },
        Step::CarryReceipts { from: slot, to: Slot(4), receipts: vec![awa_core::ReceiptId(4097)] },
        Step::MeasureWaiting { slot },
        Step::MeasureBacklog { slot },
        Step::CountEvidence { slot },
        Step::FindUnsummarized,
        Step::SummarizeSlot { slot },
        Step::ExcludeWriters { slot, timeout_ms: 50 },
        Step::SurveyTerminal { slot, cutoff: Some(cutoff) },
        Step::CountDeadLetters { slot, cutoff },
        Step::CarryFailures { from: slot, to: segment(4), cutoff, lanes: vec![], except: true },
        Step::FindOpenReceipts { slot },
        Step::AwaitHolders { ring: Ring::Queue, slot, timeout_ms: 50 },
        Step::MeasureWaste { slot },
        Step::CarryWaiting { from: slot, to: segment(4) },
        Step::FoldRollup { slot, cutoff: None },
        Step::SurveyNeeds { slot, cutoff: None },
        Step::CarryNeeded { from: slot, to: segment(4), cutoff: None, jobs: vec![JobId(7)] },
        Step::FoldDropped { slot, cutoff: None, needed: vec![JobId(7)] },
        Step::ExcludeWriters { slot: Slot(103), timeout_ms: 50 },
        Step::SurveyTerminal { slot: Slot(103), cutoff: Some(cutoff) },
        Step::FoldRollup { slot: Slot(103), cutoff: Some(cutoff) },
        Step::FindDeltas,
        Step::ExcludeDeltas { slot, timeout_ms: 50 },
        Step::FoldDeltas { slot },
        Step::TruncateDeltas { slot },
        Step::ExcludeCounters { timeout_ms: 50 },
        Step::RebuildCounters,
        Step::SetTrust { trusted: true },
        Step::ReadCounts { queue: queue() },
        Step::ReadManyCounts { queues: vec![queue()] },
        Step::CountRestores,
        Step::ReadPrunedFailed { queue: queue() },
    ]);
    steps
}

fn operator_steps() -> Vec<Step> {
    let (job, lane, lane_seq, slot) = (JobId(1), LaneId(2), LaneSeq(3), Slot(3));
    let rows = vec![TerminalRef { job, lane, lane_seq }];
    let mut steps = vec![
        Step::LocateJob { job },
        Step::TombstoneReady { slot, lane, positions: vec![lane_seq] },
        Step::LocateReady { jobs: vec![job] },
        Step::SurveyJobs { jobs: vec![job] },
        Step::ReadSuccesses { jobs: vec![job], copies: true },
        Step::FindLastingKeys { first: job, last: JobId(90), limit: 50 },
        Step::ReadCopiedKeys { keys: vec![(job, awa_core::JobKey([1; 32]))] },
        Step::SurveyKeys { jobs: vec![job] },
        Step::FindHooks { jobs: vec![job], on_cancel: true },
        Step::OpenRetry { selection: 5, roots: vec![job] },
        Step::ReadOpenRetries { selection: 5, after: job, limit: 9 },
        Step::CloseRetries { selection: 5, roots: vec![job] },
        Step::CancelDeferred { job },
        Step::KeepDeadLetters { queue: queue(), on: true, completed: false },
        Step::RetryTerminal { rows: rows.clone(), args: None, keyed: false },
        Step::RetryMixed { rows: rows.clone(), args: None },
        Step::DiscardTerminal { rows },
        Step::HideCompleted { slot, positions: vec![(lane, lane_seq)] },
        Step::LoadJob { job },
    ];
    let filters = [
        TerminalFilter::Jobs(vec![job]),
        TerminalFilter::Failed(JobFilter::of_kind(Kind::new("send").unwrap())),
        TerminalFilter::Failed(JobFilter::of_queue(queue())),
    ];
    steps.extend(filters.map(|filter| Step::MatchTerminal { filter, after: None, limit: 10 }));
    steps.extend(JobState::ALL.map(|state| {
        let filter = ListFilter {
            jobs: JobFilter { queue: Some(queue()), ..JobFilter::default() },
            ..ListFilter::newest(state, 50)
        };
        Step::ListJobs { filter }
    }));
    steps.extend(JobState::ALL.map(|state| Step::SearchJobs {
        filter: ListFilter::newest(state, 50),
        also: Vec::new(),
        content: awa_core::ContentFilter::default().tagged("red"),
    }));
    steps
}

pub fn steps() -> Vec<Step> {
    let rings = Ring::ALL.into_iter().flat_map(ring_steps);
    rings.chain(prune_steps()).chain(operator_steps()).collect()
}

fn sql(schema: &str) -> Sql {
    Sql::new(SchemaName::new(schema).unwrap())
}

/// Whether `at` begins a whole word of `text`, digits of a child's slot aside.
fn is_table(text: &str, at: usize, name: &str) -> bool {
    let is_part = |c: char| c == '_' || c.is_ascii_alphanumeric();
    let after =
        text[at + name.len()..].trim_start_matches(|c: char| c == '_' || c.is_ascii_digit());
    !text[..at].ends_with(is_part) && !after.starts_with(is_part)
}

/// `search_path` is never trusted: a table is named with its schema, in SQL or in text that is formatted with it.
#[test]
fn every_table_is_named_with_its_schema() {
    for step in steps() {
        let text = sql("awa").render(&step).sql;
        let mut named = 0;
        for table in TABLES {
            for (at, _) in text.match_indices(table.name) {
                if is_table(&text, at, table.name) {
                    let before = &text[..at];
                    named += 1;
                    assert!(
                        before.ends_with("\"awa\".") || before.ends_with('\''),
                        "{step}: {}",
                        table.name
                    );
                }
            }
        }
        let needs_none = matches!(step, Step::Probe { gate: Gate::PinnedHorizon });
        assert!(needs_none || named > 0, "{step} names no table");
    }
}

/// H55: a schema's name is inserted unchanged, quoted, and can't end the surrounding text.
#[test]
fn an_odd_schema_changes_only_the_schema() {
    let (ident, literal) =
        (r#""a""b'c\d $awa$ {slot} {schema}""#, r#"E'a"b''c\\d $awa$ {slot} {schema}'"#);
    let class = |schema: &str| {
        let fence = sql(schema).render(&Step::Fence { batches: vec![] }).sql;
        let call = fence.split_once("pg_advisory_xact_lock(").unwrap().1;
        call.split_once(',').unwrap().0.to_owned()
    };
    for step in steps() {
        let odd = sql(ODD_SCHEMA).render(&step).sql;
        let sequence = r#"E'"a""b''c\\d $awa$ {slot} {schema}".position_seq'"#;
        let plain = odd
            .replace(sequence, r#"'"awa".position_seq'"#)
            .replace(ident, "\"awa\"")
            .replace(literal, "'awa'")
            .replace(&class(ODD_SCHEMA), &class("awa"))
            .replace("$qawa$", "$awa$");
        assert_eq!(plain, &*sql("awa").render(&step).sql, "{step}");
    }
}

/// Law 14, `R032-14`: statements that lock several tables do so in the registry's order.
#[test]
fn locks_are_taken_in_the_order_of_the_registry() {
    let excludes = [
        Step::Exclude { ring: Ring::Queue, slot: Slot(3), timeout_ms: 50 },
        Step::Exclude { ring: Ring::Claim, slot: Slot(3), timeout_ms: 50 },
        Step::ExcludeWriters { slot: Slot(3), timeout_ms: 50 },
        Step::ExcludeCounters { timeout_ms: 50 },
    ];
    for step in excludes {
        let text = sql("awa").render(&step).sql;
        // Rows of `place, table, mode`.
        let (_, rows) = text.split_once("(values ").unwrap();
        let (rows, _) = rows.split_once(") as ").unwrap();
        let rows = rows.split(", '").filter_map(|part| part.strip_suffix('\''));
        let places: Vec<usize> = rows.map(place_of).collect();
        assert!(places.len() > 2 && places.is_sorted(), "{step}: {places:?}");
    }
    let counters = sql("awa").render(&Step::ExcludeCounters { timeout_ms: 50 }).sql;
    assert!(counters.contains(&format!("'done_entries_{}', 'share'", QUEUE_SLOTS - 1)));
    assert!(counters.contains("'queue_terminal_live_counts', 'access exclusive'"));
}

fn place_of(table: &str) -> usize {
    let parent = table.trim_end_matches(|c: char| c == '_' || c.is_ascii_digit());
    let place = TABLES.iter().position(|t| t.name == parent);
    place.unwrap_or_else(|| panic!("{table} is in no registry"))
}

/// `R026-22`: SQL computes the same counter bucket as `core`.
#[test]
fn counters_have_as_many_buckets_as_core_says() {
    let (n, cutoff) = (COUNTER_BUCKETS, Cutoff(Instant::FIRST));
    let step =
        Step::CarryFailures { from: Slot(0), to: segment(1), cutoff, lanes: vec![], except: true };
    let text = sql("awa").render(&step).sql;
    assert!(text.contains(&format!("((d.job_id % {n} + {n}) % {n})::smallint")), "{text}");
}
