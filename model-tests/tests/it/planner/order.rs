//! Which job of an ordering key starts when others are cancelled. The queue `a` is ordered.

use awa_core::{JobId, Step};

use super::cancel::cancel;
use super::db::Db;

#[test]
fn the_next_job_starts_only_if_the_head_leaves() {
    let jobs = "1,5-6 in=a key=x; 2-3 in=a key=y; 4 in=a; 7-8 key=x";
    cancel("1").check(jobs, "changed 1; starts 5<1");
    cancel("1-2,5").check(jobs, "changed 1 2 5; starts 3<2 6<1");
    cancel("4-5,7").check(jobs, "changed 4 5 7");
    cancel("2-3").check(jobs, "changed 2 3");
}

#[test]
fn the_head_runs_first_then_parked_jobs_then_those_in_lanes() {
    let jobs = "5 in=a key=x retryable head; 4 in=a key=x parked; 3 in=a key=x; 2 in=a key=x position=9; 1 in=a key=x scheduled";
    cancel("5").check(jobs, "changed 5; starts 4<5");
    cancel("4-5").check(jobs, "changed 4 5; starts 3<5");
    cancel("3-5").check(jobs, "changed 3 4 5; starts 2<5");
    cancel("1").check(jobs, "changed 1");
    cancel("4").check(&format!("{jobs}; 5 in=a key=x completed head"), "changed 4; starts 3<4");
}

#[test]
fn a_key_waits_for_all_its_running_jobs() {
    let jobs = "1 in=a key=x running head; 2 in=a key=x running; 3-4 in=a key=x parked";
    cancel("1-2").check(jobs, "changed 1 2; stopped 1 2; starts 3<1");
    cancel("1,3").check(jobs, "changed 1 3; stopped 1");
}

#[test]
fn parked_jobs_are_placed_again_by_id_after_a_change_of_the_argument() {
    let db =
        Db::new("1 in=a key=x parked head; 2 in=a key=x position=9 parked; 3-4 in=a key=x parked");
    cancel("1").check_on(&db, "changed 1; starts 3<1");

    let mut outdated = db.clone();
    outdated.store_flow("a", Vec::new(), |flow| flow.epoch -= 1);
    cancel("1").check_on(&outdated, "changed 1; starts 2<1");

    let mut partly_placed = db;
    partly_placed.store_flow("a", Vec::new(), |flow| flow.rekey_after = Some(JobId(2)));
    cancel("1").check_on(&partly_placed, "changed 1; starts 2<1");
}

#[test]
fn a_job_without_a_key_costs_one_row_of_its_lane() {
    let run = cancel("5").check("1-9 in=a", "changed 5");
    let scans = run.db.steps.iter().filter_map(|step| match step {
        Step::ListInLanes { after, limit, .. } => Some((after.0, *limit)),
        _ => None,
    });
    assert_eq!(Vec::from_iter(scans), [(4, 1)]);
    assert!(run.db.gaps.is_empty());
    assert_eq!(cancel("1,3").check("1-9 in=a", "changed 1 3").db.count("ListInLanes"), 1);
}

#[test]
fn large_backlogs_are_searched_for_10_000_jobs() {
    for (next, expected, gaps) in
        [(10_001, "changed 1; starts 10001<1", 0), (10_002, "changed 1", 1)]
    {
        let mut run = cancel("1").start(&format!("2-10002 in=a; 1,{next} in=a key=x"), 6_000);
        assert_eq!(run.finish(), expected);
        assert_eq!(run.db.gaps.len(), gaps);
    }
}
