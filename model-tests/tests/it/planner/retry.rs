//! Retries of the selected jobs themselves.

use awa_core::action::{Effect, RetryOptions, RetryPage, Revives, Verb};
use awa_core::{JobId, KeyHolder, Reply, Step};

use super::db::Db;
use super::facts::{at, ids};
use super::run::{Action, PAGE_SIZES, set};

/// A retry of only the selected jobs.
pub fn retry(jobs: &str) -> Action {
    default_retry(jobs).with(|options| options.revives = Revives::Nothing)
}

pub fn default_retry(jobs: &str) -> Action {
    Action::new(Verb::Retry(RetryOptions::default()), jobs)
}

impl Action {
    pub fn with(mut self, edit: impl FnOnce(&mut RetryOptions)) -> Self {
        let Verb::Retry(options) = &mut self.request.verb else { panic!("not a retry") };
        edit(options);
        self
    }

    pub fn downstream(self) -> Self {
        self.with(|options| {
            options.revives = Revives::AlsoUnrecorded;
            options.starts_anywhere = true;
        })
    }

    pub fn including_abandoned(self) -> Self {
        self.with(|options| options.includes_abandoned = true)
    }
}

fn set_holder(reply: &mut Reply, job: i64, holder: KeyHolder) {
    if let Reply::KeysRetaken(keys) = reply {
        keys.iter_mut().filter(|key| key.job == JobId(job)).for_each(|key| key.holder = holder);
    }
}

#[test]
fn failed_and_cancelled_jobs_are_retried() {
    retry("1-6").check(
        "1 failed; 2 cancelled due=9; 3 cancelled restorable; 4 failed without_args; 5 running",
        "changed 1 2 3; args_missing 4; wrong_state 5; not_found 6; runs_early 2",
    );
}

#[test]
fn a_unique_key_goes_to_the_first_job_unless_it_is_held() {
    let jobs =
        "1,3 failed unique=1; 2 failed unique=2; 4 failed unique=3; 5 failed unique=4; 9 unique=3";
    let db = Db { amend: |reply| set_holder(reply, 5, KeyHolder::Undecided), ..Db::new(jobs) };
    retry("1-5").check_on(&db, "changed 1 2; key_held 3<1 4<9 5");
}

#[test]
fn only_retried_jobs_replay_their_failures() {
    let run = retry("1-2").check(
        "1 failed step=pay failed_step=ship failed_step=ship; 2 failed without_args failed_step=pay",
        "changed 1; args_missing 2; replays 1",
    );
    assert_eq!(run.details(Effect::Replays), ["ship"]);
}

#[test]
fn jobs_are_checked_again_when_they_are_retried() {
    for action in [retry("1-4").by_filter(), retry("1-4").by_filter().downstream(), retry("1-4")] {
        action.until(5).check_race(
            "1-4 failed",
            "2 failed unique=1; 9 unique=1; 3 running; 4 failed ended=6",
            "changed 1; key_held 2<9; raced 3 4",
        );
    }
}

#[test]
fn the_cutoff_spares_revived_jobs_and_keeps_the_order_of_ids() {
    let jobs = "1,3 failed; 2 stopped ended=6; 4 stopped restorable; 2,4 after 1";
    let action = retry("1,3").by_filter().downstream().until(5);
    let run = action.check_race(jobs, "1 failed restorable", "changed 1 3; revived 2 4");
    assert_eq!(run.db.written, ids("1-4"));
}

#[test]
fn a_role_that_may_not_read_a_fact_still_retries() {
    for (step, gap) in [
        ("SurveyKeys", "unique keys"),
        ("ReadFailures", "stored failures"),
        ("ReadOpenRetries", "interrupted retries"),
    ] {
        let db = Db { denied: Some(step), ..Db::new("1 failed") };
        assert_eq!(retry("1").downstream().check_on(&db, "changed 1").db.gaps, [gap]);
    }
}

#[test]
fn an_abandoned_child_is_skipped_unless_it_is_included() {
    let jobs = "1 completed; 2-4 failed; 1 spawns 2 abandoned; 1 spawns 3 continued; 1 spawns 4";
    let run = retry("2-4").check(jobs, "changed 3 4; given_up 2<1; runs_unawaited 3<1");
    assert_eq!(*run.seen.selected(), set("3-4"), "it must not use up a limit");
    assert_eq!(run.seen.matched(), set("2-4"));
    retry("2").including_abandoned().check(jobs, "changed 2; runs_unawaited 2<1");
    retry("2").check("1-2 running; 1 spawns 2 abandoned", "wrong_state 2");
}

#[test]
fn members_and_attached_descendants_are_abandoned_too() {
    let jobs = "1 completed; 2 strict_batch failed; 3-6 failed;
        1 spawns 2 abandoned; 2 contains 3; 3 spawns 4; 3 detaches 5; 3 awaits 6 continued";
    retry("3-6").check(jobs, "changed 5 6; given_up 3<1 4<1");
    retry("2").downstream().check(jobs, "given_up 2<1");
}

#[test]
fn a_child_that_is_abandoned_meanwhile_stays_failed_and_frees_its_key() {
    let jobs = "1 running; 2-3 failed unique=1; 4 failed; 1 spawns 2";
    for action in [retry("2-4"), retry("2-4").downstream()] {
        action.check_race(jobs, "1 spawns 2 abandoned", "changed 3 4; given_up 2<1");
    }
}

#[test]
fn a_confirmation_skips_jobs_for_the_same_reasons_as_its_plan() {
    let jobs = "1-2 failed unique=1; 3 failed without_args";
    retry("1-3").confirming("1").check(jobs, "changed 1; key_held 2<1; args_missing 3");
    retry("1-2").confirming("2").check(jobs, "changed 2; raced 1");
}

#[test]
fn a_job_that_holds_its_own_key_has_just_been_retried() {
    let mut db = Db::new("1 failed unique=1");
    db.amend = |reply| set_holder(reply, 1, KeyHolder::Job(JobId(1)));
    retry("1").check_on(&db, "raced 1");
}

#[test]
fn a_named_job_is_restored_despite_the_cutoff() {
    let action = retry("1-2").until(5);
    let run = action.check("1 cancelled restorable; 2 failed ended=6", "changed 1; raced 2");
    assert!(run.db.steps.contains(&Step::RestoreDependants { jobs: ids("1") }));

    let run = action.by_filter().check("1-2 failed", "changed 1 2");
    assert!(run.db.steps.contains(&Step::MatchEnded { jobs: ids("1-2"), until: Some(at(5)) }));
    assert_eq!(run.db.count("RestoreDependants"), 0);
}

#[test]
fn doubt_about_a_child_extends_to_its_descendants_unless_it_has_succeeded() {
    let jobs =
        "1-2 completed; 3-6 failed; 1 spawns 2-3 continued; 2 spawns 4; 3 spawns 5; 3 detaches 6";
    retry("4-6").check(jobs, "changed 4 5 6; runs_unawaited 5<1");
}

#[test]
fn jobs_join_their_lanes_by_id_with_or_without_unique_keys() {
    for page_size in PAGE_SIZES {
        let mut run =
            retry("1-4").start("1 failed unique=1; 2,4 failed; 3 failed unique=2", page_size);
        run.finish();
        assert_eq!(run.db.written, ids("1-4"), "pages of {page_size}");
    }
}

#[test]
fn a_page_can_be_sent_without_the_planner() {
    let page = RetryPage::of(ids("1-2"));
    assert_eq!(page.jobs(), ids("1-2"));
    let mut db = Db::new("1-3 failed");
    db.run(page).unwrap();
    assert_eq!(db.written, ids("1-2"));
}
