//! `awa discard`.

use awa::{Client, Effect, VerbWording};
use serde_json::json;

use super::each;
use crate::commands::actions::{Answer, Command, Outcome, Selected, noun};
use crate::commands::{Done, Invocation};
use crate::draw::thousands;
use crate::options::Discard;
use crate::options::verbs::Verb;
use crate::output::Failed;
use crate::wording::counted;

pub(in crate::commands) async fn discard(invocation: &Invocation, options: &Discard) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    selected.run(selected.jobs().discard(), options).await
}

impl Command for &Discard {
    const VERB: Verb = Verb::Discard;
    const IS_REPAIRABLE: bool = false;

    fn later(&self) -> Option<&'static str> {
        Some("jobs that match later")
    }

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        if let Some(jobs) = done.ids() {
            return Ok(each(client, jobs, Verb::Discard, done).await);
        }
        let discarded = done.report.changed();
        let raced = done.report.count(Effect::Raced);
        let matched = discarded + raced;
        let noun = noun(VerbWording::DISCARD, &done.report);
        let text = match (matched, raced) {
            (0, _) => format!("No {noun}s matched; nothing was discarded."),
            (_, 0) => VerbWording::DISCARD.done(&counted(discarded, &noun)) + ".",
            _ => format!(
                "Discarded {} of the {} that matched; {} raced: retried, discarded or pruned by another session.",
                thousands(discarded),
                counted(matched, &noun),
                thousands(raced)
            ),
        };
        let json = json!({ "discarded": discarded, "matched": matched, "raced": raced });
        Ok(Answer::new(text, json).covering(&[Effect::Raced]))
    }
}
