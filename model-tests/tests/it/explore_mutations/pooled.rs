//! Mutation cases: a window behind a pooler survives an event that undoes commits.

use super::*;

/// The worker learns a window that `event` invalidates. Then it claims or polls, while new jobs reuse and overtake the
/// lost positions.
fn scene(event: Task, (identify, next): (Task, Task), mutation: Mutation) -> Scene {
    Scene {
        actors: vec![
            vec![identify, CLAIM, next, identify, CLAIM],
            vec![ENQUEUE, Task::enqueue(&[1, 1])],
            vec![Task::Replicate, event],
        ],
        prologue: [0, 2, 1, 0].map(|actor| Opening::Tasks(actor, 1)).into(),
        mutation,
        ..Scene::default()
    }
}

/// The mutations of [`pooled`]. Only the explorer can undo commits, so they have no history on the World alone.
pub(crate) fn mutations() -> impl Iterator<Item = Mutation> {
    pooled().into_iter().map(|case| case.scene.mutation)
}

pub(super) fn pooled() -> Vec<Case> {
    let mutants = [
        ("B12, pooled", "a window survives a failover", Task::FailOver, Mutation::HistoryConstant),
        ("B14", "a window survives a crash", Task::CrashServer, Mutation::HistoryByStartTime),
        ("B15", "a window survives a restore", Task::Restore, Mutation::HistoryWithoutOrigin),
    ];
    let workers = [
        (Task::IdentifyHistory, CLAIM),
        (Task::IdentifyHistory, Task::Poll { lane: 1 }),
        (Task::IdentifyToConfirm, CLAIM),
    ];
    let cases = mutants.into_iter().flat_map(|(id, wrong, event, mutation)| {
        workers.map(|worker| Case {
            id,
            wrong,
            scene: scene(event, worker, mutation),
            breaks: invariant::NOTHING_PASSED_OVER,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        })
    });
    cases.collect()
}
