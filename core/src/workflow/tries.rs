//! How a step with its own attempts records them.

use alloc::format;
use alloc::string::String;

use crate::attempt::identity::AttemptId;
use crate::fault::UserError;
use crate::operation::part::within_another;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::ForgetEntries;
use crate::workflow::operations::Record;
use crate::workflow::promise::{Entry, PromiseKind};

/// No handler can use a control character. A tab would tell every release that the handler has caught a failure.
pub(crate) const TRY_SEPARATOR: char = '\u{1f}';

/// One of the entries that a try of a step stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TryPart {
    /// Stored before the try, so that it counts if its worker dies.
    Start,
    /// How it ended, unless it succeeded.
    End,
    /// The sleep after it.
    Backoff,
}

impl TryPart {
    const fn word(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::End => "end",
            Self::Backoff => "backoff",
        }
    }

    /// The name of this entry for the `nth` try of a step.
    #[must_use]
    pub fn name(self, step: &str, nth: u32) -> String {
        format!("{step}{TRY_SEPARATOR}{nth} {}", self.word())
    }

    /// The part that an entry's name stands for, if any.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        let (_, part) = name.split_once(TRY_SEPARATOR)?;
        [Self::Start, Self::End, Self::Backoff].into_iter().find(|it| part.ends_with(it.word()))
    }
}

/// Deletes the start of a try that does not count, if the attempt is open.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RetractTry {
    /// The attempt that stored it.
    pub attempt: AttemptId,
    /// The name of its [`TryPart::Start`].
    pub start: String,
}

impl Operation for RetractTry {
    type Outcome = Result<(), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { attempt, start } = self;
        // Writing it again takes the attempt's lock, and finds out whether the attempt is open.
        let fence = Record::new(attempt, Entry::new(&start, PromiseKind::Step));
        within_another(tx, fence).await?.map_err(|error| End::With(Err(error)))?;
        tx.last(ForgetEntries { job: attempt.receipt.job, names: alloc::vec![start] }).await?;
        Ok(Ok(()))
    }
}
