//! The times of an expression as for `cron`, in a time zone.
//!
//! The hour field decides what happens when clocks change. If it is explicit, as in `30 2 * * *`,
//! each local time counts once: a skipped time is due right after the gap, and a repeated time is
//! due the first time. If it starts with `*`, skipped times are not due and repeated times are due
//! twice. That keeps `*` evenly spaced, but not a step such as `*/2`.

pub(crate) mod definition;
pub(crate) mod set;

use std::iter::successors;

use awa_driver::core::{Instant, ScheduleStatus, Span, ZoneOffset};
use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Seconds, Year};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Timestamp, ZonedDateTime};

/// An expression in its time zone.
pub(crate) struct Times {
    cron: Cron,
    zone: TimeZone,
    /// Whether it is due in every hour, so that it follows elapsed time rather than the local clock.
    is_hourly: bool,
}

impl Times {
    /// # Errors
    /// The reason why the expression or the zone can't be read.
    pub(crate) fn new(expression: &str, zone: &str) -> Result<Self, String> {
        let hours = expression.split_whitespace().nth(1);
        // With the other rule only expressions with one hour and one minute are of the first kind.
        let is_local = hours.is_some_and(|hours| !hours.starts_with('*'));
        let rule = if is_local { FixedTimeRule::All } else { FixedTimeRule::SingleValue };
        let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed);
        let cron = parser.fixed_time_rule(rule).build().parse(expression);
        let cron = cron.map_err(|error| {
            let found = expression.split_whitespace().count();
            if found == 5 || expression.trim_start().starts_with('@') {
                return format!("expression {expression:?}: {error}");
            }
            format!("expression {expression:?}: expected 5 fields (minute hour day month weekday), found {found}")
        })?;
        // Slim images lack the files of older names, such as US/Eastern.
        let zone = TimeZone::get(zone)
            .or_else(|_| TimeZoneDatabase::bundled().get(zone))
            .map_err(|error| format!("{error}: use an IANA name such as Europe/London, or UTC"))?;
        let is_hourly = hours == Some("*") || expression.trim().eq_ignore_ascii_case("@hourly");
        Ok(Self { cron, zone, is_hourly })
    }

    /// The zone's offset at an occurrence, which is stored with it.
    pub(crate) fn offset(&self, at: Instant) -> Option<ZoneOffset> {
        Some(ZoneOffset { at, seconds: self.local(at)?.offset().seconds() })
    }

    /// The occurrences of a due schedule that get jobs, and its next occurrence. The stored occurrence stands for its local time,
    /// which may come later on this host, if another host computed it with other zone files.
    pub(crate) fn advance(&self, status: &ScheduleStatus, now: Instant) -> (Vec<Instant>, Instant) {
        let stored = status.schedule.next_at;
        let own = self.offset(stored).filter(|_| !self.is_hourly);
        let covered = own.map_or(stored, |own| status.next_at_on_host(own.seconds));
        let due = status.schedule.due(now, self.until(now).take_while(|at| *at > covered));
        (due, self.after(now.max(covered)).unwrap_or(Instant::LAST))
    }

    /// The first time after `at`; `None`: there is none, as for 30 February.
    pub(crate) fn after(&self, at: Instant) -> Option<Instant> {
        self.cron.find_next_occurrence(&self.local(at)?, false).ok().map(|at| instant(&at))
    }

    /// The last time before `at`. If another host computed `at` with the offset `stored`, the same local time may come
    /// earlier on this host, and doesn't count.
    pub(crate) fn before(&self, mut at: Instant, stored: Option<ZoneOffset>) -> Option<Instant> {
        if let Some(stored) = stored.filter(|stored| stored.at == at && !self.is_hourly)
            && let Ok(ahead_s) = u64::try_from(self.offset(at)?.seconds - stored.seconds)
        {
            at = at.before(Span::from_secs(ahead_s));
        }
        self.until(at.before(Span::from_us(1))).next()
    }

    /// The first time after `at`, or an error that quotes `expression`.
    pub(crate) fn first(&self, expression: &str, at: Instant) -> Result<Instant, String> {
        self.after(at).ok_or_else(|| format!("expression {expression:?} is never due"))
    }

    /// The times until `at`, the newest first.
    pub(crate) fn until(&self, at: Instant) -> impl Iterator<Item = Instant> {
        let before = |at: &ZonedDateTime, or_at| self.cron.find_previous_occurrence(at, or_at).ok();
        let newest = self.local(at).and_then(|at| before(&at, true));
        successors(newest, move |at| before(at, false)).map(|at| instant(&at))
    }

    /// The second that `at` lies in. All times are whole minutes.
    fn local(&self, at: Instant) -> Option<ZonedDateTime> {
        let second = Timestamp::from_second(at.unix_us().div_euclid(1_000_000)).ok()?;
        Some(second.to_zoned_datetime(self.zone.clone()))
    }
}

