//! Retries that forget steps or stored failures.

use awa_core::action::{Effect, Forget, Revives};
use awa_core::ask::ReadJournal;
use awa_core::{JobId, Step, UserError};

use super::db::{Db, Error};
use super::facts::ids;
use super::retry::retry;
use super::run::Action;

fn from_step(job: &str, step: &str) -> Action {
    retry(job)
        .with(|options| options.forget = Some(Forget::From(Some(step.into()))))
        .with(|options| options.requires_names = true)
}

fn forget_failure(jobs: &str, step: &str) -> Action {
    retry(jobs).with(|options| options.forget = Some(Forget::Failures(Some(vec![step.into()]))))
}

fn forget_failures(jobs: &str) -> Action {
    retry(jobs).with(|options| options.forget = Some(Forget::Failures(None)))
}

/// Checks the jobs that each transaction retries.
#[track_caller]
fn check_pages(action: &Action, facts: &str, size: usize, pages: &[&str]) {
    let mut run = action.start(facts, size);
    for page in pages {
        run.page();
        assert_eq!(std::mem::take(&mut run.db.written), ids(page));
    }
}

#[test]
fn a_rewind_names_the_steps_that_run_again() {
    let job = "1 failed step=pay step=pack step=ship";
    let run = from_step("1", "pack").check(job, "changed 1; forgets 1 1");
    assert_eq!(run.details(Effect::Forgets), ["pack", "ship"]);
}

#[test]
fn a_rewind_begins_at_the_first_entry_of_its_step() {
    let job = "1 failed step=pay failed_step=ship step=apologize step=ship";
    let run = from_step("1", "ship").check(job, "changed 1; forgets 1 1");
    assert_eq!(run.db.entries(1), 1);
}

#[test]
fn a_failure_is_named_in_full() {
    let job = "1 failed failed_step=mail/4 failed_step=mail/40";
    let run = forget_failure("1", "mail/4").check(job, "changed 1; replays 1; forgets 1");
    assert_eq!(run.details(Effect::Replays), ["mail/40"]);
}

#[test]
fn a_job_that_is_not_retried_keeps_its_steps() {
    let run =
        from_step("1", "pay").check_race("1 failed step=pay", "1 running step=pay", "raced 1");
    assert_eq!(run.db.entries(1), 1);
}

#[test]
fn a_replaced_child_does_not_fail_its_parent_again() {
    let jobs = "1 failed spawn_step=2 wait_for=2; 2 failed; 1 spawns 2";
    from_step("1", "spawn").check(jobs, "changed 1; forgets 1 1; abandons 2<1");
}

#[test]
fn a_forgotten_wait_sees_its_childs_failure_again() {
    // Job 2 stays abandoned. So far job 3 is abandoned too if a step follows the wait.
    let journal = "spawn_step=2 spawn_step=3 timed_out=2 wait_for=3";
    for (next, forgets) in [("", "forgets 1"), ("step=refund", "forgets 1 1")] {
        let jobs = format!("1 failed {journal} {next}; 2-3 failed; 1 spawns 2-3");
        from_step("1", "wait 3").check(&jobs, &format!("changed 1; fails_again 1<3; {forgets}"));
    }
}

#[test]
fn other_failures_are_still_replayed() {
    let jobs = "1 failed failed_step=pay failed_step=ship; 2 failed failed_step=pay; 3 failed";
    let run = forget_failure("1-3", "ship").check(jobs, "changed 1 2 3; replays 1 2; forgets 1");
    assert_eq!(run.details(Effect::Replays), ["pay", "pay"]);
}

#[test]
fn only_a_single_named_job_must_have_the_named_failure() {
    let job = "1 failed failed_step=pay";
    let named = forget_failure("1", "ship").with(|options| options.requires_names = true);
    let done = named.start_on(Db::new(job));
    assert!(matches!(done, Err(Error::User(UserError::UnknownFailure { .. }))));
    named.check("1 failed failed_step=ship", "changed 1; forgets 1");
    forget_failure("1", "ship").by_filter().check(job, "changed 1; replays 1");
    let item = forget_failure("1", "mail/1").with(|options| options.requires_names = true);
    item.check("1 failed map=mail", "changed 1");
}

#[test]
fn forgetting_a_childs_failure_takes_the_child_back() {
    let jobs = "1 failed spawn_step=2 caught=2; 2 failed; 1 spawns 2 abandoned";
    forget_failures("1").check(jobs, "changed 1; revived 2; forgets 1");
    forget_failures("1-2").check(jobs, "changed 1 2; forgets 1");
    forget_failures("1-2").including_abandoned().check(jobs, "changed 1 2; forgets 1");
}

