//! Questions of the doctor, and the statements that mend what it finds. Not steps: they read catalogs, sessions and settings, which
//! no decision of the engine depends on.

mod remedy;
mod survey;

use std::fmt::Display;

use awa_core::locks::Relation;
use awa_core::ops::{AWAITS_PRODUCERS, OUT_OF_TURN};
use awa_core::{FoundJob, JobId, Ring, SchemaName, Slot};
pub use remedy::Remedy;
pub use survey::Survey;

use crate::Sql;
use crate::registry::name_of;
use crate::template::{Template, Words, quoted, quoted_literal, template};

/// One question of the doctor. Each reads only, and waits for no lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    /// The clock, and the role that asks.
    Server,
    /// Whether the installation is a copy that nobody has accepted.
    Copy,
    /// Queues with waiting jobs. The time after which a worker is silent, in microseconds.
    Queues(i64),
    /// Jobs that workers met and could not run.
    Kinds,
    /// Failed jobs. For how long they are kept, and for how long dead letters are, in microseconds.
    Failures(i64, i64),
    /// Silent workers. The time after which a worker is silent, in microseconds.
    Workers(i64),
    /// A lease of leadership that has ended.
    Maintenance,
    /// Slots of the job ring, with jobs that wait there.
    Ring,
    /// Attempts that have not ended, by slot of the job ring.
    Attempts,
    /// Sequences that are behind their rows.
    Sequences,
    /// Roles that lack rights.
    Grants,
    /// Old transactions of sessions. Their least age in microseconds.
    Sessions(i64),
    /// Old prepared transactions. Their least age in microseconds.
    Prepared(i64),
    /// Replication slots that nobody reads, and standbys that keep rows.
    Replication,
    /// Catalogs of PostgreSQL that hold mostly dead rows.
    Catalogs,
    /// Settings that hurt.
    Settings,
}

/// A [`Look`], or one of the checks that were added later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Inspection {
    /// One of the original checks.
    Look(Look),
    /// The stored retention.
    Retention,
    /// Publications that omit prunes.
    Publications,
    /// Holds, dumps and standbys that pruning yields to.
    Yields,
    /// Whether the installation is an unaccepted copy from a dump that a truncation damaged.
    IncompleteCopy,
    /// Schedules that may not fire. The time after which a worker is unresponsive, in microseconds.
    Schedules(i64),
    /// Heads of ordering keys that await their own successors.
    Orders,
    /// Parked jobs whose queue has lost its limits.
    Stranded,
    /// The share of failures among each queue's latest attempts.
    FailingQueues,
    /// Privileges beyond a role's access level.
    ExcessGrants,
    /// What keeps running workers from taking the lease of leadership.
    LeaderObstacles,
    /// Cancelled dependants whose parents were retried without them.
    Dependants,
    /// Commits that wait for a synchronous standby.
    StandbyWaits,
    /// Rings other than the job ring that have no free slot.
    FullRings,
    /// Transactions that have locked sealed slots.
    SlotHolders,
    /// The size and the dead rows of each slot of the job ring, as the leader estimates them.
    Loads,
    /// The dead rows of the job ring's open slot, as a prune measures them.
    Waste(Slot),
    /// Whether a slot of the job ring has unclaimed rows, in any lane.
    Unclaimed(Slot),
    /// A prune's survey of a slot of the job ring, with the retention of failed jobs in microseconds.
    History(Slot, i64),
    /// The latest failed tries of steps, by queue and kind.
    FailingTries,
    /// Paused groups that hold back jobs.
    PausedGroups,
    /// Halted ordering keys.
    HaltedKeys,
    /// The connection limits of the database and of its roles.
    ConnectionLimits,
    /// A margin on the sequences that `RealignSequences` would remove.
    Margin,
    /// Failed workflows whose awaited jobs were retried without them.
    Waiters,
    /// Whether the database's disk has room.
    Disk,
    /// The recent reruns of a job.
    Reruns(JobId),
}

impl From<Look> for Inspection {
    fn from(look: Look) -> Self {
        Self::Look(look)
    }
}

