//! Cancellations, where they spread, and trees.

use std::time::Duration;

use awa_core::action::{
    self, CancelAfterRequests, Cancellation, Change, Effect, Extent, IdSet, Tree, Verb,
    requests_for,
};
use awa_core::ops::{Cancel, CancelOutcome};
use awa_core::{JobId, JobState, Span};

use super::db::{Db, now};
use super::facts::ids;
use super::run::{Action, PAGE_SIZES, report, set};

const GRACE: Duration = Duration::from_secs(3);

pub fn cancel(jobs: &str) -> Action {
    Action::new(Verb::Cancel { grace: GRACE, tree: None, closes_strict_batches: false }, jobs)
}

fn cancel_tree(jobs: &str) -> Action {
    Action::new(
        Verb::Cancel { grace: GRACE, tree: Some(Tree::Attached), closes_strict_batches: false },
        jobs,
    )
}

fn only_available(mut action: Action) -> Action {
    action.request.states = vec![JobState::Available];
    action.by_filter()
}

#[test]
fn unfinished_jobs_are_cancelled_and_their_handlers_stopped() {
    for action in [cancel("1-7"), cancel("1-7").by_filter()] {
        action.check(
            "1 available; 2 waiting; 3 running; 4 waiting in_place; 5 completed; 6 cancelled",
            "changed 1 2 3 4; wrong_state 5 6; not_found 7; stopped 3 4",
        );
    }
}

#[test]
fn a_pruned_job_that_a_retry_could_restore_is_reported_with_its_state() {
    let jobs = "1 failed restorable; 2 stopped restorable; 2 after 1";
    cancel("1-3").check(jobs, "wrong_state 1 2; not_found 3");
}

#[test]
fn a_selection_of_waiting_jobs_stops_no_handler_except_in_their_trees() {
    let jobs = "1 available; 2 running; 3 waiting; 3 after 2";
    only_available(cancel("1-2")).check(jobs, "changed 1; may_run 2");
    only_available(cancel("1")).check_race(jobs, "1 running", "may_run 1");
    cancel("1").check_race(jobs, "1 running", "changed 1; stopped 1");
    only_available(cancel_tree("1"))
        .check("1 available; 2 running; 1 spawns 2", "changed 1 2; stopped 2");
}

#[test]
fn the_newest_jobs_go_first_and_handlers_share_one_grace_period() {
    let mut run = cancel("1-4").start("1-2 available; 3-4 running", 1);
    run.finish();
    assert_eq!(run.db.written, ids("2,1,4,3"));
    let Some(Change::Cancel(last)) = run.changes.last() else { panic!("not a cancellation") };
    assert_eq!(last.running.len(), 2);
    assert_eq!(last.grace, GRACE);
}

#[test]
fn unplanned_outcomes_are_reported() {
    for (outcome, expected) in [
        (CancelOutcome::Forced, "changed 1; forced 1"),
        (CancelOutcome::KeptMoving, "may_run 1"),
        (CancelOutcome::NotFound, "not_found 1"),
        (CancelOutcome::AlreadyEnded(JobState::Cancelled), "wrong_state 1"),
    ] {
        assert_eq!(report(&Cancellation::default().notes(JobId(1), outcome)), expected);
    }
}

#[test]
fn a_cancellation_spreads_to_dependants_and_attached_children() {
    let jobs = "1-6 waiting; 7-8 completed; 2 after 1; 2 spawns 3,7; 4 after 3; 1 detaches 5; 1 after 6; 8 after 1";
    cancel("1").check(jobs, "changed 1; also_cancelled 2<1 3<2 4<3");
    cancel("1-2").check(jobs, "changed 1 2; also_cancelled 3<2 4<3");
    cancel("1").without_advice().check(jobs, "changed 1");
    cancel("1")
        .check("1,3 waiting; 2 batch; 1 spawns 2; 2 contains 3", "changed 1; also_cancelled 3<2");
    cancel("1").check("1,3 waiting; 2 batch; 1 awaits 2; 2 contains 3", "changed 1");
}

