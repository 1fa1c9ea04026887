//! Claims and completes ready jobs by storage calls, with several batch sizes and under a pinned snapshot.

use anyhow::Result;

use crate::calls::Call;
use crate::contender::{Contender, Floor, Ours, Plain};
use crate::report::Sample;
use crate::scenario::{Backlog, Bench, SMALL, drained, fill};

pub(crate) const SCENARIO: &str = "drain";
pub(crate) const NOTE: &str = "a call is one claim; completions are beside it.";

#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    batch: usize,
    /// The share of the bench's jobs that this case drains: one in so many.
    share: u64,
    pinned: bool,
}

const CASES: [Case; 4] = [
    Case { name: "claims of 512", batch: 512, share: 1, pinned: false },
    Case { name: "claims of 512, a snapshot pinned", batch: 512, share: 1, pinned: true },
    Case { name: "claims of 64", batch: 64, share: 2, pinned: false },
    Case { name: "claims of 1", batch: 1, share: 50, pinned: false },
];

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
    if bench.skips(format!("{SCENARIO}: {}: {}", case.name, C::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = C::install(&place, 1).await?;
    let jobs = (bench.jobs / case.share).max(1);
    // A reader that began before the first job and does not end: VACUUM can remove nothing.
    let pin = if case.pinned { Some(place.pin().await?) } else { None };
    fill(&contender, 1, jobs, SMALL).await?;
    C::settle(&place).await?;
    let backlog = Backlog { jobs, queues: 1, batch: case.batch };
    let (cost, calls) = drained(&bench.lab, &place, &contender, backlog).await?;
    drop(pin);
    bench.take(Sample::new(SCENARIO, case.name, C::NAME, cost).with_calls(Call::Claim, &calls));
    bench.lab.clear(place).await
}
