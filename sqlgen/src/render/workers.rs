//! Renders the steps that are about worker processes.

use awa_core::limits::TIMES_KEPT_FOR;
use awa_core::{
    ActivityRange, BatchId, KindOutcomes, KindTimes, Receipt, Span, WorkerId, WorkerProcess,
};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::Values;

pub(super) fn beat(sql: &Texts, process: &WorkerProcess) -> Statement {
    let WorkerProcess { worker, host, process, version, queues, kinds } = process;
    let values = values![worker.0, host.as_str(), *process, version.as_str()]
        .many(queues.iter().map(String::as_str))
        .many(kinds.iter().map(String::as_str));
    sql.bind(sql!(worker, "Beat"), values)
}

/// The jobs, run leases and values of attempts' progress. Statements with them are planned each time: the table is now empty,
/// now full.
pub(super) fn progress(of: &[(Receipt, Option<String>)]) -> Values {
    Values::default()
        .many(of.iter().map(|(attempt, _)| attempt.job.0))
        .many(of.iter().map(|(attempt, _)| attempt.run_lease.0))
        .many(of.iter().map(|(_, value)| value.as_deref()))
}

pub(super) fn texts(of: &[(Receipt, String)]) -> Values {
    Values::default()
        .many(of.iter().map(|(attempt, _)| attempt.job.0))
        .many(of.iter().map(|(attempt, _)| attempt.run_lease.0))
        .many(of.iter().map(|(_, text)| text.as_str()))
}

/// Planned each time: the table is empty at first.
pub(super) fn report_attempts(
    sql: &Texts,
    (worker, report): (WorkerId, i64),
    span: Span,
    of: &[(KindTimes, KindOutcomes)],
) -> Statement {
    let outcomes = || of.iter().map(|(_, outcomes)| outcomes);
    let errors = || {
        let each = outcomes().zip(1_i16..);
        each.flat_map(|(kind, place)| kind.errors.iter().map(move |error| (place, error)))
    };
    let tries = || {
        let each = outcomes().zip(1_i16..);
        each.flat_map(|(kind, place)| kind.try_errors.iter().map(move |error| (place, error)))
    };
    let values = times(worker, report, of.iter().map(|(times, _)| times))
        .set("span_us", span.us())
        .set_all("completed", outcomes().map(|kind| kind.completed))
        .set_all("retried", outcomes().map(|kind| kind.retried))
        .set_all("failed", outcomes().map(|kind| kind.failed))
        .set_all("error_places", errors().map(|(place, _)| place))
        .set_all("errors", errors().map(|(_, (error, _))| error.as_str()))
        .set_all("error_counts", errors().map(|(_, (_, count))| *count))
        .set_all("try_places", tries().map(|(place, _)| place))
        .set_all("try_errors", tries().map(|(_, (error, _))| error.as_str()))
        .set_all("try_counts", tries().map(|(_, (_, count))| *count));
    sql.plan_and_bind(sql!(worker, "ReportAttempts"), values)
}

pub(super) fn sample_activity(sql: &Texts, idle: Span) -> Statement {
    let values = values![idle.us()]
        .many(ActivityRange::ALL.iter().map(|range| range.period().as_secs() as i64))
        .many(ActivityRange::ALL.iter().map(|range| i64::from(range.periods())));
    sql.bind(sql!(worker, "SampleActivity"), values)
}

/// The parameters of a report's histograms.
fn times<'a>(
    worker: WorkerId,
    report: i64,
    of: impl Iterator<Item = &'a KindTimes> + Clone,
) -> Values {
    let buckets = || {
        let each = of.clone().zip(1_i16..);
        each.flat_map(|(kind, place)| kind.times.stored().map(move |counts| (place, counts)))
    };
    Values::default()
        .set("worker", worker.0)
        .set("report", report)
        .set_all("queues", of.clone().map(|kind| kind.queue.as_str()))
        .set_all("kinds", of.clone().map(|kind| kind.kind.as_str()))
        .set_all("places", buckets().map(|(place, _)| place))
        .set_all("buckets", buckets().map(|(_, (bucket, _, _))| bucket))
        .set_all("runs", buckets().map(|(_, (_, runs, _))| runs))
        .set_all("waits", buckets().map(|(_, (_, _, waits))| waits))
        .set("kept_us", TIMES_KEPT_FOR.us())
}

/// Planned each time, as `FindOverdue` is.
pub(super) fn find_abandoned(
    sql: &Texts,
    worker: WorkerId,
    limit: i64,
    except: &[BatchId],
) -> Statement {
    let except = except.iter().map(|claim| claim.0);
    sql.plan_and_bind(sql!(attempt, "FindAbandoned"), values![limit].many(except).one(worker.0))
}
