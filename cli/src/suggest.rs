//! Adds `--schema` to the commands that messages suggest. Many of them come from the library, which
//! knows neither the command line nor `$AWA_SCHEMA`.

use std::sync::OnceLock;

use crate::options::SCHEMA_VARIABLE;

/// The flag that selects this process's schema. Unset if a plain `awa` does.
static FLAG: OnceLock<String> = OnceLock::new();

pub(crate) fn init(schema: &str) {
    let is_default = std::env::var_os(SCHEMA_VARIABLE).is_none_or(|default| default == "awa");
    if schema != "awa" || !is_default {
        FLAG.get_or_init(|| flag(schema));
    }
}

fn flag(schema: &str) -> String {
    if schema.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c)) {
        format!("--schema={schema}")
    } else {
        format!("--schema='{}'", schema.replace('\'', r"'\''"))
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
        assert_eq!(insert(&flag("it's"), text), expected);
    }
}
