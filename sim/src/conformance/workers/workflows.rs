//! Promises, which every driver must carry.

use std::time::Duration;

use awa::{Attempt, JobState, SignalOutcome};

use super::jobs::GRACE;
use super::{Fixture, Outcome, WAIT_LIMIT};

/// A batch's follow-up runs a step, suspends, and returns the value of a signal.
pub(super) async fn workflow(f: &Fixture<'_>) -> Outcome {
    let worker = f.worker().fallback(|attempt: Attempt| async move {
        if let Some(batch) = attempt.parents().await?.pop() {
            let members =
                attempt.step("count", || async { batch.status().await.map(|_| 2_u32) }).await?;
            let more: Option<u32> =
                attempt.signal("more").await?.wait(Duration::from_secs(3_600)).await?;
            attempt.set_result(&more.map(|more| members + more))?;
        }
        Ok(())
    });
    let worker = worker.start().await?;
    let batch = f.client.batch([f.job(), f.job()]).then(f.job()).await?;
    assert_eq!(batch.wait(WAIT_LIMIT).await?.completed, 2);
    let report = batch.follow_up().ok_or("the batch has no follow-up")?;
    let has_signal = async || Ok(f.client.workflow(report.id()).await?.steps.len() == 2);
    super::until("the follow-up has created its signal", has_signal).await?;
    f.reaches(report.id(), JobState::WaitingExternal).await?;
    let awaited = f.client.workflow(report.id()).await?.awaited;
    let token = awaited.and_then(|signal| signal.handle).ok_or("the job awaits no signal")?;
    assert_eq!(f.client.signal(&token.to_string(), &5).await?, SignalOutcome::Accepted);
    assert_eq!(report.result::<u32>(WAIT_LIMIT).await?, 7);
    worker.shutdown(GRACE).await?;
    Ok(())
}
