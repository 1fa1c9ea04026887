//! The bucket of a named rate, as `migrations/sql/rates.sql` keeps it.

use awa_core::flow::Rate;
use awa_core::rates::{HOLD_FOR, Reservation};
use awa_core::{Instant, Span};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Bucket {
    pub(crate) read_at: Instant,
    /// The cost that has not drained, multiplied by the period's microseconds.
    pub(crate) level: u128,
    pub(crate) hold_us: u64,
    pub(crate) held_cost: u32,
}

/// What a cost adds to the level.
fn weight(rate: Rate, cost: u32) -> u128 {
    u128::from(cost) * rate.period().as_micros()
}

/// The microseconds until `level` has drained to the burst.
fn overflow_us(rate: Rate, level: u128) -> u64 {
    level.saturating_sub(weight(rate, rate.max_burst())).div_ceil(rate.count().into()) as u64
}

impl Bucket {
    pub(super) const fn empty(now: Instant) -> Self {
        Self { read_at: now, level: 0, hold_us: 0, held_cost: 0 }
    }

    pub(super) fn drain(&mut self, rate: Rate, now: Instant) {
        let elapsed_us = now.since(self.read_at).us().unsigned_abs();
        self.read_at = now;
        self.level = self.level.saturating_sub(u128::from(elapsed_us) * u128::from(rate.count()));
        self.hold_us = self.hold_us.saturating_sub(elapsed_us);
        if self.hold_us == 0 {
            self.held_cost = 0;
        }
    }

    /// Keeps the time of the last reservation, or else the level as far as it fits the new burst.
    pub(super) fn convert(&mut self, old: Rate, new: Rate) {
        let full = weight(new, new.max_burst());
        let level = match overflow_us(old, self.level) {
            0 => full.min((self.level * weight(new, 1)).div_ceil(weight(old, 1))),
            line_us => full + u128::from(line_us) * u128::from(new.count()),
        };
        *self = Self { level, ..Self::empty(self.read_at) };
    }

    pub(super) fn reserve(&mut self, rate: Rate, cost: u32, max_wait: Span) -> Reservation {
        let filled = self.level + weight(rate, cost);
        if cost < self.held_cost {
            let behind_us = overflow_us(rate, filled + weight(rate, self.held_cost));
            if behind_us > 0 {
                return Reservation::Declined { wait: Span::from_us(behind_us.min(self.hold_us)) };
            }
            self.level = filled;
            return Reservation::Reserved { wait: Span::default() };
        }
        let wait = Span::from_us(overflow_us(rate, filled));
        if Span::from_us(2 * overflow_us(rate, self.level)) > max_wait {
            return Reservation::Declined { wait };
        }
        if wait <= max_wait {
            self.level = filled;
            self.held_cost = 0;
            return Reservation::Reserved { wait };
        }
        if self.hold_us == 0 {
            self.held_cost = cost;
            self.hold_us = (wait.us() + HOLD_FOR.us()).unsigned_abs();
        }
        Reservation::Declined { wait }
    }
}
