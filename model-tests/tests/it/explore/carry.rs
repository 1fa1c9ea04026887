//! Prunes that carry open receipts, against outcomes, late claims and further carries.

use super::*;

const LIMITED: Task =
    Task::Claim { lane: 1, limit: 10, deadline: Some(Span::from_secs(1)), lock: LaneLock::Wait };
const SEAL: Task = Task::Rotate(Ring::Claim);
const CARRY: Task = Task::PruneWithReceipts;
const EXTEND: Task = Task::Extend(Span::from_secs(86_400));

/// An overdue attempt of an unresponsive worker, in a sealed claim slot.
fn sealed(maintains: &[Task], other: &[Task]) -> Scene {
    let setup = vec![ENQUEUE, SEAL, Task::Wait(HOUR)];
    Scene {
        actors: vec![setup, vec![Task::Beat, LIMITED], maintains.to_vec(), other.to_vec()],
        slots: (2, 3),
        crashes: 1,
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 2), Opening::Tasks(0, 2)],
        ..Scene::default()
    }
}

/// R026-07, R026-10: each outcome is accepted once, whether it comes before, during or after the carry.
#[test]
fn a_carry_beside_each_outcome() {
    let request = Task::RequestCancel(JobId(1));
    let outcomes: [&[Task]; 11] = [
        &[COMPLETE],
        &[FAIL],
        &[Task::Close(How::Retried)],
        &[Task::Close(How::Snoozed)],
        &[Task::Close(How::HandedBack)],
        &[Task::Commit],
        &[EXTEND, COMPLETE],
        &[request, Task::Close(How::Retried)],
        &[request, Task::FindCancel, Task::ForceCancel],
        &[Task::Rescue],
        &[Task::RescueSilent],
    ];
    for outcome in outcomes {
        let witnesses = vec![sometimes::RECEIPT_CARRIED, sometimes::CARRIED_RECEIPT_CLOSED];
        exhausts(&format!("{outcome:?}"), &Scene { witnesses, ..sealed(&[CARRY], outcome) });
    }
}

/// R026-07: a receipt stays valid when it is carried again.
#[test]
fn a_second_carry() {
    for outcome in [COMPLETE, Task::Commit, Task::Rescue] {
        let witnesses = vec![sometimes::RECEIPT_CARRIED_AGAIN, sometimes::CARRIED_RECEIPT_CLOSED];
        let scene = Scene { witnesses, ..sealed(&[CARRY, SEAL, CARRY], &[outcome]) };
        exhausts(&format!("{outcome:?}"), &scene);
    }
}

/// R026-13: a claim that reaches the slot after it was sealed is carried or keeps the slot, and the
/// queue slot stays until the carried attempts end.
#[test]
fn a_carry_beside_a_late_claim() {
    let scene = Scene {
        actors: vec![
            vec![Task::enqueue(&[1, 1])],
            vec![CLAIM_ONE, CLAIM_ONE, COMPLETE],
            vec![SEAL, CARRY, ROTATE, PRUNE],
        ],
        slots: (2, 2),
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        witnesses: vec![sometimes::RECEIPT_CARRIED, sometimes::CARRIED_RECEIPT_CLOSED],
        ..Scene::default()
    };
    exhausts("a late claim", &scene);
}
