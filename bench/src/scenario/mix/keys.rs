//! The server time of enqueuing new keys one by one, and then the same keys again.

use anyhow::Result;

use super::{SCENARIO, cost_target};
use crate::contender::{Shape, SingleProducer, System, Task, Via, args};
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, measured};

const CASE: &str = "keys";

pub(super) async fn run(bench: &mut Bench, name: &str, system: System<'_>) -> Result<()> {
    let duplicate = format!("{name}, duplicate");
    if bench.skips(format!("{SCENARIO}: {CASE}: {duplicate}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    Task::install(system, &place).await?;
    let jobs = (bench.jobs / 50).max(1);
    for (contender, target) in [(name, None), (&duplicate, Some(cost_target(system, name, 1.2)))] {
        let cost = measured(&bench.lab, &place, jobs, || enqueue(system, &place.url, jobs)).await?;
        bench.take(Sample::new(SCENARIO, CASE, contender, cost).with_targets(target));
    }
    bench.lab.clear(place).await
}

async fn enqueue(system: System<'_>, url: &str, jobs: u64) -> Result<()> {
    let via = match system {
        System::Awa => Via::Awa,
        System::Plain => Via::Plain,
        System::Peer(peer) => {
            return peer.singles(url, 1, jobs, Shape::Keyed, false).await.map(drop);
        }
    };
    let mut producer = SingleProducer::connect(url, via, Shape::Keyed, 1).await?.remove(0);
    for number in 0..jobs {
        producer.enqueue(number, args(SMALL, number), false).await?;
    }
    Ok(())
}
