//! Prunes a sealed slot in one transaction (`R032-12`): carries failures that can still be retried
//! to the open segment, folds the other ended jobs into the permanent counts, and truncates the
//! slot.
//!
//! The ring's lock comes first and is held to the end (`R032-13`), then the slot's row, then the
//! children (`R032-14`). Gates are probed before any lock on a child, so that a slot in use costs
//! nobody anything, and again once writers are locked out. That result holds until COMMIT.
//! Everything that costs in proportion to terminal rows happens while readers and claims go on (law
//! 14); under the exclusive lock, only a few waiting jobs may be moved before TRUNCATE and COMMIT.
//! COMMIT is withheld unless the survey, the rows that the carry inserted, the deltas appended with
//! them and the fold's own scan agree.
//!
//! A slot with waiting jobs stays, unless the ring needs it and they are few: then they are moved
//! ([`Prune::with_waiting`]).
//!
//! Likewise, a claim slot with open receipts stays unless they are carried ([`Prune::with_receipts`]).
//!
//! Completed jobs of queues that keep them are moved to the dead letters before, by [`KeepCompleted`](super::KeepCompleted).
//! A prune that finds any leaves its slot.
//!
//! A slot of dead letters is pruned when all of them are past the floor, and nothing of it is carried. Their ages are read
//! once writers are locked out: a flush that had looked up the slot before it was sealed may add a failure late.

use alloc::vec;
use alloc::vec::Vec;
use core::fmt;
use core::num::NonZeroU32;

use super::books::{balance, counted, sum};
use super::gates::{Gates, Held, WholeRing};
use super::{End, Ended, Operation, Transaction, carry, retention};
use crate::damage::Miscount;
use crate::fault::Fault;
use crate::ids::Generation;
use crate::job::{TerminalSurvey, WaitingJobs};
use crate::limits::LOCK_TIMEOUT_MS;
use crate::retention::StoredRetention;
use crate::ring::{Ring, RingView, Segment, Slot, SlotState};
use crate::rules::{Cutoff, Floor};
use crate::step::Gate;
use crate::step::ask::{
    CarryForward, CarryWaiting, Exclude, ExcludeWriters, FoldRollup, LockRing, LockSlot,
    MarkPruned, MeasureWaiting, ReadRetention, SurveyTerminal, Truncate,
};

/// The default wait for an exclusive lock; never zero, which PostgreSQL takes for "for ever".
const LOCK_TIMEOUT_DEFAULT: NonZeroU32 = NonZeroU32::new(LOCK_TIMEOUT_MS).expect("not zero");

/// Prunes one slot of one ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Prune {
    ring: Ring,
    slot: Option<Slot>,
    floor: Floor,
    timeout_ms: NonZeroU32,
    takes_waiting: bool,
    takes_receipts: bool,
    uses_stored: bool,
}

/// The result of a prune (`R032-15`). Only `Pruned` changed anything. Maintenance tells the ring's
/// policy of all others as a [`crate::runtime::policy::BlockedReason`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PruneOutcome {
    /// No slot is sealed.
    Noop,
    /// The slot that was named is not sealed; `None`: the ring has no such slot. The open slot is
    /// never pruned.
    NotSealed {
        /// The slot.
        slot: Slot,
        /// Its state.
        state: Option<SlotState>,
    },
    /// Another session held a lock for too long (`R032-14`).
    Blocked {
        /// The slot.
        slot: Slot,
    },
    /// Something in the slot is still in use.
    SkippedActive {
        /// The slot.
        slot: Slot,
        /// The gate that is held.
        reason: Gate,
        /// The first thing that holds it: see [`Gate`].
        witness: i64,
    },
    /// The slot holds jobs that are to be kept: dead letters that are still inside the floor; or completed jobs that
    /// [`KeepCompleted`](super::KeepCompleted) must move first. Also returned if the stored retention grew meanwhile.
    Retained {
        /// The slot.
        slot: Slot,
        /// How many.
        jobs: i64,
    },
    /// The slot holds rows that a prune may neither drop nor carry. It stays as it is until an
    /// operator has discarded them (H30); other slots are still pruned.
    Faulty {
        /// The slot.
        slot: Slot,
        /// The fault.
        fault: Fault,
    },
    /// The slot is empty and can be opened again.
    Pruned {
        /// The slot.
        slot: Slot,
        /// The generation that was pruned.
        generation: Generation,
        /// Failures inside the floor, now in the open segment; 0 for the lease and the claim ring.
        carried_failed_rows: i64,
        /// Waiting jobs, now in the open segment, if the prune was to move them.
        carried_waiting: i64,
        /// Failures past the floor, now in the permanent count.
        folded_failed: i64,
        /// Successes and cancellations, now in the permanent count.
        folded_other: i64,
        /// Counters of the slot that were wrong. They are gone with it: carried and folded jobs
        /// were counted from the rows themselves, so that all counts are right now.
        miscounts: Vec<Miscount>,
    },
}

