//! What a retry revives without options.

use super::db::Db;
use super::retry::{default_retry, retry};

const CHAIN: &str = "1 failed; 2-3 stopped; 2 after 1; 3 after 2";

#[test]
fn what_the_failure_stopped_is_revived() {
    default_retry("1").check(CHAIN, "changed 1; revived 2 3");
    default_retry("2").check("1-2 failed; 1 spawns 2 saw_failure", "changed 2; revived 1");
    default_retry("1").check("1-2 failed; 1 spawns 2 saw_failure", "changed 1; revived 2");
    default_retry("1").check("1 cancelled; 2 waiting to_cancel; 1 spawns 2", "changed 1; spared 2");
}

#[test]
fn nothing_is_revived_for_a_job_that_is_skipped() {
    for (job, expected) in [
        ("1 completed", "wrong_state 1"),
        ("1 running", "wrong_state 1"),
        ("1 failed unique=1; 9 unique=1", "key_held 1<9"),
        ("1 failed without_args", "args_missing 1"),
        ("1 failed pruned", "not_found 1"),
    ] {
        default_retry("1").check(&format!("{CHAIN}; {job}"), expected);
    }
    let twins = "1-2 failed unique=1; 3-4 stopped; 3 after 1; 4 after 2";
    default_retry("1-2").check(twins, "changed 1; key_held 2<1; revived 3");
}

#[test]
fn a_batch_stands_for_its_failed_members() {
    let batch =
        "1 strict_batch failed; 2 failed; 3 completed; 4 stopped; 1 contains 2-3; 4 after 1";
    default_retry("1").check(batch, "revived 2 4");
    default_retry("1,3").check(batch, "wrong_state 3; revived 2 4");
    retry("1").check(batch, "not_found 1");

    let child = "1 completed; 2 strict_batch failed; 3 failed; 1 spawns 2 abandoned; 2 contains 3";
    default_retry("2").check(child, "given_up 2<1");
    default_retry("2").including_abandoned().check(child, "runs_unawaited 3<1; revived 3");
}

#[test]
fn a_job_whose_hook_may_have_run_is_revived_only_on_request() {
    for (fact, effect) in [("hooked", "hook_has_run"), ("before_v064", "ended_before_upgrade")] {
        let chain = format!("{CHAIN}; 2 stopped {fact}");
        default_retry("1").check(&chain, &format!("changed 1; stranded 3<2; {effect} 2"));
        default_retry("1-2").check(&chain, "changed 1 2; revived 3");

        let parent = format!("1 failed {fact}; 2 failed; 1 spawns 2 saw_failure");
        default_retry("2").check(&parent, &format!("changed 2; {effect} 1"));
        default_retry("1").check(&parent, "changed 1; revived 2");
        let child = format!("1 failed; 2 failed {fact}; 1 spawns 2 saw_failure");
        default_retry("1").check(&child, &format!("changed 1; fails_again 1<2; {effect} 2"));
    }
}

#[test]
fn a_downstream_retry_ends_only_at_a_hook_that_is_known_to_have_run() {
    let downstream = default_retry("1").downstream();
    downstream.check(&format!("{CHAIN}; 2 stopped before_v064"), "changed 1; revived 2 3");
    let repaired = format!("{CHAIN}; 1 completed; 3 stopped hooked");
    downstream.check(&repaired, "wrong_state 1; revived 2; hook_has_run 3");
}

#[test]
fn a_job_that_somebody_cancelled_is_not_revived() {
    default_retry("1")
        .check(&format!("{CHAIN}; 2 stopped deliberate hooked"), "changed 1; kept_cancelled 2");
}

#[test]
fn a_hook_that_runs_after_the_search_keeps_its_job_from_being_revived() {
    let jobs = "1 failed; 2 stopped; 2 after 1";
    for action in [default_retry("1"), default_retry("1").downstream()] {
        action.check_race(jobs, "2 stopped hooked", "changed 1; hook_has_run 2");
    }
}

#[test]
fn a_failure_that_was_still_spreading_is_followed() {
    default_retry("1").check_race(
        "1 failed; 2 waiting; 2 after 1",
        "2 stopped",
        "changed 1; revived 2",
    );
}

#[test]
fn repeating_an_interrupted_retry_finishes_it() {
    for (selected, expected) in [("", "revived 2 3"), ("1", "wrong_state 1; revived 2 3")] {
        let mut run = default_retry("1").start(CHAIN, 1);
        assert!(run.page());
        run.db.add("1 completed");
        default_retry(selected).check_on(&Db { written: Vec::new(), ..run.db }, expected);
    }
}

#[test]
fn only_the_members_of_an_abandoned_batch_run_unawaited() {
    let jobs = "1-2,5 failed; 3 completed; 4 strict_batch failed;
        1 spawns 2 saw_failure; 3 spawns 4 abandoned; 4 contains 5";
    default_retry("1,4")
        .including_abandoned()
        .check(jobs, "changed 1; runs_unawaited 5<3; revived 2 5");
}

#[test]
fn a_job_that_is_left_out_for_two_reasons_is_reported_once() {
    let jobs = "1 failed; 2 completed; 3 stopped hooked; 2 spawns 3 abandoned; 3 after 1";
    default_retry("1,3").check(jobs, "changed 1; given_up 3<2");
}

#[test]
fn a_child_is_spared_only_if_it_was_to_be_cancelled_with_its_parent() {
    default_retry("1")
        .check("1 failed; 2 waiting to_cancel; 1 spawns 2", "changed 1; cancel_pending 2");
}

#[test]
fn a_confirmation_spares_only_previewed_jobs() {
    let jobs = "1 cancelled; 2 waiting to_cancel; 1 spawns 2";
    default_retry("1").confirming("1").check(jobs, "changed 1; raced 2; cancel_pending 2<1");
}

#[test]
fn a_page_that_starts_over_still_reports_its_spared_jobs() {
    default_retry("1").check_race(
        "1 cancelled; 2 waiting to_cancel; 3 stopped; 1 spawns 2; 3 after 1",
        "3 stopped deliberate",
        "changed 1; spared 2; kept_cancelled 3",
    );
}
