//! Fixed seeds of the fleet simulator. `sim/examples/fleet.rs` searches for new failures.

use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

use awa_model_tests::world::Mutation;
use awa_sim::fleet::{Fault, Fleet, Report};

const MINUTE: Duration = Duration::from_secs(60);

fn passes(fleet: &Fleet) -> Report {
    fleet.run().unwrap_or_else(|violation| panic!("{violation}"))
}

/// Runs the seeds on all cores. Each seed has its own runtime, so the order does not matter.
fn all_pass(seeds: Range<u64>, fleet: impl Fn(u64) -> Fleet + Sync) -> Vec<Report> {
    let seeds = Mutex::new(seeds);
    let next = || seeds.lock().unwrap().next();
    let run = || Vec::from_iter(std::iter::from_fn(next).map(|seed| passes(&fleet(seed))));
    std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = Vec::from_iter((0..cores).map(|_| scope.spawn(run)));
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "slow tier"]
fn each_scripted_scene_goes_as_predicted() {
    assert!(all_pass(32..64, Fleet::scripted).iter().all(|report| !report.scripted.is_empty()));
}

#[test]
fn a_scripted_scene_replays_exactly() {
    let run = || passes(&Fleet::scripted(17));
    let first = run();
    assert!(!first.scripted.is_empty());
    assert_eq!(run(), first);
}

#[test]
fn a_seed_replays_exactly() {
    let two = 2.try_into().unwrap();
    let run = |seed| {
        passes(&Fleet::new(seed).workers(two).duration(MINUTE / 2).faults(Fault::ALL.to_vec()))
    };
    let first = run(1);
    assert!(first.jobs > 0 && !first.faults.is_empty(), "{first:?}");
    assert_eq!(run(1), first);
    assert_ne!(run(2).digest, first.digest);
}

#[test]
#[ignore = "slow tier"]
fn programs_end_as_the_reference_allows_and_can_be_repaired() {
    let reports = all_pass(1..6, Fleet::programs);
    assert!(reports.iter().any(|report| report.workflows.contains_key("repaired children")));
}

mod slow {
    use super::*;

    fn assert_checked(reports: &[Report], checks: &str) {
        let all = || {
            reports.iter().flat_map(|report| {
                [&report.workflows, &report.limits, &report.timing, &report.scripted]
            })
        };
        let missed: Vec<_> = checks
            .split(", ")
            .filter(|check| !all().any(|counts| counts.contains_key(check)))
            .collect();
        assert!(missed.is_empty(), "no seed checks {missed:?}");
    }

    #[test]
    #[ignore = "slow tier"]
    fn guarantees_hold_under_every_kind_of_fault() {
        let reports = all_pass(1..21, |seed| Fleet::new(seed).duration(2 * MINUTE));
        for fault in Fault::ALL {
            assert!(reports.iter().any(|report| report.faults.contains_key(fault)), "no {fault:?}");
        }
        assert_checked(
            &reports,
            "full queues, full groups, ordered pairs, pauses, one job per due time",
        );
        assert_checked(
            &reports,
            "results, steps, received signals, dependencies, hooks, follow-ups, carried receipts",
        );
        assert_checked(
            &reports,
            "received messages, receives without a message, unread messages, duplicate messages, late messages",
        );
    }

    #[test]
    #[ignore = "slow tier"]
    fn guarantees_hold_in_chunks() {
        assert_checked(&all_pass(1..9, Fleet::chunks), "chunk size");
    }

