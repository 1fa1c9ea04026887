//! What every operation is made of: a transaction, and questions with typed answers.

pub(crate) mod books;
pub(crate) mod part;
pub(crate) mod replay;
pub(crate) mod walk;

use alloc::format;
use alloc::string::ToString;
use alloc::vec::{IntoIter, Vec};
use core::future::Future;

use crate::fault::Fault;
use crate::reply::answers::Answer;
use crate::reply::{Refusal, Reply};
use crate::step::Step;

/// An operation of the engine as a plain value: one transaction.
pub trait Operation: Send {
    /// The result. A refusal is none: nothing changed then, and the operation can be tried again.
    type Outcome: Send;

    /// Runs the operation in `tx`, which is committed after `Ok` and undone after `Err`.
    fn run<T: Transaction>(self, tx: &mut T) -> impl Future<Output = Ended<Self::Outcome>> + Send;
}

/// The transaction that an operation runs in.
pub trait Transaction: Send {
    /// Runs `steps` in order, in one flush, and gives a reply for each up to the first refusal. If
    /// it `commits`, nothing is left to decide: COMMIT is in the flush, and the replies come once
    /// it is confirmed.
    fn flush(
        &mut self,
        steps: Vec<Step>,
        commits: bool,
    ) -> impl Future<Output = Result<Vec<Reply>, Lost>> + Send;

    /// Sends a question in one flush and reads its answer.
    fn ask<A: Ask>(&mut self, question: A) -> impl Future<Output = Result<A::Answer, Stop>> + Send {
        exchange(self, question, false)
    }

    /// Sends a question with COMMIT in the flush and reads its answer.
    fn last<A: Ask>(
        &mut self,
        question: A,
    ) -> impl Future<Output = Result<A::Answer, Stop>> + Send {
        exchange(self, question, true)
    }
}

pub(crate) async fn exchange<T: Transaction + ?Sized, A: Ask>(
    tx: &mut T,
    question: A,
    commits: bool,
) -> Result<A::Answer, Stop> {
    let mut steps = Vec::new();
    let asked = question.ask(&mut steps);
    let replies = send(tx, steps, commits).await;
    answer::<A>(asked, replies)
}

/// Separate from [`exchange`], so that it is not compiled again for each question.
async fn send<T: Transaction + ?Sized>(
    tx: &mut T,
    steps: Vec<Step>,
    commits: bool,
) -> Result<Replies, Lost> {
    let replies = if steps.is_empty() { Vec::new() } else { tx.flush(steps, commits).await? };
    Ok(Replies(replies.into_iter()))
}

fn answer<A: Ask>(asked: A::Asked, replies: Result<Replies, Lost>) -> Result<A::Answer, Stop> {
    let Ok(mut replies) = replies else { return Err(Stop::Lost) };
    let answer = A::read(asked, &mut replies);
    if answer.is_ok()
        && let Some(stop) = replies.surplus()
    {
        return Err(stop);
    }
    answer
}

/// The storage gave no replies, which ends the operation. The driver knows why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Lost;

/// Why a question has no answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Stop {
    /// A step was refused; the transaction is undone.
    Refused(Refusal),
    /// A reply or a count is wrong.
    Fault(Fault),
    /// See [`Lost`].
    Lost,
}

/// How a part of an operation ended: with a value, or with the whole operation and its outcome.
pub type Ended<T, O = T> = Result<T, End<O>>;

/// Why an operation ended before its last line. Its transaction is undone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum End<O> {
    /// There is nothing to do, or something is in the way.
    With(O),
    /// A question has no answer.
    Stop(Stop),
}

impl<O> End<O> {
    /// Converts the outcome, if there is one.
    pub(crate) fn map<P>(self, convert: impl FnOnce(O) -> P) -> End<P> {
        match self {
            Self::With(outcome) => End::With(convert(outcome)),
            Self::Stop(stop) => End::Stop(stop),
        }
    }

    /// Replaces a refusal by `outcome`.
    pub(crate) fn refused_as(self, outcome: O) -> Self {
        if let Self::Stop(Stop::Refused(_)) = self { Self::With(outcome) } else { self }
    }
}

impl From<Lost> for Stop {
    fn from(Lost: Lost) -> Self {
        Self::Lost
    }
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl<O, S: Into<Stop>> From<S> for End<O> {
    fn from(stop: S) -> Self {
        Self::Stop(stop.into())
    }
}

/// Steps that are sent together, and the type of their answers: one of [`crate::step::ask`], several as a tuple, an
/// `Option` or a `Vec`.
pub trait Ask: Send {
    /// The typed answer.
    type Answer: Send;
    /// The part of the question that is needed to read its answer.
    type Asked: Send;

