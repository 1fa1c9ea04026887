//! Decides moves to another queue or priority (docs/internals/limits.md).

pub(super) mod keys;
pub(super) mod lanes;
pub(super) mod route;
pub(super) mod send;
pub(super) mod surveyed;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use self::keys::{KeyPage, Verdicts};
use self::lanes::Backlog;
use self::route::Route;
use super::order::{Sought, ordered_queues};
use super::survey::read_rows;
use super::{Change, Coverage, Effect, Facts, IdSet, Note, PagePlan, Reader, Request, Seen};
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::fault::UserError;
use crate::ids::{JobId, LaneSeq};

/// The most jobs in a page, unless they belong to whole keys. Claims of their lane wait while they move.
const PAGE_MAX: usize = 1_000;

/// Jobs of one queue that move without their ordering keys.
#[derive(Clone, Debug)]
pub struct MovePage {
    /// Where they go.
    pub route: Arc<Route>,
    /// The jobs, as they were surveyed.
    pub jobs: Vec<SurveyedJob>,
}

/// The jobs of the coming pages. Whole keys move first, and then the other jobs in the order of these fields.
#[derive(Debug, Default)]
pub(super) struct Memory {
    routes: BTreeMap<String, Arc<Route>>,
    verdicts: Verdicts,
    /// Deferred and skipped jobs, whose order does not matter.
    loose: IdSet,
    /// The available jobs of keys that are split, in their keys' order.
    split: VecDeque<JobId>,
    /// These are older than the jobs in the lanes, which must not overtake them.
    parked: IdSet,
    /// By queue, priority and shard.
    lanes: BTreeMap<(String, usize), Backlog>,
}

/// Finds where the selected jobs wait. Their ids don't tell in which order.
pub(super) async fn begin<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    let ordered = match ordered_queues(db).await {
        // A role that is older than limits may still move named jobs.
        read if request.is_by_id => db.optional("ordering keys", read)?,
        read => read?,
    };
    let memory = &mut seen.moves;
    let mut sought = BTreeMap::<String, Sought>::new();
    while !seen.pending.is_empty() {
        let page = seen.pending.pop_first(request.page_size);
        memory.loose.extend(page.iter().copied());
        for row in read_rows(db, page).await?.into_values().filter(is_waiting) {
            if !memory.routes.contains_key(&row.queue) {
                let route = Route::read(db, &request.verb, &row.queue, &ordered).await?;
                memory.routes.insert(row.queue.clone(), Arc::new(route));
            }
            let route = Arc::clone(&memory.routes[&row.queue]);
            if route.leaves_ordered_queue() {
                sought.entry(row.queue.clone()).or_default().add(&row);
            }
            memory.add(&route, row);
        }
    }
    let mut new_heads = BTreeSet::new();
    for (queue, sought) in sought {
        let route = Arc::clone(&memory.routes[&queue]);
        if route.keeps_order() {
            keys::judge(db, request, &route, &sought, &mut new_heads, memory).await?;
        } else if request.wants_advice {
            let read = keys::judge(db, request, &route, &sought, &mut new_heads, memory).await;
            db.optional("ordering keys", read)?;
        }
    }
    Ok(())
}

const fn is_waiting(row: &SurveyedJob) -> bool {
    matches!(row.stored, Stored::InLane(_) | Stored::Deferred | Stored::Parked)
        && !row.queue.is_empty()
}

/// The last position of those of the jobs that wait in lanes, or 0.
fn last_position(rows: &[SurveyedJob]) -> LaneSeq {
    rows.iter().fold(LaneSeq(0), |last, row| match row.stored {
        Stored::InLane(position) => last.max(position),
        _ => last,
    })
}

impl Seen {
    /// The jobs that a move takes out of the order of their keys.
    #[must_use]
    pub const fn losing_order(&self) -> &IdSet {
        &self.moves.verdicts.losing_order
    }
}

impl Memory {
    fn add(&mut self, route: &Route, row: SurveyedJob) {
        let Some(rank) = route.rank(row.lane).filter(|_| row.stored != Stored::Deferred) else {
            return;
        };
        self.loose.remove(row.job);
        match row.stored {
            Stored::InLane(position) if !route.keeps_order() => {
                let lane = self.lanes.entry((row.queue.clone(), rank));
                lane.or_insert_with(|| Backlog::like(&row)).push(position, row);
            }
            _ => _ = self.parked.insert(row.job),
        }
    }

