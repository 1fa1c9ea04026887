//! The jobs that an address or a form selects. Lists and actions read the same fields, and the library interprets them.

mod named;
mod wording;

use std::collections::BTreeMap;

use awa::{JobState, Selection};
use awa_core::query::terms;

pub(crate) use self::named::labelled;
use crate::App;
use crate::conditions::{Fields, text};
use crate::views::query;

/// The value of the field `state` that leaves the states to the terms, as the search box does.
const ANY_STATE: &str = "any";
/// The hidden field that repeats the box's terms if they have line breaks, which browsers remove from a text input.
pub(crate) const MULTILINE: &str = "multiline";

/// Terms, which the field `q` holds, combined with conditions that have fields of their own, such as `queue`.
#[derive(Clone)]
pub(crate) struct Search {
    selection: Selection,
    /// [`ANY_STATE`], or the selected states with commas between them.
    state: String,
    named: Vec<(&'static str, String)>,
    typed: String,
}

/// Whether a selection from [`Search::jobs`] could match a hidden kind, and leaves it out.
pub(crate) fn skips_hidden_kinds(jobs: &Selection) -> bool {
    let [_, kind, _] = jobs.texts();
    jobs.content().hidden_kinds.iter().any(|hidden| kind.is_none_or(|kind| kind == hidden))
}

impl Search {
    /// Selects failed jobs if neither the field `state` nor a term names a state.
    pub(crate) fn read(fields: &Fields) -> Result<Self, String> {
        let named = named::given(fields);
        let typed = named::submitted(fields, "q").trim().to_owned();
        let mut selection = named::selection(&named)?;
        if !typed.is_empty() {
            selection = selection.and_terms(terms(&typed)).map_err(|error| error.to_string())?;
        }
        let asked = text(fields, "state");
        let states = states(asked, selection.states())?;
        let state = if asked == ANY_STATE { asked.to_owned() } else { joined(&states, ",") };
        let selection = states.into_iter().fold(selection.in_any_state(), Selection::state);
        Ok(Self { selection, state, named, typed })
    }

    /// The fields of a request from the search box, whose only conditions are its terms.
    pub(crate) fn fields_of_box(mut fields: Fields) -> Fields {
        if let Some(original) = fields.remove(MULTILINE) {
            fields.insert("q".to_owned(), with_line_breaks(text(&fields, "q"), &original));
        }
        fields.retain(|name, _| matches!(name.as_str(), "q" | "before" | "due"));
        fields.insert("state".to_owned(), ANY_STATE.to_owned());
        fields
    }

    /// Fields that [`Search::read`] rejects, as terms that the viewer can correct.
    pub(crate) fn rejected_terms(fields: &Fields) -> String {
        let typed = text(fields, "q");
        let mut all = match text(fields, "state") {
            "" if !terms(typed).any(is_state) => vec![labelled("state", JobState::Failed.as_str())],
            "" | ANY_STATE => Vec::new(),
            state => vec![labelled("state", state)],
        };
        all.extend(named::as_terms(&named::given(fields)));
        if !typed.is_empty() {
            all.push(typed.to_owned());
        }
        all.join(" ")
    }

    /// The selected states. An empty list means any state.
    pub(crate) fn states(&self) -> &[JobState] {
        self.selection.states()
    }

    pub(crate) fn queue(&self) -> Option<&str> {
        let [queue, _, _] = self.selection.texts();
        queue
    }

    /// Whether it names its jobs, which excludes all other terms.
    pub(crate) fn is_by_id(&self) -> bool {
        self.selection.named().is_some()
    }

    /// Whether counts and indexes cover all conditions, so that no jobs have to be scanned.
    pub(crate) fn is_indexed(&self) -> bool {
        let all = Selection::all();
        let indexed = self.queue().into_iter().fold(all, Selection::queue);
        self.selection.clone().in_any_state() == indexed
    }

    /// Whether an action can take all matching jobs. Free text is too vague for that, and ids take no cutoff.
    pub(crate) fn can_change_all(&self) -> bool {
        !self.is_by_id() && self.selection.content().word.is_none()
    }

    /// The library's selection. Even the number of matches would reveal hidden args, so a search from the box skips hidden
    /// kinds, and any other search must name a kind that is not hidden. No search matches an error that is quoted from a child.
    pub(crate) fn jobs(&self, app: &App) -> Result<Selection, String> {
        let jobs = self.selection.clone();
        let [_, kind, error] = self.selection.texts().map(Option::unwrap_or_default);
        let mut content = jobs.content().clone();
        let by_error = !error.is_empty() || jobs.sought_cause().is_some();
        if by_error {
            app.check_search(kind)?;
        }
        let has_key_field = self.named.iter().any(|(name, _)| *name == "key");
        let is_public_kind = !kind.is_empty() && !app.is_hidden(kind);
        let reads_errors = by_error || content.try_error.is_some() || content.reason.is_some();
        let is_safe = !reads_errors && (content.is_empty() || is_public_kind);
        let why = if kind.is_empty() && has_key_field {
            "Unique keys are scoped to a kind. Specify the kind too."
        } else if is_safe || app.settings.hidden_kinds.is_empty() {
            return Ok(jobs);
        } else if self.state == ANY_STATE || is_public_kind {
            content.own_error = (!error.is_empty()).then(|| error.to_owned());
            content.hidden_kinds.clone_from(&app.settings.hidden_kinds);
            return Ok(jobs.with_content(content));
        } else if kind.is_empty() {
            "Args and tags are hidden for some job kinds. Specify a kind to search them."
        } else if content.key.is_some() {
            "Searching by key is disabled for this kind, because keys can reveal its hidden args."
        } else {
            "Args and tags are hidden for jobs of this kind, so they cannot be searched."
        };
        Err(why.to_owned())
    }