#[test]
fn a_job_that_is_not_cancelled_spreads_nothing() {
    cancel("1").check_race("1-3 waiting; 2 after 1; 3 after 2", "1 completed", "wrong_state 1");
    cancel("1-2").check(
        "1 completed; 2-3 waiting; 3 after 1-2",
        "changed 2; wrong_state 1; also_cancelled 3<2",
    );
}

#[test]
fn one_cancelled_parent_is_enough() {
    let jobs = "1 running; 2 available; 3 waiting; 3 after 1-2";
    only_available(cancel("1-2")).check(jobs, "changed 2; may_run 1; also_cancelled 3<2");
}

#[test]
fn one_cancelled_member_is_enough() {
    let jobs = "1 strict_batch; 2 running; 3 available; 4 waiting; 1 contains 2-3; 4 after 1";
    only_available(cancel("2-3")).check(jobs, "changed 3; may_run 2; also_cancelled 4<1");
}

#[test]
fn unfinished_waiters_see_the_cancellation() {
    cancel("3").check(
        "1-3 waiting; 1 spawns 3; 2 detaches 3 abandoned",
        "changed 3; sees_cancellation 1<3",
    );
    cancel("1-2").check(
        "1-5 waiting; 6 failed untracked; 3 awaits 1-2; 4 awaits 1 continued; 5 after 3; 6 awaits 1",
        "changed 1 2; sees_cancellation 3<1",
    );
    cancel("1").check(
        "1-3 waiting; 2 awaits 1; 3 after 1; 3 spawns 2",
        "changed 1; also_cancelled 2<3 3<1",
    );
}

#[test]
fn losing_a_member_finishes_a_lenient_batch_and_fails_a_strict_one() {
    let needs = "2-5 waiting; 1 contains 2; 3 after 1; 4 awaits 1; 5 spawns 1";
    let run =
        cancel("2").check(&format!("1 batch failure_hook; {needs}"), "changed 2; starts 3<1 4<1");
    assert_eq!(run.details(Effect::Starts), ["\"send\""; 2]);
    cancel("2").check(
        &format!("1 strict_batch failure_hook; {needs}"),
        "changed 2; also_cancelled 3<1; sees_cancellation 4<1 5<1; runs_hook 1",
    );
}

#[test]
fn only_hooks_that_fire_on_cancellation_run() {
    cancel("1-2").check(
        "1,3 cancel_hook; 2 failure_hook; 3 after 2",
        "changed 1 2; also_cancelled 3<2; runs_hook 1 3",
    );
}

#[test]
fn a_second_scan_reports_no_hook_twice() {
    let mut run = cancel("2")
        .by_filter()
        .start("1 strict_batch failure_hook; 2-3 available; 1 contains 2-3", 100);
    while run.page() {}
    run.select(&ids("3")).unwrap();
    assert_eq!(run.finish(), "changed 2 3; runs_hook 1");
}

#[test]
fn only_a_tree_reaches_the_children_of_finished_jobs() {
    let jobs = "1,3,5-6 waiting; 2 completed; 4 batch; 7 failed; 1 spawns 2; 2 spawns 3-4,7; 4 contains 5; 2 detaches 6";
    cancel("1").check(jobs, "changed 1; left_running 3<1 5<1");
    cancel("2").check(jobs, "wrong_state 2; left_running 3<2 5<2");
    cancel("1")
        .check(&format!("{jobs}; 3 after 1"), "changed 1; also_cancelled 3<1; left_running 5<1");
    cancel_tree("1").check(jobs, "changed 1 3 5; batch_cancelled 4");
    cancel_tree("2").check(jobs, "changed 3 5; wrong_state 2; batch_cancelled 4");
    Action::new(
        Verb::Cancel { grace: GRACE, tree: Some(Tree::WithDetached), closes_strict_batches: false },
        "1",
    )
    .check(jobs, "changed 1 3 5 6; batch_cancelled 4");
}

