//! Prunes with several destinations or transactions: their previews, what they verify, and what they report.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use awa_core::ops::{PrunePlan, PruneReport, PruneRun, Transfer};
use awa_core::{ReceiptId, Step, StoredRetention};

use super::*;

const MIB: i64 = 1 << 20;
const BLOCKED: PruneOutcome = PruneOutcome::Blocked { slot: Slot(1) };

fn dead_letters(slots: &str) -> Reply {
    let mut view = ring(Ring::DeadLetter, slots);
    view.slots.iter_mut().for_each(|slot| slot.slot.0 += 100);
    view.current.slot.0 += 100;
    observed(view)
}

fn carried(rows: i64) -> Reply {
    Reply::Carried { rows, deltas: rows }
}

fn result(run: PruneRun, script: Script) -> PruneReport {
    outcome(run, script).unwrap().break_value().unwrap()
}

fn texts(transfers: &[Transfer]) -> Vec<String> {
    transfers.iter().map(ToString::to_string).collect()
}

/// Two of seven failures become dead letters, whose ring is `afterwards` by then.
fn split(afterwards: &str) -> Script {
    let mut script = happy();
    script[2][4] = Reply::Surveyed(TerminalSurvey { carried: 7, ..FOUND });
    script[3] = vec![Reply::FailuresCounted(vec![(LaneId(5), 2)]), UNRELATED];
    script.insert(4, vec![dead_letters("o1 p0")]);
    script[6].splice(..1, [carried(2), dead_letters(afterwards), carried(5)]);
    script
}

#[test]
fn each_destination_of_failures_is_verified() {
    withstands(&queue_prune(), &split("o1 p0"), |o| *o == Ok(BLOCKED) || o.is_err());
    let mut swapped = split("o1 p0")[..7].to_vec();
    swapped[6].swap(0, 2);
    assert!(matches!(
        fault(queue_prune(), swapped),
        Fault::Unbalanced { expected: 2, found: 5, .. }
    ));

    assert!(matches!(outcome(queue_prune(), split("s1 o2")), Ok(PruneOutcome::Pruned { .. })));
    for pruned in ["p1 o2", "o3 s2"] {
        assert_eq!(outcome(queue_prune(), split(pruned)[..7].to_vec()), Ok(BLOCKED));
    }
}

#[test]
fn only_a_rollback_after_the_first_copy_leaves_dead_rows() {
    for turn in 1..happy_along().len() {
        let script = along_until(turn, 0, Reply::Refused(Refusal::LockTimeout));
        let ended = result(PruneRun::new(queue_prune().with_backlog()), script);
        assert_eq!(
            (ended.outcome, ended.left_copies, ended.transfers),
            (BLOCKED, turn > 4, vec![])
        );
    }
}

#[test]
fn dead_rows_over_the_budget_stop_a_move_and_its_preview() {
    let run = || PruneRun::new(queue_prune().with_backlog()).within_budget();
    let script = |dead_bytes| {
        let mut script = happy_along();
        script[3].push(Reply::WasteMeasured { bytes: 100 * MIB, dead_bytes });
        script
    };
    let preview = |script: Script| {
        let seen = vec![vec![queue_ring()], script[2][2..6].to_vec(), script[3].clone()];
        outcome(run().preview(), seen).unwrap()
    };
    let (moved, told) = (result(run(), script(89 * MIB)), preview(script(89 * MIB)));
    assert_eq!(moved.transfers, told.plan.unwrap().transfers());
    assert!(told.steps.ends_with("5000 waiting jobs moved to the open slot\n"), "{}", told.steps);

    let (stopped, told) =
        (result(run(), script(90 * MIB)[..4].to_vec()), preview(script(90 * MIB)));
    assert_eq!((Ok(stopped.outcome), told.plan), (held_by_job(77), None));
    assert_eq!(stopped.over_budget.unwrap(), told.over_budget.unwrap());
    assert_eq!(told.over_budget, awa_core::ops::over_budget(100 * MIB, 90 * MIB));
    assert!(
        told.steps.contains("has 90.0 MiB of dead rows, and its budget is 89.0 MiB"),
        "{}",
        told.steps
    );
}

