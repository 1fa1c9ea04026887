//! Mutation cases: wrong ways to move a waiting job to another lane.

use super::*;

pub(super) fn moves() -> Vec<Case> {
    let case = |id, wrong, breaks, by_ledger, mutation, claims: &[Task], prologue| Case {
        id,
        wrong,
        scene: Scene {
            actors: vec![
                vec![ENQUEUE, Task::enqueue(&[2])],
                claims.to_vec(),
                vec![Task::Move(JobId(1), 2)],
            ],
            prologue,
            books: true,
            mutation,
            ..Scene::default()
        },
        breaks,
        by_ledger: Some(by_ledger),
        study_steps: None,
    };
    let enqueued = vec![Opening::Tasks(0, 2)];
    vec![
        case(
            "move, unlocked",
            "a job is moved without the lock of its old lane",
            promise::LEDGER,
            promise::LEDGER,
            Mutation::LaneLockForgotten,
            &[CLAIM],
            enqueued.clone(),
        ),
        case(
            "move, twice",
            "a job that is moved can still be claimed in its old lane",
            invariant::NO_JOB_TWICE,
            promise::COUNTS_OWED,
            Mutation::MoveLeavesJobBehind,
            &[CLAIM],
            enqueued.clone(),
        ),
        case(
            "move, position",
            "a job that is moved keeps its position",
            invariant::NOTHING_PASSED_OVER,
            promise::NOTHING_LOST,
            Mutation::MoveKeepsPosition,
            &[Task::claim(2, 10); 2],
            [enqueued, vec![Opening::Tasks(1, 1)]].concat(),
        ),
    ]
}
