//! A batch with an unsuccessful member starts no job but its `then` follow-up.

use awa::JobState;

use super::Workflows;
use crate::fleet::oracle::Oracle;

impl Workflows {
    /// Whether the batch is strict, and one of its members was ever found failed or cancelled.
    pub(super) fn may_have_failed(&self, batch: u64) -> bool {
        self.strict_batches.contains(&batch)
            && self.members(batch).any(|member| self.unsuccessful.contains(&member))
    }
}

impl Oracle {
    /// Judges the start of a job that has waited for the batch.
    pub(super) fn check_members_succeeded(&mut self, number: u64, batch: u64) {
        let is_follow_up = number == batch;
        if is_follow_up && !self.workflows.strict_batches.contains(&batch) {
            return;
        }
        // A member without states was never added, or has not finished, which another check reports.
        let is_unsuccessful = |member: &u64| {
            let states = self.states(*member);
            !states.is_empty() && !states.contains(&JobState::Completed)
        };
        let member = self.workflows.members(batch).find(is_unsuccessful);
        if let Some(member) = member {
            self.blame(number, member, &format!("starts, but the member {member} did not succeed"));
        }
    }
}
