//! Assembles `sql/functions.sql` from its generated statements and the engine's limits.

use std::fmt::Display;

use awa_core::{doubt, flow, limits, ops, rates, spare};

const RESTRICT: &str = include_str!("../sql/grants/restrict.sql");

/// The text of all functions and views, with placeholders only for names.
pub(crate) fn template() -> String {
    filled(include_str!("../sql/functions.sql"))
}

/// The part that restricts functions after a restore, likewise.
pub(crate) fn restriction() -> String {
    filled(RESTRICT)
}

fn filled(text: &str) -> String {
    let restore_jobs = statement(include_str!("../sql/generated/RestoreDependants.sql"));
    let cancel_children = statement(include_str!("../sql/generated/CancelChildren.sql"))
        .replace("$1", "cancelled")
        .replace("$2", "{CHILD_GRACE_US}");
    let words: &[(&str, &dyn Display)] = &[
        ("restrict_functions", &RESTRICT.trim_end()),
        ("lost_restrictions", &statement(include_str!("../sql/generated/lost_restrictions.sql"))),
        ("own_functions", &statement(include_str!("../sql/generated/own_functions.sql"))),
        ("table_grants", &statement(include_str!("../sql/grants/table_grants.sql"))),
        ("notification_functions", &include_str!("../sql/notifications.sql").trim_end()),
        ("ReadCounts", &statement(include_str!("../sql/generated/ReadCounts.sql"))),
        ("LocateJob", &statement(include_str!("../sql/generated/LocateJob.sql"))),
        ("LoadJob", &statement(include_str!("../sql/generated/LoadJob.sql"))),
        ("conversions", &include_str!("../sql/conversions.sql").trim_end()),
        ("RestoreJob", &restore_jobs.replace("$1", "array[$1]")),
        ("deferred_by_id", &statement(include_str!("../sql/generated/deferred_by_id.sql"))),
        ("is_suspended", &statement(include_str!("../sql/generated/is_suspended.sql"))),
        ("promise_functions", &include_str!("../sql/promises.sql").trim_end()),
        ("CancelChildren", &cancel_children),
        ("is_deliberate", &statement(include_str!("../sql/generated/is_deliberate.sql"))),
        ("verdict", &statement(include_str!("../sql/doubt/verdict.sql"))),
        ("job_in_doubt", &statement(include_str!("../sql/doubt/job_in_doubt.sql"))),
        ("steps_in_doubt", &statement(include_str!("../sql/doubt/steps_in_doubt.sql"))),
        ("json_functions", &include_str!("../sql/json.sql").trim_end()),
        ("period_functions", &include_str!("../sql/periods.sql").trim_end()),
        ("retry_functions", &include_str!("../sql/retries.sql").trim_end()),
        ("address_functions", &include_str!("../sql/addresses.sql").trim_end()),
        ("expiry_functions", &include_str!("../sql/expiry.sql").trim_end()),
        ("halt_functions", &include_str!("../sql/halts.sql").trim_end()),
        ("message_functions", &include_str!("../sql/messages.sql").trim_end()),
        ("scrub_functions", &include_str!("../sql/scrub.sql").trim_end()),
        ("term_functions", &include_str!("../sql/terms.sql").trim_end()),
        ("erase_functions", &include_str!("../sql/erase.sql").trim_end()),
        ("schedule_functions", &include_str!("../sql/schedules.sql").trim_end()),
        ("removal_functions", &include_str!("../sql/removal.sql").trim_end()),
        ("replication_functions", &include_str!("../sql/replication.sql").trim_end()),
        ("dump_guard", &include_str!("../sql/dump_guard.sql").trim_end()),
        ("limit_functions", &include_str!("../sql/limits.sql").trim_end()),
        ("rate_functions", &include_str!("../sql/rates.sql").trim_end()),
        ("cached_functions", &include_str!("../sql/cached.sql").trim_end()),
        ("previous_release", &include_str!("../sql/previous_release.sql").trim_end()),
        ("open_carried", &statement(include_str!("../sql/generated/open_carried.sql"))),
    ];
    with_constants(&replaced(text, words))
}