impl Display for Inspection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Look(look) => look.fmt(f),
            Self::Retention => f.write_str("the stored retention"),
            Self::FullRings => f.write_str("the other rings"),
            Self::SlotHolders => f.write_str("locks on sealed slots"),
            Self::Loads => f.write_str("the sizes of slots"),
            Self::Unclaimed(slot) => write!(f, "the waiting jobs of {slot}"),
            Self::Waste(slot) => write!(f, "the dead rows of {slot}"),
            Self::History(slot, _) => write!(f, "the history of {slot}"),
            Self::StandbyWaits => f.write_str("waits for a synchronous standby"),
            Self::Dependants => f.write_str("cancelled dependants"),
            Self::Waiters => f.write_str("failed workflows"),
            Self::Disk => f.write_str("the disk's free space"),
            Self::Reruns(job) => write!(f, "the reruns of job {job}"),
            Self::HaltedKeys => f.write_str("halted ordering keys"),
            Self::PausedGroups => f.write_str("paused groups"),
            Self::ConnectionLimits => f.write_str("connection limits"),
            Self::Margin => f.write_str("the alignment of sequences"),
            Self::Orders => f.write_str("ordered jobs"),
            Self::Stranded => f.write_str("jobs held back by limits"),
            Self::FailingQueues => f.write_str("failed attempts"),
            Self::FailingTries => f.write_str("failed tries of steps"),
            Self::ExcessGrants => f.write_str("excess privileges"),
            Self::LeaderObstacles => f.write_str("why no worker leads"),
            Self::Publications => f.write_str("publications"),
            Self::Yields => f.write_str("backups that delay pruning"),
            Self::Schedules(_) => f.write_str("schedules"),
            Self::IncompleteCopy => f.write_str("the completeness of a copy"),
        }
    }
}

/// Time limit of one question, in milliseconds.
const LIMIT_MS: u32 = 3_000;
/// Transactions since a standby's query began, above which it counts as old.
const XIDS_MAX: u32 = 1_000_000;
/// Dead rows of a catalog, up to which it is left to vacuum.
const DEAD_MIN: u32 = 50_000;

impl Display for Look {
    /// The things that are looked at.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Server => "the clock",
            Self::Copy => "the origin of the installation",
            Self::Queues(_) => "waiting jobs",
            Self::Kinds => "jobs of unknown kinds",
            Self::Failures(..) => "failed jobs",
            Self::Workers(_) => "workers",
            Self::Maintenance => "the maintenance",
            Self::Ring => "the job ring",
            Self::Attempts => "running jobs",
            Self::Sequences => "sequences",
            Self::Grants => "grants",
            Self::Sessions(_) => "sessions",
            Self::Prepared(_) => "prepared transactions",
            Self::Replication => "replication",
            Self::Catalogs => "catalogs",
            Self::Settings => "settings",
        })
    }
}

impl Sql {
    /// The text of a question, which is one message. Rows of one column: an object in JSON.
    #[must_use]
    pub fn look(&self, look: Look) -> String {
        let spelled = |text: Template, words: &Words<'_>| text.spell_with(self.schema(), words);
        let text = match look {
            Look::Server => spelled(template!("doctor/Server"), &[]),
            Look::Copy => spelled(template!("doctor/Copy"), &[]),
            Look::Queues(silent_us) => {
                let queues = spelled(template!("admin/ListQueues"), &[]);
                let queues = queues.replace("$1::bigint", &silent_us.to_string());
                spelled(template!("doctor/Queues"), &[("queues", &queues)])
            }
            Look::Kinds => {
                let out_of_turn = [OUT_OF_TURN, AWAITS_PRODUCERS].map(quoted_literal).join(", ");
                spelled(template!("doctor/Kinds"), &[("out_of_turn", &out_of_turn)])
            }
            Look::Failures(failed_us, dead_us) => {
                let words: &Words<'_> = &[("failed_us", &failed_us), ("dead_us", &dead_us)];
                spelled(template!("doctor/Failures"), words)
            }
            Look::Workers(us) => spelled(template!("doctor/Workers"), &[("silent_us", &us)]),
            Look::Maintenance => spelled(template!("doctor/Maintenance"), &[]),
            Look::Ring => spelled(template!("doctor/Ring"), &[]),
            Look::Attempts => spelled(template!("doctor/Attempts"), &[]),
            Look::Sequences => spelled(template!("doctor/Sequences"), &[]),
            Look::Grants => spelled(template!("doctor/Grants"), &[]),
            Look::Sessions(us) => spelled(template!("doctor/Sessions"), &[("open_us", &us)]),
            Look::Prepared(us) => spelled(template!("doctor/Prepared"), &[("open_us", &us)]),
            Look::Replication => {
                spelled(template!("doctor/Replication"), &[("xids_max", &XIDS_MAX)])
            }
            Look::Catalogs => spelled(template!("doctor/Catalogs"), &[("dead_min", &DEAD_MIN)]),
            Look::Settings => spelled(template!("doctor/Settings"), &[]),
        };
        Self::wrap_look(&text)
    }

