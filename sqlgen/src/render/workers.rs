//! Renders the steps that are about worker processes.

use awa_core::limits::TIMES_KEPT_FOR;
use awa_core::{
    ActivityRange, BatchId, KindOutcomes, KindTimes, Receipt, Span, WorkerId, WorkerProcess,
};

use super::{Query, Texts, sql};
use crate::Statement;

pub(super) fn beat(sql: &Texts, process: &WorkerProcess) -> Statement {
    let WorkerProcess { worker, host, process, version, queues, kinds } = process;
    sql.bind(sql!(
        "worker/Beat",
        worker = worker.0,
        host = host.as_str(),
        process_id = *process,
        version = version.as_str(),
        queues = queues.iter().map(String::as_str),
        kinds = kinds.iter().map(String::as_str)
    ))
}

/// The progress of attempts. Statements with it are planned each time: the table is now empty, now full.
pub(super) fn progress<'a>(
    of: impl Iterator<Item = (&'a Receipt, Option<&'a str>)> + Clone,
) -> Query {
    sql!(
        "leaf/given_progress",
        jobs = of.clone().map(|(attempt, _)| attempt.job.0),
        run_leases = of.clone().map(|(attempt, _)| attempt.run_lease.0),
        progress = of.map(|(_, value)| value)
    )
}

/// Planned each time: the table is empty at first.
pub(super) fn report_attempts(
    sql: &Texts,
    (worker, report): (WorkerId, i64),
    span: Span,
    of: &[(KindTimes, KindOutcomes)],
) -> Statement {
    let times = || of.iter().map(|(times, _)| times);
    let buckets = || {
        let each = times().zip(1_i16..);
        each.flat_map(|(kind, place)| kind.times.stored().map(move |counts| (place, counts)))
    };
    let outcomes = || of.iter().map(|(_, outcomes)| outcomes);
    let errors = || {
        let each = outcomes().zip(1_i16..);
        each.flat_map(|(kind, place)| kind.errors.iter().map(move |error| (place, error)))
    };
    let tries = || {
        let each = outcomes().zip(1_i16..);
        each.flat_map(|(kind, place)| kind.try_errors.iter().map(move |error| (place, error)))
    };
    sql.plan_and_bind(sql!(
        "worker/ReportAttempts",
        worker = worker.0,
        report = report,
        queues = times().map(|kind| kind.queue.as_str()),
        kinds = times().map(|kind| kind.kind.as_str()),
        places = buckets().map(|(place, _)| place),
        buckets = buckets().map(|(_, (bucket, _, _))| bucket),
        runs = buckets().map(|(_, (_, runs, _))| runs),
        waits = buckets().map(|(_, (_, _, waits))| waits),
        kept_us = TIMES_KEPT_FOR.us(),
        span_us = span.us(),
        completed = outcomes().map(|kind| kind.completed),
        retried = outcomes().map(|kind| kind.retried),
        failed = outcomes().map(|kind| kind.failed),
        error_places = errors().map(|(place, _)| place),
        errors = errors().map(|(_, (error, _))| error.as_str()),
        error_counts = errors().map(|(_, (_, count))| *count),
        try_places = tries().map(|(place, _)| place),
        try_errors = tries().map(|(_, (error, _))| error.as_str()),
        try_counts = tries().map(|(_, (_, count))| *count)
    ))
}

pub(super) fn sample_activity(sql: &Texts, idle: Span) -> Statement {
    sql.bind(sql!(
        "worker/SampleActivity",
        idle_us = idle.us(),
        periods_s = ActivityRange::ALL.iter().map(|range| range.period().as_secs() as i64),
        periods = ActivityRange::ALL.iter().map(|range| i64::from(range.periods()))
    ))
}

/// Planned each time, as `FindOverdue` is.
pub(super) fn find_abandoned(
    sql: &Texts,
    worker: WorkerId,
    limit: i64,
    except: &[BatchId],
) -> Statement {
    let except = except.iter().map(|claim| claim.0);
    sql.plan_and_bind(sql!(
        "attempt/FindAbandoned",
        limit = limit,
        except = except,
        worker = worker.0
    ))
}