/// The transaction that finds `kept` completed jobs to move.
fn finds_kept(kept: i64, destination: &str) -> Script {
    [surveyed(TerminalSurvey { kept, ..FOUND }), vec![vec![dead_letters(destination)]]].concat()
}

fn piece(rows: i64, destination: &str) -> Script {
    vec![vec![Reply::Locked, Reply::Locked, carried(rows)], vec![dead_letters(destination)]]
}

fn after(transactions: impl IntoIterator<Item = Script>) -> PruneRun {
    let next = |run, script| match outcome(run, script).unwrap() {
        Continue(run) => run,
        Break(result) => panic!("{result:?}"),
    };
    transactions.into_iter().fold(PruneRun::new(queue_prune()), next)
}

#[test]
fn kept_jobs_move_in_pieces_until_the_planned_number_or_none_is_left() {
    for (pieces, total) in [(&[7][..], 7), (&[3, 3, 1], 7), (&[3, 0], 3), (&[3, 6], 9), (&[0], 0)] {
        let pieces = pieces.iter().map(|rows| piece(*rows, "o1"));
        let run = after([finds_kept(7, "o1")].into_iter().chain(pieces));
        let kept = format!("{total} completed to slot 100 g1 of the dead_letter ring");
        let expected = [&kept, "2 failed to slot 3 g6 of the queue ring"];
        assert_eq!(
            texts(&result(run.clone(), happy()).transfers),
            expected[usize::from(total == 0)..]
        );
        let late = result(run, surveyed(TerminalSurvey { kept: 1, ..FOUND }));
        assert_eq!(late.outcome, PruneOutcome::Retained { slot: Slot(1), jobs: 1 });
    }
}

#[test]
fn a_rotation_of_the_dead_letters_has_the_rest_planned_again() {
    let (old, new) = ("o1 p0", "s1 o2");
    let run = after([
        finds_kept(7, old),
        piece(3, old),
        piece(3, new),
        finds_kept(4, new),
        piece(2, new),
    ]);
    let refused = run.if_move_is_refused().unwrap();
    let moved: Vec<_> = refused.transfers.iter().map(|of| (of.to.slot.0, of.rows)).collect();
    assert_eq!((refused.outcome, moved), (BLOCKED, vec![(100, 3), (101, 2)]));
}

#[test]
fn a_preview_covers_every_transaction() {
    let found = Reply::Surveyed(TerminalSurvey { carried: 7, kept: 30, ..FOUND });
    let script =
        [&[vec![queue_ring()], vec![CLEAR, CLEAR, CLEAR, found]], &split("o1")[3..5]].concat();
    let told = outcome(PruneRun::new(queue_prune()).preview(), script).unwrap();
    let plan = told.plan.unwrap().to_string();
    let expected = "\
prune slot 1 g4 of the queue ring
  carry:   30 completed to slot 100 g1 of the dead_letter ring
           2 failed to slot 100 g1 of the dead_letter ring, cutoff 1970-01-04 04:00:00 UTC
           5 failed to slot 3 g6 of the queue ring, cutoff 1970-01-04 04:00:00 UTC
  rollup:  13 completed or cancelled, 1 failed
  deltas:  +30 completed in slot 100 g1
           +2 failed in slot 100 g1
           +5 failed in slot 3 g6
  locks:   queue ring
           slot 1
           ready of slot 1: share
";
    assert!(plan.starts_with(expected), "{plan}");
    let steps = told.steps;
    assert!(steps.contains("completed jobs of slot 1 to the dead letters\n"), "{steps}");
    assert!(
        steps.ends_with("7 failures carried, 1 failures and 13 other jobs folded\n"),
        "{steps}"
    );
}

fn receipts(ids: &[i64]) -> Vec<Reply> {
    vec![Reply::ReceiptsFound(ids.iter().copied().map(ReceiptId).collect())]
}

