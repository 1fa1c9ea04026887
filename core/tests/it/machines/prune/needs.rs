//! Which expired failures a prune carries for a repair.

use awa_core::StoredRetention;
use awa_core::graph::Node;
use awa_core::ops::{EndRecord, NoPlan, PrunePlan, PruneRun, Related, SlotContents, SlotFacts};
use awa_core::promise::{PromiseKind, PromiseOutcome};

use super::*;

/// Jobs 1, 2 and so on, separated by commas. A number names a job that needs this one.
fn graph(text: &str) -> Vec<Related> {
    let now = ring(Ring::Queue, "o1").now;
    let stored = |slot, hours: u64| EndRecord::Stored {
        slot: Slot(slot),
        at: now.before(Span::from_secs(hours * 3600)),
    };
    let job = |(id, words): (i64, &str)| {
        let mut node = Node::new(JobId(id), PromiseKind::Job);
        let (mut ending, mut owners) = (EndRecord::None, vec![]);
        for word in words.split(' ') {
            match word {
                "pending" => {}
                "batch" => node.kind = PromiseKind::Batch,
                "strict" => node.is_strict = true,
                "stopped" => node.is_stopped = true,
                "kept" => node.is_kept = true,
                "retried" => node.earlier_outcome = Some(PromiseOutcome::Failed),
                "failed" | "cancelled" => node.outcome = PromiseOutcome::from_word(word),
                "expired" => ending = EndRecord::Expired { rows: 1 },
                "here" => ending = stored(1, 0),
                "recent" => ending = stored(0, 24),
                "old" => ending = stored(0, 25),
                "ancient" => ending = stored(0, 73),
                "dead" => ending = stored(100, 73),
                owner => owners.push(JobId(owner.parse().unwrap())),
            }
        }
        if let (PromiseKind::Batch, EndRecord::Stored { at, .. }) = (node.kind, ending) {
            ending = EndRecord::FailedBatch { at };
        }
        Related { node, ending, owners }
    };
    (1..).zip(text.split(", ")).map(job).collect()
}

fn needed(prune: Prune, which: Ring, text: &str) -> Vec<i64> {
    let survey = TerminalSurvey { failed: 9, ..TerminalSurvey::default() };
    let facts = SlotFacts { survey, related: graph(text), ..SlotFacts::default() };
    let plan = PruneRun::new(prune).decide(&ring(which, "s5 s4 o6"), &facts).unwrap();
    assert_eq!(plan.rollup().failed, 9 - plan.needed().len() as i64);
    plan.needed().iter().map(|job| job.0).collect()
}

#[test]
fn a_need_starts_at_a_job_that_is_stored_for_its_own_sake() {
    for (text, expected) in [
        ("expired 2, pending", &[1][..]),
        ("expired 2, pending batch", &[]),
        ("expired 2, pending strict batch", &[1]),
        ("expired 2, failed recent", &[1]),
        ("expired 2, failed here", &[1]),
        ("expired 2, failed old", &[]),
        ("expired 2, failed recent strict batch", &[1]),
        ("expired 2, failed old strict batch", &[]),
        ("expired 2, cancelled old", &[1]),
        ("expired 2, cancelled here", &[]),
        ("expired 2, expired 1", &[]),
        ("expired 2, expired 1 3, pending, expired", &[1, 2]),
        // Through jobs that a retry can bring back.
        ("expired 2, failed old 3, pending", &[1]),
        ("expired 2, failed kept 3, pending", &[1]),
        ("expired 2, cancelled stopped 3, pending", &[1]),
        ("expired 2, failed old strict batch 3, pending", &[1]),
        ("expired 2, cancelled strict batch 3, pending", &[]),
        ("expired 2, failed 3, pending", &[]),
        // Through jobs that the retry of another would revive.
        ("expired, failed recent 1", &[1]),
        ("expired, retried 1", &[1]),
        ("expired, pending 1", &[]),
        ("expired, retried failed kept 1", &[]),
        ("expired, cancelled recent 1", &[]),
        ("expired 2, cancelled stopped, failed recent 2", &[1]),
        ("expired 2, cancelled kept, failed recent 2", &[]),
        ("expired 2, failed, failed recent 2", &[]),
    ] {
        assert_eq!(needed(queue_prune(), Ring::Queue, text), expected, "{text}");
    }
}

