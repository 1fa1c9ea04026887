//! Counts how often each item is viewed. Views are frequent, so one statement stores up to a hundred.

use std::time::Duration;

use awa::{Attempt, Failure, JobArgs, State};
use serde::{Deserialize, Serialize};

use crate::Shop;

pub(crate) const CHUNK_SIZE: u32 = 100;
pub(crate) const CHUNK_DELAY: Duration = Duration::from_millis(200);

/// Records that a customer has looked at an item. After an outage, views that are a day old are not worth their backlog.
#[derive(Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "record_view", queue = "views", expires_in = Duration::from_hours(24))]
pub struct RecordView {
    pub item: String,
}

/// A view is stored under its job's id, so a retry doesn't count it twice. An unknown item fails only its own job.
pub(crate) async fn record(
    State(shop): State<Shop>,
    views: Vec<(Attempt, RecordView)>,
) -> anyhow::Result<Vec<Result<(), Failure>>> {
    let jobs: Vec<i64> = views.iter().map(|(attempt, _)| attempt.job().0).collect();
    let items: Vec<&str> = views.iter().map(|(_, view)| view.item.as_str()).collect();
    let insert = "insert into views
                  select job, item from unnest($1::bigint[], $2::text[]) as v (job, item) join stock using (item)
                  on conflict (job) do update set item = excluded.item returning job";
    let insert = sqlx::query_scalar(insert).bind(&jobs).bind(&items);
    let stored: Vec<i64> = insert.fetch_all(&shop.pool).await?;
    let outcome =
        |job| if stored.contains(job) { Ok(()) } else { Err(Failure::permanent("no such item")) };
    Ok(jobs.iter().map(outcome).collect())
}
