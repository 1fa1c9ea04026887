//! Plays the actions on unique keys, promises and limits. Their answers are the complete replies, which two
//! storages with the same clock must share.

mod attempts;
mod conditions;
mod corrections;
mod doubt;
mod limits;
mod mailboxes;
mod polls;
mod rates;
mod rerun;
mod retries;
mod rounds;
mod select;
mod settings;
mod survey;

use std::collections::BTreeMap;
use std::fmt::Debug;

use awa_core::ask::{ReadHandles, TrackJobs};
use awa_core::attempt::{Effects, Outcome};
use awa_core::graph::Bond;
use awa_core::ops::{
    Ended, EnqueueKeyed, EnqueueOutcome, Finished, Record, Stop, SweepPromises, Transaction,
};
use awa_core::promise::{Entry, Handle, PromiseKind, TrackedJob, Tracking, Watch};
use awa_core::spare::allows_spare;
use awa_core::{
    Attempt, AttemptId, ClaimedJob, JobId, JobKey, JobsDigest, KeyedNewJob, Kind, NewJob,
    Operation, Reply, Span, Step, UniqueEnqueue, Until, Window,
};

use super::action::{Action, KEYS, Verb};
use super::attempt::Also;
use super::op::{How, LaneName, Whose};
use super::operate::heard;
use super::play::{Player, Said, Wrong, queue_name};
use super::{Acts, Storage};