#[test]
fn taking_a_child_back_revives_no_other_job_whose_hook_has_run() {
    let jobs = "1 failed hooked spawn_step=2 caught=2; 2 failed; 3 stopped hooked; 1 spawns 2 abandoned; 3 after 2";
    forget_failures("1").check(jobs, "changed 1; revived 2; forgets 1; hook_has_run 3");
}

#[test]
fn a_selected_child_forgets_its_failures_whichever_page_retries_it() {
    let jobs = "1 failed caught=2; 2 failed failed_step=ship; 1 awaits 2 continued";
    forget_failures("1-2").check(jobs, "changed 1 2; forgets 1 2");
}

#[test]
fn a_downstream_rewind_reports_each_dependant_once() {
    let jobs = "1-2 failed; 3 stopped due=9; 4 stopped without_args; 5 stopped unique=1; 9 unique=1; 6 waiting; 3-6 after 1-2";
    forget_failures("1-2")
        .downstream()
        .without_advice()
        .check(jobs, "changed 1 2; key_held 5<9; args_missing 4; revived 3; runs_early 3");
    let chain = "1 failed; 2-3 stopped; 2 after 1; 3 after 2";
    let run = forget_failures("1-2").downstream().check(chain, "changed 1 2; revived 3");
    assert_eq!(run.seen.progress(), (3, 3));
    forget_failures("1")
        .downstream()
        .confirming("1-2")
        .check(chain, "changed 1; raced 3; revived 2; stranded 3<2");
}

#[test]
fn a_child_that_is_given_up_meanwhile_is_not_revived() {
    let jobs = "1 failed; 2 stopped; 3 running; 2 after 1; 3 spawns 2";
    let action = forget_failures("1").downstream().without_advice();
    action.check_race(jobs, "3 spawns 2 continued", "changed 1; given_up 2<3");
}

#[test]
fn a_named_job_takes_everything_back_in_one_transaction() {
    let jobs = "1 failed caught=2; 2 failed; 3-50 stopped; 3-50 after 1; 1 awaits 2 continued";
    let rewind = forget_failures("1").with(|options| options.requires_names = true);
    for (rewind, retried) in [(rewind.clone(), "1-2"), (rewind.downstream(), "1-50")] {
        let mut run = rewind.start(jobs, 1);
        run.page();
        assert_eq!(run.details(Effect::Forgets), ["result 2"]);
        assert_eq!(run.db.written, ids(retried));
    }
}

const FAMILY: &str = "1 failed spawn_step=2 caught=2; 2-3 failed; 4-6 stopped; 1 spawns 2 abandoned; \
    2 spawns 3 saw_failure; 4-5 after 2; 6 after 1";

#[test]
fn only_a_parent_and_what_it_takes_back_share_a_transaction() {
    check_pages(&forget_failures("1").downstream(), FAMILY, 1, &["1-3", "4", "5", "6"]);
    check_pages(&forget_failures("1").downstream(), FAMILY, 4, &["1-4", "5-6"]);
    let by_filter = |step| from_step("1", step).with(|options| options.requires_names = false);
    check_pages(&by_filter("result 2").downstream(), FAMILY, 1, &["1-3", "4"]);
    let uncaught =
        "1 failed failed_step=pay spawn_step=2 wait_for=2; 2 failed; 1 spawns 2 saw_failure";
    check_pages(&by_filter("wait 2").downstream(), uncaught, 1, &["2", "1"]);
    let two = "1 failed caught=2; 2 failed; 3 failed caught=4; 4 failed; 1 awaits 2 continued; 3 awaits 4 continued";
    check_pages(&forget_failures("1-3"), two, 2, &["1-2", "3-4"]);
    let shared = "1 failed caught=3; 2 failed spawn_step=3 caught=3 dropped=9; 3 failed; 1 awaits 3 continued; 2 spawns 3 abandoned";
    check_pages(&forget_failures("1-2"), shared, 1, &["1-3"]);
}

#[test]
fn repeating_finishes_an_interrupted_rewind() {
    let plain = forget_failures("1");
    for (action, rest) in [(plain.clone(), "4-5"), (plain.downstream(), "4-6")] {
        let mut run = action.start(FAMILY, 1);
        run.page();
        let mut again = action.start_on(Db { written: Vec::new(), ..run.db }).unwrap();
        again.finish();
        assert_eq!(again.db.written, ids(rest));
    }
}

#[test]
fn nothing_is_taken_back_for_a_parent_that_is_not_retried() {
    let action = forget_failures("1").downstream().without_advice();
    let held = "1 failed spawn_step=2 caught=2 unique=1; 9 unique=1";
    action.check(&format!("{FAMILY}; {held}"), "key_held 1<9");
    action.check_race(FAMILY, held, "key_held 1<9");
    action.check_race(FAMILY, "1 failed spawn_step=2", "raced 1");
    for (meanwhile, report) in
        [(held, "key_held 1<9"), ("1 failed failed_step=pay", "changed 1; revived 6; forgets 1")]
    {
        let mut run = action.start(FAMILY, 1);
        run.db.add(meanwhile);
        assert_eq!(run.finish(), report);
    }
}

