//! Asks the questions, one after another, and has the answers judged.

use std::error::Error as _;
use std::fmt::Display;
use std::time::Duration;

use awa_driver::core::{Instant, Slot, Span, StoredRetention, UserError};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Checkout, Error, Inspection, Look, Mend, Mismatch};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, one_line};
use super::workflows::Waiter;
use super::{
    CHECK_WITHIN, DiagnoseOptions, backups, connections, failing, failures, jobs, limits,
    obstacles, pins, privileges, retention, ring, schedules, server, workers,
};

/// The clock and the role.
#[derive(Debug, Deserialize)]
struct Server {
    now_us: i64,
    role: String,
    sees_sessions: bool,
}

/// A stored retention.
#[derive(Debug, Deserialize)]
struct Stored {
    jobs: Retained,
    retention_us: u64,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Retained {
    Failed,
    DeadLetter,
}

/// No job is this old. Much longer retentions would overflow an SQL interval.
const NEVER_EXPIRES: Duration = Duration::from_secs(10_000 * 365 * 86_400);

fn retention_us(retention: Duration) -> i64 {
    Span::from(retention.min(NEVER_EXPIRES)).us()
}

/// An examination under way.
struct Examination<'a> {
    session: Checkout<'a>,
    scene: Scene<'a>,
    found: Vec<Finding>,
    /// Parts that this role may not read.
    denied: Vec<String>,
    /// Whether the connection is known to go through a pooler.
    is_pooled: bool,
}

/// Examines the installation. `silent_us`: the time after which a worker is silent, in microseconds.
/// Also returns the workflows that may be stranded, because judging those needs a client.
///
/// # Errors
/// The server can't be reached.
pub(super) async fn examine(
    mut session: Checkout<'_>,
    options: DiagnoseOptions,
    silent_us: i64,
    is_pooled: bool,
) -> Result<(Vec<Finding>, Vec<Waiter>), Error> {
    let answer = session.inspect(Look::Server.into()).await?;
    let Some(Server { now_us, role, sees_sessions }) = read(Look::Server, &answer)?.pop() else {
        return Err(unreadable(Look::Server, "no row"));
    };
    let (now, schema) = (Instant::from_unix_us(now_us), session.sql().schema().clone());
    let scene = Scene { now, role, schema: &schema, options };
    let (found, denied) = (Vec::new(), Vec::new());
    let mut examination = Examination { session, scene, found, denied, is_pooled };
    let schema_fits = examination.schema_fits().await?;
    examination.relations(schema_fits).await?;
    let mut waiters = Vec::new();
    if schema_fits {
        examination.jobs(silent_us).await?;
        waiters = examination.ask(Inspection::Waiters).await?.unwrap_or_default();
        examination.server().await?;
        // After the server's checks, so that no transaction is reported twice.
        examination.ring().await?;
    } else {
        examination.server().await?;
    }
    Ok((examination.conclude(sees_sessions), waiters))
}