fn with_constants(text: &str) -> String {
    let doubtful =
        Vec::from_iter(doubt::ERRORS.iter().map(|text| format!("'{}'", text.replace('\'', "''"))));
    let words: &[(&str, &dyn Display)] = &[
        ("ARGS_BYTES_MAX", &limits::ARGS_BYTES_MAX),
        ("ARGS_DEPTH_MAX", &limits::ARGS_DEPTH_MAX),
        ("ATTEMPTS_DEFAULT", &limits::ATTEMPTS_DEFAULT),
        ("ATTEMPTS_MAX", &limits::ATTEMPTS_MAX),
        ("CATCH_UP_MAX", &limits::CATCH_UP_MAX),
        ("CHILD_GRACE_US", &limits::CHILD_GRACE.us()),
        ("CLAIM_ROWS_MAX", &limits::CLAIM_ROWS_MAX),
        ("COUNTER_BUCKETS", &limits::COUNTER_BUCKETS),
        ("DEADLINE_MIN_US", &limits::DEADLINE_MIN.as_micros()),
        ("DELAY_MAX_US", &limits::DELAY_MAX.as_micros()),
        ("DOUBTFUL_ERRORS", &doubtful.join(", ")),
        ("ENQUEUE_ROWS_MAX", &limits::ENQUEUE_ROWS_MAX),
        ("ERASED_ERROR", &ops::ERASED_ERROR),
        ("EXPRESSION_BYTES_MAX", &limits::EXPRESSION_BYTES_MAX),
        ("KEY_BYTES_MAX", &limits::KEY_BYTES_MAX),
        ("KEY_PERIOD_MIN_US", &limits::KEY_PERIOD_MIN.as_micros()),
        ("KEY_SPARE_AFTER_MS", &spare::SPARE_AFTER_MS),
        ("KEY_SPARE_TIMEOUT_MIN_MS", &spare::SPARE_TIMEOUT_MIN_MS),
        ("KEY_YIELDS_AFTER_MS", &ops::YIELDS_AFTER_MS),
        ("LIMIT_MAX", &flow::LIMIT_MAX),
        ("LOCK_TIMEOUT_MS", &limits::LOCK_TIMEOUT_MS),
        ("NAME_BYTES_MAX", &limits::NAME_BYTES_MAX),
        ("NUMBER_BYTES_MAX", &limits::NUMBER_BYTES_MAX),
        ("OTHER_KINDS", &awa_core::KindTimes::OTHERS),
        ("PARENTS_MAX", &limits::PARENTS_MAX),
        ("PERIOD_MAX_US", &flow::PERIODS[1].as_micros()),
        ("PERIOD_MIN_US", &flow::PERIODS[0].as_micros()),
        ("PRIORITY_DEFAULT", &limits::PRIORITY_DEFAULT),
        ("PRIORITY_MAX", &limits::PRIORITY_MAX),
        ("PROMISES_KEPT_US", &limits::PROMISES_KEPT_FOR.us()),
        ("PROMISE_BYTES_MAX", &limits::PROMISE_BYTES_MAX),
        ("PROMISE_CHECKED_AFTER_US", &limits::PROMISE_CHECKED_AFTER.us()),
        ("RATE_HOLD_US", &rates::HOLD_FOR.us()),
        ("RATE_WAIT_MAX_US", &rates::WAIT_MAX.as_micros()),
        ("READABLE_MAX", &"9999-12-31T00:00:00Z"),
        ("READABLE_MIN", &"0001-01-02T00:00:00Z"),
        ("RUN_AT_MAX", &limits::RUN_AT_MAX.rfc3339()),
        ("SCHEDULES_LANE", &awa_core::ops::SCHEDULES_LANE.0),
        ("SHARDS_MAX", &limits::SHARDS_MAX),
        ("SHARD_LAST", &(limits::SHARDS_MAX - 1)),
        ("STORED_BYTES_MAX", &limits::STORED_BYTES_MAX),
        ("TOKEN_LASTS_HOURS", &(limits::TOKEN_LASTS.as_secs() / 3_600)),
        ("TOKEN_LASTS_US", &limits::TOKEN_LASTS.as_micros()),
        ("UNREAD_MESSAGES_MAX", &limits::UNREAD_MESSAGES_MAX),
        ("VERDICT_CHARS_MAX", &doubt::VERDICT_CHARS_MAX),
    ];
    replaced(text, words)
}

fn replaced(text: &str, words: &[(&str, &dyn Display)]) -> String {
    words.iter().fold(text.to_owned(), |text, (word, value)| {
        text.replace(&format!("{{{word}}}"), &value.to_string())
    })
}

/// A file without its header, which is one line.
fn statement(file: &str) -> &str {
    file.split_once('\n').map_or(file, |(_, statement)| statement.trim())
}

#[cfg(test)]
mod tests {
    /// A misspelled word inside an error message would not be a syntax error.
    #[test]
    fn every_capitalised_word_is_filled_in() {
        let is_word = |rest: &&str| rest.starts_with(|c: char| c.is_ascii_uppercase());
        let template = super::template();
        let left = template.split('{').find(is_word).and_then(|rest| rest.lines().next());
        assert_eq!(left, None);
    }
}
