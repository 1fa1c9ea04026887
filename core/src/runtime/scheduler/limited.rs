//! Lends a scheduler's places to the claims of limited queues, which `runtime::limited` times.

use super::{Fault, QueueNo, Scheduler, Tick, Wake};

impl Scheduler {
    /// While a queue is limited, its lanes are neither polled nor claimed, and nothing is prefetched.
    pub fn set_limited(&mut self, queue: QueueNo, is_limited: bool) {
        self.queues[queue.0].is_limited = is_limited;
        for &place in &self.queues[queue.0].lanes {
            (self.lanes[place].wanted, self.lanes[place].paused) = (false, false);
        }
        self.handle_wake(Wake::Queue(queue));
    }

    /// How many jobs of a limited queue could start now; `None` once the worker drains.
    #[must_use]
    pub fn limited_room(&self, queue: QueueNo) -> Option<u16> {
        self.drain.is_none().then(|| self.rows(queue.0) as u16)
    }

    /// Reserves `rows` places for a limited claim, until [`Scheduler::handle_limited_claimed`].
    pub fn begin_limited_claim(&mut self, queue: QueueNo, rows: u16) {
        self.claims_in_flight += 1;
        self.queues[queue.0].asked += u32::from(rows);
    }

    /// The limited claim for `asked` jobs has ended, with `rows` of them in hand.
    ///
    /// # Errors
    /// A [`Fault`] if it took more than it asked for. The jobs are in hand all the same.
    pub fn handle_limited_claimed(
        &mut self,
        queue: QueueNo,
        asked: u16,
        rows: u16,
        now: Tick,
    ) -> Result<(), Fault> {
        self.claims_in_flight -= 1;
        let queue = &mut self.queues[queue.0];
        queue.asked -= u32::from(asked);
        queue.waits_since = queue.waits_since.or((rows > 0).then_some(now));
        queue.waiting += u32::from(rows);
        if rows > asked {
            return Err(Fault::Unbalanced {
                what: "jobs of one claim",
                expected: asked.into(),
                found: rows.into(),
            });
        }
        Ok(())
    }
}
