//! All steps that the engine can ask of its storage.
//!
//! The table in `step/rows/` is the only place in this crate that lists steps. [`Step`], its texts and the
//! questions of [`ask`] follow from it. A step is also defined by a `.sql` file in `awa-sqlgen` and
//! by `World::apply`; a test compares the sets. Every step runs in its own READ COMMITTED
//! statement: it sees what had committed when it began.
#![allow(missing_docs, reason = "a step's own text says what its fields are")]

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::death::Deaths;
use crate::due::DueTime;
use crate::filter::{ListFilter, TerminalFilter};
use crate::flow::{FlowChanges, Limit, Limits, OrderKey, Placement, Take};
use crate::identity::{AttemptId, ClaimId};
use crate::ids::{BatchId, JobId, LaneId, LaneSeq, ReceiptId, RequestId, RunLease, WorkerId, Xid};
use crate::job::{Exit, NewJob, Receipt, TerminalRef};
use crate::key::{JobKey, KeptToken, KeyedNewJob};
use crate::names::QueueName;
use crate::promise::{Entry, Handle, Settlement, Tracking, Watch};
use crate::reply::answers::Kind;
use crate::request::{Asked, RequestOutcome};
use crate::ring::{Ring, Segment, Slot};
use crate::rules::Cutoff;
use crate::schedule::Schedule;
use crate::sequences::Witness;
use crate::time::{Instant, Span};
use crate::times::KindTimes;
use crate::visibility::Window;
use crate::worker::WorkerProcess;
use crate::yielding::YieldState;

mod gate;
mod properties;
mod rows {
    pub(super) mod activation;
    pub(super) mod activity;
    pub(super) mod attempts;
    pub(super) mod carry;
    pub(super) mod content;
    pub(super) mod dead_letters;
    pub(super) mod leases;
    pub(super) mod limits;
    pub(super) mod promises;
    pub(super) mod recovery;
    pub(super) mod releases;
    pub(super) mod schedules;
    pub(super) mod storage;
    pub(super) mod workers;
}
mod table;
mod text;

#[allow(deprecated)]
pub use crate::compat::plan_text;

pub use gate::Gate;
use properties::{PLAIN, Properties};
use table::{steps, table};
pub(crate) use text::If;
use text::{Floored, Listed, Paused, listed};

// Released variants keep their order, so new steps go after `recovery`.
table! { [storage attempts recovery activation leases dead_letters promises schedules carry workers limits activity content releases] }
