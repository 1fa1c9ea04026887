//! The World: an interpreter of [`Step`] with PostgreSQL's concurrency semantics, as far as the
//! engine relies on them. It judges PostgreSQL (same steps, same replies, same table dump) and is
//! itself judged by the Ledger of `awa-model-tests`.
//!
//! It models transactions, one READ COMMITTED snapshot a statement, transaction ids that are given
//! at the first write, locks held to the end of the transaction, `TRUNCATE` that no snapshot
//! survives, sequences that no rollback undoes, and crashes. It doesn't model time that passes by
//! itself, sizes in bytes of anything but args and payloads, or queues of waiting lock requests.
//!
//! It is a plain value: equal Worlds behave alike, however they came about.

mod admin;
mod attempt;
mod broken;
mod check;
mod claim;
mod dispatch;
pub mod drive;
mod dump;
mod flow;
mod ghost;
mod installation;
mod job;
mod json;
mod keys;
mod lane;
mod lock;
mod mutation;
mod plant;
mod prechecks;
mod property;
mod rates;
mod ring;
mod rows;
mod schedule;
mod sequences;
mod session;
mod table;
mod table_locks;
mod times;
mod worker;
mod workflow;

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_core::limits::{CLAIM_SLOTS, LEASE_SLOTS, QUEUE_SLOTS};
use awa_core::{Generation, Opening, Readers, Segment};
use awa_core::{Instant, JobId, LaneSeq, Refusal, Reply, Ring, Slot, SlotState, Step, Xid};

#[doc(hidden)]
pub use admin::key_digest;
pub use broken::Broken;
pub use check::invariant;
#[doc(hidden)]
pub use claim::history::Rewind;
pub use lane::Stage;
pub use lock::SessionId;
pub use mutation::Mutation;
#[doc(hidden)]
pub use plant::Planted;
pub use property::Property;
use rows::{Cursor, SlotRow, Tables, Trust};
use session::Txn;

/// The result of applying a statement.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Applied {
    /// The statement ran. After [`Reply::Refused`] the transaction is undone and can only be rolled back.
    Reply(Reply),
    /// The statement has not begun: these sessions hold locks that it needs. Apply it again, roll
    /// back, or, if its wait is bounded, [`World::expire`] it.
    Waits {
        /// Ascending.
        on: Vec<SessionId>,
    },
    /// The statement failed, which no machine expects. The transaction is undone and can only be rolled back.
    Raised(Raised),
}

/// An error that PostgreSQL or the driver would raise.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Raised {
    /// A row with this key exists (H31).
    DuplicateKey(String),
    /// The text is not JSON.
    BadJson(String),
    /// A claim would count an attempt that no `smallint` holds (H87).
    OutOfRange(JobId),
}

/// Whether a bounded lock request waits while another session holds the lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Patience {
    /// The request times out at once.
    #[default]
    None,
    /// The request waits until it is applied again, or [`World::expire`]d.
    Patient,
}

/// Why a statement didn't run.
#[derive(Clone, Debug)]
pub(crate) enum Stop {
    Waits(Vec<SessionId>),
    Refused(Refusal),
    Raised(Raised),
}

pub(crate) type Done<T> = Result<T, Stop>;

/// The database. See the module's documentation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    /// The database's clock: it moves when a test moves it.
    pub now: Instant,
    /// Whether bounded lock requests wait.
    pub patience: Patience,
    /// The way in which the protocol is broken on purpose.
    pub mutation: Mutation,
    sessions: BTreeMap<SessionId, Txn>,
    locks: lock::Locks,
    tables: Tables,
    next_xid: u64,
    /// The largest id of a finished transaction.
    latest_completed: u64,
    last_position: i64,
    /// The open segment of the queue ring: a sequence, the same in every snapshot and never undone.
    open_segment: Segment,
    /// Rotations of the queue ring, and rows that went to another segment than the open one. A sequence, too.
    strays: i64,
    last_batch: i64,
    last_lane: i64,
    last_request: i64,
    /// Jobs ever enqueued, and jobs that an operator deleted, both committed.
    enqueued: i64,
    deleted: i64,
    /// Holds, dumps and standbys, as a test has set them.
    readers: Option<Arc<Readers>>,
    history: claim::history::History,
    /// History variables, if [`World::record_history`] was called.
    ghost: Option<Arc<ghost::Ghost>>,
}