    #[test]
    #[ignore = "slow tier"]
    fn no_interval_exceeds_a_named_rate() {
        let reports = all_pass(1..5, Fleet::named_rate);
        assert_checked(&reports, "named rate, exhausted named rates, declined calls, costly calls");
        for fault in [Fault::Kill, Fault::Deploy] {
            assert!(reports.iter().any(|it| it.faults.contains_key(&fault)), "no {fault:?}");
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn delays_rates_and_deadlines_hold_and_due_jobs_start() {
        let fleet = |seed| Fleet::new(seed).duration(2 * MINUTE).faults([]);
        let reports = all_pass(2_000_000..2_000_005, fleet);
        assert_checked(
            &reports,
            "run time, backoff, retry delay, snooze, max attempts, deadline, no abort without a cause",
        );
        assert_checked(
            &reports,
            "grace period, queue pause, group pause, rate limit, worker concurrency, prompt start",
        );
        assert_checked(
            &reports,
            "abort after the grace period, request, stored progress, replayed sleep, running after a wait",
        );
    }

    #[test]
    #[ignore = "slow tier"]
    fn scripted_scenes_go_as_predicted() {
        let reports = all_pass(3_000_000..3_000_640, Fleet::scripted);
        // The checks that only some random choices reach.
        for checks in [
            "abort, stop at the deadline, stop in a shutdown, stop beside another cancellation",
            "shutdown notice, seen stop, step that has seen a stop, steps after a cancellation",
            "progress after a lost write, progress after an outage, extension of an ended attempt",
            "lost commit, lost commit of a step, replayed step, replayed step transaction",
            "commit after a suspension, wait in place, timeout, start after a value",
            "start after an early value, start after a requested retry, start of a hook",
            "start after a parent, blamed suspect, overlapping run, skipped run",
            "release of a prefetched job, release of a prefetched job in a shutdown",
            "claims of jobs with one attempt, next page",
        ] {
            assert_checked(&reports, checks);
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn programs_reach_every_branch_and_every_kind_of_repair() {
        let reports = all_pass(100..128, Fleet::programs);
        for checks in [
            "compensated steps, compensated children, races that a signal wins, races that a sleep wins",
            "steps after a cancellation, children of cancelled jobs, jobs that stay unsuccessful",
            "repaired jobs, repaired children, repaired members",
            "repaired cancelled children, repaired jobs that were pruned",
            "compensated tries, tries with an unknown outcome, changed value types",
            "forgotten failures, repaired failures that were pruned",
        ] {
            assert_checked(&reports, checks);
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn graceful_deploys_repeat_no_healthy_step() {
        let reports = all_pass(200..210, |seed| Fleet::programs(seed).faults([Fault::Deploy]));
        assert_checked(
            &reports,
            "steps that end in a shutdown, delays between tries, changed lists",
        );
    }

    /// Without crashes, every `Unknown` also needs a cause.
    #[test]
    #[ignore = "slow tier"]
    fn no_order_is_shipped_and_refunded() {
        let reports = all_pass(300..306, |seed| Fleet::orders(seed).faults([Fault::Deploy]));
        for checks in [
            "refunds, recalls, outcomes of members, corrected items",
            "failed children, failed trees, unknown children, unknown trees",
            "tries that lose a race, children that lose a race, repaired races",
            "deferred rollbacks, doubtful steps that a deploy swaps",
        ] {
            assert_checked(&reports, checks);
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn no_crash_refunds_a_shipped_order() {
        let reports = all_pass(400..404, |seed| Fleet::orders(seed).faults([Fault::Kill]));
        assert_checked(&reports, "refunds, unknown children, doubtful steps that a deploy swaps");
        assert_checked(&reports, "new steps before a swapped step");
    }

    /// Checks that one of the first seeds with limits finds the bug, and blames the right guarantee.
    fn finds(mutation: Mutation, expected: &str) {
        let run = |seed| Fleet::new(seed).duration(MINUTE).mutation(mutation).run().err();
        let mut violations = (2_000_000..2_000_020).filter_map(run);
        // A claim that ignores limits also ignores ordering keys and never clears removed limits, which a seed may notice first.
        let side_effects = ["out of order", "still has its settings"];
        let is_side_effect = |what: &str| {
            !what.contains(expected) && side_effects.iter().any(|effect| what.contains(effect))
        };
        let violation = violations.find(|it| !is_side_effect(it.summary())).expect("it is found");
        assert!(violation.summary().contains(expected), "{violation}");
    }

    #[test]
    #[ignore = "slow tier"]
    fn claims_that_ignore_limits_are_caught() {
        finds(Mutation::LimitsUnseen, "limit of");
    }

    #[test]
    #[ignore = "slow tier"]
    fn an_overtaken_head_is_caught() {
        finds(Mutation::ReturningHeadUnseen, "out of order");
    }
}
