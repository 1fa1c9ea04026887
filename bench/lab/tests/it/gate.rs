//! Compares costs that don't depend on the machine with committed limits: round trips, statements,
//! rows and buffers touched, WAL records and bytes, index entries. No clock is read here.

mod operations;
mod trips;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use awa::Client;
use awa::engine::Sql;
use awa_core::ops::{Ended, Lost};
use awa_core::{Operation, Reply, Step, Transaction};
use awa_lab::lab::{Lab, Place};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const LIMITS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../limits.json");
const ROUND_TRIPS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../round-trips.json");

/// Named counts, each of which has a limit.
trait Figures {
    fn parts(&self) -> Vec<(String, f64)>;
}

/// Cost of an operation. The last three are per job, the others per operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Cost {
    /// Rows of each statement that had any, the most first: no statement hides behind another that has fewer now.
    rows_each: Vec<f64>,
    /// Buffers of each statement, in the same way.
    buffers_each: Vec<f64>,
    /// Flushes that the client waited for.
    flushes: f64,
    /// Statements that the server ran, BEGIN and COMMIT included.
    statements: f64,
    /// Rows that the statements returned or changed.
    rows: f64,
    /// Buffers that the statements touched.
    buffers: f64,
    /// Records of write-ahead log.
    wal_records: f64,
    /// Bytes of write-ahead log, without full-page images.
    wal_bytes: f64,
    /// Index entries that were written.
    index_entries: f64,
}

impl Figures for Cost {
    fn parts(&self) -> Vec<(String, f64)> {
        let whole = [
            ("flushes", self.flushes),
            ("statements", self.statements),
            ("rows", self.rows),
            ("buffers", self.buffers),
            ("WAL records a job", self.wal_records),
            ("WAL bytes a job", self.wal_bytes),
            ("index entries a job", self.index_entries),
        ];
        let mut parts: Vec<_> = whole.map(|(name, value)| (name.to_owned(), value)).into();
        for (what, each) in [("rows", &self.rows_each), ("buffers", &self.buffers_each)] {
            let place = |(nth, value): (usize, &f64)| (format!("{what}, no. {}", nth + 1), *value);
            parts.extend(each.iter().enumerate().map(place));
        }
        parts
    }
}

