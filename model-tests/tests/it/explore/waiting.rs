//! Waiting jobs that a prune takes along, or that a pause keeps.

use super::*;

/// H90: a prune takes waiting jobs along to the open segment, beside two claimers that remember what they saw before, one
/// that polls, and a producer that looked before the ring turned; the ring turns on, and a backend dies.
#[test]
#[ignore = "slow tier"]
fn waiting_jobs_go_along_with_a_prune() {
    const ALONG: Task = Task::PruneWithWaiting;
    let late = Task::Enqueue(Enqueue::of(&[1]).looking(Look::Before));
    let moved = |more: &[_]| [&[sometimes::MOVED, sometimes::KNOWS], more].concat();
    // A claimed job holds its slot until it has ended, so the first ones are done with before runs begin.
    for (name, actors, crashes, prologue, witnesses) in [
        (
            "two claimers",
            vec![
                vec![ENQUEUE; 4],
                vec![CLAIM_ONE, CLAIM],
                vec![CLAIM_ONE; 2],
                vec![COMPLETE],
                vec![ROTATE, ALONG],
            ],
            0,
            vec![
                Opening::Tasks(0, 4),
                Opening::Tasks(1, 1),
                Opening::Tasks(2, 1),
                Opening::Tasks(3, 1),
            ],
            moved(&[sometimes::LANE_BUSY]),
        ),
        (
            "a late producer",
            vec![
                vec![late],
                vec![ENQUEUE; 2],
                vec![CLAIM_ONE, CLAIM],
                vec![COMPLETE],
                vec![ROTATE, ALONG],
            ],
            0,
            vec![
                Opening::Tasks(1, 2),
                Opening::Acts(0, 3),
                Opening::Tasks(2, 1),
                Opening::Tasks(3, 1),
            ],
            moved(&[sometimes::PRUNE_REFUSED, sometimes::STRAY]),
        ),
        (
            "a poll, and the ring turns on",
            vec![
                vec![ENQUEUE; 3],
                vec![CLAIM_ONE, POLL, CLAIM],
                vec![COMPLETE],
                vec![ROTATE, ALONG, ROTATE, ALONG],
            ],
            1,
            vec![
                Opening::Tasks(0, 2),
                Opening::Tasks(1, 1),
                Opening::Tasks(2, 1),
                Opening::Tasks(3, 1),
            ],
            moved(&[sometimes::PRUNE_CRASHES]),
        ),
    ] {
        exhausts(name, &Scene { actors, crashes, prologue, witnesses, ..Scene::default() });
    }
}

/// H90, H13: a job is cancelled while a prune takes it along. The cancel has locked the lane, and may wait
/// for the slot's tables until the prune, which needs all of them for itself, has given up.
#[test]
fn a_cancel_meets_a_job_that_goes_along() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE; 2],
            vec![Task::Cancel(JobId(1))],
            vec![ROTATE, Task::PruneWithWaiting],
        ],
        floor: Floor::new(HOUR),
        books: true,
        prologue: vec![Opening::Tasks(0, 2), Opening::Tasks(2, 1)],
        witnesses: vec![sometimes::MOVED, sometimes::CANCELLED, sometimes::PRUNE_REFUSED],
        ..Scene::default()
    };
    exhausts("a cancel of a waiting job", &scene);
}

/// H90: a waiting job is claimed and completed beside a prune that took it for one that waits. The fold has not counted its
/// success, so the slot must stay.
#[test]
fn a_waiting_job_succeeds_beside_the_prune() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE; 2],
            vec![CLAIM_ONE, COMPLETE],
            vec![ROTATE, Task::PruneWithWaiting],
        ],
        floor: Floor::new(HOUR),
        books: true,
        prologue: vec![Opening::Tasks(0, 2), Opening::Tasks(2, 1)],
        witnesses: vec![sometimes::MOVED, sometimes::PRUNE_REFUSED],
        ..Scene::default()
    };
    exhausts("a success beside the prune", &scene);
}

/// H51: all queues are paused and resumed while a claimer works and polls, and producers go on. The claimer remembers
/// what it knew of the lane, and finds the jobs that waited.
#[test]
#[ignore = "slow tier"]
fn a_queue_is_paused_and_resumed() {
    for (name, claims) in
        [("claims", vec![CLAIM_ONE, CLAIM_ONE, CLAIM]), ("a poll", vec![CLAIM_ONE, POLL, CLAIM])]
    {
        let scene = Scene {
            actors: vec![vec![TRY], vec![TRY], vec![Task::Pause, Task::Resume], claims],
            witnesses: vec![sometimes::PAUSED, sometimes::LATE, sometimes::KNOWS],
            ..Scene::default()
        };
        exhausts(&format!("a pause and {name}"), &scene);
    }
}

/// H13: a job that is to be tried again is run now, beside its promotion, its cancel and claims.
#[test]
fn a_deferred_job_is_run_now() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE],
            vec![CLAIM, CLAIM],
            vec![Task::Close(How::Retried)],
            vec![Task::RunNow(JobId(1))],
            vec![Task::Promote],
            vec![Task::Cancel(JobId(1))],
        ],
        crashes: 1,
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1), Opening::Tasks(2, 1)],
        witnesses: vec![sometimes::CLAIMED_AGAIN, sometimes::CANCELLED, sometimes::PROMOTED],
        ..Scene::default()
    };
    exhausts("a job is run now", &scene);
}

large!(waiting_jobs_go_along_with_a_prune, a_queue_is_paused_and_resumed);