    /// Like [`Sql::look`], for any check.
    #[must_use]
    pub fn inspect(&self, inspection: Inspection) -> String {
        let with_words = |text: Template, words: &Words<'_>| {
            Self::wrap_look(&text.spell_with(self.schema(), words))
        };
        let text = match inspection {
            Inspection::Look(look) => return self.look(look),
            Inspection::Retention => template!("doctor/Retention"),
            Inspection::FullRings => template!("doctor/FullRings"),
            Inspection::SlotHolders => {
                let tables = Ring::ALL.into_iter().flat_map(|ring| {
                    let row = move |table: &Relation| format!("('{ring}', '{}')", name_of(*table));
                    Relation::of_ring(ring).iter().map(row)
                });
                let words: &Words<'_> = &[("ring_tables", &Vec::from_iter(tables).join(", "))];
                return with_words(template!("doctor/SlotHolders"), words);
            }
            Inspection::Loads => return self.look_as_step(template!("ring/ObserveLoads"), None, 0),
            Inspection::Unclaimed(slot) => {
                return self.look_as_step(template!("ring/ProbePendingReady"), Some(slot), 0);
            }
            Inspection::Waste(slot) => {
                return self.look_as_step(template!("ring/MeasureWaste"), Some(slot), 0);
            }
            Inspection::History(slot, us) => {
                return self.look_as_step(template!("ring/SurveyTerminal"), Some(slot), us);
            }
            Inspection::StandbyWaits => template!("doctor/StandbyWaits"),
            Inspection::Dependants => template!("doctor/Dependants"),
            Inspection::Waiters => template!("doctor/Waiters"),
            Inspection::Disk => template!("doctor/Disk"),
            Inspection::Reruns(job) => {
                let prefix = format!("{:016x}", awa_core::action::RerunToken::prefix(job));
                let words: &Words<'_> = &[("prefix", &prefix)];
                return with_words(template!("doctor/Reruns"), words);
            }
            Inspection::HaltedKeys => template!("doctor/HaltedKeys"),
            Inspection::PausedGroups => template!("doctor/PausedGroups"),
            Inspection::ConnectionLimits => template!("doctor/ConnectionLimits"),
            Inspection::Orders => template!("doctor/Orders"),
            Inspection::Stranded => template!("doctor/Stranded"),
            Inspection::FailingQueues => template!("doctor/FailingQueues"),
            Inspection::FailingTries => template!("doctor/FailingTries"),
            Inspection::ExcessGrants => template!("doctor/ExcessGrants"),
            Inspection::LeaderObstacles => template!("doctor/LeaderObstacles"),
            Inspection::Publications => template!("doctor/Publications"),
            Inspection::IncompleteCopy => template!("doctor/IncompleteCopy"),
            Inspection::Schedules(silent_us) => {
                let never = quoted_literal(&awa_core::limits::RUN_AT_MAX.rfc3339());
                let words: &Words<'_> = &[("silent_us", &silent_us), ("never", &never)];
                return with_words(template!("doctor/Schedules"), words);
            }
            Inspection::Margin => template!("doctor/Margin"),
            Inspection::Yields => {
                let readers = template!("ring/FindReaders").spell_with(self.schema(), &[]);
                let words: &Words<'_> = &[("readers", &readers)];
                return with_words(template!("doctor/Yields"), words);
            }
        };
        with_words(text, &[])
    }

    /// Like [`Sql::look`], for the args, last errors and completed steps of these jobs.
    #[doc(hidden)]
    #[must_use]
    pub fn excerpts(&self, jobs: &[JobId]) -> String {
        let ids = Vec::from_iter(jobs.iter().map(|job| job.0.to_string())).join(", ");
        let words: &Words<'_> = &[
            ("job_ids", &ids),
            ("args_bytes", &FoundJob::ARGS_READ_BYTES_MAX),
            ("args_chars", &FoundJob::ARGS_START_CHARS),
        ];
        Self::wrap_look(&template!("doctor/Excerpts").spell_with(self.schema(), words))
    }

    /// Runs the query of a step on the job ring, so that the doctor sees what maintenance sees.
    fn look_as_step(&self, step: Template, slot: Option<Slot>, retention_us: i64) -> String {
        let tables =
            Relation::of_ring(Ring::Queue).iter().map(|table| format!("('{}')", name_of(*table)));
        let is_carried = template!("doctor/IsCarried").spell_alone(&[("failed_us", &retention_us)]);
        let words: &Words<'_> = &[
            ("tables", &Vec::from_iter(tables).join(", ")),
            ("slot", &slot.map_or(0, |slot| slot.0)),
            ("is_carried", &is_carried),
        ];
        Self::wrap_look(&step.spell_inline(self.schema(), words, &[]))
    }

    fn wrap_look(text: &str) -> String {
        let words: &Words<'_> = &[("begin", &Self::begin_look()), ("look", &text)];
        template!("doctor/Wrap").spell_alone(words)
    }

    /// Begins a transaction that reads only, and in which each statement ends within seconds.
    #[must_use]
    pub fn begin_look() -> String {
        let begin = template!("doctor/Begin").spell_alone(&[("limit_ms", &LIMIT_MS)]);
        begin.trim_end().to_owned()
    }
}

