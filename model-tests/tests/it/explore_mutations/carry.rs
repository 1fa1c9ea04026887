//! Mutation cases: mistakes in carrying receipts.

use super::*;

const SEAL: Task = Task::Rotate(Ring::Claim);
const CARRY: Task = Task::PruneWithReceipts;

pub(super) fn carry() -> Vec<Case> {
    let case = |id, wrong, mutation, (breaks, by_ledger), maintains: &[Task]| {
        let scene = Scene {
            actors: vec![vec![ENQUEUE, CLAIM, SEAL], maintains.to_vec(), vec![FAIL]],
            slots: (2, 3),
            books: true,
            prologue: vec![Opening::Tasks(0, 3)],
            mutation,
            ..Scene::default()
        };
        Case { id, wrong, scene, breaks, by_ledger, study_steps: None }
    };
    let reopened = (invariant::NO_JOB_TWICE, Some(promise::CARRIED_EXACTLY_ONCE));
    vec![
        case(
            "carry, loose",
            "an outcome commits between the copy and the truncation",
            Mutation::CarryUnfenced,
            reopened,
            &[CARRY],
        ),
        case(
            "carry, stale",
            "a receipt that was closed just before its fence was taken is carried",
            Mutation::ClosedReceiptCarried,
            reopened,
            &[CARRY],
        ),
        case(
            "carry, again",
            "a second carry drops the receipt",
            Mutation::SecondCarryForgets,
            (promise::PRUNE_TAKES_ONLY_DEAD, Some(promise::PRUNE_TAKES_ONLY_DEAD)),
            &[CARRY, SEAL, CARRY],
        ),
        case(
            "carry, blind",
            "an outcome does not search the carried receipts",
            Mutation::CarriedReceiptMissed,
            (promise::ENDED_ONCE, Some(promise::ENDED_ONCE)),
            &[CARRY],
        ),
    ]
}
