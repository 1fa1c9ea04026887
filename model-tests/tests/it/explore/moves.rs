//! Jobs that an operator moves to another lane.

use super::*;

const MOVE: Task = Task::Move(JobId(1), 2);

/// H13: a waiting job is moved beside claims of both lanes, a producer, and a prune of the slot that it leaves. The claimer of
/// the new lane remembers what it saw there before.
#[test]
#[ignore = "slow tier"]
fn a_waiting_job_is_moved() {
    let claims = |lane, count| vec![Task::claim(lane, 10); count];
    let two = vec![ENQUEUE, Task::enqueue(&[2])];
    let three = [two.clone(), vec![Task::enqueue(&[2])]].concat();
    let enqueued = vec![Opening::Tasks(0, 2)];
    // A claimed job would keep its slot, so the first one of the new lane is over before runs begin.
    let knows = [enqueued.clone(), vec![Opening::Tasks(1, 1), Opening::Tasks(2, 1)]].concat();
    let rotated = [knows.clone(), vec![Opening::Tasks(3, 1)]].concat();
    for (name, actors, prologue, more) in [
        (
            "both lanes",
            vec![three, claims(2, 2), vec![COMPLETE], claims(1, 1), vec![MOVE]],
            knows,
            &[sometimes::MOVE_REFUSED, sometimes::LANE_BUSY][..],
        ),
        (
            "a prune",
            vec![two, claims(2, 2), vec![COMPLETE], vec![ROTATE, PRUNE], vec![MOVE]],
            rotated,
            &[sometimes::PRUNED, sometimes::PRUNE_REFUSED],
        ),
    ] {
        let scene = Scene {
            actors,
            crashes: 1,
            floor: Floor::new(HOUR),
            books: true,
            prologue,
            witnesses: [&[sometimes::CHANGED_LANE, sometimes::KNOWS], more].concat(),
            ..Scene::default()
        };
        exhausts(&format!("a move and {name}"), &scene);
    }
}

/// H13: a job that is to be tried again is moved beside its promotion, its cancel, and claims of the new lane.
#[test]
#[ignore = "slow tier"]
fn a_deferred_job_is_moved() {
    let scene = Scene {
        actors: vec![
            vec![ENQUEUE],
            vec![CLAIM],
            vec![Task::Close(How::Retried)],
            vec![MOVE],
            vec![Task::Promote],
            vec![Task::Cancel(JobId(1))],
            vec![Task::claim(2, 10)],
        ],
        crashes: 1,
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1), Opening::Tasks(2, 1)],
        witnesses: vec![
            sometimes::CHANGED_LANE,
            sometimes::PROMOTED,
            sometimes::CANCELLED,
            sometimes::CLAIMED_AGAIN,
        ],
        ..Scene::default()
    };
    exhausts("a job that waits for its time is moved", &scene);
}