/// The slot to prune, and the state of the ring when its lock was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Victim {
    pub(super) segment: Segment,
    to: Segment,
    pub(super) cutoff: Option<Cutoff>,
}

/// Counts of a slot's rows by what the prune does with them.
#[derive(Debug, Default)]
struct Books {
    carried: i64,
    waiting: i64,
    failed: i64,
    other: i64,
    miscounts: Vec<Miscount>,
}

impl fmt::Display for PruneOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Noop => f.write_str("nothing to prune: no slot is sealed"),
            Self::NotSealed { slot, state: Some(state) } => {
                write!(f, "{slot} is {state}, not sealed")
            }
            Self::NotSealed { slot, state: None } => write!(f, "the ring has no {slot}"),
            Self::Blocked { slot } => {
                write!(f, "{slot} is blocked: another session held a lock for too long")
            }
            Self::SkippedActive { slot, reason, witness } => {
                write!(f, "{slot} is in use: {reason}, the first is {witness}")
            }
            Self::Retained { slot, jobs } => {
                write!(f, "{slot} stays: {jobs} of its jobs are to be kept")
            }
            Self::Faulty { slot, fault } => write!(f, "{slot} stays as it is: {fault}"),
            Self::Pruned {
                slot,
                generation,
                carried_failed_rows,
                carried_waiting,
                folded_failed,
                folded_other,
                miscounts,
            } => {
                write!(
                    f,
                    "{slot} {generation} is pruned: {carried_failed_rows} failures carried, \
                 {folded_failed} failures and {folded_other} other jobs folded"
                )?;
                if *carried_waiting > 0 {
                    write!(f, "; {carried_waiting} waiting jobs moved to the open slot")?;
                }
                miscounts.iter().try_for_each(|miscount| write!(f, "; corrected: {miscount}"))
            }
        }
    }
}

impl Prune {
    /// Prunes the oldest sealed slot of `ring` (`R032-01`). Failures younger than `floor` are carried;
    /// the lease and the claim ring hold none.
    #[must_use]
    pub const fn oldest(ring: Ring, floor: Floor) -> Self {
        let timeout_ms = LOCK_TIMEOUT_DEFAULT;
        let (takes_waiting, takes_receipts, uses_stored) = (false, false, false);
        Self { ring, slot: None, floor, timeout_ms, takes_waiting, takes_receipts, uses_stored }
    }

    /// Prunes `slot`, for when the oldest one is held (law 7).
    #[must_use]
    pub const fn slot(ring: Ring, slot: Slot, floor: Floor) -> Self {
        let mut one = Self::oldest(ring, floor);
        one.slot = Some(slot);
        one
    }

    /// Waits `timeout_ms` at most for each lock on the slot's children.
    #[must_use]
    pub const fn waiting(mut self, timeout_ms: NonZeroU32) -> Self {
        self.timeout_ms = timeout_ms;
        self
    }

    /// Also moves waiting jobs to the open segment, if they are no more than
    /// [`WAITING_CARRIED_MAX`](crate::limits::WAITING_CARRIED_MAX). For the queue ring, when it
    /// needs the slot: the same jobs may be copied again when the ring has turned.
    ///
    /// Each job is appended to the open segment under its own position, and the slot truncated, in
    /// one transaction. So readers find the job in exactly one place, and no claimer's window
    /// becomes wrong (docs/VISIBILITY.md, section 10).
    #[must_use]
    pub const fn with_waiting(mut self) -> Self {
        self.takes_waiting = true;
        self
    }

