//! Mutation cases: wrong ways with rings and history.

use super::*;

pub(super) fn ring() -> Vec<Case> {
    let case = |id, wrong, breaks, study_steps, scene| Case {
        id,
        wrong,
        scene,
        breaks,
        by_ledger: Some(breaks),
        study_steps: Some(study_steps),
    };
    vec![
        case(
            "B8",
            "the gate looks at rows of the slot's own generation only",
            promise::PRUNE_TAKES_ONLY_DEAD,
            11,
            Scene {
                actors: vec![vec![LOOK], vec![ROTATE, PRUNE, ROTATE, PRUNE, ROTATE, PRUNE]],
                mutation: Mutation::GateByGeneration,
                ..Scene::default()
            },
        ),
        case(
            "B9",
            "gates are not seen again",
            promise::PRUNE_TAKES_ONLY_DEAD,
            8,
            Scene {
                actors: vec![vec![ENQUEUE], vec![ROTATE, PRUNE]],
                mutation: Mutation::NoSecondGate,
                ..Scene::default()
            },
        ),
        case(
            "B10",
            "prune shuts nobody out",
            promise::PRUNE_TAKES_ONLY_DEAD,
            6,
            Scene {
                actors: vec![vec![ENQUEUE], vec![ROTATE, PRUNE]],
                twist: Twist::NobodyShutOut,
                ..Scene::default()
            },
        ),
        case(
            "B11",
            "claims skip pruned slots",
            promise::NOTHING_LOST,
            7,
            Scene {
                actors: vec![vec![LOOK], vec![ROTATE, PRUNE], vec![CLAIM]],
                mutation: Mutation::ClaimSkipsPruned,
                ..Scene::default()
            },
        ),
    ]
}

/// Prunes that miss a job which arrives or is claimed while they check their gates.
pub(super) fn unbalanced() -> Vec<Case> {
    let case = |id, wrong, mutation, breaks| Case {
        id,
        wrong,
        scene: Scene {
            actors: vec![vec![ENQUEUE], vec![CLAIM], vec![COMPLETE], vec![ROTATE, PRUNE]],
            mutation,
            ..Scene::default()
        },
        breaks,
        by_ledger: Some(breaks),
        study_steps: None,
    };
    vec![
        case(
            "B10, half",
            "prune doesn't shut writers out before it surveys",
            Mutation::WritersNotExcluded,
            promise::PRUNE_TAKES_ONLY_DEAD,
        ),
        case(
            "gates swapped",
            "prune looks for attempts before it looks for waiting jobs",
            Mutation::GatesSwapped,
            promise::NO_FAULT,
        ),
    ]
}

/// Wrong ways to take waiting jobs along: one in the slot that is pruned, one in the open slot.
pub(super) fn waiting() -> Vec<Case> {
    let case = |id, wrong, breaks, by_ledger, mutation, twist| Case {
        id,
        wrong,
        scene: Scene {
            actors: vec![vec![ENQUEUE; 2], vec![CLAIM_ONE], vec![ROTATE, Task::PruneWithWaiting]],
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(2, 1), Opening::Tasks(0, 1)],
            mutation,
            twist,
            ..Scene::default()
        },
        breaks,
        by_ledger: Some(by_ledger),
        study_steps: None,
    };
    vec![
        case(
            "along, open",
            "waiting jobs are copied while others are in the slot",
            invariant::NO_JOB_TWICE,
            promise::NOTHING_LOST,
            Mutation::None,
            Twist::NobodyShutOut,
        ),
        case(
            "along, claimed",
            "claims during the move go unnoticed",
            promise::NO_FAULT,
            promise::NO_FAULT,
            Mutation::EvidenceUncounted,
            Twist::None,
        ),
        case(
            "along, behind",
            "waiting jobs that go along get new positions",
            promise::ORDER_PROMISE,
            promise::ORDER_PROMISE,
            Mutation::WaitingGoesBehind,
            Twist::None,
        ),
        case(
            "along, lost",
            "waiting jobs are dropped with their slot",
            promise::PRUNE_TAKES_ONLY_DEAD,
            promise::PRUNE_TAKES_ONLY_DEAD,
            Mutation::WaitingLeftBehind,
            Twist::None,
        ),
    ]
}

/// A failed job in a slot that is about to be pruned, `waits` after it failed.
fn failed_job(mutation: Mutation, waits: Span, others: &[Task]) -> Scene {
    let actors = [vec![ENQUEUE, Task::Wait(waits)], vec![CLAIM], vec![FAIL], vec![ROTATE, PRUNE]];
    Scene {
        actors: actors.into_iter().chain(others.iter().map(|task| vec![*task])).collect(),
        floor: Floor::new(HOUR),
        books: true,
        prologue: vec![
            Opening::Tasks(0, 1),
            Opening::Tasks(1, 1),
            Opening::Tasks(2, 1),
            Opening::Tasks(0, 1),
        ],
        mutation,
        ..Scene::default()
    }
}