#[test]
fn a_job_that_fails_after_the_search_is_left_alone() {
    let mut run = forget_failures("1").start("1 running", 1);
    run.db.add("1 failed failed_step=pay");
    assert_eq!(run.finish(), "raced 1");
}

#[test]
fn revived_jobs_of_different_pages_do_not_share_a_key() {
    let jobs = "1-2 failed; 3-4 stopped unique=1; 3 after 1; 4 after 2";
    let action = forget_failures("1-2").downstream().without_advice();
    action.check(jobs, "changed 1 2; key_held 4<3; revived 3");
}

#[test]
fn doubt_stays_and_items_are_marked() {
    let job = "1 failed map=mail doubt=mail/1 failed_step=mail/1";
    let run = forget_failure("1", "mail/1").check(job, "changed 1; forgets 1");
    assert_eq!(run.db.entries(1), 3, "the map, the doubt and the mark");
    assert_eq!(run.db.count("ReviseEntry"), 1);
    let run = from_step("1", "mail/0").check(job, "changed 1; replays 1");
    assert_eq!(run.db.count("ReviseEntry"), 1);
}

#[test]
fn the_rest_of_a_journal_decides_whether_a_child_is_revived() {
    // Job 4 is revived through job 2, unless it is part of an abandoned tree.
    let needs = "2-3 failed; 4 stopped; 1 spawns 3 abandoned; 3 spawns 4; 4 after 2";
    for (journal, retried) in [
        ("", "1 2"),
        ("spawn_step=3", "1 2 3 4"),
        ("open_wait=3", "1 2 3 4"),
        ("spawn_step=3 wait_for=3 step=pack at=1", "1 2 3 4"),
        ("dropped spawn_step=3 open_wait=3", "1 2 3 4"),
        ("spawn_step=3 dropped=3 wait_for=3", "1 2 3 4"),
        ("spawn_step=3 timed_out=3 got=3", "1 2 3 4"),
        ("spawn_step=3 timed_out=3 open_wait=3 step=pack", "1 2 3 4"),
        ("spawn_step=3 wait_for=9 step=pack", "1 2 3 4"),
        ("spawn_step=3 failed_step=pay", "1 2 4"),
        ("spawn_step=3 dropped=9", "1 2 4"),
        ("spawn_step=3 open_wait=3 dropped=9", "1 2 4"),
        ("spawn_step=3 wait_for=3 step=refund", "1 2"),
        ("spawn_step=3 timed_out=3", "1 2"),
        ("spawn_step=3 dropped=3", "1 2"),
        ("spawn_step=3 open_wait=3 dropped=3", "1 2"),
        ("spawn_step=3 open_wait=3 dropped", "1 2"),
    ] {
        let jobs = format!("1 failed {journal} failed_step=ship; {needs}");
        let mut run = forget_failure("1-2", "ship").downstream().start(&jobs, 100);
        run.finish();
        assert_eq!(run.db.written, Vec::from_iter(retried.split(' ').flat_map(ids)), "{journal}");
    }
}

#[test]
fn a_job_that_has_failed_again_is_not_revived_by_a_later_page() {
    let mut run = forget_failures("1-2").downstream().start("1-2 failed; 1 awaits 2", 1);
    run.page();
    run.db.add("1 failed");
    assert_eq!(run.finish(), "changed 1 2");
    assert_eq!(run.db.written.len(), 2);
}

#[test]
fn the_rewind_of_one_job_is_one_transaction() {
    let jobs = "1 failed step=pay; 2-4 stopped; 2-4 after 1";
    check_pages(&from_step("1", "pay").downstream(), jobs, 1, &["1-4"]);
}

#[test]
fn a_job_that_fails_again_after_the_survey_forgets_nothing() {
    let again = "1 failed spawn_step=2 caught=2 ended=6";
    let by_filter = forget_failures("1").by_filter();
    for action in [by_filter.clone(), by_filter.downstream(), from_step("1", "spawn")] {
        let run = action.until(5).check_race(FAMILY, again, "raced 1");
        assert_eq!(run.db.entries(1), 3);
    }
}

#[test]
fn only_the_same_kind_of_retry_finishes_an_interrupted_one() {
    let key = |action: Action| {
        action.start(FAMILY, 1).db.steps.iter().find_map(|step| match step {
            Step::ReadOpenRetries { selection, .. } => Some(*selection),
            _ => None,
        })
    };
    assert_ne!(key(forget_failures("1")), key(forget_failures("1").downstream()));
    assert_eq!(key(from_step("1", "spawn").downstream()), None);
}

