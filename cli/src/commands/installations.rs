//! Runs a command on several installations at once, and reports the result of each.

pub(super) mod list;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use awa::Installations;
use futures_util::future::join_all;
use serde::Serialize;
use serde_json::value::RawValue;
use tracing::Instrument as _;

use self::list::{Listed, names, usage};
use super::{Done, Invocation, doctor, drain, pause, queues, schedules, shown, workers};
use crate::options::Command;
use crate::output::{Failed, NOT_ALLOWED};

/// Collects what a command says, so that answers do not interleave.
#[derive(Default)]
pub(super) struct Answer(Mutex<(String, Box<RawValue>)>);

impl Answer {
    pub(super) fn set(&self, text: &str, value: Box<RawValue>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = (text.to_owned(), value);
    }
}

/// The JSON output of a command on several installations.
#[derive(Serialize)]
struct Report<'a> {
    installations: Vec<Entry<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repeated_schedules: Option<BTreeMap<String, Vec<String>>>,
}

#[derive(Serialize)]
struct Entry<'a> {
    name: &'a str,
    exit_code: u8,
    /// Kept as text, so that no number in a job's args is rounded.
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Invocation {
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
        || matches!(
            command,
            Command::Grants { .. } | Command::Completions { .. } | Command::Version
        )
        || matches!(command, Command::Migrate(options) if options.sql)
}

/// `None` if the command needs a single installation.
async fn run_one(invocation: &Invocation, command: &Command) -> Option<Done> {
    Some(match command {
        Command::Migrate(_) => super::migrate(invocation).await,
        Command::DeclareQueue { queue, shards } => {
            super::declare_queue(invocation, queue, *shards).await
        }
        Command::Pause(options) => pause::pause(invocation, options).await,
        Command::Resume(options) => pause::resume(invocation, options).await,
        Command::Queues { watch: false } => queues::queues(invocation, false).await,
        Command::Counts { queues } if queues.is_empty() => queues::queues(invocation, false).await,
        Command::Counts { queues } => super::counts(invocation, queues).await,
        Command::Schedules => schedules::list(invocation).await,
        Command::Workers => workers::list(invocation).await,
        Command::Doctor(options) => doctor::doctor(invocation, options).await,
        Command::Drain(options) => drain::drain(invocation, options).await,
        _ => return None,
    })
}

pub(super) async fn run_each(invocation: &Invocation, command: &Command) -> Done {
    let invocations: Vec<_> =
        invocation.list.iter().map(|listed| invocation.only(listed)).collect();
    let runs = invocations.iter().map(|own| {
        run_one(own, command)
            .instrument(tracing::error_span!("installation", name = names(&own.list)))
    });
    let results = join_all(runs).await;
    let Some(results) = results.into_iter().collect::<Option<Vec<_>>>() else {
        let names = names(&invocation.list);
        return Err(usage(format!(
            "this command needs one installation: add --on with one of {names}"
        )));
    };
    let (mut text, mut installations, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for ((Listed { name, .. }, own), result) in
        invocation.list.iter().zip(&invocations).zip(results)
    {
        let exit_code = number(result.as_ref().map_or_else(Failed::code, |code| *code));
        let mut entry = Entry { name, exit_code, result: None, error: None };
        match (result, &own.answer) {
            (Ok(_), Some(Answer(answer))) => {
                let (said, result) = answer.lock().unwrap_or_else(PoisonError::into_inner).clone();
                text.push(format!("{name}:\n  {}", said.trim_end().replace('\n', "\n  ")));
                entry.result = Some(result);
            }
            (Ok(_), None) => {}
            (Err(error), _) => {
                failed.push(format!("awa: {name}: {error}"));
                entry.error = Some(error.to_string());
            }
        }
        installations.push(entry);
    }
    let codes: Vec<_> = installations.iter().map(|entry| entry.exit_code).collect();
    let mut report = Report { installations, repeated_schedules: None };
    let code = if matches!(command, Command::Doctor(_)) {
        let asked = invocations
            .iter()
            .zip(&report.installations)
            .filter(|(_, entry)| entry.result.is_some());
        let repeated = repeated_schedules(asked.map(|(invocation, _)| invocation)).await;
        text.extend(repeated.iter().map(|(name, on)| {
            format!(
                "note     Schedule {} is stored on {}, and runs on each.",
                shown(name),
                on.join(" and ")
            )
        }));
        report.repeated_schedules = Some(repeated);
        codes.into_iter().max().unwrap_or(0)
    } else {
        combined(&codes)
    };
    invocation.say(&text.join("\n"), &report)?;
    failed.iter().for_each(|line| eprintln!("{line}"));
    Ok(ExitCode::from(code))
}

/// The schedules that several of these installations store, with their names.
async fn repeated_schedules(
    invocations: impl Iterator<Item = &Invocation>,
) -> BTreeMap<String, Vec<String>> {
    let read = async |invocation: &Invocation| {
        let stored =
            async { Ok::<_, Failed>(invocation.client().await?.schedule_outlines().await?) }.await;
        let name = names(&invocation.list);
        let stored = stored.inspect_err(|error| eprintln!("awa: {name}: {error}"));
        (name, stored.unwrap_or_default())
    };
    let mut homes = BTreeMap::<String, Vec<String>>::new();
    for (name, stored) in join_all(invocations.map(read)).await {
        for status in stored {
            homes.entry(status.schedule.name).or_default().push(name.clone());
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
