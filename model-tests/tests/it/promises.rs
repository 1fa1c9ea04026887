//! Explores every interleaving of the races between promises, watches and wake-ups. Each race also runs with a mutant,
//! which must break the named guarantee.

pub(crate) mod model;
mod needs;
mod rounds;

use awa_core::ops::{Close, Prune, Record, Rotate};
use awa_core::promise::{Entry, Handle, PromiseKind, PromiseOutcome, Settlement, Tracking, Watch};
use awa_core::rules::Floor;
use awa_core::{AttemptId, Ending, Exit, JobId, JobState, Ring, Span, Step, TerminalFilter, ask};
use awa_model_tests::world::Mutation;
use model::{Act, Race, Stage, ensure, job};

const HOUR: Span = Span::from_secs(3_600);
const EIGHT_DAYS: Span = Span::from_secs(8 * 86_400);

fn close(attempt: AttemptId, ending: Ending) -> Close {
    Close::general(vec![Exit { receipt: attempt.receipt, ending }])
}

fn succeed(AttemptId { receipt, .. }: AttemptId) -> Act {
    let settlement = Settlement::of_attempt(receipt, None);
    Act::Close(Close::compact(vec![receipt]).with_promises(vec![(receipt, settlement)], vec![]))
}

fn fail(attempt: AttemptId) -> Act {
    Act::Close(close(attempt, Ending::Failed { error: "no".to_owned() }))
}

fn suspend(attempt @ AttemptId { receipt, .. }: AttemptId) -> Act {
    let watch = Watch::new(receipt.job, Some(receipt.run_lease), receipt.job, "paid");
    let snooze = close(attempt, Ending::Snooze { why: None, times: 1, delay: HOUR });
    Act::Close(snooze.with_promises(vec![], vec![(receipt, watch)]))
}

fn signal(token: Handle, value: &str) -> Act {
    Act::Step(Step::SendSignal { token, value: value.to_owned() })
}

fn wait(attempt: AttemptId, timeout: Span) -> Record {
    let mut entry = Entry::new("paid", PromiseKind::Signal);
    entry.timeout = Some(timeout);
    Record::new(attempt, entry)
}

fn step(attempt: AttemptId) -> Record {
    let mut entry = Entry::new("charge", PromiseKind::Step);
    entry.value = Some("1".to_owned());
    Record::new(attempt, entry)
}

fn track(change: impl FnOnce(&mut Tracking)) -> ask::TrackJobs {
    let mut tracking = Tracking::default();
    tracking.jobs.push(job());
    change(&mut tracking);
    ask::TrackJobs { tracking: Box::new(tracking) }
}

fn tracking(change: impl FnOnce(&mut Tracking)) -> Act {
    Act::Step(Step::TrackJobs { tracking: track(change).tracking })
}

impl Stage {
    fn track(&mut self, change: impl FnOnce(&mut Tracking)) -> Handle {
        self.run(track(change)).unwrap().handle
    }

    /// A running job that has begun to wait an hour for a signal.
    fn waiting(&mut self) -> (AttemptId, Handle) {
        self.track(|_| {});
        let attempt = self.claim();
        (attempt, self.run(wait(attempt, HOUR)).unwrap().promise.handle.unwrap())
    }

    /// A batch of running members, and its follow-up.
    fn batch(&mut self, members: usize) -> (Handle, JobId, Vec<AttemptId>) {
        let all = track(|t| {
            (t.jobs, t.opens_batch, t.follow_up) = (vec![job(); members], true, Some(job()))
        });
        let batch = self.run(all).unwrap();
        self.serve();
        (batch.handle, batch.follow_up.unwrap().id(), (0..members).map(|_| self.claim()).collect())
    }

    fn retry(&mut self, job: JobId) -> Act {
        let filter = TerminalFilter::Jobs(vec![job]);
        let rows = self.run(ask::MatchTerminal { filter, after: None, limit: 1 });
        Act::Step(Step::RetryTerminal { rows, args: None, keyed: false })
    }

    fn outcome(&mut self, job: JobId, name: &str) -> Option<Option<PromiseOutcome>> {
        let (_, found) = self.run(ask::ReadJournal { job, name: Some(name.to_owned()) });
        found.first().map(|promise| promise.outcome)
    }
}

