//! How an attempt ends. A worker gathers the [`Facts`], and `decide` returns one [`Decision`], which
//! storage, observers, metrics and logs all read.
//!
//! This module is internal to Awa's worker, and outside the compatibility guarantee.

pub(crate) mod close;
pub(crate) mod commit;
mod decide;
mod detail;
pub(crate) mod extend;
mod facts;
pub(crate) mod identity;
pub(crate) mod reconcile;
pub(crate) mod rescue;

pub use decide::{Decision, OutcomeKind, decide};
pub use detail::{detail_in_context, detail_marker, shown_failure};
pub use facts::{
    Again, By, Deferral, Denial, Facts, HandlerError, HandlerRun, OwnEnd, REPLACED, StoppedIn,
    Suspension,
};

pub use crate::attempt::close::{Effects, Outcome};
