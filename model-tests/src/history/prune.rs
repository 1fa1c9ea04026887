//! Prunes. Each is previewed first, and the tables must then change exactly as the preview said.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use awa_core::ops::{
    Cargo, PreviewPrune, Prune, PruneOutcome, PrunePlan, PrunePreview, PruneRun, Transfer,
};
use awa_core::rules::Floor;
use awa_core::{Generation, Ring, Segment, Slot, Span};

use super::operate::heard;
use super::play::{Player, Said, Wrong};
use super::{Acts, AsOlderLeader, Storage, Trouble};
use crate::ledger::Pruned;

const HISTORY: &str = "done_entries";
const DELTAS: &str = "queue_terminal_count_deltas";

impl<S: Storage> Player<S> {
    /// Prunes in one transaction, and moves only failures.
    pub(super) fn prune(
        &mut self,
        ring: Ring,
        slot: Option<Slot>,
        keep_s: Option<u64>,
        acts: &mut Acts,
    ) -> Said {
        let floor = Floor::new(keep_s.map_or(Span::FOREVER, Span::from_secs));
        let prune = slot.map_or(Prune::oldest(ring, floor), |slot| Prune::slot(ring, slot, floor));
        let forecast = heard!(self.forecast(PreviewPrune::new(prune.clone())));
        let outcome = heard!(self.ask(prune, acts));
        forecast.check(&outcome, &self.storage.dump())?;
        match &outcome {
            PruneOutcome::Pruned { carried_failed_rows, folded_failed, folded_other, .. } => {
                if self.is_judged() {
                    let now = self.clock();
                    let report = Pruned {
                        vanished: self.vanished()?,
                        carried: *carried_failed_rows,
                        other: *folded_other,
                        failed: *folded_failed,
                    };
                    self.owe(|ledger| ledger.prune(now, keep_s, &report))?;
                }
            }
            PruneOutcome::Faulty { .. } if !self.planted => {
                return Err(Wrong(format!("prune: {outcome}")));
            }
            PruneOutcome::Noop
            | PruneOutcome::NotSealed { .. }
            | PruneOutcome::Blocked { .. }
            | PruneOutcome::SkippedActive { .. }
            | PruneOutcome::Retained { .. }
            | PruneOutcome::Faulty { .. } => {}
        }
        Ok(Ok(outcome.to_string()))
    }

    /// Prunes the oldest slot with everything that a prune can move. A `keep_s` of 0 stands for no limit.
    pub(super) fn carry(&mut self, waiting: bool, keep_s: u64, acts: &mut Acts) -> Said {
        let floor = Floor::new(if keep_s == 0 { Span::FOREVER } else { Span::from_secs(keep_s) });
        let prune = Prune::oldest(if waiting { Ring::Queue } else { Ring::Claim }, floor);
        let prune = prune.with_backlog().with_receipts().with_stored_retention();
        let mut run = PruneRun::new(prune).within_budget();
        let forecast = heard!(self.forecast(run.preview()));
        let result = loop {
            match heard!(self.ask(run, acts)) {
                ControlFlow::Continue(next) => run = next,
                ControlFlow::Break(result) => break result,
            }
        };
        let planned = forecast.preview.plan.as_ref().map_or(&[][..], PrunePlan::transfers);
        if forecast.is_blocked(&result.outcome) {
            // Completed jobs move in their own transactions, although the slot stays.
            if matches!(result.transfers[..], [kept] if kept.cargo == Cargo::Completed && planned.contains(&kept))
            {
                return Ok(Ok(result.outcome.to_string()));
            }
        } else if planned != result.transfers {
            return Err(Wrong(format!("prune: {result:?}, but the preview said {planned:?}")));
        }
        forecast.check(&result.outcome, &self.storage.dump())?;
        Ok(Ok(result.outcome.to_string()))
    }

    pub(super) fn prune_as_older_leader(&mut self, dead_letters: bool, acts: &mut Acts) -> Said {
        let ring = if dead_letters { Ring::DeadLetter } else { Ring::Queue };
        let prune = AsOlderLeader(Prune::oldest(ring, Floor::new(Span::ZERO)));
        self.storage.keep_bodies_of_failures(true);
        let outcome = self.ask(prune, acts);
        self.storage.keep_bodies_of_failures(false);
        Ok(outcome.map(|outcome| outcome.to_string()))
    }

    fn forecast(&mut self, preview: PreviewPrune) -> Result<Forecast, Trouble> {
        let (before, has_open_producers) = (self.storage.dump(), !self.producers.is_empty());
        Ok(Forecast { before, has_open_producers, preview: self.ask(preview, &mut Acts::all())? })
    }
}

/// A preview, and the dump that preceded it.
struct Forecast {
    before: String,
    preview: PrunePreview,
    has_open_producers: bool,
}

