//! Keeps one decision to rerun jobs from enqueuing them twice.
//!
//! A rerun leaves its sources as they are, so a second plan would repeat it, and the Back button is enough to make a second plan.
//! A preview's address therefore has a [token](awa::Action::rerun_token), which every later plan of that decision shares.

use super::{Action, Request};
use crate::App;
use crate::conditions::{Fields, text};
use crate::plans::{self, Confirmed};

pub(super) const TOKEN: &str = "once";
const NEEDS_PLAN: &str =
    "A rerun needs a plan. Choose Rerun in a list of completed jobs, or use awa rerun.";

/// The same address with a new token, if it asks for a rerun and has none.
pub(super) fn with_token(asked: &Fields, query: &str) -> Option<String> {
    let is_new = text(asked, "do") == Action::Rerun.name() && !asked.contains_key(TOKEN);
    is_new.then(|| format!("jobs/change?{query}&{TOKEN}={:x}", plans::new_token()))
}

pub(super) fn token(asked: &Fields) -> Result<String, String> {
    asked.get(TOKEN).cloned().ok_or_else(|| NEEDS_PLAN.to_owned())
}

/// Accepts only the plan that the viewer saw. Once the token has expired, a new plan has the same digest and repeats the jobs.
pub(super) fn confirmed(app: &App, request: &Request, form: &Fields) -> Result<Confirmed, String> {
    if !plans::is_planned(form) {
        return Err(NEEDS_PLAN.to_owned());
    }
    Ok(app.plans.take_kept(request.key(), form).map_or(Confirmed::Stale, Confirmed::Plan))
}
