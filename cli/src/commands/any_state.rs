//! Lists jobs in one state, or in all of them.

use std::collections::BTreeMap;

use awa::JobState::{
    Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled, WaitingExternal,
};
use awa::{Client, ContentFilter, JobRow, JobState, ListFilter, UnreadableJob};

/// In the order in which jobs usually advance, so that a job that does so meanwhile is still found.
const STATES: [JobState; JobState::ALL.len()] =
    [WaitingExternal, Scheduled, Retryable, Available, Running, Completed, Failed, Cancelled];

/// Lists the first `limit` jobs that `filter` and `content` select, in `state` or else in any state.
pub(super) async fn list(
    client: &Client,
    state: Option<JobState>,
    limit: usize,
    filter: impl Fn(JobState) -> ListFilter,
    content: &ContentFilter,
) -> Result<Vec<Result<JobRow, UnreadableJob>>, awa::Error> {
    if let Some(state) = state {
        return client.list_matching(filter(state), content).await;
    }
    let mut by_id = BTreeMap::new();
    for state in STATES {
        for row in client.list_matching(filter(state), content).await? {
            by_id.insert(row.as_ref().map_or_else(|bad| bad.job, |row| row.job), row);
        }
    }
    Ok(if filter(Available).oldest_first {
        by_id.into_values().take(limit).collect()
    } else {
        by_id.into_values().rev().take(limit).collect()
    })
}
