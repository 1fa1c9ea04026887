//! Checks that each optional condition of a read decides a result in the directed histories.
//!
//! They run on the World here. The coverage check plays them on PostgreSQL too, where the answers must be the same.

use std::collections::BTreeSet;
use std::fmt::Debug;

use awa_core::graph::Abandoned;
use awa_core::{ContentFilter, JobFilter, JobQuery, JobState, ListFilter};
use awa_model_tests::history::random::directed_histories;
use awa_model_tests::history::{OnWorld, Player, Rings};
use awa_model_tests::samples;
use awa_model_tests::world::World;

/// Reads whose optional fields select no rows. A window only shortens a search, limits name the keys to return, and a
/// confirmation returns only the time. Groups and ordering keys without names are those of the claim's earlier steps.
const UNCONDITIONAL: [&str; 11] = [
    "ConfirmClaim",
    "FindWaiting",
    "PollLanes",
    "PollLimited",
    "PollOpen",
    "FindParked",
    "FindRunning",
    "ListInLanes",
    "ReadDeferredKeys",
    "ReadGroups",
    "ReadOrders",
];

/// The fields that are `None` or empty, at any depth. A new field of a filter is therefore required without being listed.
fn unset_fields(filter: &dyn Debug) -> Vec<String> {
    let text = format!("{filter:#?}");
    let fields = text.lines().filter_map(|line| line.trim().split_once(": "));
    fields
        .filter(|(_, value)| ["None,", "[],"].contains(value))
        .map(|(name, _)| name.to_owned())
        .collect()
}

fn conditions_of_filters() -> BTreeSet<String> {
    let jobs = unset_fields(&JobFilter::default());
    let list = unset_fields(&ListFilter::newest(JobState::Failed, 1));
    let mut selection = list.clone();
    selection.extend(
        unset_fields(&ContentFilter::default()).iter().map(|name| format!("content.{name}")),
    );
    let mut query = unset_fields(&JobQuery::default());
    // The client loads a job with a known id instead.
    query.retain(|name| name != "id" && name != "handle");

    let mut all = BTreeSet::new();
    for (read, names) in [
        ("MatchTerminal", &jobs),
        ("MatchFailed", &jobs),
        ("ListJobs", &list),
        ("SelectIds", &selection),
        ("ListDue", &selection),
        ("FindJobs", &query),
    ] {
        all.extend(names.iter().map(|name| format!("{read} {name}")));
    }
    for state in JobState::ALL {
        let has_reason = matches!(state, JobState::Available | JobState::Scheduled);
        let names = selection.iter().filter(|name| has_reason || *name != "content.reason");
        all.extend(names.map(|name| format!("SearchJobs {name} state={state:?}")));
    }
    all
}

#[test]
fn each_optional_condition_decides_a_result() {
    let mut required = conditions_of_filters();
    let mut decided = BTreeSet::new();
    let mut histories = directed_histories();
    histories.retain(|ops| ops.iter().any(|op| op.to_string().starts_with("sift ")));
    for ops in histories {
        let Rings { queue, lease, claim } = Rings::SMALL;
        let mut player = Player::new(OnWorld::ticking(World::new(queue, lease, claim))).unwrap();
        for op in ops {
            let said = player.play(&op).unwrap();
            let op = op.to_string();
            let Some(state) = op.strip_prefix("sift ") else { continue };
            for (verdict, _) in said.lines().filter_map(|line| line.split_once(':')) {
                required.extend(verdict.strip_suffix(" is idle").map(str::to_owned));
                if let Some(name) = verdict.strip_suffix(" decides") {
                    decided.extend([name.to_owned(), format!("{name} {state}")]);
                }
            }
        }
    }
    for step in samples::one_of_each().unwrap() {
        let text = format!("{step:?}");
        let has_option = text.contains(": None") || text.contains(": Some(");
        let is_sifted = decided.iter().any(|name| name.split(' ').next() == Some(step.name()));
        if step.is_read() && has_option && !is_sifted && !UNCONDITIONAL.contains(&step.name()) {
            required.insert(step.name().to_owned());
        }
    }
    let missing = &required - &decided;
    assert!(missing.is_empty(), "no `sift` of a directed episode is decided by {missing:?}");
}

#[test]
fn children_are_abandoned_in_each_way() {
    let mut missing = Vec::from(Abandoned::ALL);
    let mut histories = directed_histories();
    histories.retain(|ops| ops.iter().any(|op| op.to_string().starts_with("spawn ")));
    for ops in histories {
        let Rings { queue, lease, claim } = Rings::SMALL;
        let mut player = Player::new(OnWorld::ticking(World::new(queue, lease, claim))).unwrap();
        for op in ops {
            let said = player.play(&op).unwrap();
            missing.retain(|way| !said.contains(&format!("abandoned: Some({way:?})")));
        }
    }
    assert!(missing.is_empty(), "no directed episode reads a child that is {missing:?}");
}
