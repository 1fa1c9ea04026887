//! `awa completions`: prints a completion script for a shell.

use std::process::ExitCode;

use clap::CommandFactory as _;
use clap_complete::Shell;
use serde_json::json;

use super::{Done, Invocation};
use crate::options::Options;

pub(super) fn print(invocation: &Invocation, shell: Shell) -> Done {
    // The generator panics if it cannot write, as to a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Options::command(), "awa", &mut script);
    let script = String::from_utf8_lossy(&script);
    invocation.say(&script, &json!({ "script": script }))?;
    Ok(ExitCode::SUCCESS)
}
