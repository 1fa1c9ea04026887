//! The properties of the TLA+ models in `correctness/`, stated over the World.
//! `correctness/storage/MAPPING.md` relates the two.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use awa_core::ops::{Prune, PruneOutcome, PruneRun, Rotate, RotateOutcome};
use awa_core::{JobId, JobState, Location, Ring, Slot, SlotState};

use super::World;
use super::ghost::{Ghost, PruneTxn};
use super::lock::SessionId;
use super::rows::Body;
use super::table::View;
use crate::Broken;
use crate::drive::run;

/// `Err` describes the violation.
type Checked = Result<(), String>;

macro_rules! properties {
    ($($(#[$doc:meta])* $name:ident = $check:ident,)*) => {
        /// A property of the TLA+ models, under its name there. See [`World::check_property`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Property {
            $($(#[$doc])* $name,)*
        }

        impl Property {
            /// Every property.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name in the model, and in the [`Broken`] that reports a violation.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }

            fn check(self, state: &State<'_>) -> Checked {
                match self {
                    $(Self::$name => state.$check(),)*
                }
            }
        }
    };
}

properties! {
    /// Every enqueued job is exactly one of: waiting, running, terminal, pruned, deleted.
    /// A job that is restored from its kept body is no longer pruned.
    EachJobInOnePlace = each_job_in_one_place,
    /// Counters, deltas, compact successes and rollups add up to the terminal rows ever written,
    /// less those that were retried or deleted. Every restore from a kept body is counted too.
    ExactCounts = exact_counts,
    /// While counters are trusted, each equals a scan of its rows once its deltas are added.
    CountersMatchRows = counters_match_rows,
    /// The rollups' count of failures equals the failures that prunes dropped.
    SplitIsExact = split_is_exact,
    /// No prune has dropped a failure inside the retention floor.
    FailedInsideFloorSurvives = failed_inside_floor_survives,
    /// A narrow or compact terminal row has its ready row.
    TerminalHasRetainedReadyBody = terminal_has_retained_ready_body,
    /// A wide terminal row has its own job's kind, arguments, attempt limit, creation time and key.
    WideBodyIsItsOwn = wide_body_is_its_own,
    /// A terminal row other than a failure stays in the segment of its ready row.
    OnlyFailedIsCarried = only_failed_is_carried,
    /// The destination of a prune in progress is the ring's open segment.
    DestinationIsCurrent = destination_is_current,
    /// Only the cursor's slot is open, and a prune in progress works on a sealed slot.
    RingIsSound = ring_is_sound,
    /// No commit has lowered the rollups' count of failures.
    PrunedFailedNeverFalls = pruned_failed_never_falls,
    /// No commit has removed a ready row without emptying its slot.
    ReadyLeavesBySlot = ready_leaves_by_slot,
    /// Liveness: if at least two slots of the queue ring hold no unfinished job, maintenance can
    /// rotate it twice around, although none of those jobs ever finishes.
    RingNeverStops = ring_never_stops,
    /// Liveness: one round of maintenance prunes every sealed slot without an unfinished job.
    FreeSlotIsPruned = free_slot_is_pruned,
    /// A failure in the dead-letter ring has its own body.
    DeadLetterIsWide = dead_letter_is_wide,
    /// A receipt has at most one closure, of either kind.
    ReceiptClosedOnce = receipt_closed_once,
    /// A lease belongs to an open attempt, which has no other.
    LeaseHasOpenReceipt = lease_has_open_receipt,
    /// A pruned queue slot holds only stale producers' jobs and what became of them.
    PruneReclaimsSegment = prune_reclaims_segment,
    /// A receipt that was ever closed is closed for as long as its claim is stored.
    ClosedReceiptStaysClosed = closed_receipt_stays_closed,
    /// A job that is stored has its args in all its ready rows.
    StoredJobIsNotBlank = stored_job_is_not_blank,
    /// No ready row has the args or the payload of a deleted job.
    DeletedJobIsBlank = deleted_job_is_blank,
    /// No prune has dropped a failure that a repair needed at its survey. A prune before v063 is exempt.
    NeededFailureSurvives = needed_failure_survives,
    /// A pruned failure has no kept body and never comes back, unless it was pruned before v063.
    PrunedFailureIsGone = pruned_failure_is_gone,
    /// No prune has carried an expired failure that no repair needed at its survey.
    ExpiredFailuresAreDropped = expired_failures_are_dropped,
}

impl Property {
    /// Whether this is a liveness property. Its check is bounded and costs more: it runs
    /// maintenance on a copy of the World in which all open transactions have rolled back.
    #[must_use]
    pub const fn is_liveness(self) -> bool {
        matches!(self, Self::RingNeverStops | Self::FreeSlotIsPruned)
    }
}

impl World {
    /// Checks a property. This is valid between any two statements.
    ///
    /// # Errors
    /// The property is violated.
    ///
    /// # Panics
    /// [`World::record_history`] was not called.
    pub fn check_property(&self, property: Property) -> Result<(), Broken> {
        let ghost = self.ghost.as_deref().expect("properties need World::record_history");
        let state = State { world: self, view: self.committed(), ghost };
        property.check(&state).map_err(|detail| Broken { name: property.name(), detail })
    }

    /// Checks every safety property.
    ///
    /// # Errors
    /// The first that is violated.
    ///
    /// # Panics
    /// [`World::record_history`] was not called.
    pub fn check_safety(&self) -> Result<(), Broken> {
        let mut safety = Property::ALL.iter().filter(|property| !property.is_liveness());
        safety.try_for_each(|property| self.check_property(*property))
    }
}

fn require(holds: bool, violation: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(violation()) }
}

/// The models' variables: committed rows, open prunes and history.
struct State<'a> {
    world: &'a World,
    view: View,
    ghost: &'a Ghost,
}

impl State<'_> {
    fn each_job_in_one_place(&self) -> Checked {
        let Ghost { jobs, gone, deleted, .. } = self.ghost;
        let stored = self.world.places(&self.view).into_iter().map(|place| place.job);
        let mut places: BTreeMap<JobId, usize> = jobs.keys().map(|job| (*job, 0)).collect();
        let pruned = gone.iter().filter(|row| !row.is_restored).map(|row| row.job);
        for job in stored.chain(pruned).chain(deleted.iter().copied()) {
            *places.entry(job).or_default() += 1;
        }
        if let Some((job, count)) = places.iter().find(|(_, count)| **count != 1) {
            return Err(format!("job {job} is in {count} places"));
        }
        let (enqueued, found) = (self.world.enqueued, places.len() as i64);
        require(enqueued == found, || format!("{enqueued} jobs were enqueued, {found} appeared"))
    }

    fn exact_counts(&self) -> Checked {
        let Self { world, view, ghost } = self;
        // Readers scan while the counters aren't trusted.
        let counters =
            if world.trusts(view) { world.told_counters(view) } else { world.scan_counters(view) };
        let compact: usize = world.tables.compact.seen(view).map(|c| c.jobs.len()).sum();
        let compact = compact as i64 - world.tables.hidden.seen(view).count() as i64;
        let rolled = world.rolled_up(view);
        let counted = counters.values().sum::<i64>() + compact + rolled.other + rolled.failed;
        require(counted == ghost.facts, || {
            format!("{} jobs have ended, {counted} are counted", ghost.facts)
        })?;
        let restored = ghost.gone.iter().filter(|row| row.is_restored).count() as i64;
        let counted = world.restored();
        require(counted == restored, || {
            format!("{restored} jobs were restored, {counted} are counted")
        })
    }

    fn counters_match_rows(&self) -> Checked {
        self.world.check_counters(&self.view).map_err(|broken| broken.detail)
    }

    fn split_is_exact(&self) -> Checked {
        let counted = self.world.rolled_up(&self.view).failed;
        let dropped = self.ghost.gone.iter().filter(|row| row.is_failed).count() as i64;
        require(counted == dropped, || format!("{dropped} failures dropped, {counted} counted"))
    }

    fn failed_inside_floor_survives(&self) -> Checked {
        let Ghost { gone, floor, .. } = self.ghost;
        let Some(row) = gone.iter().find(|row| row.is_inside_floor) else { return Ok(()) };
        Err(format!("job {} was pruned inside a floor of at least {floor}", row.job))
    }

    fn needed_failure_survives(&self) -> Checked {
        let Some(row) = self.ghost.gone.iter().find(|row| row.was_needed) else { return Ok(()) };
        Err(format!("job {} was pruned although a repair needed it", row.job))
    }

    fn pruned_failure_is_gone(&self) -> Checked {
        let promises = self.world.tables.promises.seen(&self.view);
        let kept = promises.filter(|row| row.body.is_some() || row.kept_body.is_some());
        let kept: BTreeSet<JobId> = kept.map(|row| row.promise.job).collect();
        let mut pruned = self.ghost.gone.iter().filter(|row| row.is_failed && row.was_surveyed);
        pruned.try_for_each(|row| {
            require(!row.is_restored && !kept.contains(&row.job), || {
                format!("job {} was pruned, but its body was kept", row.job)
            })
        })
    }

    fn expired_failures_are_dropped(&self) -> Checked {
        let Some(job) = self.ghost.carried_without_need else { return Ok(()) };
        Err(format!("job {job} was carried past the floor although no repair needed it"))
    }

    fn terminal_has_retained_ready_body(&self) -> Checked {
        self.world.check_bodies(&self.view).map_err(|broken| broken.detail)
    }

    fn wide_body_is_its_own(&self) -> Checked {
        // The payload and `run_at` change in the course of a job's life.
        fn identity(body: &Body) -> impl PartialEq {
            (&body.kind, &body.args, body.max_attempts, body.created_at, body.key)
        }
        self.world.tables.done.seen(&self.view).try_for_each(|row| {
            let Some(body) = &row.body else { return Ok(()) };
            let own = self.ghost.jobs.get(&row.job);
            require(own.is_some_and(|own| identity(own) == identity(body)), || {
                format!("job {} has {body:?} instead of {own:?}", row.job)
            })
        })
    }

    fn stored_job_is_not_blank(&self) -> Checked {
        let Self { world, view, ghost } = self;
        let stored = BTreeSet::from_iter(world.places(view).into_iter().map(|place| place.job));
        let has_args = |job| ghost.jobs.get(job).is_some_and(|body| body.args != "null");
        world.tables.ready.seen(view).filter(|row| row.is_blank()).try_for_each(|row| {
            require(!stored.contains(&row.job) || !has_args(&row.job), || {
                format!("job {} is stored, but its row in {} is blank", row.job, row.at)
            })
        })
    }

    fn deleted_job_is_blank(&self) -> Checked {
        self.world.tables.ready.seen(&self.view).try_for_each(|row| {
            require(row.is_blank() || !self.ghost.deleted.contains(&row.job), || {
                format!("job {} is deleted, but its row in {} has its body", row.job, row.at)
            })
        })
    }

    fn only_failed_is_carried(&self) -> Checked {
        let Self { world, view, ghost } = self;
        let ready: BTreeSet<_> = world.tables.ready.seen(view).map(|r| (r.job, r.at)).collect();
        let is_home = |place| ready.contains(&place) || ghost.standalone.contains(&place);
        world.terminal_rows(view).iter().try_for_each(|row| {
            require(row.state == JobState::Failed || is_home((row.job, row.at)), || {
                format!("{} job {} is in {} without its ready row", row.state, row.job, row.at)
            })
        })
    }

    fn prunes(&self) -> impl Iterator<Item = PruneTxn> {
        self.world.sessions.values().filter_map(|txn| txn.ghost.as_ref()?.prune)
    }

    fn destination_is_current(&self) -> Checked {
        self.prunes().try_for_each(|PruneTxn { ring, to, .. }| {
            let open = self.world.open(&self.view, ring);
            require(to == open, || format!("{ring}: a prune carries to {to}, but {open} is open"))
        })
    }

    fn ring_is_sound(&self) -> Checked {
        for ring in Ring::ALL {
            self.world.check_open_slot(&self.view, ring).map_err(|broken| broken.detail)?;
        }
        self.prunes().try_for_each(|PruneTxn { ring, victim, .. }| {
            require(sealed_slots(self.world, ring).contains(&victim), || {
                format!("{ring}: a prune works on {victim}, which is not sealed")
            })
        })
    }

    fn pruned_failed_never_falls(&self) -> Checked {
        let Some((was, is)) = self.ghost.pruned_failed_fell else { return Ok(()) };
        Err(format!("the count of pruned failures fell from {was} to {is}"))
    }

    fn ready_leaves_by_slot(&self) -> Checked {
        let Some(row) = &self.ghost.left_alone else { return Ok(()) };
        Err(format!("the ready row of job {} left {}, and others stayed", row.job, row.at))
    }

    fn dead_letter_is_wide(&self) -> Checked {
        self.world.tables.done.seen(&self.view).try_for_each(|row| {
            let place = (Ring::of_history(row.at.slot), row.state);
            require(place != (Ring::DeadLetter, JobState::Failed) || row.body.is_some(), || {
                format!("job {} is in {} without its body", row.job, row.at)
            })
        })
    }

    fn receipt_closed_once(&self) -> Checked {
        self.world.check_closures(&self.view).map_err(|broken| broken.detail)
    }

    fn lease_has_open_receipt(&self) -> Checked {
        self.world.stray_lease(&self.view).map_or(Ok(()), Err)
    }

    fn prune_reclaims_segment(&self) -> Checked {
        self.world.check_pruned_slots(&self.view, Ring::Queue).map_err(|broken| broken.detail)
    }

    fn closed_receipt_stays_closed(&self) -> Checked {
        self.world.open_claims(&self.view, |_| true).keys().try_for_each(|receipt| {
            require(!self.ghost.closed.contains(receipt), || format!("{receipt} is open again"))
        })
    }

    fn ring_never_stops(&self) -> Checked {
        let (occupied, slots) = (self.occupied(), self.world.slots_of(Ring::Queue).count());
        // The model's `too-many-stragglers`.
        if occupied.len() + 2 > slots {
            return Ok(());
        }
        let mut world = self.at_rest();
        for _ in 0..2 * slots {
            for slot in sealed_slots(&world, Ring::Queue) {
                self.prune(&mut world, slot)?;
            }
            match run(&mut world, MAINTENANCE, Rotate::ring(Ring::Queue)) {
                Ok(Ok(RotateOutcome::Rotated { .. })) => {}
                other => return Err(format!("only {occupied:?} are in use, but {other:?}")),
            }
        }
        Ok(())
    }

    fn free_slot_is_pruned(&self) -> Checked {
        let (occupied, mut world) = (self.occupied(), self.at_rest());
        sealed_slots(self.world, Ring::Queue).into_iter().try_for_each(|slot| {
            let outcome = self.prune(&mut world, slot)?;
            let is_pruned = matches!(outcome, PruneOutcome::Pruned { .. });
            require(is_pruned || occupied.contains(&slot), || {
                format!("{slot} holds no unfinished job, but {outcome}")
            })
        })
    }

    /// The slots with an `occupant`: a job that waits or runs.
    fn occupied(&self) -> BTreeSet<Slot> {
        let slot = |at| match at {
            Location::Ready(row) | Location::Running(row) => Some(row.slot),
            Location::Deferred { .. } | Location::Compact(_) | Location::Terminal { .. } => None,
        };
        self.world.places(&self.view).into_iter().filter_map(|place| slot(place.at)).collect()
    }

    /// The model's `Fairness`: a copy of the World in which every transaction has ended.
    fn at_rest(&self) -> World {
        let mut world = World { ghost: None, ..self.world.clone() };
        self.world.sessions.keys().for_each(|s| world.crash(*s));
        world
    }

    /// Prunes a slot as maintenance does.
    fn prune(&self, world: &mut World, slot: Slot) -> Result<PruneOutcome, String> {
        let mut prune = PruneRun::new(Prune::slot(Ring::Queue, slot, self.ghost.floor));
        loop {
            match run(world, MAINTENANCE, prune) {
                Ok(Ok(ControlFlow::Continue(next))) => prune = next,
                Ok(Ok(ControlFlow::Break(result))) => return Ok(result.outcome),
                other => return Err(format!("pruning {slot}: {other:?}")),
            }
        }
    }
}

const MAINTENANCE: SessionId = SessionId(0);

fn sealed_slots(world: &World, ring: Ring) -> Vec<Slot> {
    let view = world.committed();
    let slots = world.tables.slots.seen(&view);
    slots.filter(|r| r.ring == ring && r.state == SlotState::Sealed).map(|r| r.slot).collect()
}