    /// Also carries open receipts to the open slot, if the installation is activated and they are no more than
    /// [`RECEIPTS_CARRIED_MAX`](crate::limits::RECEIPTS_CARRIED_MAX). For the claim ring, when it needs the slot.
    #[must_use]
    pub const fn with_receipts(mut self) -> Self {
        self.takes_receipts = true;
        self
    }

    /// Uses the stored retention if it is longer than the floor, even if it is raised meanwhile.
    #[must_use]
    pub const fn with_stored_retention(mut self) -> Self {
        self.uses_stored = matches!(self.ring, Ring::Queue | Ring::DeadLetter);
        self
    }

    pub(super) fn read_stored(&self) -> Option<ReadRetention> {
        self.uses_stored.then_some(ReadRetention)
    }

    pub(super) fn adopt(&mut self, stored: Option<StoredRetention>) {
        self.floor = stored.unwrap_or_default().floor(self.ring, self.floor);
    }

    pub(super) const fn ring(&self) -> Ring {
        self.ring
    }

    /// The gates that must be free in `slot`, in the order of a job's life. Each gate has a
    /// snapshot of its own, and claims go on between them: a job that moves on is found by the next
    /// gate only if that is the gate of its new state
    /// (`Mutation::GatesSwapped` in the explorer).
    pub(super) fn gates(&self, slot: Slot) -> Vec<Gate> {
        match self.ring {
            Ring::Queue if self.takes_waiting => {
                vec![Gate::OpenReceipts(slot), Gate::ActiveLeases(slot)]
            }
            Ring::Queue => {
                vec![Gate::PendingReady(slot), Gate::OpenReceipts(slot), Gate::ActiveLeases(slot)]
            }
            Ring::Lease => vec![Gate::HeldLeases(slot)],
            Ring::Claim => vec![Gate::OpenClaims(slot)],
            Ring::DeadLetter => vec![],
        }
    }

    /// Chooses the slot to prune, or gives the outcome if there is none.
    pub(super) fn choose(&self, view: &RingView) -> Result<Victim, PruneOutcome> {
        let chosen = match self.slot {
            None => view.sealed_oldest_first().first().copied().ok_or(PruneOutcome::Noop)?,
            Some(slot) => {
                let found = view.slot(slot).copied();
                let sealed = found.filter(|s| s.state == SlotState::Sealed);
                let state = found.map(|s| s.state);
                sealed.ok_or(PruneOutcome::NotSealed { slot, state })?
            }
        };
        let cutoff = self.floor.cutoff(view.now);
        Ok(Victim { segment: chosen.segment(), to: view.current, cutoff })
    }

    /// Asks what is in use in `slot`, and which waiting jobs may be moved.
    fn look(&self, slot: Slot) -> (Option<MeasureWaiting>, Gates) {
        (self.measure(slot), Gates(self.gates(slot)))
    }

    fn measure(&self, slot: Slot) -> Option<MeasureWaiting> {
        self.takes_waiting.then_some(MeasureWaiting { slot })
    }

    async fn empty(&self, tx: &mut impl Transaction, victim: Victim) -> Ended<Books, PruneOutcome> {
        let (ring, slot, timeout_ms) = (self.ring, victim.segment.slot, self.timeout_ms.get());
        let lock = LockSlot { ring, slot };
        let exclude = Exclude { ring, slot, timeout_ms };
        let carries_to = self.takes_receipts.then_some(victim.to.slot);
        let mut books = Books::default();
        match ring {
            Ring::Claim => carry::vacate(tx, slot, carries_to, timeout_ms).await?,
            Ring::Lease => {
                let (_, held) = tx.ask((lock, Gates(self.gates(slot)))).await?;
                free(slot, &held)?;
                let (_, held) = tx.ask((exclude, Gates(self.gates(slot)))).await?;
                free(slot, &held)?;
            }
            Ring::Queue => {
                let (_, looked) = tx.ask((lock, self.look(slot))).await?;
                unused(slot, looked)?;
                let waiting;
                (books, waiting) = self.carry_and_fold(tx, victim).await?;
                self.hold_retention(tx, slot, books.failed).await?;
                // Only a claim of a waiting job can have opened a receipt since the gates passed.
                let measure = waiting.as_ref().map(|_| MeasureWaiting { slot });
                let (_, now) = tx.ask((exclude, measure)).await?;
                still_waiting(slot, waiting.as_ref(), now.flatten().as_ref())?;
                if let Some(jobs) = waiting {
                    books.waiting = carry_waiting(tx, victim, &jobs).await?;
                }
            }
            Ring::DeadLetter => {
                tx.ask(lock).await?;
                books = self.drop_dead_letters(tx, victim).await?;
                let jobs = sum("dead letters of a slot", books.failed, books.other)?;
                self.hold_retention(tx, slot, jobs).await?;
                tx.ask(exclude).await?;
            }
        }
        tx.last((Truncate { ring, slot }, MarkPruned { ring, slot })).await?;
        Ok(books)
    }

