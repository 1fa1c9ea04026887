//! The server and the installation: sequences, catalogs and settings.

use awa_driver::core::human_bytes;
use awa_driver::{Mend, Remedy};
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;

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
        let harm = match name.as_str() {
            "queue_lanes_lane_id_seq" => "Declaring a queue can fail",
            "requests_request_id_seq" => "Cancel and retry requests can fail or report a wrong outcome",
            _ => "New jobs will not run",
        };
        let sentence = format!(
            "Sequence {name:?} is at {last}, but rows have values up to {needed}, which can happen after a logical replication switchover. {harm} until it is advanced. The maintenance leader advances it within a minute, but the schema's owner can do so now. Check your application's sequences too."
        );
        let mend = Remedy::AdvanceIfBehind { schema: scene.schema, name: &name, needed, target };
        Finding::new(Problem::SequenceBehind, Severity::Urgent, &name, sentence).mended_by(mend)
    });
    found.collect()
}

/// The commits that wait for a synchronous standby.
#[derive(Debug, Deserialize)]
pub(super) struct StandbyWaits {
    sessions: i64,
    since_us: Option<i64>,
    standbys: String,
}

/// Reports a synchronous standby that confirms no commits. Heartbeats don't wait for it, so the workers look healthy.
pub(super) fn standby_waits(scene: &Scene<'_>, waits: Vec<StandbyWaits>) -> Vec<Finding> {
    let found = waits.into_iter().map(|StandbyWaits { sessions, since_us, standbys }| {
        let Some(since_us) = since_us else {
            let sentence = format!(
                "Commits require the synchronous standby {standbys:?}, but no standby is connected, so jobs cannot be enqueued or started. Restore or replace the standby."
            );
            return Finding::new(Problem::CommitsWait, Severity::Urgent, standbys, sentence).mended_by(Remedy::ShowStandbys);
        };
        let sentence = format!(
            "Commits have been waiting for the synchronous standby {standbys:?} {}, so jobs cannot be enqueued or started. Restore or replace the standby. Don't cancel the waiting sessions (currently {sessions}): they have already committed on the primary.",
            scene.since(since_us)
        );
        Finding::new(Problem::CommitsWait, Severity::Urgent, standbys, sentence).begun(since_us).mended_by(Remedy::ShowStandbys)
    });
    found.collect()
}

pub(super) fn full_disk(scene: &Scene<'_>) -> Finding {
    let sentence = "The database's disk is full, so jobs cannot be enqueued, started or finished. Enlarge the disk, or free space on it.";
    Finding::new(Problem::DiskFull, Severity::Urgent, scene.schema.as_str(), sentence.to_owned())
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
        let vacuumed = since_us.map_or("has never been vacuumed".to_owned(), |us| {
            format!("has not been vacuumed {}", scene.since(us))
        });
        let sentence = format!(
            "System catalog {name:?} has {dead} dead and {live} live rows in {}, and {vacuumed}. This slows down query planning.",
            human_bytes(bytes)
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
    /// The OID and name of the role, if it is set for one.
    role: Option<(u32, String)>,
    database: Option<(u32, String)>,
    name: SettingName,
    value: String,
    needed: Option<i64>,
    restart: bool,
}

/// Reports settings of the server, the database and its roles that hurt.
pub(super) fn settings(settings: Vec<Setting>) -> Vec<Finding> {
    settings.into_iter().map(|of| setting(&of)).collect()
}

impl SettingName {
    /// Returns the name, the harm, and the right value if it is a boolean.
    const fn describe(self) -> (&'static str, &'static str, Option<&'static str>) {
        match self {
            Self::StatementTimeout => (
                "statement_timeout",
                "claims and enqueues can time out while the server is busy",
                None,
            ),
            Self::LockTimeout => {
                ("lock_timeout", "operations can fail while waiting for locks", None)
            }
            Self::TransactionTimeout => (
                "transaction_timeout",
                "claims and enqueues can lose their connection while the server is busy",
                None,
            ),
            Self::DefaultTransactionReadOnly => {
                ("default_transaction_read_only", "no job can be enqueued or claimed", Some("off"))
            }
            Self::Autovacuum => ("autovacuum", "dead rows are never removed", Some("on")),
            Self::TrackCounts => ("track_counts", "autovacuum cannot detect dead rows", Some("on")),
            Self::TrackActivities => {
                ("track_activities", "blocking sessions cannot be identified", Some("on"))
            }
            Self::MaxLocksPerTransaction => (
                "max_locks_per_transaction",
                "transactions that read all slots run out of lock space",
                None,
            ),
        }
    }
}

fn setting(of: &Setting) -> Finding {
    let Setting { role, database, name, value, needed, restart } = of;
    let stops_jobs = matches!(name, SettingName::DefaultTransactionReadOnly);
    let severity = if stops_jobs { Severity::Urgent } else { Severity::Warning };
    let (name, harm, better) = name.describe();
    let [role, database] =
        [role, database].map(|owner| owner.as_ref().map(|(oid, name)| (*oid, name.as_str())));
    let whose = match (role, database) {
        (Some((_, role)), Some((_, database))) => {
            format!(" for role {role:?} in database {database:?}")
        }
        (Some((_, role)), None) => format!(" for role {role:?}"),
        (None, Some((_, database))) => format!(" for database {database:?}"),
        (None, None) => String::new(),
    };
    let after = if *restart { "; changing it requires a server restart" } else { "" };
    let (advice, mend) = if role.is_some() || database.is_some() {
        (String::new(), Remedy::ResetIfUnchanged { role, database, name, value }.to_string())
    } else if let Some(value) = better {
        // The server's command line and ALTER ROLE ALL override ALTER SYSTEM.
        let set = Mend::SetForServer { name, value, restart: *restart };
        let advice = " If the command has no effect, change the setting at the source that its output names.";
        (advice.to_owned(), format!("{set} {}", Remedy::ShowSetting { name }))
    } else {
        // Setting a number late could overwrite a better one.
        let advice = match needed {
            Some(needed) => format!(" Raise it to at least {needed}."),
            None => " Raise it.".to_owned(),
        };
        (advice, Remedy::ShowSetting { name }.to_string())
    };
    let sentence = format!("The setting {name} is {value}{whose}, so {harm}{after}.{advice}");
    Finding::new(Problem::Setting, severity, name, sentence).mended_by(mend)
}
