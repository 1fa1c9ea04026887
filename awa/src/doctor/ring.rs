//! The job ring: slots that can't be emptied, and the time until none is free.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::core::runtime::policy::RingPolicyConfig;
use awa_driver::core::{self, Instant, JobId};
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, span};

/// A slot of the job ring, with its oldest job that nobody has claimed.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Slot {
    pub(super) slot: i32,
    state: String,
    pub(super) opened_us: i64,
    sealed_us: Option<i64>,
    queue: Option<String>,
    job: Option<i64>,
    due_us: Option<i64>,
}

impl Slot {
    pub(super) fn is_open(&self) -> bool {
        self.state == "open"
    }

    pub(super) fn is_free(&self) -> bool {
        self.state == "pruned"
    }

    /// Whether it is sealed and has waiting jobs.
    pub(super) fn has_backlog(&self) -> bool {
        self.state == "sealed" && self.job.is_some()
    }

    /// Whether it is sealed and all its jobs have ended.
    pub(super) fn is_finished(&self, attempts: &[Attempt]) -> bool {
        self.state == "sealed"
            && self.job.is_none()
            && attempts.iter().all(|of| of.slot != self.slot)
    }
}

/// The oldest attempt in a slot that has not ended.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Attempt {
    slot: i32,
    queue: Option<String>,
    claimed_us: i64,
    job: i64,
}

/// The free slots are few if they are no more than one in this many. With more of them, all others may well hold jobs that run for long.
const FEW: usize = 4;
/// The free slots that maintenance keeps ready.
pub(super) const RESERVE: usize = 2;
/// A ring is reported if it will be full within this time.
const SOON: Duration = Duration::from_secs(24 * 3600);
/// A ring that will be full within this time is urgent.
const VERY_SOON: Duration = Duration::from_secs(3600);

/// Something that keeps slots from being emptied.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Blocker {
    /// A job of this queue waits.
    Waiting(String),
    /// This job is running.
    Running(i64),
}

/// Reports slots that can't be emptied, once they should be, and a ring that is or will be full.
pub(super) fn judge(scene: &Scene<'_>, slots: &[Slot], attempts: &[Attempt]) -> Vec<Finding> {
    let free = slots.iter().filter(|slot| slot.is_free()).count();
    let sealed: Vec<_> = slots.iter().filter(|slot| slot.state == "sealed").collect();
    let is_running = |slot: &Slot| attempts.iter().any(|attempt| attempt.slot == slot.slot);
    // Maintenance moves waiting jobs once it needs their slots, so they are no problem before that.
    let lacks_reserve = free < RESERVE;
    let all_blocked =
        sealed.iter().all(|slot| (lacks_reserve && slot.job.is_some()) || is_running(slot));
    let is_narrow = free * FEW <= slots.len();
    let left = if all_blocked && is_narrow { time_left(scene.now, slots) } else { None };
    let left = left.filter(|left| *left < SOON);
    let is_short = free == 0 || left.is_some();
    let mut found: Vec<_> = fullness(scene, slots, free, left).into_iter().collect();
    // A slot whose history is still kept is not blocked: nobody would empty it yet.
    let kept = Duration::from(RingPolicyConfig::COMPLETED_RETENTION_DEFAULT);
    let is_due = |slot: &&Slot| is_short || slot.sealed_us.is_some_and(|us| scene.age(us) > kept);
    let due: Vec<_> = sealed.into_iter().filter(is_due).collect();
    found.extend(blockers(scene, &due, attempts, lacks_reserve));
    found
}

/// The time until the free slots are used up, if those that are sealed stay blocked and slots are filled as fast as the last ones.
fn time_left(now: Instant, slots: &[Slot]) -> Option<Duration> {
    let age = |slot: &Slot| Duration::from(now.since(Instant::from_unix_us(slot.opened_us)));
    let all = |state: &'static str| slots.iter().filter(move |slot| slot.state == state);
    let open_for = age(all("open").next()?);
    let filled = all("sealed").map(age).max()?.saturating_sub(open_for);
    // An open slot that has lasted longer than the last ones shows that fewer jobs come now.
    let each = open_for.max(filled / u32::try_from(all("sealed").count()).ok()?);
    let free = u32::try_from(all("pruned").count() + 1).ok()?;
    Some((each * free).saturating_sub(open_for))
}

/// The jobs that block pruning of the job ring, and an estimate of when the ring will be full.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RingOutlook {
    /// The longest-waiting and the longest-running job in each slot.
    pub pins: Vec<SlotPin>,
    /// The time until the ring is full if nothing is pruned and slots keep filling at the recent
    /// rate. `None` if no slot is sealed.
    pub full_in: Option<Duration>,
}

