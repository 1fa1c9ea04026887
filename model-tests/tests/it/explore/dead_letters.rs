//! Dead letters.

use super::*;

/// H52, H83: a job fails, is retried and fails again, at each moment of a rotation and a prune of the slots of dead letters. It is
/// dropped only past the floor, retried once, and counted once.
#[test]
#[ignore = "slow tier"]
fn a_dead_letter_is_retried_while_its_slot_is_pruned() {
    let races = [
        (Span::ZERO, &[sometimes::RETRIED, sometimes::DEAD_LETTERS_PRUNED][..]),
        (HOUR, &[sometimes::RETRIED]),
    ];
    for (floor, witnesses) in races {
        let scene = Scene {
            actors: vec![
                vec![ENQUEUE],
                vec![CLAIM, CLAIM],
                vec![FAIL, FAIL],
                vec![Task::Rotate(Ring::DeadLetter), Task::Prune(Ring::DeadLetter)],
                vec![Task::Retry],
            ],
            crashes: 1,
            floor: Floor::new(floor),
            dead_letters: true,
            books: true,
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
            witnesses: witnesses.to_vec(),
            ..Scene::default()
        };
        exhausts("dead letters", &scene);
    }
}

/// A completed job is moved to the dead letters and its slot is emptied, while somebody deletes the job and the leader dies. It is
/// counted once at each moment, and deleted if its operator was told so.
#[test]
#[ignore = "slow tier"]
fn a_completed_job_is_kept_or_deleted() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE],
            vec![CLAIM],
            vec![COMPLETE],
            vec![ROTATE, Task::KeepCompleted(Slot(0)), PRUNE],
            vec![Task::Delete(JobId(1))],
        ],
        crashes: 1,
        dead_letters: true,
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        witnesses: vec![sometimes::COMPLETED_KEPT, sometimes::PRUNE_REFUSED],
        ..Scene::default()
    };
    exhausts("completed jobs that are kept", &scene);
}

large!(a_dead_letter_is_retried_while_its_slot_is_pruned);

/// R026-17, R026-22, H36: an operator moves a failure to the dead letters beside each operation that
/// takes the same row or its destination. The job is kept once, with its body.
#[test]
fn a_move_to_the_dead_letters_beside_other_moves() {
    const MOVE: Task = Task::DeadLetter(JobId(1));
    let turn = |ring| vec![Task::Rotate(ring), Task::Prune(ring)];
    for other in [turn(Ring::Queue), turn(Ring::DeadLetter), vec![Task::Retry], vec![MOVE]] {
        let name = format!("a move and {other:?}");
        let scene = Scene {
            actors: vec![vec![ENQUEUE, CLAIM, FAIL], vec![MOVE], other],
            floor: Floor::new(HOUR),
            crashes: 1,
            books: true,
            prologue: vec![Opening::Tasks(0, 3)],
            witnesses: vec![sometimes::DEAD_LETTERED],
            ..Scene::default()
        };
        exhausts(&name, &scene);
    }
}
