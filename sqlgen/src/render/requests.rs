//! Renders the steps that are about requests of callers.

use awa_core::{Asked, JobId, RequestId, RequestOutcome};

use super::{Texts, sql};
use crate::Statement;

pub(super) fn append(sql: &Texts, asked: &[(JobId, Asked)]) -> Statement {
    let grace = |asked: &Asked| match asked {
        Asked::Cancel { grace } => Some(grace.us()),
        Asked::Retry => None,
    };
    sql.bind(sql!(
        "admin/AppendRequests",
        jobs = asked.iter().map(|(job, _)| job.0),
        graces_us = asked.iter().map(|(_, asked)| grace(asked))
    ))
}

pub(super) fn settle(sql: &Texts, outcomes: &[(RequestId, RequestOutcome)]) -> Statement {
    sql.bind(sql!(
        "admin/SettleRequests",
        requests = outcomes.iter().map(|(request, _)| request.0),
        outcomes = outcomes.iter().map(|(_, outcome)| outcome.as_str())
    ))
}

/// Both are planned each time.
pub(super) fn find(sql: &Texts, of: &[JobId], after: RequestId, limit: i64) -> Statement {
    if of.is_empty() {
        sql.plan_and_bind(sql!("admin/FindRequests"["first"], after = after.0, limit = limit))
    } else {
        sql.plan_and_bind(sql!("admin/FindRequests"["jobs"], jobs = of.iter().map(|job| job.0)))
    }
}
