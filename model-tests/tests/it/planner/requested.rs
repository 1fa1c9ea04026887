//! What a requested retry revives, also if another session acts during its search.

use awa_core::ops::{RunRequests, Stop};
use awa_core::{JobId, JobState, Refusal, RequestId};

use super::db::Db;
use super::facts::ids;

/// Runs the requests, and returns the revived jobs. The facts in `meanwhile` become true once the search has begun.
fn revived(facts: &str, meanwhile: &'static str) -> Result<Vec<JobId>, Stop> {
    let mut db = Db { race: Some(("PageNeeds", meanwhile)), ..Db::new(facts) };
    run_requests(&mut db)
}

fn run_requests(db: &mut Db) -> Result<Vec<JobId>, Stop> {
    db.run(RunRequests::new(RequestId(0), 10).unwrap()).map(|run| run.revived)
}

#[test]
fn a_workflow_that_is_cancelled_without_a_record_is_not_revived() {
    let jobs = "1 failed to_retry; 2 waiting; 2 awaits 1";
    assert_eq!(revived(jobs, "2 failed"), Ok(ids("2")));
    assert_eq!(revived(jobs, "2 cancelled"), Err(Stop::Refused(Refusal::Conflict)));
}

#[test]
fn a_cancelled_job_is_left_to_its_own_pending_retry() {
    let jobs = "1 failed to_retry; 2 stopped; 2 after 1";
    assert_eq!(revived(jobs, ""), Ok(ids("2")));
    assert_eq!(revived(jobs, "2 stopped to_retry"), Ok(Vec::new()));
}

#[test]
fn a_batch_stands_for_its_failed_members() {
    let jobs = "1 strict_batch failed to_retry; 2 failed; 3 completed; 1 contains 2-3";
    assert_eq!(revived(jobs, ""), Ok(ids("2")));
}

const WAITER: &str = "1 failed to_retry; 2 failed; 3 running; 2 awaits 1 saw_failure; 3 spawns 2";
const CHILD: &str = "1 cancelled to_retry; 2 scheduled to_cancel; 1 spawns 2";

#[test]
fn a_child_is_spared_but_the_cancellation_of_a_failed_job_stays() {
    let waiter = format!("{WAITER}; 2 failed to_cancel; 3 completed");
    for (jobs, state) in [(CHILD, JobState::Scheduled), (&waiter, JobState::Cancelled)] {
        let mut db = Db::new(jobs);
        run_requests(&mut db).unwrap();
        assert_eq!(db.rows("2")[0].state, state, "{jobs}");
    }
}

#[test]
fn a_decision_after_the_search_rolls_the_retry_back() {
    for (jobs, meanwhile) in [
        (WAITER, "3 spawns 2 continued"),
        (WAITER, "2 failed hooked"),
        (CHILD, "2 scheduled to_cancel deliberate"),
    ] {
        let mut db = Db { race: Some(("SurveyJobs", meanwhile)), ..Db::new(jobs) };
        assert_eq!(run_requests(&mut db), Err(Stop::Refused(Refusal::Conflict)), "{meanwhile}");
    }
}

#[test]
fn the_search_reads_whole_pages() {
    let mut db = Db::new("1 failed to_retry; 2-30 stopped; 2-30 after 1");
    assert_eq!(run_requests(&mut db), Ok(ids("2-30")));
    assert!(db.count("PageNeeds") < 20);
}
