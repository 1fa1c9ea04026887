//! A notation for states, such as `1 failed; 2-3 stopped; 2-3 after 1`.
//!
//! A fact either describes jobs or relates them. A later fact about the same job or pair replaces the earlier one.
//! A relation adds the entries to its owner's journal that show it, unless that journal already names the target.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::flow::{Order, OrderKey};
use awa_core::graph::{Abandoned, Bond, Need, Node, Waited, has_given_up};
use awa_core::promise::{Entry, Promise, PromiseKind, PromiseOutcome};
use awa_core::{
    Asked, Instant, JobId, JobKey, JobState, LaneSeq, Request, RequestId, Span, Stored, Success,
    SurveyedJob,
};
use awa_world::Planted;

use super::db::lane;

/// Parses `1,4-6`.
pub fn ids(text: &str) -> Vec<JobId> {
    let mut jobs = Vec::new();
    for range in text.split_terminator(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        jobs.extend((first.parse().unwrap()..=last.parse().unwrap()).map(JobId));
    }
    jobs
}

/// Jobs end and entries are settled at small times.
pub const fn at(time: i64) -> Instant {
    Instant::from_unix_us(1_600_000_000_000_000 + time)
}

/// Counts from the World's clock, which is later than all those times.
pub const fn from_now(time: i64) -> Instant {
    at(100 + time)
}

/// A job or a batch.
#[derive(Clone)]
pub struct Job {
    pub row: SurveyedJob,
    node: Node,
    has_row: bool,
    unique_key: Option<u8>,
    group: String,
    order: Option<String>,
    /// Whether its ordering key's row names it.
    is_head: bool,
    /// Its position in its lane, or among the parked jobs.
    position: LaneSeq,
    /// Whether its failure hook, if any, also fires on cancellation.
    hook: Option<bool>,
    journal: Vec<Promise>,
    /// The job that an entry has spawned or awaits, by the entry's name.
    targets: BTreeMap<String, JobId>,
    needs: Vec<Need>,
    request: Option<Request>,
    past: Past,
}

/// The facts about a completed job that the World cannot plant. `Db` adds them to the World's replies.
#[derive(Clone, Default)]
struct Past {
    /// The job that it is a rerun of.
    source: Option<JobId>,
    first_started_at: Option<Instant>,
    extra_bytes: i64,
    /// Whether it holds a key for a period or forever.
    has_lasting_key: bool,
}

impl Job {
    /// An available job of the queue `mail`.
    fn new(job: JobId) -> Self {
        let position = LaneSeq(job.0);
        let row = SurveyedJob {
            job,
            state: JobState::Available,
            kind: "send".into(),
            queue: "mail".into(),
            lane: lane("mail", 2, 0),
            stored: Stored::InLane(position),
            due_at: None,
            ended_at: None,
        };
        Self {
            row,
            node: Node::new(job, PromiseKind::Job),
            has_row: true,
            unique_key: None,
            group: String::new(),
            order: None,
            is_head: false,
            position,
            hook: None,
            journal: Vec::new(),
            targets: BTreeMap::new(),
            needs: Vec::new(),
            request: None,
            past: Past::default(),
        }
    }

    /// The row of its ordering key, if it is the head.
    pub fn headed_order(&self) -> Option<Order> {
        let key = OrderKey::new(self.group.clone(), self.order.clone()?);
        let running = i64::from(self.row.stored == Stored::Claimed);
        self.is_head.then(|| Order::new(key, self.row.job, running, 0))
    }

