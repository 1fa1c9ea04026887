//! Handlers that end their attempts in transactions with rows of their own.

use super::*;

/// H11, H14, H15: a handler stores its own rows with the end of its attempt, beside a rescue for the attempt's deadline, a second
/// such transaction for the same attempt, and a worker that reports a failure when the handler is over. Each may crash, or
/// get no answer to its COMMIT. The rows are there if and only if the success is.
#[test]
fn a_commit_with_rows_beside_other_ends() {
    const OVERDUE: Task = Task::Claim {
        lane: 1,
        limit: 10,
        deadline: Some(Span::from_secs(1)),
        lock: LaneLock::Wait,
    };
    const RETRY: Task = Task::Close(How::Retried);
    let again = vec![vec![ENQUEUE], vec![CLAIM], vec![Task::Commit, RETRY], vec![Task::Commit]];
    let late = vec![
        vec![ENQUEUE, Task::Wait(HOUR)],
        vec![OVERDUE],
        vec![Task::Commit, RETRY],
        vec![Task::Rescue],
    ];
    for (name, actors) in [("a second commit", again), ("a rescue", late)] {
        let scene = Scene {
            actors,
            crashes: 1,
            books: true,
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
            witnesses: vec![sometimes::COMPLETED, sometimes::RETRYABLE, sometimes::COMMIT_REFUSED],
            ..Scene::default()
        };
        exhausts(name, &scene);
    }
}

/// H12, H15: a handler stores its own rows with the end of its attempt while that is to be cancelled: by a request that may come
/// too late, and then by force.
#[test]
fn a_commit_with_rows_beside_a_cancel() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE],
            vec![CLAIM],
            vec![Task::Commit, Task::Close(How::Retried)],
            vec![Task::RequestCancel(JobId(1))],
            vec![Task::FindCancel, Task::ForceCancel],
        ],
        crashes: 1,
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        witnesses: vec![
            sometimes::COMPLETED,
            sometimes::COMMIT_REFUSED,
            sometimes::FORCED,
            sometimes::RETRYABLE,
        ],
        ..Scene::default()
    };
    exhausts("a commit and a cancel", &scene);
}

/// Two handlers end attempts of one claim at the same time: neither waits for the other.
#[test]
fn commits_of_one_claim_go_side_by_side() {
    let scene = Scene {
        actors: vec![vec![ENQUEUE; 2], vec![CLAIM], vec![Task::Commit], vec![COMPLETE]],
        crashes: 1,
        books: true,
        patience: Patience::Patient,
        prologue: vec![Opening::Tasks(0, 2), Opening::Tasks(1, 1)],
        witnesses: vec![sometimes::COMPLETED, sometimes::COMMIT_REFUSED],
        ..Scene::default()
    };
    exhausts("a commit and a batch of ends", &scene);
}
