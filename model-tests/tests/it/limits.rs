//! Explores every interleaving of the races around limited claims. Each race also runs with a mutant, which must break the
//! named guarantee. The guarantees are judged from the jobs' states alone, never from the engine's own counts.

use std::collections::BTreeSet;

use awa_core::flow::{Limit, Limits};
use awa_core::ops::{Cancel, Claim, ClaimLimited, Close, FailUnclaimable, LimitedOutcome, Promote};
use awa_core::{
    Ending, Exit, JobId, JobState, Kind, LaneId, NewJob, QueueName, Receipt, Span, Step,
    TerminalFilter, Window, WorkerId, ask,
};
use awa_model_tests::explore::Broken;
use awa_model_tests::world::Mutation;

use crate::promises::model::{Act, Race, Stage, ensure};

const WORKER: WorkerId = WorkerId(1);
const HOUR: Span = Span::from_secs(3_600);

fn queue() -> QueueName {
    QueueName::new("q").unwrap()
}

/// All jobs have the same group and the same ordering key.
fn job(lane: i64) -> NewJob {
    NewJob::new(LaneId(lane), Kind::new("k").unwrap(), r#"{"key": "a"}"#.to_owned(), 3, None)
        .unwrap()
}

fn one_at_a_time() -> Limits {
    Limits::new().group_by_arg("key").each_group(Limit::running(1))
}

fn ordered() -> Limits {
    Limits::new().order_by_arg("key")
}

fn claim(rows: i64) -> ClaimLimited {
    ClaimLimited::new(queue(), Window::default(), rows, None).unwrap().by(WORKER)
}

fn set(limits: Option<Limits>) -> Act {
    Act::Step(Step::SetLimits { queue: queue(), limits })
}

fn retry(receipt: Receipt) -> Close {
    Close::general(vec![Exit {
        receipt,
        ending: Ending::Retry { error: "no".to_owned(), delay: Span::ZERO },
    }])
}

impl Stage {
    /// Sets limits, enqueues so many jobs, and claims up to `rows` of them. The others are parked.
    fn limited(&mut self, limits: Limits, jobs: usize, rows: i64) -> Vec<Receipt> {
        self.run(ask::SetLimits { queue: queue(), limits: Some(limits) }).unwrap();
        self.run(ask::EnqueueReady { jobs: vec![job(1); jobs] });
        let LimitedOutcome::Claimed(claim) = self.run(claim(rows)) else {
            panic!("the queue is limited")
        };
        claim.jobs.iter().map(|job| job.receipt).collect()
    }

    fn running(&self) -> Vec<JobId> {
        self.world
            .states()
            .into_iter()
            .filter(|(_, state)| *state == JobState::Running)
            .map(|(job, _)| job)
            .collect()
    }

    fn within_limit(&self) -> Result<(), Broken> {
        ensure(self.running().len() <= 1, "WithinLimit")
    }

    fn in_order(&self) -> Result<(), Broken> {
        let first = self.world.states().into_iter().find(|(_, state)| !state.is_terminal());
        ensure(
            self.running().iter().all(|job| Some(*job) == first.map(|(first, _)| first)),
            "KeyInOrder",
        )
    }

    /// Runs all jobs to their end. No claim's worker reports its receipts, as after a COMMIT without an answer.
    fn finish(&mut self, check: fn(&Self) -> Result<(), Broken>) -> Result<(), Broken> {
        for _ in 0..8 {
            self.run(Promote::new(9).unwrap());
            ensure(self.survives(claim(9).checking_all()), "CountsAgree")?;
            check(self)?;
            let open = self.run(ask::FindOpenAttempts { worker: WORKER });
            self.run(Close::compact(open.iter().map(|attempt| attempt.receipt).collect()));
        }
        self.world.check_invariants()?;
        ensure(self.world.states().values().all(|state| state.is_terminal()), "NoJobStranded")
    }

    /// `check` holds in every state, also while the remaining jobs run afterwards.
    fn keeps(self, acts: impl Into<Vec<Act>>, check: fn(&Self) -> Result<(), Broken>) -> Race {
        self.race(acts, move |end| end.finish(check)).always(move |_, after| check(after))
    }
}

fn two_claims(mut stage: Stage) -> Race {
    stage.limited(one_at_a_time(), 2, 0);
    stage.keeps([Act::Limited(claim(1)), Act::Limited(claim(1))], Stage::within_limit)
}

fn new_limits_against_a_plain_claim(mut stage: Stage) -> Race {
    stage.run(ask::EnqueueReady { jobs: vec![job(1)] });
    stage.run(ask::EnqueueReady { jobs: vec![job(2)] });
    let plain = Claim::new(LaneId(2), Window::default(), 1, 1 << 20, None).unwrap().by(WORKER);
    let acts = [set(Some(one_at_a_time())), Act::Claim(plain), Act::Limited(claim(1))];
    stage.keeps(acts, Stage::within_limit)
}

fn a_plain_claim_against_a_limited_one(mut stage: Stage) -> Race {
    stage.limited(one_at_a_time(), 1, 1);
    let plain = Claim::new(LaneId(1), Window::default(), 1, 1 << 20, None).unwrap().by(WORKER);
    let enqueue = Act::Step(Step::EnqueueReady { jobs: vec![job(1)] });
    stage.keeps([enqueue, Act::Claim(plain), Act::Limited(claim(1))], Stage::within_limit)
}

/// H80
fn a_rescued_head_finishes_late(mut stage: Stage) -> Race {
    let head = stage.limited(ordered(), 2, 1)[0];
    let (rescue, late) = (Act::Close(retry(head)), Act::Close(Close::compact(vec![head])));
    stage.keeps([rescue, late, Act::Limited(claim(1).releasing(vec![head.id()]))], Stage::in_order)
}

fn a_head_returns_to_its_lane(mut stage: Stage) -> Race {
    let head = stage.limited(ordered(), 2, 1)[0];
    stage.run(retry(head));
    stage.keeps(
        [Act::Step(Step::PromoteDue { limit: 1 }), Act::Limited(claim(2).checking_all())],
        Stage::in_order,
    )
}

/// The late producer's jobs have no ordering key, and positions before, between or after the others.
fn producers_on_different_lanes(mut stage: Stage) -> Race {
    stage.limited(ordered(), 0, 0);
    let late =
        Act::Step(Step::EnqueueReady { jobs: vec![NewJob { args: "{}".to_owned(), ..job(3) }] });
    let acts = [
        late,
        Act::Step(Step::EnqueueReady { jobs: vec![job(2), job(1)] }),
        Act::Limited(claim(3)),
    ];
    stage.keeps(acts, |stage| {
        let keyed = stage
            .world
            .job_rows(|_| true)
            .into_iter()
            .filter(|row| row.args.as_deref() != Some("{}"));
        let live: BTreeSet<_> =
            keyed.filter(|row| !row.state.is_terminal()).map(|row| row.job).collect();
        ensure(
            stage.running().iter().all(|job| !live.contains(job) || live.first() == Some(job)),
            "KeyInOrder",
        )
    })
}

fn cancellation_against_parking(mut stage: Stage) -> Race {
    stage.limited(one_at_a_time(), 0, 0);
    let (jobs, _) = stage.run(ask::EnqueueReady { jobs: vec![job(1)] });
    stage.keeps([Act::Cancel(Cancel::new(jobs[0])), Act::Limited(claim(0))], Stage::within_limit)
}

fn cancellation_against_a_claim_in_place(mut stage: Stage) -> Race {
    stage.limited(Limits::new().running(1), 2, 0);
    stage.keeps([Act::Cancel(Cancel::new(JobId(1))), Act::Limited(claim(1))], Stage::within_limit)
}

/// The cancellation may roll back.
fn cancellation_against_serving(mut stage: Stage) -> Race {
    stage.limited(one_at_a_time(), 2, 0);
    let cancel = Act::Step(Step::CancelDeferred { job: JobId(1) });
    stage.keeps([cancel, Act::Limited(claim(1))], Stage::within_limit)
}

fn cancellation_against_advancing_a_head(mut stage: Stage) -> Race {
    let head = stage.limited(ordered(), 3, 1);
    stage.run(Close::compact(head));
    let cancel = Act::Step(Step::CancelDeferred { job: JobId(2) });
    stage.keeps([cancel, Act::Limited(claim(1).checking_all())], Stage::in_order)
}

fn a_pause_against_release(mut stage: Stage) -> Race {
    let first = stage.limited(one_at_a_time(), 2, 1)[0];
    pause_holds(stage, first, claim(1).checking_all())
}

fn pause_holds(stage: Stage, first: Receipt, next: ClaimLimited) -> Race {
    let acts = [Act::Close(retry(first).pausing_groups(vec![(first, HOUR)])), Act::Limited(next)];
    let race = stage.race(acts, |end| {
        end.pass(HOUR);
        end.finish(Stage::within_limit)
    });
    race.always(move |_, after| {
        ensure(after.running().iter().all(|job| *job == first.job), "PauseHolds")
    })
}

fn resuming_against_a_claim(mut stage: Stage) -> Race {
    stage.limited(one_at_a_time(), 1, 0);
    stage.run(ask::PauseGroup { queue: queue(), group: "a".to_owned(), span: None }).unwrap();
    let resume = Act::Step(Step::ResumeGroup { queue: queue(), group: "a".to_owned() });
    stage.keeps([resume, Act::Limited(claim(1))], Stage::within_limit)
}

fn new_limits_against_the_end_of_a_removal(mut stage: Stage) -> Race {
    stage.limited(ordered(), 0, 0);
    stage.run(ask::SetLimits { queue: queue(), limits: None }).unwrap();
    stage.race([set(Some(one_at_a_time())), Act::Limited(claim(1))], |end| {
        ensure(end.run(ask::ReadLimits).iter().any(|queue| queue.limits.is_some()), "LimitsStay")
    })
}

/// The claim has counted the job before it learns that it is gone.
fn cancellation_between_read_and_write(mut stage: Stage) -> Race {
    let of_another_key = NewJob { args: r#"{"key": "b"}"#.to_owned(), ..job(1) };
    stage.run(ask::EnqueueReady { jobs: vec![of_another_key] });
    stage.limited(ordered(), 2, 0);
    stage.keeps([Act::Cancel(Cancel::new(JobId(1))), Act::Limited(claim(1))], |stage| {
        let is_early = stage.running().contains(&JobId(3)) && !stage.state(JobId(2)).is_terminal();
        ensure(!is_early, "KeyInOrder")
    })
}

/// One read finds the closure, the key and the successor.
fn a_completion_against_the_next_head(mut stage: Stage) -> Race {
    let head = stage.limited(ordered(), 2, 1);
    let next = Act::Limited(claim(1).releasing(vec![head[0].id()]));
    stage.keeps([Act::Close(Close::compact(head)), next], Stage::in_order)
}

/// One read finds the closure and the pause.
fn a_pause_against_a_reported_release(mut stage: Stage) -> Race {
    let first = stage.limited(one_at_a_time(), 2, 1)[0];
    pause_holds(stage, first, claim(1).releasing(vec![first.id()]))
}

/// A quarter of the limit is left to workers with a free place.
fn two_prefetching_claims(mut stage: Stage) -> Race {
    stage.limited(Limits::new().running(2), 2, 0);
    let prefetch = || Act::Limited(claim(2).with_places(0));
    stage.race([prefetch(), prefetch()], |end| end.within_limit())
}

fn a_completion_against_a_queue_wide_limit(mut stage: Stage) -> Race {
    let first = stage.limited(Limits::new().running(1), 2, 1);
    let next = claim(1).releasing(vec![first[0].id()]);
    stage.keeps([Act::Close(Close::compact(first)), Act::Limited(next)], Stage::within_limit)
}

/// The running head and its parked successor remain from earlier limits.
fn new_limits_against_a_removal(mut stage: Stage) -> Race {
    stage.limited(ordered(), 2, 1);
    stage.run(ask::SetLimits { queue: queue(), limits: None }).unwrap();
    let acts = [set(Some(Limits::new().running(1))), Act::Limited(claim(0))];
    stage.race(acts, |end| end.finish(Stage::within_limit))
}

fn fail(receipt: Receipt) -> Close {
    Close::general(vec![Exit { receipt, ending: Ending::Failed { error: "no".to_owned() } }])
}

fn resume_key() -> Step {
    Step::ResumeKey { queue: queue(), group: None, key: "a".to_owned() }
}

impl Stage {
    /// The second job runs only after the first has completed.
    fn halt_holds(&self) -> Result<(), Broken> {
        let may_run = self.state(JobId(1)) == JobState::Completed;
        ensure(may_run || !self.running().contains(&JobId(2)), "HaltHolds")
    }

    /// Retries the first job if it is still failed, and runs all jobs.
    fn repair(&mut self) -> Result<(), Broken> {
        for _ in 0..2 {
            ensure(self.survives(claim(9).checking_all()), "CountsAgree")?;
            self.halt_holds()?;
        }
        let retry = self.retry_of_head();
        self.run(retry);
        self.finish(Self::halt_holds)
    }

    fn retry_of_head(&mut self) -> ask::RetryTerminal {
        let filter = TerminalFilter::Jobs(vec![JobId(1)]);
        let rows = self.run(ask::MatchTerminal { filter, after: None, limit: 1 });
        ask::RetryTerminal { rows, args: None, keyed: false }
    }
}

fn a_failure_against_the_next_head(mut stage: Stage) -> Race {
    let head = stage.limited(ordered().halt_on_failure(), 2, 1)[0];
    let acts = [Act::Close(fail(head)), Act::Limited(claim(1).releasing(vec![head.id()]))];
    stage.race(acts, Stage::repair).always(|_, after| after.halt_holds())
}

fn a_retry_against_the_halt(mut stage: Stage) -> Race {
    let head = stage.limited(ordered().halt_on_failure(), 2, 1)[0];
    stage.run(fail(head));
    let ask::RetryTerminal { rows, args, keyed } = stage.retry_of_head();
    let retry = Act::Step(Step::RetryTerminal { rows, args, keyed });
    let acts = [retry, Act::Limited(claim(1).releasing(vec![head.id()]))];
    stage.race(acts, Stage::repair).always(|_, after| after.halt_holds())
}

/// Either the retried job or its successor becomes the head.
fn a_resumption_against_a_retried_head(mut stage: Stage) -> Race {
    let head = stage.limited(ordered().halt_on_failure(), 2, 1)[0];
    stage.run(fail(head));
    stage.run(claim(1).checking_all());
    let retry = stage.retry_of_head();
    stage.run(retry);
    let acts = [Act::Step(resume_key()), Act::Limited(claim(2)), Act::Limited(claim(2))];
    stage.keeps(acts, Stage::within_limit)
}

#[test]
fn an_unreadable_job_halts_its_key() {
    let mut stage = Stage::new(Mutation::None);
    stage
        .run(ask::SetLimits { queue: queue(), limits: Some(ordered().halt_on_failure()) })
        .unwrap();
    stage.run(ask::EnqueueReady { jobs: vec![job(1); 2] });
    stage.world.use_up_attempts(JobId(1));
    assert_eq!(stage.run(FailUnclaimable::new(LaneId(1), 9).unwrap()), [JobId(1)]);
    stage.run(claim(9));
    assert_eq!(stage.running(), []);
    let retry = stage.retry_of_head();
    stage.run(retry);
    stage.run(claim(9));
    assert_eq!(stage.running(), [JobId(1)]);
}

type Case = (fn(Stage) -> Race, Mutation, &'static str);

/// Each race with a mutant, and the guarantee that the mutant breaks.
pub(crate) const CASES: &[Case] = &[
    (two_claims, Mutation::QueueNotLocked, "CountsAgree"),
    (new_limits_against_a_plain_claim, Mutation::AttemptsNotAdopted, "WithinLimit"),
    (a_plain_claim_against_a_limited_one, Mutation::LimitsUnseen, "WithinLimit"),
    (a_rescued_head_finishes_late, Mutation::ReportedReceiptTrusted, "KeyInOrder"),
    (a_head_returns_to_its_lane, Mutation::ReturningHeadUnseen, "KeyInOrder"),
    (producers_on_different_lanes, Mutation::LanesNotMerged, "KeyInOrder"),
    (cancellation_against_parking, Mutation::QueueNotLocked, "NoJobTwice"),
    (cancellation_against_a_claim_in_place, Mutation::QueueNotLocked, "NoJobTwice"),
    (cancellation_against_serving, Mutation::LockedJobSkipped, "NoJobStranded"),
    (cancellation_against_advancing_a_head, Mutation::LockedJobSkipped, "KeyInOrder"),
    (a_pause_against_release, Mutation::GroupPauseUnseen, "PauseHolds"),
    (resuming_against_a_claim, Mutation::GroupsNotReviewed, "NoJobStranded"),
    (new_limits_against_the_end_of_a_removal, Mutation::NewLimitsCleared, "LimitsStay"),
    (cancellation_between_read_and_write, Mutation::VanishedJobReplaced, "KeyInOrder"),
    (a_completion_against_the_next_head, Mutation::ReportedReceiptTrusted, "KeyInOrder"),
    (a_pause_against_a_reported_release, Mutation::GroupPauseUnseen, "PauseHolds"),
    (two_prefetching_claims, Mutation::QueueNotLocked, "WithinLimit"),
    (a_completion_against_a_queue_wide_limit, Mutation::ReportedReceiptTrusted, "WithinLimit"),
    (new_limits_against_a_removal, Mutation::AttemptsNotAdopted, "WithinLimit"),
    (a_failure_against_the_next_head, Mutation::HaltUnseen, "HaltHolds"),
    (a_retry_against_the_halt, Mutation::HaltUnseen, "HaltHolds"),
    (a_resumption_against_a_retried_head, Mutation::QueueNotLocked, "NoJobTwice"),
];

#[test]
fn every_interleaving_keeps_the_guarantees() {
    for (number, (race, ..)) in CASES.iter().enumerate() {
        if let Some(broken) = race(Stage::new(Mutation::None)).explore() {
            panic!("case {number}: {broken}");
        }
    }
}

#[test]
fn every_mutant_breaks_its_guarantee() {
    let broken = |(race, mutation, _): &Case| {
        race(Stage::new(*mutation)).explore().map(|found| found.broken.name)
    };
    let expected = CASES.iter().map(|(.., guarantee)| Some(*guarantee));
    assert_eq!(Vec::from_iter(CASES.iter().map(broken)), Vec::from_iter(expected));
}
