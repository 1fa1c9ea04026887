//! The workers of two installations share their concurrency.

use std::sync::Arc;

use awa::testing::World;
use awa::{Client, Installations};
use tokio::time::{Instant, sleep};

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::settings::{QUEUE, SIDE_QUEUE, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND};
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let settings = Settings { concurrency: 3, ..Settings::patient(&stage.random) };
    let site = Site::open(stage, settings).await?;
    let (near, far) = (site.probe(), site.probe());
    site.shut_down(&near).await?;
    let other = Client::with_driver(awa::testing::driver(World::new(6, 2, 4)), "awa").await?;
    let other = other.on_host(Arc::new(site.process.clone()));
    other.declare_queue(QUEUE, 1).await?;
    other.declare_queue(SIDE_QUEUE.0, 1).await?;
    let all = Installations::new().with_client("near", site.client.clone())?;
    let all = all.with_client("far", other.clone())?;
    let (desk, process) = (Arc::clone(&site.desk), site.process.id);
    let workers = all.start(move |client| settings.worker(client, &desk, process)).await?;

    site.idle().await;
    let sent_at = Instant::now();
    site.client.enqueue_many(vec![near.job(); 5]).await?;
    let mut running = near.starts("shared capacity", 3, site.promptly_since(sent_at)).await?;
    other.enqueue(far.job()).await?;
    sleep(POLL + PROMPT).await;
    far.is_waiting("full shared capacity")?;
    near.is_waiting("full shared capacity")?;

    let freed = near.complete(near.found("handler", running.pop_front())?).await?;
    let handler = far.start("capacity for the least busy", site.promptly(freed)).await?;
    sleep(POLL).await;
    near.is_waiting("full shared capacity")?;
    let freed_at = far.conclude(handler, Verdict::Succeed).await?.at;
    running.push_back(near.start("returned capacity", site.promptly_since(freed_at)).await?);
    near.complete_all(running).await?;
    near.complete(near.start("returned capacity", site.promptly_since(freed_at)).await?).await?;

    let stats = workers.shutdown(25 * SECOND).await?;
    near.same("counters of all installations", [stats.claimed, stats.completed], [6, 6])?;
    site.deploy().await?;
    Ok(site)
}
