//! Cost of a job as the backlog grows, and while a snapshot is pinned: it must depend on neither.
//!
//! Sessions are warm. Jobs that a sample drains are appended again, so that each sample begins with
//! the whole backlog.

use anyhow::Result;

use crate::calls::Call;
use crate::contender::{Clocked, Contender, Floor, Ours, Plain};
use crate::meter::Sessions;
use crate::report::{Figure, Sample, median, short};
use crate::scenario::{Bench, Crew, SMALL, fill, metered};

pub(crate) const SCENARIO: &str = "growth";
pub(crate) const NOTE: &str = "a call is one claim of 512; completions are beside it. Runs are samples of one fill on warm sessions. \
    \"× smallest\" is what a job takes over what it takes of the smallest backlog with nothing pinned.";
/// Sizes of the backlog, in tenths of the bench's jobs.
const BACKLOGS: [u64; 2] = [1, 100];
const BATCH: usize = 512;
/// Samples of each backlog, and of the same under a snapshot that is pinned from then on.
const SAMPLES: [(&str, bool, usize); 2] = [("", false, 5), (", a snapshot pinned", true, 3)];

/// Figures that must not grow.
const SHARES: [(&str, Figure); 2] = [
    ("time × smallest", |sample| Some(1.0 / sample.cost.rate())),
    ("server µs × smallest", |sample| sample.cost.each(sample.cost.server_cpu_us)),
];
/// Medians of the smallest backlog.
type Smallest = Option<[Option<f64>; SHARES.len()]>;

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    let (mut ours, mut plain, mut floor) = (None, None, None);
    for tenths in BACKLOGS {
        let backlog = (bench.jobs * tenths).div_ceil(10);
        one::<Ours>(bench, backlog, &mut ours).await?;
        one::<Plain>(bench, backlog, &mut plain).await?;
        one::<Floor>(bench, backlog, &mut floor).await?;
    }
    Ok(())
}

async fn one<C: Contender>(bench: &mut Bench, backlog: u64, smallest: &mut Smallest) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {} waiting: {}", short(backlog as f64), C::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    // Autovacuum would work on the filled tables, and be a part of what a job costs.
    place.autovacuum(false).await?;
    let contender = C::install(&place, 1).await?;
    fill(&contender, 1, backlog, SMALL).await?;
    C::settle(&place).await?;
    let part = backlog.min(bench.jobs);
    let (clocked, calls) = Clocked::new(&contender);
    let mut crew = Crew::of(&clocked, 1).await?;
    // Statements are planned, and pages read, before anything is measured.
    crew.drain(part, BATCH).await?;
    for (how, pinned, samples) in SAMPLES {
        let pin = if pinned { Some(place.pin().await?) } else { None };
        let case = format!("{} waiting{how}", short(backlog as f64));
        let mut taken = Vec::new();
        for _ in 0..samples {
            fill(&contender, 1, part, SMALL).await?;
            calls.forget();
            let drained =
                metered(&bench.lab, &place, Sessions::Stay, part, || crew.drain(part, BATCH));
            let cost = drained.await?;
            let sample = Sample::new(SCENARIO, &*case, C::NAME, cost);
            taken.push(sample.with_calls(Call::Claim, &calls).with("backlog", backlog as f64));
        }
        drop(pin);
        let medians = SHARES.map(|(_, share)| median(&taken.iter().collect::<Vec<_>>(), share));
        let smallest = smallest.get_or_insert(medians);
        for sample in taken {
            bench.take(compared(sample, smallest));
        }
    }
    drop(crew);
    place.autovacuum(true).await?;
    bench.lab.clear(place).await
}

/// Adds the sample's ratios to the smallest backlog.
fn compared(mut sample: Sample, smallest: &[Option<f64>]) -> Sample {
    for ((name, share), least) in SHARES.iter().zip(smallest) {
        if let Some((share, least)) = share(&sample).zip(*least) {
            sample = sample.with(name, share / least);
        }
    }
    sample
}
