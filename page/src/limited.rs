//! Reads the limits of queues and their largest groups.

use std::collections::BTreeMap;

use awa::{Client, DiagnoseOptions, Error, GroupStatus, Limits, QueueStatus, WaitReason};

/// Groups shown for each queue.
const GROUPS: i64 = 3;
/// Groups that a queue's own view shows at most, if that many are paused.
pub(crate) const GROUPS_MAX: usize = 1_000;
/// Groups that it shows beside the paused ones.
pub(crate) const LARGEST: usize = 20;

/// Halted ordering keys that it shows at most.
pub(crate) const HALTED_MAX: i64 = 1_000;

/// A queue that has limits.
pub(crate) struct Limited {
    pub(crate) limits: Limits,
    /// Whether its oldest job is late because of a limit, and not for lack of workers.
    pub(crate) is_throttled: bool,
}

/// The first groups of each queue that has groups.
pub(crate) type Groups = BTreeMap<String, Vec<GroupStatus>>;

fn is_late(queue: &QueueStatus) -> bool {
    queue.oldest_waiting.unwrap_or_default() > DiagnoseOptions::default().waiting
}

pub(crate) async fn read(
    client: &Client,
    queues: &[QueueStatus],
) -> Result<BTreeMap<String, Limited>, Error> {
    let mut all = BTreeMap::new();
    for limited in client.limited_queues().await? {
        let Some(limits) = limited.limits else { continue };
        let status = queues.iter().find(|status| status.queue == limited.queue);
        let late = status.filter(|status| is_late(status)).and_then(|status| status.oldest_job);
        let reason = match late {
            Some(job) => client.wait_reason(job).await?,
            None => None,
        };
        let is_throttled = reason.is_some_and(|reason| reason != WaitReason::Turn);
        all.insert(limited.queue.as_str().to_owned(), Limited { limits, is_throttled });
    }
    Ok(all)
}

/// Counts all parked jobs of these queues.
pub(crate) async fn read_groups(client: Client, queues: Vec<String>) -> Result<Groups, Error> {
    let mut all = Groups::new();
    for queue in queues {
        let groups = client.list_groups(&queue, GROUPS).await?;
        all.insert(queue, groups);
    }
    Ok(all)
}

/// The paused groups of a queue, and then the largest of the others.
pub(crate) struct QueueGroups {
    pub(crate) version: Version,
    pub(crate) listed: Vec<GroupStatus>,
}

/// Changes with a queue's limits, and whenever one of its groups is resumed.
pub(crate) type Version = Option<i64>;

pub(crate) async fn read_groups_of(client: Client, queue: String) -> Result<QueueGroups, Error> {
    let version = client.seen_limits(&queue).await?.version();
    let mut listed = client.list_groups(&queue, GROUPS_MAX as i64).await?;
    listed.truncate(listed.iter().filter(|group| group.paused_until.is_some()).count() + LARGEST);
    Ok(QueueGroups { version, listed })
}

/// A queue's limits as they are stored now.
pub(crate) async fn limits_of(client: &Client, queue: &str) -> Result<Option<Limits>, Error> {
    let mut all = client.limited_queues().await?.into_iter();
    Ok(all.find(|limited| limited.queue.as_str() == queue).and_then(|limited| limited.limits))
}
