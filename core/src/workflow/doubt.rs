//! The stored forms of doubt about an effect (docs/internals/promises.md).

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::limits::ERRORS_KEPT_MAX;
use crate::maps::map_of;
use crate::ops::{FORCED, PAST_DEADLINE};
use crate::workflow::promise::{Entry, Promise, READ};
use crate::workflow::tries::{TRY_SEPARATOR, TryPart};

/// The beginnings of the errors that show a doubtful attempt. Rescues store nothing else, nor did workers before v063.
pub const ERRORS: &[&str] = &[
    FORCED,
    PAST_DEADLINE,
    "its worker fell silent: ",
    "the job probably kills its worker: ",
    "the job may kill its worker: ",
    "the handler panicked: ",
    "the handler did not finish by its deadline",
    "the handler stopped before finishing",
    "the handler was stopped repeatedly ",
    "its handler stopped because the job was cancelled",
    "the job was cancelled, and the handler did not finish within the grace",
    "its worker no longer held the attempt",
    "the server did not answer the COMMIT of its handler's transaction",
    "the commit of its handler's transaction was refused",
    "its handler returned without a commit or rollback ",
    // `awa work` and Python.
    "the worker was told to stop at once",
    "waiting for the command failed: ",
    "the command gave no answer that can be read (",
    "the command sent an invalid line (",
    "the command closed its response descriptor: ",
    "the command succeeded, but ",
    "the job succeeded, but ",
    "cannot store the result: [Errno ",
    "cannot store the result without AWA_RESULT_FILE: ",
    "the command ended with exit status: 0: ",
    "the command ended with signal: ",
    // How a shell reports the usual fatal signals.
    "the command ended with exit status: 129: ",
    "the command ended with exit status: 130: ",
    "the command ended with exit status: 131: ",
    "the command ended with exit status: 132: ",
    "the command ended with exit status: 133: ",
    "the command ended with exit status: 134: ",
    "the command ended with exit status: 135: ",
    "the command ended with exit status: 136: ",
    "the command ended with exit status: 137: ",
    "the command ended with exit status: 138: ",
    "the command ended with exit status: 139: ",
    "the command ended with exit status: 140: ",
    "the command ended with exit status: 141: ",
    "the command ended with exit status: 142: ",
    "the command ended with exit status: 143: ",
    "the command ended with exit status: 152: ",
    "the command ended with exit status: 153: ",
    "the command ended with exit status: 159: ",
];

/// How many characters of errors the verdicts on a batch's members store. Each error gets an equal share.
pub const VERDICT_CHARS_MAX: usize = 4_000_000;

/// Whether an attempt that stored this error may have had an effect.
#[must_use]
pub fn is_doubtful(error: &str) -> bool {
    ERRORS.iter().any(|beginning| error.starts_with(beginning))
}

/// How many steps a payload names, before it puts all steps in doubt instead.
const UNMARKED_MAX: usize = 256;

/// The steps that may have had their effects, although the journal has no [`marker`] for them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Unmarked {
    /// Only these steps.
    Steps(BTreeSet<String>),
    /// Every step. A plain step stores nothing when it begins, and a deploy can reorder steps, so no later run can narrow this down.
    Any,
}

impl Default for Unmarked {
    fn default() -> Self {
        Self::Steps(BTreeSet::new())
    }
}

impl Unmarked {
    /// Whether this step is among them.
    #[must_use]
    pub fn includes(&self, step: &str) -> bool {
        match self {
            Self::Steps(steps) => steps.contains(step),
            Self::Any => true,
        }
    }

    /// Adds more steps.
    #[must_use]
    pub fn with(self, more: BTreeSet<String>) -> Self {
        let Self::Steps(mut steps) = self else { return self };
        steps.extend(more);
        // No step has such a name, but a payload can be written by hand.
        steps.retain(|step| !step.contains(char::is_control));
        if steps.len() > UNMARKED_MAX { Self::Any } else { Self::Steps(steps) }
    }

