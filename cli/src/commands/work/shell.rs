//! Builds the script that `sh -c` runs for `--exec`.

use std::process::{Command, Stdio};

use crate::options::Work;

/// A shell runs its traps only after its foreground command. So it outlasts a program that handles a signal to every process.
const OUTLAST_PROGRAM: &str = "trap 'exit 129' HUP; trap 'exit 130' INT; trap 'exit 143' TERM;";
/// Holds a job's command back until the watchdog knows its group. The worker then sends an empty line before the args.
const AWAIT_WATCHDOG: &str = "read -r _ || exit;";
/// The characters that join commands.
const OPERATORS: [char; 7] = [';', '&', '|', '(', ')', '`', '\n'];

pub(super) fn script(options: &Work) -> String {
    let command = &options.exec;
    if options.reuse {
        format!("{OUTLAST_PROGRAM} {command}")
    } else if is_one_program(command) {
        // Otherwise `dash` waits for the program, and the SIGTERM of a cancellation ends it without the program's exit code.
        format!("{AWAIT_WATCHDOG} exec {command}")
    } else {
        format!("{AWAIT_WATCHDOG} {command}")
    }
}

/// Whether `command` only starts a program. The shell knows which words are builtins or assignments instead.
fn is_one_program(command: &str) -> bool {
    let first_word = command.split_whitespace().next().filter(|_| !command.contains(OPERATORS));
    let Some(word) = first_word else { return false };
    let mut look_up = Command::new("sh");
    look_up.args(["-c", r#"command -v -- "$0""#, word]).stdin(Stdio::null());
    // If no shell starts, each attempt reports that.
    look_up.output().is_ok_and(|found| found.status.success() && found.stdout.contains(&b'/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lone_program_replaces_the_shell() {
        for program in ["cat", "/bin/sh 'a script' \"$AWA_KIND\" > /dev/null"] {
            assert!(is_one_program(program), "{program}");
        }
        for other in
            ["exit 198", "A=/bin/sh cat", "exec cat", "! cat", "cat; cat", "cat && cat", "./absent"]
        {
            assert!(!is_one_program(other), "{other}");
        }
    }
}
