//! Plays the actions on limits.

use std::collections::BTreeSet;
use std::time::Duration;

use awa_core::ask::{
    CountGroups, FindLanes, ListHalts, ListInLanes, PauseKey, ReadDeferredKeys, ReadPauses,
    ResumeKey, SearchJobs, SetLimits,
};
use awa_core::flow::{Fairness, HaltedKey, Limit, Limits, Rate};
use awa_core::ops::{
    ClaimLimited, DeclareLimits, LanePoll, LimitedOutcome, MoveOrdered, ReplaceLimits,
};
use awa_core::{
    ContentFilter, JobFilter, JobId, JobState, LaneSeq, ListFilter, QueueName, Step, UserError,
    Window,
};

use super::{DELAY, DELAY_S, shown};
use crate::history::action::Verb;
use crate::history::attempt::Also;
use crate::history::op::{How, LaneName, Whose};
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, queue_name};
use crate::history::{Acts, Storage};

const GROUP_NAMES: [&str; 3] = ["x", "7", ""];
/// The group of the jobs with the longer of the long names.
const DIGEST: &str = "sha256:96cbf977549895b3277e0ab79c97a946e15d971c737e0e6b175090601c0d94b1";

impl<S: Storage> Player<S> {
    pub(super) fn perform_on_limits(&mut self, verb: Verb, acts: &mut Acts) -> Said {
        let step = match verb {
            Verb::Limit {
                queue,
                running,
                rate,
                grouped,
                each,
                each_rate,
                ordered,
                fair,
                nested,
                halts,
            } => {
                let each = grouped.then(|| (limit_of(each, each_rate), fair));
                let limits = limits_of(limit_of(running, rate), each, ordered, nested);
                let limits =
                    limits.map(|it| if ordered && halts { it.halt_on_failure() } else { it });
                return self.set_limits(queue_name(queue)?, limits, acts);
            }
            Verb::DeclareLimits { queue, running, keyed } => {
                let mut limits = Limits::new().running(running);
                if keyed {
                    limits = limits.total(limit_of(running, 4)).each_group(limit_of(1, 3));
                    limits = limits.group_by_arg("g").fair_by(Fairness::Running);
                    limits = limits.order_by_arg("o").allow_unordered().halt_on_failure();
                }
                return self.answer(DeclareLimits::new(queue_name(queue)?, limits)?, acts);
            }
            Verb::Unlimit { queue } => return self.set_limits(queue_name(queue)?, None, acts),
            Verb::LimitGroup { queue, group, running, rate } => {
                let limit = limit_of(running, rate);
                Step::SetGroupLimit { queue: queue_name(queue)?, group: named(group), limit }
            }
            Verb::PauseGroup { queue, group, ends } => {
                let span = ends.then_some(DELAY);
                Step::PauseGroup { queue: queue_name(queue)?, group: named(group), span }
            }
            Verb::ResumeGroup { queue, group } => {
                Step::ResumeGroup { queue: queue_name(queue)?, group: named(group) }
            }
            Verb::PauseKey { queue, grouped, key } => {
                let queue = queue_name(queue)?;
                let group = grouped.then(|| named(0));
                let paused = heard!(
                    self.ask(PauseKey { queue: queue.clone(), group, key: key.to_string() }, acts)
                );
                let halted = heard!(self.halted_keys(&queue, acts)?);
                return Ok(Ok(format!("{paused:?} {halted}")));
            }
            Verb::ResumeKey { queue, grouped, key } => {
                let group = grouped.then(|| named(0));
                Step::ResumeKey { queue: queue_name(queue)?, group, key: key.to_string() }
            }
            Verb::Throttle {} => return self.throttle(acts),
            Verb::ThrottleQueues { all } => return self.throttle_queues(all, acts),
            Verb::ListGroup { queue, group } => return self.list_group(queue, group, acts),
            Verb::Work { queue, rows, checks_all } => {
                return self.work(queue, rows, checks_all, acts);
            }
            Verb::PollLimited { queue } => return self.poll_limited(queue, acts),
            Verb::MoveOrdered { queue } => return self.move_ordered(queue, acts),
            other => return Err(Wrong(format!("{other:?} is not an action on limits"))),
        };
        self.send(vec![step], acts)
    }

    /// They are sorted, because their times differ between the World and PostgreSQL.
    fn halted_keys(&mut self, queue: &QueueName, acts: &mut Acts) -> Said {
        let keys = heard!(self.ask(ListHalts { queue: queue.clone(), limit: 100 }, acts));
        let keys = BTreeSet::from_iter(keys.into_iter().map(|it| (it.group, it.key, it.halt)));
        Ok(Ok(shown(&keys)))
    }

