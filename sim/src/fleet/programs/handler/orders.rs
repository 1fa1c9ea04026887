//! Tries, races, and the orders that are built from them.

use std::time::Duration;

use awa::workflow::{StepPolicy, Tried};
use awa::{Failure, StepError};
use tokio::time::Instant;

use super::{Run, Spawned};
use crate::fleet::programs::courier::Settlement;
use crate::fleet::programs::rules::{Caller, Winner, require};
use crate::fleet::programs::syntax::{Id, Order, Policy, Remedy, Shipment, Step};
use crate::fleet::programs::{GRACE, mix};

impl Run {
    pub(super) async fn order(&self, order: &Order) -> Result<u64, StepError> {
        let outcomes = match order.shipment {
            Shipment::Try(step, policy) => vec![self.ship(order, step, policy).await?],
            Shipment::Swapped(step, _) if self.is_older_release(step) => {
                vec![self.ship_or_else(step).await?]
            }
            Shipment::Swapped(step, policy) => {
                if !order.id.is_multiple_of(4) {
                    self.print_label(step).await?;
                }
                vec![self.try_step(step, policy).await?]
            }
            Shipment::Spawned(id) | Shipment::Members(id, _) => {
                let outcomes = self.delegate(order, id).await?;
                let has_succeeded = outcomes.iter().all(|it| matches!(it, Tried::Done(_)));
                self.ledger(|ledger| ledger.seen.waits.insert(id, Some(has_succeeded)));
                outcomes
            }
        };
        for (nth, outcome) in outcomes.into_iter().enumerate() {
            match (outcome, &order.remedy) {
                (Tried::Failed(_), Remedy::Refund(parcels)) => {
                    self.settle(parcels.get(nth).copied(), Settlement::Refunded).await?;
                }
                (Tried::Failed(error), &Remedy::Fail { recall }) => {
                    self.settle(recall, Settlement::Undone).await?;
                    return Err(error);
                }
                (Tried::Unknown(error), Remedy::Fail { .. }) => return Err(error),
                _ => {}
            }
        }
        self.ledger(|ledger| ledger.closed_orders.insert(order.id));
        // The replay must find the same verdicts and winners.
        if order.id.is_multiple_of(3) || matches!(order.shipment, Shipment::Swapped(..)) {
            self.attempt.sleep(&order.id.to_string(), Duration::from_secs(2)).await?;
        }
        Ok(0)
    }

    /// Deferrals double, so a third would outlast the run.
    fn is_older_release(&self, step: Step) -> bool {
        self.ledger(|ledger| ledger.runs(step.0).deferrals) < 2
            && !self.stage.is_calm()
            && self.stage.random.percent(50)
    }

    /// The step that only the newer release has.
    async fn print_label(&self, parcel: Step) -> Result<(), StepError> {
        self.give_up_children(&format!("prints the label of {parcel:?}"));
        let body = || async {
            if self.ledger(|ledger| ledger.runs(parcel.0).plain) > 0 {
                self.cover("new steps before a swapped step");
            }
            Ok::<_, Failure>(())
        };
        self.attempt.step(&format!("{} label", parcel.0), body).await
    }

    async fn settle(&self, parcel: Option<Id>, settlement: Settlement) -> Result<(), StepError> {
        let Some(parcel) = parcel else { return Ok(()) };
        let name = format!("{parcel} {settlement:?}");
        let body = || async {
            self.cover(if settlement == Settlement::Undone { "recalls" } else { "refunds" });
            self.judge(|oracle| {
                oracle.note_program(self.job, &format!("has parcel {name}"));
                oracle.programs.courier.settle(parcel, settlement);
                oracle.programs.courier.balance(parcel)
            });
            self.may_die(2).await;
            Ok::<_, Failure>(())
        };
        self.attempt.step(&name, body).await
    }

    async fn ship(
        &self,
        order: &Order,
        step: Step,
        policy: Policy,
    ) -> Result<Tried<u64>, StepError> {
        if let Some(limit) = order.limit {
            if let Some(tried) = self.race(order.id, self.try_step(step, policy), limit).await? {
                return Ok(tried);
            }
            self.cover("tries that lose a race");
        }
        self.try_step(step, policy).await
    }

    /// A release without `try_step` takes a permanent error for a certain failure. Awa shields it only from the doubt of
    /// tries, so the error is passed on if a plain run may have had an effect.
    async fn ship_or_else(&self, step: Step) -> Result<Tried<u64>, StepError> {
        let before = self.ledger(|ledger| *ledger.runs(step.0));
        let shipped = self.attempt.step(&step.0.to_string(), || self.body(step, Caller::Step));
        let error = match shipped.await {
            Ok(value) => return Ok(Tried::Done(value)),
            Err(error) => error,
        };
        if error.failure().is_unsupported() {
            self.cover("deferred rollbacks");
            self.judge(|oracle| oracle.rollback_is_deferred(self.job, step));
        }
        let is_replayed = self.ledger(|ledger| ledger.runs(step.0).plain) == before.plain;
        let follows_tries = before.was_tried && before.plain == 0 && !error.failure().is_unknown();
        let is_caught = error.failure().is_permanent() && (is_replayed || follows_tries);
        if is_caught { Ok(Tried::Failed(error)) } else { Err(error) }
    }

