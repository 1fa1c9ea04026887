//! Resizes photos as a batch, builds an album from them, and then publishes it.

use std::time::Duration;

use anyhow::Context;
use awa::{Attempt, Client, Failure, Job, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "resize", queue = "photos")]
struct Resize(String);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "alert", queue = "photos", priority = 1)]
struct Alert {}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "album", queue = "photos")]
struct Album {}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "publish", queue = "photos")]
struct Publish {}

async fn resize(Resize(file): Resize) -> Result<(), Failure> {
    if !file.ends_with(".jpg") {
        return Err(Failure::permanent(format!("{file} is not a photo")));
    }
    Ok(())
}

async fn alert(attempt: Attempt, _: Alert) -> anyhow::Result<()> {
    let failed = attempt.failed_job().context("not a failure hook")?;
    println!("alert: {}", failed.error.unwrap_or_default());
    Ok(())
}

async fn album(attempt: Attempt, _: Album) -> anyhow::Result<()> {
    let photos = attempt.batch().await?.context("not a follow-up")?.progress().await?;
    Ok(attempt.set_result(&format!("{} of {} photos", photos.completed, photos.total()))?)
}

async fn publish(attempt: Attempt, _: Publish) -> anyhow::Result<()> {
    for album in attempt.parents().await? {
        println!("publishing {}", album.status().await?.value::<String>()?);
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("photos", 1).await?;

    let files = ["party.mov", "beach.jpg", "hills.jpg"];
    let members = files.map(|file| Job::from(Resize(file.into())).on_failure(Alert {}));
    let batch = jobs.batch(members).then(Album {}).await?;
    let album_job = batch.follow_up().expect("`then` adds a follow-up");
    let published = jobs.track(Job::from(Publish {}).after([&album_job])).await?;

    let worker = Worker::new(jobs.clone()).queue("photos", 1).handler(resize).handler(alert);
    let worker = worker.handler(album).handler(publish).start().await?;
    published.result::<()>(Duration::from_secs(60)).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
