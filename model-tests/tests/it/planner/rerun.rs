//! Which completed jobs a rerun copies, and in which order.

use awa_core::action::{Change, RerunToken, Verb};
use awa_core::ask::KeepTokens;
use awa_core::{JobId, JobState, Step};

use super::db::Db;
use super::facts::ids;
use super::run::{Action, PAGE_SIZES};

fn rerun(jobs: &str) -> Action {
    Action::new(Verb::Rerun(None), jobs)
}

fn with_token(jobs: &str) -> Action {
    Action::new(Verb::Rerun(Some(RerunToken([1; 24]))), jobs)
}

#[test]
fn completed_jobs_with_args_are_copied() {
    rerun("1-5").check(
        "1 completed; 2 completed step=pay; 3 completed without_args; 4 failed",
        "changed 1 2; args_missing 3; wrong_state 4; not_found 5; repeats_effects 2",
    );
}

#[test]
fn the_report_names_the_copy() {
    let run = rerun("1").check("1 completed", "changed 1");
    let copy = run.notes[0].cause.unwrap();
    assert_eq!(run.db.rows(&copy.to_string())[0].state, JobState::Available);
}

#[test]
fn a_unique_key_goes_to_the_newest_job_unless_it_is_held() {
    let jobs = "1-2 completed unique=1; 3 completed unique=2";
    let held = "9 unique=2";
    let expected = "changed 2; key_held 3<9; superseded 1<2";
    rerun("1-3").check(&format!("{jobs}; {held}"), expected);
    rerun("1-3").check_race(jobs, held, expected);
}

#[test]
fn a_job_with_a_key_is_skipped_if_it_completes_after_the_start() {
    let mut run = rerun("1-2").start("1-2 running", 100);
    run.db.add("1 completed; 2 completed unique=1");
    assert_eq!(run.finish(), "changed 1; raced 2");
}

#[test]
fn a_key_that_outlasts_its_job_prevents_the_rerun() {
    let jobs = "1-2,4-5 completed lasting_key; 3 completed";
    rerun("1-5").check(jobs, "changed 3; key_held 1<1 2<2 4<4 5<5");
}

#[test]
fn the_oldest_selected_job_is_rerun_for_its_copies() {
    let jobs = "1-2 completed; 3 completed copy_of=1; 4 completed copy_of=3";
    rerun("1-4").check(jobs, "changed 1 2; superseded 3<1 4<1");
    rerun("3-4").check(jobs, "changed 3; superseded 4<3");
}

#[test]
fn a_copy_with_other_args_is_rerun_for_its_original() {
    rerun("1-2").check("1 completed; 2 completed copy_of=1 key=new", "changed 2; superseded 1<2");
}

#[test]
fn a_copy_of_outdated_args_does_not_count_as_the_newest_job_of_its_key() {
    let jobs = "1-2 completed unique=1; 3 completed unique=1 copy_of=1";
    rerun("1-3").check(jobs, "changed 2; superseded 1<2 3<2");
}

#[test]
fn a_token_finishes_an_interrupted_rerun_whose_copies_have_completed() {
    with_token("1-2").check("1-2 completed", "changed 1 2");
    let first = with_token("1").check("1 completed", "changed 1");
    let Some(Step::KeepTokens { tokens }) =
        first.db.steps.iter().find(|it| it.name() == "KeepTokens")
    else {
        panic!("no token is kept")
    };
    let mut db = Db::new("1-2 completed; 3 completed copy_of=1");
    db.run(KeepTokens { tokens: vec![(JobId(3), tokens[0].1)] }).unwrap();
    with_token("1-3").check_on(&db, "changed 2; already_rerun 1<3 3");
}

/// The jobs of an ordered queue, and of another.
const STARTED: &str =
    "1 completed in=a started=3; 2 completed in=a started=1; 3 completed in=a started=2;
    4 completed started=5; 5 completed started=4; 6 completed";

#[test]
fn ordered_jobs_are_copied_in_the_order_of_their_first_starts_and_others_by_id() {
    for page_size in PAGE_SIZES {
        let mut run = rerun("1-6").start(STARTED, page_size);
        while run.page() {
            assert!(run.rows.len() <= page_size * run.changes.len());
        }
        assert_eq!(run.db.written, ids("2,3,1,4-6"), "pages of {page_size}");
    }
}

#[test]
fn a_correction_takes_the_place_of_its_original() {
    let jobs = format!("{STARTED}; 7 completed in=a started=9 copy_of=2 key=new");
    let run = rerun("1-3,7").check(&jobs, "changed 1 3 7; superseded 2<7");
    assert_eq!(run.db.written, ids("7,3,1"));
}

/// The number of jobs in each transaction of the first page.
fn transaction_sizes(jobs: &str, facts: &str) -> Vec<usize> {
    let size = |change: &Change| match change {
        Change::Rerun(page) => page.jobs.len(),
        _ => panic!("not a rerun"),
    };
    rerun(jobs).start(facts, 1_000).plan().unwrap().changes.iter().map(size).collect()
}

#[test]
fn a_transaction_ends_at_16_mebibytes_or_250_unique_keys() {
    assert_eq!(transaction_sizes("1-5", "1-5 completed mebibytes=8"), [2, 2, 1]);
    let keyed = Vec::from_iter((2..=252).map(|job| format!("{job} completed unique={job}")));
    assert_eq!(transaction_sizes("1-252", &format!("1 completed; {}", keyed.join(";"))), [251, 1]);
}