impl Examination<'_> {
    /// Whether this program can work on the installation. If not, its tables may be others than those that are asked for.
    async fn schema_fits(&mut self) -> Result<bool, Error> {
        let Err(error) = self.session.check_briefly().await else { return Ok(true) };
        let is_unknown = matches!(error.as_user_error(), Some(UserError::UnknownSchema { .. }));
        let Some(sentence) = (is_unknown || error.as_mismatch().is_some()).then(|| said(&error))
        else {
            if error.is_connection() {
                return Err(error);
            }
            // Nothing is known of the jobs then.
            let mut found = unseen(Severity::Urgent, "the schema", &error);
            if lacks_grants(&error) {
                found.sentence += " Apply the grants as the schema's owner.";
                found = found.mended_by(self.grants());
            }
            self.found.push(found);
            return Ok(false);
        };
        let found =
            Finding::new(Problem::Schema, Severity::Urgent, self.scene.schema.as_str(), sentence);
        let migrates = is_unknown
            || matches!(
                error.as_mismatch(),
                Some(Mismatch::SchemaOlder { .. } | Mismatch::Damaged { .. })
            );
        self.found.push(if migrates {
            found.mended_by(Command::new(self.scene.schema, "migrate"))
        } else {
            found
        });
        Ok(false)
    }

    async fn relations(&mut self, schema_fits: bool) -> Result<(), Error> {
        let names = match self.session.missing_relations().await {
            Ok(names) if names.is_empty() => return Ok(()),
            Ok(names) => names,
            // The finding about the schema already says why it cannot be read.
            Err(error) if !schema_fits && !error.is_connection() => return Ok(()),
            Err(error) => return self.not_seen("the schema's tables", error),
        };
        let schema = self.scene.schema.as_str();
        let sentence = said(&Mismatch::MissingRelations { schema: schema.to_owned(), names });
        // The schema's own check reports a dropped list of migrations too.
        self.found.retain(|found| found.sentence != sentence);
        self.found.push(Finding::new(
            Problem::RelationsMissing,
            Severity::Urgent,
            schema,
            sentence,
        ));
        Ok(())
    }

    async fn jobs(&mut self, silent_us: i64) -> Result<(), Error> {
        self.judge(Look::Copy, jobs::copied).await?;
        self.read_retention().await?;
        // The jobs of a copy wait for that reason alone, and the workers in its tables are those of the original.
        if !self.found.iter().any(|found| found.problem == Problem::Copy) {
            self.judge(Look::Queues(silent_us), jobs::waiting).await?;
            self.judge(Inspection::PausedGroups, limits::paused).await?;
            self.judge(Inspection::HaltedKeys, limits::halted).await?;
            self.judge(Inspection::FailingQueues, failing::judge).await?;
            self.judge(Inspection::FailingTries, failing::judge_tries).await?;
            self.judge(Look::Workers(silent_us), workers::silent).await?;
            self.maintenance().await?;
            self.judge(Inspection::Schedules(silent_us), schedules::stuck).await?;
        }
        self.judge(Inspection::IncompleteCopy, backups::incomplete).await?;
        // The usual advice for a copy would be rejected.
        if self.found.iter().any(|found| found.problem == Problem::IncompleteCopy) {
            for copy in self.found.iter_mut().filter(|found| found.problem == Problem::Copy) {
                copy.mend = None;
            }
        }
        self.judge(Look::Kinds, jobs::unknown).await?;
        self.judge(Inspection::Orders, limits::blocked).await?;
        self.judge(Inspection::Stranded, limits::stranded).await?;
        self.judge(Inspection::Dependants, failures::stranded).await?;
        self.failures().await?;
        self.judge(Inspection::Publications, retention::publications).await?;
        self.judge(Look::Sequences, server::sequences).await?;
        self.judge(Inspection::ConnectionLimits, connections::limits).await?;
        self.judge(Look::Grants, privileges::missing).await?;
        self.judge(Inspection::ExcessGrants, privileges::excess).await
    }

    async fn maintenance(&mut self) -> Result<(), Error> {
        let ended = self.ask::<workers::Ended>(Look::Maintenance).await?;
        let Some(lease) = ended.unwrap_or_default().pop() else { return Ok(()) };
        let obstacles =
            if lease.workers > 0 { self.ask(Inspection::LeaderObstacles).await? } else { None };
        let obstacles = obstacles.unwrap_or_default().pop().unwrap_or_default();
        self.found.push(workers::leaderless(&self.scene, &lease, obstacles));
        Ok(())
    }

    /// Replaces the options' retentions with those that are stored.
    async fn read_retention(&mut self) -> Result<(), Error> {
        let mut stored = StoredRetention::default();
        for row in self.ask::<Stored>(Inspection::Retention).await?.unwrap_or_default() {
            let retention = Some(Duration::from_micros(row.retention_us));
            match row.jobs {
                Retained::Failed => stored.failed = retention,
                Retained::DeadLetter => stored.dead_letter = retention,
            }
        }
        let options = &mut self.scene.options;
        let (failed, dead_letter) =
            stored.or_settings(options.failed_retention, options.dead_letter_retention);
        options.failed_retention = failed;
        options.dead_letter_retention = dead_letter;
        Ok(())
    }

    /// Checks failed jobs against their retention.
    async fn failures(&mut self) -> Result<(), Error> {
        let failed = self.scene.options.failed_retention;
        let dead_letter = self.scene.options.dead_letter_retention;
        self.found.extend(retention::short(&self.scene));
        self.judge(Look::Failures(retention_us(failed), retention_us(dead_letter)), failures::judge)
            .await
    }

    async fn ring(&mut self) -> Result<(), Error> {
        self.judge(Inspection::Yields, backups::yields).await?;
        self.slot_holders().await?;
        self.judge(Inspection::FullRings, obstacles::full_rings).await?;
        let slots = self.ask(Look::Ring).await?;
        let attempts = self.ask(Look::Attempts).await?;
        if let Some(slots) = slots {
            let attempts = attempts.unwrap_or_default();
            // First, because a job in one slot does not explain why another is not pruned.
            self.obstacles(&slots, &attempts).await?;
            self.found.extend(ring::judge(&self.scene, &slots, &attempts));
        }
        Ok(())
    }

    /// Every claim locks slots briefly, and a role may not see a transaction's age, so a holder must be seen twice.
    async fn slot_holders(&mut self) -> Result<(), Error> {
        let mut first =
            self.ask::<obstacles::Holder>(Inspection::SlotHolders).await?.unwrap_or_default();
        first.retain(|holder| !holder.is_among(&self.found));
        if first.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let mut second =
            self.ask::<obstacles::Holder>(Inspection::SlotHolders).await?.unwrap_or_default();
        second.retain(|holder| first.iter().any(|seen| seen.transaction == holder.transaction));
        self.found.extend(second.iter().map(obstacles::locked));
        Ok(())
    }

    /// These checks read whole slots, so they run only if the job ring lacks free slots. `slots` are in order of age.
    async fn obstacles(
        &mut self,
        slots: &[ring::Slot],
        attempts: &[ring::Attempt],
    ) -> Result<(), Error> {
        let free = slots.iter().filter(|slot| slot.is_free()).count();
        if free >= ring::RESERVE {
            return Ok(());
        }
        let loads = self.ask(Inspection::Loads).await?.unwrap_or_default();
        if let Some(open) = slots.iter().find(|slot| slot.is_open())
            && let Some(waiting) = slots.iter().find(|slot| slot.has_backlog())
        {
            let measured = self.ask(Inspection::Waste(Slot(open.slot))).await?.unwrap_or_default();
            self.found.extend(obstacles::budget(&self.scene, open, waiting, &measured, &loads));
        }
        if free == 0
            && let Some(oldest) = slots.iter().position(|slot| slot.is_finished(attempts))
        {
            let slot = slots[oldest].slot;
            let unclaimed =
                self.ask::<obstacles::Unclaimed>(Inspection::Unclaimed(Slot(slot))).await?;
            if unclaimed.unwrap_or_default().iter().any(|rows| rows.held_by.is_some()) {
                let removal = self.session.sql().remove_unreachable();
                self.found.push(obstacles::unreachable(&self.scene, slot, &removal));
                return Ok(());
            }
            let history =
                Inspection::History(Slot(slot), retention_us(self.scene.options.failed_retention));
            if let Some(damage) = self.ask(history).await?.unwrap_or_default().pop() {
                let newer = &slots[oldest + 1..];
                let found =
                    obstacles::unpruned(&self.scene, slot, newer, &damage, &loads, &self.found);
                self.found.extend(found);
            }
        }
        Ok(())
    }

    async fn server(&mut self) -> Result<(), Error> {
        let open_us = Span::from(self.scene.options.open_transaction).us();
        self.judge(Look::Sessions(open_us), pins::sessions).await?;
        self.judge(Look::Prepared(open_us), pins::prepared).await?;
        self.judge(Look::Replication, pins::replicas).await?;
        self.judge_twice(Inspection::StandbyWaits, server::standby_waits).await?;
        self.disk().await?;
        self.judge(Look::Catalogs, server::catalogs).await?;
        self.judge(Look::Settings, |_, settings| server::settings(settings)).await
    }

    async fn disk(&mut self) -> Result<(), Error> {
        match self.session.inspect(Inspection::Disk).await {
            Ok(_) => {}
            Err(error) if error.sqlstate() == Some(&SqlState::DISK_FULL) => {
                self.found.push(server::full_disk(&self.scene))
            }
            Err(error) => self.not_seen(&Inspection::Disk.to_string(), error)?,
        }
        Ok(())
    }

    /// Like [`Self::judge`], for a state that is normal if it is brief. It must still be present after a second.
    async fn judge_twice<T: DeserializeOwned>(
        &mut self,
        look: Inspection,
        judge: impl Fn(&Scene<'_>, Vec<T>) -> Vec<Finding>,
    ) -> Result<(), Error> {
        let rows = self.ask(look).await?.unwrap_or_default();
        if judge(&self.scene, rows).is_empty() {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        self.judge(look, judge).await
    }

    async fn judge<T: DeserializeOwned>(
        &mut self,
        look: impl Into<Inspection>,
        judge: impl FnOnce(&Scene<'_>, Vec<T>) -> Vec<Finding>,
    ) -> Result<(), Error> {
        if let Some(rows) = self.ask(look).await? {
            self.found.extend(judge(&self.scene, rows));
        }
        Ok(())
    }

    /// The answer to a question; `None` if there is none, which is a finding.
    async fn ask<T: DeserializeOwned>(
        &mut self,
        look: impl Into<Inspection>,
    ) -> Result<Option<Vec<T>>, Error> {
        let look = look.into();
        match self.session.inspect(look).await.and_then(|rows| read(look, &rows)) {
            Ok(rows) => Ok(Some(rows)),
            Err(error) => self.not_seen(&look.to_string(), error).map(|()| None),
        }
    }

    /// Notes that a part could not be looked at.
    ///
    /// # Errors
    /// The connection is lost: so would be all further questions.
    fn not_seen(&mut self, part: &str, error: Error) -> Result<(), Error> {
        if error.is_connection() {
            return Err(error);
        }
        if lacks_grants(&error) {
            self.denied.push(part.to_owned());
            return Ok(());
        }
        self.found.push(unseen(Severity::Warning, part, &error));
        Ok(())
    }

    /// The command that lets this role run the checks.
    fn grants(&self) -> Command {
        Command::new(self.scene.schema, "grants reader")
            .option("to", &self.scene.role)
            .run_by_psql()
    }

    /// The findings, with notes on what could not be checked.
    fn conclude(mut self, sees_sessions: bool) -> Vec<Finding> {
        let (role, schema) = (&self.scene.role, self.scene.schema);
        let not_seen =
            |severity, sentence| Finding::new(Problem::NotSeen, severity, role, sentence);
        if !self.denied.is_empty() {
            let parts = self.denied.join(", ");
            let sentence = format!(
                "Role {role:?} lacks the privileges to check: {parts}. Only the schema's owner can grant them."
            );
            let grants = self.grants();
            // Silence about jobs is no sign of health.
            self.found.push(not_seen(Severity::Warning, sentence).mended_by(grants));
        }
        if !sees_sessions {
            let sentence = format!(
                "Role {role:?} cannot see the age of other roles' transactions, so long-running transactions and commits that wait for a standby may go unreported."
            );
            let found = not_seen(Severity::Note, sentence);
            self.found.push(found.mended_by(Mend::SeeSessions { role }));
        }
        if self.is_pooled {
            let sentence = "This connection goes through a pooler or a proxy. Workers behind it usually poll for new jobs every 2 s instead of being notified. In transaction mode, handlers can also use up the pooler's connections and block heartbeats. To avoid both, give workers a direct URL (`--direct-url`) to PostgreSQL or to a proxy in session mode.";
            let found =
                Finding::new(Problem::Pooler, Severity::Note, schema.as_str(), sentence.to_owned());
            self.found.push(found);
        }
        self.found
    }
}

/// The server's message. The error itself repeats what was asked.
fn cause(error: &Error) -> String {
    error.source().map_or_else(|| format!("{error:#}"), |cause| format!("{cause:#}"))
}

/// Whether `awa grants` would help. It does not cover PostgreSQL's own views and functions, whose names are in the message.
fn lacks_grants(error: &Error) -> bool {
    let is_system = |word: &str| word.starts_with("pg_");
    error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE)
        && !cause(error).split(|c: char| !c.is_alphanumeric() && c != '_').any(is_system)
}

/// Runs a check that is not a single statement. If it fails or takes too long, that is its finding.
///
/// # Errors
/// The connection is lost.
pub(super) async fn in_time(
    part: &str,
    check: impl Future<Output = Result<impl IntoIterator<Item = Finding>, Error>>,
) -> Result<Vec<Finding>, Error> {
    match tokio::time::timeout(CHECK_WITHIN, check).await {
        Ok(Ok(found)) => Ok(Vec::from_iter(found)),
        Ok(Err(error)) if error.is_connection() => Err(error),
        Ok(Err(error)) => Ok(vec![unseen(Severity::Warning, part, &error)]),
        // A large installation can take this long without any fault.
        Err(_) => {
            Ok(vec![unseen(Severity::Note, part, &Error::overdue("read jobs", CHECK_WITHIN))])
        }
    }
}

/// A part that could not be looked at.
fn unseen(severity: Severity, part: &str, error: &Error) -> Finding {
    let sentence = format!("Could not check {part}: {}.", one_line(&cause(error)));
    let found = Finding::new(Problem::NotSeen, severity, part, sentence);
    let is_locked = error.sqlstate() == Some(&SqlState::LOCK_NOT_AVAILABLE);
    if is_locked { found.mended_by(Mend::FindOldest) } else { found }
}

/// An error as a sentence.
fn said(error: &impl Display) -> String {
    let text = one_line(&format!("{error:#}"));
    let mut rest = text.chars();
    let first = rest.next().map(|c| c.to_ascii_uppercase());
    format!("{}{}.", first.map_or_else(String::new, String::from), rest.as_str())
}

pub(super) fn read<T: DeserializeOwned>(
    look: impl Display + Copy,
    rows: &[String],
) -> Result<Vec<T>, Error> {
    let read = rows.iter().map(|row| serde_json::from_str(row));
    read.collect::<Result<_, _>>().map_err(|why| unreadable(look, why))
}

fn unreadable(look: impl Display, reply: impl ToString) -> Error {
    let step = format!("look at {look}");
    let reply = reply.to_string();
    Error::fault(step.clone(), awa_driver::core::Fault::UnexpectedReply { step, reply })
}