    /// Appends the question's steps.
    fn ask(self, steps: &mut Vec<Step>) -> Self::Asked;

    /// Reads the replies to all these steps, so that no refusal is overlooked because of an earlier
    /// reply.
    ///
    /// # Errors
    /// A refusal, or a reply that doesn't fit.
    fn read(asked: Self::Asked, replies: &mut Replies) -> Result<Self::Answer, Stop>;
}

/// The unread replies to one flush.
#[derive(Debug)]
pub struct Replies(pub(crate) IntoIter<Reply>);

impl Replies {
    /// The fault of a reply that no step has asked for.
    fn surplus(&mut self) -> Option<Stop> {
        self.0.next().map(|extra| unexpected("no step", Some(&extra)))
    }

    pub(crate) fn next<A: Answer>(&mut self, step: &'static str) -> Result<A::Value, Stop> {
        let Some(reply) = self.0.next() else { return Err(unexpected(step, None)) };
        if let Reply::Refused(refusal) = reply {
            return Err(Stop::Refused(refusal));
        }
        if let Reply::BodyMissing { job } = reply {
            return Err(Fault::JobBodyMissing { job }.into());
        }
        A::read(reply).map_err(|reply| unexpected(step, Some(&reply)))
    }
}

pub(crate) fn unexpected(step: &str, reply: Option<&Reply>) -> Stop {
    let reply = reply.map_or_else(|| "nothing".to_string(), |r| format!("{r:?}"));
    Fault::UnexpectedReply { step: step.to_string(), reply }.into()
}

/// A question of one step is an operation.
impl<A: Ask> Operation for A {
    type Outcome = A::Answer;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<A::Answer> {
        Ok(tx.last(self).await?)
    }
}

impl<A: Ask> Ask for Option<A> {
    type Answer = Option<A::Answer>;
    type Asked = Option<A::Asked>;

    fn ask(self, steps: &mut Vec<Step>) -> Self::Asked {
        self.map(|question| question.ask(steps))
    }

    fn read(asked: Self::Asked, replies: &mut Replies) -> Result<Self::Answer, Stop> {
        asked.map(|asked| A::read(asked, replies)).transpose()
    }
}

impl<A: Ask> Ask for Vec<A> {
    type Answer = Vec<A::Answer>;
    type Asked = Vec<A::Asked>;

    fn ask(self, steps: &mut Vec<Step>) -> Self::Asked {
        self.into_iter().map(|question| question.ask(steps)).collect()
    }

    fn read(asked: Self::Asked, replies: &mut Replies) -> Result<Self::Answer, Stop> {
        asked.into_iter().map(|asked| A::read(asked, replies)).collect()
    }
}

macro_rules! tuples {
    ($($($name:ident $place:tt),+;)+) => {
        $(impl<$($name: Ask),+> Ask for ($($name,)+) {
            type Answer = ($($name::Answer,)+);
            type Asked = ($($name::Asked,)+);

            fn ask(self, steps: &mut Vec<Step>) -> Self::Asked {
                ($(self.$place.ask(steps),)+)
            }

            fn read(asked: Self::Asked, replies: &mut Replies) -> Result<Self::Answer, Stop> {
                Ok(($($name::read(asked.$place, replies)?,)+))
            }
        })+
    };
}

tuples! {
    A 0, B 1;
    A 0, B 1, C 2;
    A 0, B 1, C 2, D 3;
}

/// Defines a question of one step.
macro_rules! question {
    (#[$doc:meta] $name:ident -> $answer:ident) => {
        #[$doc]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub struct $name;
        $crate::operation::question! { impl $name -> $answer, |_question| Step::$name }
    };
    (#[$doc:meta] $name:ident { $($field:ident: $type:ty),+ } -> $answer:ident) => {
        #[$doc]
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub struct $name { $(pub $field: $type),+ }
        $crate::operation::question! {
            impl $name -> $answer, |question| Step::$name { $($field: question.$field),+ }
        }
    };
    (impl $name:ident -> $answer:ident, |$question:ident| $step:expr) => {
        impl $crate::operation::Ask for $name {
            type Answer = <$crate::reply::answers::$answer as $crate::reply::answers::Answer>::Value;
            type Asked = ();

            fn ask(self, steps: &mut Vec<Step>) {
                let $question = self;
                steps.push($step);
            }

            fn read(
                (): (),
                replies: &mut $crate::operation::Replies,
            ) -> Result<Self::Answer, $crate::operation::Stop> {
                replies.next::<$crate::reply::answers::$answer>(stringify!($name))
            }
        }
    };
}
pub(crate) use question;
