//! The engine's operations. Each is an `async fn` that reads from top to bottom.
//!
//! An [`Operation`] asks its [`Transaction`] for steps and continues with their typed answers; it
//! awaits nothing else. So a plan stays data: a flush of [`Step`](crate::Step)s at a time. A driver runs
//! operations on a connection. Models run them as a [`Replay`], which can be cloned, compared and
//! hashed between any two steps.
//!
//! An operation is one transaction. Longer work hands out operations one by one and adds up their
//! outcomes: [`Finish`], [`DiscardFailed`], [`RollupTick`].

mod lead;
mod sequences;

pub use crate::admin::cancel::*;
pub use crate::admin::cancel_running::*;
pub use crate::admin::dead_letter::*;
pub use crate::admin::delete::*;
pub use crate::admin::outcomes::*;
pub use crate::admin::pause_queue::*;
pub use crate::admin::remove_queue::*;
pub use crate::admin::retry::*;
pub use crate::admin::run_requests::*;
pub use crate::admin::seen::{IfUnchanged, Seen, SeenLimits};
pub use crate::attempt::close::{
    Close, Closed, Finish, FinishOutcome, Finished, OUT_OF_TURN, Path,
};
pub use crate::attempt::commit::*;
pub use crate::attempt::extend::*;
pub use crate::attempt::reconcile::*;
pub use crate::attempt::rescue::*;
pub use crate::claim::confirmation::Confirmation;
pub use crate::claim::history::*;
pub use crate::claim::lane::*;
pub use crate::claim::poll::*;
pub use crate::claim::sampling_poll::{Findings, SamplingPoll};
pub use crate::enqueue::append::*;
pub use crate::enqueue::declare::*;
pub use crate::enqueue::due_cursor::{DueCursor, DueWork, PromoteRecent};
pub use crate::enqueue::promote::*;
pub use crate::flow::claim::*;
pub use crate::flow::declare::{DeclareLimits, LimitsDeclared};
pub use crate::flow::moves::*;
pub use crate::flow::replace::ReplaceLimits;
pub use crate::keys::enqueue::*;
pub use crate::keys::start::*;
pub use crate::operation::part::Briefly;
pub use crate::operation::replay::*;
pub use crate::operation::walk::*;
pub use crate::operation::{Ask, End, Ended, Lost, Operation, Replies, Stop, Transaction};
pub use crate::rates::declare::{DeclareRate, RateDeclared};
pub use crate::ring::change_retention::*;
pub use crate::ring::keep::*;
pub use crate::ring::prune::*;
pub use crate::ring::read::*;
pub use crate::ring::rebuild::*;
pub use crate::ring::rollup::*;
pub use crate::ring::rotate::*;
pub use crate::ring::summarize::*;
pub use crate::ring::yield_to_backups::*;
pub use crate::schedule::fire::*;
pub use crate::schedule::fired::*;
pub use crate::schedule::options::FiringOptions;
pub use crate::workflow::operations::*;
pub use crate::workflow::rewind::*;
pub use crate::workflow::tries::{RetractTry, TryPart};
pub use crate::workflow::watches::ServeWatches;
pub use lead::*;
pub use sequences::*;
