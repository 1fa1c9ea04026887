//! Random numbers that follow from a seed.

use std::time::Duration;

/// SplitMix64: the same seed gives the same numbers on every machine.
pub struct Chance(u64);

impl Chance {
    /// One of several sequences that a seed gives.
    pub fn new(seed: u64, sequence: u64) -> Self {
        let mut chance = Self(seed);
        Self(chance.draw() ^ sequence.wrapping_mul(0xd6e8_feb8_6659_fd93))
    }

    /// Any number.
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number from 0 to below `end`.
    pub fn below(&mut self, end: u64) -> u64 {
        self.draw() % end.max(1)
    }

    /// True once in `times`.
    pub fn once_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    /// One of `choices`, which must not be empty.
    pub fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    /// The time between two independent events that are `mean` apart on average.
    pub fn exponential(&mut self, mean: Duration) -> Duration {
        const STEPS: u64 = 1 << 32;
        let uniform = (self.below(STEPS) + 1) as f64 / STEPS as f64;
        mean.mul_f64(uniform.ln().abs())
    }

    /// A time from the first number of milliseconds to below the second.
    pub fn ms(&mut self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below(to - from))
    }
}
