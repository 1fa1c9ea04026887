//! Runs a command while pruning is held.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use awa::{Client, Installations, Mismatch, PruningHold};
use clap::Args;
use rustix::process::{Pid, kill_process};
use tokio::process::Command;

use super::{Done, Invocation};
use crate::init;
use crate::output::Failed;

/// The longest wait for a standby to replay earlier prunes.
const STANDBY_WITHIN: Duration = Duration::from_secs(300);

#[derive(Debug, Args)]
pub(crate) struct HoldPruning {
    /// Connection string of the standby that the command reads. The command starts once that
    /// standby has replayed earlier prunes, which may take up to 5 minutes.
    #[arg(long, value_name = "URL")]
    standby: Option<String>,
    /// End the hold after this long, even if the command is still running.
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400)]
    #[arg(value_parser = crate::options::times::seconds_in(1..))]
    limit_s: u64,
    /// The command and its arguments. No shell is involved.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// Writes nothing to standard output, which may be the dump.
pub(super) async fn hold(invocation: &Invocation, options: &HoldPruning) -> Done {
    let hold = client(invocation).await?.hold_pruning(Duration::from_secs(options.limit_s)).await?;
    if let Some(standby) = &options.standby {
        hold.wait_for_standby(standby.as_str(), STANDBY_WITHIN).await?;
    }
    let ran = run(&options.command, &hold).await;
    let released = hold.release().await;
    let status = ran.map_err(|error| Failed::other("run the command", error))?;
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    let code = code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1);
    match released {
        Ok(()) => Ok(ExitCode::from(code)),
        Err(lost) => {
            Err(Failed::other("the command's dump may be incomplete", lost).with_code(code.max(1)))
        }
    }
}

/// Also accepts an older schema, which needs a backup before it is migrated.
async fn client(invocation: &Invocation) -> Result<Client, awa::Error> {
    let options = invocation.client_options();
    match Client::connect_with(invocation.url(), &invocation.schema, options).await {
        Err(error) if matches!(error.as_mismatch(), Some(Mismatch::SchemaOlder { .. })) => {
            let unchecked = Installations::new().with_options(
                "older",
                invocation.url(),
                &invocation.schema,
                options,
            )?;
            unchecked.clients().next().map(|(_, client)| client.clone()).ok_or(error)
        }
        connected => connected,
    }
}

/// Runs the command to its end, and forwards signals to it. It continues if the hold is lost,
/// because a doubtful backup is better than none.
async fn run(words: &[OsString], hold: &PruningHold) -> io::Result<ExitStatus> {
    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut signals = init::listen()?;
    let named = |error| io::Error::other(format!("{}: {error}", program.display()));
    let mut child = Command::new(program).args(arguments).spawn().map_err(named)?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let mut is_held = true;
    loop {
        tokio::select! {
            status = child.wait() => return status,
            signal = init::next(&mut signals) => {
                if let Some(Err(error)) = pid.map(|pid| kill_process(pid, signal)) {
                    tracing::warn!(%error, "could not forward a signal to the command");
                }
            }
            lost = hold.lost(), if is_held => {
                is_held = false;
                tracing::error!("{lost}; the command continues unprotected");
            }
        }
    }
}
