//! Looks for what is wrong.

use std::process::ExitCode;
use std::time::Duration;

use awa::{DiagnoseOptions, Finding, SchemaName, Severity};
use clap::Args;
use serde_json::{Value, json};

use super::{Done, Invocation};
use crate::draw::shown_lines;
use crate::options::Retention;
use crate::output::instant;
use crate::suggest;

const EXIT_CODES: &str = "\
Exit codes:
  0  no problems, or only notes
  1  at least one warning
  2  an urgent problem (jobs are not running, or soon won't), or the checks could not run";

/// The code where the server could not be asked: all may be wrong then.
const NOT_ASKED: u8 = Severity::Urgent as u8;

#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES)]
pub(crate) struct Doctor {
    /// Report queues whose oldest available job has waited longer than this, or a tenth of it without workers.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = crate::options::times::seconds)]
    waiting_s: u64,
    /// Report transactions that have been open longer than this.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = crate::options::times::seconds)]
    open_s: u64,
    /// The retention to assume if none is stored.
    #[command(flatten)]
    retention: Retention,
}

/// Prints the findings, most urgent first. The exit code is the severity of the first one.
pub(super) async fn doctor(invocation: &Invocation, options: &Doctor) -> Done {
    let schema = SchemaName::new(&invocation.schema)?;
    let connections = invocation.client_options();
    let limits = DiagnoseOptions {
        waiting: Duration::from_secs(options.waiting_s),
        open_transaction: Duration::from_secs(options.open_s),
        failed_retention: options.retention.failed(),
        dead_letter_retention: options.retention.dead_letter(),
    };
    let found = match invocation.installations()?.clients().next() {
        Some((_, client)) => client.diagnose_with(limits).await,
        None => awa::diagnose(invocation.url(), schema.as_str(), connections, limits).await,
    };
    let found = found.map_err(|error| crate::output::Failed::from(error).with_code(NOT_ASKED))?;
    let text: Vec<_> = found.iter().map(told).collect();
    let text = if text.is_empty() { "No problems found.".to_owned() } else { text.join("\n") };
    invocation.say(&text, &found.iter().map(fields).collect::<Vec<_>>())?;
    let worst = found.iter().map(|found| found.severity).max();
    Ok(ExitCode::from(worst.map_or(0, |severity| severity as u8)))
}

fn told(found: &Finding) -> String {
    let severity = found.severity.as_str();
    let mend =
        found.mend.as_ref().map(|command| format!("\n{:9}{}", "", suggest::command(command)));
    let found = suggest::in_text(&found.to_string());
    // Names may hold characters that turn the direction of text.
    shown_lines(&format!("{severity:<9}{found}{}", mend.unwrap_or_default()))
}

fn fields(found: &Finding) -> Value {
    json!({
        "problem": found.problem.as_str(),
        "severity": found.severity.as_str(),
        "subject": found.subject,
        "since": found.since.map(instant),
        "sentence": suggest::in_text(&found.to_string()),
        "mend": found.mend.as_deref().map(suggest::command),
    })
}
