//! Cancels of jobs that wait or run.

use super::*;

/// H13: a cancel and a claim of one job, while the slot is pruned.
#[test]
fn a_cancel_races_a_claim() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE, ENQUEUE],
            vec![CLAIM],
            vec![Task::Cancel(JobId(1))],
            vec![ROTATE, PRUNE],
        ],
        floor: Floor::new(HOUR),
        books: true,
        prologue: vec![Opening::Tasks(0, 1)],
        witnesses: vec![
            sometimes::CANCELLED,
            sometimes::CANCEL_REFUSED,
            sometimes::LANE_BUSY,
            sometimes::PRUNED,
        ],
        ..Scene::default()
    };
    exhausts("a cancel", &scene);
}

/// H12, H15: a running job is cancelled beside the end of its attempt, whatever that is, and beside the next claim. The job is
/// not tried again: the end sees the request, or the request is not made.
#[test]
#[ignore = "slow tier"]
fn a_running_job_is_cancelled() {
    for (how, more) in [
        (How::Completed, &[sometimes::COMPLETED][..]),
        (How::HandedBack, &[sometimes::CLAIMED_AGAIN]),
        (How::Retried, &[sometimes::RETRYABLE]),
        (How::Cancelled, &[]),
    ] {
        let scene = Scene {
            actors: vec![
                vec![ENQUEUE],
                vec![CLAIM, CLAIM],
                vec![Task::Close(how)],
                vec![Task::RequestCancel(JobId(1))],
                vec![Task::FindCancel, Task::ForceCancel],
            ],
            crashes: 1,
            books: true,
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
            witnesses: [&[sometimes::CANCELLED, sometimes::FORCED], more].concat(),
            ..Scene::default()
        };
        exhausts(&format!("a cancel beside {how:?}"), &scene);
    }
}

/// H13: callers cancel a job in their own transactions, before and after it is claimed, and the leader runs the request meanwhile. A job whose
/// cancel was committed before the claim began never begins.
#[test]
fn a_cancelled_job_never_begins() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE],
            vec![CLAIM, Task::CancelClaimed],
            vec![Task::Ask(JobId(1))],
            vec![Task::RunRequests, Task::RunRequests],
        ],
        crashes: 1,
        books: true,
        prologue: vec![Opening::Tasks(0, 1)],
        witnesses: vec![sometimes::CANCELLED],
        ..Scene::default()
    };
    exhausts("requests of callers", &scene);
}

/// H15, H52: a job fails after its cancel was requested, an operator retries it, and it is claimed again, all beside the force
/// that the request asks for: the next attempt is left alone.
#[test]
#[ignore = "slow tier"]
fn a_retried_job_is_not_cancelled_by_an_old_request() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE],
            vec![CLAIM, CLAIM],
            vec![Task::RequestCancel(JobId(1))],
            vec![Task::FindCancel, Task::ForceCancel],
            vec![FAIL],
            vec![Task::Retry],
        ],
        crashes: 1,
        floor: Floor::new(HOUR),
        books: true,
        prologue: vec![
            Opening::Tasks(0, 1),
            Opening::Tasks(1, 1),
            Opening::Tasks(2, 1),
            Opening::Tasks(3, 1),
        ],
        witnesses: vec![sometimes::RETRIED, sometimes::CLAIMED_AGAIN, sometimes::FORCED],
        ..Scene::default()
    };
    exhausts("an old request", &scene);
}

large!(a_cancel_races_a_claim);
