//! Cost of emptying a sealed slot of the queue ring, by its rows and by the failures carried out of it.
//!
//! The prune is its connection's first of that slot, as a leader's is until the ring has turned: the time
//! includes preparing its statements.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use awa::Client;
use awa_core::ops::{Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{Ring, Slot};

use crate::contender::{Contender, KIND, Ours, args, queue_name};
use crate::lab::Place;
use crate::report::{Sample, short};
use crate::scenario::history::{Ending, rotate};
use crate::scenario::{Bench, SMALL, fill, measured};
use crate::timed::{Watched, ms, watched};

pub(crate) const SCENARIO: &str = "prune";
pub(crate) const NOTE: &str =
    "units are rows; a call is one run of the machine. Awa's own housekeeping: no baseline has it.";
/// Rows of a slot.
const ROWS: u64 = 1_000_000;
/// The failures among them, and what the prune does with those.
const CASES: [(u64, Fate); 5] = [
    (0, Fate::Carried),
    (100_000, Fate::Carried),
    (100_000, Fate::Dropped),
    (100_000, Fate::RecentParents),
    (100_000, Fate::NeededParents),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// Plain jobs inside the floor.
    Carried,
    /// Plain jobs past the floor.
    Dropped,
    /// Jobs inside the floor, each with a dependant that is still waiting.
    RecentParents,
    /// The same, past the floor.
    NeededParents,
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for (failures, fate) in CASES {
        for _ in 0..bench.runs_of_long_cases() {
            one(bench, ROWS, failures, fate).await?;
        }
    }
    Ok(())
}

async fn one(bench: &mut Bench, rows: u64, failures: u64, fate: Fate) -> Result<()> {
    let (name, floor) = match fate {
        Fate::Carried => ("carried", Duration::MAX),
        Fate::Dropped => ("dropped", Duration::ZERO),
        Fate::RecentParents => ("recent parents", Duration::MAX),
        Fate::NeededParents => ("needed parents", Duration::ZERO),
    };
    let case = format!("{} rows, {} {name}", short(rows as f64), short(failures as f64));
    if bench.skips(format!("{SCENARIO}: {case}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let ours = Ours::install(&place, 1).await?;
    let parents = if matches!(fate, Fate::Carried | Fate::Dropped) { 0 } else { failures };
    fill(&ours, 1, rows - parents, SMALL).await?;
    Ending::of(&ours, 1).await?.end(0, rows - parents, failures - parents).await?;
    fail_parents(&place, &ours, parents).await?;
    let client = ours.client().await?;
    rotate(&client, Ring::Queue).await?;
    rotate(&client, Ring::Claim).await?;
    let claims = emptied(&place, &client, Ring::Claim, "lease_claim_batches_0", floor).await?.1;
    drop(client);
    let mut pruned = None;
    let cost = measured(&bench.lab, &place, rows, || async {
        let client = ours.client().await?;
        pruned = Some(emptied(&place, &client, Ring::Queue, "ready_entries_0", floor).await?);
        Ok(())
    })
    .await?;
    let wal = cost.wal_bytes;
    let mut sample = Sample::new(SCENARIO, case, Ours::NAME, cost)
        .with("claim ring: exclusive ms", ms(claims.waited));
    if let Some((carried, watched)) = pruned {
        let expected = if fate == Fate::Dropped { 0 } else { failures as i64 };
        ensure!(carried == expected, "{carried} of {failures} failures were carried");
        let times = watched.times;
        sample = sample
            .with_latency(times.latency())
            .with("total ms", ms(times.total()))
            .with("exclusive ms", ms(watched.waited));
        if let Some(survey) = times.of("SurveyNeeds") {
            sample = sample.with("survey of needs ms", ms(survey));
        }
        if let Some(moving) = times.of("CarryFailures").or_else(|| times.of("CarryNeeded")) {
            sample = sample.with("carried/s", failures as f64 / moving.as_secs_f64());
            if let Some(wal) = wal {
                sample = sample.with("WAL B a carried row", wal / failures as f64);
            }
        }
    }
    bench.take(sample);
    bench.lab.clear(place).await
}

/// Fails jobs that each have a dependant. No worker runs, so the dependants keep waiting.
async fn fail_parents(place: &Place, ours: &Ours, jobs: u64) -> Result<()> {
    const TRACK: &str = "select count(awa.track($1::text::jsonb, array[awa.track($1::text::jsonb)])) from generate_series(1, $2::bigint)";
    const PER_TRANSACTION: u64 = 1_000;
    let job = format!(
        r#"{{"queue": "{}", "kind": "{KIND}", "args": {}}}"#,
        queue_name(0),
        args(SMALL, 0)
    );
    for done in (0..jobs).step_by(PER_TRANSACTION as usize) {
        place
            .sql
            .execute(TRACK, &[&job, &i64::try_from(PER_TRANSACTION.min(jobs - done))?])
            .await?;
    }
    Ending::of(ours, 1).await?.end(0, jobs, jobs).await
}

/// Prunes the first slot of a ring while `table` is watched. Returns how many failures were carried.
async fn emptied(
    place: &Place,
    client: &Client,
    ring: Ring,
    table: &str,
    floor: Duration,
) -> Result<(i64, Watched<()>)> {
    let prune = Prune::slot(ring, Slot(0), Floor::new(floor.into()));
    let Watched { outcome, times, waited } =
        watched(place, client, prune, ("Exclude", table)).await?;
    match outcome {
        PruneOutcome::Pruned { carried_failed_rows, .. } => {
            Ok((carried_failed_rows, Watched { outcome: (), times, waited }))
        }
        other => bail!("{other}"),
    }
}
