//! Guesses what else a search may have meant.

use std::collections::BTreeMap;

use awa_driver::core::JobState;
use serde_json::value::RawValue;

use super::selection::Selection;
use super::terms::{Term, plain_or_quoted, quoted};

const READINGS_MAX: usize = 5;
/// What surrounds a value that was copied from a message or from code.
const PUNCTUATION: &str = "'\"`‘’“”„#=,;";

impl Selection {
    /// Other plausible meanings of its terms, the most likely first: `order=17` for `order:17`, or `kind:ship` for `kind=ship`.
    /// Offer them after a search without a match.
    #[must_use]
    pub fn other_readings(&self) -> Vec<Self> {
        let terms = self.terms();
        let texts = Vec::from_iter(terms.iter().map(Term::to_string));
        let fixed = terms
            .iter()
            .zip(&texts)
            .map(|(term, text)| corrected(term).unwrap_or_else(|| text.clone()));
        let mut typed = vec![Vec::from_iter(fixed).join(" ")];
        // A value with a space, but without quotes.
        if let [before @ .., last, Term::Word(word)] = &terms[..] {
            let longer = |value: &str| quoted(&format!("{value} {}", word.text()));
            let joined = match last {
                Term::Arg(arg) => {
                    Some(format!("{}={}", arg.path().join("."), longer(arg.value().text())))
                }
                Term::Labelled(
                    label @ ("tag" | "key" | "error" | "try-error" | "reason" | "contains"),
                    _,
                    value,
                ) => Some(format!("{label}:{}", longer(value))),
                Term::Labelled(..) | Term::Word(_) => None,
            };
            typed.extend(joined.map(|last| format!("{} {last}", texts[..before.len()].join(" "))));
        }
        typed.extend(self.among_tries().as_ref().map(Self::to_string));
        for (at, term) in terms.iter().enumerate() {
            for other in loosened(term, terms.len() == 1) {
                typed.push([&texts[..at], &[other], &texts[at + 1..]].concat().join(" "));
            }
        }
        let mut readings = Vec::new();
        for reading in typed.iter().filter_map(|typed| typed.parse::<Self>().ok()) {
            if reading.to_string() != self.to_string() && !readings.contains(&reading) {
                readings.push(reading);
            }
        }
        readings.truncate(READINGS_MAX);
        readings
    }
}

fn bare(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || PUNCTUATION.contains(c))
}

fn is_name(text: &str) -> bool {
    text.starts_with(char::is_alphabetic)
        && text.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c))
}

fn state(word: &str) -> Option<String> {
    let state = match word.to_lowercase().as_str() {
        "waiting" => JobState::WaitingExternal,
        "canceled" => JobState::Cancelled,
        word => JobState::from_word(word)?,
    };
    Some(format!("state:{state}"))
}

/// The term for a name and a value, however they were joined.
fn pair(name: &str, value: &str) -> Option<String> {
    let (name, value) = (bare(name), plain_or_quoted(bare(value), ""));
    let as_arg = || {
        let name = ["args.", "arg:", "args:", "$."]
            .iter()
            .find_map(|prefix| name.strip_prefix(prefix))
            .unwrap_or(name);
        is_name(name).then(|| format!("{name}={value}"))
    };
    match name.to_lowercase().as_str() {
        label @ ("id" | "kind" | "queue" | "tag" | "key" | "error" | "reason") => {
            Some(format!("{label}:{value}"))
        }
        "job" | "job_id" => Some(format!("id:{value}")),
        "try-error" | "try_error" => Some(format!("try-error:{value}")),
        "tags" => Some(format!("tag:{value}")),
        "state" | "status" => state(&value).or_else(as_arg),
        _ => as_arg(),
    }
}

/// The terms for a JSON value at `path`. Numbers keep all their digits.
fn flattened(path: &str, json: &str) -> Vec<String> {
    if let Ok(members) = serde_json::from_str::<BTreeMap<String, &RawValue>>(json) {
        let below = |name: &str| format!("{path}.{}", plain_or_quoted(name, ".=:"));
        members.iter().flat_map(|(name, value)| flattened(&below(name), value.get())).collect()
    } else if json.starts_with('[') {
        Vec::new()
    } else {
        let value = serde_json::from_str::<String>(json)
            .map_or_else(|_| json.to_owned(), |text| quoted(&text));
        Vec::from_iter(path.strip_prefix('.').map(|path| format!("{path}={value}")))
    }
}

/// The term in Awa's spelling, if it resembles another common one.
fn corrected(term: &Term<'_>) -> Option<String> {
    match term {
        Term::Labelled(..) => None,
        Term::Arg(arg) => pair(&arg.path().join("."), arg.value().text()),
        Term::Word(word) => {
            let text = word.text();
            let json = (text.matches('{').count() <= 16).then(|| flattened("", text).join(" "));
            let pairs = || {
                text.split_whitespace().map(|part| {
                    part.split_once(':')
                        .filter(|(_, value)| !value.is_empty())
                        .and_then(|(name, value)| pair(name, value))
                })
            };
            json.filter(|terms| !terms.is_empty())
                .or_else(|| {
                    Some(pairs().collect::<Option<Vec<_>>>()?.join(" "))
                        .filter(|terms| !terms.is_empty())
                })
                .or_else(|| {
                    text.trim_matches(['{', '}', ' '])
                        .split_once([':', ' '])
                        .and_then(|(name, value)| pair(name, value))
                })
                .or_else(|| state(text))
                .or_else(|| Some(plain_or_quoted(bare(text), "=:")))
        }
    }
}

/// Wider or literal meanings of a term. One with a space may be several, which a shell has passed as one.
fn loosened(term: &Term<'_>, is_alone: bool) -> Vec<String> {
    let readings = match term {
        Term::Labelled(label, _, value) => {
            let whole = format!("{label}:{value}");
            let has_terms = value.contains(' ') && value.contains([':', '=']);
            let is_name = is_alone && matches!(*label, "id" | "kind" | "key" | "tag" | "state");
            vec![
                is_alone.then(|| quoted(&whole)),
                is_name.then(|| format!("{label}={}", plain_or_quoted(value, ""))),
                has_terms.then_some(whole),
            ]
        }
        Term::Arg(arg) => {
            let (name, value) = (arg.path().join("."), arg.value().text());
            let whole = format!("{name}={value}");
            vec![
                name.contains('.')
                    .then(|| format!("{}={}", quoted(&name), plain_or_quoted(value, ""))),
                value.trim().contains(' ').then(|| whole.clone()),
                (!bare(value).is_empty()).then(|| plain_or_quoted(bare(value), "=:")),
                is_alone.then(|| quoted(&whole)),
            ]
        }
        Term::Word(word) => {
            let text = plain_or_quoted(word.text(), "");
            vec![
                is_name(word.text()).then(|| format!("kind:{text}")),
                Some(format!("contains:{text}")),
                Some(format!("error:{text}")),
                (word.text() != word.text().to_lowercase())
                    .then(|| quoted(&word.text().to_lowercase())),
                Some(format!("try-error:{text}")),
            ]
        }
    };
    readings.into_iter().flatten().collect()
}
