//! Decides whether a truncation must yield to a backup.
//!
//! TRUNCATE is not MVCC-safe, so a prune makes a dump with an older snapshot fail, and a standby
//! that replays it cancels the queries that use the tables. So truncations yield to holds, to `pg_dump`
//! and to standbys that send feedback. Only a hold delays them without a bound.
//!
//! Feedback reveals nothing but a standby's oldest snapshot, and arrives seconds late. The primary
//! therefore stores a [`Mark`], and yields until every standby has reached it.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::ids::Xid;
use crate::limits::{FEEDBACK_WAIT, MARK_AGE_MAX, YIELD_AGE_MAX, YIELD_BYTES_MAX};
use crate::time::{Instant, Span};

/// What each truncation adds to their stored count: a large prime, so that a margin on its sequence doesn't look like a truncation.
pub const TRUNCATION_STEP: i64 = 1_299_709;

/// A delay that nobody has observed for this long is over, and the next one starts from zero.
const DELAY_LAPSES: Span = Span::from_secs(15 * 60);
/// How often an ongoing delay is stored again.
const DELAY_RENEWED: Span = Span::from_secs(30);

/// The sessions and standbys that a truncation could harm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Readers {
    /// The process id of a session that holds pruning.
    pub hold: Option<i64>,
    /// The process id of a `pg_dump` session in this database.
    pub dump: Option<i64>,
    /// Whether that dump has locked the rings, so that no truncation can succeed.
    pub dump_has_locks: bool,
    /// The name and xmin of the standby whose feedback is oldest.
    pub standby: Option<(String, Xid)>,
    /// Whether a [`YieldState`] is stored.
    pub has_state: bool,
}

/// The reason why a prune, a rollup or a recount did not truncate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Yield {
    /// Pruning is held explicitly.
    Hold {
        /// The process id of the holding session.
        pid: i64,
    },
    /// `pg_dump` is connected to the database.
    Dump {
        /// The process id of its session.
        pid: i64,
    },
    /// A standby has not confirmed that its older snapshots are gone.
    Standby {
        /// Its `application_name`.
        name: String,
        /// Whether its next feedback is still due, so that the delay may end within seconds.
        awaits_feedback: bool,
    },
}

impl Yield {
    /// Returns `hold`, `dump` or `standby`.
    #[must_use]
    pub const fn cause(&self) -> &'static str {
        match self {
            Self::Hold { .. } => "hold",
            Self::Dump { .. } => "dump",
            Self::Standby { .. } => "standby",
        }
    }

    /// Whether the delay may end with a standby's next feedback.
    #[must_use]
    pub const fn awaits_feedback(&self) -> bool {
        matches!(self, Self::Standby { awaits_feedback: true, .. })
    }
}

/// Names what is yielded to.
impl fmt::Display for Yield {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Hold { pid } => write!(f, "a hold on pruning (process {pid})"),
            Self::Dump { pid } => write!(f, "pg_dump (process {pid})"),
            Self::Standby { name, awaits_feedback: true } => {
                write!(f, "standby {name:?} until its next feedback")
            }
            Self::Standby { name, awaits_feedback: false } => {
                write!(f, "standby {name:?}, which lags or runs a dump or another long query")
            }
        }
    }
}

/// An uninterrupted period of yielding to one kind of reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Delay {
    /// When it began.
    pub since: Instant,
    /// When it was last observed.
    pub seen_at: Instant,
    /// The size of all rings when it began.
    pub bytes: i64,
}

impl Delay {
    /// Creates a delay from its stored values.
    #[must_use]
    pub const fn new(since: Instant, seen_at: Instant, bytes: i64) -> Self {
        Self { since, seen_at, bytes }
    }
}

/// The primary's snapshot xmin at some time. A standby whose feedback has reached it has no older snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Mark {
    /// The xmin.
    pub xmin: Xid,
    /// When it was read.
    pub at: Instant,
}

impl Mark {
    /// Creates a mark from its stored values.
    #[must_use]
    pub const fn new(xmin: Xid, at: Instant) -> Self {
        Self { xmin, at }
    }
}

/// What the installation stores about yielding, so that the bounds survive a change of leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct YieldState {
    /// The delay for `pg_dump`.
    pub dump: Option<Delay>,
    /// The delay for standbys.
    pub standby: Option<Delay>,
    /// The mark that standbys must reach.
    pub mark: Option<Mark>,
}

/// The readers that one truncation may disregard. The default disregards none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Clearance {
    is_reviewed: bool,
    mark: Option<Xid>,
    overridden: Vec<Yield>,
}

