//! The ways to ask for one action.

use std::time::SystemTime;

use awa::{Action, CancelOutcome, Client, Error, JobId, JobState, Selection};

use super::case::{Forget, Pick, QUEUES, Request, Retry, Revives, Target, Term, Verb};
use super::handler::{Args, HOUR, Log};
use super::state::State;
use super::tables::{Row, Tables};

pub const UNUSED_ID: JobId = JobId(1_000_000);

/// A request whose target is resolved in a state.
pub struct Call {
    pub verb: Verb,
    pub limit: Option<u64>,
    /// Ascending.
    pub ids: Vec<JobId>,
    pub filter: Option<Filter>,
    pub args: Option<Args>,
    now: SystemTime,
}

/// The jobs that share a term with an example.
pub struct Filter {
    verb: Verb,
    term: Term,
    row: Row,
    args: Args,
}

impl Filter {
    pub fn selection(&self) -> Selection {
        let all = Selection::all();
        let selection = match self.term {
            Term::Name => format!("name={}", self.args.name).parse().unwrap(),
            Term::Tenant => format!("tenant={}", self.args.tenant).parse().unwrap(),
            Term::Kind => all.kind(self.args.kind()),
            Term::Queue => all.queue(&self.row.queue),
            Term::State => return all.state(self.row.state),
            Term::Anything => all,
        };
        if self.row.state == JobState::Cancelled {
            selection.state(JobState::Failed).state(JobState::Cancelled)
        } else {
            selection
        }
    }

    pub fn matches(&self, tables: &Tables, log: &Log) -> Vec<JobId> {
        let fits = |row: &Row, args: &Args| match self.term {
            _ if !applies(self.verb, row) => false,
            _ if row.state == JobState::Cancelled && self.row.state != row.state => false,
            Term::Name => args.name == self.args.name,
            Term::Tenant => args.tenant == self.args.tenant,
            Term::Kind => args.kind() == self.args.kind(),
            Term::Queue => row.queue == self.row.queue,
            Term::State => row.state == self.row.state,
            Term::Anything => true,
        };
        tables.keys().copied().filter(|job| fits(&tables[job], &log.jobs[job])).collect()
    }
}

pub fn applies(verb: Verb, row: &Row) -> bool {
    verb.states().contains(&row.state) && !(verb == Verb::DeadLetter && row.is_dead_letter)
}

/// Replaces a name with a pick.
fn locate(request: &Request, tables: &Tables, log: &Log) -> Target {
    let Target::Named(name) = request.target else { return request.target.clone() };
    let mut rows = tables.values().filter(|row| applies(request.verb, row));
    if let Some(at) = rows.position(|row| row.name == name) {
        return Target::Like(Pick(at), Term::Name);
    }
    let mut names = log.batches.values().chain(log.jobs.values().map(|args| &args.name));
    names.position(|it| it == name).map_or(Target::Named(name), |at| Target::Ids(vec![Pick(at)]))
}

impl Call {
    pub async fn resolve(request: &Request, state: &State, tables: &Tables) -> Self {
        let now = awa::system_time(state.client.database_time().await.unwrap());
        let log = state.handler.log();
        let verb = request.verb;
        let mut filter = None;
        let target = locate(request, tables, &log);
        let picks = match &target {
            Target::Named(name) => panic!("nothing is called {name}"),
            Target::Ids(picks) => picks.clone(),
            &Target::Like(pick, term) => {
                let example = pick.of(tables.iter().filter(|(_, row)| applies(verb, row)));
                filter = example.map(|(job, row)| Filter {
                    verb,
                    term,
                    row: row.clone(),
                    args: log.jobs[job].clone(),
                });
                vec![pick]
            }
        };
        let known = || log.batches.keys().chain(log.jobs.keys()).copied();
        let mut ids = match &filter {
            Some(filter) => filter.matches(tables, &log),
            None => picks.iter().filter_map(|pick| pick.of(known())).collect(),
        };
        ids.sort_unstable();
        ids.dedup();
        if verb.takes_one_id() {
            filter = None;
            ids = Vec::from_iter(picks[0].of(ids).or(Some(UNUSED_ID)));
        }
        let args = match (verb, &ids[..]) {
            (Verb::Retry(Retry { has_new_args: true, .. }), [job]) => log.jobs.get(job).cloned(),
            _ => None,
        };
        let args = args.map(|args| Args { is_corrected: true, ..args });
        Self { verb, limit: request.limit, ids, filter, args, now }
    }

    pub fn by_ids(&self) -> Selection {
        Selection::ids(self.ids.iter().copied())
    }

    pub fn by_term_or_ids(&self) -> Selection {
        self.filter.as_ref().map_or_else(|| self.by_ids(), Filter::selection)
    }