#[test]
fn a_pruned_job_can_be_the_root_of_a_tree() {
    cancel_tree("1,9").check("1 completed pruned; 2 waiting; 1 spawns 2", "changed 2; not_found 9");
}

#[test]
fn trees_are_cancelled_from_the_top_even_if_they_overlap() {
    for page_size in PAGE_SIZES {
        let mut run = cancel_tree("1-2").start("1-3 waiting; 1 spawns 2; 2 spawns 3", page_size);
        assert_eq!(run.finish(), "changed 1 2 3");
        assert_eq!(run.db.written, ids("1-3"));
    }
}

#[test]
fn a_tree_does_not_start_the_follow_up_of_its_batch() {
    let needs = "1,3-4 waiting; 1 spawns 2; 2 contains 3; 4 after 2";
    let lenient = format!("2 batch; {needs}");
    let strict = format!("2 strict_batch; {needs}");
    cancel_tree("1").check(&lenient, "changed 1 3; also_cancelled 4<2; batch_cancelled 2");
    cancel_tree("1").check(&strict, "changed 1 3; also_cancelled 4<2");
    cancel_tree("2")
        .check(&lenient, "changed 3; also_cancelled 4<2; sees_cancellation 1<2; batch_cancelled 2");
    cancel_tree("2").check(&strict, "changed 3; also_cancelled 4<2; sees_cancellation 1<2");
    let closing =
        Verb::Cancel { grace: GRACE, tree: Some(Tree::Attached), closes_strict_batches: true };
    Action::new(closing, "2")
        .check(&strict, "changed 3; also_cancelled 4<2; sees_cancellation 1<2; batch_cancelled 2");
    cancel_tree("1").check("1 strict_batch failed; 2 available; 1 contains 2", "changed 2");
}

#[test]
fn a_tree_continues_below_a_failed_descendant() {
    let jobs = "1 waiting; 2 failed; 3 waiting; 1 spawns 2; 2 spawns 3";
    cancel_tree("1").check(jobs, "changed 1 3");
}

#[test]
fn a_tree_ends_at_a_detached_child_that_is_awaited() {
    cancel_tree("1").check("1-2 waiting; 1 detaches 2 awaited", "changed 1");
}

#[test]
fn a_child_that_is_spawned_meanwhile_is_cancelled_too() {
    cancel_tree("1").check_race("1 running", "2 available; 1 spawns 2", "changed 1 2; stopped 1");
}

#[test]
fn a_confirmation_leaves_new_descendants_alone() {
    let jobs = "1 completed; 2-3 waiting; 1 spawns 2-3";
    cancel_tree("1").confirming("2").check(jobs, "changed 2; wrong_state 1; left_running 3<1");
}

#[test]
fn a_walk_ends_although_a_detached_child_is_its_own_descendant() {
    let mut db = Db::new("1-4 waiting; 1 spawns 2; 2 detaches 3; 3 spawns 4; 4 detaches 3");
    let mut branches = Vec::new();
    let extent = Extent::whole(Tree::WithDetached);
    now(action::walk_tree(&mut db, &set("1"), extent, &mut |it| {
        branches.push((it.node.id.0, it.depth, it.is_detached))
    }))
    .unwrap();
    assert_eq!(branches, [(2, 1, false), (3, 2, true), (4, 3, false)]);
}

fn left_running(facts: &str, width: usize) -> Vec<JobId> {
    let mut db = Db { page_size: 1, ..Db::new(facts) };
    let mut jobs = Vec::new();
    now(action::left_running(&mut db, &set("1"), width, &mut |_, job| jobs.push(job))).unwrap();
    jobs
}

