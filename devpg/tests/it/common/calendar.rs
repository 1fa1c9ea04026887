//! Keeps tests on the real clock independent of the date. The tests of other crates include this file with `#[path]`.

use std::sync::LazyLock;
use std::time::UNIX_EPOCH;

/// A yearly cron expression whose previous and next occurrences are both over four months away.
pub fn distant_cron() -> &'static str {
    const MEAN_MONTH_S: u64 = 2_629_746;
    static EXPRESSION: LazyLock<String> = LazyLock::new(|| {
        let months = UNIX_EPOCH.elapsed().unwrap().as_secs() / MEAN_MONTH_S;
        format!("0 3 15 {} *", (months + 6) % 12 + 1)
    });
    &EXPRESSION
}
