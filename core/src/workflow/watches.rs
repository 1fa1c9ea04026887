//! Serves the watches on settled promises.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::enqueue::append::lanes_of;
use crate::ids::{JobId, RunLease};
use crate::maps::map_of;
use crate::operation::books::len;
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::{
    AppendWakeUp, CancelDependants, DropWatches, FindFailedNeeds, FindOpenNeeds, LockWatches,
    ResumeJobs, WaitBriefly,
};
use crate::workflow::operations::{Served, settle, watch};
use crate::workflow::promise::{Settlement, Watch};

const WATCHES_AT_ONCE: i64 = 1_000;

/// Like [`ServeWakeUps`](crate::ops::ServeWakeUps), for known jobs. It leaves their wake-ups, and the watches that have these jobs
/// only among their other promises.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ServeWatches {
    /// Distinct jobs whose promises were settled.
    pub on: Vec<JobId>,
}

impl Operation for ServeWatches {
    type Outcome = Served;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Served> {
        serve(tx, Some(WaitBriefly), self.on).await
    }
}

/// Serves the watches on the promises of `on`, and commits. `first` is sent with the first step.
pub(super) async fn serve<T: Transaction>(
    tx: &mut T,
    first: Option<WaitBriefly>,
    on: Vec<JobId>,
) -> Ended<Served> {
    let lock = LockWatches { on: on.clone(), limit: WATCHES_AT_ONCE };
    let (_, locked) = tx.ask((first, lock)).await?;
    let mut again = BTreeSet::new();
    if len(&locked) == WATCHES_AT_ONCE {
        again.extend(on);
    }
    let (free, busy): (Vec<_>, Vec<_>) = locked.into_iter().partition(|(_, is_free)| *is_free);
    let after: Vec<_> = free.iter().map(|(watch, _)| (watch.job, watch.on_job)).collect();
    let may_depend = |watch: &Watch| watch.run_lease.is_some() && watch.on_name.is_empty();
    let jobs = free.iter().filter(|(watch, _)| may_depend(watch)).map(|(watch, _)| watch.job);
    let jobs: Vec<_> = jobs.collect();
    let find_open = (!after.is_empty()).then_some(FindOpenNeeds { after });
    let find_failed = (!jobs.is_empty()).then_some(FindFailedNeeds { jobs });
    let (open, failed) = tx.ask((find_open, find_failed)).await?;
    let open = map_of(open.into_iter().flatten());
    let failed = map_of(failed.into_iter().flatten());

    let (mut moved, mut ready, mut stopped) = (Vec::new(), Vec::new(), Vec::new());
    let (mut finished, mut done) = (Vec::new(), Vec::new());
    for (watch, _) in free {
        if let Some(need) = open.get(&watch.job) {
            moved.push(Watch { on_job: *need, on_name: String::new(), ..watch });
            continue;
        }
        done.push(watch.job);
        match (watch.run_lease, failed.get(&watch.job)) {
            (Some(lease), None) => ready.push((watch.job, lease)),
            (Some(lease), Some(parent)) => stopped.push((watch.job, lease, *parent)),
            (None, _) => finished.push(Settlement::completed(watch.job, RunLease(0), None)),
        }
    }
    let has_advanced = !moved.is_empty() || !finished.is_empty();
    let resume = (!ready.is_empty()).then_some(ResumeJobs { jobs: ready });
    let drop = (!done.is_empty()).then_some(DropWatches { jobs: done });
    let cancel = (!stopped.is_empty()).then_some(CancelDependants { jobs: stopped });
    let (_, resumed, cancelled, missed) =
        tx.ask(((watch(moved), settle(finished)), resume, cancel, drop)).await?;
    let cancelled: Vec<_> = cancelled.into_iter().flatten().map(|(job, _)| job).collect();

    let held_back = busy.iter().map(|(watch, _)| watch.on_job).chain(missed.unwrap_or_default());
    let held_back: Vec<_> = held_back.collect();
    again.extend(&held_back);
    let is_drained = again.is_empty() && !has_advanced && cancelled.is_empty();
    tx.last((!again.is_empty()).then(|| AppendWakeUp { jobs: Vec::from_iter(again) })).await?;
    let resumed = resumed.unwrap_or_default();
    Ok(Served {
        found: true,
        is_drained,
        is_held_back: !held_back.is_empty()
            && !has_advanced
            && resumed.is_empty()
            && cancelled.is_empty(),
        cancelled,
        lanes: lanes_of(&resumed),
        resumed: resumed.into_iter().map(|(job, _)| job).collect(),
    })
}