    /// Whether it names a step or a failure that its only job has not stored.
    pub async fn lacks_step(&self, client: &Client) -> bool {
        let (Verb::Retry(retry), &[job]) = (self.verb, &self.ids[..]) else { return false };
        match retry.forget {
            Some(Forget::From(step)) => {
                !client.workflow(job).await.unwrap().step_names().contains(&step)
            }
            Some(Forget::FailureOf(step)) => {
                client.stored_failures(&[job]).await.unwrap().iter().all(|it| it.step != step)
            }
            _ => false,
        }
    }

    fn run_at(&self, hours: Option<u32>) -> Option<SystemTime> {
        hours.map(|hours| self.now + hours * HOUR)
    }

    pub fn action<'a>(&self, client: &'a Client, selection: Selection) -> Action<'a> {
        let is_by_id = selection.named().is_some();
        let jobs = client.jobs(selection);
        let action = match self.verb {
            Verb::Retry(retry) => {
                let mut action = match retry.revives {
                    Revives::OnlySelected => jobs.retry().only_selected(),
                    Revives::ByDefault => jobs.retry(),
                    Revives::Downstream => jobs.retry_downstream(),
                };
                // Otherwise, the default must be right.
                if retry.skips_abandoned == is_by_id {
                    action = action.include_abandoned(!retry.skips_abandoned);
                }
                self.with(retry, action)
            }
            Verb::Rerun => jobs.rerun(),
            Verb::Discard => jobs.discard(),
            Verb::DeadLetter => jobs.dead_letter(),
            Verb::Cancel => jobs.cancel(HOUR),
            Verb::CancelTree { with_detached: false } => jobs.cancel_tree(HOUR),
            Verb::CancelTree { with_detached: true } => jobs.cancel_tree(HOUR).include_detached(),
            Verb::Reschedule { hours } => jobs.reschedule(self.run_at(hours)),
            Verb::Move { queue, priority, splits_keys } => {
                jobs.move_to(queue.map(|at| QUEUES[at]), priority).split_keys(splits_keys)
            }
        };
        action.limit(self.limit)
    }

    fn with<'a>(&self, retry: Retry, mut action: Action<'a>) -> Action<'a> {
        if let Some(args) = &self.args {
            action = action.args(args);
        }
        match retry.forget {
            Some(Forget::Failures) => action.forget_failures(),
            Some(Forget::FailureOf(step)) => action.forget_failures_of([step]),
            Some(Forget::From(step)) => action.from_step(step),
            Some(Forget::Everything) => action.fresh(),
            None => action,
        }
    }

    /// Calls the method of `Client` that takes ids, if there is one for this call. Returns the jobs that it reports as done.
    pub async fn by_method(&self, client: &Client) -> Result<Option<Vec<JobId>>, Error> {
        let cancelled = |(job, outcome)| {
            matches!(outcome, CancelOutcome::Cancelled | CancelOutcome::Stopped).then_some(job)
        };
        Ok(Some(match (self.verb, &self.ids[..]) {
            _ if self.limit.is_some() => return Ok(None),
            (Verb::Retry(retry), _) => return self.retry_by_method(retry, client).await,
            (Verb::Cancel, jobs) => {
                client.cancel(jobs, HOUR).await?.into_iter().filter_map(cancelled).collect()
            }
            _ => return Ok(None),
        }))
    }

    async fn retry_by_method(
        &self,
        retry: Retry,
        client: &Client,
    ) -> Result<Option<Vec<JobId>>, Error> {
        let is_downstream = retry.revives == Revives::Downstream;
        let done = match (retry.forget, is_downstream, &self.args, &self.ids[..]) {
            _ if retry.skips_abandoned || retry.revives == Revives::OnlySelected => {
                return Ok(None);
            }
            (None, false, None, &[job]) => client.retry(job).await?,
            (Some(forget), is_downstream, args, &[job]) => {
                let mut rewind = match forget {
                    Forget::Failures => client.retry_forgetting_failures(job),
                    Forget::FailureOf(step) => client.retry_forgetting(job, [step]),
                    Forget::From(step) => client.retry_from_step(job, step),
                    Forget::Everything => client.retry_fresh(job),
                };
                if let Some(args) = args {
                    rewind = rewind.args(args);
                }
                if is_downstream { rewind.downstream() } else { rewind }.await?.retry
            }
            _ => return Ok(None),
        };
        Ok(Some(done.retried))
    }
}

impl Call {
    /// Whether it moves a job out of a paused group, which must be rejected.
    pub fn leaves_paused_group(&self, state: &State, tables: &Tables) -> bool {
        let Verb::Move { queue: Some(queue), .. } = self.verb else { return false };
        let log = state.handler.log();
        let is_held = |job: &JobId| {
            tables.get(job).is_some_and(|row| {
                row.queue == "ordered" && self.verb.states().contains(&row.state)
            }) && state.operator.paused_groups.contains(&log.jobs[job].tenant)
        };
        QUEUES[queue] != "ordered" && self.ids.iter().any(is_held)
    }
}
