//! Mistakes in finding out whether a unique key is free, and whether a job is to be cancelled.

use awa_core::action::RetryPage;
use awa_core::ask::{AppendRequests, ForgetKeys, SettleRequests, TakeTurn};
use awa_core::ops::{
    CancelClaimed, EnqueueKeyed, EnqueueOutcome, Finish, Finished, RunRequests, StartKeyed,
};
use awa_core::{
    Asked, ClaimedJob, JobKey, JobState, KeyedNewJob, RequestId, RequestOutcome, Span, Until,
    Window,
};
use awa_model_tests::drive::{Driving, Progress, run};
use awa_model_tests::world::{Mutation, SessionId, World};

use super::{History, Verdict};
use crate::world_common::*;

pub(super) const CAUGHT: &[(Mutation, History, &[&str])] = &[
    (Mutation::KeyWinnerBelieved, winner_dies, &["NoSuchJob"]),
    (Mutation::KeySoughtBeforeWait, winner_commits, &["TwoJobs"]),
    (Mutation::RetryIgnoresKeys, retried_beside_a_successor, &["TwoJobs"]),
    (Mutation::KeyHolderSoughtAtFirstPosition, holder_comes_back, &["TwoJobs"]),
    (Mutation::TurnKeyFreedByClaim, claimed_before_its_turn, &["TwoJobs"]),
    (Mutation::TurnNewestBelieved, newer_job_is_undone, &["NewestReplaced"]),
    (Mutation::TurnSoughtBeforeWait, begins_during_a_wait, &["TwoRun"]),
    (Mutation::TurnForgottenByProducer, enqueued_while_one_runs, &["TwoRun"]),
    (Mutation::TurnForgottenWithKey, forgotten_while_one_runs, &["TwoRun"]),
    (Mutation::HeldKeyNotShared, starts_before_the_commit, &["ChangeMissed"]),
    (Mutation::SuccessorIsSpare, starts_without_the_key, &["ChangeMissed"]),
    (Mutation::TwinNotAwaited, spare_starts_before_the_commit, &["ChangeMissed"]),
    (Mutation::RequestsSoughtLast, cancelled_beside_a_claim, &["CancelledJobBegins"]),
];

const KEY: JobKey = JobKey([1; 32]);
const D: SessionId = SessionId(9);

fn enqueue() -> EnqueueKeyed {
    enqueue_until(Until::Done)
}

fn enqueue_until(until: Until) -> EnqueueKeyed {
    let key = Some((KEY, until));
    EnqueueKeyed::new(vec![KeyedNewJob { job: job(), run_at: None, key }], 0).unwrap()
}

/// A producer has enqueued, and another one of the same key has begun.
fn raced(w: &mut World) -> [Driving<EnqueueKeyed>; 2] {
    let [mut first, mut second] = [A, B].map(|s: SessionId| Driving::new(s, enqueue()));
    assert_eq!(first.step(w), Progress::Stepped);
    second.step(w);
    [first, second]
}

fn winner_dies(w: &mut World) -> Verdict {
    let [mut first, mut second] = raced(w);
    first.crash(w);
    let told = finish(w, &mut second).unwrap().unwrap().jobs[0];
    matches!(told, EnqueueOutcome::Exists(_)).then(|| "NoSuchJob".to_owned())
}

fn winner_commits(w: &mut World) -> Verdict {
    let [mut first, mut second] = raced(w);
    finish(w, &mut first).unwrap().unwrap();
    two_jobs(finish(w, &mut second).unwrap().unwrap().jobs[0])
}

fn holder_comes_back(w: &mut World) -> Verdict {
    run(w, A, enqueue()).unwrap().unwrap().unwrap();
    let back = claim_all(w).iter().map(|job| Finished::handed_back(job, "stopped")).collect();
    run(w, C, Finish::new(back).next().unwrap()).unwrap().unwrap();
    two_jobs(run(w, B, enqueue()).unwrap().unwrap().unwrap().jobs[0])
}

fn retried_beside_a_successor(w: &mut World) -> Verdict {
    run(w, A, enqueue()).unwrap().unwrap().unwrap();
    let failed = claim_all(w).iter().map(|job| Finished::failed_for_good(job, b"broken")).collect();
    run(w, C, Finish::new(failed).next().unwrap()).unwrap().unwrap();
    let page = RetryPage::of(w.states().into_keys().collect());
    run(w, A, enqueue()).unwrap().unwrap().unwrap();
    let (sent, _) = run(w, B, page).unwrap().unwrap();
    sent.notes.is_empty().then(|| "TwoJobs".to_owned())
}

