//! Keeps a move from starting the jobs of a paused group. A pause belongs to its queue, so it doesn't move with them.

use std::collections::{BTreeMap, BTreeSet};

use awa_driver::Error;
use awa_driver::core::action::{IdSet, Verb};
use awa_driver::core::ask::SurveyJobs;
use awa_driver::core::{Instant, UserError};

use super::Selection;
use super::cursor::Source;
use super::scope::{PAGE, Scope};
use crate::client::Client;

const GROUPS_MAX: i64 = 100_000;

/// Rejects the move if one of its jobs is in a group that is paused in its own queue, and not for as long in `target`.
pub(super) async fn check(client: &Client, jobs: &IdSet, target: &str) -> Result<(), Error> {
    let limited = client.limited_queues().await?;
    let grouping = |queue: &str| {
        limited.iter().find(|of| of.queue.as_str() == queue)?.limits.as_ref()?.group_path()
    };
    if limited.iter().all(|of| grouping(of.queue.as_str()).is_none()) {
        return Ok(());
    }
    for source in queues_of(client, jobs).await? {
        if source == target || grouping(&source).is_none() {
            continue;
        }
        let mut lifted = paused_in(client, &source).await?;
        if !lifted.is_empty() && grouping(&source) == grouping(target) {
            let kept = paused_in(client, target).await?;
            lifted.retain(|group, until| kept.get(group).is_none_or(|there| there < until));
        }
        for group in lifted.into_keys() {
            if has_any(client, &Selection::all().queue(&source).group(&group), jobs).await? {
                let why = "some of these jobs are in a paused group, and would start in the new queue: \
                           pause the group there for at least as long, resume it, or leave its jobs out";
                return Err(UserError::Unsupported { why }.into());
            }
        }
    }
    Ok(())
}

async fn queues_of(client: &Client, jobs: &IdSet) -> Result<BTreeSet<String>, Error> {
    let mut queues = BTreeSet::new();
    for page in Vec::from_iter(jobs.iter()).chunks(PAGE) {
        let rows = client.run_settled(SurveyJobs { jobs: page.to_vec() }).await?;
        queues.extend(rows.into_iter().map(|row| row.queue));
    }
    Ok(queues)
}

async fn paused_in(client: &Client, queue: &str) -> Result<BTreeMap<String, Instant>, Error> {
    let groups = client.list_groups(queue, GROUPS_MAX).await?.into_iter();
    Ok(groups.filter_map(|group| Some((group.name, group.paused_until?))).collect())
}

/// Whether one of `jobs` is in the group, and can be moved.
async fn has_any(client: &Client, group: &Selection, jobs: &IdSet) -> Result<bool, Error> {
    let scope = Scope::of(client, group).await?;
    let mut cursor = scope.cursor(Verb::MOVABLE, Source::Stored, &[jobs]);
    while let Some(page) = cursor.next(client).await? {
        if page.into_iter().any(|job| jobs.contains(job)) {
            return Ok(true);
        }
    }
    Ok(false)
}
