//! Extensions of attempts, against rescues, outcomes and the lease ring.

use super::*;

const LIMITED: Task =
    Task::Claim { lane: 1, limit: 10, deadline: Some(Span::from_secs(1)), lock: LaneLock::Wait };
const EXTEND: Task = Task::Extend(Span::from_secs(86_400));

fn claimed(others: Vec<Vec<Task>>) -> Scene {
    Scene {
        actors: [vec![vec![ENQUEUE], vec![LIMITED]], others].concat(),
        crashes: 1,
        books: true,
        prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
        ..Scene::default()
    }
}

/// R026-08, H11: the deadline passes while a handler extends its attempt twice. Either may crash or get
/// no response. A confirmed extension is never rescued early.
#[test]
fn an_extension_beside_a_rescue() {
    let extends = vec![EXTEND, Task::Extend(Span::ZERO), COMPLETE];
    let scene = Scene {
        witnesses: vec![
            sometimes::EXTENDED,
            sometimes::EXTENDED_UNHEARD,
            sometimes::RETRYABLE,
            sometimes::COMPLETED,
        ],
        ..claimed(vec![extends, vec![Task::Wait(HOUR)], vec![Task::Rescue]])
    };
    exhausts("an extension and a rescue", &scene);
}

/// R026-08, R026-28: no outcome leaves a lease behind, whenever an extension commits.
#[test]
fn an_extension_beside_each_outcome() {
    let outcomes = [How::Completed, How::Failed, How::HandedBack].map(Task::Close);
    for outcome in outcomes.into_iter().chain([Task::Commit]) {
        let scene = claimed(vec![vec![EXTEND], vec![outcome]]);
        exhausts(&format!("{outcome:?}"), &Scene { witnesses: vec![sometimes::EXTENDED], ..scene });
    }
}

/// R026-28: an extension is repeated, as after an unknown COMMIT, while the lease ring turns.
#[test]
fn an_extension_beside_the_lease_ring() {
    let maintains = vec![Task::Rotate(Ring::Lease), Task::Prune(Ring::Lease)];
    let scene = Scene {
        witnesses: vec![sometimes::EXTENDED_UNHEARD, sometimes::COMPLETED],
        ..claimed(vec![vec![EXTEND, EXTEND, COMPLETE], maintains])
    };
    exhausts("an extension and the lease ring", &scene);
}
