//! `awa version`: identifies this program's release.

use std::process::ExitCode;

use awa::engine::limits::SCHEMA_VERSION;
use serde_json::json;

use super::{Done, Invocation};

pub(super) fn print(invocation: &Invocation) -> Done {
    let version = env!("CARGO_PKG_VERSION");
    invocation.say(
        &format!("awa {version}, schema v{SCHEMA_VERSION:03}"),
        &json!({ "version": version, "schema_version": SCHEMA_VERSION }),
    )?;
    Ok(ExitCode::SUCCESS)
}
