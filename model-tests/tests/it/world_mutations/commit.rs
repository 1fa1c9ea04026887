//! Mistakes in transactions that end an attempt with its handler's own rows.

use awa_core::ops::{Close, CommitAttempt, Finished};
use awa_core::{Exit, Span};
use awa_model_tests::drive::{Driving, Progress};
use awa_model_tests::world::World;

use super::{Verdict, checked};
use crate::world_common::*;

/// A handler's transaction has ended its attempt and isn't committed yet when another end comes.
fn committing(w: &mut World, other: impl FnOnce(&mut World, &awa_core::ClaimedJob)) -> Verdict {
    enqueue(w, 1);
    let job = claim_all(w).remove(0);
    let mut commit = Driving::new(A, CommitAttempt::new(&job, None));
    until(w, &mut commit, "CompleteCompact");
    assert_eq!(commit.step(w), Progress::Stepped);
    other(w, &job);
    finish(w, &mut commit).unwrap();
    checked(w)
}

/// The other end is a failure, stored on the general path as a rescue stores it.
pub(super) fn rescued_meanwhile(w: &mut World) -> Verdict {
    committing(w, |w, job| {
        let ending = Finished::failed(job, b"late", Some(Span::ZERO)).ending;
        let mut close =
            Driving::new(B, Close::general(vec![Exit { receipt: job.receipt, ending }]));
        if let Progress::Stepped = close.step(w) {
            finish(w, &mut close).unwrap();
        } else {
            w.crash(B);
        }
    })
}

/// The other end is a second such transaction.
pub(super) fn committed_twice(w: &mut World) -> Verdict {
    committing(w, |w, job| {
        let mut again = Driving::new(B, CommitAttempt::new(job, None));
        if let Progress::Stepped = again.step(w) {
            finish(w, &mut again).unwrap();
        } else {
            w.crash(B);
        }
    })
}
