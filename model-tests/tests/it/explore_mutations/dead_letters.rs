//! Mutation cases: wrong ways with dead letters.

use super::*;

pub(super) fn dead_letters() -> Vec<Case> {
    let case = |id, wrong, breaks, by_ledger, mutation, last: Vec<Vec<Task>>| Case {
        id,
        wrong,
        scene: Scene {
            actors: [vec![vec![ENQUEUE], vec![CLAIM], vec![FAIL]], last].concat(),
            floor: Floor::new(HOUR),
            dead_letters: true,
            books: true,
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
            mutation,
            ..Scene::default()
        },
        breaks,
        by_ledger,
        study_steps: None,
    };
    vec![
        case(
            "dead, narrow",
            "a dead letter is written without its body",
            invariant::TERMINAL_HAS_RETAINED_READY_BODY,
            Some(promise::CARRIED_EXACTLY_ONCE),
            Mutation::DeadLetterNarrow,
            vec![],
        ),
        case(
            "dead, early",
            "a prune of dead letters doesn't look how old they are once writers are locked out",
            promise::PRUNE_TAKES_ONLY_DEAD,
            Some(promise::PRUNE_TAKES_ONLY_DEAD),
            Mutation::DeadLetterAgeNotReadAgain,
            vec![vec![Task::Rotate(Ring::DeadLetter), Task::Prune(Ring::DeadLetter)]],
        ),
        moved(Mutation::MovedFailureStays, invariant::NO_JOB_TWICE, promise::COUNTS_OWED),
        moved(Mutation::WritersNotExcluded, promise::NO_FAULT, promise::NO_FAULT),
        kept(
            "kept, twice",
            "completed jobs that are moved to the dead letters stay in their slot, too",
            invariant::NO_JOB_TWICE,
            promise::COUNTS_OWED,
            Mutation::KeptCompletedStay,
            vec![],
        ),
        kept(
            "kept, deleted",
            "completed jobs are moved to the dead letters while others may delete them",
            invariant::CONSERVATION,
            promise::CARRIED_EXACTLY_ONCE,
            Mutation::WritersNotExcluded,
            vec![vec![Task::Delete(JobId(1))]],
        ),
    ]
}

/// A case with a completed job that its queue keeps.
fn kept(
    id: &'static str,
    wrong: &'static str,
    breaks: &'static str,
    by_ledger: &'static str,
    mutation: Mutation,
    last: Vec<Vec<Task>>,
) -> Case {
    let keep = vec![Task::KeepCompleted(Slot(0))];
    Case {
        id,
        wrong,
        scene: Scene {
            actors: [vec![vec![ENQUEUE], vec![CLAIM], vec![COMPLETE], keep], last].concat(),
            dead_letters: true,
            books: true,
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1), Opening::Tasks(2, 1)],
            mutation,
            ..Scene::default()
        },
        breaks,
        by_ledger: Some(by_ledger),
        study_steps: None,
    }
}

/// A case in which an operator moves a failure while a prune carries it.
fn moved(mutation: Mutation, breaks: &'static str, by_ledger: &'static str) -> Case {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE, CLAIM, FAIL, ROTATE],
            vec![Task::DeadLetter(JobId(1))],
            vec![PRUNE],
        ],
        floor: Floor::new(HOUR),
        books: true,
        prologue: vec![Opening::Tasks(0, 4)],
        mutation,
        ..Scene::default()
    };
    let wrong =
        "a failure that is moved to the dead letters is also kept or carried in the queue ring";
    Case { id: "moved, twice", wrong, scene, breaks, by_ledger: Some(by_ledger), study_steps: None }
}