impl Cost {
    /// Adds room for what differs from run to run: where a page ends, which block of an index splits.
    fn with_room(&self) -> Self {
        let buffers = |value: f64| (value * 1.15).ceil() + 2.0;
        let few = |value: f64| (value * 103.0 + 2.0).ceil() / 100.0;
        Self {
            buffers_each: self.buffers_each.iter().copied().map(buffers).collect(),
            buffers: buffers(self.buffers),
            wal_records: few(self.wal_records),
            wal_bytes: (self.wal_bytes * 1.05).ceil(),
            index_entries: few(self.index_entries),
            ..self.clone()
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pg_walinspect"]
async fn operations_cost_no_more_than_their_limits() -> Result<()> {
    let taken = operations::all(&Lab::quiet(None).await?).await?;
    if rewrites_limits() {
        let limits: BTreeMap<_, _> =
            taken.iter().map(|(name, cost)| (name, cost.with_room())).collect();
        fs::write(LIMITS, serde_json::to_string_pretty(&limits)? + "\n")?;
    }
    check(&taken, LIMITS)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn operations_take_no_more_round_trips_than_their_limits() -> Result<()> {
    let taken = trips::all(&Lab::quiet(None).await?).await?;
    if rewrites_limits() {
        let mut lines = Vec::new();
        for (name, trips) in &taken {
            lines.push(format!("  {name:?}: {}", serde_json::to_string(trips)?));
        }
        fs::write(ROUND_TRIPS, format!("{{\n{}\n}}\n", lines.join(",\n")))?;
    }
    check(&taken, ROUND_TRIPS)
}

fn rewrites_limits() -> bool {
    std::env::var_os("AWA_REWRITE_LIMITS").is_some()
}

fn read_limits<F: DeserializeOwned>(path: &str) -> Result<BTreeMap<String, F>> {
    serde_json::from_slice(&fs::read(path)?).with_context(|| format!("reading {path}"))
}

/// Prints the figures beside the limits in the file at `path`, and fails if one is above its limit.
fn check<F: Figures + DeserializeOwned>(taken: &[(String, F)], path: &str) -> Result<()> {
    let (text, over) = compare(taken, &read_limits(path)?);
    println!("{text}");
    ensure!(over.is_empty(), "over the limits of {path}:\n{}", over.join("\n"));
    Ok(())
}

/// The table as text, and a line for each value above its limit and each missing limit or measurement.
fn compare<F: Figures>(
    taken: &[(String, F)],
    limits: &BTreeMap<String, F>,
) -> (String, Vec<String>) {
    let (mut text, mut over) = (String::new(), Vec::new());
    for (name, cost) in taken {
        let _ = writeln!(text, "{name}");
        let Some(limit) = limits.get(name) else {
            over.push(format!("{name}: has no limits"));
            continue;
        };
        let limits: BTreeMap<String, f64> = limit.parts().into_iter().collect();
        for (part, value) in cost.parts() {
            // A statement that the limits don't have may touch nothing.
            let most = limits.get(&part).copied().unwrap_or_default();
            // NaN is within no limit.
            let within = value <= most;
            let mark = if within { " " } else { "!" };
            let _ = writeln!(text, "  {mark} {part:<20} {value:>10.2} of {most:>10.2}");
            if !within {
                over.push(format!("{name}: {part}: {value} > {most}"));
            }
        }
    }
    for name in limits.keys().filter(|name| taken.iter().all(|(taken, _)| taken != *name)) {
        over.push(format!("{name}: has limits and was not measured"));
    }
    (text, over)
}

/// Wraps an operation and counts its flushes, including a BEGIN that is sent by itself.
struct Counted<O> {
    operation: O,
    flushes: Arc<AtomicU64>,
}

impl<O: Operation> Operation for Counted<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        let mut counting = Counting { tx, flushes: 0, open: false };
        let ended = self.operation.run(&mut counting).await;
        self.flushes.fetch_add(counting.flushes + u64::from(counting.open), Ordering::Relaxed);
        ended
    }
}

struct Counting<'a, T> {
    tx: &'a mut T,
    flushes: u64,
    /// Whether the last flush left the transaction open, so that ending it takes one more.
    open: bool,
}

impl<T: Transaction> Transaction for Counting<'_, T> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        let has_no_begin = commits
            && matches!(&steps[..], [step] if step.fits_any_snapshot() || step.is_self_contained());
        let awaits_begin =
            self.flushes == 0 && !has_no_begin && !steps.iter().all(Sql::tolerates_failed_begin);
        self.flushes += 1 + u64::from(awaits_begin);
        self.open = !commits;
        self.tx.flush(steps, commits).await
    }
}

/// Runs operations, and reads what they cost from their flushes and the server's counters.
struct Observer<'a> {
    place: &'a Place,
    client: Client,
    flushes: Arc<AtomicU64>,
}

/// Reads how far the write-ahead log is written, flushed or not.
const LOGGED: &str = "select pg_current_wal_insert_lsn()::text";

/// Position of the write-ahead log before an operation. The server's other counters start at zero.
struct Counters {
    lsn: String,
}

impl<'a> Observer<'a> {
    async fn new(place: &'a Place, client: Client) -> Result<Self> {
        place.sql.batch_execute("set pg_stat_statements.track = 'none'").await?;
        Ok(Self { place, client, flushes: Arc::default() })
    }

    /// Runs an operation and counts its flushes.
    async fn run<O: Operation>(&self, operation: O) -> Result<O::Outcome> {
        let counted = Counted { operation, flushes: Arc::clone(&self.flushes) };
        self.client.run(counted).await?.map_err(|refusal| anyhow!("refused: {refusal}"))
    }

    async fn begin(&self) -> Result<Counters> {
        self.flushes.store(0, Ordering::Relaxed);
        let sql = &self.place.sql;
        sql.batch_execute("select pg_stat_statements_reset()").await?;
        Ok(Counters { lsn: sql.query_one(LOGGED, &[]).await?.get(0) })
    }

