//! Mutation cases: wrong ways of claiming.

use super::*;

/// Two producers and these claimers.
fn visibility(claimers: &[&[Task]]) -> Scene {
    let producers = [vec![TRY], vec![TRY]];
    let claimers = claimers.iter().map(|script| script.to_vec());
    Scene { actors: producers.into_iter().chain(claimers).collect(), ..Scene::default() }
}

fn mutated(mutation: Mutation, scene: Scene) -> Scene {
    Scene { mutation, ..scene }
}

/// Ways to pass a job over for good.
fn losing_claims() -> Vec<Case> {
    let lost = |id, wrong, scene, study_steps| Case {
        id,
        wrong,
        scene,
        breaks: invariant::NOTHING_PASSED_OVER,
        by_ledger: Some(promise::NOTHING_LOST),
        study_steps: Some(study_steps),
    };
    let one = || visibility(&[&[CLAIM, CLAIM]]);
    vec![
        lost(
            "A1, WB3",
            "a snapshot's xmax is taken for a witness",
            mutated(Mutation::XmaxAsWitness, one()),
            9,
        ),
        lost(
            "B1, WB1",
            "the position is read after the own id",
            mutated(Mutation::PositionAfterXid, one()),
            9,
        ),
        lost(
            "B2, WB4",
            "a producer draws before it has an id",
            mutated(Mutation::XidAfterPosition, one()),
            9,
        ),
        lost(
            "B2, cache",
            "a producer keeps a position for its next transaction",
            Scene {
                actors: vec![vec![ENQUEUE, ENQUEUE], vec![TRY], vec![CLAIM, CLAIM]],
                twist: Twist::PositionKept,
                ..Scene::default()
            },
            9,
        ),
        lost("B3", "claims never look back", Scene { twist: Twist::CursorOnly, ..one() }, 16),
        lost(
            "B4, WB2",
            "a claim that hit its limit says that it took everything",
            mutated(Mutation::FrontierForgotten, visibility(&[&[CLAIM_ONE, CLAIM]])),
            13,
        ),
        lost(
            "B5",
            "a claim is remembered before its COMMIT",
            Scene { crashes: 1, ..mutated(Mutation::WindowBeforeCommit, one()) },
            9,
        ),
        lost(
            "B12",
            "a window outlives its connection, and a failover",
            Scene {
                actors: vec![
                    vec![ENQUEUE],
                    vec![ENQUEUE],
                    vec![CLAIM, CLAIM],
                    vec![Task::Replicate, Task::FailOver],
                ],
                twist: Twist::WindowOutlivesConnection,
                ..Scene::default()
            },
            11,
        ),
    ]
}

/// Ways to look for a job in the wrong segment, or in too little of the right one.
fn lost_segments() -> Vec<Case> {
    let case = |id, wrong, mutation, actors, breaks| Case {
        id,
        wrong,
        scene: Scene { actors, mutation, ..Scene::default() },
        breaks,
        by_ledger: Some(promise::NOTHING_LOST),
        study_steps: None,
    };
    // The ring turns between another's job and the producer's own.
    let late = vec![vec![LOOK], vec![ENQUEUE], vec![ROTATE], vec![CLAIM]];
    vec![
        case(
            "stray",
            "a row that goes to another segment than the open one isn't counted",
            Mutation::StrayUncounted,
            late,
            invariant::NOTHING_PASSED_OVER,
        ),
        case(
            "rotation",
            "a claim that looks into one segment doesn't ask whether rows may lie elsewhere",
            Mutation::RotationUnseen,
            vec![vec![ENQUEUE, ENQUEUE], vec![ROTATE], vec![CLAIM]],
            promise::NOTHING_LOST,
        ),
        case(
            "poll, slot",
            "a poll of the open slot doesn't notice a rotation",
            Mutation::PollMissesRotation,
            vec![vec![ROTATE, ENQUEUE], vec![Task::SamplingPoll; 2]],
            invariant::NOTHING_PASSED_OVER,
        ),
        case(
            "poll, floor",
            "a poll of the open slot begins at a sample that is not settled",
            Mutation::PollFromNewestSample,
            vec![vec![ENQUEUE], vec![Task::SamplingPoll; 3]],
            invariant::NOTHING_PASSED_OVER,
        ),
        case(
            "poll, sample",
            "a poll's sample has no id of its own",
            Mutation::PollSamplesXmax,
            vec![vec![ENQUEUE], vec![Task::SamplingPoll]],
            invariant::NOTHING_PASSED_OVER,
        ),
    ]
}

/// Ways to misread a lane that another claim has.
fn busy_lanes() -> Vec<Case> {
    vec![
        Case {
            id: "busy, taken",
            wrong: "a claim whose lane another one has takes jobs",
            scene: mutated(Mutation::BusyLaneClaimed, visibility(&[&[TRY_CLAIM], &[TRY_CLAIM]])),
            breaks: invariant::NO_JOB_TWICE,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        },
        Case {
            id: "busy, empty",
            wrong: "a claim that left its lane to another one counts as one that found nothing",
            scene: Scene {
                twist: Twist::BusyCountsAsEmpty,
                ..visibility(&[&[CLAIM_ONE], &[TRY_CLAIM, TRY_CLAIM]])
            },
            breaks: invariant::NOTHING_PASSED_OVER,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        },
    ]
}

