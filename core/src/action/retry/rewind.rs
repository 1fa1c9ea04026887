//! Plans a retry that forgets stored steps or failures, on the graph of needs as it will be afterwards.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::downstream::{self, Found, Hooks, Roots};
use super::journal::{Edit, Rule};
use super::{read_failures, retryable};
use crate::action::graph::Walk;
use crate::action::survey::Within;
use crate::action::{Effect, Facts, IdSet, Note, Reader, Request, Revives, Seen};
use crate::fault::UserError;
use crate::ids::JobId;
use crate::operation::{Ask, Stop, Transaction};
use crate::workflow::graph::{Need, has_given_up};

/// What the edits of journals mean for other jobs.
#[derive(Debug, Default)]
pub(super) struct Forecast {
    /// The matching jobs that can be retried, and so forget.
    pub(super) jobs: IdSet,
    /// Those that take back a job which they had continued without, each with its [`Edit::awaited`].
    parents: BTreeMap<JobId, IdSet>,
    /// The parents that have not been in a page.
    waiting: IdSet,
    /// The parent of each child that is taken back.
    pub(super) spawners: BTreeMap<JobId, JobId>,
    /// The needs that change, by owner and target.
    needs: BTreeMap<(JobId, JobId), Need>,
    /// The jobs that their workflows have given up during the action.
    pub(super) barred: IdSet,
}

/// Reads the graph as if the journals had been edited.
struct Foreseen<'a, R>(&'a mut R, &'a Forecast);

impl<R: Reader> Reader for Foreseen<'_, R> {
    type Error = R::Error;

    fn read<A: Ask + Clone>(
        &mut self,
        query: A,
    ) -> impl Future<Output = Result<A::Answer, R::Error>> + Send {
        self.0.read(query)
    }

    fn optional<T: Default>(
        &mut self,
        what: &'static str,
        read: Result<T, R::Error>,
    ) -> Result<T, R::Error> {
        self.0.optional(what, read)
    }

    fn page_size(&self) -> usize {
        self.0.page_size()
    }

    fn revise(&self, need: &mut Need) {
        if let Some(foreseen) = self.1.needs.get(&(need.owner.id, need.target.id)) {
            let Need { child, wait, abandoned, .. } = *foreseen;
            *need = Need { child, wait, abandoned, ..*need };
        }
    }
}

/// Finds the selected jobs, and all that their retry revives.
pub(super) async fn search<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    rule: &Rule,
    revives: Revives,
    seen: &mut Seen,
) -> Result<Found, R::Error> {
    seen.retry.forecast.retain(&seen.changed);
    let mut unexamined = seen.retry.matched.clone();
    for job in seen.settled.iter().chain(seen.retry.forecast.barred.iter()) {
        unexamined.remove(job);
    }
    let selected = IdSet::from_iter(seen.selected.iter().filter(|job| unexamined.remove(*job)));
    let mut jobs = selected.clone();
    loop {
        while let Some(facts) = Facts::read(db, jobs.pop_first(request.page_size)).await? {
            examine(db, request, rule, &facts, seen).await?;
        }
        let forecast = &seen.retry.forecast;
        let awaited = IdSet::from_iter(forecast.parents.values().flat_map(IdSet::iter));
        let mut roots = Roots {
            implied: awaited.iter().filter(|job| !seen.retry.matched.contains(*job)).collect(),
            chosen: awaited,
            passed: seen.retry.resumed.clone(),
            barred: forecast.barred.clone(),
            selected: forecast.jobs.clone(),
            hooks: Hooks::heeded_by(revives),
        };
        if revives != Revives::Nothing {
            roots.chosen.extend(forecast.jobs.iter());
        }
        let mut found = downstream::search(&mut Foreseen(db, forecast), roots).await?;
        // A matching child that was skipped as abandoned forgets too, if its parent takes it back.
        jobs.extend(found.jobs.iter().filter(|job| unexamined.remove(*job)));
        if jobs.is_empty() {
            found.jobs.extend(selected.iter());
            return Ok(found);
        }
    }
}

/// Adds the jobs that can be retried to the forecast, and reserves their unique keys.
async fn examine<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    rule: &Rule,
    facts: &Facts,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    let jobs = retryable(db, request, facts, seen).await?;
    let forecast = &mut seen.retry.forecast;
    forecast.jobs.extend(jobs.iter().copied());
    for job in with_journals(db, rule, jobs).await? {
        let (edit, remains) = rule.read(db, job).await??;
        let mut takes_back = !edit.awaited.is_empty();
        let mut walk = Walk::to_targets(IdSet::from_iter([job]));
        while let Some(needs) = walk.next(db).await? {
            for need in needs.into_iter().filter(|need| !need.gates) {
                let foreseen = remains.foresee(need);
                if foreseen == need {
                    continue;
                }
                forecast.needs.insert((job, need.target.id), foreseen);
                let is_wanted = edit.awaited.contains(need.target.id) || !has_given_up(&foreseen);
                if has_given_up(&need) && is_wanted {
                    forecast.spawners.insert(need.target.id, job);
                    takes_back = true;
                }
            }
        }
        if takes_back {
            forecast.parents.insert(job, edit.awaited);
            forecast.waiting.insert(job);
        }
    }
    Ok(())
}

