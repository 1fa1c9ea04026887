//! What a retry or a discard leaves undone.

use awa_core::action::Effect;

use super::discard::discard;
use super::retry::retry;

const BATCH: &str =
    "1 strict_batch failed; 2-3 failed; 4-5 stopped; 1 contains 2-3; 4 after 1; 5 after 4";

#[test]
fn the_jobs_that_a_failure_has_ended_are_stranded() {
    let jobs =
        "1 failed; 2-3 stopped; 4 failed untracked; 2 after 1; 3 after 1-2; 4 awaits 3 saw_failure";
    for action in [retry("1"), discard("1")] {
        action.check(jobs, "changed 1; stranded 2<1 3<1 4<3");
        action.without_advice().check(jobs, "changed 1");
    }
    retry("1-2").check("1-2 failed; 3 stopped; 3 after 1-2", "changed 1 2; stranded 3<1");
}

#[test]
fn other_related_jobs_are_not_stranded() {
    retry("1").check("1 failed; 2 cancelled; 2 after 1", "changed 1");
    retry("1").check("1 failed; 2 stopped; 2 awaits 1", "changed 1");
    retry("1").check("1 failed; 2 retryable; 2 awaits 1 saw_failure", "changed 1");
    retry("1").check("1-2 failed; 2 awaits 1 continued", "changed 1");
    retry("1,3").check(
        "1 failed; 2 stopped; 3 running; 2 after 1",
        "changed 1; wrong_state 3; stranded 2<1",
    );
}

#[test]
fn a_stranded_member_strands_the_follow_up_of_its_strict_batch() {
    let jobs = "1 strict_batch failed; 2,4 failed; 3 stopped; 1 contains 2; 3 after 1; 2 spawns 4 saw_failure";
    retry("4").downstream().check(jobs, "changed 4; revived 2 3");
    retry("4").check(jobs, "changed 4; stranded 2<4 3<1");
}

#[test]
fn retrying_all_failed_members_starts_the_follow_up() {
    retry("2-3").check(BATCH, "changed 2 3; starts 4<1");
    retry("2").check(&format!("{BATCH}; 3 completed"), "changed 2; starts 4<1");
    retry("2").check(BATCH, "changed 2; stranded 4<1 5<4");
    retry("2-5").check(BATCH, "changed 2 3 4 5");
    for other in ["4 cancelled", "1 strict_batch cancelled", "1 batch completed"] {
        retry("2-3").check(&format!("{BATCH}; {other}"), "changed 2 3");
    }
}

#[test]
fn a_retried_job_ends_again_if_what_it_needs_stays_failed() {
    let run =
        retry("3").check("1-2 failed; 3 stopped; 3 after 1-2", "changed 3; cancelled_again 3<1");
    assert_eq!(run.details(Effect::CancelledAgain), ["job 1 is still failed"]);
    retry("3").check(
        "1 completed; 2 cancelled; 3 stopped; 3 after 1-2",
        "changed 3; cancelled_again 3<2",
    );
    retry("2").check("1-2 failed; 2 awaits 1 saw_failure", "changed 2; fails_again 2<1");
    retry("1").check("1-2 cancelled; 1 spawns 2 awaited", "changed 1; fails_again 1<2");
    retry("2").check("1-2 failed; 2 awaits 1 continued", "changed 2");
    retry("1-2").check("1 failed; 2 stopped; 2 after 1", "changed 1 2");
    retry("4-5").check(BATCH, "changed 4 5; cancelled_again 4<1");
}

#[test]
fn a_follow_up_is_cancelled_again_if_only_some_members_are_retried() {
    retry("2").downstream().check(BATCH, "changed 2; revived 4 5; cancelled_again 4<1");
}

#[test]
fn a_strict_batch_with_a_failed_member_is_bound_to_fail() {
    let jobs = "2-3 cancelled; 1 contains 2; 3 after 1";
    let run =
        retry("3").check(&format!("1 strict_batch; {jobs}"), "changed 3; cancelled_again 3<1");
    let detail = "batch 1 has a member that failed or was cancelled";
    assert_eq!(run.details(Effect::CancelledAgain), [detail]);
    retry("3").check(&format!("1 batch; {jobs}"), "changed 3");
}

#[test]
fn a_retried_job_may_need_a_job_that_is_gone() {
    retry("2").check("1 failed pruned; 2 stopped; 2 after 1", "changed 2; needs_lost_job 2<1");
    let lost = format!("{BATCH}; 3 failed pruned");
    let run = retry("4-5").check(&lost, "changed 4 5; needs_lost_job 4<1");
    assert_eq!(run.details(Effect::NeedsLostJob), ["needs job 3"]);
    retry("4-5").check(&format!("{lost}; 1 batch cancelled"), "changed 4 5; cancelled_again 4<1");
}

#[test]
fn a_discard_names_the_unfinished_jobs_that_need_its_jobs() {
    discard("1-2").check(
        "1-2 failed; 3-4 waiting; 5 failed untracked; 3 spawns 1-2; 4 awaits 1 continued; 5 awaits 1",
        "changed 1 2; needs_lost_job 3<1",
    );
    discard("1").check(
        "1 failed; 2 stopped; 3 waiting; 2 after 1; 3 awaits 2",
        "changed 1; stranded 2<1; needs_lost_job 3<2",
    );
    discard("2").check(BATCH, "changed 2; stranded 4<1 5<4");
    let needs = "2 failed; 3 waiting; 1 contains 2; 3 after 1";
    discard("2").check(&format!("1 strict_batch; {needs}"), "changed 2; needs_lost_job 3<1");
    discard("2").check(&format!("1 batch; {needs}"), "changed 2");
}

#[test]
fn a_note_mentions_a_pending_retry() {
    let run =
        retry("1").check("1 failed; 2 stopped to_retry; 2 after 1", "changed 1; stranded 2<1");
    assert_eq!(run.details(Effect::Stranded), ["its retry is pending"]);
    let run = retry("2")
        .check("1 failed to_retry; 2 stopped; 2 after 1", "changed 2; cancelled_again 2<1");
    let detail = "job 1 is still failed, although its retry is pending";
    assert_eq!(run.details(Effect::CancelledAgain), [detail]);
}

#[test]
fn a_pending_cancellation_is_reported_only_if_the_retry_counts_on_its_job() {
    let jobs = "1 failed; 2 waiting; 3 waiting to_cancel; 1 awaits 2";
    retry("1").check(&format!("{jobs}; 2 awaits 3"), "changed 1; cancel_pending 3");
    retry("1").check(&format!("{jobs}; 2 detaches 3"), "changed 1");
    retry("1").downstream().check(&format!("{jobs}; 3 after 1"), "changed 1");
}

#[test]
fn a_pending_cancellation_names_the_job_whose_downstream_retry_would_withdraw_it() {
    let jobs = "1 failed; 2 failed before_v064; 3 waiting to_cancel; 1 spawns 2; 1 awaits 3; 2 spawns 3 saw_failure";
    retry("1").check(jobs, "changed 1; cancel_pending 3<1");
}
