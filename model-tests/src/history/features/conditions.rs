//! Sends reads with and without each of their optional conditions.
//!
//! A condition *decides* if it changes the reply and leaves a row in it. Only then would the comparison of two storages
//! notice that one of them ignores the condition.

use std::collections::{BTreeSet, HashMap};

use awa_core::ask::{FindRequests, ListJobs, LoadJob, PageNeeds, SelectKept};
use awa_core::rules::Cutoff;
use awa_core::{
    ContentFilter, Instant, JobFilter, JobId, JobQuery, JobRow, JobState, KeyedNewJob, Kind,
    ListFilter, NewJob, RateName, Reply, RequestId, Ring, Slot, Step, TerminalFilter, Until,
};

use super::{Steps, TAGGED, nothing, shown};
use crate::history::op::LaneName;
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, queue_name};
use crate::history::{Acts, Storage, Trouble};
use crate::world::key_digest;

const ALL: u16 = 1_000;
const LIMIT: i64 = ALL as i64;
/// The kind and the unique key that the conditions select.
const KIND: &str = "l";
const KEY: &str = "sought";

/// A filter or a step, without and with the condition of this name.
struct Pair<T> {
    condition: &'static str,
    without: T,
    with: T,
}

impl<T: Clone> Pair<T> {
    fn new(condition: &'static str, without: &T, add: impl FnOnce(&mut T)) -> Self {
        let mut with = without.clone();
        add(&mut with);
        Self { condition, without: without.clone(), with }
    }

    fn map<U>(&self, wrap: impl Fn(T) -> U) -> Pair<U> {
        Pair {
            condition: self.condition,
            without: wrap(self.without.clone()),
            with: wrap(self.with.clone()),
        }
    }
}

const fn optional<T>(condition: &'static str, value: T) -> Pair<Option<T>> {
    Pair { condition, without: None, with: Some(value) }
}

/// Values from the middle of the jobs in one state, so that a bound has jobs on it and on both sides.
struct Middle {
    state: JobState,
    job: JobId,
    time: Instant,
    due: (Instant, JobId),
    all: Vec<JobId>,
}

fn median<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let values: BTreeSet<T> = values.collect();
    values.iter().nth(values.len() / 2).copied()
}

impl Middle {
    fn of(rows: &[JobRow]) -> Option<Self> {
        Some(Self {
            state: rows.first()?.state,
            job: median(rows.iter().map(|row| row.job))?,
            time: median(rows.iter().map(|row| row.finalized_at.unwrap_or(row.created_at)))?,
            due: median(rows.iter().map(|row| (row.run_at, row.job)))?,
            all: rows.iter().map(|row| row.job).collect(),
        })
    }

    fn job_filters(&self) -> Result<Vec<Pair<JobFilter>>, Wrong> {
        let all = JobFilter::default();
        let queue = queue_name('a')?;
        let kind = Kind::new(KIND)?;
        Ok(vec![
            Pair::new("queue", &all, |it| it.queue = Some(queue)),
            Pair::new("kind", &all, |it| it.kind = Some(kind)),
            Pair::new("error", &all, |it| it.error = Some("step".to_owned())),
            Pair::new("since", &all, |it| it.since = Some(self.time)),
            Pair::new("until", &all, |it| it.until = Some(self.time)),
        ])
    }

    fn list_filters(&self) -> Result<Vec<Pair<ListFilter>>, Wrong> {
        let all = ListFilter::newest(self.state, ALL);
        let mut pairs = vec![
            Pair::new("key", &all, |it| it.key = Some(key_digest(KIND, KEY))),
            Pair::new("after", &all, |it| it.after = Some(self.job)),
            Pair::new("short_of", &all, |it| it.short_of = Some(self.job)),
        ];
        for pair in self.job_filters()? {
            pairs.push(pair.map(|jobs| ListFilter { jobs, ..all.clone() }));
        }
        Ok(pairs)
    }

