//! Obtains places for a worker that shares its concurrency with those of other installations.

use awa_driver::core::Span;
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::scheduler::QueueNo;

use super::Claimer;
use crate::worker::places::Member;

/// How often a congested worker checks whether its outcomes have been stored.
const RECHECK_AFTER: Span = Span::from_ms(20);

impl Claimer {
    /// Gives up the places that the scheduler does not need, and takes those that are free.
    pub(super) fn share_places(&mut self, now: Tick) {
        let Some(member) = &self.plan.places else { return };
        self.is_congested = self.plan.runner.ends.is_full();
        for (queue, name) in (0..).map(QueueNo).zip(self.plan.queues.keys()) {
            let is_due = self.limited.due_at(queue).is_some_and(|at| at <= now);
            let mut demand = self.scheduler.demand(queue, is_due, now);
            if self.is_congested {
                (demand.waiting, demand.claims) = (0, false);
            }
            self.scheduler.set_places(queue, member.update(name, demand));
        }
    }

    /// When the demand that was reported at `now` changes by itself.
    pub(super) fn demand_changes_at(&self, now: Tick) -> Option<Tick> {
        self.plan.places.as_ref()?;
        let changes = (0..self.plan.queues.len()).map(QueueNo).flat_map(|queue| {
            [self.scheduler.demand_changes_at(queue, now), self.limited.due_at(queue)]
        });
        let recheck = self.is_congested.then(|| now.after(RECHECK_AFTER));
        changes.chain([recheck]).flatten().filter(|at| *at > now).min()
    }
}

/// Waits until a member may have been given places.
pub(super) async fn dealt(member: Option<&Member>) {
    match member {
        Some(member) => member.dealt().await,
        None => std::future::pending().await,
    }
}