    async fn end(&self, before: Counters, operations: u64, jobs: u64) -> Result<Cost> {
        let sql = &self.place.sql;
        let lsn: String = sql.query_one(LOGGED, &[]).await?.get(0);
        // pg_get_wal_stats reads only flushed log, and a wake's commit doesn't wait for the flush. Nothing is
        // committed here to hurry it: a poll is cheaper if nothing was committed since the last.
        let flushed = "select pg_current_wal_flush_lsn() >= $1::text::pg_lsn";
        while !sql.query_one(flushed, &[&lsn]).await?.get::<_, bool>(0) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let ran = "select s.calls::float8, s.rows::float8, (s.shared_blks_hit + s.shared_blks_read)::float8
                     from pg_stat_statements s join pg_database d on d.oid = s.dbid
                    where d.datname = current_database()";
        let ran = sql.query(ran, &[]).await?;
        // The server's own housekeeping is no part of an operation.
        let written = "select coalesce(sum(count), 0)::float8, coalesce(sum(record_size), 0)::float8,
                              coalesce(sum(count) filter (where \"resource_manager/record_type\" = 'Btree'), 0)::float8
                         from pg_get_wal_stats($1::text::pg_lsn, $2::text::pg_lsn)
                        where \"resource_manager/record_type\" not in ('XLOG', 'Standby')";
        let (records, bytes, entries) = if before.lsn == lsn {
            (0.0, 0.0, 0.0)
        } else {
            let row = sql.query_one(written, &[&before.lsn, &lsn]).await?;
            (row.get(0), row.get(1), row.get(2))
        };
        let (operations, jobs) = (operations as f64, jobs as f64);
        let each = |column: usize| {
            let mut each: Vec<f64> = ran.iter().map(|row| row.get(column)).collect();
            each.retain(|value| *value > 0.0);
            each.sort_by(|a, b| b.total_cmp(a));
            each.into_iter().map(|value| value / operations).collect::<Vec<_>>()
        };
        let (rows_each, buffers_each) = (each(1), each(2));
        // The sum of no floats is -0.
        let all = |each: &[f64]| each.iter().fold(0.0, |sum, value| sum + value);
        Ok(Cost {
            flushes: self.flushes.load(Ordering::Relaxed) as f64 / operations,
            statements: all(&each(0)),
            rows: all(&rows_each),
            buffers: all(&buffers_each),
            rows_each,
            buffers_each,
            wal_records: records / jobs,
            wal_bytes: bytes / jobs,
            index_entries: entries / jobs,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLL: Cost = Cost {
        rows_each: Vec::new(),
        buffers_each: Vec::new(),
        flushes: 1.0,
        statements: 3.0,
        rows: 4.0,
        buffers: 5.0,
        wal_records: 6.0,
        wal_bytes: 7.0,
        index_entries: 8.0,
    };

    fn over(taken: &[(&str, Cost)], limits: &[(&str, Cost)]) -> Vec<String> {
        let taken: Vec<_> = taken.iter().map(|(n, t)| ((*n).to_owned(), t.clone())).collect();
        let limits = limits.iter().map(|(n, t)| ((*n).to_owned(), t.clone())).collect();
        compare(&taken, &limits).1
    }

    #[test]
    fn each_part_has_its_limit() {
        assert!(over(&[("a", TOLL)], &[("a", TOLL)]).is_empty());
        let more = Cost { index_entries: 8.01, ..TOLL };
        assert_eq!(over(&[("a", more)], &[("a", TOLL)]), ["a: index entries a job: 8.01 > 8"]);
        let unknown = Cost { rows: f64::NAN, ..TOLL };
        assert_eq!(over(&[("a", unknown)], &[("a", TOLL)]).len(), 1);
    }

    #[test]
    fn no_statement_hides_behind_another() {
        let of = |each: &[f64]| Cost { buffers_each: each.to_vec(), ..TOLL };
        assert!(over(&[("a", of(&[8.0, 2.0]))], &[("a", of(&[9.0, 2.0, 1.0]))]).is_empty());
        let traded = over(&[("a", of(&[8.0, 3.0]))], &[("a", of(&[9.0, 2.0]))]);
        assert_eq!(traded, ["a: buffers, no. 2: 3 > 2"]);
        let one_more = over(&[("a", of(&[8.0, 1.0]))], &[("a", of(&[9.0]))]);
        assert_eq!(one_more, ["a: buffers, no. 2: 1 > 0"]);
    }

    #[test]
    fn what_has_no_limit_or_was_not_measured_is_said() {
        assert_eq!(over(&[("a", TOLL)], &[]), ["a: has no limits"]);
        assert_eq!(over(&[], &[("a", TOLL)]), ["a: has limits and was not measured"]);
    }

    #[test]
    fn the_committed_limits_can_be_read() {
        let limits: BTreeMap<String, Cost> = read_limits(LIMITS).expect("limits.json");
        assert!(limits.len() >= 10, "{}", limits.len());
    }
}
