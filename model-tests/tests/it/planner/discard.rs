//! Discards and moves to the dead letters, with the checks that all actions share.

use awa_core::action::{Effect, Verb};

use super::facts::at;
use super::run::Action;

pub fn discard(jobs: &str) -> Action {
    Action::new(Verb::Discard, jobs)
}

#[test]
fn a_named_job_is_skipped_with_its_state_and_a_matched_job_as_a_race() {
    let jobs = "1 failed without_args; 2 cancelled restorable; 3 running";
    let run = discard("1-4").check(jobs, "changed 1 2; wrong_state 3; not_found 4");
    assert_eq!(run.details(Effect::WrongState), ["running"]);
    discard("1-4").by_filter().check(jobs, "changed 1 2; raced 3 4");
    assert!(discard("3").check(jobs, "wrong_state 3").changes.is_empty());
}

#[test]
fn a_job_that_has_failed_again_since_the_start_is_left_alone() {
    let mut action = discard("1-3").by_filter();
    action.request.until = Some(at(5));
    action.check("1 failed ended=4; 2 failed ended=5; 3 failed ended=6", "changed 1 2; raced 3");
}

#[test]
fn a_confirmation_changes_only_previewed_jobs_that_still_match() {
    discard("1-2").confirming("2-3").check("1-3 failed", "changed 2; raced 1 3");
}

#[test]
fn progress_advances_with_each_page() {
    let mut run = discard("1-3").start("1-3 failed", 2);
    for processed in [0, 2, 3] {
        assert_eq!(run.seen.progress(), (processed, 3));
        run.page();
    }
}

#[test]
fn only_failures_with_args_become_dead_letters() {
    Action::new(Verb::DeadLetter, "1-5").check(
        "1 failed; 2 failed without_args; 3 failed dead_letter; 4 cancelled; 5 failed restorable",
        "changed 1; args_missing 2; wrong_state 3 4; not_found 5",
    );
}

#[test]
fn a_filter_does_not_select_dead_letters_again() {
    Action::new(Verb::DeadLetter, "1-2")
        .by_filter()
        .check("1 failed dead_letter; 2 failed", "changed 2");
}

#[test]
fn the_cutoff_is_checked_again_under_the_locks_except_for_named_jobs() {
    discard("1-2").by_filter().until(5).check_race(
        "1-2 failed",
        "2 failed ended=6",
        "changed 1; raced 2",
    );
    discard("1").until(5).check("1 cancelled restorable", "changed 1");
}
