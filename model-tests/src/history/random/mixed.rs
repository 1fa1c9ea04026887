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

fn lines(rule: &str) -> impl Iterator<Item = &'static str> {
    EPISODES.lines().filter_map(move |line| line.strip_prefix(rule)?.strip_prefix(": "))
}

/// True once in so many times. The first choice is always false.
fn one_in(times: usize, choose: Choose<'_>) -> bool {
    choose(times) == times - 1
}

/// Appends the operations of one of the lines of a rule.
fn expand(rule: &str, key: &str, choose: Choose<'_>, ops: &mut Vec<Op>) {
    for operation in pick(lines(rule), choose).split("; ") {
        if rule == "episode" && one_in(8, choose) {
            expand("interruption", key, choose, ops);
        }
        append(operation, key, choose, ops);
    }
}

fn append(operation: &str, key: &str, choose: Choose<'_>, ops: &mut Vec<Op>) {
    let operation = operation.replace("$key", key);
    let words: Vec<_> = operation.split(' ').map(|word| pick(word.split('|'), choose)).collect();
    if let Some(rule) = words[0].strip_prefix('@') {
        return expand(rule, key, choose, ops);
    }
    let op = match Action::parse(words[0], words[1..].to_vec(), choose) {
        Some(action) if one_in(100, choose) => {
            action.map(|action| Op::Crash(choose(8) as u32, Box::new(Op::Action(action))))
        }
        Some(action) => action.map(Op::Action),
        None => words.join(" ").parse(),
    };
    ops.push(op.unwrap_or_else(|why| panic!("episodes.txt: {why}")));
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

/// One history for each directed episode, with the first of every choice, for Awa's own tests.
#[doc(hidden)]
#[must_use]
pub fn directed_histories() -> Vec<Vec<Op>> {
    let history = |line: &str| {
        let mut ops = Vec::new();
        for operation in ["@prologue"].into_iter().chain(line.split("; ")) {
            append(operation, "key=Done", &mut |_| 0, &mut ops);
        }
        ops
    };
    lines("directed").map(history).collect()
}
