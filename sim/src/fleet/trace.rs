//! Records events, to explain a violation and to compare runs.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tokio::time::Instant;

/// The most events shown about a violation's subjects, and the most faults shown among them.
const SHOWN: usize = 20;

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Subject {
    /// A job, by the number in its args. Ids can repeat after a failover.
    Job(u64),
    Key(u64),
    /// A change to the limits of a queue.
    Limits,
    /// A fault, or anything else that can affect every job.
    Fleet,
}

pub(super) struct Trace {
    begun: Instant,
    events: Vec<(Duration, Vec<Subject>, String)>,
}

impl Trace {
    pub(super) fn new() -> Self {
        Self { begun: Instant::now(), events: Vec::new() }
    }

    pub(super) fn note(&mut self, subjects: &[Subject], event: String) {
        self.events.push((self.begun.elapsed(), subjects.to_vec(), event));
    }

    /// A logical clock: the number of events so far.
    pub(super) fn tick(&self) -> usize {
        self.events.len()
    }

    pub(super) fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.events.hash(&mut hasher);
        hasher.finish()
    }

    /// The last events about `subjects`, with the faults from a minute before the first of them.
    pub(super) fn about(&self, subjects: &[Subject]) -> Vec<String> {
        let newest = |of: &[Subject]| -> Vec<usize> {
            let is_about = |at: &usize| self.events[*at].1.iter().any(|s| of.contains(s));
            (0..self.events.len()).rev().filter(is_about).take(SHOWN).collect()
        };
        let mut shown = newest(subjects);
        let first = shown.last().map_or(self.begun.elapsed(), |at| self.events[*at].0);
        let is_near = |at: &usize| self.events[*at].0 + Duration::from_secs(60) >= first;
        shown.extend(newest(&[Subject::Fleet]).into_iter().filter(is_near));
        shown.sort_unstable();
        shown.dedup();
        let line = |at: usize| {
            let (time, _, event) = &self.events[at];
            format!("{:9.3} s  {event}", time.as_secs_f64())
        };
        shown.into_iter().map(line).collect()
    }
}
