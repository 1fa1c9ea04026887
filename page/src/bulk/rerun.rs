//! Keeps one decision to rerun jobs from enqueuing them twice.
//!
//! A rerun leaves its sources as they are, so a second plan would repeat it, and the Back button is enough to make a second plan.
//! A preview's address therefore has a [token](awa::Action::rerun_token), which every later plan of that decision shares.

use std::time::Duration;

use awa::{ActionReport, Effect, Instant};
use maud::{Markup, html};

use super::{Action, Request};
use crate::App;
use crate::conditions::{Fields, text};
use crate::plans::{self, Confirmed};

pub(super) const TOKEN: &str = "once";
const NEEDS_PLAN: &str =
    "A rerun needs a plan. Choose Rerun in a list of completed jobs, or use awa rerun.";

/// A token must outlast every plan at its address. The library keeps it for 24 hours.
const ADDRESS_LASTS: Duration = Duration::from_secs(12 * 3_600);

pub(super) fn needs_token(asked: &Fields) -> bool {
    text(asked, "do") == Action::Rerun.name() && !asked.contains_key(TOKEN)
}

/// The same address with a new token.
pub(super) fn with_token(query: &str, now: Instant) -> String {
    format!("jobs/change?{query}&{TOKEN}={:x}-{}", plans::new_token(), now.unix_us())
}

/// When the viewer chose the rerun. Its later plans leave out the jobs that have completed since, which did their work correctly.
pub(super) fn chosen_at(asked: &Fields, now: Instant) -> Result<Instant, String> {
    let at = text(asked, TOKEN).split_once('-').and_then(|(_, us)| us.parse().ok());
    match at.map(Instant::from_unix_us) {
        Some(at) if at > now.before(ADDRESS_LASTS.into()) => Ok(at),
        Some(_) => Err("This rerun was chosen over 12 hours ago, and may be done. To repeat the work, choose Rerun again.".to_owned()),
        None => Err(NEEDS_PLAN.to_owned()),
    }
}

pub(super) fn token(asked: &Fields) -> Result<String, String> {
    asked.get(TOKEN).cloned().ok_or_else(|| NEEDS_PLAN.to_owned())
}

/// Whether it skips jobs that a later plan with the same token may take.
pub(super) fn has_remaining(report: &ActionReport) -> bool {
    report.count(Effect::KeyHeld) + report.count(Effect::Raced) > 0
}

pub(super) fn is_done(plan: &ActionReport) -> bool {
    plan.changed() == 0 && plan.count(Effect::AlreadyRerun) > 0 && !has_remaining(plan)
}

/// The limits of the token's protection.
pub(super) fn caveat(plan: &ActionReport) -> Markup {
    html! {
        @if plan.changed() > 0 { p.lede { "Check that these jobs were not already rerun from another plan or the command line, or they will run a third time." } }
        @if plan.count(Effect::AlreadyRerun) > 0 { p.lede { "To repeat the work a second time, go back to the list or the job and choose Rerun again." } }
    }
}

/// Accepts only the plan that the viewer saw. Once the token has expired, a new plan has the same digest and repeats the jobs.
pub(super) fn confirmed(app: &App, request: &Request, form: &Fields) -> Result<Confirmed, String> {
    if !plans::is_planned(form) {
        return Err(NEEDS_PLAN.to_owned());
    }
    Ok(app.plans.take_kept(request.key(), form).map_or(Confirmed::Stale, Confirmed::Plan))
}