/// H81: a signal may commit before, during or after the suspension.
fn signal_against_suspension(mut stage: Stage) -> Race {
    let (attempt, token) = stage.waiting();
    let actors = [suspend(attempt), signal(token, "1"), Act::Serve, Act::Serve];
    stage.race(actors, move |end| {
        ensure(end.state(token.id()) == JobState::Available, "NoLostWakeUp")
    })
}

/// H81: two senders and the timeout write one promise.
fn signals_against_timeout(mut stage: Stage) -> Race {
    let (attempt, token) = stage.waiting();
    stage.pass(HOUR);
    let actors = [signal(token, "1"), signal(token, "2"), Act::Record(wait(attempt, HOUR))];
    stage.race(actors, |end| {
        let timed_out = end.said("outcome: Some(TimedOut)");
        ensure(end.said("outcome: Accepted") + timed_out == 1, "OneWinner")
    })
}

/// H79: the last two members finish together, beside two sessions that serve wake-ups.
fn last_members_finish_together(mut stage: Stage) -> Race {
    let (_, follow_up, members) = stage.batch(2);
    let is_early = move |stage: &mut Stage, members: &[AttemptId]| {
        let is_running = |member: &AttemptId| stage.state(member.receipt.job) == JobState::Running;
        members.iter().any(is_running) && stage.state(follow_up) == JobState::Available
    };
    let actors = [succeed(members[0]), fail(members[1]), Act::Serve, Act::Serve];
    let race = stage.race(actors, move |end| {
        ensure(end.state(follow_up) == JobState::Available, "NoLostWakeUp")
    });
    race.always(move |_, after| ensure(!is_early(after, &members), "NothingRunsEarly"))
}

/// A dependant's watch moves to a parent that is finishing.
fn watch_moves_to_a_finishing_parent(mut stage: Stage) -> Race {
    let parents = vec![stage.track(|_| {}), stage.track(|_| {})];
    let [first, second] = [stage.claim(), stage.claim()];
    let child = stage.track(|t| t.parents = parents).id();
    stage.run(succeed(first));
    let actors = [succeed(second), Act::Serve, Act::Serve];
    stage.race(actors, move |end| ensure(end.state(child) == JobState::Available, "NoLostWakeUp"))
}

/// Duplicate wake-ups find a stale watch: the job has run again since, and is backing off.
fn duplicate_wake_ups_meet_a_retry(mut stage: Stage) -> Race {
    let (attempt, token) = stage.waiting();
    stage.run(suspend(attempt));
    stage.run(ask::PromoteJob { job: token.id() });
    let retry = close(stage.claim(), Ending::Retry { error: "no".to_owned(), delay: HOUR });
    let actors = [Act::Close(retry), signal(token, "1"), Act::Serve, Act::Serve];
    stage.race(actors, move |end| {
        ensure(end.state(token.id()) == JobState::Retryable, "NothingRunsEarly")
    })
}

/// A wake-up meets another session at the suspended job's row or at its watch.
fn wake_up_against(mut stage: Stage, other: fn(JobId) -> Step) -> Race {
    let (attempt, token) = stage.waiting();
    stage.run(suspend(attempt));
    stage.run(signal(token, "1"));
    stage.pass(HOUR);
    let actors = [Act::Step(other(token.id())), Act::Serve, Act::Serve];
    stage.race(actors, move |end| {
        ensure(
            matches!(end.state(token.id()), JobState::Available | JobState::Cancelled),
            "NoLostWakeUp",
        )
    })
}

fn wake_up_against_move(stage: Stage) -> Race {
    wake_up_against(stage, |job| Step::ChangeDeferred { job, run_at: None, to: None })
}

/// The next attempt reads its steps once, so none may commit after the rescue.
fn step_against_rescue(mut stage: Stage) -> Race {
    let job = stage.track(|_| {}).id();
    let attempt = stage.claim();
    let rescue = close(attempt, Ending::Retry { error: "dead".to_owned(), delay: Span::ZERO });
    stage.race([Act::Record(step(attempt)), Act::Close(rescue)], |_| Ok(())).always(
        move |before, after| {
            let is_late = before.state(job) != JobState::Running
                && before.outcome(job, "charge") != after.outcome(job, "charge");
            ensure(!is_late, "StepsNeedOpenAttempts")
        },
    )
}

