//! `awa::parse`: times and durations.

use std::time::Duration;

use awa::Instant;
use awa::engine::limits::RUN_AT_MAX;
use awa::parse::{self, TimeParser, When};

fn at(parser: TimeParser, text: &str) -> String {
    let now = Instant::from_unix_us(86_400_000_000);
    parser.parse(text).unwrap_or_else(|error| panic!("{error}")).resolve(now).rfc3339()
}

#[test]
fn ordinary_spellings_are_accepted() {
    for text in [
        "2026-11-30T20:15:00Z",
        " 2026-11-30t20:15z ",
        "2026-11-30 20:15:00+00",
        "2026-11-30 20:15:00 UTC",
        "2026-11-30T20:15:00.000000Z",
        "2026-11-30T21:15:00+0100",
        "2026-11-30 21:15 +1",
        "2026-11-30 21:15:00 +0100 CET",
        "2026-11-30 21:15 Europe/Berlin",
        "2026-11-30T21:15[Europe/Berlin]",
        "2026-11-30T21:15+01:00[Europe/Berlin]",
        "2026-12-01 1:45+05:30",
        "2026-11-30T20:14:60Z",
        "2026-11-30T20:14:59.9999990000001Z",
        "20261130T201500Z",
        "2026/11/30 8:15pm UTC",
        "11/30/2026 20:15:00 UTC",
        "30.11.2026 20:15:00 UTC",
        "Mon, 30 Nov 2026 20:15:00 GMT",
        "Mon Nov 30 20:15:00 UTC 2026",
        "November 30, 2026 8:15 PM UTC",
    ] {
        assert_eq!(at(TimeParser::future(), text), "2026-11-30T20:15:00Z", "{text}");
    }
    for us in [0, -1, 1, 951_782_400_000_000, -62_167_219_200_000_000, RUN_AT_MAX.unix_us()] {
        let text = Instant::from_unix_us(us).rfc3339();
        assert_eq!(at(TimeParser::future(), &text), text);
    }
}

#[test]
fn the_parser_decides_direction_zone_and_end() {
    let (future, past) = (TimeParser::future(), TimeParser::past());
    let end = past.assume_utc().end_of_period();
    for (parser, text, expected) in [
        (future, "2h", "1970-01-02T02:00:00Z"),
        (future, "2 h ago", "1970-01-01T22:00:00Z"),
        (future, "now", "1970-01-02T00:00:00Z"),
        (past, "2h", "1970-01-01T22:00:00Z"),
        (past, "+2h", "1970-01-01T22:00:00Z"),
        (past, "in 3 h", "1970-01-02T03:00:00Z"),
        (past, "2026-11-30", "2026-11-30T00:00:00Z"),
        (past, "20261130", "2026-11-30T00:00:00Z"),
        (end, "2026-11-30", "2026-11-30T23:59:59.999999Z"),
        (end, "2026-11-30 Asia/Tokyo", "2026-11-30T14:59:59.999999Z"),
        (end, "2026-11-30 08:15", "2026-11-30T08:15:59.999999Z"),
        (end, "2026-11-30 08:15:00", "2026-11-30T08:15:00Z"),
        (end, "2026-11-30T08:15Z", "2026-11-30T08:15:00Z"),
    ] {
        assert_eq!(at(parser, text), expected, "{text}");
    }
    assert_eq!(past.parse("20261130 s"), Ok(When::Ago(Duration::from_secs(20_261_130))));
}

#[test]
fn durations_are_accepted() {
    for (text, ms) in [
        ("0", 0),
        ("90s", 90_000),
        ("30min", 1_800_000),
        ("2 h", 7_200_000),
        ("2H", 7_200_000),
        ("1h30m", 5_400_000),
        ("5 h 20 min", 19_200_000),
        ("3 d 4 h", 273_600_000),
        ("0.6 s", 600),
        ("1,5 s", 1_500),
        ("1 min, 100 s", 160_000),
        ("12ms", 12),
        ("1.5d", 129_600_000),
        ("1w", 604_800_000),
        ("1 day 02:00:00", 93_600_000),
        ("@ 1 day 2 hours", 93_600_000),
        ("259200 s (3 days)", 259_200_000),
        ("P1DT10M", 87_000_000),
    ] {
        assert_eq!(parse::duration(text), Ok(Duration::from_millis(ms)), "{text}");
    }
    for (unit, seconds) in [("s", 1), ("m", 60), ("h", 3_600), ("d", 86_400)] {
        let most = u64::MAX / seconds;
        let longest = Duration::from_secs(most * seconds);
        assert_eq!(parse::duration(&format!("{most}{unit}")), Ok(longest));
    }
    for (text, us) in [("90", 90_000_000), ("0.30000000000000004", 300_001), ("1e-3", 1_000)] {
        assert_eq!(parse::seconds(text), Ok(Duration::from_micros(us)), "{text}");
    }
}

#[test]
fn an_error_names_the_cause() {
    for (text, cause) in [
        ("2026-11-30", "no time zone"),
        ("2026-11-30 08:15", "no time zone"),
        ("2026-11-30 08:15 CST", "abbreviations such as CST"),
        ("2026-11-30 08:15 UTC+1", "inverts its sign"),
        ("2026-11-30 08:15 Europe/Atlantis", "is unknown"),
        ("2026-03-29 02:30 Europe/Berlin", "skips it"),
        ("2026-10-25 02:30 Europe/Berlin", "repeats it"),
        ("01/02/2026 08:15Z", "day and month"),
        ("30/11/26 08:15Z", "year is ambiguous"),
        ("1 Feb 20 0815 UTC", "year is ambiguous"),
        ("Tue, 30 Nov 2026 08:15Z", "weekday"),
        ("2026-02-29T00:00Z", "day"),
        ("2026-01-01T24:00Z", "hour"),
        ("2026-01-01T00:00+24:00", "offset"),
        ("10000-01-01T00:00Z", "9999"),
        ("08:15:00", "no date"),
        ("90", "no unit"),
        ("1796026530", "Unix time"),
        ("@1796026530.25", "Unix time"),
        ("Tomorrow 9am", "depends on the time zone"),
        ("yesterday", "depends on the time zone"),
        ("1 month", "vary in length"),
        ("1 mon", "vary in length"),
        ("P1M", "vary in length"),
        ("1M", "minutes or months"),
        ("86,400s", "thousands or decimals"),
        ("1,000 hours ago", "thousands or decimals"),
        ("PT3,600S", "thousands or decimals"),
        ("soon", "such as 30m"),
        ("", "such as 30m"),
    ] {
        let error = TimeParser::future().parse(text).unwrap_err().to_string();
        assert!(error.split_once("valid time: ").unwrap().1.contains(cause), "{error}");
    }
    assert!(parse::seconds("259,200").unwrap_err().to_string().contains("thousands"));
    for (text, cause) in [("-1h", "negative"), ("1:30", "hours and minutes"), ("5", "no unit")] {
        let error = parse::duration(text).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