    pub fn into_planted(self) -> Planted {
        let account = self.order.map_or_else(|| "null".to_owned(), |key| format!("{key:?}"));
        Planted {
            node: self.node,
            row: self.row,
            has_row: self.has_row,
            position: self.position,
            args: format!(r#"{{"tenant": {:?}, "account": {account}}}"#, self.group),
            key: self.unique_key.map(|byte| JobKey([byte; 32])),
            hook: self.hook,
            journal: self.journal,
            targets: self.targets,
            needs: self.needs,
            request: self.request,
        }
    }

    /// Takes its needs, and stores the entries that show them.
    fn store_needs(&mut self, needs: Vec<Need>) {
        let mut unnamed = needs.clone();
        unnamed.retain(|need| !self.targets.values().any(|job| *job == need.target.id));
        // A child that no entry names has been replaced, and is therefore abandoned.
        unnamed.retain(|need| need.abandoned.is_none());
        let (given_up, others): (Vec<Need>, Vec<Need>) =
            unnamed.into_iter().partition(has_given_up);
        for need in &given_up {
            self.store_spawn(need.target.id.0);
        }
        // A decided race may have dropped any earlier child.
        if !given_up.is_empty() {
            self.store_step(Entry::handled("race").name, None);
        }
        for need in others.iter().filter(|need| need.child.is_some()) {
            self.store_spawn(need.target.id.0);
        }
        // The waits come last, because a later step would have caught their failures.
        for need in others {
            let outcome = match need.wait {
                None => continue,
                Some(Waited::Begun) => None,
                Some(Waited::Failed) => Some(PromiseOutcome::Failed),
                Some(_) => Some(PromiseOutcome::TimedOut),
            };
            self.store_wait("wait", need.target.id.0, outcome);
        }
        self.needs = needs;
    }

    fn enter(&mut self, state: JobState) {
        self.row.state = state;
        self.node.is_stopped = false;
        self.node.is_deliberate = false;
        self.node.earlier_outcome = self.node.outcome;
        (self.row.stored, self.node.outcome) = match state {
            JobState::Available => (Stored::InLane(self.position), None),
            JobState::Running => (Stored::Claimed, None),
            JobState::Completed => (Stored::History, Some(PromiseOutcome::Completed)),
            JobState::Failed => (Stored::History, Some(PromiseOutcome::Failed)),
            JobState::Cancelled => (Stored::History, Some(PromiseOutcome::Cancelled)),
            _ => (Stored::Deferred, None),
        };
        self.node.has_run_hook =
            matches!(state, JobState::Failed | JobState::Cancelled).then_some(false);
        self.row.ended_at = self.node.outcome.map(|_| at(1));
    }

    fn store_step(&mut self, name: String, value: Option<String>) {
        let mut entry = Promise::new(self.row.job, name, PromiseKind::Step, None);
        entry.outcome = Some(PromiseOutcome::Completed);
        entry.value = value;
        self.store(entry);
    }

    /// The first such step is named `spawn`.
    fn store_spawn(&mut self, child: i64) {
        let is_first = !self.targets.contains_key("spawn");
        let name = if is_first { "spawn".to_owned() } else { format!("spawn {child}") };
        self.targets.insert(name.clone(), JobId(child));
        self.store_step(name, Some(format!("job_{child}_{:032}", 1)));
    }

    fn store_failure(&mut self, step: &str) {
        let earlier = self.journal.iter().filter(|it| it.failed_step() == Some(step)).count();
        self.store_step(Entry::failure(step, earlier as u32 + 1).name, None);
    }

    fn store_wait(&mut self, name: &str, target: i64, outcome: Option<PromiseOutcome>) {
        let name = format!("{name} {target}");
        self.targets.insert(name.clone(), JobId(target));
        let mut wait = Promise::new(self.row.job, name, PromiseKind::Wait, None);
        wait.outcome = outcome;
        self.store(wait);
    }

    fn store_marker(&mut self, step: &str, what: &str) {
        let name = format!("{step}\u{1f}{what}\u{1f}read");
        let mut marker = Promise::new(self.row.job, name, PromiseKind::Sleep, None);
        marker.outcome = Some(PromiseOutcome::TimedOut);
        self.store(marker);
    }

    /// The request's id defaults to the job's.
    fn ask(&mut self, asked: Asked, id: &str) {
        let job = self.row.job;
        self.request = Some(Request {
            id: RequestId(id.parse().unwrap_or(job.0)),
            job,
            asked,
            is_automatic: false,
        });
    }

    fn last_entry(&mut self) -> &mut Promise {
        self.journal.last_mut().unwrap()
    }

    fn store(&mut self, mut entry: Promise) {
        entry.settled_at = entry.outcome.map(|_| at(self.journal.len() as i64));
        self.journal.push(entry);
    }

    fn describe(&mut self, word: &str) {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        let number = || value.parse::<i64>().unwrap();
        match name {
            "waiting" => self.enter(JobState::WaitingExternal),
            "stopped" => {
                self.enter(JobState::Cancelled);
                self.node.is_stopped = true;
            }
            "batch" | "strict_batch" => {
                self.has_row = false;
                self.node.kind = PromiseKind::Batch;
                self.node.is_strict = name == "strict_batch";
            }
            "to_cancel" => self.ask(Asked::Cancel { grace: Span::ZERO }, value),
            "to_retry" => self.ask(Asked::Retry, value),
            "deliberate" => self.node.is_deliberate = true,
            "hooked" => self.node.has_run_hook = Some(true),
            "before_v064" => self.node.has_run_hook = None,
            "pruned" => self.has_row = false,
            "untracked" => self.node.outcome = None,
            "restorable" => self.row.stored = Stored::KeptBody,
            "without_args" => self.row.stored = Stored::HistoryWithoutArgs,
            "dead_letter" => self.row.stored = Stored::DeadLetter,
            "parked" => self.row.stored = Stored::Parked,
            "in_place" => self.row.stored = Stored::Claimed,
            "due" => self.row.due_at = Some(from_now(number())),
            "ended" => self.row.ended_at = Some(at(number())),
            "kind" => self.row.kind = value.into(),
            "in" => {
                self.row.queue = value.into();
                self.row.lane = lane(value, 2, 0);
            }
            "priority" => self.row.lane = lane(&self.row.queue, number() as i16, 0),
            "position" => {
                self.position = LaneSeq(number());
                self.row.stored = Stored::InLane(self.position);
            }
            "unique" => self.unique_key = Some(number() as u8),
            "lasting_key" => self.past.has_lasting_key = true,
            "copy_of" => self.past.source = Some(JobId(number())),
            "started" => self.past.first_started_at = Some(at(number())),
            "mebibytes" => self.past.extra_bytes = number() << 20,
            "group" => self.group = value.into(),
            "key" => self.order = Some(value.into()),
            "head" => self.is_head = true,
            "failure_hook" => self.hook = Some(false),
            "cancel_hook" => self.hook = Some(true),
            _ => match JobState::ALL.into_iter().find(|it| it.as_str() == name) {
                Some(state) => self.enter(state),
                None => self.describe_journal(name, value),
            },
        }
    }

    fn describe_journal(&mut self, name: &str, value: &str) {
        let number = || value.parse::<i64>().unwrap();
        match name {
            "step" => self.store_step(value.into(), None),
            "spawn_step" => self.store_spawn(number()),
            "failed_step" => self.store_failure(value),
            "wait_for" => self.store_wait("wait", number(), Some(PromiseOutcome::Failed)),
            "got" => self.store_wait("got", number(), Some(PromiseOutcome::Completed)),
            "timed_out" => self.store_wait("late", number(), Some(PromiseOutcome::TimedOut)),
            "open_wait" => self.store_wait("open", number(), None),
            "caught" => {
                self.store_wait("result", number(), Some(PromiseOutcome::Failed));
                self.store_step(Entry::handled(&format!("result {value}")).name, Some("{}".into()));
            }
            "dropped" => {
                let list = (!value.is_empty()).then(|| format!(r#"{{"open {value}": {value}}}"#));
                self.store_step(Entry::handled("race").name, list);
            }
            "doubt" => self.store_marker(value, "doubt panic"),
            "forgotten" => self.store_marker(value, "forgotten"),
            "try" => self.store_step(format!("{value}\u{1f}1 start"), None),
            // These change the last entry.
            "returning_job" => self.last_entry().value = Some(format!("job_{value}_{:032}", 1)),
            "because" => self.last_entry().value = Some(format!(r#""step \"{value}\": no""#)),
            "at" => self.last_entry().settled_at = Some(at(number())),
            "map" => self.store_step(value.into(), Some("[1, 2]".into())),
            _ => panic!("{name} describes no job"),
        }
    }
}

fn relate(owner: Node, target: Node, words: &[&str]) -> Need {
    let mut need = Need::new(owner, target, false);
    for word in words {
        match *word {
            "after" | "contains" => need.gates = true,
            "spawns" => need.child = Some(Bond::Attached),
            "detaches" => need.child = Some(Bond::Detached),
            "awaits" | "awaited" => need.wait = Some(Waited::Begun),
            "saw_failure" => need.wait = Some(Waited::Failed),
            "continued" => need.wait = Some(Waited::Handled),
            "abandoned" => {
                need.wait = Some(Waited::Handled);
                need.abandoned = Some(Abandoned::Caught);
            }
            _ => panic!("unknown relation {word}"),
        }
    }
    need
}

/// All that a test has stated so far.
#[derive(Clone, Default)]
pub struct Facts {
    jobs: BTreeMap<JobId, Job>,
    /// By owner and target.
    needs: BTreeMap<JobId, BTreeMap<JobId, Need>>,
}

impl Facts {
    /// Returns the subjects of the new facts, as all facts describe them.
    pub fn add(&mut self, facts: &str) -> Vec<Job> {
        let mut changed = BTreeSet::new();
        for fact in facts.split_terminator(';') {
            let mut words = Vec::from_iter(fact.split_whitespace());
            let subjects = ids(words.remove(0));
            let is_relation = words.get(1).is_some_and(|word| word.starts_with(char::is_numeric));
            let targets = if is_relation { ids(words.remove(1)) } else { Vec::new() };
            for id in subjects {
                changed.insert(id);
                for target in &targets {
                    let need = relate(self.jobs[&id].node, self.jobs[target].node, &words);
                    self.needs.entry(id).or_default().insert(*target, need);
                }
                if !is_relation {
                    let mut job = Job::new(id);
                    words.iter().for_each(|word| job.describe(word));
                    self.jobs.insert(id, job);
                }
            }
        }
        changed.into_iter().map(|id| self.with_needs(id)).collect()
    }

    pub fn is_pruned(&self, job: JobId) -> bool {
        !self.jobs[&job].has_row
    }

    pub fn add_past(&self, success: &mut Success) {
        let past = &self.jobs[&success.row.job].past;
        success.source = past.source;
        success.first_started_at = past.first_started_at;
        success.bytes += past.extra_bytes;
    }

    pub fn with_lasting_keys(&self) -> impl Iterator<Item = JobId> {
        self.jobs.values().filter(|job| job.past.has_lasting_key).map(|job| job.row.job)
    }

    fn with_needs(&self, id: JobId) -> Job {
        let mut job = self.jobs[&id].clone();
        if let Some(needs) = self.needs.get(&id) {
            job.store_needs(needs.values().copied().collect());
        }
        job
    }
}
