//! The values that a setting may have had over time.

/// Each value, with the tick by which it was certainly replaced.
pub(super) struct Setting<T>(Vec<(T, Option<usize>)>);

impl<T: Default> Default for Setting<T> {
    fn default() -> Self {
        Self(vec![(T::default(), None)])
    }
}

impl<T> Setting<T> {
    /// A call may store this value from now on.
    pub(super) fn propose(&mut self, value: T) {
        self.0.push((value, None));
    }

    /// The last proposal was rejected.
    pub(super) fn withdraw(&mut self) {
        self.0.pop();
    }

    /// The last proposal has committed by `tick`.
    pub(super) fn confirm(&mut self, tick: usize) {
        for (_, until) in self.0.iter_mut().rev().skip(1) {
            until.get_or_insert(tick);
        }
    }

    /// A failover may have lost what was confirmed after `tick`.
    pub(super) fn rewind(&mut self, tick: usize) {
        for (_, until) in &mut self.0 {
            until.take_if(|at| *at > tick);
        }
    }

    /// The values that may have been in force at some time since `tick`. There is at least one.
    pub(super) fn since(&self, tick: usize) -> impl Iterator<Item = &T> {
        let values = self.0.iter().filter(move |(_, until)| until.is_none_or(|at| at > tick));
        values.map(|(value, _)| value)
    }
}