fn two_jobs(told: EnqueueOutcome) -> Verdict {
    matches!(told, EnqueueOutcome::New(_)).then(|| "TwoJobs".to_owned())
}

fn add(w: &mut World, until: Until) {
    run(w, A, enqueue_until(until)).unwrap().unwrap().unwrap();
}

fn ask(s: SessionId, job: &ClaimedJob, replaced: bool) -> Driving<TakeTurn> {
    Driving::new(s, TakeTurn { key: KEY, of: job.receipt, replaced, wait_ms: 0 })
}

fn may_run(w: &mut World, job: &ClaimedJob, replaced: bool) -> bool {
    finish(w, &mut ask(B, job, replaced)).unwrap().0
}

fn newer_job_is_undone(w: &mut World) -> Verdict {
    add(w, Until::Replaced);
    let old = claim_all(w).remove(0);
    let mut newer = Driving::new(A, enqueue_until(Until::Replaced));
    assert_eq!(newer.step(w), Progress::Stepped);
    let mut asks = ask(B, &old, true);
    asks.step(w);
    newer.crash(w);
    let (taken, _) = finish(w, &mut asks).unwrap();
    (!taken).then(|| "NewestReplaced".to_owned())
}

fn enqueued_while_one_runs(w: &mut World) -> Verdict {
    add(w, Until::Replaced);
    let first = claim_all(w).remove(0);
    assert!(may_run(w, &first, true));
    add(w, Until::Replaced);
    let second = claim_all(w).remove(0);
    two_run(may_run(w, &second, true))
}

fn claimed_before_its_turn(w: &mut World) -> Verdict {
    add(w, Until::InTurn);
    claim_all(w);
    two_jobs(run(w, B, enqueue_until(Until::InTurn)).unwrap().unwrap().unwrap().jobs[0])
}

/// A job that ran, was handed back and is claimed again. The one that was enqueued meanwhile has ended.
fn claimed_again(w: &mut World) -> ClaimedJob {
    add(w, Until::InTurn);
    let first = claim_all(w).remove(0);
    assert!(may_run(w, &first, false));
    add(w, Until::InTurn);
    let ends = |end| Finish::new(vec![end]).next().unwrap();
    run(w, C, ends(Finished::handed_back(&first, "stopped"))).unwrap().unwrap();
    let (second, window) = claim(w, Window::default(), 1);
    run(w, C, ends(Finished::completed(&second[0]))).unwrap().unwrap();
    claim(w, window, 1).0.remove(0)
}

fn begins_during_a_wait(w: &mut World) -> Verdict {
    let first = claimed_again(w);
    let mut third = Driving::new(A, enqueue_until(Until::InTurn));
    assert_eq!(third.step(w), Progress::Stepped);
    let mut waits = ask(D, &first, false);
    waits.step(w);
    finish(w, &mut third).unwrap().unwrap();
    let third = claim_all(w).remove(0);
    assert!(may_run(w, &third, false));
    two_run(finish(w, &mut waits).unwrap().0)
}

fn forgotten_while_one_runs(w: &mut World) -> Verdict {
    let first = claimed_again(w);
    assert!(may_run(w, &first, false));
    run(w, A, ForgetKeys { after: None, limit: 10 }).unwrap().unwrap();
    add(w, Until::InTurn);
    let third = claim_all(w).remove(0);
    two_run(may_run(w, &third, false))
}

fn starts_before_the_commit(w: &mut World) -> Verdict {
    add(w, Until::InTurn);
    let mut producer = Driving::new(A, enqueue_until(Until::InTurn));
    assert_eq!(producer.step(w), Progress::Stepped);
    let waiting = claim_all(w).remove(0);
    let started = run(w, B, StartKeyed::new(KEY, Until::InTurn, waiting.receipt, 0)).unwrap();
    let told = finish(w, &mut producer).unwrap().unwrap().jobs[0];
    assert_eq!(told, EnqueueOutcome::Exists(waiting.receipt.job));
    started.is_ok().then(|| "ChangeMissed".to_owned())
}

