//! Mutation cases: a wrong way to fire a schedule.

use super::*;

pub(super) fn schedules() -> Vec<Case> {
    let breaks = promise::ONE_JOB_A_DUE_TIME;
    let scene = Scene {
        actors: vec![vec![Task::Fire], vec![Task::Fire]],
        mutation: Mutation::ScheduleNotCompared,
        ..Scene::default()
    };
    vec![Case {
        id: "schedule",
        wrong: "a process stores a schedule that another one has changed since it was read",
        scene,
        breaks,
        by_ledger: Some(breaks),
        study_steps: None,
    }]
}
