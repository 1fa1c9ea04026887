//! Cost of a worker that has nothing to do, with maintenance, while failures are held.
//!
//! Of two workers, one idles for longer. The difference is reported, so that neither starting nor
//! stopping is in it.

use std::time::Duration;

use anyhow::Result;
use awa::Worker;
use awa::engine::{Ring, counted};

use crate::contender::{Contender, Ours, queue_name};
use crate::meter::{Cost, since};
use crate::report::Sample;
use crate::scenario::history::{Ending, forget_claims, rotate};
use crate::scenario::{Bench, SMALL, fill, measured};

pub(crate) const SCENARIO: &str = "idle";
pub(crate) const NOTE: &str = "units are seconds; nothing is called. Of two workers one idles for longer: the difference is shown, \
     and what is next to nothing may come out below it. What idles is Awa's own worker and housekeeping: no baseline has them.";
/// Failures held. The ring has turned on once since they failed.
const HELD: [u64; 2] = [1, 100_000];
const SHORT: Duration = Duration::from_secs(10);
/// How much longer the second worker idles: the time that is reported.
const SPAN: Duration = Duration::from_secs(30);
const CONCURRENCY: u32 = 64;

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for held in HELD {
        for _ in 0..bench.runs_of_long_cases() {
            one(bench, held).await?;
        }
    }
    Ok(())
}

async fn one(bench: &mut Bench, held: u64) -> Result<()> {
    let case = format!("{} held, each second", counted(held, "failure"));
    if bench.skips(format!("{SCENARIO}: {case}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let ours = Ours::install(&place, 1).await?;
    fill(&ours, 1, held, SMALL).await?;
    Ending::of(&ours, 1).await?.end(0, held, held).await?;
    let client = ours.client().await?;
    rotate(&client, Ring::Queue).await?;
    forget_claims(&client).await?;
    drop(client);
    // Autovacuum would work on the filled tables, and be measured here.
    place.autovacuum(false).await?;
    let seconds = SPAN.as_secs();
    let less = measured(&bench.lab, &place, seconds, || idle(&ours, SHORT)).await?;
    let more = measured(&bench.lab, &place, seconds, || idle(&ours, SHORT + SPAN)).await?;
    place.autovacuum(true).await?;
    bench.take(Sample::new(SCENARIO, case, Ours::NAME, difference(&more, &less)));
    bench.lab.clear(place).await
}

async fn idle(ours: &Ours, span: Duration) -> Result<()> {
    let worker = Worker::new(ours.client().await?).queue(&queue_name(0), CONCURRENCY);
    let worker = worker.fallback(|_| async { Ok(()) }).start().await?;
    if let Some(maintenance) = worker.maintenance() {
        let rings = Ring::ALL.len();
        maintenance.watch().wait_for(|s| s.leading && s.rings.len() == rings).await?;
    }
    // The measurement itself: this is how long nothing happens.
    tokio::time::sleep(span).await;
    worker.shutdown(Duration::from_secs(5)).await?;
    Ok(())
}

fn difference(more: &Cost, less: &Cost) -> Cost {
    let minus = |total: fn(&Cost) -> Option<f64>| Some(total(more)? - total(less)?);
    let dead = more.dead.clone().zip(less.dead.as_ref());
    Cost {
        jobs: more.jobs,
        seconds: more.seconds - less.seconds,
        server_cpu_us: minus(|cost| cost.server_cpu_us),
        client_cpu_us: minus(|cost| cost.client_cpu_us),
        wal_bytes: minus(|cost| cost.wal_bytes),
        wal_records: minus(|cost| cost.wal_records),
        page_image_bytes: minus(|cost| cost.page_image_bytes),
        transactions: minus(|cost| cost.transactions),
        dead: dead.map(|(more, less)| since(more, less)),
    }
}
