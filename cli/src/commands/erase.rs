//! `awa erase`: cancels and deletes jobs with their data.

use std::time::Duration;

use awa::{Client, Effect, JobState, VerbWording};
use clap::Args;
use serde_json::json;

use super::actions::{Answer, Command, Outcome, Selected};
use super::{Done, Invocation};
use crate::options::verbs::Verb;
use crate::options::{Which, state_of, times};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::wording::counted;

const HELP: &str = "\
Unless you name ids or pass --yes, it shows its plan and asks.

It names the schedules, group settings and halted keys that have the selected argument, and leaves them. \
Select by an argument or a tag to reach the results and steps of pruned jobs too.

Exit codes:
  0  the jobs were erased, or none matched
  3  something was left, and the output names it
  4  a named job was not found";

/// Erase jobs in any state, with their data.
///
/// It cancels the unfinished jobs without running their failure hooks. It then deletes the jobs
/// and their attached descendants, with their args, results, errors, logs, steps and signals.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Erase {
    #[command(flatten)]
    which: Which,
    /// Only jobs in this state. Default: all states.
    #[arg(long, value_parser = state_of(Verb::Erase))]
    state: Option<JobState>,
    /// Erase the matching jobs without asking.
    #[arg(long, short, conflicts_with = "confirm")]
    yes: bool,
    /// Grace period for a running handler to stop before its worker aborts it.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = times::seconds)]
    grace_s: u64,
}

struct Erasure {
    asks: bool,
}

pub(super) async fn erase(invocation: &Invocation, options: &Erase) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    let asks = !options.yes && selected.selection.named().is_none();
    let grace = Duration::from_secs(options.grace_s);
    selected.run(selected.jobs().erase(grace), Erasure { asks }).await
}

impl Command for Erasure {
    const VERB: Verb = Verb::Erase;
    const IS_REPAIRABLE: bool = false;

    fn asks(&self) -> bool {
        self.asks
    }

    fn lists(&self, effect: Effect) -> bool {
        effect == Effect::Undecided
    }

    async fn result(&self, _: &Client, done: &Outcome) -> Result<Answer, Failed> {
        let report = &done.report;
        let erased = report.changed();
        let text = match report.matched() {
            0 => "No jobs matched; nothing was erased.".to_owned(),
            _ => VerbWording::ERASE.done(&counted(erased, "job")) + ".",
        };
        let code = if report.count(Effect::NotFound) > 0 {
            NOT_FOUND
        } else if report.leaves_data() {
            NOT_ALLOWED
        } else {
            0
        };
        let mut json = json!({ "erased": erased, "matched": report.matched() });
        // They stay if they are another customer's, so a repeated erasure would never get past a sample.
        let undecided = Vec::from_iter(done.all(Effect::Undecided).map(|note| note.job.0));
        if !undecided.is_empty() {
            json["undecided"] = undecided.into();
        }
        Ok(Answer::new(text, json).with_code(code))
    }
}
