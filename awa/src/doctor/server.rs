//! The server and the installation: sequences, rights, catalogs and settings.

use awa_driver::Mend;
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, size};

/// A sequence that is behind its rows.
#[derive(Debug, Deserialize)]
pub(super) struct Behind {
    name: String,
    last: i64,
    needed: i64,
    target: i64,
}

/// Reports sequences that went back.
pub(super) fn sequences(scene: &Scene<'_>, sequences: Vec<Behind>) -> Vec<Finding> {
    let found = sequences.into_iter().map(|Behind { name, last, needed, target }| {
        let sentence = format!(
            "Sequence {name:?} is at {last}, but rows have values up to {needed}, which can happen after a logical replication switchover. New jobs will not run until the maintenance leader repairs it."
        );
        let mend = Mend::AdvanceSequence { schema: scene.schema, name: &name, value: target };
        Finding::new(Problem::SequenceBehind, Severity::Urgent, &name, sentence).mended_by(mend)
    });
    found.collect()
}

/// A role that lacks rights.
#[derive(Debug, Deserialize)]
pub(super) struct Lacking {
    role: String,
    access: String,
    missing: i64,
    first: String,
}

/// Reports roles that lack a part of the rights that others like them have.
pub(super) fn grants(scene: &Scene<'_>, roles: Vec<Lacking>) -> Vec<Finding> {
    let found = roles.into_iter().map(|Lacking { role, access, missing, first }| {
        let more = if missing > 1 { format!(" and {} more", missing - 1) } else { String::new() };
        let sentence = format!(
            "Role {role:?} is used as a {access} but lacks the privilege to {first}{more}."
        );
        let mend = Command::new(scene.schema, &format!("grants {access}")).option("to", &role);
        Finding::new(Problem::GrantMissing, Severity::Warning, &role, sentence)
            .mended_by(mend.run_by_psql())
    });
    found.collect()
}

/// A catalog that holds mostly dead rows.
#[derive(Debug, Deserialize)]
pub(super) struct Catalog {
    name: String,
    dead: i64,
    live: i64,
    bytes: i64,
    since_us: Option<i64>,
}

/// Reports catalogs of PostgreSQL that vacuum doesn't clean.
pub(super) fn catalogs(scene: &Scene<'_>, catalogs: Vec<Catalog>) -> Vec<Finding> {
    let found = catalogs.into_iter().map(|Catalog { name, dead, live, bytes, since_us }| {
        let vacuumed = since_us.map_or("never vacuumed".to_owned(), |us| {
            format!("not vacuumed {}", scene.since(us))
        });
        let sentence = format!(
            "System catalog {name:?} has {dead} dead and {live} live rows in {}, {vacuumed}: this slows down query planning.",
            size(bytes)
        );
        let found = Finding::new(Problem::CatalogBloat, Severity::Warning, &name, sentence)
            .mended_by(Mend::VacuumCatalog { name: &name });
        match since_us {
            Some(us) => found.begun(us),
            None => found,
        }
    });
    found.collect()
}

/// The settings that `Settings.sql` asks for.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum SettingName {
    StatementTimeout,
    LockTimeout,
    TransactionTimeout,
    DefaultTransactionReadOnly,
    Autovacuum,
    TrackCounts,
    TrackActivities,
    MaxLocksPerTransaction,
}

/// A setting that hurts.
#[derive(Debug, Deserialize)]
pub(super) struct Setting {
    role: Option<String>,
    database: Option<String>,
    name: SettingName,
    value: String,
    needed: Option<i64>,
    restart: bool,
}

/// Reports settings of the server, the database and its roles that hurt.
pub(super) fn settings(settings: Vec<Setting>) -> Vec<Finding> {
    settings.into_iter().map(|of| setting(&of)).collect()
}

fn setting(of: &Setting) -> Finding {
    let Setting { role, database, name, value, needed, restart } = of;
    let (name, harm, better, severity) = match name {
        SettingName::StatementTimeout => (
            "statement_timeout",
            "claims and enqueues can time out while the server is busy",
            "0",
            Severity::Warning,
        ),
        SettingName::LockTimeout => {
            ("lock_timeout", "operations can fail while waiting for locks", "0", Severity::Warning)
        }
        SettingName::TransactionTimeout => {
            ("transaction_timeout", "large slots cannot be pruned", "0", Severity::Warning)
        }
        SettingName::DefaultTransactionReadOnly => (
            "default_transaction_read_only",
            "no job can be enqueued or claimed",
            "off",
            Severity::Urgent,
        ),
        SettingName::Autovacuum => {
            ("autovacuum", "dead rows are never removed", "on", Severity::Warning)
        }
        SettingName::TrackCounts => {
            ("track_counts", "autovacuum cannot detect dead rows", "on", Severity::Warning)
        }
        SettingName::TrackActivities => {
            ("track_activities", "blocking sessions cannot be identified", "on", Severity::Warning)
        }
        SettingName::MaxLocksPerTransaction => (
            "max_locks_per_transaction",
            "transactions that read all slots run out of lock space",
            "64",
            Severity::Warning,
        ),
    };
    let whose = match (role, database) {
        (Some(role), Some(database)) => format!(" for role {role:?} in database {database:?}"),
        (Some(role), None) => format!(" for role {role:?}"),
        (None, Some(database)) => format!(" for database {database:?}"),
        (None, None) => String::new(),
    };
    let after = if *restart { "; changing it requires a server restart" } else { "" };
    let sentence = format!("The setting {name} is {value}{whose}, so {harm}{after}.");
    let needed = needed.map(|needed| needed.to_string());
    let mend = if role.is_some() || database.is_some() {
        Mend::ResetSetting { role: role.as_deref(), database: database.as_deref(), name }
    } else {
        let value = needed.as_deref().unwrap_or(better);
        Mend::SetForServer { name, value, restart: *restart }
    };
    Finding::new(Problem::Setting, severity, name, sentence).mended_by(mend)
}