/// Ways to misread a paused queue.
fn paused_queues() -> Vec<Case> {
    let scene = |claimer: &[Task]| {
        let mut scene = visibility(&[claimer]);
        scene.actors.push(vec![Task::Pause]);
        scene
    };
    let empty = |id, wrong, claimer: &[Task]| Case {
        id,
        wrong,
        scene: Scene { twist: Twist::PausedCountsAsEmpty, ..scene(claimer) },
        breaks: invariant::NOTHING_PASSED_OVER,
        by_ledger: Some(promise::NOTHING_LOST),
        study_steps: None,
    };
    vec![
        empty(
            "paused, empty",
            "a claim of a paused queue counts as one that found nothing",
            &[CLAIM, CLAIM],
        ),
        empty(
            "paused, polled",
            "a poll moves the window of a paused lane",
            &[CLAIM, Task::Poll { lane: 1 }],
        ),
        Case {
            id: "paused, taken",
            wrong: "a claim of a paused queue takes jobs",
            scene: mutated(Mutation::PauseUnseen, scene(&[CLAIM])),
            breaks: promise::NOTHING_LOST,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        },
    ]
}

fn other_claims() -> Vec<Case> {
    vec![
        Case {
            id: "poll",
            wrong: "a poll moves the window of a lane that holds something",
            scene: Scene {
                twist: Twist::PollForgets,
                ..visibility(&[&[CLAIM, Task::Poll { lane: 1 }]])
            },
            breaks: invariant::NOTHING_PASSED_OVER,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        },
        Case {
            id: "B6",
            wrong: "the lane is locked by the statement that claims",
            scene: mutated(Mutation::LockInSameStatement, visibility(&[&[CLAIM], &[CLAIM]])),
            breaks: promise::CLAIMED_ONCE,
            by_ledger: Some(promise::CLAIMED_ONCE),
            study_steps: Some(11),
        },
        Case {
            id: "no lane lock",
            wrong: "claims take no lane lock",
            scene: mutated(Mutation::LaneLockForgotten, visibility(&[&[CLAIM], &[CLAIM]])),
            breaks: promise::CLAIMED_ONCE,
            by_ledger: Some(promise::CLAIMED_ONCE),
            study_steps: None,
        },
        Case {
            id: "B7",
            wrong: "a claim now and then doesn't look back",
            scene: Scene {
                actors: vec![
                    vec![ENQUEUE],
                    vec![ENQUEUE],
                    vec![ENQUEUE],
                    vec![CLAIM, Task::ClaimFromCursor { lane: 1 }],
                ],
                ..Scene::default()
            },
            // Its evidence says that rows that it didn't see are spent.
            breaks: invariant::NOTHING_PASSED_OVER,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: Some(17),
        },
        Case {
            id: "spent to",
            wrong: "evidence says that all up to what is taken is spent",
            scene: mutated(Mutation::SpentPastSettled, visibility(&[&[CLAIM, CLAIM]])),
            breaks: invariant::NOTHING_PASSED_OVER,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        },
        Case {
            id: "unsettled",
            wrong: "evidence covers what is not settled",
            scene: Scene {
                actors: vec![vec![ENQUEUE], vec![ENQUEUE], vec![ENQUEUE], vec![CLAIM]],
                twist: Twist::CoversUnsettled,
                ..Scene::default()
            },
            breaks: invariant::NOTHING_PASSED_OVER,
            by_ledger: Some(promise::NOTHING_LOST),
            study_steps: None,
        },
    ]
}

/// Claims that lose nothing, but take jobs that they must not, or not yet.
fn unruly_claims() -> Vec<Case> {
    vec![
        Case {
            id: "youngest",
            wrong: "a claim takes the youngest jobs first",
            scene: Scene {
                actors: vec![vec![ENQUEUE], vec![ENQUEUE], vec![CLAIM_ONE]],
                mutation: Mutation::YoungestFirst,
                ..Scene::default()
            },
            // No job is left behind for good: only the order is wrong.
            breaks: promise::ORDER_PROMISE,
            by_ledger: Some(promise::ORDER_PROMISE),
            study_steps: None,
        },
        Case {
            id: "limit",
            wrong: "a claim takes one job more than it may",
            scene: Scene {
                actors: vec![vec![Task::enqueue(&[1, 1])], vec![CLAIM_ONE]],
                mutation: Mutation::LimitForgotten,
                ..Scene::default()
            },
            breaks: promise::LEDGER,
            by_ledger: Some(promise::LEDGER),
            study_steps: None,
        },
    ]
}

pub(super) fn claims() -> Vec<Case> {
    [
        losing_claims(),
        lost_segments(),
        busy_lanes(),
        paused_queues(),
        other_claims(),
        unruly_claims(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