/// Unambiguous spellings of an expression that Vixie cron reads differently.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ambiguity {
    /// Awa's meaning: due when either day field matches.
    pub(crate) either: String,
    /// Vixie cron's meaning: due when both match.
    pub(crate) both: String,
}

/// Vixie cron requires both day fields to match if one starts with `*`, even with a step. Awa
/// counts a step as a restriction, and requires only one of two restricted fields to match.
pub(crate) fn ambiguity(expression: &str) -> Option<Ambiguity> {
    let fields: Vec<_> = expression.split_whitespace().collect();
    let [minute, hour, day, month, weekday] = fields[..] else { return None };
    let is_any = |field: &str| matches!(field.split(',').next(), Some("*" | "?"));
    let has_step = day.starts_with("*/") || weekday.starts_with("*/");
    let is_explicit = is_any(day) || is_any(weekday) || weekday.starts_with('+');
    if !has_step || is_explicit || (day, weekday) == ("*/1", "*/1") {
        return None;
    }
    let with = |day: &str, weekday: &str| format!("{minute} {hour} {day} {month} {weekday}");
    let (either, both) = match (day, weekday) {
        ("*/1", _) => (with("*", "*"), with("*", weekday)),
        (_, "*/1") => (with("*", "*"), with(day, "*")),
        _ => (
            with(&day.replace('*', "1-31"), &weekday.replace('*', "0-7")),
            with(day, &format!("+{weekday}")),
        ),
    };
    Some(Ambiguity { either, both })
}