    fn selections(&self) -> Result<Vec<Pair<(ListFilter, ContentFilter)>>, Wrong> {
        let typed: JobQuery = "g=x x".parse()?;
        let all = (ListFilter::newest(self.state, ALL), ContentFilter::default());
        let of_queue = ListFilter { jobs: JobFilter::of_queue(queue_name('a')?), ..all.0.clone() };
        let of_queue = (of_queue, ContentFilter::default());
        let by_args = Pair::new("content.exact_args", &all, |(_, it)| it.exact_args = typed.args);
        let mut by_quote = all.clone();
        by_quote.1.try_error = Some("quoted".to_owned());
        let mut pairs = vec![
            Pair::new("content.hidden_kinds", &by_quote, |(_, it)| {
                it.hidden_kinds = vec![KIND.to_owned()]
            }),
            Pair::new("content.args", &all, |(_, it)| it.args = Some("x".to_owned())),
            Pair::new("content.tag", &all, |(_, it)| it.tag = Some("t".to_owned())),
            Pair::new("content.key", &all, |(_, it)| it.key = Some(KEY.to_owned())),
            Pair::new("content.word", &all, |(_, it)| it.word = typed.word),
            Pair::new("content.reason", &all, |(_, it)| it.reason = Some("handler".to_owned())),
            Pair::new("content.try_error", &all, |(_, it)| it.try_error = Some("503".to_owned())),
            Pair::new("content.own_error", &all, |(_, it)| it.own_error = Some("step".to_owned())),
            Pair::new("content.own_error", &all, |(_, it)| {
                it.own_error = Some("quoted".to_owned())
            }),
            Pair::new("content.group", &of_queue, |(_, it)| it.group = Some("x".to_owned())),
            Pair::new("content.hidden_kinds", &by_args.with, |(_, it)| {
                it.hidden_kinds = vec![KIND.to_owned()]
            }),
            by_args,
        ];
        for pair in self.list_filters()? {
            pairs.push(pair.map(|filter| (filter, ContentFilter::default())));
        }
        Ok(pairs)
    }

    /// `SearchJobs` has a statement for each state. `SelectIds` and `ListJobs` share those, so one state is enough for them.
    /// `SelectIds` scans all other states with it.
    fn lists(&self) -> Result<Vec<Pair<Step>>, Wrong> {
        let mut reads = Vec::new();
        let selections = self.selections()?;
        for pair in &selections {
            reads.push(pair.map(|(filter, content)| Step::SearchJobs {
                filter,
                also: Vec::new(),
                content,
            }));
        }
        reads.push(optional("also", self.state).map(|also| Step::SearchJobs {
            filter: ListFilter::newest(JobState::Running, 3),
            also: Vec::from_iter(also),
            content: ContentFilter::default(),
        }));
        if self.state != JobState::Scheduled {
            return Ok(reads);
        }
        for pair in &selections {
            reads.push(pair.map(|(filter, content)| Step::SelectIds {
                filter,
                also: JobState::ALL.into(),
                content,
            }));
            reads.push(pair.map(|(filter, content)| Step::ListDue {
                filter,
                content,
                after: None,
            }));
        }
        for pair in self.list_filters()? {
            reads.push(pair.map(|filter| Step::ListJobs { filter }));
        }
        reads.push(optional("after_due", self.due).map(|after| Step::ListDue {
            filter: ListFilter::newest(self.state, ALL),
            content: ContentFilter::default(),
            after,
        }));
        Ok(reads)
    }

    fn reads_of_failures(&self) -> Result<Vec<Pair<Step>>, Wrong> {
        let all = JobFilter::default;
        let terminal = |jobs, after| Step::MatchTerminal {
            filter: TerminalFilter::Failed(jobs),
            after,
            limit: LIMIT,
        };
        let failed = |jobs, filter, after| Step::MatchFailed { jobs, filter, after, limit: LIMIT };
        let after = optional("after", self.job);
        let cutoff = optional("cutoff", Cutoff(self.time));
        let mut reads = vec![
            after.map(|after| terminal(all(), after)),
            after.map(|after| failed(None, all(), after)),
            optional("jobs", vec![self.job]).map(|jobs| failed(jobs, all(), None)),
            optional("until", self.time)
                .map(|until| Step::MatchEnded { jobs: self.all.clone(), until }),
            cutoff.map(|cutoff| Step::SurveyNeeds { slot: Slot(1), cutoff }),
            cutoff.map(|cutoff| Step::SurveyTerminal { slot: Slot(1), cutoff }),
            optional("cutoff", Cutoff(Instant::from_unix_us(0)))
                .map(|cutoff| Step::ObserveLoads { ring: Ring::Queue, cutoff }),
        ];
        for pair in self.job_filters()? {
            reads.push(pair.map(|filter| terminal(filter, None)));
            reads.push(pair.map(|filter| failed(None, filter, None)));
        }
        Ok(reads)
    }
}

