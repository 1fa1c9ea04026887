//! Reads the state of an installation, and refuses one that this program must not change.

use awa_core::{SchemaName, UserError};
use awa_migrations as migrations;

use crate::checkout::{Checkout, number, unexpected};
use crate::error::{Damage, Error, Mismatch};
use crate::interface::TextRow;

/// The table that lists the migrations. Awa's functions without it mean that it was dropped.
const LIST: &str = "schema_migrations";

/// The state of an installation, by the catalog and its list of migrations.
pub(crate) struct Found {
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
    pub(crate) async fn observe(connection: &mut Checkout<'_>) -> Result<Self, Error> {
        let schema = connection.sql().schema().clone();
        let (name, doing) = (schema.as_str(), format!("observe schema {:?}", schema.as_str()));
        let rows = connection.query(&doing, &migrations::installed(name)).await?;
        let row = rows.first().ok_or_else(|| unexpected(&doing, "nothing"))?;
        let (version_num, encoding) = (number(row, 0)?, row.get(3).unwrap_or_default().to_owned());
        if version_num < migrations::SERVER_VERSION_MIN {
            let min = migrations::SERVER_VERSION_MIN;
            return Err(Error::installation(Mismatch::ServerTooOld { version_num, min }));
        }
        if encoding != "UTF8" {
            return Err(Error::installation(Mismatch::Encoding { found: encoding }));
        }
        let mut found = Self {
            schema_exists: row.is_true(1),
            is_installed: row.is_true(2),
            is_own: row.is_true(5),
            functions_owner: row.get(7).filter(|_| !row.is_true(6)).map(str::to_owned),
            version: 0,
            functions: row.get(4).and_then(|source| migrations::installed_functions(source, name)),
            has_open_slot: false,
        };
        if found.is_installed {
            found
                .read_applied(name, &connection.query(&doing, &migrations::applied(name)).await?)?;
        }
        Ok(found)
    }

    fn read_applied(&mut self, name: &str, rows: &[TextRow]) -> Result<(), Error> {
        // The oldest program that is admitted by the versions unknown to this build.
        let mut oldest = 0;
        for row in rows {
            (self.version, self.has_open_slot) = (number(row, 0)?, row.is_true(3));
            match migrations::MIGRATIONS.iter().find(|m| m.version == self.version) {
                Some(known) if Some(&*known.checksum()) == row.get(1) => {}
                Some(_) => {
                    let (schema, version) = (name.to_owned(), self.version);
                    return Err(Error::installation(Mismatch::Checksum { schema, version }));
                }
                None if row.get(2).is_some() => oldest = oldest.max(number(row, 2)?),
                None => oldest = oldest.max(self.version),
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
    pub(crate) fn check(&self, schema: &SchemaName) -> Result<(), Error> {
        let schema = schema.as_str().to_owned();
        if !self.is_installed && self.functions.is_some() {
            let names = vec![LIST.to_owned()];
            return Err(Error::installation(Mismatch::MissingRelations { schema, names }));
        }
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

/// Returns the tables and sequences that have been dropped. Connecting checks only the list of migrations, so that a service can still start with what is left.
pub(crate) async fn find_missing(connection: &mut Checkout<'_>) -> Result<Vec<String>, Error> {
    let schema = connection.sql().schema().as_str().to_owned();
    let doing = format!("observe schema {schema:?}");
    let rows = connection.query(&doing, &migrations::installed(&schema)).await?;
    let row = rows.first().ok_or_else(|| unexpected(&doing, "nothing"))?;
    let has_list = row.is_true(2);
    let has_functions =
        row.get(4).is_some_and(|source| migrations::installed_functions(source, &schema).is_some());
    if !has_list {
        return Ok(Vec::from_iter(has_functions.then(|| LIST.to_owned())));
    }
    let rows = connection.query(&doing, &migrations::missing_relations(&schema)).await?;
    Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect())
}
