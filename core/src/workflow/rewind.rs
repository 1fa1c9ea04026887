//! The result of a retry that forgets steps or stored failures.

use alloc::string::String;
use alloc::vec::Vec;

use crate::action::{Effect, Note};
use crate::admin::retry::RetryFailedOutcome;
use crate::ids::JobId;

/// The result of retrying a job from a step or from the start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Rewound {
    /// The same as for any retry. `retried` is empty if the job was neither failed nor cancelled.
    pub retry: RetryFailedOutcome,
    /// The names of the steps, waits and signals whose outcomes were forgotten, in alphabetical order.
    pub forgotten: Vec<String>,
    /// The jobs and batches whose handles the forgotten steps held, such as their children. They are not cancelled.
    pub abandoned: Vec<JobId>,
}

impl Rewound {
    #[doc(hidden)]
    #[must_use]
    pub fn new(retry: RetryFailedOutcome, notes: &[Note]) -> Self {
        let with = |effect| notes.iter().filter(move |note| note.effect == effect);
        Self {
            retry,
            forgotten: with(Effect::Forgets).filter_map(|note| note.detail.clone()).collect(),
            abandoned: with(Effect::Abandons).map(|note| note.job).collect(),
        }
    }
}