fn queries() -> Result<Vec<Pair<Step>>, Wrong> {
    let typed: JobQuery = "g=x x kind:l queue:a".parse()?;
    let all = JobQuery::default();
    let by_args = Pair::new("args", &all, |it| it.args = typed.args);
    let pairs = [
        Pair::new("word", &all, |it| it.word = typed.word),
        Pair::new("tag", &all, |it| it.tag = Some("t".to_owned())),
        Pair::new("key", &all, |it| it.key = Some(KEY.to_owned())),
        Pair::new("kind", &all, |it| it.kind = typed.kind),
        Pair::new("queue", &all, |it| it.queue = typed.queue),
        Pair::new("hidden_kinds", &by_args.with, |it| it.hidden_kinds = vec![KIND.to_owned()]),
        by_args,
    ];
    let between = (JobId(0), JobId(i64::MAX));
    let find = |query| Step::FindJobs { query: Box::new(query), between, limit: LIMIT };
    Ok(pairs.iter().map(|pair| pair.map(find)).collect())
}

impl<S: Storage> Player<S> {
    pub(super) fn assort(&mut self, acts: &mut Acts) -> Said {
        let mut jobs = Vec::new();
        for (queue, kind, group) in
            [('a', "k", "y"), ('a', KIND, "y"), ('b', "k", "x"), ('a', KIND, "x")]
        {
            let lane = self.lane(LaneName { queue, priority: 2, shard: 0 })?;
            let is_sought = (kind, group) == (KIND, "x");
            let args = format!(r#"{{"g": "{group}"}}"#);
            let payload = is_sought.then(|| TAGGED.to_owned());
            let job = NewJob::new(lane, Kind::new(kind)?, args, 9, payload)?;
            let key = is_sought.then(|| (key_digest(KIND, KEY), Until::Done));
            jobs.push(KeyedNewJob { job, run_at: None, key });
        }
        self.enqueue_keyed(jobs, 0, acts)
    }

    /// Answers with a line for each condition, such as `ListDue kind decides: ` and both replies.
    pub(super) fn sift(&mut self, state: JobState, acts: &mut Acts) -> Said {
        let rows = heard!(self.ask(ListJobs { filter: ListFilter::newest(state, ALL) }, acts));
        let rows = Vec::from_iter(rows.into_iter().flatten());
        let Some(middle) = Middle::of(&rows) else { return nothing() };
        let mut reads = middle.lists()?;
        match state {
            JobState::Failed => {
                reads.extend(middle.reads_of_failures()?);
                reads.extend(heard!(self.read_of_needs(acts)));
            }
            JobState::Retryable => reads.extend(queries()?),
            JobState::Available => reads.extend([
                optional("name", "b/2".to_owned())
                    .map(|name| Step::ReadSchedules { name, outlines: false }),
                optional("name", RateName::new("s")?).map(|name| Step::ReadRates { name }),
                optional("last", JobId(0)).map(|last| Step::CheckActivity { last }),
            ]),
            JobState::Running => reads.extend(self.reads_of_attempts()?),
            JobState::Cancelled => {
                reads.extend(heard!(self.reads_of_requests(acts)));
                reads.extend(heard!(self.read_of_kept(acts)));
            }
            _ => {}
        }
        let mut replies = HashMap::new();
        let mut said = Vec::new();
        for Pair { condition, without, with } in &reads {
            for step in [without, with] {
                if !replies.contains_key(step) {
                    replies.insert(step, heard!(self.comparable_reply(step, acts)));
                }
            }
            let (wide, narrow) = (&replies[without], &replies[with]);
            let verdict =
                if wide == narrow || narrow.ends_with("([])") { "is idle" } else { "decides" };
            said.push(format!("{} {condition} {verdict}: {narrow} of {wide}", with.name()));
        }
        Ok(Ok(said.join("\n")))
    }

    fn reads_of_attempts(&self) -> Result<Vec<Pair<Step>>, Wrong> {
        let (Some(second), Some(newest)) = (self.open.get(1), self.open.last()) else {
            return Ok(Vec::new());
        };
        let queue = queue_name('a')?;
        let check = |receipts, from| Step::CheckAttempts { queue: queue.clone(), receipts, from };
        let except = optional("except", newest.receipt.batch).map(Vec::from_iter);
        let mut reads = vec![
            optional("from", second.receipt.id()).map(|from| check(Vec::new(), from)),
            optional("receipts", second.receipt.id()).map(|id| check(Vec::from_iter(id), None)),
            optional("name", "step".to_owned())
                .map(|name| Step::ReadJournal { job: newest.receipt.job, name }),
            except.map(|except| Step::FindOverdue { limit: LIMIT, except }),
        ];
        if let Some(worker) = self.worker {
            reads.push(except.map(|except| Step::FindAbandoned { worker, limit: LIMIT, except }));
        }
        Ok(reads)
    }

    fn read_of_needs(&mut self, acts: &mut Acts) -> Result<Option<Pair<Step>>, Trouble> {
        let jobs = Vec::from_iter(self.jobs.iter().copied().map(JobId));
        let first = PageNeeds { jobs: jobs.clone(), on_them: true, after: None, limit: 1 };
        let needs = self.ask(first, acts)?;
        let page =
            |after| Step::PageNeeds { jobs: jobs.clone(), on_them: true, after, limit: LIMIT };
        Ok(needs.first().map(|need| optional("after", (need.owner.id, need.target.id)).map(page)))
    }

    fn read_of_kept(&mut self, acts: &mut Acts) -> Result<Option<Pair<Step>>, Trouble> {
        let all = ListFilter { oldest_first: true, ..ListFilter::newest(JobState::Cancelled, ALL) };
        let content = ContentFilter::default;
        let kept = self
            .ask(SelectKept { filter: all.clone(), content: content(), undecided: false }, acts)?;
        let [first, _, ..] = kept[..] else { return Ok(None) };
        let pair = Pair::new("after", &all, |it| it.after = Some(first));
        Ok(Some(pair.map(|filter| Step::SelectKept {
            filter,
            content: content(),
            undecided: false,
        })))
    }

    fn reads_of_requests(&mut self, acts: &mut Acts) -> Result<Vec<Pair<Step>>, Trouble> {
        let all =
            self.ask(FindRequests { of: Vec::new(), after: RequestId(0), limit: LIMIT }, acts)?;
        let Some(first) = all.first() else { return Ok(Vec::new()) };
        let find = |of: Option<JobId>, after: Option<RequestId>| Step::FindRequests {
            of: Vec::from_iter(of),
            after: after.unwrap_or(RequestId(0)),
            limit: LIMIT,
        };
        Ok(vec![
            optional("of", first.job).map(|of| find(of, None)),
            optional("after", first.id).map(|after| find(None, after)),
        ])
    }

    /// The part of a reply that two storages must share.
    fn comparable_reply(&mut self, step: &Step, acts: &mut Acts) -> Result<String, Trouble> {
        let replies = self.ask(Steps(vec![step.clone()]), acts)?;
        Ok(match (step, &replies[0]) {
            // Only the SQL also returns jobs that are no longer stored.
            (Step::FindJobs { .. }, Reply::JobsFound(jobs)) if !jobs.is_empty() => {
                let rows =
                    self.ask(Vec::from_iter(jobs.iter().map(|job| LoadJob { job: *job })), acts)?;
                shown(&Reply::JobsFound(rows.into_iter().flatten().map(|row| row.job).collect()))
            }
            (_, Reply::SchedulesRead { schedules, .. }) => {
                shown(&Vec::from_iter(schedules.iter().map(|status| &status.schedule.name)))
            }
            // The other fields are estimates.
            (_, Reply::LoadsObserved(loads)) => {
                shown(&Vec::from_iter(loads.iter().map(|load| load.has_droppable)))
            }
            (_, reply) => shown(reply),
        })
    }
}