    /// The value of the payload's `doubt`.
    pub(crate) fn to_json(&self) -> String {
        let Self::Steps(steps) = self else { return "true".into() };
        let quoted =
            |step: &String| format!("\"{}\"", step.replace('\\', r"\\").replace('"', "\\\""));
        format!("[{}]", Vec::from_iter(steps.iter().map(quoted)).join(","))
    }
}

/// What a job's payload records about its earlier attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// What their workers have stored.
    pub stored: Unmarked,
    /// Whether a worker has died with the job.
    pub has_deaths: bool,
    /// Whether a [doubtful](is_doubtful) error came without an account of the running steps, as from a rescue or from before v063.
    pub has_untraced_error: bool,
    /// The number of stored errors.
    pub errors: usize,
}

impl Evidence {
    /// The steps that the earlier attempts have put in doubt without a marker.
    #[must_use]
    pub fn unmarked(self) -> Unmarked {
        if self.has_deaths || self.has_untraced_error { Unmarked::Any } else { self.stored }
    }

    /// Whether newer errors are about to displace the only evidence. A cancellation can add an error after this attempt's.
    pub(crate) fn is_expiring(&self) -> bool {
        self.has_untraced_error
            && self.errors + 1 >= ERRORS_KEPT_MAX
            && self.stored != Unmarked::Any
    }
}

/// How the names of a step's markers begin.
#[must_use]
pub fn prefix(step: &str) -> String {
    format!("{step}{TRY_SEPARATOR}doubt ")
}

/// Records that a step may have had its effect. It has the form of [`Entry::read`], which is never replayed.
#[must_use]
pub fn marker(step: &str, cause: &str) -> Entry {
    Entry { name: format!("{}{cause}{READ}", prefix(step)), ..Entry::read(step, 0) }
}

/// The cause, if this is the name of a [`marker`].
#[must_use]
pub fn cause(name: &str) -> Option<&str> {
    name.strip_suffix(READ)?.split_once(TRY_SEPARATOR)?.1.strip_prefix("doubt ")
}

/// The [`marker`]s that keep the doubt of forgotten tries. A try has none if its worker died, or if it ran before v063.
pub(crate) fn markers_of_tries(gone: &[Promise], kept: &[Promise]) -> Vec<String> {
    let named = map_of(gone.iter().chain(kept).map(|it| (it.name.as_str(), it)));
    let part = |part: TryPart, step: &str, nth| named.get(part.name(step, nth).as_str());
    // A forgotten success has had its effect too.
    let values = BTreeSet::from_iter(kept.iter().map(|it| it.name.as_str()));
    let has_doubtful_try = |step: &&str| {
        let mut begun = (1..).take_while(|nth| part(TryPart::Start, step, *nth).is_some());
        begun.any(|nth| match part(TryPart::End, step, nth) {
            Some(end) => !end.value.as_ref().is_some_and(|json| json.starts_with(r#"{"failed""#)),
            None => !values.contains(step),
        })
    };
    let tries = gone.iter().filter(|entry| TryPart::of(&entry.name).is_some());
    let mut steps = BTreeSet::from_iter(tries.map(Promise::step_name));
    for marker in kept.iter().filter(|entry| cause(&entry.name).is_some()) {
        steps.remove(marker.step_name());
    }
    steps.into_iter().filter(has_doubtful_try).map(|step| marker(step, "tried").name).collect()
}

/// Marks the failure that a wait has copied as handled. The database stores as its value whether an effect is in doubt.
#[must_use]
pub fn verdict(wait: &str) -> Entry {
    Entry::handled(&format!("{wait}\tverdict"))
}

/// Like [`verdict`], with `[id, is in doubt, outcome, error]` for each member of the batch that has not succeeded.
#[must_use]
pub fn verdicts(wait: &str) -> Entry {
    Entry::handled(&format!("{wait}\tverdicts"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_and_bounded() {
        let odd = Unmarked::default().with(["a\"\\".into(), "b".into(), "\n".into()].into());
        assert_eq!(odd.to_json(), r#"["a\"\\","b"]"#);
        assert!(odd.includes("b") && !odd.includes("c"));
        let many = (1..UNMARKED_MAX).map(|nth| format!("{nth}")).collect();
        assert_eq!(odd.with(many), Unmarked::Any);
    }
}
