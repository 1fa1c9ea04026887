//! The shipped operations that actors drive.

use awa_core::action::{MoveSurveyed, ReschedulePage, RetryPage};
use awa_core::ask::{
    AppendRequests, Beat, ForgetKeys, PollLanes, ReadHistory, ResumeQueue, TakeTurn,
};
use awa_core::ops::{
    BeginPause, Cancel, CancelClaimed, Claim, Close, DeadLetterFailed, DeleteCompleted, Ended,
    EnqueueKeyed, FireSchedule, ForceCancel, KeepCompleted, LanePoll, Lost, Promote, Prune,
    RequestCancels, Rescue, RescueSilent, Rollup, Rotate, RunRequests, SamplingPoll, StartKeyed,
    Turn,
};
use awa_core::{Operation, Refusal, Reply, Ring, Slot, Step, Transaction};

use super::{CommitWithRows, Extension, Twist};
use crate::drive::{Driving, Progress};
use crate::world::World;

macro_rules! running_operations {
    ($($name:ident: $operation:ty,)+) => {
        /// An operation under way.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[expect(missing_docs, reason = "each is named as its operation")]
        pub enum RunningOperation { $($name(Driving<$operation>),)+ }

        /// The outcome of an operation.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[expect(missing_docs, reason = "each is named as its operation")]
        pub enum Outcome { $($name(Result<<$operation as Operation>::Outcome, Refusal>),)+ }

        impl RunningOperation {
            pub(super) fn step(&mut self, world: &mut World) -> Progress<Outcome> {
                match self {
                    $(Self::$name(driving) => match driving.step(world) {
                        Progress::Stepped => Progress::Stepped,
                        Progress::Waits { on } => Progress::Waits { on },
                        Progress::Done(outcome) => Progress::Done(Outcome::$name(outcome)),
                        Progress::Failed(failure) => Progress::Failed(failure),
                    },)+
                }
            }

            /// The step that the next act runs: see [`Driving::next_step`].
            #[must_use]
            pub fn next_step(&self) -> Option<&Step> {
                match self { $(Self::$name(driving) => driving.next_step(),)+ }
            }

            /// The first step of an operation that was not started yet.
            pub(super) fn first_step(&self) -> Option<Step> {
                match self {
                    $(Self::$name(driving) => match driving.replay().turn() {
                        Turn::Ask(steps) | Turn::Last(steps) => steps.into_iter().next(),
                        Turn::Commit(_) | Turn::Rollback(_) | Turn::Bug(_) => None,
                    },)+
                }
            }
        }
    };
}

running_operations! {
    Claim: Claim,
    Poll: PollLanes,
    Close: Close,
    Commit: CommitWithRows,
    Rotate: Rotate,
    Prune: Twisted<Prune>,
    KeepCompleted: KeepCompleted,
    Rollup: Rollup,
    Promote: Promote,
    Retry: RetryPage,
    Cancel: Cancel,
    Delete: DeleteCompleted,
    RequestCancels: Twisted<RequestCancels>,
    ForceCancel: Twisted<ForceCancel>,
    Ask: AppendRequests,
    RunRequests: RunRequests,
    CancelClaimed: CancelClaimed,
    Move: MoveSurveyed,
    Reschedule: ReschedulePage,
    Rescue: Rescue,
    RescueSilent: RescueSilent,
    Beat: Beat,
    EnqueueKeyed: EnqueueKeyed,
    TakeTurn: TakeTurn,
    ForgetKeys: ForgetKeys,
    Fire: FireSchedule,
    Pause: BeginPause,
    Resume: ResumeQueue,
    Start: StartKeyed,
    IdentifyHistory: ReadHistory,
    PooledPoll: LanePoll,
    Extend: Extension,
    DeadLetter: DeadLetterFailed,
    SamplingPoll: SamplingPoll,
}

/// An operation with a [`Twist`]: steps that lock something are removed from its flushes, and it is told
/// that they ran; or one more step is added, and it isn't told.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Twisted<O> {
    operation: O,
    twist: Twist,
}

impl<O: Operation> Twisted<O> {
    pub(super) const fn new(operation: O, twist: Twist) -> Self {
        Self { operation, twist }
    }
}

impl<O: Operation> Operation for Twisted<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        self.operation.run(&mut Edited { tx, twist: self.twist }).await
    }
}

impl Twist {
    /// Whether a twisted operation leaves out this step, which locks something.
    fn omits(self, step: &Step) -> bool {
        let shuts = matches!(step, Step::ExcludeWriters { .. } | Step::Exclude { .. });
        let fences = matches!(step, Step::Fence { .. });
        shuts && self == Self::NobodyShutOut || fences && self == Self::CancelsUnfenced
    }
}

struct Edited<'a, T> {
    tx: &'a mut T,
    twist: Twist,
}

impl<T: Transaction> Transaction for Edited<'_, T> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        // Indices of the steps that are removed or added.
        let (mut places, mut edited) = (Vec::new(), Vec::new());
        for (place, step) in steps.into_iter().enumerate() {
            if self.twist.omits(&step) {
                places.push(place);
                continue;
            }
            if let (Step::Exclude { timeout_ms, .. }, Twist::ShutsClaimsFirst) = (&step, self.twist)
            {
                places.push(edited.len());
                let (ring, slot, timeout_ms) = (Ring::Claim, Slot(0), *timeout_ms);
                edited.push(Step::Exclude { ring, slot, timeout_ms });
            }
            edited.push(step);
        }
        let is_empty = edited.is_empty() && !commits;
        let mut replies =
            if is_empty { Vec::new() } else { self.tx.flush(edited, commits).await? };
        for place in places {
            if self.twist != Twist::ShutsClaimsFirst {
                replies.insert(place, Reply::Locked);
            } else if replies.get(place) == Some(&Reply::Locked) {
                replies.remove(place);
            }
        }
        Ok(replies)
    }
}
