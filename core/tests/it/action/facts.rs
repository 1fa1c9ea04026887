//! A notation for states, such as `1 failed; 2-3 stopped; 2-3 after 1`.
//!
//! A fact either describes jobs or relates them. A later fact about the same job or pair replaces the earlier one.

use awa_core::graph::{Abandoned, Bond, Need, Node, Waited};
use awa_core::internal::{Stored, SurveyedJob};
use awa_core::promise::{Entry, Promise, PromiseKind, PromiseOutcome};
use awa_core::{Asked, Instant, JobId, JobState, KeyHolder, LaneSeq, Request, RequestId, Span};

use super::fake::{Fake, lane};

/// Parses `1,4-6`.
pub fn ids(text: &str) -> Vec<JobId> {
    let mut jobs = Vec::new();
    for range in text.split_terminator(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        jobs.extend((first.parse().unwrap()..=last.parse().unwrap()).map(JobId));
    }
    jobs
}

pub const fn at(time: i64) -> Instant {
    Instant::from_unix_us(time)
}

/// A job or a batch.
#[derive(Clone)]
pub struct Job {
    pub row: SurveyedJob,
    pub node: Node,
    pub has_row: bool,
    pub unique_key: Option<u8>,
    pub holder: KeyHolder,
    pub group: String,
    pub order: Option<String>,
    /// Whether its ordering key's row names it.
    pub is_head: bool,
    /// Its position in its lane, or among the parked jobs.
    pub position: LaneSeq,
    /// Whether its failure hook, if any, also fires on cancellation.
    pub hook: Option<bool>,
    pub journal: Vec<Promise>,
    pub request: Option<Request>,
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
            holder: KeyHolder::Nobody,
            group: String::new(),
            order: None,
            is_head: false,
            position,
            hook: None,
            journal: Vec::new(),
            request: None,
        }
    }

    pub fn enter(&mut self, state: JobState) {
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

    /// A wait's `job` is its target, as `ReadWaits` returns it.
    fn store_wait(&mut self, name: &str, target: i64, outcome: Option<PromiseOutcome>) {
        let name = format!("{name} {target}");
        let mut wait = Promise::new(JobId(target), name, PromiseKind::Wait, None);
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

    /// The journal as `ReadJournal` returns it.
    pub fn entries(&self) -> Vec<Promise> {
        let mut entries = self.journal.clone();
        entries.iter_mut().for_each(|entry| entry.job = self.row.job);
        entries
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
            "due" => self.row.due_at = Some(at(number())),
            "ended" => self.row.ended_at = Some(at(number())),
            "kind" => self.row.kind = value.into(),
            "in" => {
                self.row.queue = value.into();
                self.row.lane = lane(value, 2, 0);
            }
            "in_removed_queue" => self.row.queue.clear(),
            "priority" => self.row.lane = lane(&self.row.queue, number() as i16, 0),
            "position" => {
                self.position = LaneSeq(number());
                self.row.stored = Stored::InLane(self.position);
            }
            "unique" => self.unique_key = Some(number() as u8),
            "held_by" => self.holder = KeyHolder::Job(JobId(number())),
            "contested" => self.holder = KeyHolder::Undecided,
            "group" => self.group = value.into(),
            "key" => self.order = Some(value.into()),
            "head" => self.is_head = true,
            "failure_hook" => self.hook = Some(false),
            "cancel_hook" => self.hook = Some(true),
            "step" => self.store_step(value.into(), None),
            "spawn_step" => self.store_step("spawn".into(), Some(format!("job_{value}_{:032}", 1))),
            "failed_step" => self.store_step(Entry::failure(value, 1).name, None),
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
            _ => self.enter(JobState::ALL.into_iter().find(|it| it.as_str() == name).expect(name)),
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

impl Fake {
    pub fn new(facts: &str) -> Self {
        let mut db = Self { page_size: 100, ..Self::default() };
        db.add(facts);
        db
    }

    pub fn add(&mut self, facts: &str) {
        for fact in facts.split_terminator(';') {
            let mut words = Vec::from_iter(fact.split_whitespace());
            let subjects = ids(words.remove(0));
            let is_relation = words.get(1).is_some_and(|word| word.starts_with(char::is_numeric));
            let targets = if is_relation { ids(words.remove(1)) } else { Vec::new() };
            for id in subjects {
                for target in &targets {
                    let need = relate(self.jobs[&id].node, self.jobs[target].node, &words);
                    self.needs.insert((id, *target), need);
                }
                if !is_relation {
                    let mut job = Job::new(id);
                    words.iter().for_each(|word| job.describe(word));
                    self.jobs.insert(id, job);
                }
            }
        }
    }
}
