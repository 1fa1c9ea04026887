//! Adds the fix to a usage error. clap guesses only by spelling, so it would answer `--id` with `--behind-pooler`.

use awa::JobState;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

use super::select::ADD_ALL;
use super::times;
use super::verbs::Verb;
use crate::draw::shown_lines;
use crate::suggest;

pub(super) fn explained(mut error: Error, root: &Command) -> Error {
    if !error.use_stderr() {
        return error;
    }
    let matches = root.clone().ignore_errors(true).try_get_matches().unwrap_or_default();
    let name = matches.subcommand_name().unwrap_or_default();
    let verb = Verb::named(name);
    let selects_jobs = verb.is_some() || ["list", "find"].contains(&name);
    // This usage would repeat the flags that `python -m awa work` adds, which its users must not pass.
    if name == "work" && (has_flag("--exec") || error.kind() == ErrorKind::UnknownArgument) {
        error.remove(ContextKind::Usage);
    }
    let [arg, value, command] =
        [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand]
            .map(|kind| error.get(kind).map(ToString::to_string).unwrap_or_default());
    let tip = match (error.kind(), verb) {
        (ErrorKind::InvalidSubcommand, _) if name.is_empty() => command_tip(&command),
        (ErrorKind::MissingRequiredArgument, Some(verb)) => missing_tip(&mut error, verb),
        (ErrorKind::UnknownArgument, _) if selects_jobs => flag_tip(&arg, verb),
        (ErrorKind::ValueValidation, _) if selects_jobs && arg.starts_with("--state") => {
            state_tip(&value, verb)
        }
        (ErrorKind::ValueValidation, Some(verb)) if !arg.starts_with('-') => word_tip(&value, verb),
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedSubcommand);
        let tips = ContextValue::StyledStrs(vec![shown_lines(&tip).into()]);
        error.insert(ContextKind::Suggested, tips);
    }
    error
}

fn has_flag(flag: &str) -> bool {
    std::env::args_os().any(|word| word.to_string_lossy().split('=').next() == Some(flag))
}

fn introduced(verb: Verb) -> String {
    format!("`awa {}` {}", verb.name(), verb.purpose())
}

fn command_tip(typed: &str) -> Option<String> {
    let either = |verbs: [Verb; 2]| verbs.map(introduced).join("; ");
    Some(match typed {
        "delete" | "remove" | "rm" | "purge" | "clear" => either([Verb::Cancel, Verb::Discard]),
        "requeue" | "replay" | "resend" | "redo" | "restart" => either([Verb::Retry, Verb::Rerun]),
        "kill" | "abort" => introduced(Verb::Cancel),
        "run-now" | "promote" | "snooze" | "delay" => {
            introduced(Verb::Reschedule) + ", or later with --at"
        }
        "jobs" | "ls" | "search" => "`awa list` lists the jobs that match".to_owned(),
        "job" | "get" | "inspect" | "logs" => "`awa show ID` shows a job with its logs".to_owned(),
        "status" | "stats" => "`awa queues` shows counts; `awa doctor` finds problems".to_owned(),
        _ => return None,
    })
}

/// Also shortens clap's list of every flag that selects jobs.
fn missing_tip(error: &mut Error, verb: Verb) -> Option<String> {
    let ContextValue::Strings(mut missing) = error.get(ContextKind::InvalidArg)?.clone() else {
        return None;
    };
    let Some(selection) = missing.iter_mut().find(|arg| arg.contains("|--all")) else {
        let (flag, tip) = match verb {
            Verb::Move => {
                ("--queue", "--queue selects jobs by their current queue; --to names the new queue")
            }
            _ => ("--args", "--args requires exactly one job id"),
        };
        return has_flag(flag).then(|| tip.to_owned());
    };
    *selection = "job ids, terms, a condition such as --queue <QUEUE>, or --all".into();
    error.insert(ContextKind::InvalidArg, ContextValue::Strings(missing));
    Some(if has_flag("--key") {
        "a key is unique within its kind: add --kind".to_owned()
    } else if has_flag("--group") {
        "a group belongs to a queue: add --queue".to_owned()
    } else if ["--args", "--from-step", "--fresh"].into_iter().any(has_flag) {
        "add the id of one job".to_owned()
    } else if ["--state", "--since", "--until"].into_iter().any(has_flag) {
        ADD_ALL.to_owned()
    } else {
        format!("`awa {} -h` has examples", verb.name())
    })
}

