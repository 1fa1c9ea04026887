//! Runs histories on the World.

use awa_core::{Instant, JobId, LaneId, LaneSeq, Operation, Refusal, Reply, Segment, Span, Step};

use super::{Acts, Storage, Trouble};
use crate::drive::{Driving, Failure, Progress};
use crate::world::{Applied, Raised, SessionId, World};

const WORKER: SessionId = SessionId(1);

/// A World with one worker and producers.
#[derive(Clone, Debug)]
pub struct OnWorld {
    /// The World itself.
    pub world: World,
    /// Time that passes with each machine.
    tick: Span,
}

impl OnWorld {
    /// Wraps a World in which nothing is under way.
    #[must_use]
    pub const fn new(world: World) -> Self {
        Self { world, tick: Span::ZERO }
    }

    /// Like `new`, with a clock that advances a millisecond with each machine: no two operations
    /// have the same instant, as on PostgreSQL, where ties would be broken differently.
    #[must_use]
    pub const fn ticking(world: World) -> Self {
        Self { world, tick: Span::from_ms(1) }
    }
}

const fn session(producer: u8) -> SessionId {
    SessionId(2 + producer)
}

fn raised(raised: Raised) -> Trouble {
    match raised {
        Raised::DuplicateKey(_) => Trouble::DuplicateKey,
        Raised::OutOfRange(job) => {
            Trouble::Other(format!("job {job} has no attempt left to count"))
        }
        Raised::BadJson(text) => Trouble::Other(format!("not JSON: {text}")),
    }
}

impl Storage for OnWorld {
    fn run<O: Operation + Clone>(
        &mut self,
        operation: O,
        acts: &mut Acts,
    ) -> Result<O::Outcome, Trouble> {
        self.advance(self.tick);
        let mut driving = Driving::new(WORKER, operation);
        loop {
            if !acts.spend() {
                driving.crash(&mut self.world);
                return Err(Trouble::Crashed);
            }
            match driving.step(&mut self.world) {
                Progress::Stepped => {}
                Progress::Done(outcome) => return outcome.map_err(Trouble::Refused),
                Progress::Waits { on } => {
                    driving.crash(&mut self.world);
                    return Err(Trouble::Other(format!("waits for {on:?}")));
                }
                Progress::Failed(Failure::Bug(fault)) => return Err(Trouble::Bug(fault)),
                Progress::Failed(Failure::Raised(what)) => return Err(raised(what)),
                Progress::Failed(Failure::Refused(refusal)) => {
                    return Err(Trouble::Refused(refusal));
                }
                Progress::Failed(failure @ (Failure::Overran | Failure::Stuck(_))) => {
                    return Err(Trouble::Other(format!("{failure:?}")));
                }
            }
        }
    }

    fn begin(&mut self, producer: u8, repeatable_read: bool) {
        if repeatable_read {
            self.world.begin_repeatable_read(session(producer));
        } else {
            self.world.begin(session(producer));
        }
    }

    fn say(&mut self, producer: u8, steps: Vec<Step>) -> Result<Vec<Reply>, Trouble> {
        let mut replies = Vec::new();
        for step in steps {
            match self.world.apply(session(producer), &step) {
                Applied::Reply(Reply::Refused(refusal)) => return Err(Trouble::Refused(refusal)),
                Applied::Reply(reply) => replies.push(reply),
                Applied::Waits { .. } => return Err(Trouble::Refused(Refusal::LockTimeout)),
                Applied::Raised(what) => return Err(raised(what)),
            }
        }
        Ok(replies)
    }

    fn end(&mut self, producer: u8, commits: bool) {
        if commits {
            self.world.commit(session(producer));
        } else {
            self.world.rollback(session(producer));
        }
    }

    fn now(&mut self) -> Instant {
        self.world.now
    }

    fn advance(&mut self, by: Span) {
        self.world.now = self.world.now.after(by);
    }

    fn shifted(&self) -> Span {
        Span::ZERO
    }

    fn dump(&mut self) -> String {
        self.world.dump()
    }

    fn check(&mut self) -> Result<(), String> {
        if self.world.records_history() {
            self.world.check_safety().map_err(|broken| broken.to_string())?;
        }
        self.world.check_invariants().map_err(|broken| broken.to_string())
    }

    fn plant_failure(&mut self, at: Segment, lane: LaneId, seq: i64, job: i64) {
        self.world.plant_failure(at, lane, LaneSeq(seq), JobId(job));
    }

    fn add_sequence_margin(&mut self, margin: i64) {
        self.world.add_sequence_margin(margin);
    }

    fn keep_bodies_of_failures(&mut self, are_kept: bool) {
        self.world.keep_bodies_of_failures(are_kept);
    }

    fn miscount_failures(&mut self, at: Segment, lane: LaneId, by: i64) {
        self.world.miscount_failures(at, lane, by);
    }
}
