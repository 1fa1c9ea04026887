//! A named rate that all handlers take, and the guarantee about it.
//!
//! The oracle sees no reservations. It knows only that a call's start was granted between the handler's request and its
//! return, which stays true when a process is frozen or a response is late.

use std::time::Duration;

use awa::{Attempt, Failure, Rate};
use tokio::time::Instant;

use super::handler::Task;
use super::oracle::Oracle;
use super::stage::Stage;

pub(super) const NAME: &str = "api";
/// Its cost takes longer to drain than an attempt waits.
const COSTLY: u32 = 90;

/// Somewhat less than the producers ask for.
pub(super) fn rate() -> Rate {
    Rate::per_second(7).burst(COSTLY + 10)
}

/// A call that a handler was allowed to make.
pub(super) struct Call {
    asked_at: Instant,
    cost: u32,
}

pub(super) async fn take(stage: &Stage, attempt: &Attempt, task: &Task) -> Result<(), Failure> {
    let cost = if task.number % 40 == 39 { COSTLY } else { 1 + (task.number % 4) as u32 };
    let asked_at = Instant::now();
    let taken = attempt.take_rate(NAME, cost).await;
    let mut oracle = stage.oracle.lock();
    match &taken {
        Ok(()) => oracle.check_call(task, Call { asked_at, cost }),
        Err(failure) if failure.is_snooze() => oracle.limited.cover("declined calls"),
        Err(failure) => oracle.require(!failure.is_permanent(), task, "usable rate"),
    }
    taken
}

impl Oracle {
    /// No interval that ends now contains more cost than the burst and what the rate adds.
    fn check_call(&mut self, task: &Task, call: Call) {
        if call.cost == COSTLY {
            self.limited.cover("costly calls");
        }
        let place = self.calls.partition_point(|other| other.asked_at <= call.asked_at);
        self.calls.insert(place, call);
        let mut cost = 0;
        let mut least_left = i128::MAX;
        for earlier in self.calls.iter().rev() {
            cost += i128::from(earlier.cost);
            least_left = least_left.min(allowed(earlier.asked_at.elapsed()) - cost);
        }
        if least_left == 0 {
            self.limited.cover("exhausted named rates");
        }
        self.require(least_left >= 0, task, "named rate");
    }
}

fn allowed(within: Duration) -> i128 {
    let added = within.as_micros() * u128::from(rate().count()) / rate().period().as_micros();
    i128::from(rate().max_burst()) + added.cast_signed()
}
