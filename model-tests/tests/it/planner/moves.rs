//! Moves. The queues `a`, `b`, `c` and `grouped` are ordered by the same argument, and `by_user` by another.

use std::sync::Arc;

use awa_core::action::{Change, Effect, MovePage, Verb};
use awa_core::{JobId, LaneSeq, Reply, Stored, UserError};

use super::db::{Db, Error, lane};
use super::facts::ids;
use super::run::{Action, Run};

const KEY: &str = "1 in=a key=x parked head; 2-3 in=a key=x parked";

fn move_to(queue: &str, jobs: &str) -> Action {
    Action::new(Verb::Move { queue: Some(queue.into()), priority: None, splits_keys: false }, jobs)
}

fn prioritize(jobs: &str) -> Action {
    Action::new(Verb::Move { queue: None, priority: Some(1), splits_keys: false }, jobs)
}

fn first_page(run: &Run) -> &MovePage {
    let Change::Move(page) = &run.changes[0] else { panic!("not a plain move") };
    page
}

/// For each page of whole keys, whether it sorts the new queue.
fn sorts(run: &Run) -> Vec<bool> {
    let sorts = |change: &Change| match change {
        Change::MoveKeys(page) => Some(page.sorts_target),
        _ => None,
    };
    run.changes.iter().filter_map(sorts).collect()
}

fn remove_queue_of_job_8(reply: &mut Reply) {
    if let Reply::JobsSurveyed(rows) = reply {
        rows.iter_mut().filter(|row| row.job == JobId(8)).for_each(|row| row.queue.clear());
    }
}

/// Jobs that wait in lanes, by position.
fn in_lane_order(db: &Db, jobs: &str) -> Vec<JobId> {
    let mut rows = db.rows(jobs);
    rows.sort_by_key(|row| match row.stored {
        Stored::InLane(position) => position,
        other => panic!("job {} is {other:?}", row.job),
    });
    rows.iter().map(|row| row.job).collect()
}

#[test]
fn only_waiting_jobs_move() {
    let jobs = "1 available; 2 scheduled; 3 waiting in=wide; 4 parked; 5 waiting in_place; 6 in=slow; 7 running; 8 available";
    let db = Db { amend: remove_queue_of_job_8, ..Db::new(jobs) };
    let run =
        move_to("slow", "1-9").check_on(&db, "changed 1 2 3 4; wrong_state 5 6 7 8; not_found 9");
    assert!(run.details(Effect::WrongState).contains(&"already there"));
    move_to("slow", "5-7").by_filter().check(jobs, "wrong_state 5 6; raced 7");
    move_to("slow", "1-2").confirming("2").check(jobs, "changed 2; raced 1");
}

#[test]
fn jobs_keep_their_priority_and_spread_over_the_new_shards() {
    let run = move_to("slow", "1").check("1 in=wide", "changed 1");
    for (old, new) in [(0, 0), (1, 1), (2, 0)] {
        assert_eq!(
            first_page(&run).route.destination(lane("wide", 3, old)),
            Some(lane("slow", 3, new))
        );
    }
    let run = prioritize("1-2").check("1 priority=3; 2 priority=1", "changed 1; wrong_state 2");
    assert_eq!(run.db.rows("1")[0].lane, lane("mail", 1, 0));
}

#[test]
fn an_unknown_queue_is_rejected() {
    let started = move_to("typo", "1").start_on(Db::new("1 available"));
    assert!(matches!(started, Err(Error::User(UserError::UnknownQueue { .. }))));
}

#[test]
fn jobs_move_in_the_order_in_which_they_would_run() {
    let jobs = "1 position=9; 2 kind=bill; 3 position=4; 5 available; 6 priority=1; 7 parked";
    let mut run = move_to("slow", "1-3,5-7").start(jobs, 1);
    let before = run.db.rows("1-7");
    run.finish();
    assert_eq!(run.db.written, ids("7,6,2,3,5,1"));
    assert_eq!(run.changes.len(), 6);
    assert!(run.rows.iter().all(|row| before.contains(row)));
}

#[test]
fn a_role_that_may_not_read_limits_moves_only_named_jobs() {
    let db = Db { denied: Some("ReadLimits"), ..Db::new("1 available") };
    assert_eq!(move_to("slow", "1").check_on(&db, "changed 1").db.gaps, ["ordering keys"]);
    assert!(move_to("slow", "1").by_filter().start_on(db).is_err());
}

#[test]
fn a_key_keeps_its_order_only_in_a_queue_with_the_same_argument() {
    let jobs = format!("{KEY}; 4 in=a");
    assert_eq!(sorts(&move_to("b", "1-4").check(&jobs, "changed 1 2 3 4")), [true]);
    prioritize("1,4").check(&jobs, "changed 1 4");
    for queue in ["mail", "by_user"] {
        move_to(queue, "1-2,4").check(&jobs, "changed 1 2 4; loses_order 1 2; starts 3<1");
    }
}

