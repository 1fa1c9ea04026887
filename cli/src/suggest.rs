//! Adds the flags that select the installation to the commands that messages suggest. Many of them come from the library, which
//! knows neither the command line nor `$AWA_SCHEMA`.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use crate::options::{Options, SCHEMA_VARIABLE};

/// The flags that select this process's installation. Unset if a plain `awa` does.
static FLAG: OnceLock<String> = OnceLock::new();

pub(crate) fn init(Options { schema, selection, .. }: &Options) {
    let is_default = std::env::var_os(SCHEMA_VARIABLE).is_none_or(|default| default == "awa");
    let schema = (schema != "awa" || !is_default).then(|| flag("schema", schema));
    let list =
        selection.installations.as_ref().map(|path| flag("installations", &path.to_string_lossy()));
    let names: BTreeSet<_> =
        selection.on.iter().chain(selection.of_jobs.iter().flatten()).collect();
    let on = names.first().filter(|_| names.len() == 1).map(|name| flag("on", name));
    let flags: Vec<_> = [schema, list, on].into_iter().flatten().collect();
    if !flags.is_empty() {
        FLAG.get_or_init(|| flags.join(" "));
    }
}

fn flag(name: &str, value: &str) -> String {
    if value.chars().all(|c| c.is_ascii_alphanumeric() || "_.-/".contains(c)) {
        format!("--{name}={value}")
    } else {
        format!("--{name}='{}'", value.replace('\'', r"'\''"))
    }
}

/// Completes each command in backticks. Don't pass text that shows a job's data.
pub(crate) fn in_text(text: &str) -> String {
    FLAG.get().map_or_else(|| text.to_owned(), |flag| insert(flag, text))
}

/// Completes a command that stands alone.
pub(crate) fn command(command: &str) -> String {
    in_text(&format!("`{command}")).split_off(1)
}

fn insert(flag: &str, text: &str) -> String {
    let mut parts = text.split("`awa ");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |text, part| {
        if part.starts_with("--schema") {
            format!("{text}`awa {part}")
        } else {
            format!("{text}`awa {flag} {part}")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_gets_the_flag_once() {
        let text = "run `awa show 1` or `awa --schema x migrate`, not awa itself";
        let expected =
            r"run `awa --schema='it'\''s' show 1` or `awa --schema x migrate`, not awa itself";
        assert_eq!(insert(&flag("schema", "it's"), text), expected);
    }
}
