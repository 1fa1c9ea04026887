//! The jobs that an address selects. A list and a change of its jobs read the same fields.

use awa::{ArgMatch, ContentFilter, JobState};

use crate::App;
use crate::conditions::{Conditions, Fields, text};
use crate::words::shown;

/// A filter as it was written.
pub(crate) struct Selection<'a> {
    pub(crate) state: JobState,
    pub(crate) jobs: Conditions<'a>,
    pub(crate) key: &'a str,
    /// Exact arguments, such as `order=17`.
    pub(crate) arg: &'a str,
    /// A substring of the args.
    pub(crate) args: &'a str,
    pub(crate) tag: &'a str,
    /// Terms, as the search box and the command line take them.
    pub(crate) terms: &'a str,
}

impl<'a> Selection<'a> {
    pub(crate) fn read(from: &'a Fields) -> Result<Self, String> {
        let terms = text(from, "q").trim();
        let state = match text(from, "state") {
            "" => with_terms(awa::Selection::all(), terms)?
                .states()
                .first()
                .copied()
                .unwrap_or(JobState::Failed),
            word => {
                JobState::from_word(word).ok_or_else(|| format!("Unknown job state {word:?}."))?
            }
        };
        let [key, arg, args, tag] = ["key", "arg", "args", "tag"].map(|name| text(from, name));
        Ok(Self { state, jobs: Conditions::read(from), key, arg: arg.trim(), args, tag, terms })
    }

    /// The fields that select the same jobs, except for the state.
    pub(crate) fn fields(&self) -> Vec<(&'a str, &'a str)> {
        [
            self.jobs.fields(),
            vec![
                ("key", self.key),
                ("arg", self.arg),
                ("args", self.args),
                ("tag", self.tag),
                ("q", self.terms),
            ],
        ]
        .concat()
    }

    /// The library's selection. It rejects a search that could match hidden kinds: even the number of matches reveals their args.
    pub(crate) fn jobs(&self, app: &App) -> Result<awa::Selection, String> {
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let mut content = ContentFilter::default();
        (content.args, content.tag, content.key) =
            (given(self.args), given(self.tag), given(self.key));
        content.exact_args = ArgMatch::parse_all(self.arg).map_err(|error| error.to_string())?;
        let jobs = with_terms(
            awa::Selection::from(self.jobs.filter(app)?).with_content(content),
            self.terms,
        )?;
        if !jobs.states().is_empty() && !jobs.states().contains(&self.state) {
            return Err(format!(
                "This list has {} jobs, but its terms name another state.",
                self.state
            ));
        }
        let jobs = jobs.in_any_state().state(self.state);
        let ([_, kind, error], content) =
            (jobs.texts().map(Option::unwrap_or_default), jobs.content());
        app.check_search(kind, error)?;
        Err(match kind {
            "" if !self.key.is_empty() => "Unique keys are scoped to a kind. Specify the kind too.",
            _ if content.is_empty() || app.settings.hidden_kinds.is_empty() => return Ok(jobs),
            "" => "Args and tags are hidden for some job kinds. Specify a kind to search them.",
            kind if !app.is_hidden(kind) => return Ok(jobs),
            _ if content.key.is_some() => "Searching by key is disabled for this kind, because keys can reveal its hidden args.",
            _ => "Args and tags are hidden for jobs of this kind, so they cannot be searched.",
        }
        .to_owned())
    }

    /// The selection in words, such as `failed jobs of kind resize with the tag eu`.
    pub(crate) fn described(&self) -> String {
        let parts = [
            ("the key", self.key),
            ("the arguments", self.arg),
            ("args containing", self.args),
            ("the tag", self.tag),
            ("the terms", self.terms),
        ];
        let given = parts.into_iter().filter(|(_, text)| !text.is_empty());
        let rest: String =
            given.map(|(name, text)| format!(" with {name} {}", shown(text))).collect();
        format!("{} jobs{}{rest}", self.state, self.jobs.told())
    }
}

fn with_terms(jobs: awa::Selection, terms: &str) -> Result<awa::Selection, String> {
    if terms.is_empty() {
        Ok(jobs)
    } else {
        jobs.and_terms(awa::engine::internal::terms(terms)).map_err(|error| error.to_string())
    }
}
