//! Renders the steps that enqueue jobs with unique keys.

use awa_core::limits::TOKEN_LASTS;
use awa_core::{JobKey, KeptToken, KeyedNewJob, Span, ToldJob, Until};

use super::jobs::columns;
use super::{Query, Texts, sql};
use crate::Statement;
use crate::encode::Json;

/// How a key is held: its word, and its period in microseconds.
pub(super) fn until(until: Option<Until>) -> (Option<&'static str>, Option<i64>) {
    match until {
        None => (None, None),
        Some(Until::Started) => (Some("started"), None),
        Some(Until::InTurn) => (Some("turn"), None),
        Some(Until::Replaced) => (Some("newest"), None),
        Some(Until::Done) => (Some("done"), None),
        Some(Until::For(period)) => (Some("time"), Some(Span::from(period).us())),
        Some(Until::Forever) => (Some("time"), None),
    }
}

/// The first parameters of both statements.
fn keyed_columns(jobs: &[KeyedNewJob]) -> Query {
    let until = |job: &KeyedNewJob| until(job.key.map(|(_, until)| until));
    sql!(
        "leaf/keyed_jobs",
        EnqueueReady = columns(jobs.iter().map(|job| &job.job)),
        run_at = jobs.iter().map(|job| job.run_at),
        keys = jobs.iter().map(|job| job.key.map(|(key, _)| key)),
        untils = jobs.iter().map(|job| until(job).0),
        periods_us = jobs.iter().map(|job| until(job).1)
    )
}

/// The job of an enqueue that `EnqueueUniqueOne.sql` can do.
pub(crate) fn lone_keyed_job<'a>(
    jobs: &'a [KeyedNewJob],
    token: Option<&KeptToken>,
) -> Option<(&'a KeyedNewJob, JobKey, Until)> {
    let ([job], None) = (jobs, token) else { return None };
    let (key, until) = job.key.filter(|(_, until)| !matches!(until, Until::For(_)))?;
    Some((job, key, until))
}

pub(super) fn enqueue_unique(
    sql: &Texts,
    jobs: &[KeyedNewJob],
    token: Option<&KeptToken>,
    (wait_ms, shares): (u32, bool),
) -> Statement {
    if let Some((KeyedNewJob { job, run_at, .. }, key, held)) = lone_keyed_job(jobs, token) {
        return sql.bind(sql!(
            "keys/EnqueueUniqueOne",
            lane = job.lane.0,
            kind = job.kind.as_str(),
            args = Json(&job.args),
            max_attempts = job.max_attempts,
            payload = job.payload.as_deref().map(Json),
            run_at = *run_at,
            key = key,
            until = until(Some(held)).0,
            wait_ms = i64::from(wait_ms),
            shares = shares
        ));
    }
    let places = token.iter().flat_map(|token| &token.told).map(|told| match told {
        ToldJob::New(place) => Some(*place as i64 + 1),
        ToldJob::Exists(_) => None,
    });
    sql.bind(sql!(
        "keys/EnqueueUnique",
        keyed_jobs = keyed_columns(jobs),
        token = token.map(|kept| kept.token),
        digest = token.map(|kept| kept.of),
        token_us = Span::from(TOKEN_LASTS).us(),
        places = places,
        wait_ms = i64::from(wait_ms),
        shares = shares
    ))
}

pub(super) fn enqueue_keyed(
    sql: &Texts,
    jobs: &[KeyedNewJob],
    token: Option<&KeptToken>,
) -> Statement {
    let Some(KeptToken { token, of, told }) = token else {
        return sql.bind(sql!("keys/EnqueueKeyed"["keyed"], keyed_jobs = keyed_columns(jobs)));
    };
    let told = told.iter().map(|told| match told {
        ToldJob::New(place) => (None, Some(*place as i64 + 1)),
        ToldJob::Exists(job) => (Some(job.0), None),
    });
    let (existing, places): (Vec<_>, Vec<_>) = told.unzip();
    sql.bind(sql!(
        "keys/EnqueueKeyed"["once"],
        keyed_jobs = keyed_columns(jobs),
        token = *token,
        digest = *of,
        token_us = Span::from(TOKEN_LASTS).us(),
        existing = existing,
        places = places
    ))
}