/// A job that prevents its slot from being pruned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SlotPin {
    /// The slot.
    pub slot: core::Slot,
    /// The job.
    pub job: JobId,
    /// `true` if the job is `running`, `false` if it is `available`.
    pub is_running: bool,
    /// When the job was claimed or became due, by the database clock.
    pub since: Instant,
}

pub(super) fn outlook(now: Instant, slots: &[Slot], attempts: &[Attempt]) -> RingOutlook {
    let pin = |slot, job, is_running, us| SlotPin {
        slot: core::Slot(slot),
        job: JobId(job),
        is_running,
        since: Instant::from_unix_us(us),
    };
    let waiting = slots.iter().filter_map(|of| Some(pin(of.slot, of.job?, false, of.due_us?)));
    let running = attempts.iter().map(|of| pin(of.slot, of.job, true, of.claimed_us));
    RingOutlook { pins: waiting.chain(running).collect(), full_in: time_left(now, slots) }
}

fn fullness(
    scene: &Scene<'_>,
    slots: &[Slot],
    free: usize,
    left: Option<Duration>,
) -> Option<Finding> {
    let found = |severity, sentence| {
        Finding::new(Problem::RingFull, severity, scene.schema.as_str(), sentence)
            .mended_by(Command::new(scene.schema, "explain prune"))
    };
    if free == 0 {
        let open = slots.iter().find(|slot| slot.is_open())?;
        let since = scene.since(open.opened_us);
        let sentence = format!(
            "The job ring has had no free slot {since}: slot {} receives all new jobs and will grow until another slot can be pruned.",
            open.slot
        );
        return Some(found(Severity::Urgent, sentence).begun(open.opened_us));
    }
    let left = left?;
    let severity = if left < VERY_SOON { Severity::Urgent } else { Severity::Warning };
    let sentence = format!(
        "The job ring will be full in about {}: {free} of its {} slots are free, and none of the others can be pruned.",
        span(left),
        slots.len()
    );
    Some(found(severity, sentence))
}

/// A finding for each thing that keeps some of these slots from being emptied.
fn blockers(
    scene: &Scene<'_>,
    due: &[&Slot],
    attempts: &[Attempt],
    lacks_reserve: bool,
) -> Vec<Finding> {
    let mut by_blocker: BTreeMap<Blocker, (Vec<i32>, i64, i64)> = BTreeMap::new();
    let mut note = |blocker, slot, job, since_us| {
        let entry = by_blocker.entry(blocker).or_insert((Vec::new(), job, since_us));
        entry.0.push(slot);
        if since_us < entry.2 {
            (entry.1, entry.2) = (job, since_us);
        }
    };
    for slot in due {
        if let (Some(queue), Some(job), Some(us)) = (&slot.queue, slot.job, slot.due_us)
            && lacks_reserve
        {
            note(Blocker::Waiting(queue.clone()), slot.slot, job, us);
        }
        for attempt in attempts.iter().filter(|attempt| attempt.slot == slot.slot) {
            note(Blocker::Running(attempt.job), slot.slot, attempt.job, attempt.claimed_us);
        }
    }
    let found = by_blocker.into_iter().map(|(blocker, (slots, job, since_us))| {
        let (these, since) = (numbered(&slots), scene.since(since_us));
        let (subject, why) = match blocker {
            Blocker::Waiting(queue) => {
                let why = format!(
                    "job {job} in queue {queue:?} has been waiting {since}. Maintenance moves waiting jobs to the open slot when that frees enough space. If the ring is full, run `awa prune` to move them now."
                );
                (queue, why)
            }
            Blocker::Running(job) => {
                let queue = attempts.iter().find(|attempt| attempt.job == job);
                let queue = queue.and_then(|attempt| attempt.queue.as_deref()).unwrap_or("unknown");
                let why = format!(
                    "job {job} in queue {queue:?} has been running {since}. If it is stuck, use `awa cancel`."
                );
                (job.to_string(), why)
            }
        };
        let sentence = format!("{these} of the job ring cannot be pruned because {why}");
        Finding::new(Problem::SlotBlocked, Severity::Warning, subject, sentence)
            .begun(since_us)
            .mended_by(Command::new(scene.schema, "show").name(&job.to_string()))
    });
    found.collect()
}

/// `Slot 3`, `Slots 1, 2 and 5`.
pub(super) fn numbered(slots: &[i32]) -> String {
    let mut slots = slots.to_vec();
    slots.sort_unstable();
    match slots.as_slice() {
        [] => "No slot".to_owned(),
        [one] => format!("Slot {one}"),
        [others @ .., last] => {
            let others: Vec<_> = others.iter().map(i32::to_string).collect();
            format!("Slots {} and {last}", others.join(", "))
        }
    }
}
