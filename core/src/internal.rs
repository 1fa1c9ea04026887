//! Engine types that Awa's own crates share. They are exempt from the compatibility guarantee.

pub use crate::action::{Effect, Note};
pub use crate::admin::query::{terms, unquoted};
pub use crate::admin::quote::before_quote;
pub use crate::admin::seen::{IfUnchanged, Seen, SeenLimits};
pub use crate::admin::surveyed::{Stored, Success, SurveyedJob};
pub use crate::claim::confirmation::Confirmation;
pub use crate::claim::sampling_poll::{Findings, SamplingPoll};
pub use crate::enqueue::due_cursor::{DueCursor, DueWork, PromoteRecent};
pub use crate::flow::chores::CHECK_EVERY_US;
pub use crate::flow::declare::{DeclareLimits, LimitsDeclared};
pub use crate::flow::plan::IDLE_KEPT_US;
pub use crate::flow::plan::serving::AGING_EVERY;
pub use crate::flow::replace::ReplaceLimits;
pub use crate::flow::request::{LimitedRequest, LimitedResponse};
pub use crate::keys::enqueue::YIELDS_AFTER_MS;
pub use crate::keys::spare::{
    EnqueueStandIn, SPARE_AFTER_MS, SPARE_TIMEOUT_MIN_MS, allows_spare, is_stand_in_due, twin,
};
pub use crate::maps::map_of;
pub use crate::ring::prune::needs::{EndRecord, Related};
pub use crate::ring::prune::run::PruneRun;
pub use crate::ring::prune::survey::{DeadLetters, SlotFacts};
pub use crate::ring::retention::ShortRetention;
pub use crate::ring::waste::over_budget;
pub use crate::ring::yielding::TRUNCATION_STEP;
pub use crate::runtime::confirmer::Confirmer;
pub use crate::runtime::policy::{Obstacle, has_wasted_its_size};
pub use crate::runtime::ring_forecast::{RingCheck, RingForecast};
pub use crate::schedule::status::ZoneOffset;
pub use crate::workflow::correction;
pub use crate::workflow::doubt;
pub use crate::workflow::promise::STALE_TIMERS;
pub use crate::workflow::tries::{RetractTry, TryPart};
pub use crate::workflow::watches::ServeWatches;

/// The planner of actions.
pub mod action {
    pub use crate::action::*;
}
