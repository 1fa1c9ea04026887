//! Drops a call later and later, and compares what it changed with what a complete call changes.
//! `awa-sqlx` includes this file in its tests.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use awa::tokio_postgres::{Client, Statement};

use crate::common::WAIT_MAX;

/// Where a call is dropped. Each poll has two cuts: right after it returns `Pending`, when its
/// request may be unsent, and when the call is woken, with the response unread.
#[derive(Clone, Copy, Debug)]
pub struct Cut(usize);

impl Cut {
    /// Polls `call` up to the cut. Returns `None` if it was dropped there.
    pub async fn run<F: IntoFuture>(self, call: F) -> Option<F::Output> {
        let (mut call, mut cuts) = (pin!(call.into_future()), 0..self.0);
        poll_fn(|context| {
            if cuts.next().is_none() {
                return Poll::Ready(None);
            }
            match call.as_mut().poll(context) {
                Poll::Ready(output) => Poll::Ready(Some(output)),
                Poll::Pending if cuts.next().is_none() => Poll::Ready(None),
                Poll::Pending => Poll::Pending,
            }
        })
        .await
    }

    /// Every cut of the first 16 polls, then a growing stride, which bounds the cost of long calls.
    fn next(self) -> Self {
        Self(self.0 + 1 + self.0 / 32 * 6)
    }
}

/// What a call changes in the numbers that [`Observer`] reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Nothing,
    /// Something, and a dropped call changes all of it or nothing.
    Atomic,
    /// The call spans several transactions, and may stop between them.
    Stepwise,
}

/// Reads a summary of an installation and its queue `q`.
pub struct Observer {
    sql: Client,
    summary: Statement,
}

const SUMMARY: &str = "
    select array[c.available, c.scheduled + c.retryable, c.running, c.completed, c.failed, c.cancelled,
                 (select count(*) from S.ready_entries), (select max(generation) from S.queue_ring_state),
                 (select count(*) from S.deferred_jobs where run_at <= now()),
                 (select count(*) from S.pauses), (select count(*) from S.requests),
                 (select count(*) from S.queue_lanes), (select count(*) from S.removed_queues),
                 (select count(*) from S.dead_letter_queues),
                 (select count(*) from S.job_keys), (select count(*) from S.job_keys where free_at > now()),
                 (select count(*) from S.schedules), (select count(paused_by) from S.schedules),
                 (select count(copies_until) from S.schema_home), (select count(*) from S.retentions),
                 (select count(*) from S.completed_retention),
                 (select count(*) from S.prune_yields),
                 (select count(*) from S.leases), (select count(group_by) from S.queue_limits),
                 (select count(*) from S.group_limits), (select count(*) from S.group_pauses),
                 (select count(*) from S.declared_limits), (select count(*) from S.halted_keys), (select count(*) from S.named_rates), (select count(declared_rate) from S.named_rates),
                 (select count(*) from S.promises), (select count(outcome) from S.promises),
                 (select count(*) from pg_namespace where nspname = 'doomed')]
      from S.counts('q') as c";

impl Observer {
    pub async fn new(url: &str, schema: &str) -> Self {
        let sql = awa::connect(url).await.unwrap();
        sql.batch_execute("set jit = off; set plan_cache_mode = force_generic_plan").await.unwrap();
        let summary = sql.prepare(&SUMMARY.replace("S.", &format!("{schema}."))).await.unwrap();
        Self { sql, summary }
    }

    async fn read(&self) -> Vec<i64> {
        self.sql.query_one(&self.summary, &[]).await.unwrap().get(0)
    }
}

/// A call under test.
pub trait Subject {
    /// Creates what the call needs. Runs again whenever a trial has changed something.
    async fn arrange(&mut self);

    /// Runs the call up to the cut, waits until the server has finished with it, and checks that its
    /// connections are sound. Returns whether the call completed.
    async fn trial(&mut self, cut: Cut) -> bool;

    /// Whether the last trial used up what was arranged, even if it had no effect.
    fn is_spent(&self) -> bool {
        false
    }
}

/// Drops the call at each cut until it completes, and checks its effect.
pub async fn drop_everywhere(
    name: &str,
    effect: Effect,
    observer: &Observer,
    subject: &mut impl Subject,
) {
    println!("{name}");
    let (mut cut, mut changes) = (Cut(0), Vec::new());
    subject.arrange().await;
    let mut before = observer.read().await;
    let whole = loop {
        let trial = tokio::time::timeout(WAIT_MAX, subject.trial(cut)).await;
        let is_complete = trial.unwrap_or_else(|_| panic!("{name} hangs after {cut:?}"));
        let after = observer.read().await;
        let change: Vec<_> = after.iter().zip(&before).map(|(now, was)| now - was).collect();
        if is_complete {
            break change;
        }
        if after != before {
            changes.push((cut, change));
        }
        if after != before || subject.is_spent() {
            subject.arrange().await;
            before = observer.read().await;
        }
        cut = cut.next();
    };
    if effect != Effect::Stepwise {
        let has_effect = whole.iter().any(|change| *change != 0);
        assert_eq!(has_effect, effect == Effect::Atomic, "{name} changes {whole:?}");
        for (cut, change) in changes {
            assert_eq!(change, whole, "{name} had a partial effect at {cut:?}");
        }
    }
}
