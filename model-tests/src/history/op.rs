//! Operations of a history and their text: [`std::fmt::Display`] here, [`std::str::FromStr`] beside
//! it. A history that failed can be pasted into a scenario file as it was printed.

use std::fmt;

use awa_core::{Asked, LeaseState, Ring, Slot, Span};

pub use super::action::Action;

/// A lane by queue, priority and shard: `a/2` or, in another shard than the first, `b/2/1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LaneName {
    /// `a` or `b`.
    pub queue: char,
    /// 1 to 4.
    pub priority: i16,
    /// From 0.
    pub shard: i16,
}

/// Jobs that are alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Batch {
    /// Number of jobs.
    pub count: u8,
    /// The lane that the jobs enter.
    pub lane: LaneName,
    /// `k` or `l`.
    pub kind: char,
    /// Attempts that each job is given.
    pub attempts: i16,
    /// Whether the jobs have a tag. The player then stores successes of kind `k` on the general path.
    pub tagged: bool,
}

/// A choice of attempts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Whose {
    /// All attempts that the worker knows to be open.
    All,
    /// One of the open attempts, by index modulo their number.
    Any(u16),
    /// One of all attempts that the worker ever had, by index modulo their number: it may have ended long ago (H15).
    Old(u16),
    /// The newest attempt of each of these jobs; a job may be named twice (H14).
    Jobs(Vec<i64>),
}

/// A choice of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Which {
    /// The job with this id.
    Job(i64),
    /// One of the jobs ever enqueued, counted back from the newest, modulo their number.
    Any(u16),
}

/// A choice of failed jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scope {
    /// One job, failed or cancelled.
    One(Which),
    /// The failed jobs of a kind.
    Kind(char),
    /// The failed jobs of a queue.
    Queue(char),
}

/// How attempts end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum How {
    /// Completed.
    Complete,
    /// Failed for good.
    Fail,
    /// Failed, to be tried again after so many seconds, while attempts remain.
    Postpone(u64),
    /// Handed back by their worker.
    HandBack,
    /// Stopped by their worker, because their job was cancelled.
    Stop,
    /// Put off by so many seconds.
    Snooze(u64),
    /// Put off for so many seconds at most, as jobs that their worker can't run.
    Unsupported(u64),
}

