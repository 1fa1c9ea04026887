//! Enqueues single jobs from several producers, and batches from one.

use anyhow::Result;

use crate::calls::Call;
use crate::contender::{Clocked, Contender, Floor, Ours, Plain, Producer, args};
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, measured};

pub(crate) const SCENARIO: &str = "enqueue";
pub(crate) const NOTE: &str = "a call is one transaction of a producer. Producers of one process share Awa's client, and so \
    transactions; those of the baselines have a connection each in any case.";

#[derive(Clone, Copy)]
enum Way {
    /// Each call is a transaction.
    Call,
    /// The producer begins and commits the transaction.
    Within,
}

#[derive(Clone, Copy)]
struct Case {
    producers: usize,
    /// Whether producers share what one process would share.
    one_process: bool,
    /// Jobs a transaction.
    batch: usize,
    way: Way,
    /// The case takes the bench's jobs divided by this number. Fast cases need them all, or connecting would dominate.
    share: u64,
}

const CASES: [Case; 4] = [
    Case { producers: 8, one_process: true, batch: 1, way: Way::Within, share: 5 },
    Case { producers: 8, one_process: false, batch: 1, way: Way::Call, share: 5 },
    Case { producers: 64, one_process: true, batch: 1, way: Way::Call, share: 1 },
    Case { producers: 1, one_process: false, batch: 500, way: Way::Call, share: 1 },
];

impl Case {
    fn name(&self) -> String {
        let how = match (self.way, self.batch) {
            (Way::Call, 1) => "one a transaction".to_owned(),
            (Way::Call, rows) => format!("batches of {rows}"),
            (Way::Within, rows) => format!("{rows} in the caller's transaction"),
        };
        let producers = match (self.producers, self.one_process) {
            (1, _) => "1 producer".to_owned(),
            (many, false) => format!("{many} producers"),
            (many, true) => format!("{many} producers of one process"),
        };
        format!("{how}, {producers}, {SMALL} B")
    }

    /// Args that each producer sends, by transaction.
    fn loads(&self, jobs: u64) -> Vec<Vec<Vec<String>>> {
        let each = (jobs / self.producers as u64).max(1);
        let load = |producer: u64| {
            let all: Vec<_> = (0..each).map(|n| args(SMALL, producer * each + n)).collect();
            all.chunks(self.batch).map(<[String]>::to_vec).collect()
        };
        (0..self.producers as u64).map(load).collect()
    }
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for case in CASES {
        for _ in 0..bench.runs {
            one::<Ours>(bench, case).await?;
            one::<Plain>(bench, case).await?;
            one::<Floor>(bench, case).await?;
        }
    }
    Ok(())
}

async fn one<C: Contender>(bench: &mut Bench, case: Case) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {}: {}", case.name(), C::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = C::install(&place, 1).await?;
    let loads = case.loads(bench.jobs / case.share);
    let jobs = loads.iter().flatten().map(|batch| batch.len() as u64).sum();
    let (contender, calls) = Clocked::new(&contender);
    let cost = measured(&bench.lab, &place, jobs, || async {
        let mut tasks = Vec::new();
        let producers = contender.producers(case.producers, case.one_process).await?;
        for (load, mut producer) in loads.into_iter().zip(producers) {
            tasks.push(tokio::spawn(async move {
                for batch in load {
                    match case.way {
                        Way::Call => producer.enqueue(0, batch).await?,
                        Way::Within => producer.within(0, batch).await?,
                    }
                }
                anyhow::Ok(())
            }));
        }
        for task in tasks {
            task.await??;
        }
        Ok(())
    })
    .await?;
    let sample = Sample::new(SCENARIO, case.name(), C::NAME, cost);
    bench.take(sample.with_calls(Call::Enqueue, &calls));
    bench.lab.clear(place).await
}