    /// The conditions that ticked rows must still meet. The ticks take the place of ids and free text.
    pub(crate) fn jobs_if_ticked(&self, app: &App) -> Result<Selection, String> {
        let jobs = self.jobs(app)?;
        if self.is_by_id() {
            return Ok(self.states().iter().copied().fold(Selection::all(), Selection::state));
        }
        let mut content = jobs.content().clone();
        content.word = None;
        // Kinds are hidden only from conditions on content.
        if content.is_empty() && jobs.sought_cause().is_none() {
            content.hidden_kinds.clear();
        }
        Ok(jobs.with_content(content))
    }

    /// The fields that select the same jobs again.
    pub(crate) fn fields(&self) -> Vec<(&str, &str)> {
        let mut fields = vec![("state", self.state.as_str())];
        fields.extend(self.named.iter().map(|(name, value)| (*name, value.as_str())));
        fields.push(("q", self.typed.as_str()));
        fields.retain(|(_, value)| !value.is_empty());
        fields
    }

    /// The path of its list.
    pub(crate) fn list(&self) -> String {
        if self.state == ANY_STATE && self.named.is_empty() {
            return path(&self.typed);
        }
        format!("jobs{}", query(&self.fields()))
    }

    /// The path of the list with the same conditions in other states.
    pub(crate) fn list_in(&self, states: &[JobState]) -> String {
        if self.state == ANY_STATE || states.is_empty() {
            return path(&written(states, &self.conditions()));
        }
        let state = joined(states, ",");
        let typed = self.typed_conditions().join(" ");
        let mut fields = vec![("state", state.as_str())];
        fields.extend(self.named.iter().map(|(name, value)| (*name, value.as_str())));
        fields.push(("q", typed.as_str()));
        format!("jobs{}", query(&fields))
    }

    /// The whole search as terms, which the command line accepts too.
    pub(crate) fn terms(&self) -> String {
        written(self.states(), &self.conditions())
    }

    /// Each state and each other term, with the path of the list without it.
    pub(crate) fn removals(&self) -> Vec<(String, String)> {
        let conditions = self.conditions();
        let of_states = self.states().iter().enumerate().map(|(at, state)| {
            (labelled("state", state.as_str()), self.list_in(&without(self.states(), at)))
        });
        let of_conditions = conditions.iter().enumerate().map(|(at, term)| {
            let mut rest = without(&conditions, at);
            // A group exists only within its queue.
            rest.retain(|other| !(term.starts_with("queue:") && other.starts_with("group:")));
            (term.clone(), path(&written(self.states(), &rest)))
        });
        of_states.chain(of_conditions).collect()
    }

    /// All terms except for the states.
    fn conditions(&self) -> Vec<String> {
        let typed = self.typed_conditions();
        let mut all = named::as_terms(&self.named);
        all.retain(|term| !typed.contains(&term.as_str()));
        all.extend(typed.into_iter().map(str::to_owned));
        all
    }

    fn typed_conditions(&self) -> Vec<&str> {
        terms(&self.typed).filter(|term| !is_state(term)).collect()
    }
}

/// The path of the list for terms from the search box.
pub(crate) fn path(terms: &str) -> String {
    if terms.is_empty() {
        format!("jobs{}", query(&[("state", ANY_STATE)]))
    } else {
        format!("jobs/find{}", query(&[("q", terms)]))
    }
}

/// Restores each original term that the viewer has not edited.
fn with_line_breaks(typed: &str, original: &str) -> String {
    let originals: BTreeMap<_, _> =
        terms(original).map(|term| (term.replace(['\r', '\n'], ""), term)).collect();
    Vec::from_iter(terms(typed).map(|term| originals.get(term).copied().unwrap_or(term))).join(" ")
}

/// The states that the field `state` selects among those that the terms allow.
fn states(field: &str, of_terms: &[JobState]) -> Result<Vec<JobState>, String> {
    let state = |word: &str| match JobState::from_word(word) {
        None => Err(unknown_state(word)),
        Some(state) if of_terms.is_empty() || of_terms.contains(&state) => Ok(state),
        Some(state) => {
            Err(format!("This list has {state} jobs, but its terms name another state."))
        }
    };
    match field {
        "" if of_terms.is_empty() => Ok(vec![JobState::Failed]),
        "" | ANY_STATE => Ok(of_terms.to_vec()),
        words => words.split(',').map(state).collect(),
    }
}

pub(crate) fn unknown_state(word: &str) -> String {
    format!("Unknown job state {word:?}. The states are {}.", joined(&JobState::ALL, ", "))
}

fn is_state(term: &str) -> bool {
    Selection::from_terms([term]).is_ok_and(|jobs| !jobs.states().is_empty())
}

fn joined(states: &[JobState], separator: &str) -> String {
    Vec::from_iter(states.iter().map(|state| state.as_str())).join(separator)
}

fn written(states: &[JobState], conditions: &[String]) -> String {
    let mut all = conditions.to_vec();
    if !states.is_empty() {
        all.insert(0, labelled("state", &joined(states, ",")));
    }
    all.join(" ")
}

fn without<T: Clone>(all: &[T], at: usize) -> Vec<T> {
    [&all[..at], &all[at + 1..]].concat()
}
