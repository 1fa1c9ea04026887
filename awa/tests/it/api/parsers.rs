//! The parsers of typed text never panic, and their errors are short whatever the input.

mod terms;
mod times;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

const ERROR_CHARS_MAX: usize = 1_000;
/// A parser that takes quadratic time would not finish an input with this many repetitions.
const HUGE: usize = 300_000;

/// A plain `&str` strategy would compile its regular expression for each value.
fn matching(regex: &str) -> BoxedStrategy<String> {
    proptest::string::string_regex(regex).unwrap().boxed()
}

/// Texts with up to two edits. An edit replaces up to three characters with a `typo`, or repeats them.
fn damaged(texts: BoxedStrategy<String>, typo: &str) -> impl Strategy<Value = String> + use<> {
    let repetitions = prop_oneof![6 => Just(0), 2 => 1..25_usize, 1 => Just(2_000)];
    let edit = (any::<Index>(), 0..4_usize, repetitions, matching(typo));
    (texts, vec(edit, 0..3)).prop_map(|(text, edits)| {
        let mut text: Vec<_> = text.chars().collect();
        for (at, length, repetitions, typo) in edits {
            let start = at.index(text.len() + 1);
            let edited = start..text.len().min(start + length);
            let replacement = match repetitions {
                0 => typo.chars().collect(),
                _ => text[edited.clone()].repeat(repetitions),
            };
            text.splice(edited, replacement);
        }
        String::from_iter(text)
    })
}

fn check_length(error: &impl std::fmt::Display) -> Result<(), String> {
    match error.to_string().chars().count() {
        ..=ERROR_CHARS_MAX => Ok(()),
        length => Err(format!("an error has {length} characters: {:.200}", error.to_string())),
    }
}
