//! Migration scripts for a service's own migration tool.

use std::fmt;

use awa_core::SchemaName;

use crate::{LATEST, MIGRATIONS, checked_script, patience};

/// The SQL that installs or upgrades Awa, for a migration tool to run. Use [`ToString`] to get it.
///
/// The script fails without changing anything unless the schema is at the expected version. It
/// retries its table locks for one minute, and leaves the session's settings as they were.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MigrationScript {
    schema: SchemaName,
    from: Option<u32>,
    has_transaction: bool,
}

impl MigrationScript {
    /// Installs Awa in a schema that has no installation, and creates the schema if necessary.
    #[must_use]
    pub fn install(schema: &SchemaName) -> Self {
        Self { schema: schema.clone(), from: None, has_transaction: true }
    }

    /// Upgrades an installation from schema version `from`, such as 44, and updates its functions.
    ///
    /// # Errors
    /// Fails if this build knows no such version.
    pub fn upgrade(schema: &SchemaName, from: u32) -> Result<Self, UnknownVersion> {
        if !MIGRATIONS.iter().any(|migration| migration.version == from) {
            return Err(UnknownVersion(from));
        }
        Ok(Self { from: Some(from), ..Self::install(schema) })
    }

    /// Omits `BEGIN` and `COMMIT`, for a tool that runs each migration in a transaction. Awa's
    /// tables stay locked until that transaction ends.
    #[must_use]
    pub fn without_transaction(self) -> Self {
        Self { has_transaction: false, ..self }
    }
}

impl fmt::Display for MigrationScript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let script = checked_script(self.schema.as_str(), self.from);
        if self.has_transaction {
            // These settings last until the commit, so that a stalled client loses its locks.
            let settings = patience().trim_end();
            write!(f, "begin isolation level read committed;\n{settings};\n\n{script}\ncommit;\n")
        } else {
            f.write_str(&script)
        }
    }
}

/// The error of [`MigrationScript::upgrade`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownVersion(u32);

impl fmt::Display for UnknownVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "this build knows no schema version {}; its newest is {LATEST}. An installation's version is the highest in its table schema_migrations",
            self.0
        )
    }
}

impl std::error::Error for UnknownVersion {}
