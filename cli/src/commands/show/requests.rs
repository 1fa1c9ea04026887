//! A job's pending requests, which can change its state once a worker executes them.

use awa::engine::ask::FindRequests;
use awa::engine::{Asked, Request, RequestId};
use awa::{Client, JobId};
use serde::Serialize;

use crate::output::Failed;

#[derive(Serialize)]
pub(super) struct RequestView {
    id: i64,
    action: &'static str,
}

impl RequestView {
    /// Oldest first. A job is worth showing even if these cannot be read.
    pub(super) async fn all(client: &Client, job: JobId) -> Vec<Self> {
        let find = FindRequests { of: vec![job], after: RequestId(0), limit: i64::MAX };
        let what = "could not check for pending requests";
        let failure = match client.run(find).await {
            Ok(Ok(requests)) => return requests.iter().map(Self::of).collect(),
            Ok(Err(refusal)) => Failed::other(what, refusal),
            Err(error) => Failed::other(what, error),
        };
        eprintln!("awa: {failure}");
        Vec::new()
    }

    const fn of(request: &Request) -> Self {
        let action = match request.asked {
            Asked::Cancel { .. } => "cancel",
            Asked::Retry => "retry",
        };
        Self { id: request.id.0, action }
    }

    pub(super) fn text(&self) -> String {
        format!("{} (request {}), pending until a worker executes it", self.action, self.id)
    }
}
