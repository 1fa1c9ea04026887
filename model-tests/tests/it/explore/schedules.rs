//! Schedules: processes that have read the same one.

use super::*;

/// H82: three processes enqueue the job of one due time, and one of them tries again. Any may die, or not hear of its COMMIT; a worker claims
/// the job meanwhile.
#[test]
#[ignore = "slow tier"]
fn processes_fire_one_schedule() {
    let scene = Scene {
        actors: vec![vec![Task::Fire; 2], vec![Task::Fire], vec![Task::Fire], vec![CLAIM]],
        crashes: 1,
        witnesses: vec![sometimes::SCHEDULE_AWAITED],
        ..Scene::default()
    };
    exhausts("one due time", &scene);
}
