//! Generates `docs/reference/cli.md` from the clap definitions, and checks that it is current.

use std::path::Path;

use clap::{Arg, Command, CommandFactory as _};

use super::Options;

/// Set this variable to rewrite the page instead of comparing it.
const UPDATE: &str = "AWA_UPDATE_DOCS";

/// Options that several commands take. They are printed once, and each command that has all of them,
/// with the same help, links to them.
struct Shared {
    /// The first word of the heading.
    topic: &'static str,
    rows: Vec<String>,
}

impl Shared {
    /// Takes these flags and positional arguments from one of the commands that share them.
    fn new(topic: &'static str, command: &Command, names: &str) -> Self {
        let find = |name: &str| {
            let is_named = |arg: &&Arg| arg.get_long().unwrap_or(arg.get_id().as_str()) == name;
            let found = command.get_arguments().find(is_named);
            row(found.unwrap_or_else(|| panic!("{} lacks {name}", command.get_name())))
        };
        Self { topic, rows: names.split_whitespace().map(find).collect() }
    }

    fn link(&self) -> String {
        let topic = self.topic.to_lowercase();
        format!("[{topic} options](#{topic}-options)")
    }
}

fn shared_options(root: &Command) -> Vec<Shared> {
    let input = "queue kind args format encoding type delimiter header-line columns decimal-mark";
    let filter = "queue group kind arg contains tag key reason error try-error since until";
    let action = "jobs all dry-run confirm limit";
    let retention = "failed-retention-s dead-letter-retention-s";
    let prune = "ring slot failed-retention-s dead-letter-retention-s completed-retention-s";
    vec![
        Shared::new("Input", root.find_subcommand("enqueue").unwrap(), input),
        Shared::new("Filter", root.find_subcommand("list").unwrap(), filter),
        Shared::new("Action", root.find_subcommand("retry").unwrap(), action),
        Shared::new("Retention", root.find_subcommand("doctor").unwrap(), retention),
        Shared::new("Prune", root.find_subcommand("prune").unwrap(), prune),
    ]
}

fn page() -> String {
    let mut root = Options::command();
    root.build();
    let shared = shared_options(&root);
    let mut text = format!(
        "# Command line\n\n\
         This page is generated from the definitions in `cli/src/options.rs`. To update it, run\n\
         `{UPDATE}=1 cargo test -p awa-cli --bin awa reference`.\n\
         The `--help` of the commands that change jobs also has examples.\n\n"
    );
    let names = subcommands(&root).map(Command::get_name);
    let links: Vec<_> = names.map(|name| format!("[`{name}`](#awa-{name})")).collect();
    text += &format!("Commands: {}.\n", links.join(", "));
    text += "\n## Global options and exit codes\n";
    text += &table(&rows(root.get_arguments()));
    text += &notes(&root);
    text +=
        "\n## Shared options\n\nEach command below links to the groups of options that it takes.\n";
    for group in &shared {
        text += &format!("\n### {} options\n{}", group.topic, table(&group.rows));
    }
    text.extend(subcommands(&root).map(|command| section(command, &shared)));
    text
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != "help")
}

fn section(command: &Command, shared: &[Shared]) -> String {
    let name = command.get_bin_name().unwrap();
    let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
    let mut text = format!("\n## {name}\n\n{}\n", sentence(&about));
    text += &usage(command);
    for alias in command.get_all_aliases() {
        text += &format!("\nAlias: `{alias}`.\n");
    }
    text += &arguments(command, shared);
    text += &notes(command);
    text.extend(subcommands(command).map(|sub| section(sub, shared)));
    text
}

/// The usage, if it names flags, such as required ones. Otherwise it only repeats the table of arguments.
fn usage(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    if usage.contains("--") { format!("\n```text\n{usage}\n```\n") } else { String::new() }
}

/// Links to the shared options that a command takes, and a table of its other arguments.
fn arguments(command: &Command, shared: &[Shared]) -> String {
    let is_own = |arg: &&Arg| !arg.is_global_set() && arg.get_id() != "help";
    let mut own = rows(command.get_arguments().filter(is_own));
    let mut links = Vec::new();
    for group in shared {
        if group.rows.iter().all(|line| own.contains(line)) {
            own.retain(|line| !group.rows.contains(line));
            links.push(group.link());
        }
    }
    if links.is_empty() {
        return table(&own);
    }
    format!("\nIt takes the {}.\n{}", links.join(" and the "), table(&own))
}

fn rows<'a>(args: impl Iterator<Item = &'a Arg>) -> Vec<String> {
    args.filter(|arg| !arg.is_hide_set()).map(row).collect()
}

fn table(rows: &[String]) -> String {
    let rows = rows.concat();
    if rows.is_empty() { rows } else { format!("\n| Argument | Description |\n|---|---|\n{rows}") }
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    let help = arg.get_long_help().or(arg.get_help());
    let mut help = sentence(&help.unwrap_or_else(|| panic!("{arg} has no help")).to_string());
    if arg.get_action().takes_values() {
        if let Some(variable) = arg.get_env() {
            help += &format!(" Environment variable: `{}`.", variable.display());
        }
        for default in arg.get_default_values() {
            help += &format!(" Default: `{}`.", default.display());
        }
        for value in arg.get_possible_values() {
            let meaning = value.get_help().map(|help| format!(": {help}")).unwrap_or_default();
            help += &format!("<br>`{}`{meaning}", value.get_name());
        }
    }
    for alias in arg.get_all_aliases().unwrap_or_default() {
        help += &format!(" Alias: `--{alias}`.");
    }
    format!("| {short}`{arg}` | {} |\n", cell(&help))
}

fn notes(command: &Command) -> String {
    let notes = command.get_after_help().map(ToString::to_string);
    notes.map(|notes| format!("\n```text\n{}\n```\n", notes.trim_end())).unwrap_or_default()
}

/// Restores the final full stop, which clap removes from one-paragraph help.
fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

fn cell(text: &str) -> String {
    text.replace("\n\n", " ").replace('|', "\\|")
}

#[test]
fn the_reference_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/cli.md");
    let page = page();
    if std::env::var_os(UPDATE).is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap();
    let difference = stored.lines().zip(page.lines()).find(|(stored, new)| stored != new);
    assert!(
        stored == page,
        "docs/reference/cli.md is out of date; rerun with {UPDATE}=1. First change: {difference:#?}"
    );
}
