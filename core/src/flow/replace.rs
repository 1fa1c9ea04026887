//! Changes a queue's grouping although groups are paused, once an operator has agreed to end those pauses.

use alloc::string::String;
use alloc::vec::Vec;

use super::Limits;
use crate::fault::UserError;
use crate::names::QueueName;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{EndGroupPauses, LockLimits, SetLimits, WaitBriefly};

/// Resumes some groups, and replaces or removes the queue's limits. If the limits are rejected, the groups stay paused.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReplaceLimits {
    /// The queue.
    pub queue: QueueName,
    /// `None` removes the limits.
    pub limits: Option<Limits>,
    /// The groups whose pauses may end. The pause of any other group still rejects a new grouping.
    pub resumed: Vec<String>,
}

impl Operation for ReplaceLimits {
    /// As for `SetLimits`.
    type Outcome = Result<bool, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { queue, limits, resumed } = self;
        let lock = LockLimits { queue: queue.clone() };
        let resume = EndGroupPauses { queue: queue.clone(), groups: resumed };
        match tx.ask((WaitBriefly, lock, resume, SetLimits { queue, limits })).await?.3 {
            Ok(is_changed) => Ok(Ok(is_changed)),
            Err(error) => Err(End::With(Err(error))),
        }
    }
}
