//! Mistakes with dead letters.

use awa_core::ops::PruneOutcome;
use awa_core::{Ring, Slot, Step};
use awa_model_tests::world::{Mutation, World, invariant};

use super::{History, Verdict, checked, completed, failed};
use crate::world_common::*;

pub(super) const CAUGHT: &[(Mutation, History, &[&str])] = &[
    (Mutation::DeadLetterNarrow, dead, &[invariant::TERMINAL_HAS_RETAINED_READY_BODY]),
    (Mutation::DeadLetterAgeNotReadAgain, pruned_early, &["DroppedInsideFloor"]),
    (Mutation::KeptCompletedStay, kept, &[invariant::NO_JOB_TWICE]),
];

fn dead(w: &mut World) -> Verdict {
    alone(w, A, &Step::KeepDeadLetters { queue: queue(), on: true, completed: false });
    failed(w);
    checked(w)
}

fn pruned_early(w: &mut World) -> Verdict {
    dead(w);
    rotate(w, Ring::DeadLetter);
    let pruned = prune(w, Ring::DeadLetter, floor(50));
    matches!(pruned, PruneOutcome::Pruned { .. }).then(|| "DroppedInsideFloor".to_owned())
}

fn kept(w: &mut World) -> Verdict {
    alone(w, A, &Step::KeepDeadLetters { queue: queue(), on: true, completed: true });
    completed(w);
    alone(w, A, &Step::MoveCompleted { from: Slot(0), limit: 10 });
    checked(w)
}
