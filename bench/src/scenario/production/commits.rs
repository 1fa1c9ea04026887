//! An application's commit rate beside notifications from SQL, with a distant synchronous standby.

use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;

use super::pickups::{self, Neighbours};
use super::{SCENARIO, skips};
use crate::contender::{Contender as _, KIND, Ours, queue_name};
use crate::lab::connect;
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::{Bench, measured};
use crate::target::{Metric, Target};

const STANDBY_ROUND_TRIP: Duration = Duration::from_millis(10);
const QUEUES: [usize; 3] = [1, 8, 64];
const CLIENTS: usize = 16;
const SILENT: &str = "awa, notifications off";

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    for queues in QUEUES {
        let [commits, pickup] = ["commits", "pickup from SQL"]
            .map(|what| format!("10 ms standby, {what}, busy queues: {queues}"));
        let [has_commits, has_pickup] =
            [&commits, &pickup].map(|case| !skips(bench, case, Ours::NAME, Route::Direct));
        if !has_commits && !has_pickup {
            continue;
        }
        let standby = bench.lab.synchronous_standby(STANDBY_ROUND_TRIP).await?;
        for _ in 0..if has_commits { bench.runs } else { 0 } {
            let sample = measure(bench, &commits, queues, true).await?;
            bench.take(
                sample.with_targets([Target::on(Metric::Rate).relative_to(SILENT).at_least(0.9)]),
            );
            let sample = measure(bench, &commits, queues, false).await?;
            bench.take(sample);
        }
        if has_pickup {
            let neighbours = Neighbours { queues, producers: CLIENTS };
            let sample = pickups::idle::<Ours>(bench, &pickup, neighbours, false).await?;
            bench.take(sample.with_targets([Target::on(Metric::MedianLatency).at_most(50.0)]));
        }
        bench.lab.release_standby(standby).await?;
    }
    Ok(())
}

/// Each client commits one enqueue after another, to all queues in turn.
async fn measure(bench: &Bench, case: &str, queues: usize, notifies: bool) -> Result<Sample> {
    let place = bench.lab.place().await?;
    Ours::install(&place, queues).await?;
    place.sql.execute("select awa.set_notifications($1)", &[&notifies]).await?;
    let each = usize::try_from(bench.jobs / 250)?.max(20);
    let cost = measured(&bench.lab, &place, (CLIENTS * each) as u64, || async {
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let sql = connect(&place.url).await?;
            clients.spawn(async move {
                let enqueue = sql.prepare("select awa.enqueue($1, $2)").await?;
                for n in 0..each {
                    sql.execute(&enqueue, &[&queue_name((5 * client + n) % queues), &KIND]).await?;
                }
                anyhow::Ok(())
            });
        }
        clients.join_all().await.into_iter().collect()
    })
    .await?;
    bench.lab.clear(place).await?;
    Ok(Sample::new(SCENARIO, case, if notifies { Ours::NAME } else { SILENT }, cost))
}