impl Clearance {
    /// The readers to which truncations have yielded for as long as the bounds allow.
    #[must_use]
    pub fn overridden(&self) -> &[Yield] {
        &self.overridden
    }

    /// Whether a truncation may begin. A stored state needs a review, which ends its delays.
    pub(crate) fn admits(&self, readers: &Readers) -> bool {
        (self.is_reviewed || !readers.has_state) && self.allows(readers)
    }

    /// Whether a truncation may continue. The mark's age is not checked again, or a long carry
    /// could never commit.
    pub(crate) fn allows(&self, readers: &Readers) -> bool {
        let overrides = |cause| self.overridden.iter().any(|reader| reader.cause() == cause);
        let has_reached = |(_, xmin): &(String, Xid)| self.mark.is_some_and(|mark| *xmin >= mark);
        readers.hold.is_none()
            && !readers.dump_has_locks
            && (readers.dump.is_none() || overrides("dump"))
            && (readers.standby.as_ref().is_none_or(has_reached) || overrides("standby"))
    }
}

/// The primary's clock, its snapshot xmin and the size of all rings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Primary {
    pub(crate) now: Instant,
    pub(crate) xmin: Xid,
    pub(crate) bytes: i64,
}

impl Primary {
    /// Decides whether to proceed, and returns the state to store.
    pub(crate) fn review(
        self,
        readers: Readers,
        stored: YieldState,
    ) -> (Result<Clearance, Yield>, YieldState) {
        if let Some(pid) = readers.hold {
            return (Err(Yield::Hold { pid }), stored);
        }
        let (mut state, mut delayed_by) = (YieldState::default(), Vec::new());
        if let Some(pid) = readers.dump {
            let delay = self.delay(stored.dump, false);
            state.dump = Some(delay);
            delayed_by.push((Yield::Dump { pid }, delay));
        }
        if let Some((name, xmin)) = readers.standby {
            let kept = stored.mark.filter(|mark| self.keeps(*mark, xmin));
            let mark = kept.unwrap_or(Mark::new(self.xmin, self.now));
            state.mark = Some(mark);
            if xmin < mark.xmin {
                let delay = self.delay(stored.standby, kept.is_some());
                state.standby = Some(delay);
                let awaits_feedback = self.now.since(mark.at) < FEEDBACK_WAIT;
                delayed_by.push((Yield::Standby { name, awaits_feedback }, delay));
            }
        }
        let blocks = |(reader, delay): &&(Yield, Delay)| {
            self.is_within(*delay)
                || (readers.dump_has_locks && matches!(reader, Yield::Dump { .. }))
        };
        if let Some((reader, _)) = delayed_by.iter().find(blocks) {
            // No delay ends while another lasts, or alternating readers would never reach a bound.
            let continued =
                |delay: Option<Delay>| delay.map(|delay| self.delay(Some(delay), false));
            state.dump = state.dump.or(continued(stored.dump));
            state.standby = state.standby.or(continued(stored.standby));
            return (Err(reader.clone()), state);
        }
        let overridden = delayed_by.into_iter().map(|(reader, _)| reader).collect();
        let mark = state.mark.map(|mark| mark.xmin);
        (Ok(Clearance { is_reviewed: true, mark, overridden }), state)
    }

    /// Whether a stored mark still applies. An old mark says nothing about dumps that began after
    /// it, so it is replaced once it is reached. A mark from the future was restored from a dump.
    fn keeps(self, mark: Mark, standby: Xid) -> bool {
        let is_own = mark.xmin <= self.xmin && mark.at <= self.now;
        is_own && (standby < mark.xmin || self.now.since(mark.at) <= MARK_AGE_MAX)
    }

    /// Continues the stored delay, or starts a new one. `is_unbroken`: its cause has provably lasted.
    fn delay(self, stored: Option<Delay>, is_unbroken: bool) -> Delay {
        let unseen_for = |delay: &Delay| self.now.since(delay.seen_at);
        match stored.filter(|delay| is_unbroken || unseen_for(delay) < DELAY_LAPSES) {
            Some(delay) if unseen_for(&delay) < DELAY_RENEWED => delay,
            Some(delay) => Delay { seen_at: self.now, ..delay },
            None => Delay::new(self.now, self.now, self.bytes),
        }
    }

    fn is_within(self, delay: Delay) -> bool {
        self.now.since(delay.since) < YIELD_AGE_MAX
            && self.bytes.saturating_sub(delay.bytes) < YIELD_BYTES_MAX
    }
}
