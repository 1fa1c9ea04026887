//! Orders, which ship parcels and compensate as the guide teaches.

use std::time::Duration;

use super::{Action, DEPTH_MAX, Defect, Generator, Id, Mishap, Operation, Origin, Program, Step};

#[derive(Clone, Debug)]
pub(crate) struct Order {
    pub(crate) id: Id,
    pub(crate) shipment: Shipment,
    /// The sleep against which a try or a single child is raced first.
    pub(crate) limit: Option<Duration>,
    pub(crate) remedy: Remedy,
}

#[derive(Clone, Debug)]
pub(crate) enum Shipment {
    Try(Step, Policy),
    /// A `try_step` in one release and a plain `step` in the other, during a rolling deploy. Most such deploys also add a step
    /// before the try.
    Swapped(Step, Policy),
    /// A child or a batch, with one verdict.
    Spawned(Id),
    /// A typed batch, with a verdict for each member.
    Members(Id, Vec<Id>),
}

/// What an order does about `Failed`.
#[derive(Clone, Debug)]
pub(crate) enum Remedy {
    /// Refunds the parcel that belongs to the verdict, if there is one.
    Refund(Vec<Id>),
    /// Fails its job, as it does for `Unknown`. First it recalls the parcel that the job has shipped.
    Fail { recall: Option<Id> },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    pub(crate) tries: u32,
    pub(crate) backoff: Duration,
    pub(crate) timeout: Duration,
}

impl Order {
    pub(crate) const fn step(&self) -> Option<Step> {
        match self.shipment {
            Shipment::Try(step, _) | Shipment::Swapped(step, _) => Some(step),
            Shipment::Spawned(_) | Shipment::Members(..) => None,
        }
    }

    /// The steps, children or batches that get a verdict.
    pub(crate) fn subjects(&self) -> Vec<Id> {
        match self.shipment {
            Shipment::Try(Step(id, _), _)
            | Shipment::Swapped(Step(id, _), _)
            | Shipment::Spawned(id) => vec![id],
            Shipment::Members(_, ref members) => members.clone(),
        }
    }
}

