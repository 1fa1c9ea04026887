//! Times and durations in every form and mode. The CLI's tests compare the forms that PostgreSQL also reads with its results.

use awa::Instant;
use awa::parse::{self, TimeParser};
use awa_model_tests::random_tests::try_run;
use proptest::prelude::*;

use super::{HUGE, check_length, damaged, matching};

const YEAR: &str = "(0000|0001|1969|2024|9999|10000|24|[+-]00[0-9]{4})";
const MONTH: &str = "(0?[1-9]|1[0-3])";
const DAY: &str = "(0?[1-9]|[12][0-9]|3[01])";
const MONTH_NAME: &str = "(Jan|feb|March|NOVEMBER|Dec)";
const CLOCK: &str =
    "(0?[0-9]|1[0-9]|2[34])(:?[0-5][0-9](:?(00|59|60)([.,][0-9]{1,12})?)?)?( ?[AP]M)?";
const ZONE: &str = concat!(
    r"(|Z| UTC| CST| ?[+-][0-2]?[0-9](:?[0-5][0-9]){0,2}( CET| GMT)?| GMT ?\+1| BC",
    r"| Europe/London| Pacific/Apia| Etc/Unknown| No/Where| \.\./x)",
    r"(\[!?(Europe/London|UTC|No/Where|[+-]2[35]:59|u-ca=iso8601)\]){0,2}",
);
const NUMBER: &str = concat!(
    "([0-9]{1,3}|7304484|175307616|631107417600|9223372036854775807|18446744073709551615)",
    "([.,][0-9]{1,10})?",
);
const UNIT: &str = "(ns|us|µs|ms|s|secs|m|M|min|h|hours|d|days|w|weeks|mo|years)";

pub(super) fn times() -> BoxedStrategy<String> {
    let numeric =
        format!("{YEAR}-{MONTH}-{DAY}|{DAY}[/.]{MONTH}[/.]{YEAR}|{YEAR}[01][0-9][0-3][0-9]");
    let worded = format!("(Mon,? |Friday )?({DAY} {MONTH_NAME}|{MONTH_NAME} {DAY},?) {YEAR}");
    let clock_length = "[0-9]{1,20}(:[0-5][0-9]){1,2}";
    let iso = format!("P({NUMBER}[YMWD]){{0,2}}(T({NUMBER}[HMS]){{1,3}})?");
    let length = format!("({NUMBER} ?{UNIT},? ?){{1,3}}({clock_length})?|{clock_length}|{iso}");
    prop_oneof![
        4 => matching(&format!("({numeric})([Tt ]{CLOCK})?{ZONE}")),
        2 => matching(&format!("{worded}( {CLOCK})?{ZONE}")),
        1 => matching(&format!("Mon {MONTH_NAME} {DAY} {CLOCK}{ZONE} {YEAR}")),
        4 => matching(&format!(r"(|in |@ |-|\+)({length})(| ago| from now| \(({length})\))")),
        1 => matching(&format!("[@+-]?{NUMBER}([eE][+-]?([0-9]{{1,2}}|214748364[78]))?")),
        1 => matching(&format!("(now|today|Tomorrow)(,? {CLOCK})?")),
    ]
    .boxed()
}

fn check(text: &str) -> Result<(), String> {
    let past = TimeParser::past();
    let future = TimeParser::future();
    for parser in [past, past.assume_utc().end_of_period(), future, future.assume_utc()] {
        match parser.parse(text) {
            Ok(when) => {
                let [earlier, later] = [0, i64::MAX].map(Instant::from_unix_us);
                if when.resolve(earlier) > when.resolve(later) {
                    return Err(format!("{when:?} overflows"));
                }
            }
            Err(error) => check_length(&error)?,
        }
    }
    let duration = parse::duration(text);
    let seconds = parse::seconds(text);
    if duration.is_ok() && duration != seconds {
        return Err(format!("{duration:?} as a duration, but {seconds:?} as seconds"));
    }
    duration.err().iter().chain(&seconds.err()).try_for_each(check_length)
}

#[test]
fn random_typed_times_never_panic() {
    let texts = damaged(times(), r"[0-9:.,/+\- TZPe@\[\]()é😀\x00\xa0]?");
    try_run(1_000, None, &texts, |text| check(&text)).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
#[ignore = "large"]
fn huge_times_have_short_errors() {
    for (before, repeated, after) in [
        ("2026-11-30 08:15 ", "Zone", ""),
        ("2026-11-30 08:15 Europe/", "x", ""),
        ("2026-11-30 08:15[", "x/", "x]"),
        ("2026-11-30 08:15", "[a=b]", "["),
        ("2026-11-30 08:15+", "0", ""),
        ("2026-11-30 08:15:00.", "0", "x"),
        ("2026-11-30 ", "1:", ""),
        ("2026-", "1", "-30"),
        ("", "Nov ", "30 2026"),
        ("", "1,", "s"),
        ("", "1s ", ""),
        ("0.", "0", "1e9"),
        ("P", "1", "D"),
        ("1s", " (1s", ")"),
    ] {
        let text = [before, &repeated.repeat(HUGE), after].concat();
        assert_eq!(check(&text), Ok(()), "{before}{repeated}…{after}");
    }
}
