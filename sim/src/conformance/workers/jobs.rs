//! Cases that every driver must pass, with or without a server.

use std::future::pending;
use std::time::Duration;

use awa::{
    Attempt, CancelOutcome, EnqueueOutcome, Failure, JobState, RunningWorker, Until, Worker,
};
use tokio::sync::mpsc;

use super::{Fixture, Outcome, until};

pub(super) const GRACE: Duration = Duration::from_secs(30);

pub(super) fn succeeding(worker: Worker) -> Worker {
    worker.fallback(|_| async { Ok(()) })
}

/// Starts a worker with short heartbeat timeouts. A busy machine can exceed them, so this retries.
pub(super) async fn start_hasty(worker: impl Fn() -> Worker) -> Outcome<RunningWorker> {
    for _ in 0..5 {
        match worker().start().await {
            Err(error) if error.is_connection() => {}
            started => return Ok(started?),
        }
    }
    Ok(worker().start().await?)
}

pub(super) async fn success(f: &Fixture<'_>) -> Outcome {
    let (ran, mut runs) = mpsc::unbounded_channel();
    let mut jobs = f.client.enqueue_many(vec![f.job(); 20]).await?;
    let worker = f.worker().fallback(move |attempt: Attempt| {
        let sent = ran.send(attempt.job());
        async move { sent.map_err(|_| Failure::permanent("the case has ended")) }
    });
    let worker = worker.start().await?;
    jobs.push(f.client.enqueue(f.job()).await?);
    let all_completed = async || Ok(f.client.counts(f.queue).await?.completed == 21);
    until("all jobs are completed", all_completed).await?;
    worker.shutdown(GRACE).await?;
    let mut seen: Vec<_> = std::iter::from_fn(|| runs.try_recv().ok()).collect();
    seen.sort();
    assert_eq!(seen, jobs, "each job must run once");
    Ok(())
}

pub(super) async fn retry(f: &Fixture<'_>) -> Outcome {
    let job = f.client.enqueue(f.job()).await?;
    let worker = f.worker().fallback(|attempt: Attempt| async move {
        let failure = Failure::retry_after("not yet", Duration::from_millis(10));
        if attempt.number() == 1 { Err(failure) } else { Ok(()) }
    });
    let worker = worker.start().await?;
    let row = f.reaches(job, JobState::Completed).await?;
    assert_eq!((row.attempt.0, row.last_error.as_deref()), (2, Some("not yet")));
    worker.shutdown(GRACE).await?;
    Ok(())
}

pub(super) async fn permanent_failure(f: &Fixture<'_>) -> Outcome {
    let job = f.client.enqueue(f.job()).await?;
    let worker = f.worker().fallback(|_| async { Err(Failure::permanent("never")) });
    let worker = worker.start().await?;
    let row = f.reaches(job, JobState::Failed).await?;
    assert_eq!((row.attempt.0, row.last_error.as_deref()), (1, Some("never")));
    worker.shutdown(GRACE).await?;
    Ok(())
}

pub(super) async fn scheduled(f: &Fixture<'_>) -> Outcome {
    let due = f.client.database_time().await?.after(Duration::from_millis(500).into());
    let soon = f.client.enqueue(f.job().run_at_instant(due)).await?;
    let late = f.client.enqueue(f.job().run_in(Duration::from_secs(86_400))).await?;
    let worker = succeeding(f.worker()).start().await?;
    let row = f.reaches(soon, JobState::Completed).await?;
    assert!(row.attempted_at >= Some(due), "the job ran early: {row:?}");
    assert_eq!(f.row(late).await?.state, JobState::Scheduled);
    worker.shutdown(GRACE).await?;
    Ok(())
}

pub(super) async fn unique_keys(f: &Fixture<'_>) -> Outcome {
    let enqueue = || f.client.enqueue_keyed([f.job().key("a").unique(Until::Done)]);
    let [EnqueueOutcome::New(job)] = enqueue().await?[..] else {
        return Err("a free key must store a new job".into());
    };
    assert_eq!(enqueue().await?, [EnqueueOutcome::Exists(job)]);
    let worker = succeeding(f.worker()).start().await?;
    f.reaches(job, JobState::Completed).await?;
    worker.shutdown(GRACE).await?;
    let again = enqueue().await?;
    assert!(matches!(again[..], [EnqueueOutcome::New(_)]), "the key is still held: {again:?}");
    Ok(())
}

pub(super) async fn cancel(f: &Fixture<'_>) -> Outcome {
    let (started, mut starts) = mpsc::unbounded_channel();
    let job = f.client.enqueue(f.job()).await?;
    let worker = f.worker().fallback(move |attempt: Attempt| {
        let _ = started.send(());
        async move {
            attempt.cancelled().await;
            Err(Failure::cancelled())
        }
    });
    let worker = worker.start().await?;
    until("the handler starts", async || Ok(starts.try_recv().is_ok())).await?;
    assert_eq!(f.client.cancel(&[job], GRACE).await?[&job], CancelOutcome::Stopped);
    assert_eq!(f.row(job).await?.state, JobState::Cancelled);
    worker.shutdown(GRACE).await?;
    Ok(())
}

/// A handler that returns during the shutdown completes its job. The job of one that doesn't is released.
pub(super) async fn shutdown(f: &Fixture<'_>) -> Outcome {
    let (started, mut starts) = mpsc::unbounded_channel();
    let (prompt, stuck) = (f.client.enqueue(f.job()).await?, f.client.enqueue(f.job()).await?);
    let worker = f.worker().fallback(move |attempt: Attempt| {
        let _ = started.send(());
        async move {
            attempt.shutting_down().await;
            if attempt.job() == stuck { pending().await } else { Ok(()) }
        }
    });
    let worker = worker.start().await?;
    for _ in 0..2 {
        until("both handlers start", async || Ok(starts.try_recv().is_ok())).await?;
    }
    worker.shutdown(Duration::from_millis(200)).await?;
    assert_eq!(f.row(prompt).await?.state, JobState::Completed);
    let row = f.row(stuck).await?;
    assert_eq!((row.state, row.attempt.0), (JobState::Available, 0));
    Ok(())
}

pub(super) async fn rescue(f: &Fixture<'_>) -> Outcome {
    let job = f.client.enqueue(f.job()).await?;
    let doomed = start_hasty(|| f.hasty_worker().maintenance(None).fallback(|_| pending())).await?;
    f.reaches(job, JobState::Running).await?;
    drop(doomed);
    let worker = start_hasty(|| succeeding(f.hasty_worker())).await?;
    let row = f.reaches(job, JobState::Completed).await?;
    assert!(row.run_lease.0 >= 2, "the job was claimed only once: {row:?}");
    worker.shutdown(GRACE).await?;
    Ok(())
}

pub(super) async fn leadership(f: &Fixture<'_>) -> Outcome {
    let leads = |worker: &RunningWorker| worker.maintenance().is_some_and(|m| m.stats().leading);
    let first = succeeding(f.worker()).start().await?;
    until("the first worker leads", async || Ok(leads(&first))).await?;
    let second = succeeding(f.worker()).start().await?;
    assert!(!leads(&second), "two workers lead");
    first.shutdown(GRACE).await?;
    until("the second worker leads", async || Ok(leads(&second))).await?;
    // Only a leader promotes a scheduled job.
    let job = f.client.enqueue(f.job().run_in(Duration::from_millis(100))).await?;
    f.reaches(job, JobState::Completed).await?;
    second.shutdown(GRACE).await?;
    Ok(())
}