/// One operation.
#[allow(missing_docs, reason = "a variant's own text says what its fields are")]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// A producer's transaction with nothing else in it: `enqueue 3 a/2`.
    Enqueue(Batch),
    /// Enqueues by COPY.
    Copy(Batch),
    /// Jobs for later: `schedule 3 a/2 in 50s`.
    Schedule(Batch, u64),
    /// A producer's transaction opens: `begin p1`, or `begin p1 repeatable read`.
    Begin {
        producer: u8,
        repeatable_read: bool,
    },
    /// Jobs in a producer's open transaction: `produce p1 3 a/2`.
    Produce(u8, Batch),
    Commit(u8),
    Abort(u8),
    /// Moves up to so many due jobs to their lanes.
    Promote(u16),
    /// `claim a/2 10`, or with a deadline `claim a/2 10 for 50s`.
    Claim {
        lane: LaneName,
        limit: u16,
        for_s: Option<u64>,
    },
    /// `complete all`, `fail any 3`, `postpone job 7 by 50s`, `hand back all`.
    Finish(Whose, How),
    /// Stores a number as the progress of attempts: `progress 3 of job 7`. They leave it plus one at their end.
    Progress(u32, Whose),
    /// Ends overdue attempts.
    Rescue,
    /// Ends attempts of silent workers: `rescue silent`.
    RescueSilent,
    /// A heartbeat of the worker process with this number, which claims from now on: `beat 1`.
    Beat(i64),
    /// Stores a report of times with this number, and sums all of the last five minutes: `report 1`.
    Report(i64),
    /// Pauses a queue, or all: `pause a`, `pause all for 50s`.
    Pause(Option<char>, Option<u64>),
    /// Has a queue keep dead letters or also completed jobs, or not: `keep dead letters a`, `keep no completed a`.
    Keep {
        queue: char,
        on: bool,
        completed: bool,
    },
    /// Moves the completed jobs that are to be kept out of a slot: `keep slot 0`.
    KeepSlot(Slot),
    /// Ends a pause: `resume a`, `resume all`.
    Resume(Option<char>),
    /// Declares the schedule of a lane: `cron a/2 every 50s`.
    Cron(LaneName, u64),
    /// Enqueues the jobs of a schedule that is due: `fire`.
    Fire,
    /// Runs a deferred job now, or after so many seconds: `run job 3`, `run job 3 in 50s`.
    Reschedule(Which, Option<u64>),
    /// Moves a waiting job, or all that wait in a lane, up to so many: `move job 3 to b/2/1`, `move a/2 9 to b/2`.
    Move(Which, LaneName),
    MoveLane(LaneName, u16, LaneName),
    Cancel(Which),
    /// Requests that a job's attempt is cancelled: `request cancel job 2`.
    RequestCancel(Which),
    /// Ends attempts whose requests are due, as the leader does: `force cancels`.
    ForceCancels,
    /// A caller's request, in a transaction of its own, to cancel a job or retry it: `ask cancel job 2`, `ask retry job 2`.
    Ask(Asked, Which),
    /// Runs the requests of callers, as the leader does: `run requests`.
    RunRequests,
    /// Deletes a completed job from history.
    Delete(Which),
    Retry(Scope),
    Discard(Scope),
    Rotate(Ring),
    /// `prune queue keep 50s`, `prune queue slot 2 keep all`. `None`: for ever.
    Prune {
        ring: Ring,
        slot: Option<Slot>,
        keep_s: Option<u64>,
    },
    Rollup,
    Rebuild,
    Distrust,
    /// The exact counts of a queue.
    Counts(char),
    /// The job of a queue that waits longest: `oldest a`.
    Oldest(char),
    /// Shows the whole job.
    Show(Which),
    /// Lets time pass: `advance 50s`, `advance 1us`.
    Advance(Span),
    /// The worker starts again: it knows nothing of its lanes or attempts.
    Restart,
    /// The backend dies so many acts after the operation has begun; later answers are lost.
    Crash(u32, Box<Op>),
    /// Inserts a narrow failure that no attempt left: `plant a/2 at 7 job 3 slot 1 2`: position,
    /// job, slot and generation.
    Plant {
        lane: LaneName,
        seq: i64,
        job: i64,
        slot: i32,
        generation: i64,
    },
    /// Changes a counter of failures, as if by hand: `miscount a/2 by 7 slot 0 1`: slot and generation.
    Miscount {
        lane: LaneName,
        by: i64,
        slot: i32,
        generation: i64,
    },
    /// Stores the worker's start marker for a job: `start job 3`.
    Start(i64),
    /// Clears that marker: `clear job 3`.
    Clear(i64),
    /// Extends the newest attempt of a job: `extend job 3 by 50s`, `extend job 3 by 0s as waiting_external`.
    Extend(i64, u64, Option<LeaseState>),
    /// Moves failed jobs to the dead letters: `dead-letter job 3`, `dead-letter queue a`.
    DeadLetter(Scope),
    /// Uses keys, promises or limits: `track parents=1`. The Ledger does not judge the rest of the history.
    Action(Action),
}

impl fmt::Display for LaneName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.queue, self.priority)?;
        if self.shard == 0 { Ok(()) } else { write!(f, "/{}", self.shard) }
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.count, self.lane)?;
        if self.kind != 'k' {
            write!(f, " kind {}", self.kind)?;
        }
        if self.attempts != 3 {
            write!(f, " attempts {}", self.attempts)?;
        }
        f.write_str(if self.tagged { " tagged" } else { "" })
    }
}

impl How {
    /// Writes the operation that ends the attempts of `whose` in this way.
    fn write(&self, whose: &Whose, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Complete => write!(f, "complete {whose}"),
            Self::Fail => write!(f, "fail {whose}"),
            Self::Postpone(s) => write!(f, "postpone {whose} by {s}s"),
            Self::HandBack => write!(f, "hand back {whose}"),
            Self::Stop => write!(f, "stop {whose}"),
            Self::Snooze(s) => write!(f, "snooze {whose} by {s}s"),
            Self::Unsupported(s) => write!(f, "unsupported {whose} for {s}s"),
        }
    }
}

impl fmt::Display for Whose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Any(n) => write!(f, "any {n}"),
            Self::Old(n) => write!(f, "old {n}"),
            Self::Jobs(jobs) => {
                f.write_str("job")?;
                jobs.iter().try_for_each(|job| write!(f, " {job}"))
            }
        }
    }
}

impl fmt::Display for Which {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Job(job) => write!(f, "job {job}"),
            Self::Any(n) => write!(f, "any {n}"),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(which) => which.fmt(f),
            Self::Kind(kind) => write!(f, "kind {kind}"),
            Self::Queue(queue) => write!(f, "queue {queue}"),
        }
    }
}

/// The words for things that a queue is to keep, or not.
const fn kept(on: bool, completed: bool) -> &'static str {
    match (on, completed) {
        (true, true) => "completed",
        (true, false) => "dead letters",
        (false, true) => "no completed",
        (false, false) => "no dead letters",
    }
}

fn claim_for(f: &mut fmt::Formatter<'_>, lane: LaneName, limit: u16, seconds: u64) -> fmt::Result {
    write!(f, "claim {lane} {limit} for {seconds}s")
}

