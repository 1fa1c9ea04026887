//! Simulates a range of seeds and prints each violation, then the totals and the speed.
//!
//! Usage: `fleet [--programs|--orders] FIRST LAST [MINUTES [WORKERS]]`, or `fleet --scripted FIRST LAST`

use std::collections::BTreeMap;
use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use awa_sim::fleet::Fleet;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut args = std::env::args().skip(1).peekable();
    let is_scripted = args.next_if_eq("--scripted").is_some();
    let has_programs = args.next_if_eq("--programs").is_some();
    let has_orders = args.next_if_eq("--orders").is_some();
    let args: Vec<String> = args.collect();
    let [first, last, options @ ..] = &args[..] else {
        return Err(
            "usage: fleet [--programs|--orders] FIRST LAST [MINUTES [WORKERS]] | --scripted FIRST LAST"
                .into(),
        );
    };
    let (begun, mut simulated, mut jobs) = (Instant::now(), Duration::ZERO, 0);
    let (mut faults, mut violations) = (BTreeMap::<_, u64>::new(), 0);
    let mut limits = BTreeMap::<_, u64>::new();
    let mut predictions = BTreeMap::<_, u64>::new();
    let seeds = first.parse()?..=last.parse()?;
    if seeds.is_empty() {
        return Err("the first seed is after the last".into());
    }
    for seed in seeds {
        let mut fleet = match (is_scripted, has_programs) {
            (true, _) => Fleet::scripted(seed),
            (false, true) => Fleet::programs(seed),
            (false, false) if has_orders => Fleet::orders(seed),
            (false, false) => Fleet::new(seed),
        };
        if let Some(minutes) = options.first() {
            fleet = fleet.duration(Duration::from_secs(60) * minutes.parse()?);
        }
        if let Some(workers) = options.get(1) {
            fleet = fleet.workers(workers.parse()?);
        }
        match fleet.run() {
            Ok(report) => {
                (simulated, jobs) = (simulated + report.simulated, jobs + report.jobs);
                report.faults.iter().for_each(|(fault, n)| *faults.entry(*fault).or_default() += n);
                report.limits.iter().for_each(|(what, n)| *limits.entry(*what).or_default() += n);
                for (what, n) in report.scripted {
                    *predictions.entry(what).or_default() += n;
                }
            }
            Err(violation) => {
                println!("{violation}");
                violations += 1;
            }
        }
    }
    let (hours, speed) =
        (simulated.as_secs_f64() / 3600.0, simulated.div_duration_f64(begun.elapsed()));
    if is_scripted {
        println!("{violations} violations; predictions checked: {predictions:#?}");
    } else {
        println!(
            "{violations} violations; {jobs} jobs in {hours:.1} hours, at {speed:.0} times real time"
        );
        println!("{faults:?}");
    }
    if !limits.is_empty() {
        println!("{limits:?}");
    }
    Ok(if violations == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
