//! A job that has ended accepts a signal only if it has failed.

use std::sync::Arc;

use awa::{JobState, SignalOutcome};

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::SECOND;

pub(super) async fn after_the_end(site: &Arc<Site>) -> Checked {
    let (verdict, state, expected) = site.random().pick(&[
        (Verdict::Succeed, JobState::Completed, SignalOutcome::JobCompleted),
        (Verdict::Permanent, JobState::Failed, SignalOutcome::Accepted),
        (Verdict::Snooze(60 * SECOND), JobState::Scheduled, SignalOutcome::JobCancelled),
    ]);
    let probe = site.probe();
    let handler = probe.launch(probe.job()).await?;
    let id = handler.attempt.job();
    let token = handler.attempt.signal("paid").await?.token().to_owned();
    let ended_at = probe.conclude(handler, verdict).await?.at;
    probe.reaches(id, state, site.promptly_since(ended_at)).await?;
    if state == JobState::Scheduled {
        site.client.cancel(&[id], SECOND).await?;
    }
    probe.same("signal after the end", site.client.signal(&token, &1).await?, expected)
}