/// A manually retried member adds to a batch that is about to finish.
fn members_against_the_end_of_the_batch(mut stage: Stage) -> Race {
    let (batch, follow_up, members) = stage.batch(1);
    stage.run(fail(members[0]));
    stage.race([tracking(|t| t.joins = Some(batch)), Act::Serve], move |end| {
        let was_added = end.said("JobsTracked(Ok") == 1;
        ensure(was_added != (end.state(follow_up) == JobState::Available), "NothingRunsEarly")
    })
}

fn sweep_against_a_new_dependant(mut stage: Stage) -> Race {
    let parent = stage.track(|_| {});
    let attempt = stage.claim();
    stage.run(succeed(attempt));
    stage.pass(EIGHT_DAYS);
    stage.race([tracking(|t| t.parents = vec![parent]), Act::Sweep], move |end| {
        let was_added = end.said("JobsTracked(Ok") == 1;
        ensure(was_added == end.outcome(parent.id(), "").is_some(), "NeededPromisesStay")
    })
}

fn sweep_against_a_retry(mut stage: Stage) -> Race {
    let job = stage.track(|_| {}).id();
    let attempt = stage.claim();
    stage.run(step(attempt)).unwrap();
    stage.run(fail(attempt));
    stage.pass(EIGHT_DAYS);
    let retry = stage.retry(job);
    stage.race([retry, Act::Sweep], move |end| {
        ensure(end.outcome(job, "charge").is_some(), "NeededPromisesStay")
    })
}

/// Only the sweep settles the failure of an untracked job.
fn sweep_against_the_retry_of_an_untracked_job(mut stage: Stage) -> Race {
    stage.run(ask::EnqueueReady { jobs: vec![job().job] });
    let attempt = stage.claim();
    stage.run(Record::new(attempt, Entry::new("", PromiseKind::Job))).unwrap();
    stage.run(fail(attempt));
    stage.pass(EIGHT_DAYS);
    let retry = stage.retry(attempt.receipt.job);
    stage.race([retry, Act::Sweep], |end| end.world.check_invariants())
}

/// Carrying a failure fires the trigger. It must not settle the job again, or the promise would never expire.
fn trigger_against_prune(mut stage: Stage) -> Race {
    let job = stage.track(|_| {}).id();
    let attempt = stage.claim();
    stage.run(fail(attempt));
    let failed_at = stage.world.now;
    stage.run(Rotate::ring(Ring::Queue));
    stage.pass(HOUR);
    stage.race([Act::Prune(Prune::oldest(Ring::Queue, Floor::DEFAULT)), Act::Serve], move |end| {
        ensure(end.said("Pruned") == 1 && end.state(job) == JobState::Failed, "FailureIsCarried")?;
        let (_, due) = end.run(ask::LockDuePromises { limit: 1 });
        ensure(due[0].settled_at == Some(failed_at), "WriteOnce")
    })
}

/// A job fails, is retried at once, and fails again before any wake-up is served.
fn hook_against_a_quick_retry(mut stage: Stage) -> Race {
    let parent = stage.track(|t| t.jobs[0].hook = Some((job().job, false))).id();
    let attempt = stage.claim();
    stage.run(fail(attempt));
    let retry = stage.retry(parent);
    stage.run(retry);
    let again = fail(stage.claim());
    stage.race([again, Act::Serve, Act::Serve], |end| {
        let states = end.world.states().into_values();
        ensure(states.eq([JobState::Failed, JobState::Available]), "HookRunsOnce")
    })
}

/// A member is retried while its strict batch is being failed.
fn retry_against_the_end_of_a_strict_batch(mut stage: Stage) -> Race {
    let batch = stage.track(|t| (t.opens_batch, t.is_strict) = (true, true)).id();
    stage.serve();
    let member = stage.claim();
    stage.run(fail(member));
    let retry = stage.retry(member.receipt.job);
    stage.race([retry, Act::Serve], move |end| {
        ensure(end.outcome(batch, "") == Some(None), "RetriesReopenBatches")
    })
}

