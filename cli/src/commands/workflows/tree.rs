//! `awa tree`: a job or a batch with all its descendants.

use std::process::ExitCode;

use awa::{Client, Descendant, JobId, PromiseKind, PromiseOutcome, Workflow};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use crate::commands::show::state_of;
use crate::commands::{Done, Invocation, not_found, shown};
use crate::progress::Unit;

#[derive(Serialize)]
struct Node {
    id: i64,
    /// `None` for a batch, and for a job that is pruned or discarded.
    kind: Option<String>,
    is_batch: bool,
    state: &'static str,
    detached: bool,
    /// `None` for the root.
    parent: Option<i64>,
    depth: usize,
}

impl Node {
    /// Reads a root. Without a stored job, `outcome` is its state.
    async fn read(
        client: &Client,
        id: JobId,
        is_batch: bool,
        outcome: Option<PromiseOutcome>,
    ) -> Result<Self, awa::Error> {
        let row = if is_batch { None } else { client.load(id).await? };
        let state = row.as_ref().map_or(state_of(outcome), |row| row.state.as_str());
        let kind = row.map(|row| row.kind);
        Ok(Self { id: id.0, kind, is_batch, state, detached: false, parent: None, depth: 0 })
    }

    async fn below(client: &Client, child: Descendant) -> Result<Self, awa::Error> {
        let Descendant { id, is_batch, parent, depth, is_detached, outcome, .. } = child;
        let node = Self::read(client, id, is_batch, outcome).await?;
        Ok(Self { detached: is_detached, parent: Some(parent.0), depth, ..node })
    }

    fn line(&self) -> String {
        let Self { id, state, depth, .. } = self;
        let (indent, what) = ("  ".repeat(*depth), if self.is_batch { "batch" } else { "job" });
        let kind = self.kind.as_deref().map(|kind| format!(" {}", shown(kind))).unwrap_or_default();
        let detached = if self.detached { ", detached" } else { "" };
        format!("{indent}{what} {id}{kind} ({state}{detached})")
    }
}

pub(super) async fn tree(invocation: &Invocation, job: JobId) -> Done {
    let client = invocation.client().await?;
    let Workflow { own, batch, .. } = client.workflow(job).await?;
    let is_batch = own.as_ref().is_some_and(|own| own.kind == PromiseKind::Batch);
    // A failed batch keeps its outcome while its members are retried.
    let is_open = is_batch && batch.is_some_and(|(_, members)| members.pending > 0);
    let outcome = own.as_ref().and_then(|own| own.outcome);
    let outcome = outcome.filter(|outcome| !is_open || *outcome != PromiseOutcome::Failed);
    let root = Node::read(&client, job, is_batch, outcome).await?;
    if root.kind.is_none() && own.is_none() {
        return not_found(invocation, job);
    }
    let descendants = client.tree(job).await?;
    let bar = invocation.progress.bar("Reading", Some(descendants.len() as u64), Unit::Jobs);
    let reads = stream::iter(descendants).map(|child| Node::below(&client, child));
    let below: Result<Vec<_>, _> =
        reads.buffered(invocation.connections).inspect(|_| bar.inc(1)).try_collect().await;
    bar.finish_and_clear();
    let nodes: Vec<_> = [root].into_iter().chain(below?).collect();
    invocation.say(&nodes.iter().map(Node::line).collect::<Vec<_>>().join("\n"), &nodes)?;
    Ok(ExitCode::SUCCESS)
}