pub(super) fn history() -> Vec<Case> {
    let case = |id, wrong, breaks, by_ledger, scene| Case {
        id,
        wrong,
        scene,
        breaks,
        by_ledger: Some(by_ledger),
        study_steps: None,
    };
    let cancelled = Scene {
        actors: vec![vec![ENQUEUE], vec![Task::Cancel(JobId(1))], vec![ROTATE, PRUNE]],
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        ..failed_job(Mutation::CarriesCancelled, Span::ZERO, &[])
    };
    vec![
        case(
            "delta",
            "carried rows leave their deltas behind",
            invariant::COUNTS_EXACT,
            promise::COUNTS_OWED,
            failed_job(Mutation::CarryForgetsDelta, Span::ZERO, &[Task::Retry]),
        ),
        case(
            "narrow",
            "carried rows stay narrow",
            invariant::TERMINAL_HAS_RETAINED_READY_BODY,
            promise::CARRIED_EXACTLY_ONCE,
            failed_job(Mutation::CarriesNarrow, Span::ZERO, &[Task::Retry]),
        ),
        case(
            "cancelled",
            "cancellations are carried",
            promise::PRUNE_TAKES_ONLY_DEAD,
            promise::PRUNE_TAKES_ONLY_DEAD,
            cancelled,
        ),
        case(
            "cutoff",
            "a failure at the very cutoff is dropped",
            promise::PRUNE_TAKES_ONLY_DEAD,
            promise::PRUNE_TAKES_ONLY_DEAD,
            failed_job(Mutation::CutoffFlipped, HOUR, &[]),
        ),
        case(
            "clock",
            "prune asks a host's clock that is an hour fast",
            promise::PRUNE_TAKES_ONLY_DEAD,
            promise::PRUNE_TAKES_ONLY_DEAD,
            failed_job(Mutation::HostClock, Span::from_secs(1), &[]),
        ),
    ]
}

/// Wrong ways to end an attempt.
pub(super) fn ends() -> Vec<Case> {
    let case = |id, wrong, breaks, ends: &[Task], scene| Case {
        id,
        wrong,
        scene: Scene {
            actors: [ENQUEUE, CLAIM].iter().chain(ends).map(|task| vec![*task]).collect(),
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
            books: true,
            ..scene
        },
        breaks,
        by_ledger: Some(breaks),
        study_steps: None,
    };
    vec![
        case(
            "twice",
            "a closed receipt closes again",
            promise::ENDED_ONCE,
            &[COMPLETE, FAIL],
            Scene { mutation: Mutation::ClosesTwice, ..Scene::default() },
        ),
        case(
            "unanswered",
            "a worker forgets an end whose transaction got no answer",
            promise::ENDS_STORED,
            &[COMPLETE],
            Scene { crashes: 1, twist: Twist::EndsForgotten, ..Scene::default() },
        ),
        case(
            "commit",
            "a transaction with a handler's own rows ends its attempt without the fence",
            promise::ENDED_ONCE,
            &[Task::Commit, FAIL],
            Scene { mutation: Mutation::CommitUnfenced, ..Scene::default() },
        ),
        case(
            "commit, twice",
            "two such transactions for one attempt share everything",
            promise::ENDED_ONCE,
            &[Task::Commit, Task::Commit],
            Scene { mutation: Mutation::AttemptLockForgotten, ..Scene::default() },
        ),
        Case {
            id: "silence",
            wrong: "a rescue doesn't ask again whether the worker is still silent",
            scene: Scene {
                actors: vec![
                    vec![ENQUEUE, Task::Wait(Span::from_secs(60))],
                    vec![Task::Beat, CLAIM, Task::Beat],
                    vec![Task::RescueSilent],
                ],
                books: true,
                prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 2), Opening::Tasks(0, 1)],
                mutation: Mutation::SilenceNotAskedAgain,
                ..Scene::default()
            },
            breaks: promise::LIVE_WORKER_KEEPS_ITS_JOBS,
            by_ledger: Some(promise::LIVE_WORKER_KEEPS_ITS_JOBS),
            study_steps: None,
        },
    ]
}

/// A caller cancels a job in its own transaction, and the leader runs the request beside a claim.
fn request_of_a_caller() -> Case {
    Case {
        id: "request of a caller",
        wrong: "a worker looks for cancels that wait after those that were made requests for attempts",
        scene: Scene {
            actors: vec![
                vec![ENQUEUE],
                vec![CLAIM, Task::CancelClaimed],
                vec![Task::Ask(JobId(1))],
                vec![Task::RunRequests],
            ],
            books: true,
            prologue: vec![Opening::Tasks(0, 1)],
            mutation: Mutation::RequestsSoughtLast,
            ..Scene::default()
        },
        breaks: promise::NOT_BEGUN,
        by_ledger: Some(promise::NOT_BEGUN),
        study_steps: None,
    }
}