impl Default for World {
    /// An installation with rings of the sizes that migrations make.
    fn default() -> Self {
        Self::new(QUEUE_SLOTS, LEASE_SLOTS, CLAIM_SLOTS)
    }
}

impl World {
    /// Slots for dead letters. Migrations make more; with three, the ring soon wraps around.
    pub const DEAD_LETTER_SLOTS: i32 = 3;

    /// A fresh installation with rings of these sizes, at 2020-01-01.
    #[must_use]
    pub fn new(queue_slots: i32, lease_slots: i32, claim_slots: i32) -> Self {
        let mut world = Self {
            now: Instant::from_unix_us(1_577_836_800_000_000),
            patience: Patience::None,
            mutation: Mutation::None,
            sessions: BTreeMap::new(),
            locks: lock::Locks::default(),
            tables: Tables::default(),
            next_xid: 1,
            latest_completed: 0,
            last_position: 0,
            open_segment: Segment { slot: Slot(0), generation: Generation(1) },
            // The value after a migration.
            strays: 1,
            last_batch: 0,
            last_lane: 0,
            last_request: 0,
            enqueued: 0,
            deleted: 0,
            readers: None,
            history: claim::history::History::default(),
            ghost: None,
        };
        let (by, opened_at) = (table::SETTLED, world.now);
        let sizes = [queue_slots, lease_slots, claim_slots, Self::DEAD_LETTER_SLOTS];
        for (ring, slots) in Ring::ALL.into_iter().zip(sizes) {
            let first = ring.first_slot();
            for slot in (first.0..first.0 + slots).map(Slot) {
                let (generation, state) =
                    if slot == first { (1, SlotState::Open) } else { (0, SlotState::Pruned) };
                let generation = Generation(generation);
                let row = SlotRow { ring, slot, generation, state, opened_at, sealed_at: None };
                world.tables.slots.insert(by, row);
            }
            let current = Segment { slot: first, generation: Generation(1) };
            world.tables.cursors.insert(by, Cursor { ring, current, slots });
        }
        world.tables.trust.insert(by, Trust { trusted: true });
        world
    }

    /// Runs one statement in the session's transaction, unless it must wait for a lock.
    ///
    /// # Panics
    /// The session has no transaction, or one that can only be rolled back.
    pub fn apply(&mut self, s: SessionId, step: &Step) -> Applied {
        // These steps can meet a lock after they have written, as when a trigger settles a promise.
        let is_restarted = matches!(
            step,
            Step::CloseAttempts { .. }
                | Step::CompleteWithResult { .. }
                | Step::CancelDeferred { .. }
                | Step::TombstoneReady { .. }
                | Step::FailUnclaimable { .. }
                | Step::ResumeJobs { .. }
                | Step::RetryTerminal { .. }
                | Step::RetryMixed { .. }
        ) && self.tables.promises.versions().next().is_some();
        let is_restarted = is_restarted
            || matches!(
                step,
                Step::TrackJobs { .. }
                    | Step::DiscardTerminal { .. }
                    | Step::HideCompleted { .. }
                    | Step::ScrubRemains { .. }
            );
        let before = is_restarted
            .then(|| (self.tables.clone(), self.txn(s).enqueued, self.txn(s).spares.clone()));
        let ran = self.run(s, step);
        if let (Err(Stop::Waits(_)), Some(before)) = (&ran, before) {
            (self.tables, self.txn(s).enqueued, self.txn(s).spares) = before;
        }
        if let Ok(reply) = &ran {
            self.record_step(s, step, reply);
        }
        self.answer(s, ran)
    }

    /// The transaction's id, assigned now if it has none.
    fn xid(&mut self, s: SessionId) -> Xid {
        if let Some(xid) = self.own(s) {
            return xid;
        }
        let xid = Xid(self.next_xid);
        self.next_xid += 1;
        self.txn(s).xid = Some(xid);
        xid
    }

    /// The open segment of the queue ring and its count of strays.
    #[must_use]
    pub const fn opening(&self) -> Opening {
        Opening { segment: self.open_segment, strays: self.strays }
    }

    /// Draws a position, which is used up even if the transaction is undone.
    fn draw_position(&mut self) -> LaneSeq {
        self.last_position += 1;
        LaneSeq(self.last_position)
    }
}