    /// A statement moves parked jobs by arrival, so their pages have a fixed size: another size could change their order.
    fn next_jobs(&mut self, page_size: usize) -> Vec<JobId> {
        if !self.loose.is_empty() {
            self.loose.pop_first(page_size)
        } else if !self.split.is_empty() {
            self.split.drain(..self.split.len().min(PAGE_MAX)).collect()
        } else {
            self.parked.pop_first(PAGE_MAX)
        }
    }

    /// Returns the row of a selected job if it moves, or else the reason to skip it.
    fn check<'a>(
        &self,
        request: &Request,
        job: JobId,
        row: Option<&'a SurveyedJob>,
    ) -> Result<&'a SurveyedJob, Note> {
        let Some(waiting) = row.filter(|row| is_waiting(row)) else {
            return Err(match row {
                // It waits in place, in a running handler.
                Some(row) if request.verb.states().contains(&row.state) => {
                    Note::wrong_state(job, row.state)
                }
                _ => request.check(job, row).err().unwrap_or(Note::of(Effect::Raced, job)),
            });
        };
        let route = self.routes.get(&waiting.queue).ok_or(Note::of(Effect::Raced, job))?;
        if route.destination(waiting.lane).is_none() {
            return Err(Note::new(Effect::WrongState, job, None, Some("already there".into())));
        }
        if route.moves_keys() && self.verdicts.stays(waiting) {
            return Err(Note::of(Effect::LeftBehind, job));
        }
        request.check(job, row)
    }
}

pub(super) async fn survey<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    let memory = &mut seen.moves;
    let page_size = request.page_size.min(PAGE_MAX);
    let whole_keys = memory.verdicts.next_page();
    let jobs =
        whole_keys.as_ref().map_or_else(|| memory.next_jobs(page_size), |page| page.jobs.clone());
    let mut facts = Facts { whole_keys, ..Facts::read(db, jobs).await?.unwrap_or_default() };
    while facts.jobs.is_empty() {
        let Some(mut lane) = memory.lanes.first_entry() else { return Ok(None) };
        facts.rows = lane.get_mut().pop(page_size);
        facts.jobs.extend(facts.rows.keys());
        if facts.jobs.is_empty() {
            lane.remove();
        }
    }
    let freed =
        facts.jobs.iter().filter_map(|job| memory.verdicts.freed.get(job).copied()).collect();
    facts.rows.extend(read_rows(db, freed).await?);
    Ok(Some(facts))
}

pub(super) fn decide(request: &Request, facts: &Facts, seen: &Seen) -> PagePlan {
    let memory = &seen.moves;
    let mut plan = PagePlan::default();
    // A scheduled job that has become due may have moved with its key.
    for (job, row) in facts.each().filter(|(job, _)| !seen.settled.contains(*job)) {
        match memory.check(request, job, row) {
            Ok(row) => {
                plan.take(row);
                if memory.verdicts.losing_order.contains(job) {
                    plan.notes.push(Note::of(Effect::LosesOrder, job));
                }
                if let Some(next) =
                    memory.verdicts.freed.get(&job).and_then(|next| facts.rows.get(next))
                {
                    let kind = format!("{:?}", next.kind);
                    plan.notes.push(Note::new(Effect::Starts, next.job, Some(job), Some(kind)));
                }
            }
            Err(skip) => plan.notes.push(skip),
        }
    }
    if let Some(page) = facts.whole_keys.clone() {
        let sorts_to = (request.coverage == Coverage::Part).then(|| last_position(&plan.jobs));
        return plan.with_change(|jobs| Change::MoveKeys(KeyPage { sorts_to, jobs, ..page }));
    }
    for (queue, route) in &memory.routes {
        let jobs = Vec::from_iter(plan.jobs.iter().filter(|row| row.queue == *queue).cloned());
        if !jobs.is_empty() {
            plan.changes.push(Change::Move(MovePage { route: Arc::clone(route), jobs }));
        }
    }
    plan
}
