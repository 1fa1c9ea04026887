//! The `awa` command. Exit codes: 0 done; 1 failed; 2 wrong usage; 3 the state of the job, slot or ring
//! does not allow it and nothing was changed; 4 no such job; 5 to 7 see commands/workflows.rs;
//! 65 the input is malformed, or names a queue
//! or schema that is not there, and nothing was written.

/// Replaces the standard macro, which writes a line in pieces. Another program on the same terminal, as in `awa list | cat`,
/// could write between them. It also keeps a worker from blocking on its log.
macro_rules! eprintln {
    ($($line:tt)+) => { $crate::log::write((format!($($line)+) + "\n").as_bytes()) };
}

mod commands;
mod demo;
mod draw;
mod excerpt;
mod init;
mod input;
mod log;
mod options;
mod output;
mod progress;
mod suggest;
mod wording;

use std::process::ExitCode;
use std::time::Duration;

/// The longest wait at exit for threads that are still busy, for example with a name lookup.
const THREADS_WITHIN: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    let options = options::help::parse();
    suggest::init(&options);
    if matches!(options.command, options::Command::Work(_)) {
        if init::inherits_orphans()
            && let Some(code) = init::run()
        {
            return code;
        }
        log::queue::start();
    }
    log::start(matches!(options.command, options::Command::Demo(_)));
    // Only `awa work --health` has an exporter.
    awa::enable_leader_metrics(false);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let done = match runtime {
        Ok(runtime) => {
            let done = runtime.block_on(commands::run(options));
            runtime.shutdown_timeout(THREADS_WITHIN);
            done
        }
        Err(error) => Err(output::Failed::other("start a runtime", error)),
    };
    log::queue::flush();
    match done {
        Ok(code) => code,
        Err(failed) => {
            eprintln!("awa: {failed}");
            log::queue::flush();
            failed.code()
        }
    }
}
