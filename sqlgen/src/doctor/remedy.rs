//! The statements that the doctor suggests. Each is safe to run late or twice: it only reads, or it
//! checks that the reported condition still holds.

use std::fmt::{self, Display};

use awa_core::{Instant, SchemaName};

use super::{Mend, identifier, literal};
use crate::names::dollar_quote;
use crate::template::{Template, Words, quoted, template};

/// A statement like a [`Mend`], of those that were added later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are what the statement names")]
#[non_exhaustive]
pub enum Remedy<'a> {
    /// Lists the tables of a publication.
    ListPublished { name: &'a str },
    /// Terminates a session if it is still in the transaction that began at `started`.
    EndTransaction { pid: i64, started: Instant },
    /// Shows a prepared transaction.
    ShowPrepared { gid: &'a str },
    /// Shows a replication slot.
    ShowReplicationSlot { name: &'a str },
    /// Shows a setting and its source.
    ShowSetting { name: &'a str },
    /// Resets a setting of a role or database, each given by OID and name, if it still has `value`.
    ResetIfUnchanged {
        role: Option<(u32, &'a str)>,
        database: Option<(u32, &'a str)>,
        name: &'a str,
        value: &'a str,
    },
    /// Sets a sequence to `target` if it is still below `needed`.
    AdvanceIfBehind { schema: &'a SchemaName, name: &'a str, needed: i64, target: i64 },
    /// Shows a session.
    ShowSession { pid: i64 },
    /// Shows the required and the connected standbys.
    ShowStandbys,
    /// Vacuums the jobs and the history of a slot of the job ring.
    VacuumSlot { schema: &'a SchemaName, slot: i32 },
    /// Counts the connections of each role, database and application.
    CountConnections,
}

impl Display for Remedy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let render = |text: Template, words: &Words<'_>| text.spell_alone(words);
        let named = |text: Template, name: &str| render(text, &[("name", &literal(name))]);
        let text = match *self {
            Self::ListPublished { name } => named(template!("mend/ListPublished"), name),
            Self::EndTransaction { pid, started } => {
                let micros = started.unix_us().rem_euclid(1_000_000);
                let started = format!("{}.{micros:06}", started.utc());
                render(template!("mend/EndTransaction"), &[("pid", &pid), ("started", &started)])
            }
            Self::ShowPrepared { gid } => {
                render(template!("mend/ShowPrepared"), &[("gid", &literal(gid))])
            }
            Self::ShowReplicationSlot { name } => {
                named(template!("mend/ShowReplicationSlot"), name)
            }
            Self::ShowSession { pid } => render(template!("mend/ShowSession"), &[("pid", &pid)]),
            Self::VacuumSlot { schema, slot } => {
                let words: &Words<'_> =
                    &[("schema", &identifier(schema.as_str())), ("slot", &slot)];
                render(template!("mend/VacuumSlot"), words)
            }
            Self::CountConnections => render(template!("mend/CountConnections"), &[]),
            Self::ShowStandbys => render(template!("mend/ShowStandbys"), &[]),
            Self::ShowSetting { name } => named(template!("mend/ShowSetting"), name),
            Self::ResetIfUnchanged { role, database, name, value } => {
                let ((role_oid, role), (database_oid, database)) = (role.unzip(), database.unzip());
                let words: &Words<'_> = &[
                    ("role", &role_oid.unwrap_or(0)),
                    ("database", &database_oid.unwrap_or(0)),
                    ("entry", &literal(&format!("{name}={value}"))),
                    ("reset", &Mend::ResetSetting { role, database, name }),
                ];
                let body = render(template!("mend/ResetIfUnchanged"), words);
                let quote = dollar_quote("awa", &body);
                let reset = format!("do {quote} {} {quote};", body.trim_end());
                // The session that runs the command may be read-only for the same reason.
                if name == "default_transaction_read_only" {
                    format!("begin read write; {reset} commit;")
                } else {
                    reset
                }
            }
            Self::AdvanceIfBehind { schema, name, needed, target } => {
                let sequence = literal(&format!("{}.{}", quoted(schema.as_str()), quoted(name)));
                let words: &Words<'_> = &[
                    ("schema", &identifier(schema.as_str())),
                    ("sequence", &sequence),
                    ("needed", &needed),
                    ("target", &target),
                ];
                render(template!("mend/AdvanceIfBehind"), words)
            }
        };
        f.write_str(text.trim_end())
    }
}
