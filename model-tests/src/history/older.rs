//! Prunes as a leader before v060 does.

use awa_core::ops::{Ended, Lost, Transaction};
use awa_core::{Operation, Reply, Step};

/// Runs a prune without its survey of needs, so that it drops every expired failure. For Awa's own tests.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct AsOlderLeader<O>(pub O);

impl<O: Operation> Operation for AsOlderLeader<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        self.0.run(&mut WithoutNeeds(tx)).await
    }
}

struct WithoutNeeds<'a, T>(&'a mut T);

impl<T: Transaction> Transaction for WithoutNeeds<'_, T> {
    async fn flush(&mut self, mut steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        let Some(survey) = steps.iter().position(|step| matches!(step, Step::SurveyNeeds { .. }))
        else {
            return self.0.flush(steps, commits).await;
        };
        // A harmless read keeps the replies in their places.
        steps[survey] = Step::ReadCursor;
        let mut replies = self.0.flush(steps, commits).await?;
        if let Some(reply @ Reply::CursorRead(_)) = replies.get_mut(survey) {
            *reply = Reply::NeedsSurveyed(Vec::new());
        }
        Ok(replies)
    }
}