const WAIT_MS: u32 = 100;
/// The length of delays, waits and pauses.
const DELAY_S: u64 = 150;
const DELAY: Span = Span::from_secs(DELAY_S);
/// The JSON values of the argument that names a group. Some jobs get a long name instead.
const GROUPS: [&str; 3] = [r#""x""#, "7", "null"];
const TAGGED: &str = r#"{"tags": ["t"]}"#;
const NESTED: &str = r#"{"o": 1}"#;

/// What the clients of a history remember between actions.
#[derive(Clone, Debug, Default)]
pub(super) struct Memory {
    /// Tracked jobs and batches.
    handles: Vec<Handle>,
    batches: Vec<Handle>,
    signals: Vec<Handle>,
    windows: BTreeMap<char, Window>,
    hints: BTreeMap<char, awa_core::flow::ReadHint>,
    /// The digest of the rings at the last poll, and the slots and retention that it stood for.
    rings: Option<(i64, String)>,
    draws: u64,
}

/// Any steps, as one transaction.
#[derive(Clone)]
struct Steps(Vec<Step>);

impl Operation for Steps {
    type Outcome = Vec<Reply>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<Reply>> {
        let replies = tx.flush(self.0, true).await?;
        if let Some(Reply::Refused(refusal)) = replies.last() {
            return Err(Stop::Refused(*refusal).into());
        }
        Ok(replies)
    }
}

/// Formats a reply without its transaction ids, which differ between storages.
fn shown(reply: &dyn Debug) -> String {
    let text = format!("{reply:?}");
    let parts = text.split("Xid(").map(|part| part.trim_start_matches(char::is_numeric));
    parts.collect::<Vec<_>>().join("Xid(")
}

fn recent<T: Clone>(items: &[T], back: u16) -> Option<T> {
    items.iter().rev().cycle().nth(back.into()).cloned()
}

fn key_of(mode: Until) -> JobKey {
    JobKey([KEYS.iter().take_while(|other| **other != mode).count() as u8; 32])
}

fn post(address: u8, value: u32) -> Step {
    Step::SignalAddress { address: format!("order/{address}"), value: value.to_string() }
}

fn nothing() -> Said {
    Ok(Ok("nothing to act on".to_owned()))
}

impl<S: Storage> Player<S> {
    #[allow(clippy::too_many_lines, reason = "one arm a verb")]
    pub(super) fn perform(&mut self, Action(verb): Action, acts: &mut Acts) -> Said {
        self.is_beyond_ledger = true;
        let step = match verb {
            Verb::Unique { queue, key, jobs, later, mixed, token } => {
                let jobs = self.keyed_jobs(queue, key, jobs, later, mixed)?;
                return self.enqueue_keyed(jobs, token, acts);
            }
            Verb::DeleteSuccesses {} => return self.delete_successes(acts),
            Verb::Fill { queue, jobs } => return self.fill(queue, jobs, acts),
            Verb::FillExpiring { queue, jobs } => return self.fill_expiring(queue, jobs, acts),
            Verb::Turn { key, attempt } => return self.take_turn(key, attempt, acts),
            Verb::Overlap { key, commits } => return self.overlap(key, commits),
            Verb::FreeKeys { all: true } => Step::FreeKeys { keys: KEYS.map(key_of).into() },
            Verb::FreeKeys { all: false } => Step::FreeKeys { keys: vec![key_of(Until::Forever)] },
            Verb::ForgetKeys { limit } => Step::ForgetKeys { after: None, limit },
            Verb::Track { queue, parents, keyed, key } => {
                return self.track_job(queue, parents, keyed.then_some(key), acts);
            }
            Verb::Batch { queue, members, follow_up, strict } => {
                let batch = self.new_batch(queue, members, follow_up, strict)?;
                return self.track(batch, acts);
            }
            Verb::Spawn { attempt, members, detached, keyed } => {
                return self.spawn(attempt, members, detached, keyed, acts);
            }
            Verb::Repair { handle, downstream } => return self.repair(handle, downstream, acts),
            Verb::Listen { attempt, address } => return self.listen(attempt, address, acts),
            Verb::Post { address, value } => post(address, value),
            Verb::Mailbox { attempt, address, signal } => {
                return self.open_mailbox(attempt, address, signal, acts);
            }
            Verb::Send { address, id, token } => {
                return self.send_message(address, id, token, acts);
            }
            Verb::Receive { attempt, name, after, hasty } => {
                return self.receive(attempt, name, after, hasty, acts);
            }
            Verb::CloseMailbox { attempt, after } => {
                return self.close_mailbox(attempt, after, acts);
            }
            Verb::Recount { attempt, used, checkpoint } => {
                return self.recount(attempt, used, checkpoint, acts);
            }
            Verb::Steps { name, lost } => return self.write_steps(name, lost, acts),
            Verb::Succeed {} => return self.succeed(acts),
            Verb::Join { batch } => return self.join_batch(batch, acts),
            Verb::CancelBatch { batch } => return self.cancel_batch(batch, acts),
            Verb::Record { attempt, kind, on, suspends, lost } => {
                return self.record((attempt, lost), kind, on, suspends, acts);
            }
            Verb::Nap { attempt } => return self.nap(attempt, acts),
            Verb::Signal { token, value } => return self.signal(token, value, acts),
            Verb::Rewind { attempt, from, fresh } => {
                return self.rewind(attempt, from, fresh, acts);
            }
            Verb::Wake {} => return self.wake(acts),
            Verb::Sweep {} => return self.answer(SweepPromises::default(), acts),
            Verb::Race { attempt, drops } => return self.decide_race(attempt, drops, acts),
            Verb::RaceAgain { attempt, kind } => return self.race_again(attempt, kind, acts),
            Verb::Handle { attempt } => return self.handle(attempt, acts),
            Verb::Doubt { attempt, how } => return self.doubt(attempt, how, acts),
            Verb::FailTries {} => return self.fail_tries(acts),
            Verb::Judge {} => return self.judge_waits(acts),
            Verb::Correct { attempt, item } => return self.correct(attempt, item, acts),
            Verb::FromItem { attempt, args } => return self.retry_item(attempt, args, acts),
            Verb::Catch { attempt } => return self.catch(attempt, acts),
            Verb::Forgive { attempt, of, all } => return self.forgive(attempt, of, all, acts),
            Verb::Limit { .. }
            | Verb::DeclareLimits { .. }
            | Verb::Unlimit { .. }
            | Verb::LimitGroup { .. }
            | Verb::PauseGroup { .. }
            | Verb::ResumeGroup { .. }
            | Verb::PauseKey { .. }
            | Verb::ResumeKey { .. }
            | Verb::Throttle {}
            | Verb::ThrottleQueues { .. }
            | Verb::ListGroup { .. }
            | Verb::Work { .. }
            | Verb::PollLimited { .. }
            | Verb::MoveOrdered { .. } => return self.perform_on_limits(verb, acts),
            Verb::DeclareRate { .. }
            | Verb::SetRate { .. }
            | Verb::RemoveRate { .. }
            | Verb::TakeRate { .. } => return self.perform_on_rates(verb, acts),
            Verb::Carry { waiting, keep_s } => return self.carry(waiting, keep_s, acts),
            Verb::PruneAsV059 { dead_letters } => {
                return self.prune_as_older_leader(dead_letters, acts);
            }
            Verb::Lease { attempt, waits } => return self.lease(attempt, waits, acts),
            Verb::Mark { attempt, clears } => return self.mark(attempt, clears, acts),
            Verb::ForgetProgress { lost } => return self.forget_progress(lost, acts),
            Verb::CancelLater { attempt } => return self.cancel_later(attempt, acts),
            Verb::FireSkipping {}
            | Verb::FireOptions { .. }
            | Verb::Undeclare { .. }
            | Verb::CopySchedule { .. }
            | Verb::Unschedule { .. }
            | Verb::AddShard {}
            | Verb::Maintain { .. } => return self.perform_on_settings(verb, acts),
            Verb::Inspect {} => return self.inspect(acts),
            Verb::Margin { by } => return self.add_margin(by),
            Verb::Realign {} => Step::RealignSequences,
            Verb::Confirm { late, lost } => return self.confirm(late, lost, acts),
            Verb::Poll {} => return self.poll(acts),
            Verb::Assort {} => return self.assort(acts),
            Verb::WaitAll {} => return self.wait_all(acts),
            Verb::Sift { state } => return self.sift(state, acts),
            Verb::Find {} => return self.find(acts),
            Verb::Rerun { jobs, token } => return self.rerun(jobs, token, acts),
            Verb::Replace {} => return self.replace(acts),
            Verb::Survey {} => return self.survey(acts),
            Verb::Remains { drops_hooks } => return self.scrub_remains(drops_hooks, acts),
            Verb::Roots { selection, first, closes } => {
                return self.change_roots(selection, first, closes, acts);
            }
        };
        self.send(vec![step], acts)
    }

    fn add_margin(&mut self, margin: i64) -> Said {
        self.storage.add_sequence_margin(margin);
        Ok(Ok("added".to_owned()))
    }

    fn answer(
        &mut self,
        operation: impl Operation<Outcome: Debug> + Clone,
        acts: &mut Acts,
    ) -> Said {
        Ok(self.ask(operation, acts).map(|outcome| shown(&outcome)))
    }

    fn send(&mut self, steps: Vec<Step>, acts: &mut Acts) -> Said {
        let replies = heard!(self.ask(Steps(steps), acts));
        Ok(Ok(replies.iter().map(|reply| shown(reply)).collect::<Vec<_>>().join("\n")))
    }

    /// A number that varies the details of new jobs, and depends only on the history so far.
    fn vary(&mut self, below: usize) -> usize {
        let draws = &mut self.memory.draws;
        *draws = draws.wrapping_add(1 + self.ever.len() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (*draws >> 33) as usize % below
    }

    fn new_job(&mut self, queue: char) -> Result<NewJob, Wrong> {
        let lane = self.lane(LaneName { queue, priority: 2, shard: 0 })?;
        let urgent = self.lane(LaneName { queue, priority: 1, shard: 0 })?;
        let long = format!("\"{}\"", "é".repeat(100 + self.vary(2)));
        let group =
            [GROUPS[0], GROUPS[0], GROUPS[0], GROUPS[1], GROUPS[2], &long, NESTED][self.vary(7)];
        let order = ["1", "1", "1", "1", "null", &long][self.vary(6)];
        let args = format!(r#"{{"g": {group}, "o": {order}}}"#);
        let lane = if self.vary(5) == 0 { urgent } else { lane };
        Ok(NewJob::new(lane, Kind::new("k")?, args, 2 + self.vary(2) as i64, None)?)
    }

    fn keyed_jobs(
        &mut self,
        queue: char,
        key: Until,
        count: usize,
        later: bool,
        mixed: bool,
    ) -> Result<Vec<KeyedNewJob>, Wrong> {
        let (mut jobs, due) = (Vec::new(), self.storage.now().after(DELAY));
        for place in 0..count {
            let other = KEYS[self.vary(KEYS.len())];
            let own = Some((key_of(key), if mixed { other } else { key }));
            let keys = [own, Some((key_of(other), other)), None];
            let key = if place == 0 { own } else { keys[self.vary(3)] };
            let run_at = (later && place % 2 == 0).then_some(due);
            jobs.push(KeyedNewJob { job: self.new_job(queue)?, run_at, key });
        }
        Ok(jobs)
    }

    fn fill(&mut self, queue: char, count: usize, acts: &mut Acts) -> Said {
        let job = |_| self.new_job(queue).map(|job| KeyedNewJob { job, run_at: None, key: None });
        let jobs = (0..count).map(job).collect::<Result<_, _>>()?;
        self.enqueue_keyed(jobs, 0, acts)
    }

    /// No sum of the histories' advances is close to an expiry.
    fn fill_expiring(&mut self, queue: char, count: usize, acts: &mut Acts) -> Said {
        let mut jobs = Vec::new();
        for place in 0..count {
            let mut job = self.new_job(queue)?;
            let expiry = [Some(45), Some(45), Some(45), Some(90_005), None][place % 5];
            job.payload = expiry.map(|s| format!(r#"{{"expires_in_us": {s}000000}}"#));
            jobs.push(KeyedNewJob { job, run_at: None, key: None });
        }
        self.enqueue_keyed(jobs, 0, acts)
    }

    fn enqueue_keyed(&mut self, jobs: Vec<KeyedNewJob>, token: u8, acts: &mut Acts) -> Said {
        let digest = JobsDigest([jobs.len() as u8; 32]);
        let mut enqueue = EnqueueKeyed::new(jobs, WAIT_MS)?;
        if self.vary(2) == 0 {
            enqueue = enqueue.alone();
        }
        if token > 0 {
            enqueue = enqueue.once(JobKey([100 + token; 32]), digest)?;
        }
        let outcome = heard!(self.ask(enqueue, acts));
        let jobs = outcome.iter().flat_map(|enqueued| &enqueued.jobs);
        let new = jobs.filter(|job| matches!(job, EnqueueOutcome::New(_)));
        self.jobs.extend(new.map(|job| job.id().0));
        Ok(Ok(shown(&outcome)))
    }

    fn take_turn(&mut self, mode: Until, attempt: u16, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let (key, of, wait_ms) = (key_of(mode), job.receipt, WAIT_MS);
        let turn = Step::TakeTurn { key, of, replaced: mode == Until::Replaced, wait_ms };
        self.send(vec![Step::AwaitProducers { key, job: of.job, wait_ms }, turn], acts)
    }

    fn overlap(&mut self, mode: Until, commits: bool) -> Said {
        const PRODUCER: u8 = 8;
        const RIVAL: u8 = 9;
        const THIRD: u8 = 10;
        let (key, wait_ms) = (key_of(mode), 10);
        let jobs = self.keyed_jobs('a', mode, 1, false, false)?;
        let enqueue = Step::EnqueueUnique { jobs, token: None, wait_ms, shares: true };
        self.storage.begin(PRODUCER, false);
        let enqueued = self.storage.say(PRODUCER, vec![enqueue.clone()]);
        let Ok([Reply::UniqueEnqueued(UniqueEnqueue::Done { jobs, .. })]) = enqueued.as_deref()
        else {
            return Err(Wrong(format!("an uncontended enqueue returned {enqueued:?}")));
        };
        let mut rivals = vec![Step::ForgetKeys { after: None, limit: 100 }, enqueue];
        rivals.extend(jobs.iter().map(|&(job, _)| Step::AwaitProducers { key, job, wait_ms }));
        let replaced = mode == Until::Replaced;
        let turn = |job: &ClaimedJob| Step::TakeTurn { key, of: job.receipt, replaced, wait_ms };
        rivals.extend(self.ever.last().map(turn));
        let mut said = vec![shown(&enqueued)];
        for step in rivals {
            self.storage.begin(RIVAL, false);
            said.push(shown(&self.storage.say(RIVAL, vec![step])));
            self.storage.end(RIVAL, false);
        }
        if allows_spare(mode, WAIT_MS) {
            // The second of these overlaps the first, which has taken or shares the key's twin.
            said.push(self.enqueue_spares(RIVAL, mode)?);
            said.push(self.enqueue_spares(THIRD, mode)?);
            self.storage.end(THIRD, true);
        }
        self.storage.end(PRODUCER, commits);
        if allows_spare(mode, WAIT_MS) {
            said.extend(self.try_starts(THIRD, key));
            self.storage.end(RIVAL, true);
            said.extend(self.try_starts(THIRD, key));
        }
        self.jobs
            .extend(jobs.iter().filter(|(_, is_new)| commits && *is_new).map(|(job, _)| job.0));
        Ok(Ok(said.join("\n")))
    }

    /// Asks whether each of the latest attempts could start with the key.
    fn try_starts(&mut self, worker: u8, key: JobKey) -> Vec<String> {
        let mut said = Vec::new();
        for of in Vec::from_iter(self.ever.iter().rev().take(6).map(|job| job.receipt)) {
            let steps = vec![
                Step::AwaitProducers { key, job: of.job, wait_ms: 10 },
                Step::TakeTurn { key, of, replaced: false, wait_ms: 10 },
            ];
            self.storage.begin(worker, false);
            said.push(shown(&self.storage.say(worker, steps)));
            self.storage.end(worker, false);
        }
        said
    }

    /// Begins a transaction, and makes a call with the key of `mode`, a call with that and another key, and a call with the other key.
    fn enqueue_spares(&mut self, producer: u8, mode: Until) -> Result<String, Wrong> {
        let keys = [key_of(mode), JobKey([50 + self.vary(2) as u8; 32])];
        let job = self.new_job('a')?;
        let keyed = |&key| KeyedNewJob { job: job.clone(), run_at: None, key: Some((key, mode)) };
        let mut calls = [&keys[..1], &keys[..], &keys[1..]].map(|keys| Step::EnqueueUnique {
            jobs: keys.iter().map(keyed).collect(),
            token: None,
            wait_ms: WAIT_MS,
            shares: true,
        });
        calls.rotate_left(self.vary(3));
        self.storage.begin(producer, false);
        let replies = self.storage.say(producer, calls.into());
        let replies = replies.map_err(|trouble| Wrong(format!("a refresh failed: {trouble:?}")))?;
        for reply in &replies {
            if let Reply::UniqueEnqueued(UniqueEnqueue::Done { jobs, .. }) = reply {
                self.jobs.extend(jobs.iter().filter(|(_, is_new)| *is_new).map(|(job, _)| job.0));
            }
        }
        Ok(shown(&replies))
    }

    fn tracked_job(&mut self, queue: char, may_be_later: bool) -> Result<TrackedJob, Wrong> {
        let run_at = (may_be_later && self.vary(6) == 0).then(|| self.storage.now().after(DELAY));
        let mut hook = (self.new_job(queue)?, self.vary(2) == 0);
        hook.0.payload = hook.1.then(|| TAGGED.to_owned());
        Ok(TrackedJob::new(self.new_job(queue)?, run_at, (self.vary(2) == 0).then_some(hook)))
    }

    fn track_job(
        &mut self,
        queue: char,
        parents: usize,
        key: Option<Until>,
        acts: &mut Acts,
    ) -> Said {
        let mut tracking = Tracking::default();
        tracking.jobs.push(self.tracked_job(queue, parents == 0)?);
        tracking.parents.extend(self.memory.handles.iter().rev().take(parents));
        tracking.key = key.map(|mode| (key_of(mode), mode, WAIT_MS));
        self.track(tracking, acts)
    }

    fn new_batch(
        &mut self,
        queue: char,
        members: u32,
        follow_up: bool,
        strict: bool,
    ) -> Result<Tracking, Wrong> {
        let mut tracking = Tracking::default();
        for _ in 0..members {
            tracking.jobs.push(self.tracked_job(queue, true)?);
        }
        (tracking.opens_batch, tracking.is_strict) = (true, strict);
        tracking.follow_up = follow_up.then(|| self.tracked_job(queue, false)).transpose()?;
        Ok(tracking)
    }

    /// Registers the job of an attempt, and writes one of its promises.
    fn write(
        &mut self,
        job: &ClaimedJob,
        record: impl FnOnce(AttemptId) -> Record,
        acts: &mut Acts,
    ) -> Said {
        let attempt = self.identity(job);
        let registered =
            heard!(self.ask(Record::new(attempt, Entry::new("", PromiseKind::Job)), acts));
        let recorded = heard!(self.ask(record(attempt), acts));
        let promise = recorded.as_ref().ok().map(|recorded| &recorded.promise);
        self.memory.signals.extend(promise.and_then(|promise| promise.handle));
        Ok(Ok(format!("{registered:?}\n{recorded:?}")))
    }

    fn write_steps(&mut self, name: u32, is_lost: bool, acts: &mut Acts) -> Said {
        let mut entry = Entry::new(&format!("step {name}"), PromiseKind::Step);
        entry.value = Some(format!("[{name},1.50]"));
        let mut steps = Vec::new();
        for job in Vec::from_iter(self.ever.iter().rev().take(3).cloned()) {
            let attempt = self.identity(&job);
            let _registered =
                heard!(self.ask(Record::new(attempt, Entry::new("", PromiseKind::Job)), acts));
            steps.push((attempt, entry.clone()));
        }
        if let Some((attempt, _)) = steps.last_mut().filter(|_| is_lost) {
            attempt.claimed_at = attempt.claimed_at.after(DELAY);
        }
        self.send(vec![Step::WriteSteps { steps }], acts)
    }

    /// A handle is random, so the child is adopted by hand instead of being stored as a step's value.
    fn spawn(
        &mut self,
        attempt: u16,
        members: u32,
        detached: bool,
        keyed: bool,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let bond = if detached { Bond::Detached } else { Bond::Attached };
        let mut entry = Entry::new("spawn", PromiseKind::Step);
        entry.value = Some("0".to_owned());
        let written = heard!(self.write(&job, |attempt| Record::new(attempt, entry), acts)?);
        let tracked = heard!(if members > 0 {
            let batch = self.new_batch('a', members, false, true)?;
            self.track(batch, acts)?
        } else {
            self.track_job('a', 0, keyed.then_some(Until::Done), acts)?
        });
        let (parent, child) = (job.receipt.job, recent(&self.memory.handles, 0).map(Handle::id));
        let adopt = child.filter(|child| *child != parent).map(|child| Step::AdoptChild {
            parent,
            step: "spawn".to_owned(),
            child,
            bond,
        });
        let adopted = match adopt {
            Some(adopt) => heard!(self.send(vec![adopt], acts)?),
            None => String::new(),
        };
        Ok(Ok(format!("{written}\n{tracked}\n{adopted}")))
    }

    fn signal(&mut self, token: u16, value: u32, acts: &mut Acts) -> Said {
        let Some(token) = recent(&self.memory.signals, token) else { return nothing() };
        self.send(vec![Step::SendSignal { token, value: value.to_string() }], acts)
    }

    fn listen(&mut self, attempt: u16, address: u8, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut entry = Entry::new("signal", PromiseKind::Signal);
        entry.address = Some(format!("order/{address}"));
        self.write(&job, |attempt| Record::new(attempt, entry), acts)
    }

    fn handle(&mut self, attempt: u16, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        self.answer(Record::new(self.identity(&job), Entry::handled("wait")), acts)
    }

    fn decide_race(&mut self, attempt: u16, drops: bool, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut marker = Entry::handled("race");
        marker.value = Some(match self.memory.handles.last() {
            Some(loser) if drops => format!(r#"{{"wait": {}}}"#, loser.id().0),
            _ => "{}".to_owned(),
        });
        self.write(&job, |attempt| Record::new(attempt, marker), acts)
    }

    fn race_again(&mut self, attempt: u16, kind: PromiseKind, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut entry = Entry::new(kind.as_str(), kind);
        entry.timeout = Some(DELAY);
        entry.awaits = recent(&self.memory.handles, 0).filter(|_| kind == PromiseKind::Wait);
        self.write(&job, |attempt| Record::new(attempt, entry).restarting(), acts)
    }

    fn nap(&mut self, attempt: u16, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut entry = Entry::new("nap", PromiseKind::Sleep);
        entry.timeout = Some(Span::from_secs(DELAY_S / 3));
        self.write(&job, |attempt| Record::new(attempt, entry), acts)
    }

    fn catch(&mut self, attempt: u16, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut entry = Entry::failure(PromiseKind::Step.as_str(), 1);
        entry.value = Some(r#""no stock""#.to_owned());
        self.write(&job, |attempt| Record::new(attempt, entry), acts)
    }

    fn recount(&mut self, attempt: u16, used: i16, marks_recount: bool, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let end = if marks_recount && used == 0 {
            Finished::snoozed(&job, DELAY)
        } else {
            Finished::failed(&job, b"busy", Some(DELAY))
        };
        let effects =
            Effects { attempts: Some(Attempt(used)), marks_recount, ..Effects::default() };
        let claimed_at = self.identity(&job).claimed_at;
        let effects = Some(Box::new(effects));
        let finish = Outcome { end, claimed_at, effects, is_followed: false }.into_finish();
        self.open.retain(|open| open.receipt != job.receipt);
        finish.next().map_or_else(nothing, |close| self.answer(close, acts))
    }

    fn succeed(&mut self, acts: &mut Acts) -> Said {
        let payload = Some(r#"{"tracked": true}"#.to_owned());
        let job = NewJob { payload, ..self.new_job('a')? };
        let said = heard!(self.enqueue_keyed(
            vec![KeyedNewJob { job, run_at: None, key: None }],
            0,
            acts
        )?);
        let Some(job) = self.jobs.iter().next_back().map(|job| JobId(*job)) else {
            return nothing();
        };
        heard!(self.send(vec![Step::RegisterJob { job }], acts)?);
        Ok(Ok(said))
    }

    fn join_batch(&mut self, batch: u16, acts: &mut Acts) -> Said {
        let Some(batch) = recent(&self.memory.batches, batch) else { return nothing() };
        let mut tracking = Tracking::default();
        tracking.jobs.push(self.tracked_job('a', true)?);
        tracking.joins = Some(batch);
        self.track(tracking, acts)
    }

    fn track(&mut self, tracking: Tracking, acts: &mut Acts) -> Said {
        let members = tracking.opens_batch.then_some(tracking.jobs.len() as i64);
        let outcome = heard!(self.ask(TrackJobs { tracking: Box::new(tracking) }, acts));
        if let Ok(tracked) = &outcome {
            if let Some(members) = members {
                // The members' ids follow the batch's.
                self.jobs.extend((1..=members).map(|n| tracked.handle.id().0 + n));
                self.memory.batches.push(tracked.handle);
            }
            for handle in [tracked.handle].into_iter().chain(tracked.follow_up) {
                self.jobs.extend((handle.kind() == PromiseKind::Job).then_some(handle.id().0));
                self.memory.handles.push(handle);
            }
        }
        Ok(Ok(shown(&outcome)))
    }

    fn cancel_batch(&mut self, batch: u16, acts: &mut Acts) -> Said {
        let Some(batch) = recent(&self.memory.batches, batch) else { return nothing() };
        let (_, found) = heard!(self.ask(ReadHandles { handles: vec![batch] }, acts));
        if found.is_empty() {
            return Ok(Ok("the batch has expired".to_owned()));
        }
        let cancel = Step::CancelBatch { batch, grace: Span::from_secs(50) };
        self.send(vec![Step::CountMembers { batch }, cancel], acts)
    }

    fn record(
        &mut self,
        (attempt, is_lost): (u16, bool),
        kind: PromiseKind,
        on: u16,
        suspends: bool,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let (mut attempt, own) = (self.identity(&job), job.receipt.job);
        if is_lost {
            attempt.claimed_at = attempt.claimed_at.after(DELAY);
        }
        let mut entry = Entry::new(kind.as_str(), kind);
        entry.value = (kind == PromiseKind::Step).then(|| on.to_string());
        entry.timeout = (kind != PromiseKind::Step).then_some(DELAY);
        entry.awaits = recent(&self.memory.handles, on).filter(|_| kind == PromiseKind::Wait);
        let (on_job, on_name) = entry.awaits.map_or((own, kind.as_str()), |on| (on.id(), ""));
        let register = Record::new(attempt, Entry::new("", PromiseKind::Job));
        let registered = heard!(self.ask(register, acts));
        let recorded = heard!(self.ask(Record::new(attempt, entry), acts));
        let mut said = format!("{registered:?}\n{recorded:?}");
        if let Ok(recorded) = recorded {
            self.memory.signals.extend(recorded.promise.handle);
            if suspends && recorded.promise.outcome.is_none() {
                let mut watch = Watch::new(own, Some(job.receipt.run_lease), on_job, on_name);
                // Most jobs also wait for their own signal and for the newest tracked job.
                let newest = self.memory.handles.last().map(|job| (job.id(), String::new()));
                let others = newest.into_iter().chain([(own, "signal".to_owned())]);
                watch.others.extend(others.filter(|_| on < 2));
                let (whose, how) = (Whose::Jobs(vec![own.0]), How::Snooze(DELAY_S));
                let closed = heard!(self.finish(&whose, how, &Also::Watch(watch), acts)?);
                said = format!("{said}\n{closed}");
            }
        }
        Ok(Ok(said))
    }

    fn inspect(&mut self, acts: &mut Acts) -> Said {
        let mut handles = [&self.memory.handles[..], &self.memory.signals].concat();
        handles.sort();
        handles.dedup();
        let (keys, limit) = (KEYS.map(key_of).into(), 3);
        let mut steps = vec![
            Step::FindHolders { keys },
            Step::PollHandles { handles: handles.clone() },
            Step::ReadHandles { handles },
            Step::ReadLimits,
            Step::CountRestores,
        ];
        for queue in [queue_name('a')?, queue_name('b')?] {
            steps.push(Step::CountGroups { queue: queue.clone(), limit });
            steps.push(Step::ReadCounts { queue });
        }
        if let Some(batch) = recent(&self.memory.batches, 0) {
            // The first page, and the page after the first member.
            let pages = [0, batch.id().0 + 1].map(JobId);
            steps.extend(pages.map(|after| Step::ReadMembers { batch, after, limit }));
            steps.push(Step::ReadRelatives { job: batch.id(), limit });
            steps.push(Step::PageNeeds {
                jobs: vec![batch.id()],
                on_them: true,
                after: None,
                limit,
            });
        }
        let newest: Vec<_> = self.jobs.iter().rev().take(8).map(|job| JobId(*job)).collect();
        // The whole list, and a range that may end before the page is full.
        for (before, rows) in [(JobId(i64::MAX), 100), (*newest.first().unwrap_or(&JobId(1)), 4)] {
            let states = awa_core::overview::WorkflowState::ALL;
            steps.extend(states.map(|state| Step::FindWorkflows { state, before, rows, limit }));
        }
        let after = newest.get(2).copied().zip(newest.get(1).copied());
        for on_them in [true, false] {
            steps.push(Step::PageNeeds { jobs: newest.clone(), on_them, after, limit });
        }
        steps.push(Step::ReadFailures { jobs: newest.clone() });
        steps.push(Step::DescribeJobs { jobs: newest });
        for job in self.jobs.iter().rev().take(3).map(|job| JobId(*job)) {
            steps.extend([
                Step::LoadJob { job },
                Step::ReadParked { job },
                Step::ReadAwaited { job },
                Step::ReadWaits { job },
                Step::ReadRelatives { job, limit },
                Step::ReadParents { job, limit },
                Step::ReadDependants { job, limit },
                Step::PageNeeds { jobs: vec![job], on_them: true, after: None, limit },
                Step::PageNeeds { jobs: vec![job], on_them: false, after: None, limit },
            ]);
        }
        self.send(steps, acts)
    }
}
