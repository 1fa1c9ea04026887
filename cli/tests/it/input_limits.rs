//! Drives the table of `docs/reference/input-limits.md` through Rust, SQL and the command.
//! `python/tests/test_input_limits.py` does the same for Python, and `oversized.rs` floods the streams.

mod calls;
mod ways;

use std::ops::RangeBounds;

use calls::{Call, Spelling};
use ways::{Setup, Way};

/// The inputs of the table, with their limits.
fn table() -> Vec<(&'static str, usize)> {
    let page = include_str!("../../../docs/reference/input-limits.md");
    let rows = page.lines().filter_map(|line| line.strip_prefix("| ")).skip(1);
    let parsed = |cell: &str| {
        let (number, unit) = match cell.split_once(' ') {
            Some((number, "KiB")) => (number, 1 << 10),
            Some((number, "MiB")) => (number, 1 << 20),
            _ => (cell, 1),
        };
        number.replace(',', "").parse::<usize>().unwrap() * unit
    };
    Vec::from_iter(rows.map(|row| {
        let mut cells = row.split(" | ");
        (cells.next().unwrap(), parsed(cells.next().unwrap()))
    }))
}

pub fn limit_of(input: &str) -> usize {
    table().into_iter().find(|(name, _)| *name == input).unwrap().1
}

/// From this limit on, a row takes seconds.
const LARGE: usize = 100_000;

/// Tries the rows with these limits, and returns the number of calls.
async fn assert_limits_hold(way: Way, limits: impl RangeBounds<usize>) -> usize {
    let setup = Setup::new().await;
    let mut tried = 0;
    // The streams come last.
    let rows = table().into_iter().take_while(|(input, _)| *input != "Job in a file");
    for (input, limit) in rows.filter(|(_, limit)| limits.contains(limit)) {
        for spelling in Spelling::of(input) {
            for size in [limit, limit + 1, 2 * limit] {
                let Some(outcome) = setup.send(way, Call::of(input, size, spelling)).await else {
                    continue;
                };
                tried += 1;
                match outcome {
                    Ok(()) => assert_eq!(size, limit, "{input}, {spelling:?}, was accepted"),
                    Err(error) => {
                        assert!(error.len() < 1_000, "{input}: {} bytes of error", error.len());
                        assert!(size > limit, "{input}, {spelling:?}: {error}");
                        let names_limit = error.replace(',', "").contains(&limit.to_string());
                        assert!(names_limit, "{input}, {spelling:?}: {error}");
                    }
                }
            }
        }
    }
    tried
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn the_limits_hold_in_rust() {
    assert!(assert_limits_hold(Way::Rust, ..LARGE).await > 45);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_limits_hold_in_sql() {
    assert!(assert_limits_hold(Way::Sql, ..LARGE).await > 45);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn the_limits_hold_in_the_command() {
    assert!(assert_limits_hold(Way::Command, ..LARGE).await > 45);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn the_large_limits_hold_in_every_way() {
    for way in [Way::Rust, Way::Sql, Way::Command] {
        assert!(assert_limits_hold(way, LARGE..).await >= 15);
    }
}

/// A call's args reach the server as one array of `jsonb`, in which a list of digits takes the most room.
#[tokio::test(flavor = "multi_thread")]
async fn the_largest_call_fits_in_an_array() {
    let bench = crate::common::Bench::new();
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    let digits = format!("[{}1]", "1,".repeat(1_000));
    let size = format!("select pg_column_size('{digits}'::jsonb)");
    let size: i32 = sql.query_typed(&size, &[]).await.unwrap()[0].get(0);
    let lists = limit_of("Size of those jobs, or of a batch") / digits.len();
    assert!(lists * (size as usize) < 1 << 30, "{lists} lists of {size} bytes");
}

/// Written out, each of these values would exceed PostgreSQL's limit of 1 GB for a text.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn sql_rejects_long_numbers_without_writing_them_all_out() {
    let setup = Setup::new().await;
    setup.sql.batch_execute("select enqueue_job('q', 'k', key => 'held')").await.unwrap();
    for number in ["1e131071", "0e-16383"] {
        let value = format!("('[' || repeat('{number},', 70000) || '0]')::jsonb");
        for call in [
            "enqueue('q', 'k', V)",
            "enqueue('q', 'k', metadata => jsonb_build_object('m', V))",
            "enqueue_once('token', 'q', 'k', V)",
            "enqueue_job('q', 'k', V, key => 'held')",
            "track(jsonb_build_object('queue', 'q', 'kind', 'k', 'args', V))",
            "track(jsonb_build_object('queue', 'q', 'kind', 'k', 'priority', V))",
            "track(jsonb_build_object('queue', 'q', 'kind', V))",
            "track(jsonb_build_object('queue', 'q', 'kind', 'k', 'tags', V))",
            "signal('token', V)",
            "signal_at('address', V)",
        ] {
            let query = format!("select {}", call.replace('V', &value));
            let error = setup.sql.batch_execute(&query).await.unwrap_err();
            let error = error.as_db_error().unwrap();
            assert_eq!(error.code().code(), "22023", "{call}: {error}");
        }
    }
}
