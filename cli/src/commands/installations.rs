//! Runs a command on several installations at once, and reports the result of each.

pub(super) mod list;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use awa::Installations;
use futures_util::future::join_all;
use serde_json::{Value, json};

use self::list::{Listed, names, usage};
use super::{Done, Place, doctor, drain, pause, queues, schedules, shown, workers};
use crate::options::Command;
use crate::output::{Failed, NOT_ALLOWED};

/// Collects what a command says, so that answers do not interleave.
#[derive(Default)]
pub(super) struct Answer(Mutex<(String, Value)>);

impl Answer {
    pub(super) fn set(&self, text: &str, value: Value) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = (text.to_owned(), value);
    }
}

impl Place {
    /// The selected installations, without connecting to them.
    pub(super) fn installations(&self) -> Result<Installations, Failed> {
        let add = |all: Installations, Listed { name, url }: &Listed| {
            all.with_options(name, url.as_str(), &self.schema, self.client_options())
        };
        Ok(self.list.iter().try_fold(Installations::new(), add)?)
    }

    fn only(&self, listed: &Listed) -> Self {
        let (list, answer) = (vec![listed.clone()], Some(Answer::default()));
        Self { list, answer, url: None, schema: self.schema.clone(), ..*self }
    }
}

/// Whether the command deals with a list itself, or uses no database.
pub(super) fn takes_list(command: &Command) -> bool {
    matches!(command, Command::Work(_) | Command::Serve(_))
        || matches!(command, Command::Grants { .. } | Command::Completions { .. })
        || matches!(command, Command::Migrate(options) if options.sql)
}

/// `None` if the command needs a single installation.
async fn run_one(place: &Place, command: &Command) -> Option<Done> {
    Some(match command {
        Command::Migrate(_) => super::migrate(place).await,
        Command::DeclareQueue { queue, shards } => {
            super::declare_queue(place, queue, *shards).await
        }
        Command::Pause(options) => pause::pause(place, options).await,
        Command::Resume(options) => pause::resume(place, options).await,
        Command::Queues { watch: false } => queues::queues(place, false).await,
        Command::Counts { queues } if queues.is_empty() => queues::queues(place, false).await,
        Command::Counts { queues } => super::counts(place, queues).await,
        Command::Schedules => schedules::list(place).await,
        Command::Workers => workers::list(place).await,
        Command::Doctor(options) => doctor::doctor(place, options).await,
        Command::Drain(options) => drain::drain(place, options).await,
        _ => return None,
    })
}

pub(super) async fn run_each(place: &Place, command: &Command) -> Done {
    let places: Vec<_> = place.list.iter().map(|listed| place.only(listed)).collect();
    let results = join_all(places.iter().map(|place| run_one(place, command))).await;
    let Some(results) = results.into_iter().collect::<Option<Vec<_>>>() else {
        let names = names(&place.list);
        return Err(usage(format!(
            "this command needs one installation: add --on with one of {names}"
        )));
    };
    let (mut text, mut values, mut codes, mut failed) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for ((Listed { name, .. }, own), result) in place.list.iter().zip(&places).zip(results) {
        let code = number(result.as_ref().map_or_else(Failed::code, |code| *code));
        let mut value = json!({ "name": name, "exit_code": code });
        match (result, &own.answer) {
            (Ok(_), Some(Answer(answer))) => {
                let (said, result) = answer.lock().unwrap_or_else(PoisonError::into_inner).clone();
                text.push(format!("{name}:\n  {}", said.trim_end().replace('\n', "\n  ")));
                value["result"] = result;
            }
            (Ok(_), None) => {}
            (Err(error), _) => {
                failed.push(format!("awa: {name}: {error}"));
                value["error"] = json!(error.to_string());
            }
        }
        values.push(value);
        codes.push(code);
    }
    let mut value = json!({ "installations": values });
    let code = if matches!(command, Command::Doctor(_)) {
        let asked = places.iter().zip(&values).filter(|(_, value)| value.get("result").is_some());
        let repeated = repeated_schedules(asked.map(|(place, _)| place)).await;
        text.extend(repeated.iter().map(|(name, on)| {
            format!(
                "note     Schedule {} is stored on {}, and runs on each.",
                shown(name),
                on.join(" and ")
            )
        }));
        value["repeated_schedules"] = json!(repeated);
        codes.into_iter().max().unwrap_or(0)
    } else {
        combined(&codes)
    };
    place.say(&text.join("\n"), &value)?;
    failed.iter().for_each(|line| eprintln!("{line}"));
    Ok(ExitCode::from(code))
}

/// The schedules that several of these installations store, with their names.
async fn repeated_schedules(places: impl Iterator<Item = &Place>) -> BTreeMap<String, Vec<String>> {
    let read = async |place: &Place| {
        let stored = async { Ok::<_, Failed>(place.client().await?.schedules().await?) }.await;
        let name = names(&place.list);
        let stored = stored.inspect_err(|error| eprintln!("awa: {name}: {error}"));
        (name, stored.unwrap_or_default())
    };
    let mut homes = BTreeMap::<String, Vec<String>>::new();
    for (name, stored) in join_all(places.map(read)).await {
        for schedule in stored {
            homes.entry(schedule.name).or_default().push(name.clone());
        }
    }
    homes.retain(|_, names| names.len() > 1);
    homes
}

fn number(code: ExitCode) -> u8 {
    (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).unwrap_or(1)
}

/// The common exit code, or else 1. An installation that needed no change does not spoil the others' success, so that a
/// command can be repeated after a partial failure.
fn combined(codes: &[u8]) -> u8 {
    match codes {
        [first, rest @ ..] if rest.iter().all(|code| code == first) => *first,
        _ => u8::from(codes.iter().any(|code| ![0, NOT_ALLOWED].contains(code))),
    }
}
