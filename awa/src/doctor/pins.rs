//! Old transactions, which keep dead rows from vacuum and slots from being emptied.

use serde::Deserialize;

use awa_driver::core::Instant;
use awa_driver::core::human_bytes;
use awa_driver::{Mend, Remedy};

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;

/// A session whose transaction is old.
#[derive(Debug, Deserialize)]
pub(super) struct Session {
    pid: i64,
    role: Option<String>,
    application: Option<String>,
    state: Option<String>,
    since_us: i64,
    holds_slots: bool,
}

/// Reports sessions whose transaction is open for too long.
pub(super) fn sessions(scene: &Scene<'_>, sessions: Vec<Session>) -> Vec<Finding> {
    let found = sessions.into_iter().map(|of| {
        let Session { pid, since_us, .. } = of;
        let known = |text: Option<String>| text.unwrap_or_else(|| "unknown".to_owned());
        let (role, application) = (known(of.role), known(of.application));
        let harm = if of.holds_slots {
            "the job ring slots that it has read or written cannot be pruned"
        } else {
            "vacuum cannot remove dead rows, and counters cannot be rolled up"
        };
        let sentence = format!(
            "Session {pid} (role {role:?}, application {application:?}, {}) has had a transaction open {}: {harm}.",
            known(of.state),
            scene.since(since_us)
        );
        Finding::new(Problem::SessionPins, Severity::Warning, pid.to_string(), sentence)
            .begun(since_us)
            .mended_by(Remedy::EndTransaction { pid, started: Instant::from_unix_us(since_us) })
    });
    found.collect()
}

/// A prepared transaction that nobody ends.
#[derive(Debug, Deserialize)]
pub(super) struct Prepared {
    gid: String,
    role: String,
    since_us: i64,
}

/// Reports prepared transactions that are left over.
pub(super) fn prepared(scene: &Scene<'_>, transactions: Vec<Prepared>) -> Vec<Finding> {
    let found = transactions.into_iter().map(|Prepared { gid, role, since_us }| {
        let sentence = format!(
            "Prepared transaction {gid:?} (role {role:?}) has been pending {}: it holds its locks, and vacuum cannot remove dead rows. Ask its transaction manager whether it needs COMMIT PREPARED or ROLLBACK PREPARED.",
            scene.since(since_us)
        );
        Finding::new(Problem::PreparedPins, Severity::Warning, &gid, sentence)
            .begun(since_us)
            .mended_by(Remedy::ShowPrepared { gid: &gid })
    });
    found.collect()
}

/// A replication slot that nobody reads, or a standby whose queries keep rows.
#[derive(Debug, Deserialize)]
pub(super) struct Replica {
    name: String,
    is_standby: bool,
    xids: Option<i64>,
    bytes: Option<i64>,
    since_us: Option<i64>,
}

/// Reports replication slots and standbys that keep dead rows.
pub(super) fn replicas(scene: &Scene<'_>, replicas: Vec<Replica>) -> Vec<Finding> {
    let found = replicas.into_iter().map(|of| {
        let Replica { name, is_standby, xids, bytes, since_us } = of;
        if is_standby {
            let xids = xids.unwrap_or(0);
            let sentence = format!(
                "Vacuum is held back by {xids} transactions because of a query on standby {name:?}, which has hot_standby_feedback on. Find the query there and terminate it."
            );
            return Finding::new(Problem::StandbyPins, Severity::Warning, &name, sentence)
                .mended_by(Mend::FindOldest);
        }
        let since = since_us.map_or_else(String::new, |us| format!(" {}", scene.since(us)));
        let bytes = human_bytes(bytes.unwrap_or(0));
        let rows = if xids.is_some() { ", and vacuum cannot remove dead rows" } else { "" };
        let sentence = format!(
            "Replication slot {name:?} has been inactive{since}: the server retains {bytes} of WAL for it{rows}. Reconnect its standby or subscriber. Drop the slot only if that server has been retired, because replication cannot resume without the slot."
        );
        let found = Finding::new(Problem::ReplicationSlotPins, Severity::Warning, &name, sentence)
            .mended_by(Remedy::ShowReplicationSlot { name: &name });
        match since_us {
            Some(us) => found.begun(us),
            None => found,
        }
    });
    found.collect()
}
