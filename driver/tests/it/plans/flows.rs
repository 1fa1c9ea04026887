//! The everyday operations of producers and workers, in batches of one and of 512.

use awa_core::ask::{FindLanes, PollLanes, Wake};
use awa_core::ops::{
    Claim, ClaimOutcome, Close, CountQueue, EnqueueAll, EnqueueCopy, Finished, Promote, Rescue,
};
use awa_core::{
    BatchId, ClaimedJob, Ending, Exit, Generation, Instant, JobId, Kind, LaneId, LaneSeq, NewJob,
    Opening, Operation, Place, Receipt, Refusal, RunLease, Sample, Segment, Slot, Snapshot, Span,
    Window, Xid,
};

use super::ground::{BATCH, Ground, SLOTS_EACH};
use super::watched::{Seen, Watched};

/// Flows by name, in the order in which they were run.
pub(crate) type Flows = Vec<(&'static str, Seen)>;

/// An hour: no claim here becomes overdue.
const HOUR: Span = Span::from_us(3_600_000_000);
/// In the year 2096.
const SOME_DAY: Instant = Instant::from_unix_us(4_000_000_000_000_000);

fn jobs(lane: LaneId, count: i64) -> Vec<NewJob> {
    let args = r#"{"to": "ada@example.org"}"#.to_owned();
    let job = NewJob::new(lane, Kind::new("send").unwrap(), args, 25, None).unwrap();
    (0..count).map(|_| job.clone()).collect()
}

fn enqueue(lane: LaneId, count: i64) -> EnqueueAll {
    EnqueueAll::new(jobs(lane, count), vec![]).unwrap()
}

fn deferred(lane: LaneId, count: i64) -> EnqueueAll {
    let jobs = jobs(lane, count).into_iter().map(|job| (job, SOME_DAY));
    EnqueueAll::new(vec![], jobs.collect()).unwrap()
}

fn complete(jobs: &[ClaimedJob]) -> Close {
    Close::compact(jobs.iter().map(|job| job.receipt).collect())
}

fn general(jobs: &[ClaimedJob], end: impl Fn(&ClaimedJob) -> Finished) -> Close {
    let ended = jobs.iter().map(end);
    Close::general(ended.map(|e| Exit { receipt: e.receipt, ending: e.ending }).collect())
}

fn fail(jobs: &[ClaimedJob]) -> Close {
    general(jobs, |job| Finished::failed_for_good(job, b"no route to host"))
}

fn retry(jobs: &[ClaimedJob]) -> Close {
    general(jobs, |job| Finished::failed(job, b"no route to host", Some(Span::ZERO)))
}

fn claim(lane: LaneId, window: &Window, limit: i64, deadline: Span) -> Claim {
    Claim::new(lane, window.clone(), limit, 1 << 20, Some(deadline)).unwrap()
}

/// Runs every statement once with almost no work, so that it is planned; jobs are enqueued last, so
/// that all plans are made before there are rows.
pub(crate) async fn plan(on: &Ground, with: &mut Watched) {
    let (batch, job, run_lease) = (BatchId(1), JobId(1), RunLease(1));
    let (lane, nothing) = (on.idle[0], Window::default());
    with.run(FindLanes { queue: on.quiet.clone() }).await.0.unwrap();
    with.run(claim(lane, &nothing, BATCH, HOUR)).await.0.unwrap();
    // These statements name the children of a slot: plan them for the slot that is open now, and for the one open
    // after `fill`.
    for slot in [Slot(0), Slot(2 * SLOTS_EACH)] {
        let segment = Segment { slot, generation: Generation(0) };
        let open = Opening { segment, strays: 0 };
        let samples = vec![Sample { position: LaneSeq(0), open, xid: Xid(0) }];
        // The first may have to search far back, the second may not.
        for seen in [None, Snapshot::parse("3:3:")] {
            let window =
                Window { seen, samples: samples.clone(), since: Some(open), frontier: None };
            let (outcome, _) = with.run(claim(lane, &window, BATCH, HOUR)).await;
            assert!(matches!(outcome, Ok(ClaimOutcome::Rotated { .. })), "{outcome:?}");
        }
    }
    for claim_slot in [Slot(0), Slot(SLOTS_EACH)] {
        let receipt = Receipt { claim_slot, batch, index: Place::new(1).unwrap(), job, run_lease };
        let exit = Exit { receipt, ending: Ending::Failed { error: "no".to_owned() } };
        let next = Receipt { index: Place::new(2).unwrap(), ..receipt };
        with.run(Close::compact(vec![receipt])).await.0.unwrap();
        with.run(Close::compact(vec![receipt, next])).await.0.unwrap();
        with.run(Close::general(vec![exit])).await.0.unwrap();
    }
    with.plan_call("halt_keys('{}', '{}')").await;
    with.run(PollLanes { lanes: vec![(lane, nothing)] }).await.0.unwrap();
    with.run(CountQueue { queue: on.quiet.clone() }).await.0.unwrap();
    with.run(Promote::new(1).unwrap()).await.0.unwrap();
    with.run(Rescue::new(1).unwrap()).await.0.unwrap();
    with.run(Wake::lanes(vec![on.busy]).unwrap()).await.0.unwrap();
    with.run(deferred(on.busy, 1)).await.0.unwrap();
    with.run(enqueue(on.busy, 1)).await.0.unwrap();
    with.run(enqueue(on.busy, 2)).await.0.unwrap();
    with.run(EnqueueCopy::new(jobs(on.busy, 1)).unwrap()).await.0.unwrap();
}

/// Runs every flow with real work.
pub(crate) async fn work(on: &Ground, with: &mut Watched) -> Flows {
    let mut day = Day { on, with, flows: Vec::new(), window: Window::default() };
    day.produce().await;
    day.consume().await;
    day.look().await;
    day.flows
}

/// Claims one job at a time until the server no longer plans the claim, and returns the number of claims that it
/// planned.
pub(crate) async fn plan_claims(on: &Ground, with: &mut Watched, at_most: usize) -> usize {
    let mut window = Window::default();
    for planned in 0..=at_most {
        let (outcome, seen) = with.run(claim(on.busy, &window, 1, HOUR)).await;
        let Ok(ClaimOutcome::Claimed { window: next, .. }) = outcome else { panic!("refused") };
        window = next;
        if seen.executed.iter().all(|statement| statement.planning_ms.is_empty()) {
            return planned;
        }
    }
    panic!("more than {at_most} claims were planned")
}

/// One lane's flows, one after another.
struct Day<'a> {
    on: &'a Ground,
    with: &'a mut Watched,
    flows: Flows,
    /// The window after the last claim of the busy lane.
    window: Window,
}

