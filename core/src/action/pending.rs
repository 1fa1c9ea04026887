//! Finds the jobs that the leader will still cancel or retry, because a request is pending.

use alloc::vec::Vec;

use super::{IdSet, Reader};
use crate::admin::request::Asked;
use crate::admin::withdraw::requests_for;
use crate::ids::RequestId;
use crate::step::ask::FindRequests;

pub(super) async fn has_requests<R: Reader>(db: &mut R) -> Result<bool, R::Error> {
    let read = db.read(FindRequests { of: Vec::new(), after: RequestId(0), limit: 1 }).await;
    Ok(!db.optional("pending cancellations", read)?.is_empty())
}

pub(super) async fn to_be_cancelled<R: Reader>(db: &mut R, jobs: IdSet) -> Result<IdSet, R::Error> {
    let read = with_request(db, jobs, |asked| asked != Asked::Retry).await;
    db.optional("pending cancellations", read)
}

pub(super) async fn to_be_retried<R: Reader>(db: &mut R, jobs: IdSet) -> Result<IdSet, R::Error> {
    let read = with_request(db, jobs, |asked| asked == Asked::Retry).await;
    db.optional("pending retries", read)
}

async fn with_request<R: Reader>(
    db: &mut R,
    mut jobs: IdSet,
    is_wanted: fn(Asked) -> bool,
) -> Result<IdSet, R::Error> {
    let mut found = IdSet::default();
    while let Some(find) = requests_for(jobs.pop_first(db.page_size())) {
        let requests = db.read(find).await?;
        found.extend(requests.iter().filter(|it| is_wanted(it.asked)).map(|it| it.job));
    }
    Ok(found)
}
