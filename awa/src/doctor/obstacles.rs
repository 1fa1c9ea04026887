//! What stops a ring apart from its jobs: locks, dead rows and prunes that fail.

use std::time::Duration;

use awa_driver::Remedy;
use awa_driver::core::ops::over_budget;
use awa_driver::core::runtime::policy::has_wasted_its_size;
use awa_driver::core::{Fault, human_bytes};
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::ring::{Slot, numbered};
use super::scene::Scene;
use super::words::Command;

/// The time that a leader gets to prune a slot after a rotation has filled the ring.
const PRUNED_WITHIN: Duration = Duration::from_secs(60);

/// The problems that can explain a full ring.
const STOP_PRUNES: [Problem; 5] = [
    Problem::SlotBlocked,
    Problem::SessionPins,
    Problem::PreparedPins,
    Problem::PruningYields,
    Problem::NoMaintenance,
];

/// A transaction that has locked sealed slots of a ring.
#[derive(Debug, Deserialize)]
pub(super) struct Holder {
    ring: String,
    slots: Vec<i32>,
    is_full: bool,
    pub(super) transaction: String,
    pid: Option<i64>,
    gid: Option<String>,
    is_vacuum: bool,
}

impl Holder {
    /// Whether another finding already names this transaction and its remedy.
    pub(super) fn is_among(&self, found: &[Finding]) -> bool {
        let pins = [Problem::SessionPins, Problem::PreparedPins, Problem::PruningYields];
        !self.is_vacuum
            && found
                .iter()
                .any(|found| pins.contains(&found.problem) && found.subject == self.subject())
    }

    fn subject(&self) -> String {
        self.pid.map(|pid| pid.to_string()).or_else(|| self.gid.clone()).unwrap_or_default()
    }
}

fn ring_name(ring: &str) -> String {
    if ring == "queue" { "job".to_owned() } else { ring.replace('_', "-") }
}

/// Reports a lock. It does no harm while the ring has a free slot.
pub(super) fn locked(holder: &Holder) -> Finding {
    let subject = holder.subject();
    let why = match holder.pid {
        Some(pid) if holder.is_vacuum => format!(
            "a vacuum (process {pid}) holds a conflicting lock. Let it finish, and lower its cost delay if it is too slow. An autovacuum that prevents wraparound restarts if it is cancelled."
        ),
        Some(pid) => {
            format!(
                "session {pid} holds a conflicting lock. Let its transaction finish, or terminate the session."
            )
        }
        None => format!(
            "prepared transaction {subject:?} holds a conflicting lock. Have its transaction manager commit it or roll it back."
        ),
    };
    let remedy = holder
        .pid
        .map_or(Remedy::ShowPrepared { gid: &subject }, |pid| Remedy::ShowSession { pid });
    let sentence = format!(
        "{} of the {} ring cannot be pruned because {why}",
        numbered(&holder.slots),
        ring_name(&holder.ring)
    );
    let severity = if holder.is_full { Severity::Warning } else { Severity::Note };
    Finding::new(Problem::SlotBlocked, severity, &subject, sentence).mended_by(remedy)
}

/// A ring other than the job ring that has no free slot.
#[derive(Debug, Deserialize)]
pub(super) struct FullRing {
    ring: String,
    since_us: i64,
}

/// Reports such rings. Long jobs and a raised retention fill them in normal use.
pub(super) fn full_rings(scene: &Scene<'_>, rings: Vec<FullRing>) -> Vec<Finding> {
    let found = rings.into_iter().map(|FullRing { ring, since_us }| {
        let remedy = if ring == "dead_letter" {
            "A slot is pruned when all its jobs have expired: wait, or shorten the dead-letter retention."
        } else {
            "A slot is pruned when its attempts have ended: let the oldest running jobs finish, or cancel them."
        };
        let ring = ring_name(&ring);
        let sentence = format!("The {ring} ring has had no free slot {}, so its open slot grows. {remedy}", scene.since(since_us));
        Finding::new(Problem::RingFull, Severity::Note, scene.schema.as_str(), sentence)
            .begun(since_us)
            .mended_by(Command::new(scene.schema, "explain prune").option("ring", &ring))
    });
    found.collect()
}

/// The size of a slot, and that of its dead rows.
#[derive(Debug, Deserialize)]
pub(super) struct Size {
    bytes: i64,
    dead_bytes: i64,
}

