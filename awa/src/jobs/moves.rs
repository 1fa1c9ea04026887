//! Gives selected waiting jobs another run time, queue or priority.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::SystemTime;

use awa_driver::Error;
use awa_driver::core::ask::{
    LocateReady, LockLane, MoveReady, MoveSleeps, PromoteJob, WaitBriefly,
};
use awa_driver::core::flow::Limits;
use awa_driver::core::internal::{Effect, Note};
use awa_driver::core::ops::{MoveJob, MoveOutcome, RescheduleOutcome};
use awa_driver::core::{JobId, JobRow, JobState, Lane, LaneId, QueueName, Span, UserError};

use super::Selection;
use super::id_set::IdSet;
use super::run::{Mode, ROWS, Run};
use super::scope::Scope;
use crate::client::moves::{Route, destination};
use crate::client::{Client, JOBS_AT_ONCE};
use crate::job::time::instant;

const ALREADY_THERE: &str = "already there";
/// The paused groups of a queue that a report looks at. Each costs a scan of its deferred jobs.
const PAUSED_GROUPS_MAX: i64 = 20;

/// Where the jobs of one queue go.
struct Source {
    from: QueueName,
    to: QueueName,
    /// The lanes whose jobs move, each with its destination.
    pairs: Vec<(Lane, LaneId)>,
    is_limited: bool,
    is_ordered: bool,
    /// The queue's limits, if its destination is ordered by the same argument.
    shared_order: Option<Limits>,
}

impl Source {
    async fn read(
        client: &Client,
        from: &str,
        (to, priority): (Option<&str>, Option<i64>),
    ) -> Result<Self, Error> {
        let (to, from) = (QueueName::existing(to.unwrap_or(from))?, QueueName::existing(from)?);
        let (lanes, mut pairs) = (client.find_open_lanes(&to).await?, Vec::new());
        for lane in client.find_lanes(&from).await?.iter() {
            let target = destination(&to, &lanes, (lane.priority, lane.shard), priority)?;
            pairs.extend((target != lane.lane).then_some((lane.clone(), target)));
        }
        let old = client.limits_of(&from).await?;
        let (is_limited, old) = (old.is_some(), old.filter(|limits| limits.order_arg().is_some()));
        let new = client.limits_of(&to).await?.unwrap_or_default();
        Ok(Self {
            from,
            to,
            pairs,
            is_limited,
            is_ordered: old.is_some(),
            shared_order: old.filter(|old| old.order_arg() == new.order_arg()),
        })
    }

    fn lane_of(&self, row: &JobRow) -> Option<LaneId> {
        self.pairs
            .iter()
            .find(|(lane, _)| (lane.priority, lane.shard) == (row.priority, row.shard))
            .map(|(_, to)| *to)
    }

    fn moves_keys(&self) -> bool {
        self.shared_order.is_some() && self.from != self.to
    }
}