fn starts_without_the_key(w: &mut World) -> Verdict {
    add(w, Until::Started);
    let waiting = claim_all(w).remove(0);
    let mut producer = Driving::new(A, enqueue_until(Until::Started));
    assert_eq!(producer.step(w), Progress::Stepped);
    let start = StartKeyed::new(KEY, Until::Started, waiting.receipt, 5_000).with_successor(job());
    run(w, B, start).is_ok().then(|| "ChangeMissed".to_owned())
}

fn spare_starts_before_the_commit(w: &mut World) -> Verdict {
    let refresh = KeyedNewJob { job: job(), run_at: None, key: Some((KEY, Until::Started)) };
    let refresh = EnqueueKeyed::new(vec![refresh], 5_000).unwrap();
    assert_eq!(Driving::new(D, refresh.clone()).step(w), Progress::Stepped);
    run(w, A, refresh.clone()).unwrap().unwrap().unwrap();
    assert_eq!(Driving::new(A, refresh).step(w), Progress::Stepped);
    let spare = claim_all(w).remove(0);
    let started = run(w, B, StartKeyed::new(KEY, Until::Started, spare.receipt, 0)).unwrap();
    started.is_ok().then(|| "ChangeMissed".to_owned())
}

fn two_run(is_let_run: bool) -> Verdict {
    is_let_run.then(|| "TwoRun".to_owned())
}

/// Runs `disturb` while a worker looks for the request to cancel its new job. Returns whether the job begins.
fn begins_despite_a_request(w: &mut World, disturb: fn(&mut World, RequestId)) -> bool {
    run(w, A, enqueue()).unwrap().unwrap().unwrap();
    let claimed = claim_all(w).remove(0);
    let asked = vec![(claimed.receipt.job, Asked::Cancel { grace: Span::ZERO })];
    let request = run(w, A, AppendRequests { asked }).unwrap().unwrap()[0];
    let look = CancelClaimed { receipts: vec![claimed.receipt] };
    let mut looks = Driving::new(B, look.clone());
    for _ in 0..2 {
        assert_eq!(looks.step(w), Progress::Stepped);
    }
    disturb(w, request);
    // A worker tries again after a refusal.
    finish(w, &mut looks).or_else(|_| run(w, B, look).unwrap()).unwrap().is_empty()
}

fn cancelled_beside_a_claim(w: &mut World) -> Verdict {
    let as_leader = |w: &mut World, _| {
        run(w, C, RunRequests::new(RequestId(0), 1).unwrap()).unwrap().unwrap();
    };
    begins_despite_a_request(w, as_leader).then(|| "CancelledJobBegins".to_owned())
}

#[test]
fn a_job_begins_if_its_cancellation_is_withdrawn_while_the_worker_looks() {
    let withdraw = |w: &mut World, request| {
        let outcomes = vec![(request, RequestOutcome::Left(JobState::Running))];
        assert_eq!(run(w, C, SettleRequests { outcomes }).unwrap(), Ok(1));
    };
    assert!(begins_despite_a_request(&mut world(), withdraw));
}

#[test]
fn no_mutation_is_left_out() {
    let all = super::CAUGHT.iter().chain(CAUGHT).chain(super::dead_letters::CAUGHT);
    let explored = crate::explore_mutations::pooled::mutations();
    let mut caught: Vec<_> = all.map(|(mutation, ..)| *mutation).chain(explored).collect();
    caught.extend(crate::explore_mutations::tla::scenes().iter().map(|(scene, _)| scene.mutation));
    caught.extend(
        crate::promises::CASES.iter().chain(crate::limits::CASES).map(|(_, mutation, _)| *mutation),
    );
    // The explorer catches these, and `every_mutation_of_the_world_is_explored` checks that it does.
    caught.extend([
        Mutation::OverdueNotConfirmed,
        Mutation::ExtensionUnfenced,
        Mutation::LeaseShrinks,
        Mutation::MovedFailureStays,
        Mutation::CarryUnfenced,
        Mutation::ClosedReceiptCarried,
        Mutation::SecondCarryForgets,
        Mutation::CarriedReceiptMissed,
        Mutation::PollFromNewestSample,
        Mutation::PollMissesRotation,
        Mutation::PollSamplesXmax,
    ]);
    for mutation in Mutation::ALL {
        assert!(caught.contains(mutation), "{mutation:?} has no history");
    }
}
