//! What a requested retry revives if another session acts during its search.

use awa_core::ops::{RunRequests, Stop};
use awa_core::{JobId, Refusal, RequestId};

use super::db::Db;
use super::facts::ids;

/// Runs the requests, and returns the revived jobs. The facts in `meanwhile` become true once the search has begun.
fn revived(facts: &str, meanwhile: &'static str) -> Result<Vec<JobId>, Stop> {
    let mut db = Db { race: Some(("PageNeeds", meanwhile)), ..Db::new(facts) };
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