fn flag_tip(flag: &str, verb: Option<Verb>) -> Option<String> {
    let tip = match (flag.trim_start_matches('-'), verb) {
        ("id" | "ids" | "job" | "jobs" | "job-id", _) => "write job ids without a flag",
        ("task" | "type" | "name" | "k", _) => "--kind selects jobs by their task's name",
        ("n" | "preview" | "plan", Some(_)) => "--dry-run shows what would happen",
        ("f" | "force", Some(Verb::Rerun)) => "--yes reruns the jobs without asking",
        ("y" | "yes" | "f" | "force", Some(_)) => "omit it: this command asks only with --confirm",
        ("in" | "to" | "after" | "before" | "delay" | "run-at", Some(Verb::Reschedule)) => {
            "--at takes the new time, or a delay such as 10m"
        }
        ("now", Some(Verb::Reschedule)) => "omit it: without --at, the jobs run now",
        ("from", Some(Verb::Move)) => "--queue selects jobs by their current queue",
        ("from" | "after" | "last" | "newer-than", _) => {
            "--since takes a time, or an age such as 2h"
        }
        ("before" | "older-than", _) => "--until takes a time, or an age such as 2h",
        (word, _) => return JobState::from_word(word).and_then(|_| state_tip(word, verb)),
    };
    Some(tip.to_owned())
}

fn state_tip(typed: &str, verb: Option<Verb>) -> Option<String> {
    let states = suggest::states(typed)?;
    if let Some(verb) = verb
        && let Some(state) = states.iter().find(|state| !verb.states().contains(state))
    {
        return Some(introduced(verb.instead(*state).unwrap_or(verb)));
    }
    Some(match states[..] {
        [state] => format!("use --state {state}"),
        _ if verb == Some(Verb::Retry) && states.contains(&JobState::Retryable) => {
            let flags = Vec::from_iter(states.iter().map(|state| format!("--state {state}")));
            format!("run one command for each state: {}", flags.join(", and then "))
        }
        _ => format!("for several states, use the term {}", suggest::state_term(&states)),
    })
}

/// For an argument that is neither an id nor a term.
fn word_tip(typed: &str, verb: Verb) -> Option<String> {
    let has_only_ids = |separators: &str| {
        typed.contains(|c: char| c.is_ascii_digit())
            && typed.contains(|c| separators.contains(c))
            && typed.chars().all(|c| c.is_ascii_digit() || separators.contains(c))
    };
    let word = suggest::word(typed);
    Some(match verb {
        _ if ["all", "*"].contains(&typed) => "use --all".to_owned(),
        _ if JobState::from_word(&typed.to_lowercase()).is_some() => state_tip(typed, Some(verb))?,
        _ if has_only_ids(",# \n") => {
            let ids = typed.split(|c: char| !c.is_ascii_digit()).filter(|id| !id.is_empty());
            format!("write each id as a separate argument: {}", Vec::from_iter(ids).join(" "))
        }
        Verb::Reschedule if times::future(typed).is_ok() => format!("use --at {word}"),
        _ if times::since(typed).is_ok() => format!("use --since {word} or --until {word}"),
        _ if has_only_ids("-.") => "ranges are not supported: write each id".to_owned(),
        _ if !typed.starts_with(char::is_alphabetic) || typed.parse::<awa::Handle>().is_ok() => {
            return None;
        }
        Verb::Move if !has_flag("--to") => format!("to name the new queue, use --to {word}"),
        _ => format!("to select by name, use --queue {word}, --kind {word} or --tag {word}"),
    })
}
