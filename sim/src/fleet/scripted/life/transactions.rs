//! A handler that ends its attempt itself, with a transaction or by releasing its job.

use awa::worker::ExtendError;
use awa::{CommitError, JobId};
use tokio::time::Instant;

use super::Run;
use crate::fleet::network::Loss;
use crate::fleet::scripted::connection::Connection;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::reference::OwnEnd;
use crate::fleet::scripted::site::UNSERVED;
use crate::fleet::scripted::window::SECOND;

#[derive(Clone, Copy, Debug)]
enum Close {
    Commit(Option<Loss>),
    Rollback,
    Drop,
}

impl Run<'_> {
    pub(super) fn connection(&self, loses: Option<Loss>) -> Connection {
        Connection { memory: self.probe.site.stage.memory.clone(), loses }
    }

    pub(super) fn is_stored(&self, id: JobId) -> bool {
        let memory = &self.probe.site.stage.memory;
        !memory.with_world(|world| world.job_rows(|job| job == id)).is_empty()
    }

    pub(super) async fn transact(&mut self) -> Checked {
        let loses = self.random().pick(&[None, None, Some(Loss::Request), Some(Loss::Response)]);
        let commit = Close::Commit(loses);
        let close = self.random().pick(&[
            commit,
            commit,
            commit,
            Close::Rollback,
            Close::Rollback,
            Close::Drop,
        ]);
        self.probe.note(format_args!("it ends a transaction with {close:?}"));
        if self.random().percent(40) {
            // Only the last transaction counts.
            drop(self.attempt.begin(self.connection(None)).await?);
        }
        self.has_transacted = true;
        let mut transaction = self.attempt.begin(self.connection(loses)).await?;
        let effect = transaction.enqueue(self.probe.job().queue(UNSERVED)).await?;
        self.life.ended_itself_at = Some(Instant::now());
        self.conduct.own_end = match close {
            Close::Drop => OwnEnd::Dropped,
            Close::Rollback => transaction.rollback().await.map(|()| OwnEnd::Nothing)?,
            Close::Commit(_)
                if self.conduct.suspension.is_some() || self.conduct.has_reused_name =>
            {
                let found = transaction.commit().await;
                let is_rejected = matches!(found, Err(CommitError::Ended));
                self.probe.holds("commit after a suspension", is_rejected, &found)?;
                OwnEnd::Dropped
            }
            Close::Commit(None) => transaction.commit().await.map(|()| OwnEnd::Committed)?,
            Close::Commit(Some(loss)) => {
                let found = transaction.commit().await;
                let is_unknown = matches!(found, Err(CommitError::Unknown(_)));
                self.probe.holds("lost commit", is_unknown, &found)?;
                self.probe.site.with_worker(|worker| worker.excuse())?;
                OwnEnd::Unconfirmed { has_committed: loss == Loss::Response }
            }
        };
        let has_committed = self.conduct.own_end.has_committed();
        self.probe.same("effect of a transaction", self.is_stored(effect), has_committed)?;
        if self.conduct.own_end == OwnEnd::Committed {
            let result = self.attempt.set_result(&0);
            self.probe.holds("result after a commit", result.is_err(), &result)?;
        }
        if has_committed { self.check_ended().await } else { Ok(()) }
    }

    pub(super) async fn hand_back(&mut self) -> Checked {
        self.probe.note("it releases its job");
        self.probe.site.remove_trap()?;
        self.life.ended_itself_at = Some(Instant::now());
        let was_open = self.attempt.client().hand_back(&self.attempt, "scripted").await?;
        self.probe.same("release", was_open, true)?;
        self.conduct.own_end = OwnEnd::HandedBack;
        self.check_ended().await
    }

    /// The handler of an attempt that has ended can change nothing.
    async fn check_ended(&self) -> Checked {
        let (probe, attempt) = (&self.probe, &self.attempt);
        let deadline = attempt.deadline();
        let extended = attempt.extend(SECOND * 600).await;
        let is_rejected = matches!(extended, Err(ExtendError::Ended));
        probe.holds("extension of an ended attempt", is_rejected, &extended)?;
        probe.same("deadline of an ended attempt", attempt.deadline(), deadline)?;
        probe.site.remove_trap()?;
        let released = attempt.client().hand_back(attempt, "scripted").await?;
        probe.same("release of an ended attempt", released, false)?;
        let committed = attempt.begin(self.connection(None)).await?.commit().await;
        let is_rejected = matches!(committed, Err(CommitError::Ended));
        probe.holds("commit of an ended attempt", is_rejected, &committed)?;
        let step = attempt.step("too late", || std::future::ready(Ok::<_, awa::Failure>(0))).await;
        let is_permanent = step.map_err(|error| error.failure().is_permanent());
        probe.same("step of an ended attempt", is_permanent, Err(self.conduct.has_reused_name))
    }
}