#[test]
fn a_planned_receipt_stays_behind_only_if_it_is_closed() {
    let run = || PruneRun::new(Prune::oldest(Ring::Claim, DAY).with_receipts());
    let (view, claims) = (observed(ring(Ring::Claim, "s2 o3")), Reply::ClaimsCounted { claims: 7 });
    let fenced = [
        vec![Reply::Locked, view.clone()],
        vec![Reply::Locked, claims.clone(), held(8)],
        receipts(&[8, 9]),
        vec![Reply::Locked],
    ];
    let commit = [vec![Reply::Locked, claims], vec![Reply::Truncated, Reply::Marked]];
    let all = result(run(), [&fenced[..], &[receipts(&[8, 9])], &commit].concat());
    let told =
        outcome(run().preview(), vec![vec![view], vec![held(8)], receipts(&[8, 9])]).unwrap();
    assert_eq!(all.transfers, told.plan.unwrap().transfers());
    assert!(told.steps.ends_with(&format!("{}\n", all.outcome)), "{}", told.steps);

    let one = result(run(), [&fenced[..], &[receipts(&[9]), receipts(&[9])], &commit].concat());
    assert_eq!(texts(&one.transfers), ["1 receipts to slot 1 g3 of the claim ring"]);
    for wrong in [&[receipts(&[9]), receipts(&[8, 9])][..], &[receipts(&[8, 10])]] {
        assert!(matches!(fault(run(), [&fenced[..], wrong].concat()), Fault::Unbalanced { .. }));
    }
}

#[test]
fn a_retention_that_is_raised_meanwhile_keeps_the_jobs_that_it_covers() {
    let stored = |days: u64| {
        let mut stored = StoredRetention::default();
        stored.failed = Some(Duration::from_secs(days * 24 * 3600));
        stored.dead_letter = stored.failed;
        Reply::RetentionRead(stored)
    };
    let found = Reply::Surveyed(TerminalSurvey { carried: 0, failed: 2, ..FOUND });
    for (which, gates, jobs) in [(Ring::Queue, vec![CLEAR; 3], 2), (Ring::DeadLetter, vec![], 45)] {
        let (prune, view) =
            (Prune::oldest(which, DAY).with_stored_retention(), observed(ring(which, "s2 o3")));
        let survey = [gates.clone(), vec![found.clone()]].concat();
        let mut script = vec![
            vec![Reply::Locked, view.clone(), stored(2)],
            [vec![Reply::Locked], gates].concat(),
            [vec![Reply::Locked], survey.clone()].concat(),
            vec![UNRELATED],
            vec![Reply::Folded { other: 43, failed: 2 }],
            vec![Reply::Locked, stored(3)],
        ];
        assert_eq!(
            outcome(prune.clone(), script.clone()),
            Ok(PruneOutcome::Retained { slot: Slot(0), jobs })
        );
        script[5][1] = stored(2);
        script.extend_from_slice(&happy()[6..]);
        let pruned = outcome(prune.clone(), script).unwrap();
        let told = outcome(
            PruneRun::new(prune).preview(),
            vec![vec![view, stored(2)], survey, vec![UNRELATED]],
        )
        .unwrap();
        assert!(told.steps.ends_with(&format!("commit: {pruned}\n")), "{}", told.steps);
    }
}

#[test]
fn a_plan_from_a_survey_alone_has_its_totals_and_no_needless_lock() {
    let Reply::WaitingMeasured(jobs) = waiting(4) else { unreachable!() };
    let (prune, view) =
        (queue_prune().with_backlog().with_stored_retention(), ring(Ring::Queue, "s1 o2"));
    let survey = TerminalSurvey { failed: 0, ..FOUND };
    let plan = PrunePlan::decide(&prune, &view, &survey, jobs.as_ref()).unwrap();
    assert_eq!((plan.deltas().unwrap().failed, plan.waiting()), (2, 4));
    assert!(!plan.steps().contains(&Step::ReadRetention), "no job depends on it");
}

#[test]
fn a_single_transaction_never_drops_kept_jobs() {
    let mut script = split("o1 p0")[..5].to_vec();
    script[2][4] = Reply::Surveyed(TerminalSurvey { kept: 1, ..FOUND });
    assert_eq!(
        outcome(queue_prune(), script),
        Ok(PruneOutcome::Retained { slot: Slot(1), jobs: 1 })
    );
}