    pub(super) async fn try_step(
        &self,
        step: Step,
        policy: Policy,
    ) -> Result<Tried<u64>, StepError> {
        let Policy { tries, backoff, timeout } = policy;
        let settings = StepPolicy::new().attempts(tries).backoff(backoff).timeout(timeout);
        // The failure is stored before the handler sees it.
        self.give_up_children(&format!("tries {step:?}"));
        self.ledger(|ledger| ledger.runs(step.0).was_tried = true);
        let body = || self.body(step, Caller::Try(policy));
        let tried = self.attempt.try_step(&step.0.to_string(), settings, body).await;
        self.judge(|oracle| match &tried {
            Ok(tried) => oracle.tries_end(self.job, step, policy, tried.into()),
            Err(error) => {
                require!(self.is_interruption(error, oracle), "gets an error from a try: {error}");
                Ok(())
            }
        });
        tried
    }

    async fn delegate(&self, order: &Order, id: Id) -> Result<Vec<Tried<u64>>, StepError> {
        let spawned = self.take_spawned(id);
        if let (Spawned::Job(child), Some(limit)) = (&spawned, order.limit) {
            if let Some(value) = self.race(order.id, child.clone().result(), limit).await? {
                return Ok(vec![Tried::Done(value)]);
            }
            self.cover("children that lose a race");
            if order.id.is_multiple_of(2) {
                self.ledger(|ledger| {
                    ledger.cancelled.insert(id);
                    ledger.withdrawn.insert(id);
                });
                let jobs = [child.id()];
                let cancel =
                    || async { self.attempt.client().cancel(&jobs, GRACE).await.map(drop) };
                self.attempt.step(&format!("{id} cancel"), cancel).await?;
            }
        }
        self.give_up_children(&format!("asks for the verdict on {id}"));
        self.stage.audit();
        let subjects = order.subjects();
        let doubts =
            Vec::from_iter(subjects.iter().map(|id| self.ledger(|it| it.is_in_doubt(*id))));
        let outcomes = match (spawned, &order.shipment) {
            (Spawned::Job(child), _) => vec![child.try_result().await?],
            (Spawned::Batch(batch), _) => vec![map_done(batch.try_result().await?, |()| 0)],
            (Spawned::All(all), Shipment::Members(..)) => {
                self.cover("outcomes of members");
                all.outcomes().await?
            }
            (Spawned::All(all), _) => {
                vec![map_done(all.try_results().await?, |all| all.into_iter().fold(0, mix))]
            }
        };
        self.stage.audit();
        self.judge(|oracle| {
            require!(outcomes.len() == subjects.len(), "gets {} outcomes", outcomes.len());
            outcomes.iter().enumerate().try_for_each(|(nth, outcome)| {
                oracle.child_ends(self.job, subjects[nth], outcome.into(), doubts[nth])
            })
        });
        Ok(outcomes)
    }

    /// Returns `None` if a sleep of `limit` ends before the event.
    pub(super) async fn race<T>(
        &self,
        id: Id,
        event: impl Future<Output = Result<T, StepError>>,
        limit: Duration,
    ) -> Result<Option<T>, StepError> {
        let finish = |output| {
            self.give_up_children(&format!("decides the race {id}"));
            output
        };
        let mut has_slept = false;
        let event = async { event.await.map(Some).map(finish) };
        let sleep = async {
            has_slept = true;
            self.ledger(|it| *it.race(id).sleep_began_after.get_or_insert_with(Instant::now));
            self.attempt.sleep(&format!("{id} sleep"), limit).await.map(|()| finish(None))
        };
        let name = format!("{id} race");
        let first = if id % 4 < 2 {
            self.attempt.race(&name, event, sleep).await
        } else {
            self.attempt.race(&name, sleep, event).await
        };
        self.judge(|oracle| match &first {
            Ok(Some(_)) => oracle.race_ends(self.job, id, limit, Winner::Event),
            Ok(None) => oracle.race_ends(self.job, id, limit, Winner::Sleep),
            Err(error) => {
                let is_suspended = error.failure().is_snooze() && !self.attempt.is_stop_requested();
                let is_sleeping = has_slept && is_suspended && oracle.is_orderly();
                let race = oracle.programs.race(id);
                race.has_failed |= error.failure().is_permanent();
                if is_sleeping {
                    race.sleep_began_before.get_or_insert_with(Instant::now);
                }
                Ok(())
            }
        });
        first
    }
}

fn map_done<T>(tried: Tried<T>, value: impl FnOnce(T) -> u64) -> Tried<u64> {
    match tried {
        Tried::Done(done) => Tried::Done(value(done)),
        Tried::Failed(error) => Tried::Failed(error),
        Tried::Unknown(error) => Tried::Unknown(error),
        _ => unreachable!("the oracle knows every verdict"),
    }
}