    /// Confirms the stored retention before `jobs` are dropped for their age.
    async fn hold_retention(
        &self,
        tx: &mut impl Transaction,
        slot: Slot,
        jobs: i64,
    ) -> Ended<(), PruneOutcome> {
        if !self.uses_stored || jobs == 0 {
            return Ok(());
        }
        retention::hold(tx, (self.ring, slot), self.floor, jobs, self.timeout_ms.get()).await
    }

    /// Folds the slot's dead letters with writers locked out, unless one of them is to be kept.
    async fn drop_dead_letters(
        &self,
        tx: &mut impl Transaction,
        victim: Victim,
    ) -> Ended<Books, PruneOutcome> {
        let Victim { segment: Segment { slot, .. }, cutoff, .. } = victim;
        let exclude = ExcludeWriters { slot, timeout_ms: self.timeout_ms.get() };
        let (_, found) = tx.ask((exclude, SurveyTerminal { slot, cutoff })).await?;
        let books = Books { miscounts: found.miscounts.clone(), ..booked(slot, &found)? };
        if books.carried > 0 {
            return Err(End::With(PruneOutcome::Retained { slot, jobs: books.carried }));
        }
        let (other, failed) = tx.ask(FoldRollup { slot, cutoff }).await?;
        balance("dead letters folded, of those surveyed", books.failed, failed)?;
        balance("other rows folded, of those surveyed", books.other, other)?;
        Ok(books)
    }

    /// Carries and folds terminal rows with writers locked out, while readers and claims go on. A
    /// gate that passes now stays passed: no row can come, and evidence and closures only grow.
    /// Also gives the waiting jobs that the slot held all the time.
    async fn carry_and_fold(
        &self,
        tx: &mut impl Transaction,
        victim: Victim,
    ) -> Ended<(Books, Option<WaitingJobs>), PruneOutcome> {
        let Victim { segment: Segment { slot, .. }, to, cutoff } = victim;
        let exclude = ExcludeWriters { slot, timeout_ms: self.timeout_ms.get() };
        let survey = SurveyTerminal { slot, cutoff };
        let (_, looked, mut found, after) =
            tx.ask((exclude, self.look(slot), survey, self.measure(slot))).await?;
        let waiting = unused(slot, looked)?;
        still_waiting(slot, waiting.as_ref(), after.flatten().as_ref())?;
        // The survey counts waiting jobs among the jobs that claims passed over.
        found.passed_over -= waiting.as_ref().map_or(0, |jobs| jobs.jobs);
        let mut books = booked(slot, &found)?;
        if found.kept > 0 {
            return Err(End::With(PruneOutcome::Retained { slot, jobs: found.kept }));
        }
        books.miscounts = found.miscounts;
        let carry = match cutoff {
            Some(cutoff) => (books.carried > 0).then_some(CarryForward { from: slot, to, cutoff }),
            None => {
                balance("failures to carry without a floor", 0, books.carried)?;
                None
            }
        };
        let fold = FoldRollup { slot, cutoff };
        let (carried, (other, failed), after) = tx.ask((carry, fold, self.measure(slot))).await?;
        still_waiting(slot, waiting.as_ref(), after.flatten().as_ref())?;
        let (rows, deltas) = carried.unwrap_or_default();
        balance("rows carried, of those surveyed", books.carried, rows)?;
        balance("deltas of the rows carried", rows, deltas)?;
        balance("failures folded, of those surveyed", books.failed, failed)?;
        balance("other rows folded, of those surveyed", books.other, other)?;
        Ok((books, waiting))
    }
}

