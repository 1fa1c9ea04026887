//! A search in words, for headings, plans and the audit log.

use awa::{Instant, Selection};

use super::{Search, joined};
use crate::words::shown;

impl Search {
    /// Such as `failed or cancelled job`.
    pub(crate) fn noun(&self) -> String {
        match self.states() {
            [] => "job".to_owned(),
            states => format!("{} job", joined(states, " or ")),
        }
    }

    /// Such as `failed jobs of kind resize with the tag eu`.
    pub(crate) fn described(&self) -> String {
        let texts = self.texts().map(|(name, _, text)| phrase(&["with", name].join(" "), &text));
        let [error, rest @ ..] = texts;
        format!("{}s{}{error}{}{}", self.noun(), self.place(), self.period(), rest.concat())
    }

    /// The conditions without their texts, which may be long: ` of kind resize with this tag`.
    pub(crate) fn summary(&self) -> String {
        let given = self.texts().into_iter().filter(|(_, _, text)| !text.is_empty());
        let names = Vec::from_iter(given.map(|(_, name, _)| name));
        self.place() + &self.period() + &phrase("with", &names.join(" and "))
    }

    fn place(&self) -> String {
        let [queue, kind, _] = self.selection.texts().map(Option::unwrap_or_default);
        phrase("of kind", kind) + &phrase("in", queue)
    }

    fn period(&self) -> String {
        let [since, until] =
            self.selection.period().map(|time| time.map(Instant::utc).unwrap_or_default());
        phrase("from", &since) + &phrase("up to", &until)
    }

    /// Each searched text, after the words that introduce it and the words that replace it.
    fn texts(&self) -> [(&'static str, &'static str, String); 7] {
        let [_, _, error] = self.selection.texts();
        let mut rest = self.selection.content().clone();
        let args = rest.exact_args.drain(..).fold(Selection::all(), Selection::arg);
        let ids = self.selection.named().map(<[_]>::to_vec);
        let others = ids.map_or_else(Selection::all, Selection::ids);
        [
            ("the error", "this error", error.unwrap_or_default().to_owned()),
            (
                "the cause",
                "this cause",
                self.selection.sought_cause().unwrap_or_default().to_owned(),
            ),
            ("the key", "this key", rest.key.take().unwrap_or_default()),
            ("the arguments", "these arguments", args.to_string()),
            ("args containing", "this text in their args", rest.args.take().unwrap_or_default()),
            ("the tag", "this tag", rest.tag.take().unwrap_or_default()),
            ("the terms", "these terms", others.with_content(rest).to_string()),
        ]
    }
}

fn phrase(words: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(" {words} {}", shown(text)) }
}
