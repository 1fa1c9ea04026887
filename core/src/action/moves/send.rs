//! Sends the pages of a move.

use alloc::vec::Vec;

use super::keys::KeyPage;
use super::route::Route;
use super::surveyed::MoveSurveyed;
use super::{MovePage, last_position};
use crate::action::{IdSet, Sent, Writer};
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::enqueue::append::distinct;
use crate::fault::UserError;
use crate::flow::PAGE;
use crate::ids::LaneSeq;
use crate::names::QueueName;
use crate::ops::{ClaimLimited, FailUnclaimable, LimitedOutcome};
use crate::step::ask::{ReadPosition, SurveyJobs};
use crate::visibility::Window;

/// How often a move looks for a job again, because it has been promoted, parked or carried meanwhile.
const SEARCHES_MAX: usize = 2;

pub(crate) async fn move_keys<W: Writer>(db: &mut W, page: &KeyPage) -> Result<Sent, W::Error> {
    sort_queue(db, &page.route.from, page.sorts_to).await?;
    if page.sorts_target {
        // For a partial move, it is enough to replace the heads that have left.
        sort_queue(db, &page.route.to, page.sorts_to.and(Some(LaneSeq(0)))).await?;
    }
    let why = "the limits of a queue changed during the move: repeat it to move the remaining jobs";
    let sent = db.write(page.clone()).await?.ok_or(UserError::Unsupported { why })?;
    db.wake(distinct(page.route.lanes.iter().map(|(_, to)| *to).collect()));
    Ok(sent)
}

pub(crate) async fn move_jobs<W: Writer>(
    db: &mut W,
    page: &MovePage,
    sent: &mut Sent,
) -> Result<(), W::Error> {
    let route = &*page.route;
    let mut moved = move_rows(db, route, page.jobs.clone()).await?;
    // A deferred job that has become due has joined its key, which may have stayed.
    let may_follow = |row: &&SurveyedJob| row.stored != Stored::Deferred || !route.moves_keys();
    let mut missed = Vec::from_iter(page.jobs.iter().filter(may_follow).map(|row| row.job));
    for _ in 0..SEARCHES_MAX {
        missed.retain(|job| !moved.contains(*job));
        if missed.is_empty() {
            break;
        }
        let mut rows = db.read(SurveyJobs { jobs: missed }).await?;
        rows.retain(|row| {
            matches!(row.stored, Stored::InLane(_) | Stored::Deferred | Stored::Parked)
        });
        missed = rows.iter().map(|row| row.job).collect();
        let found = move_rows(db, route, rows).await?;
        moved.extend(found.iter());
    }
    sent.compare(&Vec::from_iter(page.jobs.iter().map(|row| row.job)), moved.iter());
    Ok(())
}

/// Moves the jobs that are still where their rows say.
async fn move_rows<W: Writer>(
    db: &mut W,
    route: &Route,
    mut rows: Vec<SurveyedJob>,
) -> Result<IdSet, W::Error> {
    let has_available = rows
        .iter()
        .any(|row| row.stored != Stored::Deferred && route.destination(row.lane).is_some());
    if route.keeps_order() && has_available {
        sort_queue(db, &route.from, Some(last_position(&rows))).await?;
        for row in rows.iter_mut().filter(|row| matches!(row.stored, Stored::InLane(_))) {
            row.stored = Stored::Parked;
        }
    }
    let mut moved = IdSet::default();
    let planned = MoveSurveyed::plan(&rows, |lane| route.destination(lane));
    for first in planned {
        let mut next = Some(first);
        while let Some(transaction) = next {
            let (jobs, lanes) = db.write(transaction.clone()).await?;
            db.wake(lanes);
            moved.extend(jobs.iter());
            next = transaction.after(&jobs);
        }
    }
    Ok(moved)
}

/// Parks the jobs that an ordered queue has now, or at least those up to a position, as its workers do unless it is paused.
async fn sort_queue<W: Writer>(
    db: &mut W,
    queue: &QueueName,
    up_to: Option<LaneSeq>,
) -> Result<(), W::Error> {
    let lanes = db.lanes(queue).await?;
    let Some(first) = lanes.first() else { return Ok(()) };
    let (last, ..) = db.read(ReadPosition { lane: first.lane }).await?;
    loop {
        // A window would not outlive a failover, which this call cannot detect.
        let outcome = db.write(ClaimLimited::sorting(queue.clone(), Window::default())).await?;
        match outcome {
            LimitedOutcome::Claimed(claim) => {
                if !claim.has_chores
                    || claim.window.frontier.is_some_and(|at| at >= up_to.unwrap_or(last))
                {
                    return Ok(());
                }
            }
            LimitedOutcome::Unreadable(lane) => {
                let fail = FailUnclaimable::new(lane, PAGE)?;
                db.write(fail).await?;
            }
            LimitedOutcome::Again | LimitedOutcome::OtherHistory => {}
            LimitedOutcome::Unlimited => return Ok(()),
        }
    }
}
