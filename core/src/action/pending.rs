//! Finds the jobs that the leader will still cancel or retry, because a request is pending.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{IdSet, Reader};
use crate::admin::request::{Asked, Request};
use crate::admin::withdraw::requests_for;
use crate::ids::RequestId;
use crate::step::ask::FindRequests;

pub(crate) async fn has_requests<R: Reader>(db: &mut R) -> Result<bool, R::Error> {
    let read = db.read(FindRequests { of: Vec::new(), after: RequestId(0), limit: 1 }).await;
    Ok(!db.optional("pending cancellations", read)?.is_empty())
}

fn is_retry(request: &Request) -> bool {
    request.asked == Asked::Retry
}

/// The pending requests to cancel these jobs, except for the `ignored` ones.
pub(super) async fn cancellations<R: Reader>(
    db: &mut R,
    jobs: IdSet,
    ignored: &BTreeSet<RequestId>,
) -> Result<Vec<Request>, R::Error> {
    let mut requests = read_requests(db, jobs, "pending cancellations").await?;
    requests.retain(|request| !is_retry(request) && !ignored.contains(&request.id));
    Ok(requests)
}

/// The jobs with any pending retry.
pub(super) async fn to_be_retried<R: Reader>(db: &mut R, jobs: IdSet) -> Result<IdSet, R::Error> {
    let requests = read_requests(db, jobs, "pending retries").await?;
    Ok(requests.into_iter().filter(is_retry).map(|request| request.job).collect())
}

/// The jobs with a pending retry that no later request undoes.
pub(super) async fn to_run_again<R: Reader>(db: &mut R, jobs: IdSet) -> Result<IdSet, R::Error> {
    let mut requests = read_requests(db, jobs, "pending retries").await?;
    requests.sort_by_key(|request| (request.job, Reverse(request.id)));
    requests.dedup_by_key(|request| request.job);
    Ok(requests.into_iter().filter(is_retry).map(|request| request.job).collect())
}

/// If the role may not read them, the report says that `what` was not checked.
async fn read_requests<R: Reader>(
    db: &mut R,
    mut jobs: IdSet,
    what: &'static str,
) -> Result<Vec<Request>, R::Error> {
    let mut requests = Vec::new();
    while let Some(find) = requests_for(jobs.pop_first(db.page_size())) {
        let read = db.read(find).await;
        requests.extend(db.optional(what, read)?);
    }
    Ok(requests)
}