/// Moves waiting jobs to the open segment, once everybody else is locked out of the slot.
async fn carry_waiting(
    tx: &mut impl Transaction,
    victim: Victim,
    jobs: &WaitingJobs,
) -> Ended<i64, PruneOutcome> {
    let slot = victim.segment.slot;
    let (rows, passed_over) = tx.ask(CarryWaiting { from: slot, to: victim.to }).await?;
    let held = passed_over.map(|position| (Gate::PendingReady(slot), position));
    free(slot, held.as_slice())?;
    balance("waiting jobs carried, of those counted", jobs.jobs, rows)?;
    Ok(rows)
}

/// Ends the prune if waiting jobs of the slot were claimed meanwhile. Some may have succeeded
/// since, and the survey and the fold can't both have counted them.
fn still_waiting(
    slot: Slot,
    before: Option<&WaitingJobs>,
    now: Option<&WaitingJobs>,
) -> Result<(), End<PruneOutcome>> {
    match before {
        Some(before) if now.is_none_or(|now| now.jobs != before.jobs) => {
            Err(in_use(slot, pending(slot, before)))
        }
        Some(_) | None => Ok(()),
    }
}

fn in_use(slot: Slot, (reason, witness): Held) -> End<PruneOutcome> {
    End::With(PruneOutcome::SkippedActive { slot, reason, witness })
}

/// Ends the prune if something holds the slot.
pub(super) fn free(slot: Slot, held: &[Held]) -> Result<(), End<PruneOutcome>> {
    held.first().map_or(Ok(()), |held| Err(in_use(slot, *held)))
}

/// Ends the prune if something holds the slot, or too many jobs wait in it. Gives the waiting jobs
/// to move.
fn unused(
    slot: Slot,
    (waiting, held): (Option<Option<WaitingJobs>>, Vec<Held>),
) -> Result<Option<WaitingJobs>, End<PruneOutcome>> {
    let waiting = waiting.flatten();
    let too_many = waiting.as_ref().filter(|jobs| !jobs.are_few());
    free(slot, too_many.map(|jobs| pending(slot, jobs)).as_slice())?;
    free(slot, &held)?;
    Ok(waiting)
}

fn pending(slot: Slot, jobs: &WaitingJobs) -> Held {
    (Gate::PendingReady(slot), jobs.position.0)
}

/// The rows that carry and fold must handle, according to the survey.
fn booked(slot: Slot, found: &TerminalSurvey) -> Result<Books, End<PruneOutcome>> {
    counted("failures inside the floor", found.carried)?;
    counted("bodies missing", found.bodies_missing)?;
    counted("failures past the floor", found.failed)?;
    counted("other rows of retryable history", found.other)?;
    counted("compact successes", found.compact)?;
    let faulty = |fault| Err(End::With(PruneOutcome::Faulty { slot, fault }));
    if found.passed_over > 0 {
        return faulty(Fault::PassedOver { jobs: found.passed_over });
    }
    if found.bodies_missing > 0 {
        return faulty(Fault::BodyMissing { rows: found.bodies_missing });
    }
    let other = sum("terminal rows of a slot", found.other, found.compact)?;
    Ok(Books { carried: found.carried, failed: found.failed, other, ..Books::default() })
}

impl Operation for Prune {
    type Outcome = PruneOutcome;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<PruneOutcome> {
        let ring = self.ring;
        let (_, view, stored) =
            tx.ask((LockRing { ring }, WholeRing(ring), self.read_stored())).await?;
        self.adopt(stored);
        let victim = self.choose(&view).map_err(End::With)?;
        let Segment { slot, generation } = victim.segment;
        let emptied = self.empty(tx, victim).await;
        let books = emptied.map_err(|end| end.refused_as(PruneOutcome::Blocked { slot }))?;
        Ok(PruneOutcome::Pruned {
            slot,
            generation,
            carried_failed_rows: books.carried,
            carried_waiting: books.waiting,
            folded_failed: books.failed,
            folded_other: books.other,
            miscounts: books.miscounts,
        })
    }
}