    /// If halted keys or paused groups reject the limits, it resumes them, as an operator would.
    fn set_limits(&mut self, queue: QueueName, limits: Option<Limits>, acts: &mut Acts) -> Said {
        let step = || SetLimits { queue: queue.clone(), limits: limits.clone() };
        let mut set = heard!(self.ask(step(), acts));
        if matches!(set, Err(UserError::HasHaltedKeys { .. })) {
            let keys = heard!(self.ask(ListHalts { queue: queue.clone(), limit: 100 }, acts));
            let resume =
                |it: HaltedKey| ResumeKey { queue: queue.clone(), group: it.group, key: it.key };
            heard!(self.ask(Vec::from_iter(keys.into_iter().map(resume)), acts));
            set = heard!(self.ask(step(), acts));
        }
        if !matches!(set, Err(UserError::HasPausedGroups { .. })) {
            return Ok(Ok(shown(&set)));
        }
        let groups = heard!(self.ask(CountGroups { queue: queue.clone(), limit: 100 }, acts));
        let paused = groups.into_iter().filter(|group| group.paused_until.is_some());
        let resumed = Vec::from_iter(paused.map(|group| group.name));
        let replaced = heard!(self.ask(ReplaceLimits { queue, limits, resumed }, acts));
        Ok(Ok(shown(&(set, replaced))))
    }

    fn throttle(&mut self, acts: &mut Acts) -> Said {
        self.finish(&Whose::All, How::Snooze(0), &Also::Pause(DELAY), acts)
    }

    fn throttle_queues(&mut self, all: bool, acts: &mut Acts) -> Said {
        let whose = if all { Whose::All } else { Whose::Old(self.vary(1_000) as u16) };
        let also = Also::PauseQueues([queue_name('a')?, queue_name('b')?], DELAY);
        let closed = heard!(self.finish(&whose, How::Snooze(0), &also, acts)?);
        let pauses = heard!(self.ask(ReadPauses, acts));
        let now = self.storage.now();
        let left = pauses.iter().map(|pause| (&pause.queue, pause.until.map(|at| at.since(now))));
        Ok(Ok(format!("{closed}; paused: {:?}", Vec::from_iter(left))))
    }

    fn list_group(&mut self, queue: char, group: usize, acts: &mut Acts) -> Said {
        let content = ContentFilter::default().in_group(GROUP_NAMES.get(group).unwrap_or(&DIGEST));
        let jobs = JobFilter::of_queue(queue_name(queue)?);
        let searches = JobState::ALL.map(|state| SearchJobs {
            filter: ListFilter { jobs: jobs.clone(), ..ListFilter::newest(state, 4) },
            also: Vec::new(),
            content: content.clone(),
        });
        let pages = heard!(self.ask(Vec::from(searches), acts));
        let found =
            pages.into_iter().flatten().map(|job| job.map(|job| (job.row.job, job.row.state)));
        Ok(Ok(shown(&Vec::from_iter(found))))
    }

    fn work(&mut self, queue: char, rows: u16, checks_all: bool, acts: &mut Acts) -> Said {
        let window = self.memory.windows.remove(&queue).unwrap_or_default();
        let claim = ClaimLimited::new(queue_name(queue)?, window, rows.into(), Some(DELAY))?;
        let claim = self.worker.into_iter().fold(claim, ClaimLimited::by);
        let claim = if checks_all { claim.checking_all() } else { claim };
        let claim =
            self.varied(claim, rows).hinted(self.memory.hints.remove(&queue).unwrap_or_default());
        match heard!(self.ask(claim, acts)) {
            LimitedOutcome::Claimed(claim) => {
                let said = shown(&(
                    &claim.jobs,
                    claim.requests,
                    claim.has_chores,
                    claim.due_in,
                    claim.is_at_rest,
                    claim.is_slack,
                    claim.is_far_below_limit,
                    claim.window.frontier,
                    claim.allows_prefetching,
                    (claim.hint, claim.uncharged.len()),
                    Vec::from_iter(claim.groups.iter().map(|(_, group)| group)),
                ));
                self.memory.windows.insert(queue, claim.window);
                self.memory.hints.insert(queue, claim.hint);
                self.hold(&claim.jobs, claim.attempted_at);
                Ok(Ok(said))
            }
            LimitedOutcome::Unlimited => {
                let mut said = Vec::new();
                for priority in [1, 2] {
                    let lane = LaneName { queue, priority, shard: 0 };
                    said.push(heard!(self.claim(lane, rows, Some(DELAY_S), acts)?));
                }
                Ok(Ok(said.join("\n")))
            }
            other => Err(Wrong(format!("an uncontended limited claim ended with {other:?}"))),
        }
    }

