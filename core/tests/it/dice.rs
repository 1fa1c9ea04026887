//! Seeded random numbers. The library's tests include this file with `#[path]`.

/// A linear congruential generator.
pub struct Dice(pub u64);

impl Dice {
    /// Returns a number below `n`, and below 2³¹.
    pub fn below(&mut self, n: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }

    /// Returns an index below `len`.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }
}