/// A statement that mends something. Its [`Display`] is one line without control characters, whatever names hold.
///
/// Those that end, drop, roll back or advance something are unconditional. [`Remedy`] has alternatives that are safe to run late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are what the statement names")]
pub enum Mend<'a> {
    /// Ends a session.
    EndSession { pid: i64 },
    /// Rolls back a prepared transaction.
    RollBackPrepared { gid: &'a str },
    /// Drops a replication slot.
    DropReplicationSlot { name: &'a str },
    /// Removes the dead rows of a catalog.
    VacuumCatalog { name: &'a str },
    /// Lets a role see how old the transactions of others are.
    SeeSessions { role: &'a str },
    /// Takes back a setting of a role, a database, or a role in a database.
    ResetSetting { role: Option<&'a str>, database: Option<&'a str>, name: &'a str },
    /// Sets a value for the whole server.
    SetForServer { name: &'a str, value: &'a str, restart: bool },
    /// Shows the sessions with the oldest transactions.
    FindOldest,
    /// Moves a sequence forwards.
    AdvanceSequence { schema: &'a SchemaName, name: &'a str, value: i64 },
}

impl Display for Mend<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let spelled = |text: Template, words: &Words<'_>| text.spell_alone(words);
        let text = match self {
            Self::EndSession { pid } => spelled(template!("mend/EndSession"), &[("pid", pid)]),
            Self::RollBackPrepared { gid } => {
                spelled(template!("mend/RollBackPrepared"), &[("gid", &literal(gid))])
            }
            Self::DropReplicationSlot { name } => {
                spelled(template!("mend/DropReplicationSlot"), &[("name", &literal(name))])
            }
            Self::VacuumCatalog { name } => {
                spelled(template!("mend/VacuumCatalog"), &[("name", name)])
            }
            Self::SeeSessions { role } => {
                spelled(template!("mend/SeeSessions"), &[("role", &identifier(role))])
            }
            Self::ResetSetting { role, database, name } => {
                let database = database.map(|name| format!("database {}", identifier(name)));
                let whose = match (role, database) {
                    (Some(role), Some(database)) => {
                        format!("role {} in {database}", identifier(role))
                    }
                    (Some(role), None) => format!("role {}", identifier(role)),
                    (None, Some(database)) => database,
                    (None, None) => "role all".to_owned(),
                };
                let words: &Words<'_> = &[("whose", &whose), ("name", name)];
                spelled(template!("mend/ResetSetting"), words)
            }
            Self::SetForServer { name, value, restart } => {
                let words: &Words<'_> = &[("name", name), ("value", &literal(value))];
                if *restart {
                    spelled(template!("mend/SetForRestart"), words)
                } else {
                    spelled(template!("mend/SetForServer"), words)
                }
            }
            Self::FindOldest => spelled(template!("mend/FindOldest"), &[]),
            Self::AdvanceSequence { schema, name, value } => {
                let sequence = literal(&format!("{}.{}", quoted(schema.as_str()), quoted(name)));
                let words: &Words<'_> = &[("sequence", &sequence), ("value", value)];
                spelled(template!("mend/AdvanceSequence"), words)
            }
        };
        f.write_str(text.trim_end())
    }
}

/// `name` as a quoted identifier, with its control characters escaped.
fn identifier(name: &str) -> String {
    if name.contains(awa_core::is_control) {
        format!("U&{}", quoted(&escaped(name)))
    } else {
        quoted(name)
    }
}

/// `text` as a string literal, with its control characters escaped.
fn literal(text: &str) -> String {
    if text.contains(awa_core::is_control) {
        format!("U&'{}'", escaped(text).replace('\'', "''"))
    } else {
        quoted_literal(text)
    }
}

/// Escapes control characters and backslashes as `U&` has them.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\\' => out.push_str(r"\\"),
            c if awa_core::is_control(c) => out.push_str(&format!(r"\{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name can't end a command's line, its quotes, or drive a terminal.
    #[test]
    fn a_command_holds_any_name() {
        let told = |role| Mend::SeeSessions { role }.to_string();
        assert_eq!(told("user"), "grant pg_read_all_stats to \"user\";");
        assert_eq!(told("Ada \"L\""), "grant pg_read_all_stats to \"Ada \"\"L\"\"\";");
        assert_eq!(told("a\nb\u{1b}"), r#"grant pg_read_all_stats to U&"a\000Ab\001B";"#);
        let gid = |gid| Mend::RollBackPrepared { gid }.to_string();
        assert_eq!(gid("it's"), "rollback prepared 'it''s';");
        assert_eq!(gid("it's\r{gid}\\"), r"rollback prepared U&'it''s\000D{gid}\\';");
    }
}
