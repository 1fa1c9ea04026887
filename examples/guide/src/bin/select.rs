//! Previews the cancellation of an order's payment, and then confirms it.

use std::collections::HashMap;
use std::time::Duration;

use awa::{ArgMatch, Client, Effect, Job, Selection};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let client = Client::connect(&url, "awa").await?;
    let order = HashMap::from([("order", 17)]);
    let charge = client.track(Job::new("charge", &order)).await?;
    client.track(Job::new("ship", &order).after([&charge])).await?;

    let selection = Selection::all().kind("charge").arg(ArgMatch::new(&["order"], 17)?);
    let grace = Duration::from_secs(10);
    let plan = client.jobs(selection).cancel(grace).plan().await?;
    println!("{plan}");

    let report = client.confirm(&plan).await?;
    println!("cancelled {} and {} more", report.changed(), report.count(Effect::AlsoCancelled));
    Ok(())
}