/// Wrong ways to cancel a running job.
pub(super) fn cancels() -> Vec<Case> {
    const HAND_BACK: Task = Task::Close(How::HandedBack);
    const REQUEST: Task = Task::RequestCancel(JobId(1));
    const FORCE: &[Task] = &[Task::FindCancel, Task::ForceCancel];
    let case = |id, wrong, breaks, twist, done: usize, scripts: &[&[Task]]| Case {
        id,
        wrong,
        scene: Scene {
            actors: scripts.iter().map(|script| script.to_vec()).collect(),
            prologue: (0..done).map(|a| Opening::Tasks(a as u8, 1)).collect(),
            floor: Floor::new(HOUR),
            books: true,
            twist,
            ..Scene::default()
        },
        breaks,
        by_ledger: Some(breaks),
        study_steps: None,
    };
    vec![
        case(
            "force",
            "an attempt is cancelled by force without its fence",
            promise::ENDED_ONCE,
            Twist::CancelsUnfenced,
            4,
            &[&[ENQUEUE], &[CLAIM], &[REQUEST], FORCE, &[COMPLETE]],
        ),
        Case {
            id: "commit, forced",
            wrong: "a transaction with a handler's own rows takes no fence beside a forced cancel",
            scene: Scene {
                actors: vec![
                    vec![ENQUEUE],
                    vec![CLAIM],
                    vec![REQUEST],
                    FORCE.to_vec(),
                    vec![Task::Commit],
                ],
                prologue: (0..4).map(|a| Opening::Tasks(a, 1)).collect(),
                books: true,
                mutation: Mutation::CommitUnfenced,
                ..Scene::default()
            },
            breaks: promise::ENDED_ONCE,
            by_ledger: Some(promise::ENDED_ONCE),
            study_steps: None,
        },
        request_of_a_caller(),
        case(
            "request",
            "a cancel is requested without the attempt's fence",
            promise::CANCEL_KEPT,
            Twist::CancelsUnfenced,
            2,
            &[&[ENQUEUE], &[CLAIM], &[REQUEST], &[HAND_BACK]],
        ),
        case(
            "request, old",
            "a request ends the next attempt of its job",
            promise::CANCELLED_AS_ASKED,
            Twist::ForcesByJob,
            6,
            &[&[ENQUEUE], &[CLAIM, CLAIM], &[REQUEST], FORCE, &[FAIL], &[Task::Retry]],
        ),
    ]
}

/// A job that is over in a slot that is about to be pruned.
fn completed_job(mutation: Mutation) -> Scene {
    Scene {
        actors: vec![vec![ENQUEUE], vec![CLAIM], vec![COMPLETE], vec![ROTATE, PRUNE]],
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        ..failed_job(mutation, Span::ZERO, &[])
    }
}

/// Cases that only one of the invariants and promises detects, or detects first.
pub(super) fn books() -> Vec<Case> {
    let case = |id, wrong, breaks, by_ledger, scene| Case {
        id,
        wrong,
        scene,
        breaks,
        by_ledger,
        study_steps: None,
    };
    vec![
        case(
            "retry",
            "a retried job's failure stays where it is",
            invariant::NO_JOB_TWICE,
            Some(promise::COUNTS_OWED),
            failed_job(Mutation::RetryKeepsFailure, Span::ZERO, &[Task::Retry]),
        ),
        // Closure is proved by sets, so that only the invariant detects this.
        case(
            "both ways",
            "a compact completion closes each receipt by a row of its own, too",
            invariant::CLOSED_ONCE,
            None,
            completed_job(Mutation::ClosesBothWays),
        ),
        case(
            "cursor",
            "rotation doesn't move the cursor",
            invariant::ONE_OPEN_SLOT,
            Some(promise::NO_FAULT),
            failed_job(Mutation::CursorStays, Span::ZERO, &[]),
        ),
        // No position is drawn twice, so that only the invariant detects this.
        case(
            "evidence",
            "prune empties all children but the evidence",
            invariant::PRUNED_IS_EMPTY_OF_LIVE,
            None,
            completed_job(Mutation::TruncateForgetsEvidence),
        ),
        case(
            "fold",
            "what is folded is not added to the permanent counts",
            invariant::CONSERVATION,
            Some(promise::COUNTS_OWED),
            completed_job(Mutation::FoldForgotten),
        ),
        case(
            "fold, other",
            "pruned failures are counted among what else was pruned",
            promise::COUNTS_OWED,
            Some(promise::COUNTS_OWED),
            failed_job(Mutation::FoldsFailedAsOther, Span::from_secs(7200), &[]),
        ),
        case(
            "args",
            "carried rows lose their args",
            promise::CARRIED_EXACTLY_ONCE,
            Some(promise::CARRIED_EXACTLY_ONCE),
            failed_job(Mutation::CarryForgetsArgs, Span::ZERO, &[]),
        ),
    ]
}

/// Locks that are taken against the order in which claims take theirs.
pub(super) fn locks() -> Vec<Case> {
    let scene = Scene {
        actors: vec![vec![ROTATE, PRUNE], vec![ENQUEUE], vec![CLAIM]],
        patience: Patience::Patient,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        twist: Twist::ShutsClaimsFirst,
        ..Scene::default()
    };
    vec![Case {
        id: "lock order",
        wrong: "prune locks claims before ready rows",
        scene,
        breaks: promise::NO_DEADLOCK,
        by_ledger: Some(promise::NO_DEADLOCK),
        study_steps: None,
    }]
}