/// The queue of a pause; `None`: all.
struct Paused(Option<char>);

impl fmt::Display for Paused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(queue) => write!(f, "{queue}"),
            None => f.write_str("all"),
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enqueue(batch) => write!(f, "enqueue {batch}"),
            Self::Copy(batch) => write!(f, "copy {batch}"),
            Self::Schedule(batch, s) => write!(f, "schedule {batch} in {s}s"),
            Self::Begin { producer, repeatable_read: false } => write!(f, "begin p{producer}"),
            Self::Begin { producer, .. } => write!(f, "begin p{producer} repeatable read"),
            Self::Produce(producer, batch) => write!(f, "produce p{producer} {batch}"),
            Self::Commit(producer) => write!(f, "commit p{producer}"),
            Self::Abort(producer) => write!(f, "abort p{producer}"),
            Self::Promote(limit) => write!(f, "promote {limit}"),
            Self::Claim { lane, limit, for_s: None } => write!(f, "claim {lane} {limit}"),
            Self::Claim { lane, limit, for_s: Some(s) } => claim_for(f, *lane, *limit, *s),
            Self::Finish(whose, how) => how.write(whose, f),
            Self::Progress(n, whose) => write!(f, "progress {n} of {whose}"),
            Self::Rescue => f.write_str("rescue"),
            Self::RescueSilent => f.write_str("rescue silent"),
            Self::Start(job) => write!(f, "start job {job}"),
            Self::Clear(job) => write!(f, "clear job {job}"),
            Self::Extend(job, s, None) => write!(f, "extend job {job} by {s}s"),
            Self::Extend(job, s, Some(state)) => write!(f, "extend job {job} by {s}s as {state}"),
            Self::Beat(worker) => write!(f, "beat {worker}"),
            Self::Report(report) => write!(f, "report {report}"),
            Self::Pause(queue, None) => write!(f, "pause {}", Paused(*queue)),
            Self::Pause(queue, Some(s)) => write!(f, "pause {} for {s}s", Paused(*queue)),
            Self::Resume(queue) => write!(f, "resume {}", Paused(*queue)),
            Self::Keep { queue, on, completed } => {
                write!(f, "keep {} {queue}", kept(*on, *completed))
            }
            Self::KeepSlot(slot) => write!(f, "keep {slot}"),
            Self::Cron(lane, s) => write!(f, "cron {lane} every {s}s"),
            Self::Fire => f.write_str("fire"),
            Self::Reschedule(which, None) => write!(f, "run {which}"),
            Self::Reschedule(which, Some(s)) => write!(f, "run {which} in {s}s"),
            Self::Move(which, to) => write!(f, "move {which} to {to}"),
            Self::MoveLane(from, limit, to) => write!(f, "move {from} {limit} to {to}"),
            Self::Cancel(which) => write!(f, "cancel {which}"),
            Self::RequestCancel(which) => write!(f, "request cancel {which}"),
            Self::ForceCancels => f.write_str("force cancels"),
            Self::Ask(Asked::Cancel { .. }, which) => write!(f, "ask cancel {which}"),
            Self::Ask(Asked::Retry, which) => write!(f, "ask retry {which}"),
            Self::RunRequests => f.write_str("run requests"),
            Self::Delete(which) => write!(f, "delete {which}"),
            Self::Retry(scope) => write!(f, "retry {scope}"),
            Self::DeadLetter(scope) => write!(f, "dead-letter {scope}"),
            Self::Discard(scope) => write!(f, "discard {scope}"),
            Self::Rotate(ring) => write!(f, "rotate {ring}"),
            Self::Prune { ring, slot, keep_s } => {
                let slot = slot.map_or(String::new(), |slot| format!(" {slot}"));
                let keep = keep_s.map_or("all".to_owned(), |s| format!("{s}s"));
                write!(f, "prune {ring}{slot} keep {keep}")
            }
            Self::Action(action) => action.fmt(f),
            Self::Rollup => f.write_str("rollup"),
            Self::Rebuild => f.write_str("rebuild"),
            Self::Distrust => f.write_str("distrust"),
            Self::Counts(queue) => write!(f, "counts {queue}"),
            Self::Oldest(queue) => write!(f, "oldest {queue}"),
            Self::Show(which) => write!(f, "show {which}"),
            Self::Advance(s) => write!(f, "advance {s}"),
            Self::Restart => f.write_str("restart"),
            Self::Crash(acts, op) => write!(f, "crash after {acts}: {op}"),
            Self::Plant { lane, seq, job, slot, generation } => {
                write!(f, "plant {lane} at {seq} job {job} slot {slot} {generation}")
            }
            Self::Miscount { lane, by, slot, generation } => {
                write!(f, "miscount {lane} by {by} slot {slot} {generation}")
            }
        }
    }
}
