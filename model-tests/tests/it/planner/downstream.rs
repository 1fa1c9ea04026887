//! What a downstream retry revives, and in which order.

use awa_core::Step;
use awa_core::action::{Change, Effect, requests_for};

use super::db::Db;
use super::facts::ids;
use super::retry::retry;
use super::run::Action;

const CHAIN: &str = "1 failed; 2-3 stopped; 2 after 1; 3 after 2";

fn downstream(jobs: &str) -> Action {
    retry(jobs).downstream()
}

#[test]
fn dependants_and_failed_waiters_are_revived() {
    downstream("1").check(CHAIN, "changed 1; revived 2 3");
    downstream("1").check("1 failed; 2-6 stopped; 2-6 after 1", "changed 1; revived 2 3 4 5 6");
    downstream("1")
        .check("1-3 failed; 2 after 1; 3 awaits 1 saw_failure", "changed 1; revived 2 3");
}

#[test]
fn a_deliberate_decision_is_not_undone() {
    downstream("1").check("1 failed; 2 cancelled; 3 stopped; 2 after 1; 3 after 2", "changed 1");
    downstream("1").check("1 failed; 2 stopped; 2 awaits 1", "changed 1");
    downstream("1").check("1-2 failed; 2 awaits 1 continued", "changed 1");
    downstream("1").check("1 batch cancelled; 2 cancelled; 1 contains 2", "");
}

#[test]
fn a_job_that_somebody_cancelled_is_revived_only_if_it_is_selected() {
    for jobs in [
        format!("{CHAIN}; 2 stopped deliberate"),
        format!("{CHAIN}; 2 cancelled deliberate"),
        "1 cancelled; 2 cancelled deliberate; 3 cancelled; 1 spawns 2; 2 spawns 3".into(),
    ] {
        downstream("1").check(&jobs, "changed 1; kept_cancelled 2");
        downstream("1-2").check(&jobs, "changed 1 2; revived 3");
        retry("1").check(&jobs, "changed 1");
    }
    let batch = "1 strict_batch failed; 2 failed; 3 cancelled deliberate; 1 contains 2-3";
    downstream("1").check(batch, "revived 2; kept_cancelled 3");
    let follow_up =
        "1 strict_batch failed; 2 failed; 3 stopped deliberate; 1 contains 2; 3 after 1";
    retry("2").check(follow_up, "changed 2");
}

#[test]
fn a_job_that_somebody_cancels_after_the_search_is_neither_revived_nor_spared() {
    downstream("1").check_race(CHAIN, "2 stopped deliberate", "changed 1; kept_cancelled 2");
    let tree = "1 cancelled; 2 waiting to_cancel; 1 spawns 2";
    downstream("1").check_race(
        tree,
        "2 waiting to_cancel deliberate",
        "changed 1; cancel_pending 2",
    );
}

#[test]
fn the_search_passes_through_successes() {
    let jobs = "1-2 completed pruned; 3 stopped; 2 after 1; 3 after 2";
    let run = downstream("1,9").check(jobs, "wrong_state 1; not_found 9; revived 3");
    assert_eq!(run.details(Effect::WrongState), ["completed"]);
}

#[test]
fn a_member_revives_the_follow_up_of_a_strict_batch_only() {
    let needs = "2,4 failed; 3 completed; 1 contains 2-3; 4 after 1";
    let strict = format!("1 strict_batch failed; {needs}");
    downstream("2").check(&strict, "changed 2; revived 4");
    downstream("1").check(&strict, "revived 2 4");
    downstream("2").check(&format!("1 batch completed; {needs}"), "changed 2");
    downstream("2").check("1 strict_batch failed; 2-3 failed; 1 contains 2-3", "changed 2");
}

