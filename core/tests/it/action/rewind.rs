//! Retries that forget steps or stored failures.

use awa_core::internal::Effect;
use awa_core::internal::action::{Change, Forget, RewindPage};
use awa_core::ops::Stop;
use awa_core::{JobId, Refusal, UserError};

use super::fake::Fake;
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

fn first_page(action: &Action, facts: &str) -> RewindPage {
    let change = action.start(facts, 100).plan().unwrap().changes.remove(0);
    let Change::Rewind(page) = change else { panic!("not a rewind") };
    page
}

#[test]
fn a_rewind_names_the_steps_that_run_again() {
    let job = "1 failed step=pay step=pack step=ship";
    let run = from_step("1", "pack").check(job, "changed 1; forgets 1 1");
    assert_eq!(run.details(Effect::Forgets), ["pack", "ship"]);
    assert_eq!(first_page(&from_step("1", "pack"), job).job_at_step(), Some(JobId(1)));
    assert_eq!(first_page(&forget_failures("1"), job).job_at_step(), None);
}

#[test]
fn a_job_that_is_not_retried_keeps_its_steps() {
    let run =
        from_step("1", "pay").check_race("1 failed step=pay", "1 running step=pay", "raced 1");
    assert_eq!(run.db.jobs[&JobId(1)].journal.len(), 1);
}

#[test]
fn a_replaced_child_does_not_fail_its_parent_again() {
    let jobs = "1 failed spawn_step=2; 2 failed; 1 spawns 2 saw_failure";
    from_step("1", "spawn").check(jobs, "changed 1; forgets 1; abandons 2<1");
}

#[test]
fn a_forgotten_wait_sees_its_childs_failure_again() {
    for wait in ["saw_failure", "abandoned"] {
        let jobs = format!(
            "1 failed wait_for=2 wait_for=3; 2-3 failed; 1 spawns 2 abandoned; 1 spawns 3 {wait}"
        );
        from_step("1", "wait 3").check(&jobs, "changed 1; fails_again 1<3; forgets 1");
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
    let done = Fake::new(job).run(first_page(&named, job));
    assert!(matches!(done, Ok(Err(UserError::UnknownFailure { .. }))));
    forget_failure("1", "ship").by_filter().check(job, "changed 1; replays 1");
}

#[test]
fn forgetting_a_childs_failure_takes_the_child_back() {
    let jobs = "1 failed caught=2; 2 failed; 1 spawns 2 abandoned";
    forget_failures("1").check(jobs, "changed 1; revived 2; forgets 1");
    forget_failures("1-2").check(jobs, "changed 1 2; forgets 1");
}

#[test]
fn a_selected_child_forgets_its_failures_whichever_page_retries_it() {
    let jobs = "1 failed caught=2; 2 failed failed_step=ship; 1 awaits 2 continued";
    forget_failures("1-2").check(jobs, "changed 1 2; forgets 1 2");
}

#[test]
fn a_downstream_rewind_reports_each_dependant_once() {
    let jobs = "1-2 failed; 3 stopped due=9; 4 stopped without_args; 5 stopped unique=1 held_by=9; 6 waiting; 3-6 after 1-2";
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
        .check(chain, "changed 1; revived 2; stranded 3<2");
}

#[test]
fn a_rewind_is_rolled_back_if_a_revived_child_is_given_up_meanwhile() {
    let jobs = "1 failed; 2 stopped unique=1; 3 running; 2 after 1; 3 spawns 2";
    let page = first_page(&forget_failures("1").downstream(), jobs);
    let mut db = Fake { race: Some(("RetakeKeys", "3 spawns 2 continued")), ..Fake::new(jobs) };
    assert_eq!(db.run(page).err(), Some(Stop::Refused(Refusal::Conflict)));
}

#[test]
fn a_transaction_reads_many_jobs_in_one_query() {
    let jobs = "1 failed; 2-50 stopped; 2-50 after 1";
    let mut db = Fake::new(jobs);
    db.run(first_page(&forget_failures("1").downstream(), jobs)).unwrap().unwrap();
    assert_eq!(db.written.len(), 50);
    assert!(db.steps.len() < 25);
}

#[test]
fn a_job_that_has_failed_again_is_not_revived_by_a_later_page() {
    let mut run = forget_failures("1-2").downstream().start("1-2 failed; 1 awaits 2", 1);
    run.page();
    run.db.add("1 failed");
    assert_eq!(run.finish(), "changed 1 2");
    assert_eq!(run.db.written.len(), 2);
}
