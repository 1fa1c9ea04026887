//! Polls that take samples and search only the open slot.

use super::*;

const SAMPLE: Task = Task::SamplingPoll;

fn scene(actors: Vec<Vec<Task>>) -> Scene {
    Scene { actors, witnesses: vec![sometimes::POLL_SHORTCUT], ..Scene::default() }
}

#[test]
#[ignore = "slow tier"]
fn a_worker_only_polls_while_another_claims() {
    let actors = vec![vec![TRY], vec![ENQUEUE], vec![SAMPLE; 3], vec![CLAIM_ONE]];
    exhausts("a standby", &scene(actors));
}

/// The claims write evidence from the polls' samples.
#[test]
#[ignore = "slow tier"]
fn claims_use_the_samples_of_polls() {
    let worker = vec![SAMPLE, CLAIM_ONE, SAMPLE, SAMPLE, CLAIM];
    exhausts("claims and polls", &scene(vec![vec![TRY], vec![Task::enqueue(&[2, 1])], worker]));
}

#[test]
#[ignore = "slow tier"]
fn polls_follow_the_ring() {
    let late = Task::Enqueue(Enqueue::of(&[1]).looking(Look::Before));
    let ring = vec![Task::enqueue(&[2]), ROTATE, Task::PruneWithWaiting];
    let scene = Scene {
        prologue: vec![Opening::Tasks(1, 1)],
        witnesses: vec![sometimes::POLL_SHORTCUT, sometimes::STRAY, sometimes::PRUNED],
        ..scene(vec![vec![late], ring, vec![SAMPLE; 3]])
    };
    exhausts("polls and the ring", &scene);
}

#[test]
#[ignore = "slow tier"]
fn a_rotation_or_a_poll_dies() {
    let actors = vec![vec![TRY], vec![ROTATE, ROTATE], vec![SAMPLE; 3]];
    exhausts("a crash", &Scene { crashes: 1, ..scene(actors) });
}

#[test]
fn a_pause_hides_no_job_from_later_polls() {
    let actors = vec![vec![TRY], vec![Task::Pause, Task::Resume], vec![SAMPLE; 3]];
    exhausts("a pause", &scene(actors));
}

#[test]
#[ignore = "slow tier"]
fn polls_behind_a_pooler_notice_a_crash() {
    let worker = vec![Task::IdentifyHistory, SAMPLE, SAMPLE];
    let server = vec![Task::Replicate, Task::CrashServer];
    exhausts("a pooler", &scene(vec![vec![Task::enqueue(&[2]), ENQUEUE], worker, server]));
}