fn instant(at: &ZonedDateTime) -> Instant {
    Instant::from_unix_us(at.timestamp().as_microsecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Instant {
        Instant::from_unix_us(text.parse::<Timestamp>().unwrap().as_microsecond())
    }

    /// The times of a day and the next, in UTC; the same ones are found forwards and backwards.
    #[track_caller]
    fn check(expression: &str, zone: &str, from: &str, expected: &[&str]) {
        let times = Times::new(expression, zone).unwrap();
        let found: Vec<_> =
            successors(times.after(at(from)), |at| times.after(*at)).take(expected.len()).collect();
        let expected: Vec<_> = expected.iter().map(|text| at(text)).collect();
        assert_eq!(found, expected, "{expression} {zone}");
        let last = expected.last().copied().unwrap();
        let back: Vec<_> = times.until(last).take(expected.len()).collect();
        assert!(back.iter().eq(expected.iter().rev()), "{expression} {zone}: {back:?}");
    }

    /// H82: a local time that doesn't exist is due once, right after the gap.
    #[test]
    fn a_time_in_a_gap_is_due_right_after_it() {
        // On 29 March 2026 02:00 becomes 03:00 in Berlin, which is 01:00 in UTC.
        for expression in ["30 2 * * *", "*/20 2 * * *", "0 2,3 * * *"] {
            let times = Times::new(expression, "Europe/Berlin").unwrap();
            let day: Vec<_> = times.until(at("2026-03-29T20:00:00Z")).take(2).collect();
            assert_eq!(day[0], at("2026-03-29T01:00:00Z"), "{expression}");
            assert!(day[1] < at("2026-03-28T20:00:00Z"), "{expression}: once");
        }
        let next = ["2026-03-28T01:30:00Z", "2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"];
        check("30 2 * * *", "Europe/Berlin", "2026-03-28T00:00:00Z", &next);
        // Midnight doesn't exist.
        let next = ["2026-09-05T04:00:00Z", "2026-09-06T04:00:00Z", "2026-09-07T03:00:00Z"];
        check("@daily", "America/Santiago", "2026-09-05T00:00:00Z", &next);
    }

    /// H82: a local time that exists twice is due once, at the first.
    #[test]
    fn a_time_that_exists_twice_is_due_once() {
        // On 25 October 2026 02:00 becomes 01:00 in London, which is 01:00 in UTC.
        let next = ["2026-10-24T00:30:00Z", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"];
        check("30 1 * * *", "Europe/London", "2026-10-24T00:00:00Z", &next);
        let next = ["2026-10-25T00:00:00Z", "2026-10-25T00:30:00Z", "2026-10-26T01:00:00Z"];
        check("*/30 1 * * *", "Europe/London", "2026-10-24T12:00:00Z", &next);
    }

    /// The first host's files put the zone at UTC-7 in winter, and the second's at UTC-8.
    #[test]
    fn a_local_time_is_due_once_although_zone_files_differ() {
        let advance = |expression: &str, stored: &str, now: &str| {
            let new = crate::NewSchedule::new(expression, "Etc/GMT+7", crate::Job::new("k", &1));
            let mut status = definition::Definition::new("s", new.catch_up(9)).unwrap().status;
            status.schedule.next_at = at(stored);
            status.offset = Times::new(expression, "Etc/GMT+7").unwrap().offset(at(stored));
            Times::new(expression, "Etc/GMT+8").unwrap().advance(&status, at(now))
        };
        let stored = "2027-01-05T10:00:00Z";
        for (expression, now, next) in [
            ("0 3 * * *", stored, "2027-01-06T11:00:00Z"),
            ("0 3 * * *", "2027-01-05T15:00:00Z", "2027-01-06T11:00:00Z"),
            ("0 2,3 * * *", stored, "2027-01-06T10:00:00Z"),
            ("0 */3 * * *", stored, "2027-01-05T14:00:00Z"),
            ("*/10 * * * *", stored, "2027-01-05T10:10:00Z"),
            ("@hourly", stored, "2027-01-05T11:00:00Z"),
        ] {
            let expected = (vec![at(stored)], at(next));
            assert_eq!(advance(expression, stored, now), expected, "{expression} at {now}");
        }
    }

    #[test]
    fn the_previous_time_is_another_local_time_although_zone_files_differ() {
        let due = at("2027-01-05T10:00:00Z");
        let stored = Times::new("0 3 * * *", "Etc/GMT+7").unwrap().offset(due);
        for (zone, previous) in [
            ("Etc/GMT+6", "2027-01-04T09:00:00Z"),
            ("Etc/GMT+7", "2027-01-04T10:00:00Z"),
            ("Etc/GMT+8", "2027-01-04T11:00:00Z"),
        ] {
            let times = Times::new("0 3 * * *", zone).unwrap();
            assert_eq!(times.before(due, stored), Some(at(previous)), "{zone}");
        }
    }

    #[test]
    fn each_hour_goes_by_the_time_that_passes() {
        let hours = |day: &str| [0, 1, 2, 3].map(|hour| format!("{day}T0{hour}:30:00Z"));
        for (zone, day) in [("Europe/Berlin", "2026-03-29"), ("Europe/London", "2026-10-25")] {
            let hours = hours(day);
            let hours: Vec<_> = hours.iter().map(String::as_str).collect();
            check("30 * * * *", zone, &format!("{day}T00:00:00Z"), &hours);
        }
    }

    /// A step in the hour field follows the local clock, so its intervals vary at a change.
    #[test]
    fn a_step_of_hours_follows_the_local_clock() {
        // 00:00, 04:00 and 06:00 in Berlin: 02:00 is skipped.
        let next = ["2026-03-28T23:00:00Z", "2026-03-29T02:00:00Z", "2026-03-29T04:00:00Z"];
        check("0 */2 * * *", "Europe/Berlin", "2026-03-28T22:00:00Z", &next);
        // 02:00 twice, then 04:00.
        let next = ["2026-10-25T00:00:00Z", "2026-10-25T01:00:00Z", "2026-10-25T03:00:00Z"];
        check("0 */2 * * *", "Europe/Berlin", "2026-10-24T23:00:00Z", &next);
    }

    #[test]
    fn a_step_in_a_day_field_gets_suggestions_with_both_meanings() {
        let days = |expression: &str| {
            let times = Times::new(expression, "UTC").unwrap();
            let all = successors(times.after(at("2026-01-01T00:00:00Z")), |at| times.after(*at));
            all.take_while(|due| *due < at("2026-07-01T00:00:00Z")).collect::<Vec<_>>()
        };
        for (day, weekday, either, both) in [
            ("*/1", "1", "0 0 * * *", "0 0 * * 1"),
            ("13", "*/1", "0 0 * * *", "0 0 13 * *"),
            ("*/2", "MON", "0 0 1-31/2 * MON", "0 0 */2 * +MON"),
            ("1-7", "*/3", "0 0 1-7 * 0-7/3", "0 0 1-7 * +*/3"),
        ] {
            let expression = format!("0 0 {day} * {weekday}");
            let expected = Ambiguity { either: either.to_owned(), both: both.to_owned() };
            assert_eq!(ambiguity(&expression), Some(expected));
            assert_eq!([either, both].map(ambiguity), [None, None]);
            assert_eq!(days(either), days(&expression), "{expression}");
            let (mut common, weekdays) =
                (days(&format!("0 0 {day} * *")), days(&format!("0 0 * * {weekday}")));
            common.retain(|day| weekdays.contains(day));
            assert_eq!(days(both), common, "{expression}");
        }
        for plain in ["@daily", "*/5 */2 * */3 1", "0 0 */2 * *", "0 0 */2 * ?", "0 0 1 * 1"] {
            assert_eq!(ambiguity(plain), None, "{plain}");
        }
    }

    /// Workers evaluate whatever SQL has stored, and a panic would stop all their schedules.
    #[test]
    fn no_expression_causes_a_panic() {
        let parts = [
            "0",
            "99",
            "999999999999",
            "-1",
            "*/0",
            "*/255",
            "*/300",
            "5-",
            "-",
            "/",
            ",",
            "1,,2",
            "5-1",
            "L",
            "LW",
            "W",
            "0W",
            "32W",
            "#",
            "1#0",
            "1#6",
            "7L",
            "+",
            "?",
            "é",
            "éW",
            "é#é",
            "MONé",
            "ß",
            "@",
        ];
        for (part, place) in parts.iter().flat_map(|part| (0..5).map(move |place| (part, place))) {
            let mut fields = ["0", "0", "*", "*", "*"];
            fields[place] = part;
            if let Ok(times) = Times::new(&fields.join(" "), "Europe/London") {
                let next = times.after(at("2026-01-01T00:00:00Z"));
                assert_eq!(next.and_then(|next| times.until(next).next()), next, "{fields:?}");
            }
        }
    }

    #[test]
    fn what_can_not_be_due_is_refused_or_has_no_time() {
        let wrong = ["", "* * * *", "* * * * * *", "60 * * * *", "0 0 1 1 * 2027", "@reboot", "x"];
        for expression in wrong {
            assert!(Times::new(expression, "UTC").is_err(), "{expression}");
        }
        assert!(Times::new("@daily", "Europe/Atlantis").is_err());
        let never = Times::new("0 0 30 2 *", "UTC").unwrap();
        assert_eq!(never.after(at("2026-01-01T00:00:00Z")), None);
        assert_eq!(never.until(at("2026-01-01T00:00:00Z")).next(), None);
    }
}
