//! Backups that delay pruning, and restored dumps that a prune has damaged.

use awa_driver::Remedy;
use awa_driver::core::human_bytes;
use awa_driver::core::limits::{YIELD_AGE_MAX, YIELD_BYTES_MAX};
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::span;

/// A reader that pruning yields to.
#[derive(Debug, Deserialize)]
pub(super) struct Reader {
    cause: Cause,
    subject: String,
    since_us: Option<i64>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Cause {
    Hold,
    Dump,
    Standby,
}

/// Reports what pruning yields to. That is normal until it has lasted for half of its time limit.
pub(super) fn yields(scene: &Scene<'_>, readers: Vec<Reader>) -> Vec<Finding> {
    let found = readers.into_iter().map(|Reader { cause, subject, since_us }| {
        let reader = match cause {
            Cause::Hold => format!("a hold (session {subject})"),
            Cause::Dump => format!("pg_dump (session {subject})"),
            Cause::Standby => {
                format!("standby {subject:?}, which is lagging or running a long query such as a dump")
            }
        };
        let pid = subject.parse().ok().filter(|_| !matches!(cause, Cause::Standby));
        let found = |severity, sentence| Finding {
            mend: pid.map(|pid| Remedy::ShowSession { pid }.to_string()),
            ..Finding::new(Problem::PruningYields, severity, &subject, sentence)
        };
        let Some(since_us) = since_us else {
            let sentence = format!("Pruning is suspended by {reader}. Awa's tables grow until it ends.");
            return found(Severity::Note, sentence);
        };
        let limit = YIELD_AGE_MAX.into();
        let sentence = format!(
            "Pruning has been suspended {} by {reader}. It resumes after {}, or when Awa's tables have grown by {}. From then on it waits only for table locks, so a dump may fail unless it runs under `awa hold-pruning`.",
            scene.since(since_us),
            span(limit),
            human_bytes(YIELD_BYTES_MAX)
        );
        let severity = if scene.age(since_us) < limit / 2 { Severity::Note } else { Severity::Warning };
        found(severity, sentence).begun(since_us)
    });
    found.collect()
}

/// A database that was restored from a damaged dump.
#[derive(Debug, Deserialize)]
pub(super) struct Incomplete {
    database: String,
}

/// Reports an unaccepted copy whose rings were truncated after the dump's snapshot.
pub(super) fn incomplete(_: &Scene<'_>, copies: Vec<Incomplete>) -> Vec<Finding> {
    let found = copies.into_iter().map(|Incomplete { database }| {
        let sentence = format!(
            "Database {database:?} is an incomplete copy: Awa pruned while it was dumped, so jobs may be missing and counts may be wrong. Restore another backup if you can, and take dumps under `awa hold-pruning`. Otherwise accept the loss with `awa accept-copy --accept-loss`."
        );
        Finding::new(Problem::IncompleteCopy, Severity::Urgent, &database, sentence)
    });
    found.collect()
}
