//! The guide's blocking handler and observer.

use awa::{Attempt, AttemptOutcome, Failure, JobArgs, JobState, Worker, testing};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize, JobArgs)]
#[job(kind = "resize_album")]
struct Album {
    photos: Vec<String>,
}

fn resize(photo: &str) -> std::io::Result<()> {
    if photo.is_empty() { Err(std::io::Error::other("no such photo")) } else { Ok(()) }
}

async fn resize_all(attempt: Attempt, album: Album) -> Result<(), Failure> {
    let work = move || {
        for photo in &album.photos {
            if attempt.is_stopping() {
                return Err(Failure::stopped());
            }
            resize(photo)?;
        }
        Ok(())
    };
    tokio::task::spawn_blocking(work).await?
}

fn report(outcome: &AttemptOutcome) {
    if outcome.state() == JobState::Failed {
        let (job, error) = (outcome.attempt().job(), outcome.error().unwrap_or_default());
        eprintln!("job {job} failed ({:?}): {error}", outcome.kind());
    }
}

#[tokio::test]
async fn blocking_work_runs_until_its_attempt_stops() -> anyhow::Result<()> {
    let album = Album { photos: vec!["cat.jpg".to_owned()] };
    let jobs = testing::client(&["default"]).await?;
    jobs.enqueue(album.clone()).await?;
    let worker = Worker::new(jobs).queue("default", 1).handler(resize_all).observe(report);
    assert_eq!(testing::drain(worker).await?[0].state, JobState::Completed);

    let attempt = testing::attempt(album.clone()).await?;
    testing::cancel(&attempt);
    assert_eq!(resize_all(attempt, album).await, Err(Failure::stopped()));
    Ok(())
}
