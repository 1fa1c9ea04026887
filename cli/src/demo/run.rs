//! The demo's own schemas. Each is named after its run, locked while that run lives, and dropped by
//! the next run if its own could not do it.

use std::time::{SystemTime, UNIX_EPOCH};

use awa::SchemaName;
use awa::engine::SchemaLock;

use crate::output::Failed;

/// Prefix of the names of all demo schemas.
const PREFIX: &str = "awa_demo_";
/// Follows [`PREFIX`] in the names of schemas that are to be kept.
const KEPT: &str = "kept_";

/// A run of the demo. Its schema is locked until this value is dropped or the process ends.
pub(super) struct DemoRun {
    pub(super) schema: SchemaName,
    _lock: SchemaLock,
}

impl DemoRun {
    /// Locks a schema name that no other run has. With `keep`, later runs don't drop the schema.
    pub(super) async fn begin(url: &str, keep: bool) -> Result<Self, Failed> {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let schema = SchemaName::new(&name(since_1970.as_millis(), std::process::id(), keep))?;
        // Locked before the schema is created: a schema without a lock has no run.
        match awa::engine::lock_schema_name(url, &schema).await? {
            Some(lock) => Ok(Self { schema, _lock: lock }),
            None => Err(Failed::other(
                "start the demo",
                format!("another session has locked the schema name {schema}"),
            )),
        }
    }
}

fn name(ms: u128, pid: u32, keep: bool) -> String {
    format!("{PREFIX}{}{ms}_{pid}", if keep { KEPT } else { "" })
}

/// Whether the name is that of a demo's schema that was not to be kept.
fn is_to_be_dropped(schema: &str) -> bool {
    let number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let numbers = schema.strip_prefix(PREFIX).and_then(|rest| rest.split_once('_'));
    numbers.is_some_and(|(ms, pid)| number(ms) && number(pid))
}

/// A schema that an ended run did not drop.
pub(super) struct Leftover {
    pub(super) schema: SchemaName,
    /// The result of dropping it.
    pub(super) dropped: Result<(), awa::Error>,
}

/// Drops the schemas of runs that ended without doing it: those that nobody has locked. Of several
/// processes that look at the same time, one drops each.
pub(super) async fn drop_leftovers(url: &str) -> Result<Vec<Leftover>, awa::Error> {
    let mut leftovers = Vec::new();
    for schema in awa::engine::installations(url, PREFIX).await? {
        if !is_to_be_dropped(schema.as_str()) {
            continue;
        }
        if let Some(_lock) = awa::engine::lock_schema_name(url, &schema).await? {
            let dropped = awa::drop_installation(url, &schema).await;
            leftovers.push(Leftover { schema, dropped });
        }
    }
    Ok(leftovers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_run_named_and_was_not_to_keep_is_dropped() {
        assert!(is_to_be_dropped(&name(1_753_000_000_000, 4711, false)));
        for other in [
            &*name(1_753_000_000_000, 4711, true),
            "awa",
            "awa_demo",
            "awa_demo_",
            "awa_demo_1",
            "awa_demo_1_",
            "awa_demo__1",
            "awa_demo_1_2_3",
            "awa_demo_1_x",
            "awa_demo_1_٣",
            "my_awa_demo_1_2",
        ] {
            assert!(!is_to_be_dropped(other), "{other}");
        }
    }

    /// A living run keeps its schema locked. A dead run has lost the lock, and its schema is
    /// dropped. A schema that was to be kept stays, and so do others with a similar name.
    #[tokio::test]
    #[ignore = "large"]
    async fn what_a_dead_run_left_is_dropped_and_what_a_living_one_has_is_not() {
        let url = awa_devpg::Server::shared().unwrap().url();
        let living = DemoRun::begin(url, false).await.unwrap();
        let dead = SchemaName::new(&name(1, 1, false)).unwrap();
        let kept = SchemaName::new(&name(1, 1, true)).unwrap();
        let foreign = SchemaName::new(&format!("{PREFIX}of_mine")).unwrap();
        for schema in [&living.schema, &dead, &kept, &foreign] {
            awa::migrate(url, schema.as_str()).await.unwrap();
        }
        let mut dropped = Vec::new();
        for leftover in drop_leftovers(url).await.unwrap() {
            leftover.dropped.unwrap();
            dropped.push(leftover.schema);
        }
        assert!(dropped.contains(&dead), "{dropped:?}");
        let left = awa::engine::installations(url, PREFIX).await.unwrap();
        for schema in [&living.schema, &kept, &foreign] {
            assert!(left.contains(schema) && !dropped.contains(schema), "{schema}: {left:?}");
        }
        assert!(!left.contains(&dead), "{left:?}");

        let was_living = living.schema.clone();
        drop(living);
        // The server may take a moment to notice that the lock is gone.
        while !drop_leftovers(url).await.unwrap().iter().any(|l| l.schema == was_living) {
            tokio::task::yield_now().await;
        }
        for schema in [&kept, &foreign] {
            awa::drop_installation(url, schema).await.unwrap();
        }
    }
}
