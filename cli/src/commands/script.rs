//! `awa migrate --sql`.

use std::process::ExitCode;

use awa::{MigrationScript, SchemaName};
use clap::Args;
use serde_json::json;

use super::{Done, Invocation};
use crate::output::Failed;

#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// Print the SQL instead of running it. Without --from, it installs Awa.
    #[arg(long)]
    pub(super) sql: bool,
    /// Print the upgrade from this schema version, such as 63. It fails on any other version.
    #[arg(long, value_name = "VERSION", requires = "sql")]
    from: Option<u32>,
    /// Omit BEGIN and COMMIT, for a migration tool that has its own transaction.
    #[arg(long, requires = "sql")]
    no_transaction: bool,
}

pub(super) fn print(invocation: &Invocation, options: &Migrate) -> Done {
    let Migrate { from, no_transaction, .. } = *options;
    let schema = SchemaName::new(&invocation.schema)?;
    let script = match from {
        Some(from) => MigrationScript::upgrade(&schema, from).map_err(Failed::input)?,
        None => MigrationScript::install(&schema),
    };
    let script = if no_transaction { script.without_transaction() } else { script }.to_string();
    invocation.say(&script, &json!({ "sql": script }))?;
    Ok(ExitCode::SUCCESS)
}
