//! `awa migrate --sql`.

use std::process::ExitCode;

use awa::{MigrationScript, SchemaName};
use serde_json::json;

use super::{Done, Place};
use crate::output::Failed;

pub(super) fn print(place: &Place, from: Option<u32>, no_transaction: bool) -> Done {
    let schema = SchemaName::new(&place.schema)?;
    let script = match from {
        Some(from) => MigrationScript::upgrade(&schema, from).map_err(Failed::input)?,
        None => MigrationScript::install(&schema),
    };
    let script = if no_transaction { script.without_transaction() } else { script }.to_string();
    place.say(&script, &json!({ "sql": script }))?;
    Ok(ExitCode::SUCCESS)
}
