//! Mutation cases: mistakes in extending attempts.

use awa_core::ops::LaneLock;

use super::*;

const LIMITED: Task =
    Task::Claim { lane: 1, limit: 10, deadline: Some(Span::from_secs(1)), lock: LaneLock::Wait };
const EXTEND: Task = Task::Extend(Span::from_secs(86_400));

pub(super) fn leases() -> Vec<Case> {
    let case = |id, wrong, mutation, (breaks, by_ledger), others: &[&[Task]]| {
        let actors = [&[ENQUEUE][..], &[LIMITED]].into_iter().chain(others.iter().copied());
        let scene = Scene {
            actors: actors.map(<[Task]>::to_vec).collect(),
            crashes: 1,
            prologue: vec![Opening::Tasks(0, 1), Opening::Tasks(1, 1)],
            mutation,
            ..Scene::default()
        };
        Case { id, wrong, scene, breaks, by_ledger, study_steps: None }
    };
    let early = (promise::EXTENSION_KEPT, Some(promise::EXTENSION_KEPT));
    vec![
        case(
            "lease, late",
            "a rescue misses an extension that commits between its snapshot and its fence",
            Mutation::OverdueNotConfirmed,
            early,
            &[&[EXTEND], &[Task::Wait(HOUR), Task::Rescue]],
        ),
        case(
            "lease, hasty",
            "a worker moves its timer before the COMMIT is confirmed",
            Mutation::WindowBeforeCommit,
            early,
            &[&[EXTEND], &[Task::Wait(HOUR), Task::Rescue]],
        ),
        case(
            "lease, short",
            "a shorter extension replaces a longer one",
            Mutation::LeaseShrinks,
            early,
            &[&[EXTEND, Task::Extend(Span::ZERO), Task::Wait(HOUR), Task::Rescue]],
        ),
        case(
            "lease, loose",
            "an extension takes no fence",
            Mutation::ExtensionUnfenced,
            (invariant::LEASE_HAS_OPEN_RECEIPT, Some(promise::ENDED_ONCE)),
            &[&[EXTEND], &[COMPLETE]],
        ),
        case(
            "lease, twice",
            "an extension that is repeated after a rotation leaves two leases",
            Mutation::RotatedLeaseStays,
            (invariant::LEASE_HAS_OPEN_RECEIPT, None),
            &[&[EXTEND, EXTEND], &[Task::Rotate(Ring::Lease)]],
        ),
    ]
}