#[test]
fn a_step_that_stored_nothing_must_be_named_in_the_jobs_own_error() {
    let job = "1 failed step=pay";
    let after = |error: Option<&str>| {
        from_step("1", "ship").with(|options| options.detail = error.map(Into::into))
    };
    after(Some(r#"step "ship": no"#)).check(job, "changed 1");
    for error in [None, Some(r#"step "pack": no"#), Some(r#"wait "child": step "ship": no"#)] {
        let done = after(error).start_on(Db::new(job));
        assert!(matches!(done, Err(Error::User(UserError::UnknownStep { .. }))), "{error:?}");
    }
}

#[test]
fn a_rewind_forgets_whole_steps_and_ignores_annotations() {
    for (journal, forgotten, kept) in [
        ("doubt=pack step=pay step=pack", "pack", 2),
        ("forgotten=pack step=pay step=pack", "pack", 2),
        ("try=pay step=pack forgotten=pay", "pack", 1),
        // A marker of doubt replaces the try.
        ("try=pay step=pack step=pay", "pack,pay", 1),
        ("step=pack dropped open_wait=2", "pack,race", 0),
        ("step=pay failed_step=order because=pack", "order", 1),
    ] {
        let mut run = from_step("1", "pack").start(&format!("1 failed {journal}"), 100);
        run.finish();
        assert_eq!(run.details(Effect::Forgets).join(","), forgotten, "{journal}");
        assert_eq!(run.db.entries(1), kept, "{journal}");
    }
}

#[test]
fn forgetting_a_failure_keeps_the_value_of_a_later_call() {
    let job = "1 failed failed_step=pay step=pay";
    let run = forget_failures("1").check(job, "changed 1; forgets 1");
    assert_eq!(run.db.entries(1), 1);
}

#[test]
fn only_a_forgotten_step_detaches_the_job_whose_handle_it_held() {
    from_step("1", "got 2").check("1 failed got=2 returning_job=3", "changed 1; forgets 1");
    let jobs = "1 failed got=2 spawn_step=2; 2 failed; 1 spawns 2 awaited";
    let action = from_step("1", "spawn").downstream().without_advice();
    action.check(jobs, "changed 1; forgets 1; abandons 2<1");
}

#[test]
fn the_rest_of_a_journal_decides_whether_a_revival_spreads_through_a_wait() {
    // Job 3 takes job 2 back. Job 4 is downstream of job 2 only if job 1 still relies on its wait.
    let others = "2 failed; 3 failed caught=2; 4 stopped; 1,3 awaits 2; 4 after 1";
    for (journal, is_revived) in [
        ("got=2", true),
        ("open_wait=2", true),
        ("wait_for=2", true),
        ("wait_for=2 step=refund", false),
        ("timed_out=2", false),
    ] {
        let jobs = format!("1 failed failed_step=pay {journal}; {others}");
        let mut run = forget_failure("1,3", "result 2").start(&jobs, 100);
        run.finish();
        assert_eq!(run.db.written.contains(&JobId(4)), is_revived, "{journal}");
    }
}

#[test]
fn the_search_reads_whole_pages() {
    let run = forget_failures("1").downstream().start("1 failed; 2-30 stopped; 2-30 after 1", 100);
    assert!(run.db.count("PageNeeds") < 10);
}

#[test]
fn an_earlier_try_of_a_forgotten_step_becomes_a_doubt() {
    let mut run = from_step("1", "pack").start("1 failed try=pay step=pack step=pay", 100);
    run.finish();
    let (_, entries) = run.db.query(ReadJournal { job: JobId(1), name: None });
    assert!(entries.iter().any(|entry| entry.name.starts_with("pay\u{1f}doubt")), "{entries:?}");
}

#[test]
fn a_child_that_somebody_cancelled_is_taken_back_only_if_it_is_selected() {
    let jobs = "1 failed spawn_step=2 caught=2; 2 cancelled deliberate; 1 spawns 2 abandoned";
    forget_failures("1").without_advice().check(jobs, "changed 1; forgets 1; kept_cancelled 2");
    forget_failures("1-2").check(jobs, "changed 1 2; forgets 1");
}

#[test]
fn a_revival_passes_through_a_selected_job_whose_hook_has_run() {
    let jobs = "1 failed spawn_step=2 caught=2; 2 failed; 3 stopped hooked; 4 stopped;
        1 spawns 2 abandoned; 3 after 2; 4 after 3";
    forget_failures("1,3").check(jobs, "changed 1 3; revived 2 4; forgets 1");
}

#[test]
fn a_selected_batch_that_a_rewind_does_not_start_from_is_reported() {
    let jobs = "1 strict_batch failed; 2 failed; 1 contains 2";
    forget_failures("1-2")
        .with(|options| options.revives = Revives::Stopped)
        .check(jobs, "changed 2; not_found 1");
}
