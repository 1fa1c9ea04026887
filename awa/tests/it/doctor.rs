//! The doctor: each test causes a fault on a real server, reads the sentence and, where the command is SQL, runs it.
//! `cli/tests/it/doctor.rs` runs the suggested command of every problem.

mod failing;
mod jobs;
mod late;
mod limits;
mod ring;
mod server;

use std::time::Duration;

use awa::{Client, DiagnoseOptions, Finding, Problem, Severity};

use crate::common::faults::soon;
use crate::common::{self, Bench};

/// Reports jobs that wait and transactions that are open, however short.
fn strict() -> DiagnoseOptions {
    let (waiting, open_transaction) = (Duration::ZERO, Duration::ZERO);
    DiagnoseOptions { waiting, open_transaction, ..DiagnoseOptions::default() }
}

/// The findings of a kind, each of which must be a sentence.
async fn findings(client: &Client, problem: Problem) -> Vec<Finding> {
    let found = client.diagnose_with(strict()).await.unwrap();
    for finding in &found {
        let (text, mend) = (finding.to_string(), finding.mend.clone().unwrap_or_default());
        assert!(text.ends_with('.') && !text.contains(char::is_control), "{text:?}");
        assert!(!mend.contains(char::is_control), "{mend:?}");
    }
    found.into_iter().filter(|finding| finding.problem == problem).collect()
}

/// The only finding of a kind, as soon as there is one.
async fn finding(client: &Client, problem: Problem) -> Finding {
    let found = async {
        loop {
            let mut found = findings(client, problem).await;
            assert!(found.len() <= 1, "{found:#?}");
            if let Some(found) = found.pop() {
                return found;
            }
            common::pause().await;
        }
    };
    soon(problem.as_str(), found).await
}

/// Runs the SQL that a finding names, and waits until there is no such finding.
async fn mend(bench: &Bench, finding: &Finding) {
    let command = finding.mend.as_deref().unwrap();
    // One by one, because some must not run in a transaction. A DO block is one statement.
    for statement in command.split_inclusive(|c| c == ';' && !command.contains("do $")) {
        bench.sql.batch_execute(statement).await.unwrap_or_else(|e| panic!("{statement}: {e}"));
    }
    let gone = async {
        while findings(&bench.client, finding.problem)
            .await
            .iter()
            .any(|f| f.subject == finding.subject)
        {}
    };
    soon(command, gone).await;
}

/// Checks the start and the end of a finding's sentence: the time is between them.
#[track_caller]
fn reads(finding: &Finding, severity: Severity, start: &str, end: &str) {
    let text = finding.to_string();
    assert!(text.starts_with(start) && text.ends_with(end), "{text}");
    assert_eq!(finding.severity, severity, "{text}");
}

/// The words `awa --schema=.. ` with which a finding's command begins.
fn awa_on(bench: &Bench) -> String {
    format!("awa --schema={} ", bench.schema)
}