/// Those of the jobs that may have something to forget.
async fn with_journals<R: Reader>(
    db: &mut R,
    rule: &Rule,
    mut jobs: Vec<JobId>,
) -> Result<Vec<JobId>, R::Error> {
    if !rule.requires_names {
        jobs = read_failures(db, jobs).await?.iter().map(|failure| failure.job).collect();
        jobs.dedup();
    }
    Ok(jobs)
}

impl Forecast {
    /// Keeps only what earlier pages have done.
    fn retain(&mut self, changed: &IdSet) {
        self.jobs = self.jobs.iter().filter(|job| changed.contains(*job)).collect();
        self.parents.retain(|job, _| changed.contains(*job));
        self.needs.retain(|(owner, _), _| changed.contains(*owner));
        self.waiting = IdSet::default();
        self.spawners.clear();
    }

    /// The next parent with all that it needs, which must share a transaction. If the parent came first, it could copy an old
    /// failure again. If it came last, another retry could make it compensate for a running child.
    pub(super) fn next_family(&mut self, found: &mut Found) -> Option<Vec<JobId>> {
        let mut parents = Vec::from([self.waiting.pop_first(1).pop()?]);
        let mut family = Vec::new();
        while let Some(parent) = parents.pop() {
            let jobs = found.take_up_to(parent);
            parents.extend(jobs.iter().filter_map(|job| self.spawners.get(job)));
            family.extend(jobs);
        }
        Some(family)
    }

    /// Reads a page's edits again, since those of all pages might not fit in memory.
    pub(super) async fn read_edits<R: Reader<Error: From<UserError>>>(
        &self,
        db: &mut R,
        rule: &Rule,
        jobs: &[JobId],
    ) -> Result<BTreeMap<JobId, Edit>, R::Error> {
        let jobs = jobs.iter().copied().filter(|job| self.jobs.contains(*job)).collect();
        let mut edits = BTreeMap::new();
        for job in with_journals(db, rule, jobs).await? {
            edits.insert(job, rule.read(db, job).await??.0);
        }
        Ok(edits)
    }

    /// The edits of a page's `retried` jobs. `None` if the search has assumed others.
    pub(super) fn edits(&self, rule: Rule, facts: &Facts, retried: &IdSet) -> Option<Edits> {
        let mut edits = facts.edits.clone();
        edits.retain(|job, _| retried.contains(*job));
        let mut required = IdSet::default();
        for job in facts.jobs.iter().filter(|job| self.jobs.contains(**job)) {
            let assumed = self.parents.get(job);
            let actual = edits.get(job).map(|edit| &edit.awaited);
            if assumed.is_some() || rule.requires_names {
                actual?;
                required.insert(*job);
            }
            if actual.cloned().unwrap_or_default() != assumed.cloned().unwrap_or_default() {
                return None;
            }
        }
        Some(Edits { rule, by_job: edits, required })
    }
}

/// The edits of one page.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Edits {
    rule: Rule,
    pub(super) by_job: BTreeMap<JobId, Edit>,
    /// The jobs for whose sake others are retried.
    required: IdSet,
}

impl Edits {
    /// Edits the journals of the jobs that this transaction has retried, which are all but the `skipped` ones. Returns the skips
    /// that invalidate the page.
    pub(super) async fn apply(
        &self,
        tx: &mut impl Transaction,
        mut skipped: Vec<Note>,
        has_new_args: bool,
    ) -> Result<Vec<Note>, Stop> {
        let missed = IdSet::from_iter(skipped.iter().map(|note| note.job));
        skipped.retain(|note| self.required.contains(note.job));
        for (job, planned) in &self.by_job {
            if missed.contains(*job) {
                continue;
            }
            let read = self.rule.read(&mut Within(tx), *job).await?;
            // Only the effects are compared, because the retry itself may have added a list of timers.
            if let Ok((edit, _)) = read
                && (&edit.notes, &edit.awaited) == (&planned.notes, &planned.awaited)
            {
                edit.apply(tx, has_new_args).await?;
            } else {
                skipped.push(Note::of(Effect::Raced, *job));
            }
        }
        Ok(skipped)
    }
}
