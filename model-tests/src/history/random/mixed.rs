//! Random histories that mix keys, promises, limits and schedules with the actions of operators.

use proptest::prelude::*;

use crate::history::Op;
use crate::history::action::{Action, Choose, KEYS};

/// The file explains its format.
const EPISODES: &str = include_str!("episodes.txt");

fn pick<'a>(items: impl Iterator<Item = &'a str>, choose: Choose<'_>) -> &'a str {
    let items: Vec<_> = items.collect();
    assert!(!items.is_empty(), "episodes.txt uses a rule that it does not define");
    items[choose(items.len())]
}

/// Appends the operations of one of the rules with this name.
fn expand(rule: &str, key: &str, choose: Choose<'_>, ops: &mut Vec<Op>) {
    let rules = EPISODES.lines().filter_map(|line| line.strip_prefix(rule)?.strip_prefix(": "));
    for line in pick(rules, choose).replace("$key", key).split("; ") {
        if rule == "episode" && choose(8) == 0 {
            expand("interruption", key, choose, ops);
        }
        let words: Vec<_> = line.split(' ').map(|word| pick(word.split('|'), choose)).collect();
        if let Some(rule) = words[0].strip_prefix('@') {
            expand(rule, key, choose, ops);
            continue;
        }
        let op = match Action::parse(words[0], words[1..].to_vec(), choose) {
            Some(action) if choose(100) == 0 => {
                action.map(|action| Op::Crash(choose(8) as u32, Box::new(Op::Action(action))))
            }
            Some(action) => action.map(Op::Action),
            None => words.join(" ").parse(),
        };
        ops.push(op.unwrap_or_else(|why| panic!("episodes.txt: {why}")));
    }
}

fn rule(name: &'static str) -> impl Strategy<Value = Vec<Op>> {
    Just(()).prop_perturb(move |(), mut random| {
        let (mut ops, mut choose) = (Vec::new(), |below| random.next_u32() as usize % below);
        let key = format!("key={:?}", KEYS[choose(KEYS.len())]);
        expand(name, &key, &mut choose, &mut ops);
        ops
    })
}

/// Random histories of so many episodes, in which unique keys, promises, limits and schedules meet every
/// operator action. The Ledger does not judge them: compare two storages that have the same clock.
pub fn mixed_history(episodes: usize) -> impl Strategy<Value = Vec<Op>> {
    // Shrinking turns episodes off.
    let episode = (rule("episode"), prop::bool::weighted(0.99));
    (rule("start"), prop::collection::vec(episode, episodes)).prop_map(|(mut ops, episodes)| {
        ops.extend(episodes.into_iter().filter(|(_, is_on)| *is_on).flat_map(|(ops, _)| ops));
        ops
    })
}