#[test]
fn a_failure_in_the_other_ring_has_that_rings_retention() {
    let (dead, text) = (|| Prune::oldest(Ring::DeadLetter, DAY), "expired 2, failed dead");
    assert_eq!(needed(queue_prune(), Ring::Queue, text), [1]);
    assert!(needed(queue_prune().beside(DAY), Ring::Queue, text).is_empty());
    assert_eq!(needed(dead(), Ring::DeadLetter, "expired 2, failed old"), [1]);
    assert!(needed(dead(), Ring::DeadLetter, "expired 2, failed ancient").is_empty());

    let mut stored = StoredRetention::default();
    stored.dead_letter = Some(std::time::Duration::from_secs(73 * 3600));
    let seen = vec![
        vec![queue_ring(), Reply::RetentionRead(stored)],
        happy()[2][1..].to_vec(),
        vec![Reply::FailuresCounted(vec![]), Reply::NeedsSurveyed(graph(text))],
    ];
    let run = PruneRun::new(queue_prune().beside(DAY).with_stored_retention());
    let told = outcome(run.preview(), seen).unwrap();
    assert!(told.steps.ends_with("3 failures carried, 0 failures and 43 other jobs folded\n"));
    let plan = told.plan.unwrap().to_string();
    assert!(plan.contains("1 needed to slot 3 g6 of the queue ring: expired failures"), "{plan}");
}

#[test]
fn the_carry_of_needed_failures_is_verified() {
    let mut script = happy();
    script[3][1] = Reply::NeedsSurveyed(graph("expired 2, pending"));
    script[5].splice(
        1..,
        [Reply::Carried { rows: 1, deltas: 1 }, Reply::Folded { other: 43, failed: 0 }],
    );
    let pruned = outcome(queue_prune(), script.clone());
    assert!(matches!(pruned, Ok(PruneOutcome::Pruned { carried_failed_rows: 3, .. })));
    script[5][1] = Reply::Carried { rows: 0, deltas: 0 };
    let short = fault(queue_prune(), script[..6].to_vec());
    assert!(matches!(short, Fault::Unbalanced { expected: 1, found: 0, .. }));
}

#[test]
fn dead_letters_that_must_stay_are_not_searched_for_needs() {
    let script = vec![
        vec![Reply::Locked, observed(ring(Ring::DeadLetter, "s1 o2"))],
        vec![Reply::Locked],
        vec![Reply::Locked, Reply::Surveyed(FOUND)],
    ];
    let stays = outcome(Prune::oldest(Ring::DeadLetter, DAY), script);
    assert_eq!(stays, Ok(PruneOutcome::Retained { slot: Slot(0), jobs: 2 }));
}

#[test]
fn the_summaries_of_a_plan_name_a_slot_that_receives_their_rows() {
    let (view, dead) = (ring(Ring::Queue, "s1 o2"), ring(Ring::DeadLetter, "o7"));
    let slot = |letters| {
        SlotContents::new(FOUND).with_dead_letters(dead.clone(), vec![(LaneId(5), letters)])
    };
    let summaries = |slot: SlotContents| {
        let plan = PrunePlan::for_slot(&queue_prune(), &view, &slot)?;
        let (carry, deltas) = (plan.carry().unwrap(), plan.deltas().unwrap());
        Ok([(carry.to, carry.rows, carry.elsewhere), (deltas.to, deltas.failed, deltas.elsewhere)])
    };
    assert_eq!(summaries(slot(1)), Ok([(view.current, 2, 1); 2]));
    assert_eq!(summaries(slot(2)), Ok([(dead.current, 2, 0); 2]));
    assert!(matches!(PrunePlan::for_slot(&queue_prune(), &dead, &slot(1)), Err(NoPlan::Fault(_))));
    let needy = slot(2).with_need(JobId(1), JobId(2));
    assert_eq!(SlotFacts::from(needy.clone()).survey, FOUND);
    assert_eq!(summaries(needy.clone()), Ok([(dead.current, 2, 0), (view.current, 3, 2)]));
    assert!(matches!(summaries(needy.with_need(JobId(1), JobId(3))), Err(NoPlan::Fault(_))));
}

/// R032-18
#[test]
fn a_raise_in_the_other_ring_undoes_a_prune_of_related_failures() {
    let mut raised = StoredRetention::default();
    raised.dead_letter = Some(std::time::Duration::from_secs(73 * 3600));
    let mut script = happy()[..6].to_vec();
    script[0].push(Reply::RetentionRead(StoredRetention::default()));
    script[3][1] = Reply::NeedsSurveyed(graph("expired 2, failed dead"));
    script.push(vec![Reply::Locked, Reply::RetentionRead(raised)]);
    let undone = outcome(queue_prune().beside(DAY).with_stored_retention(), script);
    assert_eq!(undone, Ok(PruneOutcome::Retained { slot: Slot(1), jobs: 1 }));
}