/// The leader's estimate of a slot of the job ring.
#[derive(Debug, Deserialize)]
pub(super) struct Load {
    slot: i32,
    carried_hint: i64,
    #[serde(flatten)]
    size: Size,
}

fn blocked(scene: &Scene<'_>, severity: Severity, sentence: String) -> Finding {
    Finding::new(Problem::SlotBlocked, severity, scene.schema.as_str(), sentence)
}

/// Reports dead rows in the `open` slot that stop moves, by a prune's measurement or by the leader's estimate.
pub(super) fn budget(
    scene: &Scene<'_>,
    open: &Slot,
    waiting: &Slot,
    measured: &[Size],
    loads: &[Load],
) -> Option<Finding> {
    let estimated = loads.iter().filter(|load| load.slot == open.slot).map(|load| &load.size);
    let waste = measured
        .iter()
        .chain(estimated)
        .find_map(|size| over_budget(size.bytes, size.dead_bytes))?;
    let sentence = format!(
        "The job ring cannot move waiting jobs out of its sealed slots, because {waste}. Vacuum the open slot as the schema's owner. Alternatively, pause the jobs' queues and run `awa prune --slot {}`, which ignores the budget once the ring is full.",
        waiting.slot
    );
    let remedy = Remedy::VacuumSlot { schema: scene.schema, slot: open.slot };
    Some(blocked(scene, Severity::Warning, sentence).mended_by(remedy))
}

/// The damage that a prune's survey finds.
#[derive(Debug, Deserialize)]
pub(super) struct Damage {
    passed_over: i64,
    bodies_missing: i64,
}

/// Explains a sealed slot of a full ring that no job blocks. `newer`: the slots that were opened after it.
pub(super) fn unpruned(
    scene: &Scene<'_>,
    slot: i32,
    newer: &[Slot],
    damage: &Damage,
    loads: &[Load],
    earlier: &[Finding],
) -> Option<Finding> {
    let is_newer = |load: &&Load| newer.iter().any(|newer| newer.slot == load.slot);
    let left = loads.iter().filter(is_newer).map(|load| load.size.dead_bytes).sum();
    let own = loads.iter().find(|load| load.slot == slot);
    let is_new = newer.iter().any(|slot| scene.age(slot.opened_us) < PRUNED_WITHIN);
    let faulty = |fault: Fault| (Severity::Warning, format!("cannot be pruned because {fault}."));
    let (severity, why) = if damage.passed_over > 0 {
        faulty(Fault::PassedOver { jobs: damage.passed_over })
    } else if damage.bodies_missing > 0 {
        faulty(Fault::BodyMissing { rows: damage.bodies_missing })
    } else if own.is_some_and(|own| has_wasted_its_size(own.size.bytes, own.carried_hint, left)) {
        let left = human_bytes(left);
        let why = format!(
            "may no longer be pruned automatically. Newer slots hold {left} of dead rows, which suggests that its prune failed repeatedly and the maintenance leader has stopped retrying. Fix the error in the leader's log, then run `awa prune --slot {slot}`."
        );
        (Severity::Warning, why)
    } else if is_new || earlier.iter().any(|found| STOP_PRUNES.contains(&found.problem)) {
        return None;
    } else {
        let why = format!(
            "has not been pruned, although no job, lock or backup blocks it. Run `awa prune --slot {slot}` to prune it now, or to see why that fails. Otherwise the maintenance leader retries shortly and logs any error. The leader waits up to 2 h if the prune would mostly copy failed jobs."
        );
        (Severity::Note, why)
    };
    let found = blocked(scene, severity, format!("Slot {slot} of the job ring {why}"));
    Some(
        found.mended_by(
            Command::new(scene.schema, "explain prune").option("slot", &slot.to_string()),
        ),
    )
}

/// The first unclaimed position of a slot.
#[derive(Debug, Deserialize)]
pub(super) struct Unclaimed {
    pub(super) held_by: Option<i64>,
}

/// Reports unclaimed rows in a slot where no queue has a waiting job. The `statement` deletes them.
pub(super) fn unreachable(scene: &Scene<'_>, slot: i32, statement: &str) -> Finding {
    let sentence = format!(
        "Slot {slot} of the job ring cannot be pruned because it contains jobs that belong to no queue, so no worker can claim them. The schema's owner can delete them."
    );
    blocked(scene, Severity::Warning, sentence).mended_by(format!("{};", statement.trim()))
}
