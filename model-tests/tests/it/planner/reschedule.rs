//! New run times.

use awa_core::action::Verb;
use awa_core::{JobId, Step};

use super::facts::{from_now, ids};
use super::run::Action;

fn reschedule(jobs: &str, time: Option<i64>) -> Action {
    Action::new(Verb::Reschedule(time.map(from_now)), jobs)
}

#[test]
fn only_a_scheduled_job_that_gets_an_earlier_time_runs_early() {
    let jobs =
        "1 scheduled due=4; 2 scheduled due=5; 3 scheduled due=6; 4 retryable due=6; 5 waiting";
    reschedule("1-5", Some(5)).check(jobs, "changed 1 2 3 4; wrong_state 5; runs_early 3");
    reschedule("1-4", None).check(jobs, "changed 1 2 3 4; runs_early 1 2 3");
    reschedule("1", None).check("1 scheduled", "changed 1");
}

#[test]
fn a_job_that_should_run_now_is_reported_if_its_group_is_paused() {
    let jobs =
        "1 retryable in=grouped group=paused; 2 retryable in=grouped; 3 retryable group=paused";
    reschedule("1-3", None).check(jobs, "changed 1 2 3; group_paused 1");
    reschedule("1", Some(5)).check(jobs, "changed 1");
    reschedule("1", None).without_advice().check(jobs, "changed 1");
}

#[test]
fn sleeps_end_at_the_new_time() {
    let run = reschedule("1-2", Some(5)).check("1 scheduled; 2 retryable", "changed 1 2");
    let run_at = Some(from_now(5));
    assert!(run.db.steps.contains(&Step::MoveSleeps { jobs: ids("1"), to: run_at }));
    assert!(run.db.steps.contains(&Step::ChangeDeferred { job: JobId(2), run_at, to: None }));
}

#[test]
fn a_job_that_is_suspended_meanwhile_keeps_its_deadline() {
    reschedule("1-2", None).check_race(
        "1-2 scheduled due=9",
        "1 waiting",
        "changed 2; raced 1; runs_early 2",
    );
}

#[test]
fn only_a_single_job_waits_long_for_its_lock() {
    let jobs = "1-2 retryable";
    assert_eq!(reschedule("1", None).check(jobs, "changed 1").db.count("WaitBriefly"), 0);
    assert_eq!(reschedule("1-2", None).check(jobs, "changed 1 2").db.count("WaitBriefly"), 1);
}

#[test]
fn an_abandoned_child_is_rescheduled_with_a_warning() {
    let jobs = "1 completed; 2-3 retryable; 4 failed; 1 spawns 2,4 abandoned; 1 spawns 3";
    for time in [None, Some(5)] {
        reschedule("2-4", time).check(jobs, "changed 2 3; wrong_state 4; runs_unawaited 2<1");
    }
    reschedule("2", None).without_advice().check(jobs, "changed 2");
}