impl Day<'_> {
    async fn run<O: Operation>(
        &mut self,
        name: &'static str,
        operation: O,
    ) -> Result<O::Outcome, Refusal> {
        let (outcome, seen) = self.with.run(operation).await;
        self.flows.push((name, seen));
        outcome
    }

    async fn produce(&mut self) {
        let lane = self.on.busy;
        let batch = || enqueue(lane, BATCH);
        self.run("enqueue 1", enqueue(lane, 1)).await.unwrap();
        // Jobs for later claims.
        for _ in 0..4 {
            self.with.run(batch()).await.0.unwrap();
        }
        self.run("enqueue 512", batch()).await.unwrap();
        let (enqueued, seen) = self.with.run_embedded(batch()).await;
        assert_eq!(enqueued.ready.jobs.len() as i64, BATCH);
        self.flows.push(("enqueue 512 in a caller's transaction", seen));
        self.run("copy 512", EnqueueCopy::new(jobs(lane, BATCH)).unwrap()).await.unwrap();
        self.run("defer 512", deferred(lane, BATCH)).await.unwrap();
        self.run("wake", Wake::lanes(vec![lane]).unwrap()).await.unwrap();
    }

    async fn consume(&mut self) {
        let all = self.claim("claim 512, first of a process", BATCH).await;
        self.run("complete 512", complete(&all)).await.unwrap();
        let all = self.claim("claim 512", BATCH).await;
        self.run("fail 512", fail(&all)).await.unwrap();
        let all = self.take(BATCH, HOUR).await.0;
        self.run("retry 512", retry(&all)).await.unwrap();
        // More jobs are due than a round takes, whether or not earlier flows left any.
        let one = self.take(1, HOUR).await.0;
        self.run("retry 1", retry(&one)).await.unwrap();
        self.run("promote 512", Promote::new(BATCH).unwrap()).await.unwrap();
        let one = self.claim("claim 1", 1).await;
        self.run("complete 1", complete(&one)).await.unwrap();
        let one = self.take(1, HOUR).await.0;
        self.run("fail 1", fail(&one)).await.unwrap();
        self.run("rescue none", Rescue::new(BATCH).unwrap()).await.unwrap();
        // Overdue at once.
        self.take(BATCH, Span::from_us(1)).await;
        let rescued = self.run("rescue 512", Rescue::new(BATCH).unwrap()).await.unwrap();
        assert_eq!(rescued.found, BATCH);
    }

    async fn look(&mut self) {
        let (busy, nothing) = (self.on.busy, Window::default());
        let lanes = |idle: &Window, own: &Window| -> Vec<(LaneId, Window)> {
            let idle = self.on.idle.iter().map(|lane| (*lane, idle.clone()));
            idle.chain([(busy, own.clone())]).collect()
        };
        let (first, window) = (lanes(&nothing, &nothing), self.window.clone());
        let known = |seen| Window { seen: Some(seen), ..Window::default() };
        let (polled, seen) = self.with.run(PollLanes { lanes: first }).await;
        let polled = polled.unwrap();
        assert_eq!(polled.holding, [busy]);
        let known = known(polled.seen);
        let second = PollLanes { lanes: lanes(&known, &window) };
        self.flows.push(("poll, first of a process", seen));
        self.run("poll", second).await.unwrap();
        let idle = claim(self.on.idle[0], &known, BATCH, HOUR);
        self.run("claim from an empty lane", idle).await.unwrap();
        self.one_by_one().await;
        self.run("counts", CountQueue { queue: self.on.queue.clone() }).await.unwrap().unwrap();
        self.run("find lanes", FindLanes { queue: self.on.queue.clone() }).await.unwrap();
    }

    /// Claims from a lane without a backlog, whose claimer knows the only segment with jobs.
    async fn one_by_one(&mut self) {
        let (lane, mut window) = (self.on.idle[1], Window::default());
        for name in ["claim 1, first of a quiet lane", "claim 1 of a quiet lane"] {
            self.with.run(enqueue(lane, 1)).await.0.unwrap();
            let outcome = self.run(name, claim(lane, &window, BATCH, HOUR)).await;
            let Ok(ClaimOutcome::Claimed { jobs, window: next, .. }) = outcome else {
                panic!("{outcome:?}")
            };
            assert_eq!((jobs.len(), next.only().is_some()), (1, true), "{next}");
            window = next;
        }
    }

    async fn claim(&mut self, name: &'static str, limit: i64) -> Vec<ClaimedJob> {
        let (jobs, seen) = self.take(limit, HOUR).await;
        self.flows.push((name, seen));
        jobs
    }

    /// Claims this many jobs of the busy lane, which must have as many.
    async fn take(&mut self, limit: i64, deadline: Span) -> (Vec<ClaimedJob>, Seen) {
        let claim = claim(self.on.busy, &self.window, limit, deadline);
        let (Ok(ClaimOutcome::Claimed { jobs, window, .. }), seen) = self.with.run(claim).await
        else {
            panic!("the claim was refused");
        };
        assert_eq!(jobs.len(), limit as usize);
        self.window = window;
        (jobs, seen)
    }
}
