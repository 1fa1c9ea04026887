//! Unique keys: producers of one key, beside the life of its job.

use awa_core::Until;

use super::*;

const KEYED: Task = keyed(Until::Done);

const fn keyed(until: Until) -> Task {
    Task::EnqueueKeyed { lane: 1, until }
}

/// H48: three producers have one key. One of them may die, or may not hear of its COMMIT.
#[test]
fn producers_of_one_key() {
    let scene = Scene {
        actors: vec![vec![KEYED], vec![KEYED], vec![KEYED]],
        crashes: 1,
        witnesses: vec![sometimes::KEY_AWAITED, sometimes::KEY_HELD],
        ..Scene::default()
    };
    exhausts("one key", &scene);
}

/// A producer repeats its call with the same token, whether it has heard of its COMMIT or not, while another one sends it, too.
#[test]
fn an_enqueue_is_repeated() {
    const ONCE: Task = Task::EnqueueOnce { lane: 1 };
    let scene = Scene {
        actors: vec![vec![ONCE, ONCE], vec![ONCE], vec![CLAIM], vec![COMPLETE]],
        crashes: 1,
        witnesses: vec![sometimes::KEY_AWAITED, sometimes::KEY_HELD],
        ..Scene::default()
    };
    exhausts("one token", &scene);
}

/// H78: a key's job is claimed and completed beside two producers, in another lane, too. Any of them may die.
#[test]
fn a_key_is_freed() {
    let scene = Scene {
        actors: vec![
            vec![KEYED],
            vec![Task::EnqueueKeyed { lane: 2, until: Until::Done }],
            vec![CLAIM],
            vec![COMPLETE],
            vec![Task::ForgetKeys],
        ],
        crashes: 1,
        witnesses: vec![sometimes::KEY_AWAITED, sometimes::KEY_HELD, sometimes::KEY_FREED],
        ..Scene::default()
    };
    exhausts("a key that becomes free", &scene);
}

/// The job of a key goes back to its lane in each way, or moves with a prune, while another producer looks for it.
#[test]
fn the_holder_of_a_key_moves() {
    let back = |how| vec![vec![KEYED], vec![KEYED], vec![CLAIM], vec![Task::Close(how)]];
    let along = vec![vec![KEYED], vec![KEYED], vec![ROTATE, Task::PruneWithWaiting]];
    let (one, two) = (vec![Opening::Tasks(0, 1)], vec![Opening::Tasks(0, 1), Opening::Tasks(2, 1)]);
    let promote = [vec![Task::Promote]];
    let promoted = |how| back(how).into_iter().chain(promote.clone()).collect();
    for (name, actors, prologue) in [
        ("a holder that is handed back", back(How::HandedBack), two.clone()),
        ("a holder that is retried", promoted(How::Retried), two.clone()),
        ("a holder that is put off", promoted(How::Snoozed), two),
        ("a holder that moves with a prune", along, one),
    ] {
        let witnesses = vec![sometimes::KEY_HELD];
        exhausts(name, &Scene { actors, crashes: 1, prologue, witnesses, ..Scene::default() });
    }
}

/// H49: a job that has failed is retried, while producers of its key come, and whatever dies.
#[test]
fn a_failed_job_is_retried_beside_its_successor() {
    let scene = Scene {
        actors: vec![
            vec![KEYED],
            vec![KEYED],
            vec![CLAIM],
            vec![FAIL],
            vec![Task::Retry],
            vec![Task::ForgetKeys],
        ],
        crashes: 1,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(2, 1), Opening::Tasks(3, 1)],
        witnesses: vec![sometimes::KEY_AWAITED, sometimes::KEY_HELD],
        ..Scene::default()
    };
    exhausts("a failed job and its successor", &scene);
}

/// H80: jobs of a key run one at a time, though a second one is enqueued and claimed while the first runs, ends, or comes back. One
/// that is replaced doesn't run, and the newest does.
#[test]
#[ignore = "slow tier"]
fn jobs_of_a_key_run_in_turn() {
    let asks = |job| Task::TakeTurn(JobId(job));
    for until in [Until::InTurn, Until::Replaced] {
        for how in [How::Completed, How::HandedBack] {
            let scene = Scene {
                actors: vec![
                    vec![keyed(until)],
                    vec![keyed(until)],
                    vec![CLAIM, CLAIM],
                    vec![asks(1); if how == How::Completed { 1 } else { 2 }],
                    vec![asks(2)],
                    vec![Task::Close(how)],
                    vec![Task::ForgetKeys; usize::from(how == How::Completed)],
                ],
                crashes: 1,
                prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(2, 1)],
                witnesses: vec![sometimes::KEY_FREED, sometimes::TURN_REFUSED],
                ..Scene::default()
            };
            exhausts(&format!("{until:?}, {how:?}"), &scene);
        }
    }
}

/// After an enqueue commits, an attempt of its key starts: whether the waiting job waits for the producers, leaves a successor, or
/// finds that a newer job has its key.
#[test]
#[ignore = "slow tier"]
fn an_attempt_starts_after_each_enqueue() {
    let start = |job, successor| Task::Start { job: JobId(job), successor };
    for until in [Until::Started, Until::InTurn] {
        for (successor, witness) in
            [(false, sometimes::START_REFUSED), (true, sometimes::SUCCESSOR_STORED)]
        {
            let scene = Scene {
                actors: vec![
                    vec![keyed(until), keyed(until)],
                    vec![keyed(until)],
                    vec![CLAIM, start(1, successor)],
                    vec![CLAIM, start(2, false)],
                ],
                crashes: 1,
                prologue: vec![Opening::Tasks(0, 1)],
                witnesses: vec![sometimes::KEY_HELD, sometimes::KEY_FREED, witness],
                ..Scene::default()
            };
            exhausts(&format!("{until:?}, successor: {successor}"), &scene);
        }
    }
}

/// Spares see their producers' changes and take their turns, whether the key is new or has a job.
#[test]
#[ignore = "slow tier"]
fn spares_keep_the_promises_of_their_key() {
    let start = |job, successor| Task::Start { job: JobId(job), successor };
    for until in [Until::Started, Until::InTurn] {
        let enqueue = Task::EnqueueOrSpare { lane: 1, until };
        let new_key = vec![
            vec![enqueue],
            vec![enqueue],
            vec![CLAIM, start(1, false)],
            vec![start(3, false)],
            vec![Task::ForgetKeys],
        ];
        let used_key = vec![
            vec![enqueue, enqueue],
            vec![enqueue],
            vec![CLAIM, start(1, true)],
            vec![CLAIM, start(2, false), start(3, false)],
        ];
        // The spare is job 3, and its successor job 5.
        let shared_spare = vec![
            vec![enqueue],
            vec![enqueue, enqueue],
            vec![CLAIM, start(1, false), start(3, true), CLAIM, start(5, false)],
        ];
        for (name, actors, prologue) in [
            ("new", new_key, vec![]),
            ("busy", shared_spare, vec![]),
            ("used", used_key, vec![Opening::Tasks(0, 1)]),
        ] {
            let witnesses = vec![sometimes::KEY_HELD, sometimes::SPARE_STORED];
            let scene = Scene { actors, crashes: 1, prologue, witnesses, ..Scene::default() };
            exhausts(&format!("{until:?}, spares of a {name} key"), &scene);
        }
    }
}

large!(jobs_of_a_key_run_in_turn);
