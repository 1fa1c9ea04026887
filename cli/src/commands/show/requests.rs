//! A job's pending requests, which can change its state once a worker executes them.

use awa::{Client, JobId};
use awa_core::{Asked, Request};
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
        let requests = client.pending_requests(&[job]).await.unwrap_or_else(|error| {
            eprintln!("awa: {}", Failed::other("could not check for pending requests", error));
            Vec::new()
        });
        requests.iter().map(Self::of).collect()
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
