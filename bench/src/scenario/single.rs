//! One job at a time: the next is enqueued when the last is complete.

use anyhow::{Context, Result};
use awa::{ClientOptions, Worker};
use tokio::sync::watch;

use crate::calls::Call;
use crate::contender::{
    Claimer, Clocked, Completer, Contender, Floor, Ours, Plain, PlainWorker, Producer, args,
    queue_name,
};
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, as_in_a_service, measured};

pub(crate) const SCENARIO: &str = "single";
pub(crate) const NOTE: &str =
    "a call is one enqueue. The plain table's producer notifies its worker in its transaction.";
/// The share of the bench's jobs: one in so many.
const SHARE: u64 = 50;
/// Jobs that run at a time. One after another they need one place.
const PLACES: u32 = 16;

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for _ in 0..bench.runs {
        calls::<Ours>(bench).await?;
        calls::<Plain>(bench).await?;
        calls::<Floor>(bench).await?;
    }
    for _ in 0..bench.runs {
        our_worker(bench).await?;
        plain_worker(bench).await?;
    }
    Ok(())
}

async fn calls<C: Contender>(bench: &mut Bench) -> Result<()> {
    const CASE: &str = "enqueue, claim, complete by calls";
    if bench.skips(format!("{SCENARIO}: {CASE}: {}", C::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = C::install(&place, 1).await?;
    let jobs = (bench.jobs / SHARE).max(1);
    let (contender, calls) = Clocked::new(&contender);
    let cost = measured(&bench.lab, &place, jobs, || async {
        let (mut producer, mut completer) =
            (contender.producer().await?, contender.completer().await?);
        let mut claimer = contender.claimers(1).await?.pop().context("a claimer was asked for")?;
        as_in_a_service(async move {
            for n in 0..jobs {
                producer.enqueue(0, vec![args(SMALL, n)]).await?;
                let (taken, _) = claimer.claim(1).await?.context("the job is there")?;
                completer.complete(taken).await?;
            }
            Ok(())
        })
        .await
    })
    .await?;
    bench.take(Sample::new(SCENARIO, CASE, C::NAME, cost).with_calls(Call::Enqueue, &calls));
    bench.lab.clear(place).await
}

const WORKED: &str = "enqueue, and a worker runs it";

async fn our_worker(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {WORKED}: {}", Ours::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = Ours::install(&place, 1).await?;
    let jobs = (bench.jobs / SHARE).max(1);
    let (contender, calls) = Clocked::new(&contender);
    let cost = measured(&bench.lab, &place, jobs, || async {
        let client = contender.inner().client().await?;
        let worker = Worker::new(client).queue(&queue_name(0), PLACES);
        let worker = worker.fallback(|_attempt| async { Ok(()) }).start().await?;
        let (mut producer, mut watch) = (contender.producer().await?, worker.watch());
        as_in_a_service(async move {
            for n in 0..jobs {
                producer.enqueue(0, vec![args(SMALL, n)]).await?;
                watch.wait_for(|stats| stats.completed > n).await.context("the worker ended")?;
            }
            Ok(())
        })
        .await?;
        worker.shutdown(std::time::Duration::from_secs(10)).await?;
        Ok(())
    })
    .await?;
    bench.take(Sample::new(SCENARIO, WORKED, Ours::NAME, cost).with_calls(Call::Enqueue, &calls));
    bench.lab.clear(place).await
}

async fn plain_worker(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {WORKED}: {}", Plain::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = Plain::install(&place, 1).await?;
    let jobs = (bench.jobs / SHARE).max(1);
    let calls = crate::calls::Calls::default();
    let cost = measured(&bench.lab, &place, jobs, || async {
        let (completed, mut watch) = watch::channel(0);
        let worker = PlainWorker::of(&contender, 1).await?;
        let working = tokio::spawn(worker.work(jobs, |_args| Ok(()), completed));
        let producers = contender.notifying(ClientOptions::default().connections).await?;
        let times = calls.of(Call::Enqueue);
        as_in_a_service(async move {
            for n in 0..jobs {
                times.time(producers[0].enqueue(vec![args(SMALL, n)])).await?;
                watch.wait_for(|completed| *completed > n).await.context("the worker ended")?;
            }
            Ok(())
        })
        .await?;
        working.await?
    })
    .await?;
    bench.take(Sample::new(SCENARIO, WORKED, Plain::NAME, cost).with_calls(Call::Enqueue, &calls));
    bench.lab.clear(place).await
}