impl Forecast {
    /// A preview takes no locks, so it cannot foresee that an open transaction is in the way.
    const fn is_blocked(&self, outcome: &PruneOutcome) -> bool {
        self.has_open_producers && matches!(outcome, PruneOutcome::Blocked { .. })
    }

    fn check(&self, outcome: &PruneOutcome, after: &str) -> Result<(), Wrong> {
        let PrunePreview { plan, steps, .. } = &self.preview;
        let wrong = |what| Err(Wrong(format!("prune: {what}, but the preview said:\n{steps}")));
        if !self.is_blocked(outcome) && !steps.trim_end().ends_with(&outcome.to_string()) {
            return wrong(outcome.to_string());
        }
        let plan = plan.as_ref().filter(|_| !self.is_blocked(outcome));
        let mut excess = Excess { plan, rows: BTreeMap::new() };
        let survivors = self.before.lines().filter(|row| plan.is_none_or(|of| !is_in(of, row)));
        let mut changes: BTreeMap<&str, i64> = BTreeMap::new();
        survivors.for_each(|row| *changes.entry(row).or_default() -= 1);
        after.lines().for_each(|row| *changes.entry(row).or_default() += 1);
        changes.retain(|_, times| *times != 0);
        changes.into_iter().for_each(|(row, times)| excess.add_row(row, times));
        excess.subtract_plan();
        excess.rows.retain(|_, rows| *rows != 0);
        if excess.rows.is_empty() { Ok(()) } else { wrong(format!("off by {:?}", excess.rows)) }
    }
}

/// The changes to the tables, less those that were planned.
struct Excess<'a> {
    plan: Option<&'a PrunePlan>,
    rows: BTreeMap<String, i64>,
}

impl Excess<'_> {
    fn add(&mut self, what: String, rows: i64) {
        *self.rows.entry(what).or_default() += rows;
    }

    /// Records that a row of the dump was inserted, or deleted if `times` is negative.
    fn add_row(&mut self, row: &str, times: i64) {
        let (table, state) = (table(row), column(row, "state"));
        let (slot, generation) = (column(row, "ready_slot"), column(row, "ready_generation"));
        let place = || format!("{table} {slot} {generation} {state}");
        match (table, times, column(row, "delta").parse::<i64>()) {
            (HISTORY | "ready_entries", 1.., _) => self.add(place(), times),
            (DELTAS, 1.., Ok(delta)) => self.add(place(), times * delta),
            ("lease_claims", 1.., _) => {
                self.add(format!("{table} {}", column(row, "claim_slot")), times)
            }
            ("queue_terminal_rollups", ..) => {
                for name in ["pruned_completed_count", "pruned_failed_count"] {
                    match column(row, name).parse::<i64>() {
                        Ok(jobs) => self.add(name.to_owned(), times * jobs),
                        Err(_) => self.add(row.to_owned(), times),
                    }
                }
            }
            _ if table.ends_with("_ring_slots") => {
                self.add(format!("{table} {} {state}", column(row, "slot")), times);
            }
            _ => self.add(row.to_owned(), times),
        }
    }

    fn subtract_plan(&mut self) {
        let Some(plan) = self.plan else { return };
        let slot = format!("{}_ring_slots {}", plan.ring(), plan.segment().slot.0);
        self.add(format!("{slot} sealed"), 1);
        self.add(format!("{slot} pruned"), -1);
        self.add("pruned_completed_count".to_owned(), -plan.rollup().completed);
        self.add("pruned_failed_count".to_owned(), -plan.rollup().failed);
        for &Transfer { cargo, to, rows, .. } in plan.transfers() {
            let Segment { slot: Slot(slot), generation: Generation(generation) } = to;
            match cargo {
                Cargo::Waiting => self.add(format!("ready_entries {slot} {generation} "), -rows),
                Cargo::Receipts => self.add(format!("lease_claims {slot}"), -rows),
                finished => {
                    let state = if finished == Cargo::Completed { "completed" } else { "failed" };
                    self.add(format!("{HISTORY} {slot} {generation} {state}"), -rows);
                    self.add(format!("{DELTAS} {slot} {generation} {state}"), -rows);
                }
            }
        }
    }
}

/// Whether a row of the dump is stored in the plan's slot.
fn is_in(plan: &PrunePlan, row: &str) -> bool {
    let (tables, slot): (&[&str], _) = match plan.ring() {
        Ring::Queue | Ring::DeadLetter => {
            (&["ready_", "receipt_completion_", HISTORY, "queue_terminal_"], "ready_slot")
        }
        Ring::Claim => (&["lease_claim"], "claim_slot"),
        Ring::Lease => (&["leases"], "lease_slot"),
    };
    tables.iter().any(|table| row.starts_with(table))
        && column(row, slot).parse() == Ok(plan.segment().slot.0)
}

fn table(row: &str) -> &str {
    row.split_once(':').map_or(row, |(table, _)| table)
}

/// The value of a column that has no spaces. Empty if the row has no such column.
fn column<'a>(row: &'a str, name: &str) -> &'a str {
    row.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}