impl Generator<'_> {
    /// Draws a job that fulfils an order.
    pub(crate) fn shop(&mut self) -> Id {
        let job = self.id();
        let operations = match self.random.within(1..=16) {
            1 => {
                let defects = [Defect::Sound, Defect::Malformed, self.lost(), Defect::Flaky];
                let steps = defects.map(|defect| Step(self.id(), defect));
                vec![Operation::Map(self.id(), steps.into(), 3)]
            }
            2..=3 => self.ship_all(job),
            4..=6 => {
                let child = self.child(job, Self::careless);
                let order = self.order(Shipment::Spawned(child), Remedy::Refund(Vec::new()));
                vec![Operation::Spawn(child), order]
            }
            7..=9 => {
                let parcel = Step(self.id(), self.random.pick(&[Defect::SoundOnce, self.lost()]));
                vec![self.order(
                    Shipment::Swapped(parcel, self.policy()),
                    Remedy::Refund(vec![parcel.0]),
                )]
            }
            _ => {
                let parcel = self.parcel();
                self.ship(job, parcel, Remedy::Refund(vec![parcel.0]), 0)
            }
        };
        self.programs.insert(job, Program { parents: Vec::new(), origin: None, operations });
        job
    }

    pub(super) fn order(&mut self, shipment: Shipment, remedy: Remedy) -> Operation {
        let may_race = match shipment {
            Shipment::Try(..) => true,
            Shipment::Spawned(id) => self.programs.contains_key(&id),
            Shipment::Swapped(..) | Shipment::Members(..) => false,
        };
        let longest = self.random.pick(&[2_000, 10_000]);
        let limit = (may_race && self.random.percent(40)).then(|| self.random.millis(0..=longest));
        Operation::Order(Order { id: self.id(), shipment, limit, remedy })
    }

    pub(super) fn policy(&self) -> Policy {
        Policy {
            tries: self.random.pick(&[1, 2, 2, 3, 3]),
            backoff: Duration::from_secs(self.random.pick(&[0, 1, 3])),
            timeout: Duration::from_millis(self.random.pick(&[20, 4_000, 60_000])),
        }
    }

    pub(super) fn lost(&self) -> Defect {
        let mishaps =
            [Mishap::Hangs, Mishap::Panics, Mishap::Disconnects, Mishap::Doubts, Mishap::GivesUp];
        Defect::Lost { mishap: self.random.pick(&mishaps), recovers: self.random.percent(25) }
    }

    fn parcel(&mut self) -> Step {
        let defect = match self.random.within(1..=16) {
            1 => Defect::Flaky,
            2 => Defect::Throttled,
            3 => Defect::Closed,
            4 => Defect::Unavailable,
            5..=6 => Defect::SoundOnce,
            7..=8 => Defect::Rejected,
            9..=10 => Defect::RejectedOnce,
            _ => self.lost(),
        };
        Step(self.id(), defect)
    }

    fn often_shipped(&self, Step(id, defect): Step) -> Step {
        Step(id, self.random.pick(&[defect, Defect::SoundOnce]))
    }

    fn ship(&mut self, job: Id, parcel: Step, remedy: Remedy, depth: u32) -> Vec<Operation> {
        match self.random.within(1..=if depth < DEPTH_MAX { 4 } else { 2 }) {
            1 => vec![self.order(Shipment::Try(parcel, self.policy()), remedy)],
            2 => vec![self.order(Shipment::Swapped(parcel, self.policy()), remedy)],
            _ => {
                let child = self.child(job, |this, child| this.shipper(child, parcel, depth + 1));
                vec![Operation::Spawn(child), self.order(Shipment::Spawned(child), remedy)]
            }
        }
    }

    fn ship_all(&mut self, job: Id) -> Vec<Operation> {
        self.last = self.id().next_multiple_of(2);
        let batch = self.last;
        let parcels = Vec::from_iter((0..self.random.within(2..=3)).map(|_| self.parcel()));
        let members = Vec::from_iter(parcels.iter().map(|parcel| {
            self.member(job, batch, |this, member| this.shipper(member, *parcel, 1))
        }));
        let order = if self.random.percent(70) {
            let refund = Remedy::Refund(parcels.iter().map(|parcel| parcel.0).collect());
            self.order(Shipment::Members(batch, members.clone()), refund)
        } else {
            self.order(Shipment::Spawned(batch), Remedy::Refund(Vec::new()))
        };
        vec![Operation::SpawnBatch(batch, members), order]
    }

    /// A job that never fails while it knows its parcel to be on its way.
    fn shipper(&mut self, job: Id, parcel: Step, depth: u32) -> Vec<Operation> {
        match self.random.within(1..=if depth < DEPTH_MAX { 8 } else { 6 }) {
            1 => vec![Operation::Do(Action::Step(parcel))],
            2..=3 => vec![Operation::Call(parcel)],
            4 => {
                let plain = Operation::Do(Action::Step(self.often_shipped(parcel)));
                let Step(id, defect) = self.parcel();
                let insure =
                    Step(id, self.random.pick(&[defect, Defect::Rejected, Defect::Rejected]));
                let insurance = Shipment::Try(insure, self.policy());
                vec![plain, self.order(insurance, Remedy::Fail { recall: Some(parcel.0) })]
            }
            5..=6 => self.ship(job, parcel, Remedy::Fail { recall: None }, depth),
            _ => {
                let child = self.child(job, |this, child| this.shipper(child, parcel, depth + 1));
                vec![Operation::Spawn(child), Operation::Do(Action::Await(child))]
            }
        }
    }

    /// A job that may fail beside its other effects. Its parent can rely only on the steps that have not finished.
    fn careless(&mut self, job: Id) -> Vec<Operation> {
        let parcel = self.parcel();
        let parcel = self.often_shipped(parcel);
        let rejected = Step(self.id(), Defect::Rejected);
        let fail = Action::Step(rejected);
        match self.random.within(1..=3) {
            1 => vec![Operation::Map(self.id(), vec![self.step(), parcel, rejected], 3)],
            2 => vec![Operation::TryJoin(vec![Action::Step(parcel)], vec![fail])],
            _ => {
                let child = self.child(job, |this, child| this.shipper(child, parcel, DEPTH_MAX));
                let wait = Operation::Do(Action::Await(child));
                let pause = Operation::Do(self.sleep());
                vec![Operation::Spawn(child), pause, Operation::Do(fail), wait]
            }
        }
    }

    fn child(&mut self, spawner: Id, draw: impl FnOnce(&mut Self, Id) -> Vec<Operation>) -> Id {
        self.member(spawner, self.last + 1, draw)
    }

    fn member(
        &mut self,
        spawner: Id,
        spawn: Id,
        draw: impl FnOnce(&mut Self, Id) -> Vec<Operation>,
    ) -> Id {
        let job = self.id();
        let origin = Some(Origin { spawner, spawn, is_detached: false });
        let operations = draw(self, job);
        self.programs.insert(job, Program { parents: Vec::new(), origin, operations });
        job
    }
}