    /// Refunds some attempts, leaves some receipts to the check of all, and sometimes prefetches all jobs but one.
    fn varied(&self, claim: ClaimLimited, rows: u16) -> ClaimLimited {
        let reports_all = self.ever.len() % 7 == 6;
        let reported = self.ever.iter().filter(|job| reports_all || job.receipt.job.0 % 5 != 0);
        let unused = self.ever.iter().filter(|job| !reports_all && job.receipt.job.0 % 2 == 0);
        claim
            .releasing(reported.map(|job| job.receipt.id()).collect())
            .refunding(unused.map(|job| (job.receipt.id(), self.identity(job).claimed_at)))
            .with_places(if self.ever.len() % 4 == 3 { 1 } else { rows })
    }

    fn poll_limited(&mut self, queue: char, acts: &mut Acts) -> Said {
        let window = self.memory.windows.get(&queue).cloned().unwrap_or_default();
        let lanes = heard!(self.ask(FindLanes { queue: queue_name(queue)? }, acts));
        let lanes = lanes.iter().map(|lane| (lane.lane, window.clone())).collect();
        let polled = heard!(self.ask(LanePoll::of_limited_queues(lanes), acts));
        Ok(Ok(shown(&polled.map(|polled| (polled.holding, polled.paused)))))
    }

    fn move_ordered(&mut self, queue: char, acts: &mut Acts) -> Said {
        let (from, to) = (queue_name(queue)?, queue_name(if queue == 'a' { 'b' } else { 'a' })?);
        let mut lanes = Vec::new();
        let mut surveyed = String::new();
        for queue in [&from, &to] {
            surveyed += &heard!(self.survey_keys(queue, acts)?);
            heard!(self.ask(ClaimLimited::sorting(queue.clone(), Window::default()), acts));
            lanes.push(heard!(self.ask(FindLanes { queue: queue.clone() }, acts)));
        }
        let pairs = lanes[0].iter().filter_map(|old| {
            Some((old.lane, lanes[1].iter().find(|new| new.priority == old.priority)?.lane))
        });
        let moved = heard!(self.answer(MoveOrdered::new((from, to), pairs.collect(), None), acts)?);
        Ok(Ok(format!("{moved}\n{surveyed}")))
    }

    /// Reads the keys of unsorted jobs, as the plan of a move does.
    fn survey_keys(&mut self, queue: &QueueName, acts: &mut Acts) -> Said {
        let keys = Limits::new().group_by_arg("g").order_by_arg("o");
        let list =
            |after, limit| ListInLanes { queue: queue.clone(), keys: keys.clone(), after, limit };
        let first = heard!(self.ask(list(LaneSeq(0), 2), acts));
        let after = first.first().and_then(|job| job.position).map_or(LaneSeq(0), |at| at.lane_seq);
        let jobs = self.jobs.iter().copied().map(JobId).collect();
        let rest = heard!(self.ask((list(after, 99), ReadDeferredKeys { jobs, keys }), acts));
        Ok(Ok(format!("{first:?} {rest:?}")))
    }
}

fn named(group: usize) -> String {
    GROUP_NAMES[group].to_owned()
}

fn limit_of(running: u32, rate: u32) -> Limit {
    let rate = (rate > 0).then(|| Rate::new(rate, Duration::from_secs(70)).burst(rate + 1));
    Limit::new((running > 0).then_some(running), rate)
}

/// `each_group` has the groups' limit, and whether they are fair by running jobs.
fn limits_of(
    total: Limit,
    each_group: Option<(Limit, bool)>,
    is_ordered: bool,
    is_nested: bool,
) -> Option<Limits> {
    let mut limits = Limits::new().total(total);
    if let Some((each, is_fair)) = each_group {
        let fairness = if is_fair { Fairness::Running } else { Fairness::Turn };
        limits = limits.group_by_arg("g").each_group(each).fair_by(fairness);
    }
    if is_ordered {
        limits = limits.order_by_path(if is_nested { &["g", "o"] } else { &["o"] });
        if is_nested {
            limits = limits.allow_unordered();
        }
    }
    (limits != Limits::new()).then_some(limits)
}
