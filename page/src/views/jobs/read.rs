//! Reads a page of a list in the cheapest way that its search allows.

use std::sync::Arc;

use awa::{
    Error, FoundJob, Instant, JobId, JobMatch, JobRow, JobSearch, JobState, PromiseKind,
    PromiseOutcome, Selection,
};

use crate::conditions::{Fields, text};
use crate::feed::{Found, Order, Queues};
use crate::search::Search;
use crate::searches::{FOUND_MAX, id_of};
use crate::{App, Retention};

/// Where a page begins.
#[derive(Clone, Copy)]
pub(super) struct PageStart {
    /// The last job of the previous page.
    pub(super) before: Option<JobId>,
    pub(super) order: Order,
}

impl PageStart {
    pub(super) fn read(search: &Search, asked: &Fields) -> Result<Self, String> {
        let before = match text(asked, "before") {
            "" => None,
            id => Some(JobId(id.parse().map_err(|_| format!("{id:?} is not a job id."))?)),
        };
        // A scan reads ranges of ids, so its results are in their order.
        let is_by_due = search.is_indexed() && search.states() == [JobState::Scheduled];
        let order = match (before, text(asked, "due")) {
            (None, _) if is_by_due => Order::Due(None),
            (Some(job), due) if is_by_due && !due.is_empty() => {
                let due = due.parse().map_err(|_| format!("{due:?} is not a due time."))?;
                Order::Due(Some((Instant::from_unix_us(due), job)))
            }
            _ => Order::Newest(before),
        };
        Ok(Self { before, order })
    }
}

/// What follows the rows of a page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rest {
    Nothing,
    /// The page is full, and the next page begins after this job.
    After(JobId),
    /// The scan has reached this id, and continues.
    Searching(JobId),
}

impl Rest {
    fn of(rows: &Found) -> Self {
        rows.get(usize::from(FOUND_MAX) - 1).map_or(Self::Nothing, |last| Self::After(id_of(last)))
    }
}

/// A page of a list, as far as it has been read.
pub(super) struct Listed {
    pub(super) start: PageStart,
    pub(super) rows: Arc<Found>,
    pub(super) rest: Rest,
    /// The scan, if it covers several states.
    pub(super) scan: Option<JobSearch>,
    /// How far back a scan can find jobs.
    pub(super) history_since: Option<Instant>,
    /// All queues, if the list shows counts or a queue's controls.
    pub(super) queues: Option<Arc<Queues>>,
    pub(super) retention: Retention,
    pub(super) now: Instant,
}

impl Listed {
    pub(super) async fn read(
        app: &App,
        search: &Search,
        jobs: &Selection,
        start: PageStart,
    ) -> Result<Self, Arc<Error>> {
        let ((rows, rest, scan), (queues, now), retention) = tokio::try_join!(
            Box::pin(rows(app, search, jobs.clone(), start)),
            queues_and_time(app, search),
            app.retention()
        )?;
        let history_since = match &scan {
            Some(scan) => Some(scan.history_since()),
            None if search.is_indexed() || matches!(rest, Rest::Searching(_)) => None,
            // Starting a search scans no jobs.
            None => Some(
                Box::pin(app.client.jobs(Selection::all()).start_find(None, 1))
                    .await?
                    .history_since(),
            ),
        };
        Ok(Self { start, rows, rest, scan, history_since, queues, retention, now })
    }

    /// The readable jobs.
    pub(super) fn jobs(&self) -> impl Iterator<Item = &JobRow> {
        self.rows.iter().flatten().map(|job| &job.row)
    }

    /// Whether this page has every matching job.
    pub(super) fn is_whole(&self) -> bool {
        self.start.before.is_none() && self.rest == Rest::Nothing
    }

    /// See [`JobSearch::tracked`].
    pub(super) fn tracked(&self) -> Option<(JobId, PromiseKind, Option<PromiseOutcome>)> {
        self.scan.as_ref()?.tracked()
    }
}

async fn queues_and_time(
    app: &App,
    search: &Search,
) -> Result<(Option<Arc<Queues>>, Instant), Arc<Error>> {
    if !search.is_indexed() && search.queue().is_none() {
        return Ok((None, app.client.database_time().await?));
    }
    let queues = app.feed.queues(&app.client).await?;
    let now = queues.clock();
    Ok((Some(queues), now))
}

async fn rows(
    app: &App,
    search: &Search,
    jobs: Selection,
    start: PageStart,
) -> Result<(Arc<Found>, Rest, Option<JobSearch>), Arc<Error>> {
    if search.is_indexed() {
        let rows = app.feed.found(&app.client, jobs, start.order).await?;
        let rest = Rest::of(&rows);
        return Ok((rows, rest, None));
    }
    if let ([_], None) = (search.states(), jobs.sought_cause()) {
        let scan = app.searches.advance(&app.client, (jobs, start.before)).await?;
        let rows = scan.found().to_vec();
        let rest = scan.reached().map_or_else(|| Rest::of(&rows), Rest::Searching);
        return Ok((Arc::new(rows), rest, None));
    }
    let scan = app.searches.find(&app.client, (jobs, start.before)).await?;
    let rest = match scan.reached() {
        None => Rest::Nothing,
        Some(job) if scan.is_finished() => Rest::After(job),
        Some(job) => Rest::Searching(job),
    };
    let listed = |JobMatch { row, args_start, reason, .. }| {
        Ok(FoundJob::new(row, Some(args_start), false).with_reason(reason))
    };
    let rows = scan.found().iter().cloned().map(listed).collect();
    Ok((Arc::new(rows), rest, Some(scan)))
}
