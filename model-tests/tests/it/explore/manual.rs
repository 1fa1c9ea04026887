//! The largest scopes of the claim protocol. Each has millions of transitions, and needs gigabytes of memory.

use super::*;

/// As large as the largest scopes of the study of positions.
#[test]
#[ignore = "slow tier"]
fn large_three_producers_and_two_claimers() {
    let actors = vec![vec![TRY], vec![TRY], vec![TRY], vec![CLAIM; 2], vec![CLAIM_ONE; 2]];
    exhausts("large", &Scene { actors, ..Scene::default() });
}

#[test]
#[ignore = "slow tier"]
fn large_two_lanes() {
    let both = Task::Enqueue(Enqueue::of(&[1, 2]).or_abort());
    let actors = vec![vec![both], vec![both], vec![CLAIM, CLAIM], vec![Task::claim(2, 1); 2]];
    exhausts("large", &Scene { actors, ..Scene::default() });
}

#[test]
#[ignore = "slow tier"]
fn large_ring() {
    let stale = Task::Enqueue(Enqueue::of(&[1]).looking(Look::Before).or_abort());
    let actors = vec![vec![stale], vec![ENQUEUE], vec![ROTATE, PRUNE, ROTATE, PRUNE], vec![CLAIM]];
    exhausts("large", &Scene { actors, ..Scene::default() });
}
