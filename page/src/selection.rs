//! The jobs that an address selects. A list and a change of its jobs read the same fields.

use awa::{ArgMatch, ContentFilter, JobState, ListFilter};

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
}

impl<'a> Selection<'a> {
    pub(crate) fn read(from: &'a Fields) -> Result<Self, String> {
        let state = match text(from, "state") {
            "" => JobState::Failed,
            word => {
                JobState::from_word(word).ok_or_else(|| format!("Unknown job state {word:?}."))?
            }
        };
        let [key, arg, args, tag] = ["key", "arg", "args", "tag"].map(|name| text(from, name));
        Ok(Self { state, jobs: Conditions::read(from), key, arg: arg.trim(), args, tag })
    }

    /// The fields that select the same jobs, except for the state.
    pub(crate) fn fields(&self) -> Vec<(&'a str, &'a str)> {
        [
            self.jobs.fields(),
            vec![("key", self.key), ("arg", self.arg), ("args", self.args), ("tag", self.tag)],
        ]
        .concat()
    }

    /// The filters for the newest `limit` jobs.
    pub(crate) fn filters(
        &self,
        app: &App,
        limit: u16,
    ) -> Result<(ListFilter, ContentFilter), String> {
        let jobs = self.jobs.filter(app)?;
        let key = match (self.key, &jobs.kind) {
            ("", _) => None,
            (_, None) => {
                return Err("Unique keys are scoped to a kind. Specify the kind too.".to_owned());
            }
            (_, Some(kind)) if app.is_hidden(kind.as_str()) => {
                return Err("Searching by key is disabled for this kind, because keys can reveal its hidden args.".to_owned());
            }
            (key, Some(kind)) => Some(awa::key_digest(kind, key)),
        };
        Ok((ListFilter { jobs, key, ..ListFilter::newest(self.state, limit) }, self.content(app)?))
    }

    /// Rejects a search that could match hidden kinds: even the number of matches reveals their args.
    fn content(&self, app: &App) -> Result<ContentFilter, String> {
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let mut content = ContentFilter::default();
        (content.args, content.tag) = (given(self.args), given(self.tag));
        content.exact_args = ArgMatch::parse_all(self.arg).map_err(|error| error.to_string())?;
        if content == ContentFilter::default() || app.settings.hidden_kinds.is_empty() {
            Ok(content)
        } else if self.jobs.kind.is_empty() {
            Err("Args and tags are hidden for some job kinds. Specify a kind to search them."
                .to_owned())
        } else if app.is_hidden(self.jobs.kind) {
            Err("Args and tags are hidden for jobs of this kind, so they cannot be searched."
                .to_owned())
        } else {
            Ok(content)
        }
    }

    /// The selection in words, such as `failed jobs of kind resize with the tag eu`.
    pub(crate) fn described(&self) -> String {
        let parts = [
            ("the key", self.key),
            ("the arguments", self.arg),
            ("args containing", self.args),
            ("the tag", self.tag),
        ];
        let given = parts.into_iter().filter(|(_, text)| !text.is_empty());
        let rest: String =
            given.map(|(name, text)| format!(" with {name} {}", shown(text))).collect();
        format!("{} jobs{}{rest}", self.state, self.jobs.told())
    }
}
