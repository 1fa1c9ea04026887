//! Renders the steps that enqueue jobs with unique keys.

use awa_core::limits::TOKEN_LASTS;
use awa_core::{KeptToken, KeyedNewJob, Span, ToldJob, Until};

use super::jobs::columns;
use super::{Texts, sql};
use crate::Statement;
use crate::encode::Values;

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
fn keyed_columns(jobs: &[KeyedNewJob]) -> Values {
    let until = |job: &KeyedNewJob| until(job.key.map(|(_, until)| until));
    columns(jobs.iter().map(|job| &job.job))
        .set_all("run_at", jobs.iter().map(|job| job.run_at))
        .set_all("keys", jobs.iter().map(|job| job.key.map(|(key, _)| key)))
        .set_all("untils", jobs.iter().map(|job| until(job).0))
        .set_all("periods_us", jobs.iter().map(|job| until(job).1))
}

pub(super) fn enqueue_unique(
    sql: &Texts,
    jobs: &[KeyedNewJob],
    token: Option<&KeptToken>,
    (wait_ms, shares): (u32, bool),
) -> Statement {
    let places = token.iter().flat_map(|token| &token.told).map(|told| match told {
        ToldJob::New(place) => Some(*place as i64 + 1),
        ToldJob::Exists(_) => None,
    });
    let values = keyed_columns(jobs)
        .set("token", token.map(|kept| kept.token))
        .set("digest", token.map(|kept| kept.of))
        .set("token_us", Span::from(TOKEN_LASTS).us())
        .set_all("places", places);
    sql.bind(
        sql!(keys, "EnqueueUnique"),
        values.set("wait_ms", i64::from(wait_ms)).set("shares", shares),
    )
}

pub(super) fn enqueue_keyed(
    sql: &Texts,
    jobs: &[KeyedNewJob],
    token: Option<&KeptToken>,
) -> Statement {
    let values = keyed_columns(jobs);
    let Some(KeptToken { token, of, told }) = token else {
        return sql.bind(sql!(keys, "EnqueueKeyed").part("keyed"), values);
    };
    let told = told.iter().map(|told| match told {
        ToldJob::New(place) => (None, Some(*place as i64 + 1)),
        ToldJob::Exists(job) => (Some(job.0), None),
    });
    let (ids, places): (Vec<_>, Vec<_>) = told.unzip();
    let values = values
        .set("token", *token)
        .set("digest", *of)
        .set("token_us", Span::from(TOKEN_LASTS).us());
    sql.bind(
        sql!(keys, "EnqueueKeyed").part("once"),
        values.set_all("existing", ids).set_all("places", places),
    )
}
