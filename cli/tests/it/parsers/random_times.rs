//! Random times and durations. What PostgreSQL prints must be accepted, and a text that both accept
//! must mean the same to both.

use awa::engine::limits::RUN_AT_MAX;
use awa::parse::{self, TimeParser, When};
use awa_model_tests::random_tests::try_run;
use proptest::prelude::*;
use proptest::sample::select;

use super::{Postgres, compiled, mutated};

const ZONES: [&str; 6] = [
    "UTC",
    "Europe/London",
    "America/St_Johns",
    "Asia/Kathmandu",
    "Pacific/Apia",
    "Africa/Monrovia",
];
const YEAR_2_US: i64 = -62_104_060_800_000_000;

#[derive(Clone, Debug)]
enum Case {
    /// Microseconds since 1970, which the server prints in a zone.
    PrintedTime(i64, &'static str),
    /// Microseconds, which the server prints in an interval style.
    PrintedDuration(u64, &'static str),
    TypedTime(String),
    TypedDuration(String),
}

fn cases() -> impl Strategy<Value = Case> {
    // Zone names are paired with years for which every version of the zone database agrees.
    let time = concat!(
        r"((0001|1969|2024|2026|9999)-(0?[1-9]|1[0-2])-[0-3][0-9][Tt ]",
        r"|[0-3][0-9][/.][01][0-9][/.]2024 |[0-3]?[0-9] (Feb|November) 2024 |Mar [0-3]?[0-9], 2024 )",
        r"[0-2]?[0-9]:[0-5][0-9](:([0-5][0-9]|60)(\.[0-9]{1,11})?)?( [AP]M)?",
        r"(Z|| UTC| GMT| ?[+-][01][0-9](:?[0-5][0-9])?| CST| UTC\+1)",
        r"|2024-(03-31|10-27|07-01) 0[0-3]:30 Europe/(London|Berlin)",
    );
    let duration = concat!(
        r"([0-9]{1,2} ?(w|weeks) )?([0-9]{1,3} ?(d|days) )?([0-9]{1,2} ?(h|hours) ?)?",
        r"([0-9]{1,4}(\.[0-9]{1,3})? ?(m|min|s|secs|ms)|[0-9]{1,3}:[0-5][0-9]:[0-5][0-9])",
        r"|P([0-9]D)?T[0-9]{1,2}[HMS]|[0-9]{1,22}(\.[0-9]{1,9})?(d|w|e-?[0-9]{1,11})",
    );
    let last = RUN_AT_MAX.unix_us() - 86_400_000_000;
    let instants = prop_oneof![YEAR_2_US..last, 0..2_000_000_000_000_000_i64];
    let styles = select(&["postgres", "postgres_verbose", "iso_8601"][..]);
    let typo = r"[0-9:.,/+\- TZé\[\]()]";
    prop_oneof![
        1 => (instants, select(&ZONES[..])).prop_map(|(us, zone)| Case::PrintedTime(us, zone)),
        1 => (0..3_000_000_000_000_u64, styles).prop_map(|(us, of)| Case::PrintedDuration(us, of)),
        4 => mutated(compiled(time), typo).prop_map(Case::TypedTime),
        2 => mutated(compiled(duration), typo).prop_map(Case::TypedDuration),
    ]
}

fn timestamp(text: &str) -> Option<i64> {
    let when = TimeParser::past().assume_utc().parse(text).ok();
    when.and_then(When::absolute).map(|at| at.unix_us())
}

fn check(postgres: &Postgres, case: Case) -> Result<(), String> {
    let set =
        |name, value| postgres.value::<String>("select set_config($1, $2, false)", &[name, value]);
    let micros = |of_type: &str, text: &str| {
        let query = format!("select round(extract(epoch from $1::{of_type}) * 1000000)::text");
        postgres.value::<String>(&query, &[text]).ok().map(|us| us.parse::<i128>().unwrap())
    };
    let duration = |text: &str| parse::duration(text).ok().map(|of| of.as_micros() as i128);
    let (text, ours, theirs) = match case {
        Case::PrintedTime(us, zone) => {
            set("timezone", zone)?;
            let query = "select (to_timestamp($1::bigint) + $2::int * interval '1 us')::text";
            let parts = [us.div_euclid(1_000_000), us.rem_euclid(1_000_000)].map(|n| n.to_string());
            let text: String = postgres.value(query, &[&parts[0], &parts[1]])?;
            return if timestamp(&text) == Some(us) { Ok(()) } else { Err(text) };
        }
        Case::PrintedDuration(us, style) => {
            set("intervalstyle", style)?;
            let query = "select justify_hours($1::bigint * interval '1 us')::text";
            let text: String = postgres.value(query, &[&us.to_string()])?;
            return if duration(&text) == Some(us.into()) { Ok(()) } else { Err(text) };
        }
        Case::TypedTime(text) => {
            set("timezone", "UTC")?;
            let found = (timestamp(&text).map(i128::from), micros("timestamptz", &text));
            (text, found.0, found.1)
        }
        Case::TypedDuration(text) => {
            let found = (duration(&text), micros("interval", &text));
            (text, found.0, found.1)
        }
    };
    // No entry point may panic, and neither may its error.
    let _ = parse::seconds(&text).map_err(|error| error.to_string());
    let _ = TimeParser::future().end_of_period().parse(&text).map_err(|error| error.to_string());
    match ours.zip(theirs) {
        // PostgreSQL rounds to the nearest microsecond.
        Some((ours, theirs)) if ours.abs_diff(theirs) > 1 => {
            Err(format!("Awa: {ours} us, PostgreSQL: {theirs} us"))
        }
        Some(_) | None => Ok(()),
    }
}

#[test]
#[ignore = "large"]
fn random_times_mean_what_they_mean_to_postgresql() {
    let postgres = Postgres::connect();
    try_run(1_000, None, &cases(), |case| check(&postgres, case))
        .unwrap_or_else(|failure| panic!("{failure}"));
}
