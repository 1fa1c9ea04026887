//! Sends new run times, queues and priorities.

use std::collections::BTreeSet;

use awa_driver::Error;
use awa_driver::core::ask::{
    ChangeDeferred, LockLane, MoveParked, MovePositions, ReadPosition, SurveyJobs, WaitBriefly,
};
use awa_driver::core::flow::PAGE;
use awa_driver::core::internal::action::{
    IdSet, KeyPage, MovePage, ReschedulePage, Route, Sent, last_position,
};
use awa_driver::core::internal::{Stored, SurveyedJob};
use awa_driver::core::ops::{ClaimLimited, FailUnclaimable, LimitedOutcome};
use awa_driver::core::{JobId, Lane, LaneId, LaneSeq, QueueName, UserError, Window};

use crate::client::Client;

/// How often a move looks for a job again, because it has been promoted, parked or carried meanwhile.
const SEARCHES_MAX: usize = 2;

pub(super) async fn reschedule(
    client: &Client,
    page: &ReschedulePage,
    sent: &mut Sent,
) -> Result<(), Error> {
    let changed = client.run_settled(page.clone()).await?;
    if page.run_at.is_none() {
        wake(client, changed.iter().map(|(_, lane)| *lane));
    }
    sent.compare(&page.jobs, changed.into_iter().map(|(job, _)| job));
    Ok(())
}

pub(super) async fn move_keys(client: &Client, page: &KeyPage) -> Result<Sent, Error> {
    sort_queue(client, &page.route.from, page.sorts_to).await?;
    if page.sorts_target {
        // For a partial move, it is enough to replace the heads that have left.
        sort_queue(client, &page.route.to, page.sorts_to.and(Some(LaneSeq(0)))).await?;
    }
    let why = "the limits of a queue changed during the move: repeat it to move the remaining jobs";
    let sent = client.run_settled(page.clone()).await?.ok_or(UserError::Unsupported { why })?;
    wake(client, page.route.lanes.iter().map(|(_, to)| *to));
    Ok(sent)
}

pub(super) async fn move_jobs(
    client: &Client,
    page: &MovePage,
    sent: &mut Sent,
) -> Result<(), Error> {
    let route = &*page.route;
    let mut moved = move_rows(client, route, &page.jobs).await?;
    // A deferred job that has become due has joined its key, which may have stayed.
    let may_follow = |row: &&SurveyedJob| row.stored != Stored::Deferred || !route.moves_keys();
    let mut missed = Vec::from_iter(page.jobs.iter().filter(may_follow).map(|row| row.job));
    for _ in 0..SEARCHES_MAX {
        missed.retain(|job| !moved.contains(*job));
        if missed.is_empty() {
            break;
        }
        let mut rows = client.run_settled(SurveyJobs { jobs: missed }).await?;
        rows.retain(|row| {
            matches!(row.stored, Stored::InLane(_) | Stored::Deferred | Stored::Parked)
        });
        moved.extend(move_rows(client, route, &rows).await?.iter());
        missed = rows.iter().map(|row| row.job).collect();
    }
    sent.compare(&Vec::from_iter(page.jobs.iter().map(|row| row.job)), moved.iter());
    Ok(())
}

/// Moves the jobs that are still where their rows say.
async fn move_rows(client: &Client, route: &Route, rows: &[SurveyedJob]) -> Result<IdSet, Error> {
    let mut deferred = Vec::new();
    let mut parked = Vec::new();
    let mut in_lanes = Vec::new();
    for &SurveyedJob { job, lane, stored, .. } in rows {
        let Some(to) = route.destination(lane) else { continue };
        match stored {
            Stored::Deferred => deferred.push(ChangeDeferred { job, run_at: None, to: Some(to) }),
            Stored::InLane(position) if !route.keeps_order() => {
                in_lanes.push(InLane { from: lane, to, position, job })
            }
            _ => parked.push((job, to)),
        }
    }
    if route.keeps_order() && !parked.is_empty() {
        sort_queue(client, &route.from, Some(last_position(rows))).await?;
    }
    let mut moved = IdSet::default();
    if !deferred.is_empty() || !parked.is_empty() {
        // A single job can wait for its lock, because it holds up no other job.
        let timeout = (rows.len() > 1).then_some(WaitBriefly);
        let parked = (!parked.is_empty()).then_some(MoveParked { jobs: parked });
        let (_, deferred, parked) = client.run_settled((timeout, deferred, parked)).await?;
        wake(client, parked.iter().flatten().map(|(_, to)| *to));
        moved.extend(deferred.into_iter().chain(parked).flatten().map(|(job, _)| job));
    }
    in_lanes.sort_unstable_by_key(|at| (at.from, at.position));
    for lane in in_lanes.chunk_by(|a, b| a.from == b.from) {
        let mut left = lane.to_vec();
        // A statement stops early if its jobs are large.
        while !left.is_empty() {
            let jobs = move_ready(client, &left).await?;
            if jobs.is_empty() {
                break;
            }
            client.wake(vec![lane[0].to]);
            moved.extend(jobs);
            left.retain(|at| !moved.contains(at.job));
        }
    }
    Ok(moved)
}

#[derive(Clone, Copy)]
struct InLane {
    from: LaneId,
    to: LaneId,
    position: LaneSeq,
    job: JobId,
}

/// Moves jobs of one lane.
async fn move_ready(client: &Client, jobs: &[InLane]) -> Result<Vec<JobId>, Error> {
    let InLane { from, to, .. } = jobs[0];
    let step = MovePositions { from, to, positions: jobs.iter().map(|at| at.position).collect() };
    let ((), moved) = client.run_settled((LockLane { lane: from }, step)).await?;
    Ok(moved.into_iter().map(|(job, _)| job).collect())
}

fn wake(client: &Client, lanes: impl Iterator<Item = LaneId>) {
    client.wake(Vec::from_iter(BTreeSet::from_iter(lanes)));
}

/// Parks the jobs that an ordered queue has now, or at least those up to a position, as its workers do unless it is paused.
async fn sort_queue(
    client: &Client,
    queue: &QueueName,
    up_to: Option<LaneSeq>,
) -> Result<(), Error> {
    let lanes = client.lanes(queue).await?;
    let Some(Lane { lane, .. }) = lanes.first() else { return Ok(()) };
    let (last, ..) = client.run_settled(ReadPosition { lane: *lane }).await?;
    loop {
        // A window would not outlive a failover, which this call cannot detect.
        match client.run_settled(ClaimLimited::sorting(queue.clone(), Window::default())).await? {
            LimitedOutcome::Claimed(claim) => {
                if !claim.has_chores
                    || claim.window.frontier.is_some_and(|at| at >= up_to.unwrap_or(last))
                {
                    return Ok(());
                }
            }
            LimitedOutcome::Unreadable(lane) => {
                client.run_settled(FailUnclaimable::new(lane, PAGE)?).await?;
            }
            LimitedOutcome::Again | LimitedOutcome::OtherHistory => {}
            _ => return Ok(()),
        }
    }
}