fn sender_against_the_taking_of_its_address(mut stage: Stage) -> Race {
    let job = stage.track(|_| {}).id();
    let (address, mut entry) = ("order/1".to_owned(), Entry::new("paid", PromiseKind::Signal));
    entry.address = Some(address.clone());
    let take = Act::Record(Record::new(stage.claim(), entry));
    let send = Act::Step(Step::SignalAddress { address, value: "1".to_owned() });
    stage.race([take, send], move |end| {
        // A handler repeats a write that was refused.
        let is_waiting = end.outcome(job, "paid") == Some(None);
        ensure(end.said("Accepted") == 1 && !is_waiting, "NoLostSignal")
    })
}

type Case = (fn(Stage) -> Race, Mutation, &'static str);

/// Each race with a mutant, and the guarantee that the mutant breaks.
pub(crate) const CASES: &[Case] = &[
    (signal_against_suspension, Mutation::WatchWithoutWakeUp, "NoLostWakeUp"),
    (signals_against_timeout, Mutation::SignalUnlocked, "OneWinner"),
    (last_members_finish_together, Mutation::WatchWithoutWakeUp, "NoLostWakeUp"),
    (watch_moves_to_a_finishing_parent, Mutation::WatchWithoutWakeUp, "NoLostWakeUp"),
    (duplicate_wake_ups_meet_a_retry, Mutation::ResumesAnyLease, "NothingRunsEarly"),
    (wake_up_against_move, Mutation::MissedResumeForgotten, "NoLostWakeUp"),
    (
        |stage| wake_up_against(stage, |job| Step::CancelDeferred { job }),
        Mutation::MissedResumeForgotten,
        "NoLostWakeUp",
    ),
    (
        |stage| wake_up_against(stage, |_| Step::PromoteDue { limit: 1 }),
        Mutation::MissedResumeForgotten,
        "NoLostWakeUp",
    ),
    (
        |stage| wake_up_against(stage, |job| Step::LockWatches { on: vec![job], limit: 1 }),
        Mutation::SkippedWatchForgotten,
        "NoLostWakeUp",
    ),
    (step_against_rescue, Mutation::StepUnfenced, "StepsNeedOpenAttempts"),
    (members_against_the_end_of_the_batch, Mutation::BatchNotLocked, "NothingRunsEarly"),
    (sweep_against_a_new_dependant, Mutation::ParentNotPinned, "NeededPromisesStay"),
    (sweep_against_a_retry, Mutation::SweepIgnoresRetries, "NeededPromisesStay"),
    (
        sweep_against_the_retry_of_an_untracked_job,
        Mutation::RetrySkipsPendingRegistration,
        "LiveJobIsPending",
    ),
    (trigger_against_prune, Mutation::CarriedFailureSettles, "WriteOnce"),
    (hook_against_a_quick_retry, Mutation::HookKept, "HookRunsOnce"),
    (
        retry_against_the_end_of_a_strict_batch,
        Mutation::RetrySkipsOpenBatch,
        "RetriesReopenBatches",
    ),
    (sender_against_the_taking_of_its_address, Mutation::AddressUnlocked, "NoLostSignal"),
    (needs::prune_against_a_new_dependant, Mutation::NeedsIgnored, "NeededFailureSurvives"),
    (needs::prune_against_a_restore, Mutation::DroppedBodyKept, "PrunedFailureIsGone"),
    (needs::prune_against_a_restore, Mutation::NeedsNeverEnd, "ExpiredFailuresAreDropped"),
];

#[test]
#[ignore = "large"]
fn every_interleaving_keeps_the_guarantees() {
    for (number, (race, ..)) in CASES.iter().enumerate() {
        if let Some(broken) = race(Stage::new(Mutation::None)).explore() {
            panic!("case {number}: {broken}");
        }
    }
}

#[test]
fn every_mutant_breaks_its_guarantee() {
    for (number, (race, mutation, guarantee)) in CASES.iter().enumerate() {
        let broken = race(Stage::new(*mutation)).explore().map(|found| found.broken.name);
        assert_eq!(broken, Some(*guarantee), "case {number}: {mutation:?}");
    }
}
