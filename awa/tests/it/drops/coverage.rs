//! Checks that every public async call of the library has a case.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::calls;
use super::transactions::{IN_HANDLER, IN_TRANSACTION};

const INTERRUPTED: &str =
    "only calls Client::run; workflows::steps interrupts handlers that use it";

const READS: &str = "only reads, through Client::run";

/// Calls without a case, and the reason.
const EXEMPT: &[(&str, &str)] = &[
    ("Attempt::aborting", "only waits for a signal in the process"),
    ("Attempt::cancel_requested", "only waits for a signal in the process"),
    ("Attempt::cancelled", "only waits for a signal in the process"),
    ("Attempt::shutting_down", "only waits for a signal in the process"),
    ("Attempt::stop_requested", "only waits for a signal in the process"),
    ("Attempt::stopping", "only waits for a signal in the process"),
    ("PruningHold::lost", "only waits for a signal in the process"),
    ("AttemptTransaction::enqueue_keyed", "forwards to Enqueue::tx"),
    ("Attempt::add_members", INTERRUPTED),
    ("Attempt::batch", INTERRUPTED),
    ("Attempt::cleanup_step", INTERRUPTED),
    ("Attempt::signal_at", INTERRUPTED),
    ("Attempt::mailbox", INTERRUPTED),
    ("Attempt::mailbox_at", INTERRUPTED),
    ("Mailbox::close", INTERRUPTED),
    ("Mailbox::next", INTERRUPTED),
    ("SendMessage::tx", "sends one statement, as OnJobs::tx does"),
    ("Attempt::spawn", INTERRUPTED),
    ("Attempt::spawn_batch", INTERRUPTED),
    ("Attempt::spawn_job", INTERRUPTED),
    ("Attempt::spawn_all", INTERRUPTED),
    ("Attempt::map", INTERRUPTED),
    ("Attempt::race_either", INTERRUPTED),
    ("Attempt::take_rate", "only calls Client::run, and sleeps"),
    ("Attempt::try_step", INTERRUPTED),
    ("Child::result", INTERRUPTED),
    ("Child::try_result", INTERRUPTED),
    ("Children::outcomes", INTERRUPTED),
    ("Children::results", INTERRUPTED),
    ("Children::try_results", INTERRUPTED),
    ("Client::abandoned", READS),
    ("Client::confirm", "returns one of the actions of Jobs"),
    ("Client::job_failed_by", READS),
    ("Client::require_accepted", "reads, or else does what Client::accept_copy does"),
    ("Jobs::delayed", READS),
    ("Attempt::parents", INTERRUPTED),
    ("Attempt::race", INTERRUPTED),
    ("Attempt::signal", INTERRUPTED),
    ("Attempt::sleep", INTERRUPTED),
    ("Attempt::step", INTERRUPTED),
    ("Attempt::wait_for", INTERRUPTED),
    ("Signal::wait", INTERRUPTED),
    ("Signal::wait_in_place", INTERRUPTED),
    ("Attempt::begin_step", "begins as Attempt::begin does"),
    ("StepTransaction::commit", "ends as AttemptTransaction::commit does"),
    ("SendSignal::tx", "sends one statement, as OnJobs::tx does"),
    ("Next::run", "runs the service's own handler"),
    ("testing::client", "works in memory and never suspends"),
    ("testing::attempt", "works in memory and never suspends"),
    ("Memory::transaction", "works in memory, and begins nothing before it returns"),
    ("process::gated", "runs a simulation's own task"),
    ("Client::with_driver", "is Client::connect after the driver is made"),
    ("Client::with_driver_options", "is Client::connect after the driver is made"),
    ("Database::new", "test setup, which is not cancellation safe"),
    ("Database::with", "test setup, which is not cancellation safe"),
    ("Database::client", "forwards to Client::connect"),
];

/// Collects the name and text of each source file.
fn sources(directory: &Path, found: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if path.is_dir() {
            sources(&path, found);
        } else {
            found.push((name, fs::read_to_string(&path).unwrap()));
        }
    }
}

fn identifier(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap()
}

/// The type of an inherent `impl` line.
fn implemented(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl")?;
    Some(identifier(
        rest.split_once("> ").filter(|_| rest.starts_with('<')).map_or(rest.trim(), |s| s.1),
    ))
}

/// Public functions that are async or return something awaitable, as `Type::name` or `file::name`.
fn public_async_calls() -> BTreeSet<String> {
    let mut files = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut files);
    let awaitable = files.iter().flat_map(|(_, text)| text.split("Future for ").skip(1));
    let awaitable: BTreeSet<_> = awaitable.map(identifier).collect();
    let mut calls = BTreeSet::new();
    for (file, text) in &files {
        let (mut owner, mut rest) = (file.as_str(), text.as_str());
        while let Some((line, after)) = rest.split_once('\n') {
            owner = implemented(line).unwrap_or(if line == "}" { file } else { owner });
            let item = line.trim_start();
            if let Some(name) = item.strip_prefix("pub async fn ") {
                calls.insert(format!("{owner}::{}", identifier(name)));
            } else if let Some(name) = item.strip_prefix("pub fn ") {
                let signature = rest.split('{').next().unwrap().split(" where").next().unwrap();
                let returned = signature.rsplit_once("-> ").map_or("", |(_, returned)| returned);
                let returned = returned.trim_start_matches("crate::");
                if returned.contains("Future<") || awaitable.contains(identifier(returned)) {
                    calls.insert(format!("{owner}::{}", identifier(name)));
                }
            }
            rest = after;
        }
    }
    calls
}

#[test]
fn every_public_async_call_has_a_case() {
    let pooled = calls::ALL.iter().copied().flatten().flat_map(|case| case.names.split(' '));
    let embedded = IN_TRANSACTION.iter().chain(IN_HANDLER);
    let embedded = embedded.filter_map(|(name, _)| name.split(' ').next());
    let exempt = EXEMPT.iter().map(|(name, _)| *name);
    let covered: BTreeSet<_> = pooled.chain(embedded).chain(exempt).map(str::to_owned).collect();
    let calls = public_async_calls();
    let missing: Vec<_> = calls.difference(&covered).collect();
    assert!(
        missing.is_empty(),
        "add cases to drops/calls.rs or drops/transactions.rs: {missing:?}"
    );
    let unknown: Vec<_> = covered.difference(&calls).collect();
    assert!(unknown.is_empty(), "these are not public async calls: {unknown:?}");
}
