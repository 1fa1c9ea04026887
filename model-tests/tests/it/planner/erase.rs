//! Erasures, and what they have to leave.

use std::time::Duration;

use awa_core::action::{Change, Effect, Verb};
use awa_core::ask::FindHooks;

use super::facts::ids;
use super::run::Action;

const GRACE: Duration = Duration::from_secs(3);

fn erase(jobs: &str) -> Action {
    Action::new(Verb::Erase { grace: GRACE }, jobs)
}

#[test]
fn jobs_in_any_state_are_deleted() {
    let jobs = "1 available; 2 running; 3 completed; 4 failed; 5 cancelled restorable";
    let run = erase("1-6").check(jobs, "changed 1 2 3 4 5; not_found 6; stopped 2");
    assert_eq!(run.db.rows("1-5"), []);
    erase("3,6").by_filter().check(jobs, "changed 3; raced 6");
}

#[test]
fn the_remains_of_a_pruned_job_are_scrubbed() {
    let run = erase("1-2").check("1 completed pruned step=pay; 2 batch", "changed 1; not_found 2");
    assert_eq!(run.db.entries(1), 0);
}

#[test]
fn handlers_are_stopped_with_a_grace_period_even_if_they_have_just_started() {
    let run = erase("1-3").check_race(
        "1 available; 2 running; 3 failed",
        "1 running",
        "changed 1 2 3; stopped 2",
    );
    let Change::Erase { cancellation, .. } = &run.changes[0] else { panic!("not an erasure") };
    assert_eq!(cancellation.waiting, ids("1"));
    assert_eq!(cancellation.running, ids("2"));
    assert_eq!(cancellation.grace, GRACE);
}

#[test]
fn attached_descendants_are_erased_and_detached_children_are_named() {
    let jobs =
        "1-2,4-6 completed; 3 batch completed; 1 spawns 2-3; 3 contains 4; 2 detaches 5; 1 after 6";
    erase("1").check(jobs, "changed 1 2 4; detached 5<2");
    erase("1,5").check(jobs, "changed 1 2 4 5");
    erase("3").check(jobs, "changed 4");
}

#[test]
fn a_child_that_is_spawned_meanwhile_is_erased_too() {
    erase("1").check_race("1 running", "2 available; 1 spawns 2", "changed 1 2; stopped 1");
}

#[test]
fn a_confirmation_erases_only_previewed_jobs() {
    erase("1").confirming("1").check("1-2 completed; 1 spawns 2", "changed 1; raced 2");
}

#[test]
fn hooks_are_dropped_unless_they_have_run() {
    let jobs =
        "1 cancel_hook; 2 failure_hook; 3 completed failure_hook; 4 failed hooked; 5 available";
    erase("1-5").check(jobs, "changed 1 2 3 4 5; hook_has_run 4; hook_dropped 1 2");
}

#[test]
fn the_first_page_drops_the_hooks_of_all_pages() {
    let mut run = erase("1-3").start("1 waiting; 2-3 waiting cancel_hook; 2-3 after 1", 1);
    run.page();
    assert_eq!(run.db.query(FindHooks { jobs: ids("2-3"), on_cancel: true }), []);
}

#[test]
fn the_cancellation_spreads_to_dependants_and_runs_their_hooks() {
    let jobs = "1 waiting; 2 waiting cancel_hook; 2 after 1";
    erase("1").check(jobs, "changed 1; also_cancelled 2<1; runs_hook 2");
}

#[test]
fn an_outcome_stays_while_a_job_that_reads_it_can_run() {
    let run = erase("1").check("1 completed; 2 waiting; 2 after 1", "changed 1; still_needed 1<2");
    assert_eq!(run.details(Effect::StillNeeded), ["needed by job 2"]);
    for (jobs, expected) in [
        ("1-2 failed; 2 awaits 1 saw_failure", "changed 1; still_needed 1<2"),
        (
            "1 completed; 2 batch completed; 3 waiting; 2 contains 1; 3 after 2",
            "changed 1; still_needed 1<3",
        ),
        ("1-2 completed; 2 after 1", "changed 1"),
        ("1 failed; 2 stopped; 2 after 1", "changed 1"),
    ] {
        erase("1").check(jobs, expected);
    }
    erase("1-2").check("1 completed; 2 failed; 2 after 1", "changed 1 2");
}
