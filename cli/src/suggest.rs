//! Adds the flags that select the installation to the commands that messages suggest. Many of them come from the library, which
//! knows neither the command line nor `$AWA_SCHEMA`.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use awa::JobState;

use crate::options::{Options, SCHEMA_VARIABLE};

/// The flags that select this process's installation. Empty if a plain `awa` does.
static FLAGS: OnceLock<Vec<String>> = OnceLock::new();

/// Names the command that migrates this installation, if a framework has its own.
const MIGRATE_VARIABLE: &str = "AWA_MIGRATE_COMMAND";

/// A command begins with at most `--schema`, `--installations` and `--on`.
const FLAGS_MAX: usize = 3;

/// The Jaro similarity above which a name is suggested, as in clap's suggestions for flags.
const SIMILARITY_MIN: f64 = 0.7;

pub(crate) fn init(Options { schema, selection, .. }: &Options) {
    let is_default = std::env::var_os(SCHEMA_VARIABLE).is_none_or(|default| default == "awa");
    let schema = (schema != "awa" || !is_default).then(|| flag("schema", schema));
    let list =
        selection.installations.as_ref().map(|path| flag("installations", &path.to_string_lossy()));
    let names: BTreeSet<_> =
        selection.on.iter().chain(selection.of_jobs.iter().flatten()).collect();
    let on = names.first().filter(|_| names.len() == 1).map(|name| flag("on", name));
    FLAGS.get_or_init(|| [schema, list, on].into_iter().flatten().collect());
}

fn flag(name: &str, value: &str) -> String {
    format!("--{name}={}", word(value))
}

/// Quotes a text for a shell, if it needs that.
pub(crate) fn word(text: &str) -> String {
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/:=@,".contains(c)) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// A command that takes these jobs, safe to print.
pub(crate) fn on_jobs(name: &str, jobs: &awa::Selection) -> String {
    let terms = Vec::from_iter(awa_core::query::terms(&jobs.to_string()).map(word)).join(" ");
    format!("{} {}", command(&format!("awa {name}")), crate::draw::shown_lines(&terms))
}

/// Completes each command in backticks. Don't pass text that shows a job's data.
pub(crate) fn in_text(text: &str) -> String {
    let flags = FLAGS.get().map_or(&[][..], Vec::as_slice);
    match std::env::var(MIGRATE_VARIABLE) {
        Ok(migrate) if !migrate.is_empty() => insert(flags, &replace_migrate(text, &migrate)),
        Ok(_) | Err(_) => insert(flags, text),
    }
}

fn replace_migrate(text: &str, migrate: &str) -> String {
    let parts = text.split('`').map(|part| match Vec::from_iter(part.split(' '))[..] {
        ["awa", "migrate"] | ["awa", "--schema", _, "migrate"] => migrate,
        ["awa", flag, "migrate"] if name_of(flag) == "--schema" => migrate,
        _ => part,
    });
    parts.collect::<Vec<_>>().join("`")
}

/// Completes a command that stands alone.
pub(crate) fn command(command: &str) -> String {
    in_text(&format!("`{command}")).split_off(1)
}

/// The name that a mistyped value most resembles, if any is close.
pub(crate) fn nearest<'a>(typed: &str, names: impl Iterator<Item = &'a str>) -> Option<String> {
    let similarity =
        |name: &str| if name.eq_ignore_ascii_case(typed) { 1.0 } else { strsim::jaro(typed, name) };
    let rated = names.map(|name| (name, similarity(name)));
    let (name, best) = rated.max_by(|(_, one), (_, other)| one.total_cmp(other))?;
    (best > SIMILARITY_MIN).then(|| name.to_owned())
}

/// The states that a comma-separated list probably means, also in the words of other queues.
pub(crate) fn states(typed: &str) -> Option<Vec<JobState>> {
    let state = |word: &str| match word.trim() {
        "dead" | "discarded" | "error" | "errored" => Some(JobState::Failed),
        "pending" | "queued" | "ready" => Some(JobState::Available),
        "done" | "finished" | "success" | "successful" | "succeeded" => Some(JobState::Completed),
        "active" | "executing" | "started" => Some(JobState::Running),
        "delayed" | "snoozed" => Some(JobState::Scheduled),
        word => JobState::from_word(&nearest(word, JobState::ALL.iter().map(|it| it.as_str()))?),
    };
    typed.to_lowercase().split(',').map(state).collect()
}

pub(crate) fn state_term(states: &[JobState]) -> String {
    states.iter().copied().fold(awa::Selection::all(), awa::Selection::state).to_string()
}

fn name_of(flag: &str) -> &str {
    flag.split_once('=').map_or(flag, |(name, _)| name)
}

fn insert(flags: &[String], text: &str) -> String {
    let mut parts = text.split("`awa ");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |text, part| {
        let given = || part.split([' ', '`']).take(FLAGS_MAX).map(name_of);
        let missing = flags.iter().filter(|flag| given().all(|name| name != name_of(flag)));
        let missing: String = missing.flat_map(|flag| [flag, " "]).collect();
        format!("{text}`awa {missing}{part}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_framework_replaces_only_plain_migrations() {
        for command in ["awa migrate", "awa --schema x migrate", "awa --schema=x migrate"] {
            assert_eq!(replace_migrate(&format!("run `{command}`."), "m"), "run `m`.");
        }
        let others = "`awa migrate --sql` or `awa resume migrate`";
        assert_eq!(replace_migrate(others, "m"), others);
    }

    #[test]
    fn each_command_gets_the_flag_once() {
        let text = "run `awa show 1` or `awa --schema x migrate`, not awa itself";
        let expected =
            r"run `awa --schema='it'\''s' show 1` or `awa --schema x migrate`, not awa itself";
        assert_eq!(insert(&[flag("schema", "it's")], text), expected);
        let flags = [flag("schema", "x"), flag("on", "eu")];
        assert_eq!(insert(&flags, "`awa --schema=x resume`"), "`awa --on=eu --schema=x resume`");
        let text = "`awa --on=us --schema=x resume`";
        assert_eq!(insert(&flags, text), text);
    }
}
