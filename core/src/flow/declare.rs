//! Applies the limits that code declares at every start, without undoing an operator's changes.

use super::{FlowRead, Limits};
use crate::fault::UserError;
use crate::names::QueueName;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{
    AwaitStandby, LockLimits, ReadDeclaredLimits, ReadFlow, SetLimits, StoreDeclaredLimits,
    WaitBriefly,
};

/// Stores a queue's declaration, and applies the settings in which it differs from the previous declaration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeclareLimits {
    queue: QueueName,
    limits: Limits,
}

/// The effect of a declaration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LimitsDeclared {
    /// The previous declaration.
    pub previous: Option<Limits>,
    /// The limits that applied before.
    pub before: Option<Limits>,
    /// The limits that apply now.
    pub after: Option<Limits>,
}

impl DeclareLimits {
    /// Declares `limits` for a queue that exists.
    ///
    /// # Errors
    /// The limits are invalid.
    pub fn new(queue: QueueName, limits: Limits) -> Result<Self, UserError> {
        limits.check()?;
        Ok(Self { queue, limits: limits.into_stored() })
    }

    /// The declared limits, in the precision with which they are stored.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    fn decide(&self, previous: Option<&Limits>, flow: FlowRead) -> LimitsDeclared {
        let before = flow.settings.and_then(|settings| settings.limits);
        let after = if previous == Some(&self.limits) {
            before.clone()
        } else {
            let none = Limits::new();
            let previous = previous.unwrap_or(&none);
            let merged = before.as_ref().map(|it| it.with_changes(previous, &self.limits));
            // For example, an operator's limit for each group is invalid once the declaration has no groups.
            Some(merged.filter(|it| it.check().is_ok()).unwrap_or_else(|| self.limits.clone()))
        };
        LimitsDeclared { previous: previous.cloned(), before, after }
    }
}

impl Operation for DeclareLimits {
    type Outcome = Result<LimitsDeclared, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let queue = || self.queue.clone();
        let read = || (ReadDeclaredLimits { queue: queue() }, ReadFlow { queue: queue() });
        // Most starts change nothing, and need no lock.
        let (previous, flow) = tx.ask(read()).await?;
        if previous.as_deref() == Some(&self.limits) {
            tx.last(AwaitStandby).await?;
            return Ok(Ok(self.decide(previous.as_deref(), *flow)));
        }
        let (previous, flow) =
            tx.ask((WaitBriefly, LockLimits { queue: queue() }, read())).await?.2;
        let declared = self.decide(previous.as_deref(), *flow);
        if declared.after != declared.before {
            let set = tx.ask(SetLimits { queue: queue(), limits: declared.after.clone() }).await?;
            set.map_err(|error| End::With(Err(error)))?;
        }
        tx.last(StoreDeclaredLimits { queue: self.queue, limits: self.limits }).await?;
        Ok(Ok(declared))
    }
}
