//! Mutation cases: wrong ways to find out whether a unique key is free.

use awa_core::Until;

use super::*;

const KEYED: Task = keyed(Until::Done);

const fn keyed(until: Until) -> Task {
    Task::EnqueueKeyed { lane: 1, until }
}

pub(super) fn keys() -> Vec<Case> {
    let case = |id, wrong, mutation, actors, breaks| Case {
        id,
        wrong,
        scene: Scene { actors, crashes: 1, mutation, ..Scene::default() },
        breaks,
        by_ledger: Some(breaks),
        study_steps: None,
    };
    let two = || vec![vec![KEYED], vec![KEYED]];
    let once = || vec![vec![Task::EnqueueOnce { lane: 1 }]; 2];
    let moved = vec![vec![KEYED], vec![KEYED], vec![CLAIM], vec![Task::Close(How::HandedBack)]];
    let retried = vec![vec![KEYED], vec![KEYED], vec![CLAIM], vec![FAIL], vec![Task::Retry]];
    vec![
        case(
            "key, retry",
            "a retry doesn't look whether another job has the key by now",
            Mutation::RetryIgnoresKeys,
            retried,
            promise::ONE_JOB_A_KEY,
        ),
        case(
            "key, winner",
            "a producer takes another one's job for the holder of its key before that is committed",
            Mutation::KeyWinnerBelieved,
            two(),
            promise::HOLDER_EXISTS,
        ),
        case(
            "key, wait",
            "the holder of a key is looked for in a snapshot from before the wait for it",
            Mutation::KeySoughtBeforeWait,
            two(),
            promise::ONE_JOB_A_KEY,
        ),
        case(
            "token, wait",
            "a repeated call looks for its token in a snapshot from before the wait for it",
            Mutation::KeySoughtBeforeWait,
            once(),
            promise::ONCE_A_TOKEN,
        ),
        case(
            "key, moved",
            "the holder of a key is only looked for at its first position",
            Mutation::KeyHolderSoughtAtFirstPosition,
            moved,
            promise::ONE_JOB_A_KEY,
        ),
    ]
}

/// Wrong ways to let jobs of one key run in turn.
pub(super) fn turns() -> Vec<Case> {
    let asks = |job| vec![Task::TakeTurn(JobId(job))];
    let case =
        |id, wrong, mutation, (actors, prologue): (Vec<Vec<Task>>, Vec<(u8, u8)>), breaks| {
            let prologue =
                prologue.into_iter().map(|(a, tasks)| Opening::Tasks(a, tasks)).collect();
            let scene = Scene { actors, crashes: 1, prologue, mutation, ..Scene::default() };
            Case { id, wrong, scene, breaks, by_ledger: Some(breaks), study_steps: None }
        };
    let replaced = || {
        let new = || vec![keyed(Until::Replaced)];
        (vec![new(), new(), vec![CLAIM, CLAIM], asks(1), asks(2)], vec![(0, 1), (2, 1)])
    };
    // Job 1 ran, was handed back, and is claimed again; job 2 has ended.
    let back = |opening: &[(u8, u8)]| {
        let new = || vec![keyed(Until::InTurn)];
        let actors = vec![
            new(),
            new(),
            new(),
            vec![CLAIM, CLAIM_ONE, CLAIM, CLAIM],
            vec![Task::Close(How::HandedBack)],
            vec![COMPLETE],
            [asks(1), asks(1)].concat(),
            asks(4),
            vec![Task::ForgetKeys],
        ];
        let before = [(0, 1), (3, 1), (6, 1), (1, 1), (4, 1), (3, 1), (5, 1), (3, 1)];
        (actors, [&before, opening].concat())
    };
    let two = vec![vec![keyed(Until::InTurn)], vec![keyed(Until::InTurn)], vec![CLAIM]];
    vec![
        case(
            "turn, claimed",
            "a job gives its key free once it is claimed, though it must wait for its turn",
            Mutation::TurnKeyFreedByClaim,
            (two, vec![(0, 1)]),
            promise::ONE_WAITS,
        ),
        case(
            "turn, newest",
            "a job is replaced by one whose producer may roll back",
            Mutation::TurnNewestBelieved,
            replaced(),
            promise::NEWEST_KEPT,
        ),
        case(
            "turn, producer",
            "a new job makes its key forget which attempt runs",
            Mutation::TurnForgottenByProducer,
            replaced(),
            promise::ONE_AT_A_TIME,
        ),
        case(
            "turn, wait",
            "the attempt that runs is looked for in a snapshot from before the wait for the key",
            Mutation::TurnSoughtBeforeWait,
            back(&[]),
            promise::ONE_AT_A_TIME,
        ),
        case(
            "turn, key",
            "a key is deleted while an attempt runs that the next one must wait for",
            Mutation::TurnForgottenWithKey,
            back(&[(6, 1)]),
            promise::ONE_AT_A_TIME,
        ),
    ]
}

/// A waiting job starts before a producer that relies on it commits.
pub(super) fn changes() -> Vec<Case> {
    let case = |(id, until)| {
        let start = Task::Start { job: JobId(1), successor: false };
        let scene = Scene {
            actors: vec![vec![keyed(until)], vec![keyed(until)], vec![CLAIM, start]],
            crashes: 1,
            prologue: vec![Opening::Tasks(0, 1)],
            mutation: Mutation::HeldKeyNotShared,
            ..Scene::default()
        };
        let (wrong, breaks) =
            ("a producer that finds a waiting job takes no lock", promise::CHANGE_SEEN);
        Case { id, wrong, scene, breaks, by_ledger: Some(breaks), study_steps: None }
    };
    vec![
        case(("change, in turn", Until::InTurn)),
        case(("change, started", Until::Started)),
        spare_successor(),
        shared_spare("twin, in turn", Until::InTurn),
        shared_spare("twin, started", Until::Started),
    ]
}

/// One producer relies on job 1, and the other takes the key after its claim but dies.
fn spare_successor() -> Case {
    let start = |job, successor| Task::Start { job: JobId(job), successor };
    let actors = vec![
        vec![keyed(Until::Started); 2],
        vec![keyed(Until::Started)],
        vec![CLAIM, start(1, true), CLAIM, start(3, false)],
    ];
    let prologue = vec![Opening::Tasks(0, 1)];
    let mutation = Mutation::SuccessorIsSpare;
    Case {
        id: "change, spare",
        wrong: "a successor is stored without the key, so it waits for no producer",
        scene: Scene { actors, crashes: 1, prologue, mutation, ..Scene::default() },
        breaks: promise::CHANGE_SEEN,
        by_ledger: Some(promise::CHANGE_SEEN),
        study_steps: None,
    }
}

/// A producer relies on the spare, job 3, and the one that took the key dies.
fn shared_spare(id: &'static str, until: Until) -> Case {
    let enqueue = Task::EnqueueOrSpare { lane: 1, until };
    let start = Task::Start { job: JobId(3), successor: false };
    let actors = vec![vec![enqueue], vec![enqueue; 2], vec![CLAIM, start]];
    Case {
        id,
        wrong: "a spare doesn't wait for the producers that rely on it",
        scene: Scene { actors, crashes: 1, mutation: Mutation::TwinNotAwaited, ..Scene::default() },
        breaks: promise::CHANGE_SEEN,
        by_ledger: Some(promise::CHANGE_SEEN),
        study_steps: None,
    }
}
