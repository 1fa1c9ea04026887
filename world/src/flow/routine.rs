//! The limited claim that the server decides. Core's planner decides it here, which makes the planner the oracle of the SQL.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use awa_core::flow::LimitedRequest;
use awa_core::ops::{End, Lost};
use awa_core::{QueueName, Reply, Step, Transaction};

use crate::lock::{Key, SessionId};
use crate::{Done, Mutation, Stop, World};

/// Runs steps inside another step.
struct Nested<'a> {
    world: &'a mut World,
    session: SessionId,
    /// Why the last step did not run.
    stop: Option<Stop>,
}

impl Transaction for Nested<'_> {
    async fn flush(&mut self, steps: Vec<Step>, _: bool) -> Result<Vec<Reply>, Lost> {
        let replies = steps.iter().map(|step| self.world.run(self.session, step));
        replies.collect::<Done<_>>().map_err(|stop| {
            self.stop = Some(stop);
            Lost
        })
    }
}

impl World {
    /// Takes all its locks before its first write, so it can start again after a wait.
    pub(crate) fn claim_within_limit(
        &mut self,
        s: SessionId,
        request: &LimitedRequest,
    ) -> Done<Reply> {
        if !self.is_routine(s, &request.queue) {
            return Ok(Reply::ClaimedWithinLimit(None));
        }
        let mut tx = Nested { world: self, session: s, stop: None };
        let claim = async {
            let (response, writes) = request.clone().respond(&mut tx).await?;
            tx.ask(writes).await?;
            Ok::<_, End<_>>(Box::new(response))
        };
        let Poll::Ready(ended) = pin!(claim).poll(&mut Context::from_waker(Waker::noop())) else {
            unreachable!("nested steps are answered at once")
        };
        tx.stop.map_or(Ok(Reply::ClaimedWithinLimit(ended.ok())), Err)
    }

    /// Whether the session has locked the queue, and a claim would only release attempts and start jobs in their lanes.
    fn is_routine(&self, s: SessionId, queue: &QueueName) -> bool {
        let Reply::FlowRead(read) = self.read_flow(s, queue) else { return false };
        let Some((settings, flow)) = read.settings.zip(read.flow) else { return false };
        let view = self.view(s);
        let is_locked =
            self.lane_ids(&view, queue).into_iter().all(|lane| self.locks.has(s, &Key::Lane(lane)));
        let clock = flow.clock + self.now.since(flow.read_at).us();
        let has_group_work = self.groups(&view, queue).any(|group| {
            group.lines.iter().any(|line| line.waiting > 0)
                || group.expires.is_some_and(|at| at <= clock)
        });
        (is_locked || self.mutation == Mutation::QueueNotLocked)
            && (flow.epoch, flow.version) == (settings.epoch, settings.version)
            && settings.limits.is_some_and(|limits| !limits.has_keys())
            && (flow.rekey_after, flow.review_from, flow.heads) == (None, None, Some(0))
            && !read.paused
            && !has_group_work
    }
}