impl Run<'_> {
    pub(super) async fn reschedule(&mut self, run_at: Option<SystemTime>) -> Result<(), Error> {
        run_at.map(instant).transpose()?;
        let selected = self.select().await?;
        if self.mode != Mode::Collect
            && run_at.is_none()
            && !selected.is_empty()
            && let Err(error) = self.note_paused_groups(&selected).await
        {
            // The action does not depend on this warning, for which a role may lack the grants.
            self.note_gap("paused groups", &error);
        }
        for page in selected.chunks(ROWS) {
            // Ascending ids, the order in which cancellations lock deferred jobs.
            for rows in self.current(page).await?.chunks(JOBS_AT_ONCE) {
                let (jobs, mut changed) =
                    (Vec::from_iter(rows.iter().map(|row| row.job)), Vec::new());
                if self.mode == Mode::Plan {
                    changed.clone_from(&jobs);
                } else if run_at.is_none() {
                    changed = promote(self.client, rows).await?;
                } else {
                    for job in &jobs {
                        let outcome = self.client.reschedule(*job, run_at).await?;
                        changed.extend(
                            matches!(outcome, RescheduleOutcome::Rescheduled(_)).then_some(*job),
                        );
                    }
                }
                self.settle(&jobs, changed).await?;
            }
        }
        Ok(())
    }

    async fn note_paused_groups(&mut self, selected: &[JobId]) -> Result<(), Error> {
        for of in self.client.limited_queues().await? {
            let is_selected = self.scope.jobs.queue.as_ref().is_none_or(|queue| *queue == of.queue);
            if !is_selected || of.limits.is_none_or(|limits| limits.group_arg().is_none()) {
                continue;
            }
            let groups = self.client.list_groups(of.queue.as_str(), PAUSED_GROUPS_MAX).await?;
            for group in groups.into_iter().filter(|group| group.paused_until.is_some()) {
                let scope = Scope::of(
                    self.client,
                    &Selection::all().queue(of.queue.as_str()).group(&group.name),
                )
                .await?;
                let detail = format!("group {:?} of queue {:?}", group.name, of.queue.as_str());
                for &state in self.action.verb.states().0 {
                    let mut cursor = scope.cursor(state);
                    while let Some(page) = cursor.next(self.client).await? {
                        for job in
                            page.into_iter().filter(|job| selected.binary_search(job).is_ok())
                        {
                            self.note(Note::new(
                                Effect::GroupPaused,
                                job,
                                None,
                                Some(detail.clone()),
                            ));
                        }
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) async fn move_to(
        &mut self,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<(), Error> {
        let (given, goal) = (self.action.jobs.selection.clone(), (queue, priority));
        // The destination is checked even if no job matches.
        let source = match given.queue.as_deref().or(queue) {
            Some(from) => Some(Source::read(self.client, from, goal).await?),
            None => None,
        };
        let whole = source.filter(|source| {
            let mut all = Selection::all().queue(source.from.as_str());
            if source.moves_keys() {
                (all.until, all.content.group) = (given.until, given.content.group.clone());
            }
            given == all && self.action.limit.is_none()
        });
        if let (Some(_), Some(_), Some(cutoff)) = (&whole, given.until, self.scope.jobs.until) {
            let newer = Selection { states: self.scope.states.clone(), until: None, ..given }
                .since(cutoff.after(Span::from_us(1)));
            if !self.client.jobs(newer).list(1).await?.is_empty() {
                let why = "the jobs of an ordering key move together, but some are newer than the cutoff: move the queue without a cutoff";
                return Err(UserError::Unsupported { why }.into());
            }
        }
        let selected = self.select().await?;
        match whole {
            Some(source) => self.move_whole(source, &selected).await,
            None => self.move_each(&selected, goal).await,
        }
    }

    async fn move_each(
        &mut self,
        selected: &[JobId],
        goal: (Option<&str>, Option<i64>),
    ) -> Result<(), Error> {
        let mut sources = BTreeMap::new();
        for page in selected.chunks(ROWS) {
            let rows = self.current(page).await?;
            for row in &rows {
                if !sources.contains_key(&row.queue) {
                    let source = Source::read(self.client, &row.queue, goal).await?;
                    if source.is_ordered && source.from == source.to && self.mode != Mode::Plan {
                        // Parked jobs keep their places in their keys, whereas new positions would reorder them.
                        self.client.sort_queue(&source.from).await?;
                    }
                    sources.insert(row.queue.clone(), source);
                }
            }
            // The parked jobs of a limited queue are older than those in its lanes, which must not overtake them.
            let is_plain =
                self.mode != Mode::Plan && sources.values().all(|source| !source.is_limited);
            let moved = if is_plain {
                move_ready(self.client, &rows, &sources).await?
            } else {
                IdSet::default()
            };
            for row in rows {
                let source = &sources[&row.queue];
                let Some(lane) = source.lane_of(&row) else {
                    self.mark_wrong_state(row.job, ALREADY_THERE);
                    continue;
                };
                let is_moved = self.mode == Mode::Plan || moved.contains(row.job) || {
                    let outcome = self.client.run_settled(MoveJob::new(row.job, lane)).await?;
                    self.client.wake(vec![lane]);
                    outcome == MoveOutcome::Moved
                };
                if is_moved && source.is_ordered && source.from != source.to {
                    self.mark(Effect::LosesOrder, row.job);
                }
                self.settle(&[row.job], Vec::from_iter(is_moved.then_some(row.job))).await?;
            }
        }
        Ok(())
    }

    /// Moves lanes or ordering keys at a time, so it only counts the jobs.
    async fn move_whole(&mut self, source: Source, selected: &[JobId]) -> Result<(), Error> {
        if source.from == source.to && self.mode != Mode::Collect {
            for page in selected.chunks(ROWS) {
                for row in
                    self.current(page).await?.iter().filter(|row| source.lane_of(row).is_none())
                {
                    self.mark_wrong_state(row.job, ALREADY_THERE);
                }
                self.show_progress();
            }
        }
        let (skipped, matched, moves_keys) =
            (self.processed(), self.report.matched, source.moves_keys());
        let Source { from, to, pairs, is_ordered, shared_order, is_limited: _ } = source;
        let loses_order = is_ordered && shared_order.is_none();
        let (mut done, listener) = (skipped, &mut self.action.on_progress);
        let mut on_moved = |jobs| {
            done += jobs;
            listener(done, Some(matched.max(done)));
        };
        let route = Route { from, to, pairs, on_moved: Mutex::new(&mut on_moved) };
        let moved = match shared_order {
            _ if self.mode == Mode::Plan => matched - skipped,
            Some(keys) if moves_keys => {
                let is_selected = |job| selected.binary_search(&job).is_ok();
                self.client
                    .move_in_order(&route, keys, self.scope.content.group.as_deref(), is_selected)
                    .await?
            }
            Some(_) | None => self.client.move_queue(&route, is_ordered && !loses_order).await?,
        };
        // Jobs that arrived during the selection have moved too.
        self.report.matched = matched.max(skipped + moved);
        self.report.add(Effect::Changed, moved, None);
        self.report.add(Effect::LosesOrder, if loses_order { moved } else { 0 }, None);
        self.report.add(
            if moves_keys { Effect::LeftBehind } else { Effect::Raced },
            self.report.matched - skipped - moved,
            None,
        );
        Ok(())
    }
}

/// Moves those of the jobs that wait in lanes, with one statement for each run of consecutive positions.
async fn move_ready(
    client: &Client,
    rows: &[JobRow],
    sources: &BTreeMap<String, Source>,
) -> Result<IdSet, Error> {
    let mut places =
        client.run_settled(LocateReady { jobs: rows.iter().map(|row| row.job).collect() }).await?;
    places.sort_by_key(|at| (at.lane, at.lane_seq));
    let mut moved = IdSet::default();
    for source in sources.values() {
        for &(Lane { lane, .. }, to) in &source.pairs {
            let runs = places
                .chunk_by(|a, b| (a.lane, a.lane_seq.0 + 1) == (b.lane, b.lane_seq.0))
                .filter(|run| run[0].lane == lane);
            let steps = Vec::from_iter(runs.map(|run| MoveReady {
                from: lane,
                to,
                first: run[0].lane_seq,
                last: run[run.len() - 1].lane_seq,
                limit: run.len() as i64,
            }));
            for steps in steps.chunks(JOBS_AT_ONCE) {
                let ((), jobs) = client.run_settled((LockLane { lane }, steps.to_vec())).await?;
                moved.extend(jobs.into_iter().flatten().map(|(job, _)| job));
                client.wake(vec![to]);
            }
        }
    }
    Ok(moved)
}

/// Makes deferred jobs available in one transaction, and ends the sleeps of the scheduled ones.
async fn promote(client: &Client, rows: &[JobRow]) -> Result<Vec<JobId>, Error> {
    let steps = Vec::from_iter(rows.iter().map(|row| PromoteJob { job: row.job }));
    let jobs = Vec::from_iter(
        rows.iter().filter(|row| row.state == JobState::Scheduled).map(|row| row.job),
    );
    let sleeps = (!jobs.is_empty()).then_some(MoveSleeps { jobs, to: None });
    let ((), _, moved) = client.run_settled((WaitBriefly, sleeps, steps)).await?;
    let (jobs, lanes) = moved.into_iter().flatten().unzip();
    client.wake(lanes);
    Ok(jobs)
}
