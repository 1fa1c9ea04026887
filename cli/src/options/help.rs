//! The top-level help, which lists commands by topic. clap can only list them in one block.

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory as _, FromArgMatches as _};

use super::{Options, mistakes};
use crate::draw::{COLUMNS, wrapped};

/// Commands that are not named here come last, under "Other".
const TOPICS: [(&str, &str); 7] = [
    ("Set up", "demo migrate grants declare-queue remove-queue completions version"),
    ("Enqueue and run", "enqueue track batch result signal send work schedule schedules"),
    ("Monitor", "serve doctor queues counts workers find list show tree workflows"),
    ("Change jobs", "retry rerun cancel discard erase reschedule move dead-letter"),
    ("Control queues", "pause resume limit rate keep-dead-letters retention drain"),
    ("Back up and restore", "hold-pruning accept-copy"),
    ("Maintain storage", "rotate prune explain rebuild-counts"),
];

/// Parses the command line, or exits with the help or a usage error.
pub(crate) fn parse() -> Options {
    let command = Options::command();
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n{}\n{{options}}{{after-help}}",
        topics(&command)
    );
    let mut command = command.help_template(template);
    let matches = match command.clone().try_get_matches() {
        Err(error)
            if error.kind() == ErrorKind::UnknownArgument
                && error
                    .get(ContextKind::InvalidArg)
                    .is_some_and(|flag| flag.to_string() == "--queue") =>
        {
            with_queue_flag(command.clone()).try_get_matches()
        }
        parsed => parsed,
    };
    let matches = matches.unwrap_or_else(|error| mistakes::explained(error, &command).exit());
    let options = Options::from_arg_matches(&matches);
    let mut options = options.unwrap_or_else(|error| error.format(&mut command).exit());
    options.selection.read_job_refs(&matches);
    options
}

/// Takes a command's queue as `--queue` instead of an argument, because clap cannot accept one value in both forms.
fn with_queue_flag(command: Command) -> Command {
    let is_queue =
        |arg: &Arg| arg.is_positional() && ["queue", "queues"].contains(&arg.get_id().as_str());
    command
        .mut_args(|arg| if is_queue(&arg) { arg.long("queue") } else { arg })
        .mut_subcommands(with_queue_flag)
}

fn topics(root: &Command) -> String {
    let visible = || root.get_subcommands().filter(|command| !command.is_hide_set());
    let width = visible().map(|command| command.get_name().len()).max().unwrap_or(0);
    let named = |names: &str| -> Vec<&Command> {
        names.split(' ').filter_map(|name| root.find_subcommand(name)).collect()
    };
    let has_topic = |command: &Command| {
        TOPICS.iter().any(|(_, names)| names.split(' ').any(|name| name == command.get_name()))
    };
    let other = ("Other", visible().filter(|command| !has_topic(command)).collect());
    let topics = TOPICS.iter().map(|(topic, names)| (*topic, named(names))).chain([other]);
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut text = String::new();
    for (topic, commands) in topics.filter(|(_, commands)| !commands.is_empty()) {
        text += &format!("\n{header}{topic}:{header:#}\n");
        for command in commands {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let about = wrapped(&about, COLUMNS - width - 4).join(&format!("\n{:width$}    ", ""));
            text += &format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name());
        }
    }
    text + &format!(
        "\nRun `awa help COMMAND` for the options of a command.\nAny QUEUE argument can also be --queue QUEUE.\n\n{header}Global options:{header:#}"
    )
}
