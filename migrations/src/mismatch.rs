//! Reasons why an installation doesn't work with this program.

use std::fmt;

/// The most relations that a message names.
const NAMED_MAX: usize = 10;

/// Why an installation is incompatible with this program.
#[allow(missing_docs, reason = "a variant's own text says what its fields are")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mismatch {
    /// The PostgreSQL version is too old.
    ServerTooOld { version_num: i32, min: i32 },
    /// The database encoding cannot store arbitrary text, such as handler errors.
    Encoding { found: String },
    /// A newer version of Awa migrated the schema, and this version may not use it.
    SchemaNewer { schema: String, found: u32, known: u32 },
    /// The schema is too old for this version of Awa. Run the migrations first.
    SchemaOlder { schema: String, found: u32, needed: u32 },
    /// An applied migration differs from the one in this version of Awa.
    Checksum { schema: String, version: u32 },
    /// A required part of the installation is missing.
    Damaged { schema: String, damage: Damage },
    /// An upgrade must replace functions that belong to another role. Migrate once as that role.
    FunctionsOwner { schema: String, role: String },
    /// Tables or sequences have been dropped. A migration cannot recover their contents, so restore a backup.
    MissingRelations { schema: String, names: Vec<String> },
}

impl Mismatch {
    /// Whether the damage is [`Damage::NoOpenSlot`].
    #[must_use]
    pub fn has_no_open_slot(&self) -> bool {
        match self {
            Self::Damaged { damage, .. } => *damage == Damage::NoOpenSlot,
            Self::ServerTooOld { .. }
            | Self::Encoding { .. }
            | Self::SchemaNewer { .. }
            | Self::SchemaOlder { .. }
            | Self::FunctionsOwner { .. }
            | Self::MissingRelations { .. }
            | Self::Checksum { .. } => false,
        }
    }
}

/// Damage that `awa migrate` repairs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Damage {
    /// Jobs cannot be stored, because the job ring has no open slot or a queue's lanes have
    /// changed, for example after truncating every table.
    NoOpenSlot,
    /// The migration history is empty, for example after a schema-only restore.
    NoMigrations,
    /// Awa's functions are missing or refer to another schema, for example after a rename.
    Functions,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoOpenSlot => {
                "has no open slot to put jobs in, as after TRUNCATE of all its tables"
            }
            Self::NoMigrations => {
                "has an empty list of migrations, as after a restore without data"
            }
            Self::Functions => "has no functions, or its functions refer to another schema (for example after a rename)",
        })
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ServerTooOld { version_num, min } => write!(
                f,
                "PostgreSQL {} is too old: {} or newer is needed",
                version_num / 10_000,
                min / 10_000
            ),
            Self::Encoding { found } => write!(
                f,
                "the database's encoding is {found}: a database with encoding UTF8 is needed"
            ),
            Self::SchemaNewer { schema, found, known } => write!(
                f,
                "schema {schema:?} is at v{found:03} and this build knows only v{known:03}: update this program"
            ),
            Self::SchemaOlder { schema, found, needed } => write!(
                f,
                "schema {schema:?} is at v{found:03} and this build needs v{needed:03}: run `{}`",
                migrate_command(schema)
            ),
            Self::Checksum { schema, version } => write!(
                f,
                "schema {schema:?} was migrated with a v{version:03} whose checksum differs from this build's: use the build that migrated it"
            ),
            Self::FunctionsOwner { schema, role } => write!(
                f,
                "the functions in schema {schema:?} belong to role {role:?}, so this role cannot upgrade them: run `{}` once as {role:?} or a superuser. That transfers the functions to the schema's owner, who can run later upgrades",
                migrate_command(schema)
            ),
            Self::MissingRelations { schema, names } => {
                let named = names[..names.len().min(NAMED_MAX)].join(", ");
                let more = if names.len() > NAMED_MAX { ", ..." } else { "" };
                write!(
                    f,
                    "schema {schema:?} has lost tables or sequences ({named}{more}): restore it from a backup, because a migration cannot recover their contents"
                )
            }
            Self::Damaged { schema, damage } => {
                write!(
                    f,
                    "schema {schema:?} {damage}: run `{}` of your newest Awa, which repairs it",
                    migrate_command(schema)
                )
            }
        }
    }
}

/// The shell command that migrates `schema`. The SQL function `enqueue` prints the same one.
fn migrate_command(schema: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    if schema == "awa" {
        "awa migrate".to_owned()
    } else if schema.chars().all(is_plain) {
        format!("awa --schema {schema} migrate")
    } else {
        format!("awa --schema '{}' migrate", schema.replace('\'', r"'\''"))
    }
}