#[test]
fn children_are_revived_if_they_failed_or_were_cancelled_with_their_parent() {
    for (jobs, expected) in [
        ("1-2 failed; 1 spawns 2", "changed 1; revived 2"),
        ("1-2 cancelled; 1 spawns 2", "changed 1; revived 2"),
        ("1 failed; 2 stopped; 1 spawns 2", "changed 1; revived 2"),
        ("1-2 failed; 1 detaches 2 saw_failure", "changed 1; revived 2"),
        ("1 cancelled running; 2 cancelled; 1 spawns 2", "wrong_state 1; revived 2"),
        ("1 failed; 2 cancelled; 1 spawns 2", "changed 1"),
        ("1 failed; 2 cancelled; 1 spawns 2 awaited", "changed 1; fails_again 1<2"),
        ("1-2 failed; 1 detaches 2", "changed 1"),
        ("1-2 failed; 1 spawns 2 continued", "changed 1"),
        ("1,3 failed; 2 completed; 1 spawns 2; 2 spawns 3", "changed 1"),
        ("1 completed; 2 failed; 1 spawns 2", "wrong_state 1"),
        ("1 failed pruned; 2 failed; 1 spawns 2", "not_found 1"),
    ] {
        downstream("1").check(jobs, expected);
    }
}

#[test]
fn the_descendants_of_a_spared_child_are_treated_as_cancelled_with_it() {
    let tree = "1 cancelled; 2 waiting to_cancel; 3-4 waiting; 1 spawns 2; 2 spawns 3; 3 spawns 4";
    for (facts, expected) in [
        ("4 cancelled", "changed 1; revived 4; spared 2"),
        ("4 waiting to_cancel", "changed 1; spared 2 4"),
        ("3 batch; 3 contains 4; 5 cancelled; 4 spawns 5", "changed 1; revived 5; spared 2"),
        (
            "3 strict_batch failed; 3 contains 4; 5 cancelled; 4 spawns 5",
            "changed 1; revived 5; spared 2",
        ),
        ("4 cancelled; 3 spawns 4 continued", "changed 1; spared 2"),
        ("4 cancelled; 2 detaches 3", "changed 1; spared 2"),
        ("4 cancelled; 2 waiting", "changed 1"),
    ] {
        downstream("1").check(&format!("{tree}; {facts}"), expected);
    }
    let tree = format!("{tree}; 4 waiting to_cancel; 3 spawns 4 awaited");
    retry("1").check(&tree, "changed 1; cancel_pending 2<1 4<1");
}

#[test]
fn a_job_is_spared_again_if_the_leader_cancels_its_parent_meanwhile() {
    let tree = "1 cancelled; 2-3 waiting to_cancel; 1 spawns 2; 2 spawns 3";
    let mut run = downstream("1").start(tree, 1);
    assert!(run.page());
    run.db.add("2 cancelled; 3 waiting to_cancel=9");
    assert_eq!(run.finish(), "changed 1; revived 2; spared 3");
    assert_eq!(run.db.query(requests_for(ids("1-3"))), Some(Vec::new()));
}

#[test]
fn the_search_ends_at_a_child_that_was_given_up_unless_it_is_selected() {
    // With small pages, the workflow's need is read after those of the dependants.
    let jobs = "1,6 failed; 2-5 stopped; 9 completed; 2 after 1; 3-5 after 2; 2 spawns 6; 9 spawns 2 continued";
    downstream("1").check(jobs, "changed 1; stranded 2<1");
    downstream("1-2").check(jobs, "changed 1 2; runs_unawaited 2<9; revived 3 4 5 6");
}

#[test]
fn a_skipped_descendant_of_an_abandoned_child_is_not_revived_either() {
    downstream("1,4").without_advice().check(
        "1 failed; 2-3 completed; 4 stopped; 2 spawns 3 abandoned; 3 spawns 4; 4 after 1",
        "changed 1; given_up 4<2",
    );
}

#[test]
fn a_child_that_is_given_up_meanwhile_stays_with_its_dependants() {
    downstream("1").without_advice().check_race(
        &format!("{CHAIN}; 9 running; 9 spawns 2"),
        "9 spawns 2 continued",
        "changed 1; given_up 2<9",
    );
}

