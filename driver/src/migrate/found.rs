//! Reads the state of an installation, and refuses one that this program must not change.

use awa_core::{SchemaName, UserError};
use awa_migrations as migrations;
use tokio_postgres::GenericClient;

use crate::error::{Damage, Error, Mismatch};

/// The state of an installation, by the catalog and its list of migrations.
pub(super) struct Found {
    pub(super) schema_exists: bool,
    /// Whether there is an installation, of any version and even if damaged.
    pub(super) is_installed: bool,
    /// Whether this role owns the installation: other roles can't change it.
    pub(super) is_own: bool,
    /// The owner of the functions, if this role cannot replace them. A superuser's migration may have created them.
    pub(super) functions_owner: Option<String>,
    /// The newest migration that was applied; 0 if the list is empty.
    pub(super) version: u32,
    /// The version of the functions, and whether they were made for a schema of this name.
    functions: Option<(u32, bool)>,
    has_open_slot: bool,
}

impl Found {
    /// Reads the state without locks, and writes nothing.
    ///
    /// # Errors
    /// [`Error::as_mismatch`]: the server is too old, the schema was altered, or is newer and does not admit this build.
    pub(super) async fn observe<C: GenericClient>(
        client: &C,
        schema: &SchemaName,
    ) -> Result<Self, Error> {
        let name = schema.as_str();
        let doing = |e| Error::postgres(format!("observe schema {name:?}"), e);
        let row = client.query_typed_one(&migrations::installed(name), &[]).await.map_err(doing)?;
        let (version_num, encoding): (i32, String) = (row.get(0), row.get(3));
        if version_num < migrations::SERVER_VERSION_MIN {
            let min = migrations::SERVER_VERSION_MIN;
            return Err(Error::installation(Mismatch::ServerTooOld { version_num, min }));
        }
        if encoding != "UTF8" {
            return Err(Error::installation(Mismatch::Encoding { found: encoding }));
        }
        let source: Option<&str> = row.get(4);
        let mut found = Self {
            schema_exists: row.get(1),
            is_installed: row.get(2),
            is_own: row.get(5),
            functions_owner: if row.get(6) { None } else { row.get(7) },
            version: 0,
            functions: source.and_then(|source| migrations::installed_functions(source, name)),
            has_open_slot: false,
        };
        if found.is_installed {
            found.read_applied(client, schema).await?;
        }
        Ok(found)
    }

    async fn read_applied<C: GenericClient>(
        &mut self,
        client: &C,
        schema: &SchemaName,
    ) -> Result<(), Error> {
        let name = schema.as_str();
        let doing = |e| Error::postgres(format!("observe schema {name:?}"), e);
        let rows = client.query_typed(&migrations::applied(name), &[]).await.map_err(doing)?;
        // The oldest program that is admitted by the versions unknown to this build.
        let mut oldest = 0;
        for row in rows {
            let (version, sum, admits): (i32, String, Option<i32>) =
                (row.get(0), row.get(1), row.get(2));
            (self.version, self.has_open_slot) = (version.cast_unsigned(), row.get(3));
            match migrations::MIGRATIONS.iter().find(|m| m.version == self.version) {
                Some(known) if known.checksum() == sum => {}
                Some(_) => {
                    let (schema, version) = (name.to_owned(), self.version);
                    return Err(Error::installation(Mismatch::Checksum { schema, version }));
                }
                None => oldest = oldest.max(admits.unwrap_or(version).cast_unsigned()),
            }
        }
        if oldest > migrations::LATEST {
            return Err(Error::installation(Mismatch::SchemaNewer {
                schema: name.to_owned(),
                found: self.version,
                known: migrations::LATEST,
            }));
        }
        Ok(())
    }

    /// Whether a newer program has migrated the schema, one that admits this build.
    pub(super) fn is_newer(&self) -> bool {
        self.version > migrations::LATEST
    }

    /// Whether a newer program has installed functions and views. If the list of migrations is
    /// empty, this is the only sign of a newer program.
    pub(super) fn has_newer_functions(&self) -> bool {
        self.functions.is_some_and(|(version, _)| version > migrations::FUNCTIONS)
    }

    /// Whether this build's functions and views must replace the installed ones: newer ones are kept.
    pub(super) fn lacks_functions(&self) -> bool {
        self.functions.is_none_or(|(version, is_made_for)| {
            version < migrations::FUNCTIONS || (version == migrations::FUNCTIONS && !is_made_for)
        })
    }

    /// Refuses an installation that a program can't work with as it is.
    pub(super) fn check(&self, schema: &SchemaName) -> Result<(), Error> {
        let schema = schema.as_str().to_owned();
        if !self.is_installed {
            return Err(UserError::UnknownSchema { schema }.into());
        }
        if (1..migrations::LATEST).contains(&self.version) {
            let (found, needed) = (self.version, migrations::LATEST);
            return Err(Error::installation(Mismatch::SchemaOlder { schema, found, needed }));
        }
        match self.damage() {
            Some(damage) => Err(Error::installation(Mismatch::Damaged { schema, damage })),
            None => Ok(()),
        }
    }

    /// Finds damage that shows without reading jobs.
    fn damage(&self) -> Option<Damage> {
        if self.version == 0 {
            Some(Damage::NoMigrations)
        } else if !self.functions.is_some_and(|(_, is_made_for)| is_made_for) {
            Some(Damage::Functions)
        } else if !self.has_open_slot {
            Some(Damage::NoOpenSlot)
        } else {
            None
        }
    }
}