#[test]
fn selecting_part_of_a_key_splits_it() {
    move_to("b", "1").check(KEY, "changed 1; loses_order 1; starts 2<1");
    move_to("b", "2").check(KEY, "changed 2; loses_order 2");
    let jobs = "1 in=a key=x position=9; 2-3 in=a key=x";
    let mut run = move_to("b", "1-2").start(jobs, 1);
    assert_eq!(run.finish(), "changed 1 2; loses_order 1 2; starts 3<2");
    assert_eq!(run.changes.len(), 1, "the page size must not affect their order");
    assert_eq!(in_lane_order(&run.db, "1-2"), ids("2,1"));
}

#[test]
fn a_key_stays_behind_its_running_head_unless_it_may_be_split() {
    let jobs = format!("{KEY}; 1 in=a key=x running head; 4 in=a key=x scheduled");
    move_to("b", "2-4").check(&jobs, "changed 4; left_behind 2 3");
    let split = Verb::Move { queue: Some("b".into()), priority: None, splits_keys: true };
    Action::new(split, "2-3").check(&jobs, "changed 2 3; loses_order 2 3");
}

#[test]
fn a_head_in_backoff_moves_only_if_it_stays_the_head() {
    let jobs = format!("{KEY}; 1 in=a key=x retryable head");
    move_to("b", "1-3").check(&jobs, "changed 1 2 3");
    move_to("grouped", "1-3").check(&jobs, "left_behind 1 2 3");
    move_to("b", "1-3").check(&format!("{jobs}; 4 in=b key=x"), "left_behind 1 2 3");
    move_to("b", "1-3").check(&format!("{KEY}; 4 in=b key=x"), "changed 1 2 3");
    move_to("b", "1-4")
        .check(&format!("{jobs}; 4 in=c key=x retryable head"), "changed 1 2 3; left_behind 4");
    let run = move_to("b", "1-4")
        .check(&format!("{KEY}; 4 in=c key=x retryable head"), "changed 1 2 3 4");
    assert_eq!(run.db.written, ids("4,1-3"));
}

#[test]
fn the_keys_of_one_queue_share_a_transaction() {
    for (state, expected) in [("parked", [true, false]), ("retryable", [true, true])] {
        let jobs = format!(
            "1 in=a key=x {state} head; 2 in=a key=y {state} head; 3 in=c key=z {state} head"
        );
        assert_eq!(sorts(&move_to("b", "1-3").check(&jobs, "changed 1 2 3")), expected);
    }
}

#[test]
fn a_new_job_follows_its_key_only_if_the_whole_queue_moves_unconfirmed() {
    let arrival = "4 in=a key=x parked";
    let all = move_to("b", "1-3").whole_queue();
    let run = all.check_race(KEY, arrival, "changed 1 2 3 4");
    assert!(run.rows.iter().all(|row| row.queue == "a"));
    all.check(&format!("{KEY}; {arrival}"), "changed 1 2 3 4");
    let confirmed = all.confirming("1-3");
    confirmed.check(&format!("{KEY}; {arrival}"), "left_behind 1 2 3");
    confirmed.check_race(KEY, arrival, "left_behind 1 2 3");
    move_to("b", "1-3").check_race(KEY, arrival, "left_behind 1 2 3");
}

#[test]
fn a_scheduled_job_that_becomes_due_stays_with_its_key() {
    let jobs = format!("{KEY}; 4 in=a key=x scheduled");
    let due = "4 in=a key=x parked";
    move_to("b", "1-4").whole_queue().check_race(&jobs, due, "changed 1 2 3 4");
    move_to("b", "1-4").check_race(&jobs, due, "left_behind 1 2 3 4");
}

#[test]
fn a_job_that_is_cancelled_meanwhile_keeps_its_own_reason() {
    let mut run = move_to("b", "1-3").start(KEY, 100);
    run.db.add("2 in=a key=x cancelled");
    assert_eq!(run.finish(), "changed 1 3; wrong_state 2");
}

#[test]
fn large_moves_take_250_keys_or_about_10_000_jobs_at_once() {
    let first_page =
        |jobs, facts: &str| move_to("b", jobs).start(facts, 10_000).plan().unwrap().jobs.len();
    let keys = String::from_iter((1..=251).map(|job| format!("{job} in=a key={job};")));
    assert_eq!(first_page("1-251", &keys), 250);
    assert_eq!(
        first_page("1-10001", "1-9999 in=a key=x; 10000 in=a key=y; 10001 in=a key=z"),
        10_000
    );
}

#[test]
fn a_confirmation_splits_a_key_only_if_its_plan_did() {
    let mut action = move_to("b", "2").confirming("2");
    let plan = action.check(KEY, "changed 2; loses_order 2");
    action.request.previewed_splits = Some(Arc::new(plan.seen.losing_order().clone()));
    action.check(KEY, "changed 2; loses_order 2");
    action.request.previewed_splits = Some(Arc::default());
    action.check(KEY, "left_behind 2");
}

#[test]
fn a_queue_is_sorted_only_as_far_as_the_selected_keys_reach() {
    let action = move_to("b", "1-2");
    for (action, expected) in [(action.clone(), Some(LaneSeq(7))), (action.whole_queue(), None)] {
        let plan = action.start("1 in=a key=x position=7; 2 in=a key=x", 100).plan().unwrap();
        assert!(matches!(&plan.changes[..], [Change::MoveKeys(page)] if page.sorts_to == expected));
    }
}