#[test]
fn each_job_is_retried_after_all_that_it_needs() {
    let jobs = "1,3-5 failed; 2 strict_batch failed; 6 stopped;
        1 spawns 2,6 saw_failure; 2 contains 3-4; 3 spawns 5 saw_failure; 6 after 2";
    let mut run = downstream("5").start(jobs, 1);
    assert_eq!(run.finish(), "changed 5; revived 1 3 4 6");
    assert_eq!(run.db.written, ids("5,3,4,6,1"));
}

#[test]
fn jobs_that_wait_for_each_other_are_retried_once() {
    downstream("1").check("1-2 failed; 1 awaits 2; 2 awaits 1", "changed 1; revived 2");
}

#[test]
fn a_confirmation_revives_only_previewed_jobs() {
    downstream("1").confirming("1-2").check(CHAIN, "changed 1; raced 3; revived 2; stranded 3<2");
}

#[test]
fn a_failure_that_was_still_spreading_is_followed() {
    let jobs = "1 failed; 2 waiting; 2 after 1";
    downstream("1").check(jobs, "changed 1");
    downstream("1").check_race(jobs, "2 stopped", "changed 1; revived 2");
}

#[test]
fn a_failure_that_has_settled_is_searched_once() {
    let mut run = downstream("1").without_advice().start(CHAIN, 1);
    run.db.steps.clear();
    run.finish();
    assert_eq!(run.db.count("PageNeeds"), 0);
}

#[test]
fn repeating_an_interrupted_retry_finishes_it() {
    for (pages, expected) in [(1, "revived 2 3"), (2, "revived 3"), (3, "")] {
        let mut run = downstream("1")
            .by_filter()
            .start(&format!("{CHAIN}; 9 running; 9 spawns 1 continued"), 1);
        assert!((0..pages).all(|_| run.page()));
        run.db.add("1 completed pruned");
        downstream("").by_filter().check_on(&Db { written: Vec::new(), ..run.db }, expected);
    }
}

#[test]
fn progress_is_recorded_only_if_dependants_remain() {
    for (jobs, page_size, is_recorded) in
        [(CHAIN, 1, true), (CHAIN, 3, false), ("1-3 failed", 1, false)]
    {
        let mut run = downstream("1-3").start(jobs, page_size);
        let Change::Retry(page) = &run.plan().unwrap().changes[0] else { panic!("not a retry") };
        run.db.run(page.clone()).unwrap();
        assert_eq!(run.db.written.len(), page_size);
        assert_eq!(run.db.has_open_retries(), is_recorded);
    }
}

#[test]
fn only_the_selected_job_gets_new_args() {
    let action = downstream("1").with(|options| options.args = Some("{}".into()));
    let mut edited = Vec::new();
    for step in action.check(CHAIN, "changed 1; revived 2 3").db.steps {
        if let Step::RetryTerminal { rows, args: Some(_), .. }
        | Step::RetryMixed { rows, args: Some(_) } = step
        {
            edited.extend(rows.iter().map(|row| row.job));
        }
    }
    assert_eq!(edited, ids("1"));
    action.check(&format!("{CHAIN}; 1 completed"), "wrong_state 1");
}

#[test]
fn an_abandoned_tree_is_revived_only_from_within() {
    for tree in ["3 completed; 3 spawns 4-5", "3 batch completed; 3 contains 4-5"] {
        let jobs = format!(
            "1,4-5 failed; 2 completed; {tree}; 2 spawns 3 abandoned; 5 awaits 1,4 saw_failure"
        );
        downstream("1").without_advice().check(&jobs, "changed 1");
        downstream("4")
            .including_abandoned()
            .without_advice()
            .check(&jobs, "changed 4; runs_unawaited 4<2; revived 5");
    }
}
