//! Renders the steps that are about requests of callers.

use awa_core::{Asked, JobId, RequestId, RequestOutcome};

use super::{Texts, sql};
use crate::Statement;
use crate::encode::Values;

pub(super) fn append(sql: &Texts, asked: &[(JobId, Asked)]) -> Statement {
    let grace = |asked: &Asked| match asked {
        Asked::Cancel { grace } => Some(grace.us()),
        Asked::Retry => None,
    };
    let values = Values::default()
        .many(asked.iter().map(|(job, _)| job.0))
        .many(asked.iter().map(|(_, asked)| grace(asked)));
    sql.bind(sql!(admin, "AppendRequests"), values)
}

pub(super) fn settle(sql: &Texts, outcomes: &[(RequestId, RequestOutcome)]) -> Statement {
    let values = Values::default()
        .many(outcomes.iter().map(|(request, _)| request.0))
        .many(outcomes.iter().map(|(_, outcome)| outcome.as_str()));
    sql.bind(sql!(admin, "SettleRequests"), values)
}

/// Both are planned each time.
pub(super) fn find(sql: &Texts, of: &[JobId], after: RequestId, limit: i64) -> Statement {
    if of.is_empty() {
        let values = Values::default().one(after.0).one(limit);
        sql.plan_and_bind(sql!(admin, "FindRequests").part("first"), values)
    } else {
        let jobs = Values::default().many(of.iter().map(|job| job.0));
        sql.plan_and_bind(sql!(admin, "FindRequests").part("jobs"), jobs)
    }
}