#[test]
fn a_cancellation_descends_through_all_but_completed_and_failed_jobs() {
    for (states, expected) in [
        ("1-2 waiting", ""),
        ("1 cancelled; 2 strict_batch failed", ""),
        ("1 completed; 2 cancelled", ""),
        ("1 waiting; 2 failed", "3"),
        ("1 failed untracked; 2 waiting", "2-3"),
    ] {
        let jobs = format!("{states}; 3 running; 1 spawns 2; 2 spawns 3");
        assert_eq!(left_running(&jobs, 9), ids(expected), "{states}");
    }
}

#[test]
fn a_wide_tree_is_read_only_as_far_as_asked() {
    assert_eq!(left_running("1 completed; 2-9 running; 1 spawns 2-9", 4), ids("2-5"));
}

#[test]
fn a_cancellation_also_spreads_to_older_jobs() {
    cancel("4").check(
        "1-4 waiting; 3 after 4; 2 after 3; 1 after 2",
        "changed 4; also_cancelled 1<2 2<3 3<4",
    );
}

#[test]
fn a_descendant_counts_as_changed_if_the_leader_cancels_it_first() {
    let mut run = cancel_tree("1").start("1-5 waiting; 1 spawns 2-5", 100);
    run.page();
    run.db.run(Cancel::new(JobId(2))).unwrap();
    run.db.add("4 completed");
    let plan = run.plan().unwrap();
    run.db.run(Cancel::new(JobId(3))).unwrap();
    run.db.add("5 completed");
    run.send(plan);
    assert_eq!(run.finish(), "changed 1 2 3; wrong_state 4 5");
}

#[test]
fn a_confirmation_reports_how_a_previewed_job_has_finished() {
    cancel("1")
        .by_filter()
        .confirming("1-2")
        .check("1 available; 2 completed", "changed 1; wrong_state 2");
}

#[test]
fn the_needs_of_a_selected_dependant_are_read_once() {
    let reads = |jobs| cancel("1-2").check(jobs, "changed 1 2").db.count("PageNeeds");
    assert_eq!(reads("1-2 waiting; 2 after 1"), reads("1-2 waiting"));
}

#[test]
fn a_retry_that_the_leader_has_just_rejected_cancels_no_children() {
    let jobs = "1 failed to_retry; 2 available; 1 spawns 2";
    cancel("1").check(jobs, "wrong_state 1; also_cancelled 2<1; retry_withdrawn 1");
    cancel("1").check_race(jobs, "1 failed", "wrong_state 1; left_running 2<1");
}

#[test]
fn a_cancellation_spreads_to_a_failed_child_whose_retry_is_pending() {
    let jobs = "1 waiting; 2 failed to_retry; 3 failed; 4 completed to_retry; 1 spawns 2-4";
    cancel("1").check(jobs, "changed 1; also_cancelled 2<1");
}

#[test]
fn the_selected_jobs_that_end_up_cancelled_are_recorded_as_deliberate() {
    let jobs = "1 available; 2 running; 3 cancelled; 4 completed; 5 failed; 6 waiting; 1 spawns 6";
    for (action, chosen, failed) in [
        (cancel("1-5"), "1-3", "5"),
        (cancel_tree("1"), "1", ""),
        (only_available(cancel("1-5")), "1,3", ""),
        (cancel("1-3").confirming("2"), "2-3", ""),
        (cancel("1-3").by_filter().confirming("2"), "2", ""),
    ] {
        let mut run = action.start(jobs, 100);
        run.finish();
        let Change::Cancel(change) = &run.changes[0] else { panic!("not a cancellation") };
        assert_eq!(IdSet::from_iter(change.chosen.clone()), set(chosen));
        assert_eq!(change.failed, ids(failed));
    }
}

#[test]
fn a_failed_job_gets_a_request_only_if_a_pending_retry_could_revive_it() {
    for (jobs, requests) in [("1-2 failed", 0), ("1 failed; 2 failed to_retry", 1)] {
        let mut db = Db::new(jobs);
        db.run(CancelAfterRequests { jobs: ids("1"), grace: Span::ZERO }).unwrap();
        assert_eq!(db.query(requests_for(ids("1"))).unwrap().len(), requests, "{jobs}");
    }
}
